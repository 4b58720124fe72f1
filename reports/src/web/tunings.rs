//! The tunings of election timeouts, newest first, and the files of each. They are in `tunings/` of the store.

use axum::extract::{self, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use maud::{Markup, html};
use rafture_checker::sorting::SharedSort;
use serde::Deserialize;

use super::frame::{self, encoded};
use super::{LISTED_MAX, Names, Server, Shared, blocking, files, read_json};
use crate::migrate::File;
use crate::page::Column::{Number, Text};
use crate::page::table;
use crate::store::{TUNINGS, subfolders};
use crate::tune::{Check, NetworkFacts, RECORD, Recommendation, heartbeat, timeout};
use crate::wording::{self, frequency};

/// A tuning in the list. It has no record if it is still active or damaged.
struct Listed {
    name: String,
    record: Option<Summary>,
}

/// The keys of a record that each tuning has, also those of Figure 16 and of studies.
#[derive(Deserialize)]
struct Summary {
    seed: u64,
    started: String,
    system: String,
    nodes: usize,
    network: NetworkFacts,
    recommendation: Option<Recommendation>,
    unmet: Option<String>,
    checks: Vec<Check>,
}

pub(super) async fn page(State(server): Shared) -> Response {
    blocking(move || {
        let tunings = tunings(&server);
        let content = html! {
            h1.plain { "Tunings" }
            @if tunings.is_empty() { p.lead { "There is no tuning yet. Start one with " code { "rafture tune" } "." } }
            @else { (list(&tunings)) }
        };
        Ok(frame::page("Tunings", "/tunings", &content))
    })
    .await
}

/// The page of a tuning is its report.
pub(super) async fn report(extract::Path(name): extract::Path<String>) -> Response {
    Redirect::to(&address(&name)).into_response()
}

pub(super) async fn file(State(server): Shared, extract::Path((name, file)): Names) -> Response {
    blocking(move || {
        let sent =
            server.folder(TUNINGS, &name).and_then(|folder| files::send(&server.access, &folder, &file));
        Ok(sent.unwrap_or_else(|| {
            let why = format!("There is no file {file} of a tuning {name}.");
            frame::failure(StatusCode::NOT_FOUND, &why)
        }))
    })
    .await
}

fn address(name: &str) -> String {
    format!("/tuning/{}/report.html", encoded(name))
}

fn list(tunings: &[Listed]) -> Markup {
    let columns = [
        Text("tuning"),
        Text("system"),
        Number("nodes"),
        Text("network"),
        Text("recommendation"),
        Number("outage p99"),
        Number("false elections"),
        Number("confirmed"),
    ];
    table("Tunings", &columns, &html! { @for tuning in tunings { (row(tuning)) } })
}

fn row(tuning: &Listed) -> Markup {
    html! {
        tr {
            @match &tuning.record {
                Some(record) => {
                    td { a href=(address(&tuning.name)) { (frame::date(Some(&record.started))) } small { "seed " (record.seed) } }
                    (cells(record))
                },
                None => { td { (tuning.name) } td colspan="7" { "active or not readable" } },
            }
        }
    }
}

fn cells(record: &Summary) -> Markup {
    let advice = record.recommendation.as_ref();
    let met = record.checks.iter().filter(|check| check.met).count();
    html! {
        td { (record.system) } td.number { (record.nodes) }
        td { (record.network.description) }
        td {
            @match advice {
                Some(advice) => { (timeout(&advice.timing)) small { "heartbeat " (heartbeat(&advice.timing)) } },
                None if record.unmet.is_some() => "none: the target is not met",
                None => "none was asked for",
            }
        }
        td.number { (wording::duration_or_dash(advice.map(|advice| advice.outage_p99_ms))) }
        td.number { (advice.map_or("–".to_owned(), |advice| frequency(advice.false_elections_per_hour))) }
        td.number { @if record.checks.is_empty() { "–" } @else { (met) " of " (record.checks.len()) } }
    }
}

/// Newest first: the names start with the time.
fn tunings(server: &Server) -> Vec<Listed> {
    let mut names = subfolders(&server.store.join(TUNINGS)).unwrap_or_default();
    names.order_by(|a, b| b.cmp(a));
    names.truncate(LISTED_MAX);
    let listed = |name: String| {
        let folder = server.folder(TUNINGS, &name)?;
        Some(Listed { record: read_json(&server.access, File::Tuning, &folder.join(RECORD)), name })
    };
    names.into_iter().filter_map(listed).collect()
}
