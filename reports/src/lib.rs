//! The run store, and the reports of runs for people and for scripts.
//!
//! Of one run: `results` is its record, `fault` its faults and leaders, `measure` and `recovery_time` compute its figures, `store` manages its folder,
//! `node_log` reads the logs of its nodes, `violation` finds the time of its violation, and `story` what led to it. These render it: `plot`, `page`, `terminal`,
//! `text_drawing`, `figures`, `junit`. `write` writes all reports with one call.
//!
//! Of many runs: `campaign` is one night, `index` the table of all runs, `trend` finds changes over time, `web` serves the store
//! to browsers. `tune` is about the measurement of election timeouts, `comparison` about two builds, and `line_coverage` about the lines of a
//! server that ran.

pub mod campaign;
pub mod comparison;
mod event_order;
pub mod fault;
mod figures;
pub mod groups;
mod index;
mod junit;
pub mod line_coverage;
pub mod measure;
mod messages;
pub mod node_log;
mod page;
pub mod plot;
pub mod recovery_time;
pub mod results;
pub mod store;
pub mod story;
pub mod terminal;
pub mod text_drawing;
mod trend;
pub mod tune;
mod violation;
pub mod web;
mod wording;
mod write;

pub use fault::{FaultSpan, LeaderChange};
pub use index::{Index, IndexError};
pub use page::{Counterexample, counterexample_html, own_counterexample_html};
pub use results::Results;
pub use store::{RunFolder, Store};
pub use violation::{LostFiles, answer, answer_after_losses};
pub use wording::{counted, visible};
pub use write::{ReportError, RunView, write_reports, write_results};

#[cfg(test)]
mod sample;
