//! The section of `report.html` on crash points: which operations of the nodes were seen, and which of them a fault or an image has tried.

use maud::{Markup, html};

use super::Column::{Number, Text};
use super::table;
use crate::results::Results;
use crate::results::figures::CrashPoint;
use crate::wording::counted;

/// Empty if the run has not watched them.
pub(super) fn section(results: &Results) -> Markup {
    let Some(points) = results.crash_points() else { return html! {} };
    let images = results.figure(|figures| figures.images.as_ref());
    let count = |number: u64| if number == 0 { "–".to_owned() } else { number.to_string() };
    let mut columns = vec![
        Text("operation"),
        Text("follows"),
        Text("frequency"),
        Number("seen"),
        Number("hit before"),
        Number("hit after"),
    ];
    columns.extend(images.iter().flat_map(|_| [Number("images before"), Number("images after")]));
    let rows = html! {
        @for point in points {
            tr {
                th scope="row" { code { (point.operation) } }
                td { @match &point.follows { Some(follows) => code { (follows) }, None => "the start" } }
                td { (if point.rare { "rare" } else { "frequent" }) }
                td.number { (point.seen) }
                td.number { (count(point.hit_before)) }
                td.number { (count(point.hit_after)) }
                @if images.is_some() {
                    td.number { (count(point.images_before)) }
                    td.number { (count(point.images_after)) }
                }
            }
        }
    };
    html! {
        section {
            h2 { "Crash points" }
            p {
                "The nodes reached " (counted(points.len() as u64, "point")) ". Faults hit "
                (points.iter().filter(|point| point.hits() > 0).count()) " of them, and ended a node "
                (counted(points.iter().map(CrashPoint::hits).sum(), "time")) "."
            }
            @if let Some(images) = images { p { "Crash images: " (images.summary()) "." } }
            (table("Crash points", &columns, &rows))
            p.note {
                b { "Operation: " } "a change in the data folder of a node. " code { "*" } " stands for a number or a random part. "
                b { "Follows: " } "the operation before it on the same file, or the last directory operation. "
                b { "Hit: " } "how often a node was killed, or lost its power, just before or just after the operation."
            }
        }
    }
}
