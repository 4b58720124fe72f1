//! Measures election timeouts and recommends one, for `rafture tune`. This crate is internal.
//!
//! | module | content |
//! |---|---|
//! | `arguments`, `group`, `candidates` | the flags, and the plan that they make |
//! | `network`, `matrix`, `sync` | the network and the disks, from flags; `rafture-measured` reads an operator's metrics |
//! | `work`, `advice` | carry out a plan; start here |
//! | `search`, `variations`, `remote_site` | which settings are simulated, how long, and under which other inputs |
//! | `real`, `simulated`, `library` | trials with real processes, in simulation, and through an adaptor |
//! | `results`, `choice` | from the trials to a recommendation |
//! | `vendor`, `limits` | the guidance of each system, and which settings may be recommended |
//! | `diagnosis`, `lines` | whether anything must change, and the lines to copy |
//! | `parallel`, `progress`, `timing`, `error` | the thread pool, the progress bar, conversions and errors |

mod advice;
mod arguments;
mod candidates;
mod choice;
mod diagnosis;
mod error;
mod group;
mod library;
mod limits;
mod lines;
mod matrix;
mod network;
mod parallel;
mod progress;
mod real;
mod remote_site;
mod results;
mod search;
mod simulated;
mod sync;
mod timing;
mod variations;
mod vendor;
mod work;

pub use {
    arguments::{Plan, TuneArguments},
    error::Error,
    library::Library,
    network::Network,
    progress::Progress,
    real::{Measured, TrialPlan, measure},
    results::record,
    simulated::{seed, simulate, without_stalls},
    sync::{description as sync_description, slower_disk},
    work::tune,
};
