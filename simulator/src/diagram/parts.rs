//! The parts of a diagram that know nothing of its layout: text, logs and the legend.

use std::ops::RangeInclusive;

use maud::{Markup, html};

use crate::node_set::id;
use crate::record::State;

/// Sizes in pixels: a line of text, and a row of a log.
pub(super) const LINE: usize = 13;
pub(super) const ROW: usize = 18;
/// The colours of terms. People with any colour vision can tell them apart (Okabe and Ito).
const COLOURS: [&str; 6] = ["#0072b2", "#d55e00", "#009e73", "#a0507f", "#8a6d00", "#3b4252"];

/// A class of the style sheet, and a line of text.
pub(super) type Line = (&'static str, String);

/// The font has one width for all letters, at most 6.7 pixels.
fn width_of(letters: usize) -> usize {
    (letters * 67).div_ceil(10)
}

/// Breaks a text into at most `most` lines. A name stays with its value where that is possible.
pub(super) fn wrap(class: &'static str, text: &str, width: usize, most: usize) -> Vec<Line> {
    let (text, letters) = (text.replace(char::is_control, " "), width * 10 / 67);
    let (mut rest, mut lines) = (text.trim(), Vec::new());
    while let Some((end, _)) = rest.char_indices().nth(letters) {
        if lines.len() + 1 == most {
            lines.push((class, rest.chars().take(letters - 1).chain(['…']).collect()));
            return lines;
        }
        let comma = rest[..end].rfind(',').filter(|place| end - place < 24);
        let end = comma.or_else(|| rest[..end].rfind(' ')).map_or(end, |place| place + 1);
        lines.push((class, rest[..end].to_owned()));
        rest = rest[end..].trim_start();
    }
    lines.extend((!rest.is_empty()).then(|| (class, rest.to_owned())));
    lines
}

pub(super) fn text(x: usize, top: usize, lines: &[Line]) -> Markup {
    html! { @for (number, (class, line)) in (1..).zip(lines) { text.(class) x=(x) y=(top + number * LINE) { (line) } } }
}

/// Draws logs. It has all terms of their entries in order, so that successive terms get different colours.
#[derive(Default)]
pub(super) struct Logs(pub(super) Vec<u64>);

impl Logs {
    /// The width of an entry, with room for each term and for this number.
    fn cell(&self, number: u64) -> usize {
        width_of(self.0.last().map_or(number, |term| number.max(*term)).to_string().len().max(2)) + 4
    }

    fn entries(
        &self,
        (x, y): (usize, usize),
        cell: usize,
        state: &State,
        indexes: RangeInclusive<u64>,
    ) -> Markup {
        let last = state.status.last.unwrap_or(0);
        html! { @for (place, index) in indexes.take_while(|&index| index <= last).enumerate() {
            @let term = state.status.terms.iter().rev().nth((last - index) as usize);
            @let colour = term.map_or("#9aa1ac", |term| COLOURS[self.0.partition_point(|other| other < term) % COLOURS.len()]);
            @let (fill, ink) = if index <= state.commit() { (colour, "#fff") } else { ("#fff", colour) };
            rect x=(x + place * cell) y=(y) width=(cell - 2) height=(ROW - 3) fill=(fill) stroke=(colour) {}
            @if let Some(term) = term { text.cell x=(x + place * cell + cell / 2 - 1) y=(y + 11) fill=(ink) { (term) } }
        } }
    }

    /// The last entries of a log, after the index of the first of them.
    pub(super) fn end(&self, (x, y): (usize, usize), width: usize, state: &State) -> Markup {
        let (last, cell) = (state.status.last.unwrap_or(0), self.cell(0));
        let indent = width_of(last.to_string().len() + 1) + 3;
        let first = last + 1 - state.status.terms.len().min((width - indent) / cell) as u64;
        html! { text.quiet x=(x) y=(y + 11) { (first) ":" } (self.entries((x + indent, y), cell, state, first..=last)) }
    }

    /// A row of indexes, and a row for each node with its state and whether it runs.
    pub(super) fn table(
        &self,
        (x, y): (usize, usize),
        width: usize,
        nodes: &[(usize, &State, bool)],
    ) -> Markup {
        let do_members_differ = nodes.iter().any(|(_, state, _)| state.members() != nodes[0].1.members());
        let heads = Vec::from_iter(nodes.iter().map(|(node, state, is_up)| {
            let members = if do_members_differ { state.members() } else { String::new() };
            let parts =
                [if *is_up { "" } else { "down" }.into(), state.standing(), state.progress(), members];
            format!(
                "n{} {}",
                id(*node),
                Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(", ")
            )
        }));
        let indent = width_of(heads.iter().map(String::len).max().unwrap_or(0) + 2);
        let last = nodes.iter().filter_map(|(_, state, _)| state.status.last).max().unwrap_or(0);
        let cell = self.cell(last);
        // Long logs differ near the commit index.
        let (count, commit) = (
            (width.saturating_sub(indent) / cell) as u64,
            nodes.iter().map(|(_, state, _)| state.commit()).max(),
        );
        let last = last.min(count.max(commit.unwrap_or(0) + count / 3));
        let indexes = last.saturating_sub(count) + 1..=last;
        html! {
            text.quiet x=(x) y=(y + 11) { "at that moment" }
            @for (place, index) in indexes.clone().enumerate() { text.cell.quiet x=(x + indent + place * cell + cell / 2 - 1) y=(y + 11) { (index) } }
            @for ((row, head), (_, state, _)) in (1..).zip(&heads).zip(nodes) {
                text x=(x) y=(y + row * ROW + 11) { (head) }
                (self.entries((x + indent, y + row * ROW), cell, state, indexes.clone()))
            }
        }
    }
}

/// The legend, and its height.
pub(super) fn legend(x: usize, top: usize) -> (Markup, usize) {
    let frame = |class: &str| html! { rect class=(class) width="30" height="13" rx="3" {} };
    let arrow = |class: &str| html! { path.arrow.(class) d="M0 7H30" marker-end="url(#head)" {} };
    let entries = html! { @for (place, fill) in [COLOURS[0], "#fff"].iter().enumerate() {
        rect x=(place * 16) width="14" height="13" fill=(fill) stroke=(COLOURS[0]) {}
    } };
    let rows = [
        (frame("banner"), "A fault or a request. Time runs down. Most steps without an effect are left out."),
        (
            frame("box leader"),
            "A step: its input, and the state after it. Blue is a leader. `list` counts the applied commands.",
        ),
        (
            frame("box broken"),
            "A step that breaks a rule. Thin red lines: the messages that led to it, and lost entries.",
        ),
        (arrow(""), "A message. Its fields are violet: 5@2 is index 5 in term 2, and ×3 is a list of three."),
        (arrow("lost"), "A lost message. A dotted vertical line is a node that is down."),
        (
            entries,
            "Entries with their terms, from the index at the left. Filled: committed. Grey: term not known.",
        ),
        (
            html! {},
            "Only the fields count as the library does. Logs begin at 1, and term 15 may mean round 1 of n5.",
        ),
    ];
    let markup = html! { @for (row, (sign, meaning)) in rows.iter().enumerate() {
        g transform={"translate(" (x) " " (top + row * ROW) ")"} { (sign) text.quiet x="38" y="10" { (meaning) } }
    } };
    (markup, rows.len() * ROW)
}
