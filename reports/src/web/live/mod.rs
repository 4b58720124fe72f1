//! The page of an active run: operations per second, latency, active faults, the leader.
//!
//! `follow` reads what was added to the files of the run. The server renders the content of the page once a second, and the script
//! of the page replaces the old content. When the run has results, the browser goes to the page of the finished run.

mod follow;

use std::path::Path;

use axum::extract::{self, State};
use axum::http::header;
use axum::response::{IntoResponse, Redirect, Response};
use maud::{Markup, html};

use super::chart::{Chart, Line};
use super::frame;
use super::{Names, Server, Shared, exists, locked, of_run};
use crate::page;
use crate::wording::{self, duration, grouped, seconds};

pub(super) use follow::{Live, is_running};

/// At most this many runs are followed at the same time. A new one replaces the one with the oldest request.
const LIVES_MAX: usize = 8;

pub(super) async fn script() -> Response {
    ([(header::CONTENT_TYPE, "text/javascript; charset=utf-8")], include_str!("live.js")).into_response()
}

pub(super) async fn page(State(server): Shared, extract::Path((name, run)): Names) -> Response {
    of_run(server, name, run, |server, path, folder| {
        if exists(folder, "results.json") {
            return Ok(Redirect::temporary(&frame::run_url(path)).into_response());
        }
        let content = html! {
            p.eyebrow { a href=(frame::run_url(path)) { (path) } }
            noscript { meta http-equiv="refresh" content="2"; }
            div #state { (state_of(server, path, folder)) }
            p #no-answer .verdict .invalid hidden { "No answer from the server." }
        };
        Ok(frame::with_script(path, "", &content, Some("/live.js")))
    })
    .await
}

/// The content of the page, without its frame.
pub(super) async fn state(State(server): Shared, extract::Path((name, run)): Names) -> Response {
    of_run(server, name, run, |server, path, folder| {
        Ok(super::html(wording::visible(&state_of(server, path, folder).into_string()).into_owned()))
    })
    .await
}

fn state_of(server: &Server, path: &str, folder: &Path) -> Markup {
    if exists(folder, "results.json") {
        return html! { p.lead data-then=(frame::run_url(path)) { "The run is finished. " a href=(frame::run_url(path)) { "Show its results" } } };
    }
    let mut lives = locked(&server.lives);
    if !lives.contains_key(path) && lives.len() >= LIVES_MAX {
        let oldest = lives.iter().min_by_key(|(_, live)| live.requested).map(|(path, _)| path.clone());
        oldest.and_then(|oldest| lives.remove(&oldest));
    }
    let live = lives.entry(path.to_owned()).or_insert_with(|| Live::new(folder));
    live.read();
    draw(live)
}

fn draw(live: &Live) -> Markup {
    let (title, tone, why) = match (live.is_alive, live.ok + live.fail + live.info) {
        (false, _) => ("Interrupted", "unknown", "The run stopped before it had results."),
        (true, 0) => ("Starting", "valid", "No operation has completed yet."),
        (true, _) => ("Running", "valid", ""),
    };
    let leader = live.leader.as_ref();
    let leader = leader.map_or_else(|| "–".to_owned(), |leader| leader.label(" in term "));
    html! {
        header class=(tone) {
            h1 { (title) " " span { (seconds(live.time_ns)) } }
            @if !why.is_empty() { p.why { (why) } }
        }
        (page::facts([
            ("ok", grouped(live.ok)),
            ("fail", grouped(live.fail)),
            ("info", grouped(live.info)),
            ("faults so far", live.faults.iter().filter(|fault| fault.applied_ns.is_some()).count().to_string()),
            ("leader", leader),
        ]))
        (active_faults(live))
        (charts(live))
        @if live.is_cut { p.note { "The history is long, so these figures include only its last part." } }
    }
}

fn active_faults(live: &Live) -> Markup {
    let faults: Vec<_> = live.active_faults().collect();
    html! {
        h2 { "Active faults" }
        @if faults.is_empty() { p { "None." } }
        @else {
            ul.faults { @for fault in faults {
                li {
                    b { (fault.label) } " " (fault.detail) " "
                    span.quiet { "since " (seconds(fault.applied_ns.unwrap_or(0))) @if fault.proven() { ", proven" } }
                }
            } }
        }
    }
}

fn charts(live: &Live) -> Markup {
    let seconds: Vec<_> = live.seconds().collect();
    let Some(first) = seconds.first().map(|(second, _)| *second) else { return html! {} };
    let labels: Vec<String> = seconds.iter().map(|(second, _)| format!("{second} s")).collect();
    let column = |time_ns: u64| time_ns as f64 / 1e9 - first as f64 - 0.5;
    let bands: Vec<(f64, f64, String)> = live
        .faults
        .iter()
        .filter_map(|fault| Some((fault.active(live.time_ns)?, fault)))
        .filter(|((_, until), _)| column(*until) > -0.5)
        .map(|((from, until), fault)| (column(from), column(until), fault.label.clone()))
        .collect();
    let chart = |caption, lines: &[Line], unit| {
        let ranges = &[];
        Chart { caption, labels: &labels, lines, ranges, marks: &[], bands: &bands, unit }.svg()
    };
    let rates = [Line {
        name: "ok",
        class: "a",
        values: seconds.iter().map(|(_, second)| Some(second.ok as f64)).collect(),
    }];
    let quantile = |name, class, part| Line {
        name,
        class,
        values: seconds.iter().map(|(_, second)| second.quantile_ms(part)).collect(),
    };
    let latencies = [quantile("p99", "b", 0.99), quantile("p50", "a", 0.5)];
    html! {
        h2 { "Successful operations per second" }
        (chart("Successful operations per second", &rates, |value| grouped(value.round() as u64)))
        h2 { "Latency" }
        (chart("Median and 99th percentile of the latency in each second", &latencies, duration))
    }
}
