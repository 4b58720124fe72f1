//! The section of `report.html` on the groups of a cluster: their recovery times, and who led each of them when.

use maud::{Markup, html};

use super::Column::{Number, Text};
use super::{facts, folded, prose, table};
use crate::fault::FaultSpan;
use crate::groups::{Group, GroupFigures};
use crate::results::Results;
use crate::wording::{capitalized, counted, duration_or_dash, shortened};

/// The table shows so many groups. The others are folded away.
const SHOWN_MAX: usize = 10;
/// The timeline has these sizes, in its own units.
const WIDTH: f64 = 1000.0;
const LABEL_WIDTH: f64 = 150.0;
const FAULTS_HEIGHT: f64 = 16.0;
const AXIS_HEIGHT: f64 = 22.0;
/// Up to so many rows have room for their names. With more, only some rows are named.
const NAMED_MAX: usize = 30;
/// Paul Tol's muted colours, one for each node. They repeat in a larger cluster.
const COLORS: [&str; 9] =
    ["#332288", "#88ccee", "#44aa99", "#117733", "#999933", "#ddcc77", "#cc6677", "#882255", "#aa4499"];

/// Empty if the cluster is one group of equal nodes.
pub(super) fn section(results: &Results, faults: &[FaultSpan]) -> Markup {
    let Some(figures) = results.figure(|figures| figures.groups.as_ref()) else {
        return html! {};
    };
    let columns = [
        Text("group"),
        Text("members"),
        Number("requests"),
        Number("outages"),
        Number("longest recovery"),
        Number("forced"),
        Text("when"),
    ];
    let (worst, others) = figures.each.split_at(figures.each.len().min(SHOWN_MAX));
    html! {
        section {
            h2 { "Kinds and groups" }
            @if !figures.kinds.is_empty() { div.facts { (facts(figures.kinds.iter().map(|(kind, nodes)| (kind.as_str(), nodes.join(" "))))) } }
            @if !worst.is_empty() {
                p {
                    (prose(&capitalized(&figures.headline()))) ". "
                    @match figures.without_request() {
                        Some(count) => { (capitalized(&counted(count as u64, "group"))) " got no request." }
                        None => { "The description has no " code { "of-key" } ", so it is not known which groups got requests." }
                    }
                }
                // The recovery times of the run are those of its only group.
                @if worst.len() > 1 {
                    (table("The groups that needed longest to recover", &columns, &rows(worst)))
                    @if !others.is_empty() { (folded(&format!("The other {}", counted(others.len() as u64, "group")), &columns, &rows(others))) }
                    p.note {
                        b { "Outage: " } "a time in which the group had no leader that could serve, or in which its writes waited. "
                        b { "Forced: " } "the part of it in which the group lacked what it needs. That part does not count as recovery."
                    }
                }
                (timeline(figures, results.nodes, faults))
            }
        }
    }
}

fn rows(groups: &[Group]) -> Markup {
    html! {
        @for group in groups {
            tr {
                th scope="row" { code { (group.name) } }
                td { @if group.members.is_empty() { "it has vanished" } @else { (group.members.join(" ")) } }
                td.number { (group.requests.map_or("–".into(), |count| count.to_string())) }
                td.number { (group.outages) }
                td.number { (group.worst.as_ref().map_or("–".into(), crate::groups::Outage::recovery)) }
                td.number { (duration_or_dash(group.worst.as_ref().map(|worst| worst.forced_ms).filter(|ms| *ms > 0.0))) }
                td {
                    @if let Some(worst) = &group.worst {
                        (format!("{:.1} s", worst.from_ms / 1e3))
                        @if let Some(fault) = &worst.fault { ", after " code { (fault) } }
                    }
                }
            }
        }
    }
}

/// One row for each group, with the colour of its leader. Groups with the same first leader are neighbours, so that a fault of that node
/// shows as one block.
fn timeline(figures: &GroupFigures, nodes: usize, faults: &[FaultSpan]) -> Markup {
    let mut drawn = Vec::from_iter(figures.each.iter().filter(|group| !group.leaders.is_empty()));
    if drawn.is_empty() {
        return html! {};
    }
    let number = |node: &str| node.trim_start_matches('n').parse::<usize>().unwrap_or(1).max(1) - 1;
    let table = |group: &Group| group.name.split('/').next().unwrap_or_default().to_owned();
    drawn.sort_by_cached_key(|group| {
        (table(group), Vec::from_iter(group.leaders.iter().map(|(node, ..)| number(node))))
    });
    let (row, named_every) = if drawn.len() <= NAMED_MAX { (16.0, 1) } else { (5.0, 4) };
    let (end_ms, bottom) = (figures.end_ms.max(1.0), FAULTS_HEIGHT + 4.0 + row * drawn.len() as f64);
    let x = |ms: f64| LABEL_WIDTH + (WIDTH - LABEL_WIDTH - 20.0) * (ms / end_ms).min(1.0);
    let bar = |from_ms: f64, to_ms: f64| {
        (format!("{:.1}", x(from_ms)), format!("{:.1}", (x(to_ms) - x(from_ms)).max(0.5)))
    };
    let step_s = [1, 2, 5, 10, 30, 60, 300, 1800, 7200]
        .into_iter()
        .find(|step| end_ms / 1e3 / f64::from(*step) <= 12.0)
        .unwrap_or(36_000);
    html! {
        h3 { "Leaders over time" }
        p {
            "Each row is a group, and each colour a node. A gap has no leader."
            @if drawn.len() < figures.each.len() { " These are " (drawn.len()) " of " (figures.each.len()) " groups: those that needed longest to recover." }
            @for node in 0..nodes { " " span style=(format!("color:{}", COLORS[node % COLORS.len()])) aria-hidden="true" { "■" } "\u{a0}n" (node + 1) }
        }
        div.scroll tabindex="0" role="region" aria-label="Leaders over time" {
            svg viewBox=(format!("0 0 {WIDTH} {}", bottom + AXIS_HEIGHT)) role="img" aria-label="The leader of each group over time"
                style="min-width:700px" font-size="12" fill="currentColor" {
                text x=(LABEL_WIDTH - 6.0) y="12" text-anchor="end" { "faults" }
                @for fault in faults {
                    @if let Some((from_ns, to_ns)) = fault.active((end_ms * 1e6) as u64) {
                        @let (left, width) = bar(from_ns as f64 / 1e6, to_ns as f64 / 1e6);
                        rect x=(left) width=(width) y="2" height=(FAULTS_HEIGHT - 4.0) opacity="0.35" { title { (fault.label) ": " (fault.nodes.join(" ")) } }
                    }
                }
                @for (place, group) in drawn.iter().enumerate() {
                    @let top = FAULTS_HEIGHT + 4.0 + row * place as f64;
                    @if place % named_every == 0 {
                        text x=(LABEL_WIDTH - 6.0) y=(top + row / 2.0 + 4.0) text-anchor="end" { (shortened(&group.name, 22)) }
                    }
                    @for (node, from_ms, to_ms) in &group.leaders {
                        @let (left, width) = bar(*from_ms as f64, *to_ms as f64);
                        rect x=(left) width=(width) y=(top) height=(row - 1.0) fill=(COLORS[number(node) % COLORS.len()]) { title { (group.name) ": " (node) } }
                    }
                }
                @for second in (0..=(end_ms / 1e3) as u32).step_by(step_s as usize) {
                    text x=(format!("{:.1}", x(1e3 * f64::from(second)))) y=(bottom + 16.0) text-anchor="middle" { (second) " s" }
                }
            }
        }
    }
}
