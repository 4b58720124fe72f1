//! The pages of a run: `report.html` explains the whole run, `counterexample.html` explains a violation in detail, and
//! `summary.md` is the short version for a CI job.

mod axis_tables;
mod board;
mod counterexample;
mod crash_points;
pub(crate) mod document;
mod evidence;
mod groups;
mod images;
pub(crate) mod markdown;
mod messages;
mod node_logs;
mod overview;
mod recovery;
mod report;
mod series;
mod tables;
mod timeline;

pub use counterexample::{CounterexamplePage, counterexample_html, own_counterexample_html};
pub(crate) use document::{Column, facts, figures, folded, folder_of_command, frame, prose, table};
pub use document::{command, document, picture};
pub(crate) use markdown::summary_markdown;
pub(crate) use recovery::recovery_cells;
pub(crate) use report::{ReportPage, report_html};
pub use report::{SCRIPT, STYLE};
