//! The operations of a counterexample as bars over time, in rows by client.
//!
//! A bar is the time in which the operation may have taken effect. The operation that no order explains has its own colour.
//! A bar without right end has an unknown outcome: the operation may take effect at any later time.

use rafture_checker::counterexample::{Counterexample, ShownOperation};

use super::axis::Axis;
use super::bands::Bands;
use super::frame::{Heading, frame, time_axis};
use super::legend::Look;
use super::palette::{ALARM, BLUE, Color, GRID, INK, PAPER};
use super::panel::{LEFT, RIGHT};
use super::render::text_width;
use super::scene::{Scene, Text, WIDTH};
use crate::event_order::{self, label};

const ROW_HEIGHT: f64 = 28.0;
const BAR_HEIGHT: f64 = 19.0;
const SIZE: f64 = 12.0;
const CLOSED: Color = Color(173, 208, 232);
const OPEN: Color = Color(226, 232, 240);

pub(super) fn scene(failure: &Counterexample, bands: &Bands<'_>) -> Scene {
    let operations = &failure.operations;
    let span = time_span(operations, bands.end_ns);
    let time = time_axis(span);
    let place = |time_ns: u64| time.place(time_ns as f64, (LEFT, RIGHT));
    let bar = |operation: &ShownOperation| {
        let until = operation.completed_ns.map_or(WIDTH, place);
        (place(operation.invoked_ns), until)
    };
    // The next operation of a row also leaves space for the label.
    let extent = |operation: &ShownOperation| {
        let (from, until) = bar(operation);
        (from, until.max(label_extent(operation, (from, until)).1) + 4.0)
    };
    let (rows, clients) =
        event_order::rows(operations, &operations.iter().map(extent).collect::<Vec<(f64, f64)>>());
    let height = clients.len() as f64 * ROW_HEIGHT + 6.0;
    let (mut scene, panel) = frame(heading(failure), span, Axis::ROWS, bands, height);
    for (row, client) in clients.iter().enumerate() {
        let y = panel.area.top + row as f64 * ROW_HEIGHT;
        if row == 0 || clients[row - 1] != *client {
            scene.line(vec![(0.0, y + 1.0), (WIDTH, y + 1.0)], 1.0, GRID);
        }
    }
    for (operation, row) in operations.iter().zip(rows) {
        let y = panel.area.top + row as f64 * ROW_HEIGHT + 5.0;
        paint_operation(&mut scene, operation, bar(operation), y);
    }
    scene
}

fn heading(failure: &Counterexample) -> Heading<'static> {
    let mut legend = vec![(failure.accusation("this result"), Look::Square, ALARM)];
    if failure.operations.iter().any(|operation| operation.completed_ns.is_none()) {
        legend.push(("unknown outcome".to_owned(), Look::Square, OPEN));
    }
    Heading { title: "The violation", unit: "", legend }
}

/// The time span of the operations, with a margin in which bars without end are visible.
fn time_span(operations: &[ShownOperation], end_ns: u64) -> (u64, u64) {
    let invoked_ns = || operations.iter().map(|operation| operation.invoked_ns);
    let completed_ns = operations.iter().filter_map(|operation| operation.completed_ns);
    let from_ns = invoked_ns().min().unwrap_or(0);
    let until_ns = invoked_ns().chain(completed_ns).max().unwrap_or(end_ns);
    let margin_ns = (until_ns.saturating_sub(from_ns) / 12).max(1_000);
    (from_ns.saturating_sub(margin_ns / 2), until_ns + margin_ns)
}

/// The label is inside the bar if it fits. Otherwise it is at the right, or at the left if there is not enough space.
fn label_extent(operation: &ShownOperation, (from, until): (f64, f64)) -> (f64, f64) {
    let width = text_width(&label(operation), SIZE);
    let start = if width + 10.0 <= until - from {
        from + 5.0
    } else if until + width + 8.0 <= WIDTH {
        until + 4.0
    } else {
        from - width - 4.0
    };
    (start, start + width)
}

fn paint_operation(scene: &mut Scene, operation: &ShownOperation, (from, until): (f64, f64), y: f64) {
    let width = (until - from).max(2.0);
    let color = match operation.completed_ns {
        _ if operation.culprit => ALARM,
        Some(_) => CLOSED,
        None => OPEN,
    };
    scene.rectangle(from, y, width, BAR_HEIGHT, color);
    let edge = if operation.culprit { ALARM } else { BLUE };
    scene.rectangle(from, y, 2.0, BAR_HEIGHT, edge);
    if operation.completed_ns.is_some() {
        scene.rectangle(from + width - 2.0, y, 2.0, BAR_HEIGHT, edge);
    }
    let (x, label_end) = label_extent(operation, (from, until));
    let is_inside = x >= from && label_end <= until;
    if !is_inside {
        // The lines of the grid would strike through the label.
        scene.rectangle(x - 1.0, y + 2.0, label_end - x + 2.0, BAR_HEIGHT - 4.0, PAPER.faint(0.85));
    }
    let text = Text::new(x, y + 14.0, SIZE, label(operation));
    scene.text(match (operation.culprit, is_inside) {
        (true, true) => text.color(PAPER).bold(),
        (true, false) => text.color(ALARM),
        (false, _) => text.color(INK),
    });
}
