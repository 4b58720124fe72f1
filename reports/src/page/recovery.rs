//! The recovery times in `report.html`: a drawing with one row for each cause, and its table.
//!
//! The template draws in the colours of the page, so it needs no JavaScript and follows the dark mode.

use maud::{Markup, html};
use rafture_checker::sorting::SharedSort;

use crate::plot::axis::{Axis, Unit};
use crate::recovery_time::{FaultTime, RecoveryTimes, Summary};
use crate::results::Results;
use crate::wording::{capitalized, counted, duration, seconds, shortened};
use crate::write::RunView;
use crate::{figures, plot};

const WIDTH: f64 = 1000.0;
const LEFT: f64 = 260.0;
const RIGHT: f64 = 90.0;
const TOP: f64 = 8.0;
const ROW: f64 = 40.0;
const RADIUS: f64 = 4.0;

/// At most this many dots are drawn above each other.
const STACK_MAX: usize = 6;
/// So many characters of a cause have room beside the axis.
const CAUSE_LENGTH_MAX: usize = 34;
/// A logarithmic axis cannot start at 0.
const AXIS_MS_MIN: f64 = 1.0;

/// Empty if no fault disturbed a client.
pub(super) fn section(run: &RunView<'_>, times: &RecoveryTimes) -> Markup {
    html! {
        @if times.summary.count > 0 {
            section {
                h2 { (capitalized(times.name())) }
                (overload(run.results))
                (figure(run, times))
                (super::figures("Times by cause", &figures::recovery(times)))
                p.note {
                    @if times.are_outages {
                        b { "Outage: " } "the longest time without any successful operation that overlaps the fault. If faults overlap, they may share an outage."
                    } @else {
                        b { "Recovery time: " } "the longest gap between acknowledged writes that a fault or its end caused. "
                        "A gap below " (duration(times.threshold_ms)) " does not count. "
                        b { "Forced: " } "the part of a gap in which the faults left no majority running and connected. "
                        @if let Some(note) = figures::recovery_resolution(times) { (capitalized(&note)) "." }
                    }
                }
            }
        }
    }
}

/// The median and the longest recovery time of a run in a list of runs. A run without them shows its longest outage under that name.
pub(crate) fn recovery_cells(times: Option<Summary>, outage_ms: Option<f64>) -> Markup {
    html! {
        @if let Some(times) = times {
            td.number { (times.text(times.p50_ms)) small { (counted(times.count, "gap")) } }
            td.number { (times.text(times.max_ms)) }
        } @else {
            td.number { "–" }
            td.number { "–" @if let Some(ms) = outage_ms { small { "outage " (duration(ms)) } } }
        }
    }
}

/// On an overloaded machine, the figures are not those of the system.
fn overload(results: &Results) -> Markup {
    html! {
        @if results.has_images() {
            p.warning role="note" { "Crash images have held up the disks of this run, so its times do not count for nights and trends." }
        }
        @if results.is_overloaded() {
            p.warning role="note" {
                "The machine was overloaded"
                @if let Some(lateness) = results.lateness.filter(|lateness| lateness.is_overload()) {
                    ": a sleeping thread woke up at least " (duration(lateness.p99_ms))
                    " late in 1 % of cases, and up to " (duration(lateness.max_ms)) " late"
                }
                ". These times and the latencies may be longer than those of the system."
            }
        }
    }
}

fn figure(run: &RunView<'_>, times: &RecoveryTimes) -> Markup {
    let lengths = || times.counted().map(|fault| fault.recovery_ms.max(AXIS_MS_MIN));
    let (min_ms, max_ms) = (lengths().fold(f64::MAX, f64::min), lengths().fold(0.0, f64::max));
    let from_ms = 10f64.powf(min_ms.log10().floor());
    let until_ms = 10f64.powf(max_ms.log10().ceil()).max(from_ms * 10.0);
    let axis = Axis::logarithmic((from_ms, until_ms), Unit::Time);
    let causes = times.by_cause();
    let bottom = TOP + causes.len() as f64 * ROW;
    let colors = plot::fault_colors(run.faults);
    let color =
        |cause: &str| colors.iter().find(|(kind, _)| kind == cause).map(|(_, color)| color.to_string());
    html! {
        figure.drawn {
            svg viewBox=(format!("0 0 {WIDTH} {}", bottom + 30.0)) role="img"
                aria-label=(format!("Each {}, by cause, on a logarithmic scale; the table below has the quantiles", times.name())) {
                @for tick in axis.ticks(10.0) {
                    @let x = x(axis, tick);
                    line .grid x1=(x) x2=(x) y1=(TOP) y2=(bottom) {}
                    text .quiet x=(x) y=(bottom + 18.0) text-anchor="middle" {
                        (axis.label(tick))
                    }
                }
                @for (row, (cause, faults)) in causes.iter().enumerate() {
                    @let middle = TOP + (row as f64 + 0.5) * ROW;
                    line .grid x1="0" x2=(WIDTH) y1=(middle + ROW / 2.0) y2=(middle + ROW / 2.0) {}
                    text x="4" y=(middle + 5.0) { (shortened(cause, CAUSE_LENGTH_MAX)) }
                    @if let Some(median) = Summary::of_faults(faults).p50_ms.map(|ms| x(axis, ms)) {
                        line .median x1=(median) x2=(median) y1=(middle - 15.0) y2=(middle + 15.0) {}
                    }
                    (dots(run, faults, axis, middle, color(cause).as_deref().unwrap_or("#888888")))
                    text .quiet x=(WIDTH - 4.0) y=(middle + 5.0) text-anchor="end" { (counted(faults.len() as u64, "gap")) }
                }
            }
        }
        p.note {
            "Each dot is one " (times.name()) ". A line is the median of at least three. "
            "An empty circle is a gap that lasted until the end of the run."
        }
    }
}

fn x(axis: Axis, ms: f64) -> f64 {
    axis.place(ms.max(AXIS_MS_MIN), (LEFT, WIDTH - RIGHT))
}

fn dots(run: &RunView<'_>, faults: &[FaultTime], axis: Axis, middle: f64, color: &str) -> Markup {
    let mut sorted: Vec<&FaultTime> = faults.iter().collect();
    sorted.order_by(|left, right| left.recovery_ms.total_cmp(&right.recovery_ms));
    let mut stack = (f64::NEG_INFINITY, 0usize);
    let placed = sorted.into_iter().filter_map(|fault| {
        // Dots at the same position are stacked from the middle outwards.
        let x = (x(axis, fault.recovery_ms) / RADIUS).round() * RADIUS;
        stack = if x == stack.0 { (x, stack.1 + 1) } else { (x, 0) };
        let step = stack.1.div_ceil(2) as f64 * RADIUS * 1.2;
        let y = middle + if stack.1 % 2 == 0 { step } else { -step };
        (stack.1 < STACK_MAX).then_some((fault, x, y))
    });
    let placed: Vec<(&FaultTime, f64, f64)> = placed.collect();
    html! {
        @for (fault, x, y) in placed {
            circle cx=(x) cy=(y) r=(RADIUS) fill=(if fault.at_least { "none" } else { color }) stroke=(color) stroke-width="1.5" {
                @if let Some(applied) = run.results.recovery.each.iter().find(|one| one.id == fault.id) {
                    title { (applied.label) " at " (seconds(applied.applied_ns)) ": " (fault.time()) }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::RunHistory;
    use crate::sample;

    fn kill(recovery_ms: f64, at_least: bool) -> FaultTime {
        FaultTime { cause: Some("kill".into()), recovery_ms, at_least, ..FaultTime::default() }
    }

    fn drawn(each: Vec<FaultTime>) -> String {
        let (results, history) = (&sample::results(), &RunHistory::default());
        let view = RunView { results, history, checked: None, faults: &sample::faults(), leaders: &[] };
        figure(&view, &RecoveryTimes { each, ..RecoveryTimes::default() }).into_string()
    }

    #[test]
    fn every_gap_has_a_dot_and_one_without_end_an_empty_circle() {
        let gaps = [0.0, 40.0, 40.0, 900.0].map(|ms| kill(ms, ms == 900.0));
        let drawing = drawn(gaps.into_iter().chain([FaultTime::default()]).collect());
        assert_eq!(drawing.matches("<circle").count(), 4, "{drawing}");
        assert_eq!(drawing.matches(r#"fill="none""#).count(), 1, "{drawing}");
        assert_eq!(drawing.matches("at least 900 ms").count(), 1, "{drawing}");
    }

    #[test]
    fn ten_thousand_faults_are_drawn_with_few_dots() {
        let drawing = drawn((0..10_000).map(|at| kill(f64::from(at), false)).collect());
        assert!(drawing.matches("<circle").count() < 1_500);
    }
}
