//! A simulated world that only the built-in node can use, for `cargo xtask world` and `cargo xtask defects measure`.
//!
//! It has the workloads and fault schedules of real runs, and after every event the checker holds the trace records of the nodes against
//! the invariants of Raft. All random numbers come from one seed, so a run can be repeated to the byte.
//!
//! It finds planted bugs that the simulator for any library misses. A merge of the two would save no code: that simulator would need
//! 50 nodes, real clients and disk faults. The nodes and their disks are those of `rafture-simulated-node`.
//!
//! In reading order:
//!
//! | module | what it is |
//! |---|---|
//! | [`plan`] | everything that a seed decides |
//! | `world` | events in the order of their times. `records` in it passes the trace of each node to the checker |
//! | `network`, `client`, `fault` | the fate of messages, what clients want, and how faults are injected |
//! | `broken`, `trace` | the names of the checks, and the text of each event |
//! | [`mod@run`] | a run from its plan to its result, and how a failing plan is made smaller |
//! | [`search`], [`guide`] | which run comes next: a new seed, or a variation of a run that reached a rare situation |
//! | [`scenario`] | the scenarios that only this node can run, and saved plans that show deep bugs |

mod broken;
mod client;
mod fault;
pub mod guide;
mod network;
pub mod plan;
pub mod run;
pub mod scenario;
pub mod search;
mod trace;
mod world;

pub use broken::Broken;
pub use plan::{Plan, PlanOptions};
pub use run::{Outcome, Problem, run, shrink};
pub use search::{Search, Strategy};
