//! Checks histories of distributed systems. It is a pure library: history in, verdict out.
//!
//! # Check a history
//!
//! Record an event when a client invokes an operation, and another one when it completes. Then ask whether a model explains them.
//!
//! ```
//! use rafture_checker::check::{Limits, Question, check};
//! use rafture_checker::history::EventKind::{Invoke, Ok};
//! use rafture_checker::{Anomaly, Event, History, ModelKind, Verdict};
//!
//! // client 0:  |------- write 100 -------|
//! // client 1:     |- read 100 -|
//! // client 2:                     |- read null -|
//! let history = History::of(&[
//!     Event::new(0, 0, Invoke, "write", 100),
//!     Event::new(1, 1, Invoke, "read", ()),
//!     Event::new(2, 1, Ok, "read", 100),
//!     Event::new(3, 2, Invoke, "read", ()),
//!     Event::new(4, 0, Ok, "write", 100),
//!     Event::new(5, 2, Ok, "read", ()),
//! ])
//! .expect("each completion has an invocation");
//!
//! let question = Question::strongest(ModelKind::Register);
//! let outcome = check(&history, &question, &Limits::NONE).expect("a register has these operations");
//!
//! assert_eq!(outcome.verdict, Verdict::Invalid);
//! let counterexample = outcome.failure.expect("an invalid history has one");
//! assert_eq!(counterexample.anomaly, Anomaly::StaleRead);
//! println!("{}", counterexample.sentence);
//! ```
//!
//! # Your own model
//!
//! A [`Model`] says what one operation does to one state. This one is a counter that stops at two.
//!
//! ```
//! use rafture_checker::check::{Limits, check_model};
//! use rafture_checker::history::{EventKind, Outcome};
//! use rafture_checker::{Event, History, Model, Operation, Verdict};
//!
//! struct UpToTwo;
//!
//! impl Model for UpToTwo {
//!     type State = i64;
//!     /// The result of a `step`, if it is known.
//!     type Call = Option<i64>;
//!
//!     fn call(&mut self, history: &History, operation: &Operation) -> Result<Option<i64>, String> {
//!         match history.f(operation) {
//!             "step" => Ok(operation.result.as_integer().filter(|_| operation.outcome == Outcome::Ok)),
//!             f => Err(format!("this model has no operation `{f}` (hint: it has `step`)")),
//!         }
//!     }
//!     fn initial(&self) -> i64 {
//!         0
//!     }
//!     fn step(&self, state: &i64, result: &Option<i64>) -> Option<i64> {
//!         let next = (state + 1).min(2);
//!         result.is_none_or(|result| result == next).then_some(next)
//!     }
//!     fn is_read(&self, _: &Option<i64>) -> bool {
//!         false
//!     }
//! }
//!
//! // Three clients make a step at the same time.
//! let verdict = |results: [i64; 3]| {
//!     let invocations = (0..3).map(|client| Event::new(0, client, EventKind::Invoke, "step", ()));
//!     let completions = (0..).zip(results).map(|(client, result)| Event::new(1, client, EventKind::Ok, "step", result));
//!     let history = History::of(&Vec::from_iter(invocations.chain(completions))).expect("a history");
//!     check_model("up-to-two", || UpToTwo, &history, &Limits::NONE).expect("only steps").verdict
//! };
//! assert_eq!(verdict([2, 1, 2]), Verdict::Valid);
//! assert_eq!(verdict([1, 1, 2]), Verdict::Invalid);
//! ```
//!
//! The section "The library" of `docs/models.md` lists the items that stay compatible. All others serve the other crates of rafture,
//! and may change in any release.
//!
//! # The modules
//!
//! The crate does no IO and uses no clock, network or randomness. The modules are in reading order:
//!
//! - [`history`]: events as clients recorded them, the operations that they form, and readers for several file formats. Bytes become text
//!   (`line_ends`), text becomes named fields (one file in `formats` for each format), fields become events (`fields`), and events become
//!   operations (`events`). `unused` judges the fields that are left;
//! - [`effect`]: whether an operation writes, for code that has only its name;
//! - [`monitors`]: fast algorithms for one kind of object each;
//! - [`isolation`] and [`anomaly`]: the kinds of violations;
//! - [`models`]: what a single correct copy of an object returns. A model can be a program of the user;
//! - [`consistency`]: what a system promises about its histories;
//! - [`verdict`] and [`counterexample`]: the result of a check, and its evidence;
//! - [`summary`]: what the checks of a run have found, and the one function that makes a verdict of it;
//! - [`question`]: the types of a check: the question, the limits, and the outcome;
//! - [`linearizability`]: whether one total order explains all results and respects real time, and why not;
//! - [`transactions`]: isolation levels from the dependency graph, as in Elle. For registers, a search must also find an order;
//! - `integrity`: whether elements are lost, duplicated or invented, and whether leases have one holder;
//! - `sessions`: consistency models that do not depend on real time: causal, session guarantees, sequential;
//! - `revisions`: the calls of etcd's API in the order of their revisions, and the guarantees of watches;
//! - [`check`](mod@check): the entry point, which selects the engine;
//! - [`counterexamples`]: the further anomalies of a history that is not valid;
//! - [`vacuity`]: whether any answer in a history could have shown a violation;
//! - [`online`]: the linearizability of a history that still grows;
//! - [`witness`]: whether an order that an engine returned is really valid, without code of the engines;
//! - [`statistics`]: how many operations succeeded;
//! - [`liveness`]: whether clients were served while a majority of the nodes was healthy;
//! - [`outages`]: which outages of a run are violations;
//! - [`write_gaps`]: the times without an acknowledged write, from which reports compute recovery times;
//! - [`assertions`]: what programs assert about themselves;
//! - [`trace`]: what nodes report about their inner state;
//! - [`raft`]: the catalogue of Raft's rules, and whether traces and samples of the status follow them;
//! - [`abstract_states`]: which kinds of states a cluster reached. That is the coverage of a search.
//!
//! This crate takes long to build, and generic code is compiled once for each use. So searches and explanations reach the model
//! through trait objects, and all modules share the sorts of [`sorting`].

pub mod abstract_states;
mod accesses;
pub mod anomaly;
pub mod assertions;
pub mod check;
pub mod consistency;
pub mod counterexample;
pub mod counterexamples;
mod describe;
pub mod effect;
pub mod history;
mod integrity;
pub mod isolation;
mod line_ends;
pub mod linearizability;
mod lines;
mod lists;
pub mod liveness;
pub mod models;
pub mod monitors;
pub mod online;
pub mod outages;
pub mod question;
pub mod raft;
mod revisions;
mod sessions;
pub mod sorting;
pub mod statistics;
pub mod summary;
pub mod trace;
pub mod transactions;
pub mod vacuity;
pub mod verdict;
pub mod witness;
pub mod write_gaps;

pub use anomaly::Anomaly;
pub use counterexample::Counterexample;
pub use history::{Event, History, Operation};
pub use lines::ParseError;
pub use models::{Model, ModelKind};
pub use verdict::Verdict;
