//! The time axis of `report.html`: its canvas, its buttons, its legend, and links to a part of it.
//!
//! The scripts `overview*.js` draw on the canvas. Without JavaScript, the page shows the static plots instead.

use maud::{Markup, PreEscaped, html};

use super::Column::{Number, Text};
use super::report::ReportPage;
use super::{axis_tables, picture, series, table};
use crate::measure::{Operation, Outcome, RunHistory, SlowOperation};
use crate::plot;
use crate::violation;
use crate::wording;

pub(super) const STYLE: &str = include_str!("overview.css");

/// Later scripts use the names of earlier ones.
pub(super) const SCRIPTS: [&str; 3] =
    [include_str!("overview_data.js"), include_str!("overview_draw.js"), include_str!("overview.js")];

const SLOWEST_LISTED: usize = 15;

/// A link to a part of the axis shows at least this much time before and after it.
const AROUND_NS: i64 = 400_000_000;

/// The time axis and its tables.
pub(super) fn section(page: &ReportPage<'_>) -> Markup {
    html! {
        section id="axis" {
            h2 { "The run on a time axis" }
            noscript {
                @for name in ["latency", "quantiles", "throughput"] {
                    @if let Some(plot) = page.plots.iter().find(|plot| plot.name == name) { (picture(&plot.caption, &plot.svg)) }
                }
            }
            div.overview hidden {
                (tools(page))
                div.stage id="stage" {
                    canvas id="panels" tabindex="0" role="img" aria-describedby="axis-help"
                        aria-label="Faults, leaders and terms, latency, throughput, and successes of each node over time; the tables below have the same data" {}
                    div.tip id="tip" hidden {}
                }
                p.announcement id="announcement" role="status" aria-live="polite" {}
                (legend(page))
                p.note id="axis-help" {
                    span.touch { "Pinch to zoom, drag to move, and tap to see details." }
                    span.keys { "Drag over a part of the drawing to zoom in. Double-click to show the whole run. After a click on the drawing, the wheel zooms too. Keys: "
                    kbd { "←" } " " kbd { "→" } " move, " kbd { "+" } " " kbd { "−" } " zoom, " kbd { "0" } " shows the whole run, "
                    kbd { "," } " " kbd { "." } " show details step by step." }
                }
            }
            (axis_tables::all(page))
        }
    }
}

fn tools(page: &ReportPage<'_>) -> Markup {
    html! {
        div.tools role="group" aria-label="time axis" {
            button type="button" id="all" { "Whole run" }
            button type="button" id="in" aria-label="zoom in" { "+" }
            button type="button" id="out" aria-label="zoom out" { "−" }
            button type="button" id="earlier" aria-label="earlier" { "←" }
            button type="button" id="later" aria-label="later" { "→" }
            @if let Some(span) = page.violation {
                a.strong href=(link_around(span.from_ns, span.until_ns)) { "Show the violation" }
            }
            @if let Some(slowest) = page.run.history.slowest.first() {
                a href=(link_to(&page.run.history.operations[slowest.operation])) { "Show the slowest operation" }
            }
            output id="range" {}
        }
    }
}

fn legend(page: &ReportPage<'_>) -> Markup {
    let has = |outcome| page.run.history.operations.iter().any(|operation| operation.outcome == outcome);
    html! {
        ul.legend {
            li id="legend-names" hidden {}
            @if has(Outcome::Fail) { li { b.cross aria-hidden="true" { "×" } "failed" } }
            @if has(Outcome::Info) { li { i.ring {} "unknown outcome" } }
            li { i.line {} "median (p50)" } li { i.line.dashed {} "99th percentile (p99)" }
            @for (kind, color) in plot::fault_colors(page.run.faults) {
                li { i style=(format!("background:{color}")) {} "fault: " (kind) }
            }
            @if !page.run.faults.is_empty() { li { i.affected {} "node affected by a fault" } }
            @if !violation::downs(page.run.results).is_empty() { li { i.down {} "node down after a crash" } }
        }
    }
}

/// The slowest operations of the run, with their keys, values and errors.
pub(super) fn slowest(page: &ReportPage<'_>) -> Markup {
    let history = page.run.history;
    let slowest = history.slowest.iter().take(SLOWEST_LISTED);
    let columns = [
        Number("took"),
        Text("operation"),
        Text("outcome"),
        Number("invoked"),
        Number("client"),
        Text("node"),
    ];
    let rows = html! { @for slow in slowest { (slow_row(history, slow)) } };
    html! {
        section {
            h2 { "The slowest operations" }
            (table("The slowest operations", &columns, &rows))
        }
    }
}

fn slow_row(history: &RunHistory, slow: &SlowOperation) -> Markup {
    let (operation, details) = (&history.operations[slow.operation], series::details(slow));
    let outcome = match operation.outcome {
        Outcome::Ok => "ok",
        Outcome::Fail => "fail",
        Outcome::Info => "info",
    };
    html! {
        tr {
            td.number { (wording::duration(operation.latency_ns().unwrap_or(0) as f64 / 1e6)) }
            td {
                (history.f(operation))
                @if let Some(key) = details.key { " " (key) }
                @if let Some(argument) = details.argument { " " code { (argument) } }
                @if let Some(result) = details.result { (PreEscaped(" &rarr; ")) code { (result) } }
            }
            td { (outcome) @if let Some(error) = details.error { small { (error) } } }
            td.number { a href=(link_to(operation)) { (wording::seconds(operation.invoked_ns)) } }
            td.number { (operation.process) }
            td { (history.node(operation).unwrap_or("–")) }
        }
    }
}

fn link_to(operation: &Operation) -> String {
    let until_ns = operation.completed_ns().unwrap_or(operation.invoked_ns);
    link_around(operation.invoked_ns.cast_signed(), until_ns.cast_signed())
}

/// A link to this part of the time axis, with as much time again before and after it.
pub(super) fn link_around(from_ns: i64, until_ns: i64) -> String {
    let margin_ns = (until_ns - from_ns).max(AROUND_NS);
    let seconds = |ns: i64| ns.max(0) as f64 / 1e9;
    format!("#t={:.3},{:.3}", seconds(from_ns - margin_ns), seconds(until_ns + margin_ns))
}
