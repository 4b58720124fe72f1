//! The messages that explain a violation, as a time-space diagram: a vertical line for each program, and an arrow for each message.
//!
//! Time flows downwards, and is not to scale: each event has a row.

use std::collections::BTreeMap;

use maud::{Markup, html};
use rafture_checker::sorting::SharedSort;
use serde_json::Value;

use crate::messages::{Message, Messages, is_client};
use crate::wording::shortened;

const CLIENTS: &str = "clients";
/// Space for the times.
const LEFT: f64 = 70.0;
const COLUMN: f64 = 175.0;
const TOP: f64 = 26.0;
const ROW: f64 = 17.0;
/// Characters of a label, and the space that each needs.
const LABEL_MAX: usize = 60;
const CHARACTER: f64 = 6.1;
/// A lost message ends after this part of its way.
const LOST: f64 = 0.45;

struct Diagram<'m> {
    messages: &'m [Message],
    /// The column of each program, by name.
    columns: BTreeMap<&'m str, usize>,
    /// The rows in which each message is sent and received.
    rows: Vec<(usize, Option<usize>)>,
    /// The time of each row.
    times_ns: Vec<i64>,
}

/// The section. Empty if there are no messages.
pub(super) fn section(messages: &Messages) -> Markup {
    let Messages { about, all: messages } = messages;
    let diagram = Diagram::of(messages);
    let lost = messages.iter().filter(|message| message.received_ns.is_none()).count();
    html! {
        @if !messages.is_empty() {
            section {
                h2 {
                    @if about.is_empty() { "The last messages before the violation" }
                    @else { "The messages about " (about.join(" and ")) }
                }
                figure.messages { (diagram.svg()) }
                p.note {
                    "Each arrow is a message. Time flows downwards, and is not to scale. "
                    @if messages.iter().any(|message| message.is_wrong) { "The red answer shows the violation. " }
                    @if lost > 0 { "A dashed arrow is a message that had not arrived by then, or was lost. " }
                    "The files " code { "nodes/*/messages.jsonl" } " have all messages."
                }
            }
        }
    }
}

/// All clients share a column.
fn place(name: &str) -> &str {
    if is_client(name) { CLIENTS } else { name }
}

impl<'m> Diagram<'m> {
    fn of(messages: &'m [Message]) -> Diagram<'m> {
        let mut names: Vec<&str> = messages
            .iter()
            .flat_map(|message| [&message.from, &message.to])
            .map(|name| place(name))
            .collect();
        // Clients, nodes by number, and then services.
        names.order_by_key(|&name| (name != CLIENTS, !name.starts_with('n'), name.len(), name));
        names.dedup();
        let mut events: Vec<(i64, usize, bool)> = Vec::new();
        for (number, message) in messages.iter().enumerate() {
            events.push((message.sent_ns, number, false));
            events
                .extend(message.received_ns.filter(|&at| at > message.sent_ns).map(|at| (at, number, true)));
        }
        events.order();
        let mut rows = vec![(0, None); messages.len()];
        for (row, &(_, number, is_receipt)) in events.iter().enumerate() {
            match is_receipt {
                true => rows[number].1 = Some(row),
                false => rows[number].0 = row,
            }
        }
        Diagram {
            messages,
            columns: names.into_iter().zip(0..).collect(),
            rows,
            times_ns: events.into_iter().map(|(time_ns, ..)| time_ns).collect(),
        }
    }

    fn x(&self, name: &str) -> f64 {
        LEFT + (self.columns[place(name)] as f64 + 0.5) * COLUMN
    }

    fn y(row: usize) -> f64 {
        TOP + (row as f64 + 1.0) * ROW
    }

    fn svg(&self) -> Markup {
        let (width, bottom) = (LEFT + self.columns.len() as f64 * COLUMN, Self::y(self.times_ns.len()));
        html! {
            svg viewBox=(format!("0 0 {width} {bottom}")) style=(format!("min-width:{}px", width * 0.8)) role="img" aria-label="Messages between the nodes" {
                defs {
                    marker id="tip" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7" orient="auto-start-reverse" {
                        path d="M0 0 L8 4 L0 8 z" fill="context-stroke" {}
                    }
                }
                @for name in self.columns.keys() {
                    line .life x1=(self.x(name)) x2=(self.x(name)) y1=(TOP) y2=(bottom) {}
                    text .name x=(self.x(name)) y=(TOP - 9.0) text-anchor="middle" { (name) }
                }
                @for (row, time_ns) in self.times_ns.iter().enumerate().step_by(4) {
                    text .time x="2" y=(Self::y(row) + 4.0) { (format!("{:.4} s", *time_ns as f64 / 1e9)) }
                }
                // An arrow may cover the label of another one, but no label covers the end of an arrow.
                @for (message, (row, _)) in self.messages.iter().zip(&self.rows) { (self.label(message, *row)) }
                @for (message, rows) in self.messages.iter().zip(&self.rows) { (self.arrow(message, *rows)) }
            }
        }
    }

    fn arrow(&self, message: &Message, (sent, received): (usize, Option<usize>)) -> Markup {
        let (from, to) = (self.x(&message.from), self.x(&message.to));
        let is_lost = message.received_ns.is_none();
        let until = if is_lost { from + (to - from) * LOST } else { to };
        let end = Self::y(received.unwrap_or(sent));
        html! {
            line .message .lost[is_lost] .wrong[message.is_wrong] x1=(from) y1=(Self::y(sent)) x2=(until) y2=(end)
                marker-end=[(!is_lost).then_some("url(#tip)")] {
                title { (format!("{} → {}: {}", message.from, message.to, message.body)) }
            }
            @if is_lost { text .cross x=(until) y=(end + 5.0) text-anchor="middle" { "✗" } }
        }
    }

    /// Beside the start of the arrow, in its direction.
    fn label(&self, message: &Message, row: usize) -> Markup {
        let is_leftward = self.x(&message.to) < self.x(&message.from);
        let (offset, anchor) = if is_leftward { (-7.0, "end") } else { (7.0, "start") };
        let distance = (self.x(&message.to) - self.x(&message.from)).abs();
        let label = label(&message.body);
        html! {
            text .wrong[message.is_wrong] x=(self.x(&message.from) + offset) y=(Self::y(row) - 3.0) text-anchor=(anchor) {
                (shortened(&label, LABEL_MAX.min((distance / CHARACTER) as usize)))
            }
        }
    }
}

/// `read_ok value: 5`: the type, and then the other fields.
fn label(body: &Value) -> String {
    let kind = body["type"].as_str().unwrap_or_default();
    let fields = body.as_object().into_iter().flatten();
    let fields = fields.filter(|(name, _)| !["type", "msg_id", "in_reply_to"].contains(&name.as_str()));
    let fields: Vec<String> = fields.map(|(name, value)| format!("{name}: {value}")).collect();
    format!("{kind} {}", fields.join(", ")).trim_end().to_owned()
}
