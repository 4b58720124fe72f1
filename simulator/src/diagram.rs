//! The time-space diagram of a finding: one column for each node, and time runs down.

use maud::{Markup, PreEscaped, html};

use crate::checks::leads;
use crate::node_set::{NODES_MAX, NodeSet, id};
use crate::play::Outcome;
use crate::record::{Event, EventKind, State};
use crate::story::{Story, is_stuck, story};
use crate::switch::Switch;
use crate::violation::Violation;

/// Sizes in pixels: the margin with the times, a box, a line of text, and an entry of a log.
const MARGIN: usize = 76;
const BOX: usize = 196;
const LINE: usize = 14;
const CELL: usize = 17;
/// A box shows so many of the last entries, and so many letters of a line.
const CELLS: usize = 9;
const LETTERS: usize = 33;
/// The colours of terms. People with any colour vision can tell them apart (Okabe and Ito).
const COLOURS: [&str; 6] = ["#0072b2", "#d55e00", "#009e73", "#a0507f", "#8a6d00", "#3b4252"];

/// Where the events are. Each begins a little below the one before, and below the last one of its node.
struct Layout<'a> {
    violation: &'a Violation,
    column: usize,
    width: usize,
    /// The top of the last event, and the bottom of each column.
    top: usize,
    bottoms: [usize; NODES_MAX],
    last_time_at: usize,
    members: [String; NODES_MAX],
    down_since: [Option<usize>; NODES_MAX],
    /// Of each event that is drawn: its position in the record, its node, and the place where its arrows begin.
    anchors: Vec<(usize, usize, usize, usize)>,
    /// From the back to the front.
    layers: [Vec<Markup>; 3],
}

/// The recorded run of a case as an SVG document, which can also stand in a page.
pub fn diagram(violation: &Violation, outcome: &Outcome) -> String {
    let events = &outcome.events;
    let Story { shown, opening } = story(events, violation);
    let count = events.iter().filter_map(|event| event.node).max().map_or(1, |last| last + 1);
    let column = BOX + if count > 4 { 40 } else { 90 };
    let mut layout = Layout {
        violation,
        column,
        width: MARGIN + count * column,
        top: 36,
        bottoms: [36; NODES_MAX],
        last_time_at: 0,
        members: Default::default(),
        down_since: [None; NODES_MAX],
        anchors: Vec::new(),
        layers: Default::default(),
    };
    for (node, (state, is_up)) in
        opening.iter().enumerate().filter_map(|(node, own)| Some((node, own.as_ref()?)))
    {
        layout.members[node] =
            if state.status.voters.len() == count { state.members() } else { String::new() };
        let title = if *is_up { "before these steps" } else { "is down; before its crash" };
        layout.bottoms[node] = 36 + layout.state_box(node, 36, title, state, &[], false) + 8;
        layout.down_since[node] = (!is_up).then_some(layout.bottoms[node]);
    }
    layout.top = layout.bottom();
    let mut states: [Option<&State>; NODES_MAX] = [None; NODES_MAX];
    for (place, event) in events.iter().enumerate() {
        event.node.zip(event.state.as_ref()).into_iter().for_each(|(node, state)| states[node] = Some(state));
        if shown.binary_search(&place).is_ok() {
            let is_last = place + 1 == events.len() && !is_stuck(violation);
            match event.node {
                Some(node) => layout.step(
                    place,
                    event,
                    node,
                    states[node].filter(|_| event.state.is_some() || is_last),
                    is_last,
                ),
                None => layout.banner(
                    event.time,
                    &event.title,
                    if event.kind == EventKind::Action { "" } else { "remark" },
                ),
            }
        }
    }
    layout.banner(violation.time, violation.sentence(), "last");
    (0..count).for_each(|node| layout.end_downtime(node, layout.top));
    // The label of a message in the last column reaches beyond that column.
    let (width, height) = (layout.width + column / 2, layout.bottom() + 8);
    let markup = html! {
        svg xmlns="http://www.w3.org/2000/svg" role="img" aria-label=(violation.sentence()) width=(width) height=(height) viewBox={"0 0 " (width) " " (height)} {
            style { (PreEscaped(include_str!("diagram.css"))) }
            rect width="100%" height="100%" fill="#fff" {}
            defs { marker #head viewBox="0 0 8 8" refX="8" refY="4" markerWidth="8" markerHeight="8" markerUnits="userSpaceOnUse" orient="auto" {
                path d="M0 0L8 4L0 8z" fill="#66707f" {}
            } }
            @for node in 0..count {
                text.name x=(layout.middle(node)) y="24" { "n" (id(node)) }
                line.life x1=(layout.middle(node)) x2=(layout.middle(node)) y1="32" y2=(height - 12) {}
            }
            @for part in layout.layers.iter().flatten() { (part) }
        }
    };
    markup.into_string()
}

impl Layout<'_> {
    fn middle(&self, node: usize) -> usize {
        MARGIN + node * self.column + self.column / 2
    }

    fn bottom(&self) -> usize {
        self.bottoms.into_iter().max().unwrap_or(0)
    }

    fn time(&mut self, time: u64, y: usize) {
        if y >= self.last_time_at + LINE {
            self.last_time_at = y;
            self.layers[2]
                .push(html! { text.quiet x="8" y=(y + 13) { (format!("{:.4} s", time as f64 / 1e6)) } });
        }
    }

    fn banner(&mut self, time: u64, title: &str, class: &str) {
        let (y, mut lines) = (self.bottom() + 2, vec![String::new()]);
        for word in title.split(' ') {
            let line = lines.last_mut().expect("there is one");
            if line.is_empty() || (line.len() + word.len()) * 7 < self.width - MARGIN - 24 {
                line.extend([word, " "]);
            } else {
                lines.push(format!("{word} "));
            }
        }
        let height = lines.len() * LINE + 6;
        self.time(time, y);
        self.layers[0].push(html! { rect.banner.(class) x=(MARGIN) y=(y) width=(self.width - MARGIN - 8) height=(height) rx="4" {} });
        self.layers[2].push(html! { @for (number, line) in (1..).zip(&lines) { text.strong x=(MARGIN + 8) y=(y + number * LINE) { (line) } } });
        (self.top, self.bottoms) = (y, [y + height + 6; NODES_MAX]);
    }

    fn end_downtime(&mut self, node: usize, y: usize) {
        if let Some(since) = self.down_since[node].take() {
            self.layers[0].insert(
                0,
                html! { line.down x1=(self.middle(node)) x2=(self.middle(node)) y1=(since) y2=(y) {} },
            );
        }
    }

    fn step(&mut self, place: usize, event: &Event, node: usize, state: Option<&State>, is_last: bool) {
        let source = self.anchors.iter().copied().find(|&(other, ..)| Some(other) == event.source);
        let (x, is_lost) = (self.middle(node), event.kind == EventKind::Lost);
        // A long label reaches the boxes of the next column, so it needs room there too.
        let is_wide = (state.is_none() || is_lost) && 9 + 6 * event.title.len() > self.column - BOX / 2;
        let right = (node + usize::from(is_wide)).min(NODES_MAX - 1);
        let free = self.bottoms[node].max(self.bottoms[right]);
        let y = free.max(self.top + 8).max(source.map_or(0, |(.., y, _)| y + 4));
        self.time(event.time, y);
        let first = self.layers[2].len();
        let height = match state.filter(|_| !is_lost) {
            Some(state) => self.state_box(node, y, &event.title, state, &event.answers, is_last),
            None => {
                let is_harm = is_lost || event.kind == EventKind::Crash;
                let lines = [&event.title].into_iter().chain(event.answers.iter().take(2));
                self.layers[2].push(html! {
                    @if is_harm { text.warn.strong.halo x=(x) y=(y + 13) text-anchor="middle" { "✕" } } @else { circle.quiet cx=(x) cy=(y + 9) r="3.5" {} }
                    @for (number, line) in lines.clone().enumerate() {
                        text.halo.warn[is_harm].quiet[!is_harm] x=(x + 9) y=(y + 13 + number * LINE) { (cut(line, (self.column - 24) / 6)) }
                    }
                });
                lines.count() * LINE + 2
            }
        };
        let drawn = self.layers[2].split_off(first);
        self.layers[2]
            .push(html! { g { title { (event.to_string().trim_start()) } @for part in drawn { (part) } } });
        let half = if state.is_some() && !is_lost { BOX / 2 } else { 5 };
        if let Some((_, sender, from_y, from_half)) = source.filter(|&(_, sender, ..)| sender != node) {
            let from = self.middle(sender);
            let (x1, x2) =
                if sender < node { (from + from_half, x - half) } else { (from - from_half, x + half) };
            self.layers[1].push(html! {
                line.arrow.lost[is_lost].last[is_last] x1=(x1) y1=(from_y) x2=(x2) y2=(y + 9) marker-end="url(#head)" {}
            });
        }
        match event.kind {
            EventKind::Crash => self.down_since[node] = Some(y + 16),
            EventKind::Start => self.end_downtime(node, y),
            _ => {}
        }
        self.anchors.push((place, node, y + (height / 2).max(9), half));
        self.top = y;
        self.bottoms[node..=right].fill(y + height + 6);
    }

    /// Draws a box, and returns its height.
    fn state_box(
        &mut self,
        node: usize,
        y: usize,
        title: &str,
        state: &State,
        answers: &[String],
        is_last: bool,
    ) -> usize {
        let (status, left) = (&state.status, self.middle(node) - BOX / 2);
        let members = Some(state.members()).filter(|members| *members != self.members[node]);
        members.iter().for_each(|members| self.members[node].clone_from(members));
        let watched =
            if self.violation.check == Switch::Progress { self.violation.nodes } else { NodeSet::NONE };
        let last = status.last.map(|last| format!("last {last}, ")).unwrap_or_default();
        let notes = [format!("{last}{}", state.progress()), state.followers(watched)];
        let notes = notes.into_iter().chain(members).chain(answers.iter().take(3).cloned());
        let notes: Vec<String> = notes.filter(|note| !note.is_empty()).collect();
        let log_y = y + (2 + notes.len()) * LINE + 5;
        let height = log_y - y + if status.terms.is_empty() { 2 } else { CELL + 3 };
        let shown = &status.terms[status.terms.len().saturating_sub(CELLS)..];
        let first = status.last.unwrap_or(0) + 1 - shown.len() as u64;
        self.layers[2].push(html! {
            rect.box.leader[leads(status)].last[is_last] x=(left) y=(y) width=(BOX) height=(height) rx="5" {}
            text.quiet x=(left + 6) y=(y + LINE) { (cut(title, LETTERS)) }
            text.strong x=(left + 6) y=(y + 2 * LINE) { (state.standing()) }
            @for (number, note) in (3..).zip(&notes) { text x=(left + 6) y=(y + number * LINE) { (cut(note, LETTERS)) } }
            @if !shown.is_empty() { text.quiet x=(left + 6) y=(log_y + 12) { (first) ":" } }
            @for ((place, &term), index) in shown.iter().enumerate().zip(first..) {
                @let (x, colour) = (left + 34 + place * CELL, COLOURS[term as usize % COLOURS.len()]);
                @let (fill, ink) = if index <= state.commit() { (colour, "#fff") } else { ("#fff", colour) };
                rect x=(x) y=(log_y) width=(CELL - 2) height=(CELL - 2) fill=(fill) stroke=(colour) {}
                text.cell x=(x + CELL / 2 - 1) y=(log_y + 11) fill=(ink) { (term) }
            }
        });
        height
    }
}

fn cut(text: &str, letters: usize) -> String {
    let text = text.replace(char::is_control, " ");
    if text.chars().count() <= letters {
        text
    } else {
        text.chars().take(letters - 1).chain(['…']).collect()
    }
}
