//! The data of the time axis as tables, for readers who cannot see the drawing or want to copy numbers.
//!
//! Each table has a maximum length. For longer runs, its rows cover more time.

use maud::{Markup, html};

use super::Column::{Number, Text};
use super::report::ReportPage;
use super::{folded, series};
use crate::fault::FaultSpan;
use crate::measure::{self, Window};
use crate::wording::{duration_or_dash, rate, seconds};

pub(super) const ROWS_MAX: u64 = 60;

const NODES_MAX: usize = 16;

/// The maximum number of faults that one row names.
const FAULTS_MAX: usize = 3;

/// All tables, closed at first.
pub(super) fn all(page: &ReportPage<'_>) -> Markup {
    html! {
        (over_time(page))
        (successes_of_nodes(page))
        (leaders(page))
    }
}

fn over_time(page: &ReportPage<'_>) -> Markup {
    let columns = [
        Number("from"),
        Number("ok/s"),
        Number("fail/s"),
        Number("info/s"),
        Number("latency p50"),
        Number("p99"),
        Number("max"),
        Text("leader"),
        Text("active faults"),
    ];
    let windows = measure::windows(&page.run.history.operations, page.run.history.end_ns, ROWS_MAX);
    folded(
        "Latency and throughput over time",
        &columns,
        &html! { @for window in &windows { (window_row(page, window)) } },
    )
}

fn window_row(page: &ReportPage<'_>, window: &Window) -> Markup {
    let until_ns = window.from_ns + window.length_ns;
    let leader = page.run.leaders.iter().rfind(|leader| leader.time_ns < until_ns.cast_signed());
    let latency = window.latency;
    html! {
        tr {
            th.number scope="row" { (seconds(window.from_ns)) }
            @for count in [window.ok, window.fail, window.info] { td.number { (rate(Some(window.per_second(count)))) } }
            td.number { (duration_or_dash(latency.map(|latency| latency.p50_ms))) }
            td.number { (duration_or_dash(latency.map(|latency| latency.p99_ms))) }
            td.number { (duration_or_dash(latency.map(|latency| latency.max_ms))) }
            td { @if let Some(leader) = leader { (leader.label(", term ")) } @else { "–" } }
            td { (active_faults(page.run.faults, window.from_ns, until_ns)) }
        }
    }
}

fn active_faults(faults: &[FaultSpan], from_ns: u64, until_ns: u64) -> String {
    let is_active = |fault: &&FaultSpan| {
        fault.active(u64::MAX).is_some_and(|(from, until)| from < until_ns && until > from_ns)
    };
    let labels: Vec<&str> = faults.iter().filter(is_active).map(|fault| fault.label.as_str()).collect();
    match labels.len() {
        0 => "–".to_owned(),
        1..=FAULTS_MAX => labels.join(", "),
        many => format!("{} and {} more", labels[..FAULTS_MAX].join(", "), many - FAULTS_MAX),
    }
}

fn successes_of_nodes(page: &ReportPage<'_>) -> Markup {
    let slices = measure::slices(page.run.history, ROWS_MAX);
    let nodes: Vec<String> = series::node_names(page, &slices).into_iter().take(NODES_MAX).collect();
    let per_second = |count: u32| f64::from(count) * 1e9 / slices.length_ns as f64;
    let columns: Vec<_> =
        std::iter::once("from").chain(nodes.iter().map(String::as_str)).map(Number).collect();
    let rows = html! {
        @for slice in 0..slices.ok.len() {
            tr {
                th.number scope="row" { (seconds(slice as u64 * slices.length_ns)) }
                @for node in &nodes {
                    @let count = slices.served.get(node).map_or(0, |counts| counts[slice]);
                    td.number { (rate(Some(per_second(count)))) }
                }
            }
        }
    };
    folded("Successes per second of each node", &columns, &rows)
}

fn leaders(page: &ReportPage<'_>) -> Markup {
    let leaders = page.run.leaders;
    let has_terms = leaders.iter().any(|leader| leader.term > 0);
    let checkers = &page.run.results.checkers;
    let is_observed = checkers.contains_key("observer") && !checkers.contains_key("raft-invariants");
    let shown = &leaders[leaders.len().saturating_sub(ROWS_MAX as usize)..];
    let rows = html! {
        @for leader in shown {
            tr {
                // The first leader is often elected before the clients start, so its time is negative.
                th.number scope="row" { (format!("{:.2} s", leader.time_ns as f64 / 1e9)) }
                td { (leader.node) } @if has_terms { td.number { (leader.term) } }
            }
        }
    };
    html! {
        @if leaders.is_empty() {
            p.note { "This run has no record of leaders, so the page cannot show leaders and terms." }
        } @else {
            @if has_terms {
                (folded("Leaders and terms", &[Number(if is_observed { "first seen at" } else { "elected at" }), Text("node"), Number("term")], &rows))
            } @else {
                (folded("Leaders", &[Number("first seen at"), Text("node")], &rows))
            }
            @if is_observed || !has_terms {
                p.note { "The nodes were asked for their leader from time to time, so a short leadership can be missing." }
            }
            @if shown.len() < leaders.len() { p.note { "The table of leaders has the last " (shown.len()) " of " (leaders.len()) " elections." } }
        }
    }
}
