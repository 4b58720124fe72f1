//! Draws a counterexample: a bar for each operation, and the points at which the operations of an order take effect.
//!
//! The drawing is not to scale. Only the order of the events matters, so operations of microseconds and of minutes are
//! equally visible.

use std::cmp::Ordering;

use maud::{Markup, PreEscaped, html};
use rafture_checker::counterexample::{Counterexample, LongestOrder, ShownOperation};
use rafture_checker::history::ProcessName;

use crate::event_order::{self, EventOrder};
use crate::wording::shortened;

pub(super) const STYLE: &str = include_str!("board.css");

/// The drawing is narrow enough for a phone. On larger screens it is enlarged.
const WIDTH: f64 = 380.0;
const LEFT: f64 = 3.0;
/// Space for the cross after the last bar.
const RIGHT: f64 = 16.0;
/// A row has a label, and a bar below it.
const ROW: f64 = 40.0;
const LABEL: f64 = 19.0;
const BAR: f64 = 15.0;
/// The width of a character of the labels, in the widest of the possible fonts.
const CHARACTER: f64 = 7.1;
/// The same for the times.
const DIGIT: f64 = 6.3;

/// The drawing, with the position of each operation.
pub(super) struct Board<'f> {
    failure: &'f Counterexample,
    order: EventOrder,
    /// The row of each operation.
    rows: Vec<usize>,
    /// The client of each row.
    clients: Vec<ProcessName>,
}

impl<'f> Board<'f> {
    pub(super) fn of(failure: &'f Counterexample) -> Board<'f> {
        let order = EventOrder::of(&failure.operations);
        let mut board = Board { failure, order, rows: Vec::new(), clients: Vec::new() };
        // A label can be longer than its bar. The next operation of the client then needs a row of its own.
        let extents: Vec<(f64, f64)> = (0..failure.operations.len())
            .map(|at| {
                let ((from, until), (label, start)) = (board.extent(at), board.label(at));
                (from.min(start), until.max(start + width(&label)) + CHARACTER)
            })
            .collect();
        (board.rows, board.clients) = event_order::rows(&failure.operations, &extents);
        board
    }

    /// The drawing. `index` returns the position of an operation in the history of the page, if the page has one.
    pub(super) fn svg(&self, index: impl Fn(&ShownOperation) -> Option<usize>) -> Markup {
        let bottom = self.clients.len() as f64 * ROW + 4.0;
        html! {
            svg viewBox=(format!("0 0 {WIDTH} {}", bottom + 24.0)) role="img" aria-label=(self.failure.sentence) {
                defs {
                    linearGradient id="fade" { stop .open-stop offset="0" {} stop .open-stop offset="1" stop-opacity="0.12" {} }
                    marker id="arrow" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7" orient="auto-start-reverse" {
                        path d="M0 0 L8 4 L0 8 z" fill="context-stroke" {}
                    }
                }
                @for row in (1..self.clients.len()).filter(|&row| self.clients[row] != self.clients[row - 1]) {
                    line .rule x1="0" x2=(WIDTH) y1=(row as f64 * ROW) y2=(row as f64 * ROW) {}
                }
                @for at in 0..self.failure.operations.len() { (self.bar(at, index(&self.failure.operations[at]))) }
                @for relation in &self.failure.relations { (self.relation(relation.from, relation.to, &relation.kind, &relation.sentence)) }
                @for (number, order) in self.failure.orders.iter().enumerate() { (self.order(number, order)) }
                // The labels are above all lines, and have an edge that covers them.
                @for (at, operation) in self.failure.operations.iter().enumerate() {
                    @let (label, start) = self.label(at);
                    text .label .culprit-text[operation.culprit] x=(start) y=(self.y(at) - 6.0) { (label) }
                }
                (self.axis(bottom))
            }
        }
    }

    fn x(&self, column: f64) -> f64 {
        let columns = self.order.times_ns.len().max(2) as f64 - 1.0;
        LEFT + column * (WIDTH - LEFT - RIGHT) / columns
    }

    /// The upper edge of a bar.
    fn y(&self, at: usize) -> f64 {
        self.rows[at] as f64 * ROW + LABEL
    }

    fn extent(&self, at: usize) -> (f64, f64) {
        let (from, until) = self.order.spans[at];
        (self.x(from as f64), if until < self.order.times_ns.len() { self.x(until as f64) } else { WIDTH })
    }

    /// `client 3: write 4`, and where it starts: above the start of its bar, or further left if it would not fit.
    fn label(&self, at: usize) -> (String, f64) {
        let label = event_order::label(&self.failure.operations[at]);
        // The table below the drawing has the whole label.
        let label = shortened(&label, (WIDTH / CHARACTER) as usize - 1).into_owned();
        let start = self.extent(at).0.min(WIDTH - width(&label)).max(0.0);
        (label, start)
    }

    fn bar(&self, at: usize, index: Option<usize>) -> Markup {
        let operation = &self.failure.operations[at];
        let ((from, until), y) = (self.extent(at), self.y(at));
        let is_open = operation.completed_ns.is_none();
        let class = match (operation.culprit, is_open) {
            (true, _) => "bar culprit",
            (false, true) => "bar open",
            (false, false) => "bar",
        };
        html! {
            g data-at=[index] {
                rect class=(class) x=(tenths(from)) y=(y) width=(tenths(until - from)) height=(BAR) rx="3" {}
                @if is_open { line .start x1=(tenths(from)) x2=(tenths(from)) y1=(y) y2=(y + BAR) {} }
            }
        }
    }

    /// The points at which the operations of an order take effect, with their numbers.
    fn order(&self, number: usize, order: &LongestOrder) -> Markup {
        let mut reached = 0.0f64;
        let mut points = Vec::new();
        for step in &order.steps {
            let (from, until) = self.order.spans[step.operation];
            // Between invocation and completion, and after the previous step.
            let latest = until as f64 - 0.2;
            reached = (from as f64 + 0.5).max(reached + 0.3).min(latest.max(reached));
            points.push((tenths(self.x(reached)), self.y(step.operation) + BAR / 2.0));
        }
        html! {
            g data-order=(number) hidden[number > 0] {
                @for (at, (x, y)) in points.iter().enumerate() {
                    g .step data-step=(at) {
                        circle cx=(x) cy=(y) r="7" {}
                        text x=(x) y=(y + 3.6) { (at + 1) }
                    }
                }
                @for stuck in &order.stuck { (self.cross(stuck.operation, &stuck.reason)) }
            }
        }
    }

    fn cross(&self, at: usize, reason: &str) -> Markup {
        let ((_, until), y) = (self.extent(at), self.y(at) + BAR / 2.0);
        html! {
            g {
                title { (reason) }
                path .stuck d=(format!("M{} {} l9 9 m0 -9 l-9 9", tenths((until + 4.0).min(WIDTH - 11.0)), y - 4.5)) {}
            }
        }
    }

    fn relation(&self, from: usize, to: usize, kind: &str, sentence: &str) -> Markup {
        if from.max(to) >= self.rows.len() {
            return html! {};
        }
        let middle = |at: usize| {
            let (from, until) = self.extent(at);
            from.midpoint(until.min(WIDTH - RIGHT))
        };
        let (side, (top, other)) = (if from < to { 1.0 } else { -1.0 }, (self.y(from), self.y(to)));
        // Within a row, arrows to the right are above the bars and arrows to the left below them. Between rows, the bend depends on the
        // direction, so that two arrows between the same bars do not overlap.
        let ((y1, y2), (bend, rise)) = match self.rows[from].cmp(&self.rows[to]) {
            Ordering::Equal if from < to => ((top, other), (0.0, -34.0)),
            Ordering::Equal => ((top + BAR, other + BAR), (0.0, 34.0)),
            Ordering::Less => ((top + BAR, other), (26.0 * side, 0.0)),
            Ordering::Greater => ((top, other + BAR), (26.0 * side, 0.0)),
        };
        let (x1, x2) = (middle(from) + 16.0 * side, middle(to) + 16.0 * side);
        let (x, y) = (x1.midpoint(x2) + bend, y1.midpoint(y2) + rise);
        html! {
            g {
                title { (sentence) }
                path .relation marker-end="url(#arrow)" d=(format!("M{x1:.1} {y1:.1} Q{x:.1} {y:.1} {x2:.1} {y2:.1}")) {}
                text .relation-text x=(x1.midpoint(x2) + bend / 2.0) y=(y - rise / 2.0 + 4.0) text-anchor="middle" { (kind) }
            }
        }
    }

    /// The times of the events in seconds, or their positions, if there is enough space. With units, there would be space for half of them.
    fn axis(&self, bottom: f64) -> Markup {
        let mut free_from = f64::NEG_INFINITY;
        let mut start_of = |column: usize, time: &str| {
            let width = time.len() as f64 * DIGIT;
            let start = (self.x(column as f64) - width / 2.0).clamp(0.0, WIDTH - width);
            let is_new = column == 0 || self.order.times_ns[column] != self.order.times_ns[column - 1];
            let fits = is_new && start >= free_from;
            free_from = if fits { start + width + DIGIT } else { free_from };
            fits.then_some(start)
        };
        html! {
            line .rule x1="0" x2=(WIDTH) y1=(bottom) y2=(bottom) {}
            @for column in 0..self.order.times_ns.len() {
                @let (x, time) = (tenths(self.x(column as f64)), self.order.time(column).replace(" s", ""));
                line .rule x1=(x) x2=(x) y1=(bottom) y2=(bottom + 5.0) {}
                @if let Some(start) = start_of(column, &time) { text .quiet x=(tenths(start)) y=(bottom + 18.0) { (time) } }
            }
        }
    }
}

fn width(text: &str) -> f64 {
    text.chars().count() as f64 * CHARACTER
}

fn tenths(value: f64) -> f64 {
    (value * 10.0).round() / 10.0
}

/// The steps of an order as a list, and why the order cannot continue.
pub(super) fn order_card(failure: &Counterexample, number: usize, order: &LongestOrder) -> Markup {
    let name = |at: usize| match failure.operations.get(at) {
        Some(operation) => format!("{}: {}", operation.process.client(), operation.label),
        None => String::new(),
    };
    let title = match failure.orders.len() {
        1 => "The longest possible order".to_owned(),
        count => format!("Attempt {} of {count}", number + 1),
    };
    html! {
        div.order {
            h4 { button type="button" { (title) } }
            ol {
                @if let Some(initial) = &failure.initial { li { span {} span { "start" small { "state: " (initial) } } } }
                @for (at, step) in order.steps.iter().enumerate() {
                    li data-step=(at) { b { (at + 1) } span { (name(step.operation)) small { "state: " (step.state) } } }
                }
                @for stuck in &order.stuck {
                    li.stop { b { (PreEscaped("&#x2715;")) } span { (name(stuck.operation)) small { "cannot be next: " (stuck.reason) } } }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    #[test]
    fn no_line_crosses_a_label_and_no_label_leaves_the_drawing() {
        let failure = sample::invalid_results().failures()[0].1.clone();
        let board = Board::of(&failure);
        let drawing = board.svg(|_| None).into_string();
        let (lines, labels) = drawing.split_once(r#"<text class="label"#).expect("labels");
        // Below the labels, there is only the axis.
        assert!(
            lines.contains("<rect") && !labels.contains("<rect") && !labels.contains("<path"),
            "{drawing}"
        );
        for at in 0..failure.operations.len() {
            let (label, start) = board.label(at);
            assert!(start >= 0.0 && start + width(&label) <= WIDTH, "{label} starts at {start}");
        }
    }
}
