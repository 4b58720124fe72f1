//! Checks histories of distributed systems. It is a pure library: history in, verdict out.
//!
//! It does no IO and uses no clock, network or randomness. The modules, in reading order; each imports only modules
//! above it:
//!
//! - [`history`]: events as clients recorded them, and the operations that they form;
//! - [`monitors`]: fast algorithms for one kind of object each;
//! - [`models`]: what a single correct copy of an object returns;
//! - [`consistency`]: what a system promises about its histories;
//! - [`verdict`] and [`failure`]: the result of a check, and its counterexample;
//! - [`question`]: the types of a check: the question, the limits, and the outcome;
//! - [`linearizability`]: whether one total order explains all results and respects real time;
//! - [`transactions`]: isolation levels of transactions, from their dependencies;
//! - `integrity`: whether elements are lost, duplicated or invented, and whether leases have one holder;
//! - `sessions`: consistency models that do not depend on real time;
//! - `revisions`: the calls of etcd's API, in the order of their revisions;
//! - [`check`](mod@check): the entry point, which selects the engine;
//! - [`vacuity`]: whether any answer in a history could have shown a violation;
//! - [`online`]: the linearizability of a history that still grows;
//! - [`witness`]: whether an order that an engine returned is really valid;
//! - [`statistics`]: how many operations succeeded;
//! - [`liveness`]: whether clients were served while a majority of the nodes was healthy;
//! - [`outages`]: which outages of a run are violations;
//! - [`assertions`]: what programs assert about themselves;
//! - [`trace`]: what nodes report about their inner state;
//! - [`raft`]: the rules of Raft, and whether traces and samples of the status follow them;
//! - [`situations`]: which kinds of states a cluster reached;
//! - `old_names`: deprecated aliases, which the modules above re-export.

mod accesses;
pub mod assertions;
pub mod check;
pub mod consistency;
pub mod counterexamples;
mod describe;
pub mod effect;
pub mod failure;
pub mod history;
mod integrity;
pub mod linearizability;
mod lines;
mod lists;
pub mod liveness;
pub mod models;
pub mod monitors;
mod old_names;
pub mod online;
pub mod outages;
pub mod question;
pub mod raft;
mod revisions;
mod sessions;
pub mod situations;
pub mod sorting;
pub mod statistics;
pub mod trace;
pub mod transactions;
pub mod vacuity;
pub mod verdict;
pub mod witness;
pub mod write_gaps;

pub use history::{Event, History, Operation};
pub use lines::ParseError;
pub use models::ModelKind;
// The paths that these two modules had in the releases.
pub use raft::{samples, traces as invariants};
pub use verdict::Verdict;
