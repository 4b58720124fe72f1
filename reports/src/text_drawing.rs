//! A counterexample as text for the terminal: one bar for each operation, in rows by client.
//!
//! The drawing is not to scale. Each event has a column, which is as wide as the labels of the bars need and the screen allows.

use std::collections::BTreeMap;

use rafture_checker::counterexample::{Counterexample, ShownOperation};
use rafture_checker::history::ProcessName;
use rafture_checker::sorting::SharedSort;

use crate::event_order::EventOrder;
use crate::terminal::{Screen, paint};
use crate::wording::shortened;

const ALARM: &str = "1;31";
const DIM: &str = "2";
const MARK: &str = "  ✗";

/// If the drawing is too wide, labels are shortened, but not below the minimum.
const LABEL_MIN: usize = 3;
const LABEL_MAX: usize = 40;

struct Columns {
    order: EventOrder,
    widths: Vec<usize>,
}

/// The drawing, and below it the longest possible order and why it cannot continue. Each line ends with a line feed.
pub fn drawing(failure: &Counterexample, screen: Screen) -> String {
    let mut by_process: BTreeMap<&ProcessName, Vec<usize>> = BTreeMap::new();
    for (at, operation) in failure.operations.iter().enumerate() {
        by_process.entry(&operation.process).or_default().push(at);
    }
    let names: Vec<String> = by_process.keys().map(|process| plain(&process.client())).collect();
    let margin = names.iter().map(String::len).max().unwrap_or(0) + 2;
    let columns = Columns::fitting(failure, screen.width.saturating_sub(margin + MARK.chars().count()));
    let mut text = String::new();
    for (name, own) in names.iter().zip(by_process.into_values()) {
        text += &format!("{name:<margin$}{}\n", columns.row(failure, own, (screen, margin)));
    }
    let unit = if columns.order.is_untimed { "event" } else { "time" };
    let axis = format!("{unit:margin$}{}", columns.axis());
    text += &paint(axis.trim_end(), DIM, screen.color);
    text.push('\n');
    text + &explanation(failure, screen)
}

impl Columns {
    fn fitting(failure: &Counterexample, width: usize) -> Columns {
        let mut columns = Columns { order: EventOrder::of(&failure.operations), widths: Vec::new() };
        let spans = columns.order.spans.iter().zip(&failure.operations);
        let mut bars: Vec<_> = spans.map(|(&span, operation)| (span, characters(operation))).collect();
        bars.order_by_key(|&((from, until), _)| until - from);
        let longest = bars.iter().map(|&(_, characters)| characters).max().unwrap_or(0);
        for label in (LABEL_MIN..=longest.clamp(LABEL_MIN, LABEL_MAX)).rev() {
            columns.widen(&bars, label);
            if columns.start(columns.widths.len()) <= width {
                break;
            }
        }
        columns
    }

    /// Makes each bar wide enough for this number of characters of its label. `bars` has the span and the length of the label of each,
    /// short spans first.
    fn widen(&mut self, bars: &[((usize, usize), usize)], label: usize) {
        self.widths = vec![1; self.order.times_ns.len()];
        for &((from, until), characters) in bars {
            // Besides the label, a bar has two ends, a dash and two blanks.
            let needed = characters.min(label) + 5;
            let width: usize = self.widths[from..until].iter().sum();
            for missing in 0..needed.saturating_sub(width) {
                self.widths[from + missing % (until - from)] += 1;
            }
        }
    }

    /// The position at which a column starts.
    fn start(&self, column: usize) -> usize {
        self.widths[..column].iter().sum()
    }

    fn row(
        &self,
        failure: &Counterexample,
        mut own: Vec<usize>,
        (screen, margin): (Screen, usize),
    ) -> String {
        let (mut row, mut length) = (String::new(), 0);
        own.order_by_key(|&at| self.order.spans[at]);
        for at in own {
            let operation = &failure.operations[at];
            let (from, until) = self.order.spans[at];
            let (from, until) = (self.start(from), self.start(until));
            row += &" ".repeat(from.saturating_sub(length));
            let bar = bar(operation, (until - from).max(4));
            length = from.max(length) + bar.chars().count();
            row += &paint(&bar, if operation.culprit { ALARM } else { "" }, screen.color);
            if operation.culprit {
                let note = format!("{MARK} {}", failure.accusation("it"));
                let note = if margin + length + note.chars().count() <= screen.width { &note } else { MARK };
                row += &paint(note, ALARM, screen.color);
                length += note.chars().count();
            }
        }
        row
    }

    /// The times at which the bars start and end, if there is enough space.
    fn axis(&self) -> String {
        let (mut axis, mut length) = (String::new(), 0);
        for column in 0..self.order.times_ns.len() {
            let from = self.start(column);
            if column == 0 || from >= length + 2 {
                let time = self.order.time(column);
                axis += &" ".repeat(from.saturating_sub(length));
                length = from.max(length) + time.len();
                axis += &time;
            }
        }
        axis
    }
}

fn characters(operation: &ShownOperation) -> usize {
    operation.label.chars().count()
}

fn bar(operation: &ShownOperation, width: usize) -> String {
    let room = width.saturating_sub(5);
    let label = plain(&operation.label);
    let label = shortened(&label, if characters(operation) > room { room.saturating_sub(1) } else { room });
    let dashes = "─".repeat(width.saturating_sub(label.chars().count() + 4));
    let end = if operation.completed_ns.is_some() { '┤' } else { '→' };
    format!("├─ {label} {dashes}{end}")
}

fn explanation(failure: &Counterexample, screen: Screen) -> String {
    let name = |at: usize| match failure.operations.get(at) {
        Some(operation) => plain(&format!("{} {}", operation.process.client(), operation.label)),
        None => String::new(),
    };
    let mut text = String::new();
    if let Some(order) = failure.orders.first() {
        text += "  the longest possible order:\n";
        for step in &order.steps {
            text += &format!("    {} (state: {})\n", name(step.operation), plain(&step.state));
        }
        for stuck in &order.stuck {
            let line = format!("✗ {} cannot be next: {}", name(stuck.operation), plain(&stuck.reason));
            text += &format!("  {}\n", paint(&line, ALARM, screen.color));
        }
    }
    for relation in &failure.relations {
        let (from, to, sentence) = (name(relation.from), name(relation.to), plain(&relation.sentence));
        text += &format!("  {from} before {to} ({}): {sentence}\n", relation.kind);
    }
    for sentence in failure.before.iter().chain(Some(&failure.necessity).filter(|text| !text.is_empty())) {
        text += &format!("  {}\n", plain(sentence));
    }
    text
}

/// `text` without control characters, so that values of other programs cannot control the terminal.
pub fn plain(text: &str) -> String {
    if text.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
        return text.to_owned();
    }
    crate::wording::visible(&crate::wording::without_colors(text).replace(char::is_control, " ")).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use rafture_checker::counterexample::{LongestOrder, OrderStep, Stuck};

    fn operation(process: u64, label: &str, from_ms: u64, until_ms: Option<u64>) -> ShownOperation {
        ShownOperation {
            process: ProcessName::Number(process),
            f: label.split(' ').next().unwrap_or_default().to_owned(),
            label: label.to_owned(),
            invoked_ns: from_ms * 1_000_000,
            completed_ns: until_ms.map(|until_ms| until_ms * 1_000_000),
            is_untimed: false,
            culprit: label.starts_with("read"),
            order: None,
            index: None,
            line: None,
            node: None,
        }
    }

    fn stale_read() -> Counterexample {
        Counterexample {
            key: None,
            anomaly: "stale read".into(),
            sentence: "a sentence".into(),
            operations: vec![
                operation(1, "write 1", 0, Some(10)),
                operation(2, "write 2", 12, Some(40)),
                operation(10, "write 3", 15, None),
                operation(3, "read → 1", 50, Some(60)),
            ],
            minimal: true,
            necessity: "Each is needed.".into(),
            before: None,
            initial: Some("null".into()),
            orders: vec![LongestOrder {
                steps: vec![
                    OrderStep { operation: 0, state: "1".into() },
                    OrderStep { operation: 1, state: "2".into() },
                ],
                stuck: vec![Stuck { operation: 3, reason: "x was then 2, and this read returned 1".into() }],
            }],
            relations: Vec::new(),
        }
    }

    #[test]
    fn bars_are_drawn_in_the_order_of_their_events() {
        let expected = "\
client 1   ├─ write 1 ─┤
client 2                ├─ write 2 ─┤
client 3                             ├─ read → 1 ─┤  ✗ no order explains it
client 10                     ├─ write 3 ──────────→
time       0.000 s     0.010 s      0.040 s       0.060 s
  the longest possible order:
    client 1 write 1 (state: 1)
    client 2 write 2 (state: 2)
  ✗ client 3 read → 1 cannot be next: x was then 2, and this read returned 1
  Each is needed.
";
        let drawn = drawing(&stale_read(), Screen { color: false, width: 80 });
        assert_eq!(drawn, expected, "\n{drawn}");
    }

    #[test]
    fn a_narrow_screen_has_shorter_labels_and_no_text_controls_the_terminal() {
        let mut failure = stale_read();
        failure.operations[0].label =
            "write \"\x1b[2J and much, much more than any line has room for\"".into();
        for width in [48, 60, 80] {
            let drawn = drawing(&failure, Screen { color: false, width });
            let bars = drawn.lines().take(4);
            assert!(bars.clone().all(|line| line.chars().count() <= width), "{width}:\n{drawn}");
            assert!(!drawn.contains('\x1b'), "{drawn}");
        }
        assert!(drawing(&failure, Screen { color: true, width: 80 }).contains("\x1b[1;31m├─ read"));
    }
}
