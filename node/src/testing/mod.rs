//! All that exists only to test the node, or to test the suite with the node. The other modules work without it.
//!
//! | module | what it is | where it attaches |
//! |---|---|---|
//! | `planted` | the wrong variants of decisions | the functions marked `#[decision]` |
//! | `trace` | the records of the trace | the observer of a replica |
//! | `self_checks` | checks each step against the paper | the observer of a replica |
//! | `watched`, `trial_crashes` | checks that the files would survive a crash | around a disk |
//! | `late_messages` | delivers messages late or twice | between the network and a replica |
//! | `inspect` | reads the files of a stopped node | – |

mod findings;
mod inspect;
mod late_messages;
pub(crate) mod planted;
mod self_checks;
#[cfg(test)]
mod tests;
mod trace;
mod trial_crashes;
mod watched;

pub use inspect::inspect;
pub(crate) use late_messages::LateMessages;
pub use trace::TraceRecord;
pub use trial_crashes::Pace;
pub use watched::Watched;

use crate::raft::{Config, Recovered, Time};
use crate::replica::{Observer, ReplicaOptions};

/// The observers that `options` ask for, for a replica that starts at `now`.
pub(crate) fn observers(
    config: &Config,
    recovered: &Recovered,
    options: &ReplicaOptions,
    now: Time,
) -> Vec<Box<dyn Observer>> {
    let mut observers: Vec<Box<dyn Observer>> = Vec::new();
    if options.traced {
        observers.push(Box::new(trace::Tracer::new(recovered)));
    }
    if options.audited {
        observers.push(Box::new(self_checks::SelfChecks::new(
            config,
            recovered,
            options.snapshot_bytes,
            now,
        )));
    }
    observers
}
