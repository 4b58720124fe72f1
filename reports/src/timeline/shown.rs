//! A timeline for people: a few lines for the terminal and for Markdown, and tables for a page.

use maud::{Markup, html};
use rafture_checker::raft::samples::Sample;
use rafture_checker::sorting::SharedSort;

use super::logs::LoggedError;
use super::{Event, NodeState, Source, Timeline};
use crate::page::Column::{Number, Text};
use crate::page::{markdown, prose, table};
use crate::text_drawing::plain;
use crate::wording::{counted, shortened};

/// The short form has at most so many events, and so many characters of each.
const EVENTS_MAX: usize = 10;
const CHARACTERS_MAX: usize = 130;

pub(super) fn seconds(time_ns: i64) -> String {
    // The sentences of the checker cut off further digits too, so that one event has one time.
    format!("{:.3} s", (time_ns / 1_000_000) as f64 / 1e3)
}

/// The parts that a status has, such as `leader, term 3, commit 10`.
pub(super) fn status(sample: &Sample) -> String {
    let Sample { term, last, commit, applied, snapshot, .. } = *sample;
    let members = sample.members.as_ref().map(|all| all.len() as u64);
    let numbers = [
        ("term", term),
        ("last", last),
        ("commit", commit),
        ("applied", applied),
        ("snapshot", snapshot),
        ("members", members),
    ];
    let numbers = numbers.into_iter().filter_map(|(name, number)| Some(format!("{name} {}", number?)));
    let role = sample.role.map(|role| format!("{role:?}").to_lowercase());
    let hash = sample.hash.as_ref().map(|hash| {
        let at = sample.hash_at.as_ref().map(|at| format!(" at {at}")).unwrap_or_default();
        format!("hash {}{at}", shortened(hash, 16))
    });
    Vec::from_iter(role.into_iter().chain(numbers).chain(hash)).join(", ")
}

impl Timeline {
    /// Whether it has more than the violation itself.
    pub(crate) fn has_content(&self) -> bool {
        self.events.len() > 1 || !self.nodes.is_empty() || !self.errors.is_empty()
    }

    /// The short form, one line each. Texts of the nodes cannot control a terminal.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut events = Vec::from_iter(self.events.iter().enumerate());
        events.order_by_key(|(place, event)| (event.source, std::cmp::Reverse(*place)));
        events.truncate(if self.events.len() > 1 { EVENTS_MAX } else { 0 });
        events.order_by_key(|(place, _)| *place);
        let width =
            events.iter().filter_map(|(_, event)| Some(event.node.as_ref()?.len())).max().unwrap_or(0);
        let event = |(_, Event { time_ns, node, text, source }): (usize, &Event)| {
            let (node, logs) =
                (node.as_deref().unwrap_or(""), if *source == Source::Log { "logs: " } else { "" });
            format!("{:>9}  {node:width$}  {logs}{}", seconds(*time_ns), shortened(text, CHARACTERS_MAX))
        };
        let answers = self.nodes.iter().filter_map(|NodeState { node, answer, .. }| {
            answer
                .as_ref()
                .map(|(time_ns, label)| format!("{node}: {} at {}", shortened(label, 40), seconds(*time_ns)))
        });
        let answers = answers
            .reduce(|all, next| format!("{all}; {next}"))
            .map(|all| format!("other answers for that key: {all}"));
        let error = self.errors.first().map(|LoggedError { node, count, line, .. }| {
            format!(
                "logged {} until then, first by {node}: {}",
                counted(*count, "time"),
                shortened(line, CHARACTERS_MAX)
            )
        });
        let all =
            self.context.clone().into_iter().chain(events.into_iter().map(event)).chain(answers).chain(error);
        all.map(|line| plain(&line)).collect()
    }

    /// The short form as a block of Markdown, or nothing.
    pub(crate) fn markdown(&self) -> String {
        let lines = String::from_iter(self.lines().iter().map(|line| markdown::code(line) + "\n"));
        if lines.is_empty() { lines } else { format!("```text\n{lines}```\n\n") }
    }

    /// All of it, for a page.
    pub(crate) fn html(&self) -> Markup {
        let has_answers = self.nodes.iter().any(|node| node.answer.is_some());
        let has_statuses = self.nodes.iter().any(|node| node.status.is_some());
        let events = html! {
            @for Event { time_ns, source, node, text } in &self.events {
                tr.culprit[*source == Source::Violation] {
                    td.number { (seconds(*time_ns)) }
                    td { (node.as_deref().unwrap_or("")) }
                    td { @if *source == Source::Log { "logs " code { (text) } } @else { (prose(text)) } }
                }
            }
        };
        let timed = |value: Option<(i64, String)>| {
            html! {
                td { @match value { Some((time_ns, text)) => { (text) " " span.note { "at " (seconds(time_ns)) } }, None => "–" } }
            }
        };
        let nodes = html! {
            @for NodeState { node, status: last, answer } in &self.nodes { tr {
                th scope="row" { (node) }
                @if has_statuses { (timed(last.as_ref().map(|(time_ns, sample)| (*time_ns, status(sample))))) }
                @if has_answers { (timed(answer.clone())) }
            } }
        };
        let columns = [
            Some(Text("node")),
            has_statuses.then_some(Text("last status")),
            has_answers.then_some(Text("its answer for that key, nearest in time")),
        ];
        html! {
            div.story {
                @if let Some(context) = &self.context { p { (prose(context)) "." } }
                @if self.events.len() > 1 { (table("What led to the violation", &[Number("time"), Text("node"), Text("event")], &events)) }
                @if !self.nodes.is_empty() { (table("What each node said", &Vec::from_iter(columns.into_iter().flatten()), &nodes)) }
                @for LoggedError { node, count, line, .. } in &self.errors {
                    p.quoted { "Logged " (counted(*count, "time")) " until then, first by " (node) ": " code { (line) } }
                }
            }
        }
    }
}
