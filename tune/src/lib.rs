//! Measures election timeouts and recommends one, for `rafture tune`. This crate is internal.
//!
//! | module | content |
//! |---|---|
//! | `arguments`, `group` | the flags, and the plan that they make |
//! | `network`, `sync` | the network and the disks, from flags; `rafture-measured` reads an operator's metrics |
//! | `work` | carries out a plan; start here |
//! | `real`, `simulated`, `library` | trials with real processes, in simulation, and through an adaptor |
//! | `results`, `advice`, `remote_site` | from the trials to a recommendation; `rafture_reports::tune` chooses the setting |
//! | `vendor`, `limits` | the guidance of each system, and which settings may be recommended |
//! | `diagnosis`, `lines` | what the reports say first, and the lines to copy |
//! | `parallel`, `progress`, `timing`, `error` | the thread pool, the progress bar, conversions and errors |

mod advice;
mod arguments;
mod diagnosis;
mod error;
mod group;
mod library;
mod limits;
mod lines;
mod network;
mod parallel;
mod progress;
mod real;
mod remote_site;
mod results;
mod simulated;
mod sync;
mod timing;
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
