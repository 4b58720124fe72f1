//! The run store, and the reports of runs for people and for scripts. This crate stores and shows verdicts, and decides none.
//!
//! | module | content |
//! |---|---|
//! | [`store`] | the folders of all runs. `store/ownership.rs` proves that a folder or a link is ours |
//! | [`migrate`] | the format of stored files, and the conversion of earlier ones. No other module knows an earlier release |
//! | [`results`] | the record of one run, with its violations and their signatures |
//! | [`fault`], [`node_log`], `messages` | read the faults and leaders of a run, and the logs and messages of its nodes |
//! | [`measure`], [`groups`] | figures of a run: outages, latency, throughput |
//! | [`recovery_time`] | the cause of each gap in the writes, and its length without the time that the faults forced |
//! | `violation`, [`timeline`] | the time of a violation, the events that led to it, and which violation of a run leads |
//! | [`plot`], `page` | plots as SVG and PNG, and self-contained pages |
//! | [`terminal`], [`text_drawing`], `event_order`, `figures`, `junit`, `wording` | the same as text |
//! | `write` | writes all reports of a run with one call |
//! | [`campaign`] | one night, with its coverage and the memory for the next night |
//! | [`comparison`] | the figures, the sequential tests and the pages of `rafture compare`. Nights use its test for failures too |
//! | [`tune`] | the record and the reports of `rafture tune` |
//! | [`line_coverage`] | the summary and the page of `--coverage` |
//! | `index`, `trend` | the SQLite table of all runs, and the figures that have changed for good |
//! | [`web`] | the pages of `rafture serve` |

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
pub mod migrate;
pub mod node_log;
pub mod page;
pub mod plot;
pub mod recovery_time;
pub mod results;
pub mod store;
pub mod terminal;
pub mod text_drawing;
pub mod timeline;
mod trend;
pub mod tune;
mod violation;
pub mod web;
mod wording;
mod write;

pub use fault::{FaultSpan, LeaderChange};
pub use index::{Index, IndexError};
pub use page::{CounterexamplePage, counterexample_html, own_counterexample_html};
pub use results::Results;
pub use store::{RunFolder, Store};
pub use violation::{LostFiles, answer, may_have_taken_write};
pub use wording::{capitalized, counted, shortened, visible};
pub use write::{ReportError, RunView, write_reports, write_results};

#[cfg(test)]
mod sample;
