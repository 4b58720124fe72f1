//! Finds bugs in any Raft or Paxos library: on virtual time, with faults, and with checks that know no library.
//!
//! Write an [`Adaptor`](rafture_adaptor::Adaptor). Then [`test()`] searches in a test of your own project, and [`replay`] repeats a saved case.
//! The crate uses no clock, thread, file or socket. It knows no library, and imports no part of the built-in node.
//!
//! Start with the trait in `rafture-adaptor`, and then `play`. In reading order:
//!
//! | module | content |
//! |---|---|
//! | `subject`, `switch` | the library, and what is on in a run |
//! | `case`, `target` | all that decides one run |
//! | `queue`, `world` | the event queue of all simulated worlds; virtual time, network, disks and clocks |
//! | `checks`, `recovery`, `violation` | the rules of safety, after each step; those of liveness, after the faults; and how one is broken |
//! | `play`, `members` | one run |
//! | `generate`, `search`, `shrink`, `known` | which run comes next, how its case is shrunk, and what is accepted |
//! | `testing` | all that in the tests of a library |
//! | `record`, `label`, `excerpt`, `diagram`, `page` | a run for people: all events, those that matter, and their picture |
//! | `remote` | an adaptor that is another program |
//! | [`doctor`] | tries each part of an adaptor |
//! | [`elections`] | outages and false elections, for `rafture tune` |
//! | [`scenario`] | named scenarios, such as the tests of MIT's Raft labs |

mod case;
mod checks;
mod diagram;
pub mod doctor;
pub mod elections;
mod excerpt;
mod generate;
mod known;
mod label;
mod members;
mod node_set;
mod page;
mod play;
mod queue;
mod random;
mod record;
mod recovery;
mod remote;
pub mod scenario;
mod search;
mod shrink;
mod subject;
mod switch;
mod target;
mod testing;
mod violation;
mod world;

use std::fmt;

pub use case::Case;
pub use diagram::diagram;
pub use known::{Known, KnownLine, signatures};
pub use page::page;
pub use play::{Outcome, play};
pub use queue::Queue;
pub use record::Event;
pub use remote::{Exchange, Remote};
pub use search::{Finding, Search, Totals};
pub use shrink::shrink;
pub use subject::Subject;
pub use testing::{Test, replay, test};
pub use violation::Violation;

/// An adaptor does not follow the protocol. That says nothing about its library.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ProtocolError {
    /// What is wrong, in one line.
    pub message: String,
    /// The run in which it happened.
    pub case: Option<Box<Case>>,
}

impl ProtocolError {
    fn new(message: String) -> ProtocolError {
        ProtocolError { message: message.replace(char::is_control, " "), case: None }
    }
}

impl fmt::Display for ProtocolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ProtocolError {}
