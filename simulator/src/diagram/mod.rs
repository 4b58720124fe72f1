//! The time-space diagram of a finding: one column for each node, and time runs down.
//!
//! All text is in boxes. An arrow runs down between two columns, and then across where no box is. So no line crosses a text.

mod parts;

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, PreEscaped, html};

use crate::checks::leads;
use crate::excerpt::{excerpt, is_stuck};
use crate::node_set::{NODES_MAX, NodeSet, id};
use crate::play::Outcome;
use crate::record::{Event, EventKind, State};
use crate::switch::Switch;
use crate::violation::Violation;
use parts::{LINE, Line, Logs, ROW, legend, text, wrap};

/// Sizes in pixels: the margin with the times, the row of names, a box, its text, and the distance of two arrows.
const MARGIN: usize = 76;
const HEAD: usize = 36;
const BOX: usize = 228;
const TEXT: usize = BOX - 12;
const LANE: usize = 6;
/// So many arrows fit between two columns.
const LANES: usize = 4;
const COLUMN: usize = BOX + (LANES + 3) * LANE;
/// The legend needs the width of so many columns.
const COLUMNS_MIN: usize = 3;

/// Where the events are. Each begins a little below the one before, and below the last one of its node.
#[derive(Default)]
struct Layout<'a> {
    /// Of a banner.
    width: usize,
    /// The top of the last event, and the bottom of each column.
    top: usize,
    bottoms: [usize; NODES_MAX],
    last_time_at: usize,
    /// The last state of each node, also from steps that are left out, and whether the node runs.
    states: [Option<(&'a State, bool)>; NODES_MAX],
    /// The followers whose progress the violation is about.
    watched: NodeSet,
    /// As they were last drawn.
    members: [String; NODES_MAX],
    down_since: [Option<usize>; NODES_MAX],
    /// By the position of a drawn event in the record: its node, and the height at which its arrows begin.
    anchors: BTreeMap<usize, (usize, usize)>,
    /// To the right of each column: the source and the lower end of the last arrow in each lane.
    lanes: [[(usize, usize); LANES]; NODES_MAX],
    logs: Logs,
    lines: Vec<Markup>,
    boxes: Vec<Markup>,
}

/// The recorded run of a case as an SVG document, which can also stand in a page.
pub fn diagram(violation: &Violation, outcome: &Outcome) -> String {
    let (events, excerpt) = (&outcome.events, excerpt(&outcome.events, violation));
    let count = events.iter().filter_map(|event| event.node).max().map_or(1, |last| last + 1);
    let terms =
        events.iter().flat_map(|event| &event.state).flat_map(|state| state.status.terms.iter().copied());
    let first = excerpt.first_broken.and_then(|place| events[place].broken.as_deref()).unwrap_or(violation);
    let mut layout = Layout {
        width: (count.max(COLUMNS_MIN) - 1) * COLUMN + BOX,
        bottoms: [HEAD; NODES_MAX],
        watched: if first.check == Switch::Progress { first.nodes } else { NodeSet::NONE },
        logs: Logs(Vec::from_iter(terms.collect::<BTreeSet<_>>())),
        ..Layout::default()
    };
    let last = events.len().checked_sub(1).filter(|_| !is_stuck(violation));
    for (place, event) in events.iter().enumerate() {
        if let Some(&omitted) = excerpt.openings.get(&place) {
            layout.open(event.time, omitted, count);
        }
        layout.follow(event);
        let class = match event.kind {
            _ if !excerpt.shown.contains(&place) => continue,
            EventKind::Action => "",
            _ if event.node.is_none() => "remark",
            _ if [excerpt.first_broken, last].contains(&Some(place)) => "broken",
            _ if excerpt.chain.contains(&place) => "cause",
            EventKind::Lost | EventKind::Crash => "lost",
            _ => "",
        };
        match event.node {
            Some(node) => layout.step(events, place, node, class, excerpt.losses.get(&place)),
            None => layout.banner(event.time, &event.title, class, 0),
        }
        if excerpt.first_broken == Some(place) {
            layout.verdict("The first broken rule is", first);
        }
    }
    layout.verdict(
        if excerpt.first_broken.is_some() { "The last broken rule is" } else { "The broken rule is" },
        violation,
    );
    (0..count).for_each(|node| layout.end_downtime(node, layout.top));
    let (legend, legend_height) = legend(MARGIN, layout.bottom() + 8);
    let (width, height) = (MARGIN + layout.width + 8, layout.bottom() + legend_height + 12);
    let markup = html! {
        svg xmlns="http://www.w3.org/2000/svg" role="img" aria-label=(violation.sentence()) width=(width) height=(height) viewBox={"0 0 " (width) " " (height)} {
            style { (PreEscaped(include_str!("style.css"))) }
            rect width="100%" height="100%" fill="#fff" {}
            defs { marker #head viewBox="0 0 8 8" refX="8" refY="4" markerWidth="8" markerHeight="8" markerUnits="userSpaceOnUse" orient="auto" {
                path d="M0 0L8 4L0 8z" fill="#66707f" {}
            } }
            @for node in 0..count {
                text.name x=(left(node) + BOX / 2) y="24" { "n" (id(node)) }
                path.life d={"M" (left(node) + BOX / 2) " 32V" (layout.top)} {}
            }
            @for part in layout.lines.iter().chain(&layout.boxes) { (part) }
            (legend)
        }
    };
    markup.into_string()
}

fn seconds(time: u64) -> String {
    format!("{:.4} s", time as f64 / 1e6)
}

fn left(node: usize) -> usize {
    MARGIN + node * COLUMN
}

impl<'a> Layout<'a> {
    fn bottom(&self) -> usize {
        self.bottoms.into_iter().max().unwrap_or(0)
    }

    fn follow(&mut self, event: &'a Event) {
        let Some(own) = event.node.map(|node| &mut self.states[node]) else { return };
        *own = match (event.kind, &event.state) {
            (_, Some(state)) => Some((state, true)),
            (kind @ (EventKind::Crash | EventKind::Start), None) => {
                own.map(|(state, _)| (state, kind == EventKind::Start))
            }
            _ => *own,
        };
    }

    fn nodes(&self) -> Vec<(usize, &'a State, bool)> {
        (0..)
            .zip(self.states)
            .filter_map(|(node, own)| own.map(|(state, is_up)| (node, state, is_up)))
            .collect()
    }

    fn time(&mut self, time: u64, y: usize) {
        if y >= self.last_time_at + LINE {
            self.last_time_at = y;
            self.boxes.push(text(6, y, &[("quiet", seconds(time))]));
        }
    }

    /// Draws the states of all nodes, at the top or after `omitted` steps.
    fn open(&mut self, time: u64, omitted: usize, count: usize) {
        if omitted > 0 {
            self.banner(time, &format!("steps that are left out up to here: {omitted}"), "remark", 0);
        }
        let y = self.bottom();
        for (node, state, is_up) in self.nodes() {
            self.members[node] =
                if state.status.voters.len() == count { state.members() } else { String::new() };
            let title = if is_up { "before the next steps" } else { "is down; before its crash" }.to_owned();
            let drawn = self.card(node, y, vec![("quiet", title)], Some(state), "");
            self.boxes.push(drawn);
            self.end_downtime(node, y);
            self.down_since[node] = (!is_up).then_some(y);
        }
        self.top = self.bottom();
    }

    /// A text across all columns, with `room` below it.
    fn banner(&mut self, time: u64, title: &str, class: &str, room: usize) {
        let (y, lines) = (self.bottom(), wrap("strong", title, self.width - 16, 8));
        let height = lines.len() * LINE + 6 + room;
        self.time(time, y);
        self.boxes.push(html! { rect.banner.(class) x=(MARGIN) y=(y) width=(self.width) height=(height) rx="4" {} (text(MARGIN + 8, y, &lines)) });
        (self.top, self.bottoms) = (y, [y + height + 5; NODES_MAX]);
    }

    /// A violation, with the logs of all nodes.
    fn verdict(&mut self, opening: &str, violation: &Violation) {
        let (nodes, rule) = (self.nodes(), violation.broken_rule().entry().name);
        let room = (nodes.len() + 1) * ROW + 4;
        self.banner(violation.time, &format!("{opening} `{rule}`: {}", violation.sentence()), "broken", room);
        self.boxes.push(self.logs.table((MARGIN + 8, self.bottom() - room - 3), self.width - 16, &nodes));
    }

    fn end_downtime(&mut self, node: usize, y: usize) {
        if let Some(since) = self.down_since[node].take() {
            self.lines.insert(0, html! { path.down d={"M" (left(node) + BOX / 2) " " (since) "V" (y)} {} });
        }
    }

    fn step(&mut self, events: &[Event], place: usize, node: usize, class: &str, lost: Option<&u64>) {
        let (event, highest) = (&events[place], self.bottoms[node].max(self.top + 8));
        let arrow = event.source.and_then(|source| self.arrow(source, node, highest, class));
        let y = arrow.unwrap_or(highest);
        let sent = event.source.filter(|_| arrow.is_none()).map(|source| seconds(events[source].time));
        self.time(event.time, y);
        let lines = [
            wrap(if class == "lost" { "warn" } else { "quiet" }, &event.title, TEXT, 2),
            Vec::from_iter(sent.map(|time| ("quiet", format!("sent at {time}")))),
            wrap("fields", &event.label, TEXT, if class == "lost" { 2 } else { 4 }),
            wrap("", &event.effects(), TEXT, 4),
            Vec::from_iter(lost.map(|index| ("harm strong", format!("loses committed entry {index}")))),
        ];
        let state = self.states[node].filter(|_| event.state.is_some() || class == "broken");
        let drawn = self.card(node, y, lines.concat(), state.map(|(state, _)| state), class);
        self.boxes.push(html! { g { title { (event.to_string().trim_start()) } (drawn) } });
        match event.kind {
            EventKind::Crash => self.down_since[node] = Some(y),
            EventKind::Start => self.end_downtime(node, y),
            _ => {}
        }
        self.anchors.insert(place, (node, (y + 21).min(self.bottoms[node] - 8)));
        self.top = y;
    }

    /// Draws the arrow to a box that begins at `y` or lower, and returns the top of that box. `None` without a sender or a free lane.
    fn arrow(&mut self, source: usize, node: usize, y: usize, class: &str) -> Option<usize> {
        let &(sender, from_y) = self.anchors.get(&source).filter(|(sender, _)| *sender != node)?;
        let (gap, from_x, to_x) = match sender < node {
            true => (sender, left(sender) + BOX, left(node)),
            false => (sender - 1, left(sender), left(node) + BOX),
        };
        let lanes = &mut self.lanes[gap];
        // The messages of one step share a lane.
        let shared = lanes.iter().position(|&(other, _)| other == source);
        let lane = shared.or_else(|| lanes.iter().position(|&(_, end)| end + LANE <= from_y))?;
        let passed = &mut self.bottoms[sender.min(node) + 1..sender.max(node)];
        let to_y = passed.iter().copied().fold(from_y.max(y + 9), usize::max);
        passed.fill(to_y + LANE);
        lanes[lane] = (source, to_y);
        let path = format!("M{from_x} {from_y}H{}V{to_y}H{to_x}", left(gap) + BOX + (lane + 2) * LANE);
        self.lines.push(html! { path.arrow.(class) d=(path) marker-end="url(#head)" {} });
        Some(to_y - 9)
    }

    /// A box with these lines, and the state below them.
    fn card(
        &mut self,
        node: usize,
        y: usize,
        mut lines: Vec<Line>,
        state: Option<&State>,
        class: &str,
    ) -> Markup {
        if let Some(state) = state {
            // The names of the columns scroll out of sight.
            lines.extend(wrap("strong", &format!("n{} {}", id(node), state.standing()), TEXT, 1));
            let last = state.status.last.map(|last| format!("last {last}, ")).unwrap_or_default();
            let members = (std::mem::replace(&mut self.members[node], state.members()) != self.members[node])
                .then(|| state.members());
            // The colours of the entries show a commit index near the end of the log.
            let open = state.status.last.and_then(|last| last.checked_sub(state.commit()));
            let is_visible = open.is_some_and(|open| open < state.status.terms.len().min(5) as u64);
            let notes = [
                if is_visible { String::new() } else { format!("{last}{}", state.progress()) },
                state.followers(self.watched),
            ];
            lines.extend(notes.iter().chain(&members).flat_map(|note| wrap("", note, TEXT, 2)));
        }
        let (log, log_y) = (state.filter(|state| !state.status.terms.is_empty()), y + lines.len() * LINE + 6);
        let bottom = log_y + log.map_or(0, |_| ROW + 2);
        self.bottoms[node] = bottom + 5;
        html! {
            rect.box.(class).leader[state.is_some_and(|state| leads(&state.status))] x=(left(node)) y=(y) width=(BOX) height=(bottom - y) rx="5" {}
            (text(left(node) + 6, y, &lines))
            @if let Some(state) = log { (self.logs.end((left(node) + 6, log_y), TEXT, state)) }
        }
    }
}
