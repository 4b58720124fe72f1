//! The recovery times as bars, one for each fault that disturbed the clients, in order of time.

use rafture_checker::sorting::SharedSort;

use super::axis::{Axis, Unit};
use super::legend::Look;
use super::palette::{BLUE, Color, GREEN, ORANGE, QUIET};
use super::panel::{Area, Names, Panel, sheet};
use super::render::text_width;
use super::scene::{Anchor, Scene, Text, WIDTH};
use crate::recovery_time::{FaultTime, RecoveryTimes};
use crate::results::FaultRecovery;
use crate::wording::{capitalized, duration};

const ROW_HEIGHT: f64 = 24.0;
const LEFT: f64 = 330.0;
const RIGHT: f64 = WIDTH - 230.0;
const SIZE: f64 = 12.0;
const PHASE_COLORS: [Color; 3] = [BLUE, ORANGE, GREEN];

/// With more faults, only the longest times are shown, still in order of time.
const ROWS_MAX: usize = 30;

/// `applied` has the label and the start of each fault.
pub(super) fn scene(times: &RecoveryTimes, applied: &[FaultRecovery]) -> Scene {
    let shown = longest_in_order(times, applied);
    let title = match times.counted().count() {
        0 => return sheet("No fault disturbed a client", &[], (1, 1), 0.0).0,
        all if all > ROWS_MAX => format!("The longest {ROWS_MAX} of {all} {}s", times.name()),
        _ => format!("{} after each fault", capitalized(times.name())),
    };
    let mut legend = Vec::new();
    if let Some(phases) = shown.iter().find_map(|(_, time)| time.phases) {
        let names = phases.named().map(|(name, _)| name).into_iter().zip(PHASE_COLORS);
        let names = names.chain([("no election seen", QUIET)]);
        legend.extend(names.map(|(name, color)| (name.to_owned(), Look::Square, color)));
    }
    let polled = times.status_resolution_ms.filter(|_| !legend.is_empty());
    let title = title + &polled.map(|ms| format!(" (parts within {})", duration(ms))).unwrap_or_default();
    let (mut scene, areas) = sheet(&title, &legend, (1, 1), shown.len() as f64 * ROW_HEIGHT);
    let area = Area { left: LEFT, right: RIGHT, ..areas[0] };
    let max_ms = shown.iter().map(|(_, time)| time.recovery_ms).fold(1.0, f64::max);
    let axes = [Axis::linear((0.0, max_ms), Unit::Time), Axis::ROWS];
    let panel = Panel::new(&mut scene, area, axes, Names::default());
    for (row, (fault, time)) in shown.iter().enumerate() {
        paint_row(&mut scene, fault, time, &panel, area.top + row as f64 * ROW_HEIGHT);
    }
    scene
}

fn paint_row(scene: &mut Scene, fault: &FaultRecovery, time: &FaultTime, panel: &Panel, y: f64) {
    let baseline = y + 15.0;
    let since = format!("{:.1} s", fault.applied_ns as f64 / 1e9);
    scene.text(Text::new(72.0, baseline, SIZE, since).anchor(Anchor::End).color(QUIET));
    let combination = time.cause.as_ref().filter(|cause| **cause != fault.kind);
    scene.text(Text::new(84.0, baseline, SIZE, fitting(combination.unwrap_or(&fault.label), LEFT - 94.0)));
    let parts: Vec<(f64, Color)> = match time.phases {
        Some(phases) => phases.named().map(|(_, ms)| ms).into_iter().zip(PHASE_COLORS).collect(),
        None => vec![(time.recovery_ms, QUIET)],
    };
    let mut from_ms = 0.0;
    for (ms, color) in parts.into_iter().filter(|&(ms, _)| ms > 0.0) {
        let (from, until) = (panel.x(from_ms), panel.x(from_ms + ms));
        scene.rectangle(from, y + 3.0, (until - from).max(1.0), ROW_HEIGHT - 7.0, color);
        from_ms += ms;
    }
    scene.text(Text::new(panel.x(time.recovery_ms) + 8.0, baseline, SIZE, time.time().to_string()));
    // As a bar, a forced time of seconds would leave no room for the milliseconds that matter.
    if time.forced_ms > 0.0 {
        let forced = format!("+ {} forced", duration(time.forced_ms));
        scene.text(Text::new(WIDTH - 12.0, baseline, SIZE, forced).anchor(Anchor::End).color(QUIET));
    }
}

fn longest_in_order<'a>(
    times: &'a RecoveryTimes,
    applied: &'a [FaultRecovery],
) -> Vec<(&'a FaultRecovery, &'a FaultTime)> {
    let mut longest: Vec<&FaultTime> = times.counted().collect();
    longest.order_by(|left, right| right.recovery_ms.total_cmp(&left.recovery_ms));
    longest.truncate(ROWS_MAX);
    applied
        .iter()
        .filter_map(|fault| Some((fault, *longest.iter().find(|time| time.id == fault.id)?)))
        .collect()
}

/// `text`, shortened to `width` logical pixels.
fn fitting(text: &str, width: f64) -> String {
    if text_width(text, SIZE) <= width {
        return text.to_owned();
    }
    let mut cut = text.to_owned();
    while !cut.is_empty() && text_width(&cut, SIZE) > width - 12.0 {
        cut.pop();
    }
    format!("{cut}…")
}
