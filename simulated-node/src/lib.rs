//! The built-in node in one thread, on virtual time.
//!
//! [`adaptor`] puts it into the simulator for any library. The other modules run it with what only this node has: the workloads and
//! fault schedules of real runs, and its traces.
//!
//! The nodes run the same core, state machine and storage as real ones. Only their surroundings are simulated. All random
//! numbers come from one seed, so a run can be repeated to the byte. After every event the checker holds the trace
//! records of the nodes against the invariants of Raft.
//!
//! In reading order:
//!
//! | module | what it is |
//! |---|---|
//! | [`plan`] | everything that a seed decides |
//! | `world` | events in the order of their times |
//! | `node`, `disk`, `clock`, `network` | the parts of the cluster |
//! | `client` | what clients want |
//! | `fault` | how faults are injected |
//! | `broken` | the names of the checks |
//! | [`mod@run`] | a run from its plan to its result, and how a failing plan is made smaller |
//! | [`search`] | which run comes next: a new seed, or a variation of an earlier run |
//! | [`scenario`] | named scenarios, such as the tests of MIT's Raft labs |
//! | [`elections`] | a smaller simulation, which measures hundreds of thousands of elections |

pub mod adaptor;
mod broken;
mod client;
mod clock;
mod disk;
pub mod elections;
mod fault;
mod network;
mod node;
pub mod plan;
pub mod run;
pub mod scenario;
pub mod search;
mod trace;
mod world;

pub use broken::Broken;
pub use plan::{Plan, PlanOptions};
pub use run::{Finding, Outcome, run, shrink};
pub use search::{Search, Strategy};
