//! The page of one run: its verdict, what was run, its plots and all its files. The full explanation is in its report.

use std::path::Path;

use axum::extract::{self, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use maud::{Markup, html};
use rafture_checker::sorting::SharedSort;
use serde_json::Value;
use walkdir::WalkDir;

use super::frame::{self, encoded};
use super::{Names, Shared, exists, live, of_run, read_json};
use crate::index::{Row, State as RunState};
use crate::migrate::File;
use crate::page::Column::{Number, Text};
use crate::page::{self, table};
use crate::wording::{self, bytes, duration, rate};

/// At most this many files are listed. The archive has all of them.
const FILES_MAX: usize = 400;

/// Adds the last slash, which the relative links of the page need.
pub(super) async fn with_slash(State(server): Shared, extract::Path((name, run)): Names) -> Response {
    let path = format!("{name}/{run}");
    match server.folder(&name, &run) {
        Some(_) => Redirect::permanent(&frame::run_url(&path)).into_response(),
        None => missing(&path),
    }
}

pub(super) async fn page(State(server): Shared, extract::Path((name, run)): Names) -> Response {
    of_run(server, name, run, |server, path, folder| {
        let Some(row) = server.ask(|index| index.run(path))? else { return Ok(missing(path)) };
        let plan: Option<Value> = read_json(&server.access, File::Plan, &folder.join("plan.json"));
        let command = plan.as_ref().and_then(|plan| plan["command"].as_str());
        let night = plan.as_ref().and_then(|plan| plan["labels"]["night"].as_str());
        let content = html! {
            @let is_running = row.state == RunState::Unfinished && live::is_running(folder);
            (heading(&row, is_running))
            (links(&row, is_running, night, folder))
            section.facts { (facts(&row)) }
            @if let Some(command) = command { (page::command("command", command)) }
            (plots(folder))
            (files(folder))
        };
        Ok(frame::with_script(path, "", &content, Some(frame::SCRIPT_ADDRESS)))
    })
    .await
}

/// The answer if a run does not exist, or does not exist any more.
pub(super) fn missing(path: &str) -> Response {
    let why = format!(
        "The store has no run {path}. `rafture prune` may have deleted it, or it is private and needs `--token`."
    );
    frame::failure(StatusCode::NOT_FOUND, &why)
}

fn heading(row: &Row, is_running: bool) -> Markup {
    let (verdict, why) = match row.state {
        RunState::Finished => {
            (row.verdict.as_deref().unwrap_or("unknown"), row.reason.clone().unwrap_or_default())
        }
        RunState::Unfinished if is_running => ("running", "There are no results yet.".to_owned()),
        RunState::Unfinished => ("unfinished", "The run ended before it had results.".to_owned()),
        RunState::Unreadable => ("unreadable", row.complaint.clone().unwrap_or_default()),
    };
    html! {
        header class=(if row.state == RunState::Finished { verdict } else { "unknown" }) {
            p.eyebrow { (row.name) " · " (row.run) }
            h1 { (wording::capitalized(verdict)) @if let Some(anomaly) = &row.anomaly { " " span { (anomaly) } } }
            p.why { (page::prose(&why)) }
            @if row.overloaded { p.note { "Crash images or an overloaded machine have disturbed this run. Recovery times and latencies may be longer than those of the system." } }
        }
    }
}

fn links(row: &Row, is_running: bool, night: Option<&str>, folder: &Path) -> Markup {
    html! {
        p.ways {
            @if is_running { a.main href=(frame::under("live", &row.path)) { "Follow the run live" } }
            @if exists(folder, "report.html") { a.main href="report.html" { "Report" } }
            @if exists(folder, "counterexample.html") { a.main href="counterexample.html" { "Counterexample" } }
            @if let Some(night) = night { a href=(frame::under("night", &format!("{}/{night}", row.name))) { "Night" } }
            a href="archive.tar.gz" { "Download all files" }
        }
        @if row.state == RunState::Finished && !exists(folder, "report.html") {
            p.warning { "Its report and its logs were deleted to save space. A night keeps only those of its first runs, and of the first runs with each failure." }
        }
    }
}

fn facts(row: &Row) -> Markup {
    let number = |number: Option<i64>| number.and_then(|number| u64::try_from(number).ok());
    let times = row.recovery_times();
    let facts = [
        ("system", row.system.clone()),
        ("workload", row.workload.clone()),
        ("faults", row.faults.as_deref().map(|faults| frame::spaced(Some(faults)))),
        ("nodes", number(row.nodes).map(|nodes| nodes.to_string())),
        ("network", row.network.clone()),
        ("seed", row.seed.clone()),
        ("started", Some(frame::date(row.started_at.as_deref()))),
        ("whole run", row.seconds.map(|seconds| format!("{seconds:.1} s"))),
        ("successful operations", number(row.operations_ok).map(wording::grouped)),
        ("throughput", row.throughput.map(|_| format!("{} ok/s", rate(row.throughput)))),
        ("recovery time", times.map(|times| format!("{times} ({})", wording::counted(times.count, "gap")))),
        ("longest outage", row.recovery_max_ms.filter(|_| times.is_none()).map(duration)),
        ("latency p99", row.latency_p99_ms.map(duration)),
        ("commit", row.commit_id.clone()),
        ("campaign", row.campaign.clone()),
        ("found by", row.oracle.clone()),
    ];
    page::facts(facts.into_iter().filter_map(|(name, value)| Some((name, value?))))
}

fn plots(folder: &Path) -> Markup {
    let plots = ["violation", "recovery", "throughput", "quantiles"];
    let plots: Vec<_> =
        plots.into_iter().filter(|name| exists(folder, &format!("plots/{name}.svg"))).collect();
    html! {
        @if !plots.is_empty() {
            section {
                h2 { "Plots" }
                @for name in plots { figure { img src=(format!("plots/{name}.svg")) alt=(name) loading="lazy"; } }
            }
        }
    }
}

fn files(folder: &Path) -> Markup {
    let mut files = list(folder);
    files.order();
    let rows = html! {
        @for (file, size) in &files {
            tr {
                td { a href=(file.split('/').map(encoded).collect::<Vec<_>>().join("/")) { (file) } }
                td.number { (bytes(*size)) }
            }
        }
    };
    html! { section { h2 { "Files" } (table("Files", &[Text("file"), Number("size")], &rows)) } }
}

/// The regular files in up to three levels of folders with their sizes, without the data folders of the nodes.
fn list(folder: &Path) -> Vec<(String, u64)> {
    let entries = WalkDir::new(folder).min_depth(1).max_depth(3).into_iter();
    let entries = entries.filter_entry(|entry| !entry.is_hidden() && entry.file_name() != "data").flatten();
    let files = entries.filter(|entry| entry.file_type().is_file()).filter_map(|entry| {
        Some((
            entry.relative_path().to_str()?.to_owned(),
            entry.metadata().map_or(0, |metadata| metadata.len()),
        ))
    });
    files.take(FILES_MAX).collect()
}
