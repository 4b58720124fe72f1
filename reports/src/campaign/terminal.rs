//! One night on one screen: what has failed, what was not tested, and what to do.
//!
//! A night knows more than a screen can show. So each part has a rank, and parts are left out from the lowest rank on, until the rest fits.

use super::failures::Status;
use super::groups::Group;
use super::overview::{ADVICE, CONSEQUENCES, LINES, UNTESTED};
use super::text::{figures, overload_note, sentence};
use super::{Night, brief};
use crate::terminal::{WIDTH_MAX, broken, push_table};
use crate::text_drawing::plain;
use crate::wording::capitalized;

/// The lines of a screen, without the one that names the page.
const LINES_MAX: usize = 29;
/// Of further failures, only the titles are certain to be shown.
const EXPLAINED_MAX: usize = 4;

/// The most important rank comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// It explains the verdict, so it is never left out.
    Verdict,
    Step,
    Story,
    /// A further thing that was not tested, or its advice.
    Gap,
    Background,
}

/// Lines that are shown together or not at all.
struct Part {
    rank: Rank,
    /// The line above it and its neighbours. If that is empty, only a blank line is there.
    heading: Option<&'static str>,
    text: String,
}

impl Night {
    /// The night for the terminal.
    pub fn terminal(&self) -> String {
        let mut parts = self.parts();
        let all = parts.len();
        loop {
            let more = if parts.len() < all { "\n  The page has more.\n" } else { "" };
            let text = joined(&parts) + more;
            let rows: usize = text.lines().map(|line| line.chars().count().div_ceil(WIDTH_MAX).max(1)).sum();
            let last = parts.iter().enumerate().max_by_key(|(_, part)| part.rank);
            match last.filter(|(_, part)| rows > LINES_MAX && part.rank > Rank::Verdict) {
                Some((place, _)) => drop(parts.remove(place)),
                None => return text,
            }
        }
    }

    fn parts(&self) -> Vec<Part> {
        let (verdict, mut parts) = (self.verdict, Vec::new());
        let is_conclusive = super::is_conclusive(verdict);
        let meaning = if is_conclusive { String::new() } else { capitalized(self.headline()) + ". " };
        let head = format!("{} {}: {verdict}\n", plain(&self.name), plain(&self.night));
        parts.push(Part::new(Rank::Verdict, head + &wrapped(2, &(meaning + &sentence(self)))));
        parts.extend(self.notes().iter().map(|note| Part::new(Rank::Background, wrapped(2, note))));

        // The page has the few drawn runs that prove nothing. Here they would hide the failures.
        let shows_all = !self.setup.is_exploring || !is_conclusive;
        let mut groups = self.groups();
        groups.retain(|group| shows_all || group.is_failure);
        let is_open = |group: &Group<'_>| group.status != Some(Status::Accepted);
        for (number, group) in groups.iter().enumerate() {
            let is_explained = number < EXPLAINED_MAX && is_open(group);
            let is_cause = group.is_failure || number == groups.partition_point(|group| group.is_failure);
            parts.extend(of_group(group, if is_explained && is_cause { Rank::Verdict } else { Rank::Story }));
        }
        parts.extend(self.gone().iter().map(|line| Part::new(Rank::Step, wrapped(2, line)).below("")));

        parts.extend(
            self.about_lines().iter().map(|line| Part::new(Rank::Step, wrapped(4, line)).below(LINES)),
        );
        // The worst point comes first in both lists.
        let rank = |number| if number == 0 { Rank::Verdict } else { Rank::Gap };
        for (number, line) in self.about_untested(shows_all).iter().enumerate() {
            parts.push(Part::new(rank(number), wrapped(4, line)).below(UNTESTED));
        }
        for (number, (advice, command)) in self.advice().into_iter().enumerate() {
            let is_said = command.is_empty() || groups.iter().any(|group| group.command == command);
            let command = if is_said { String::new() } else { exact(4, command) };
            parts.push(Part::new(rank(number), wrapped(4, advice) + &command).below(ADVICE));
        }

        // The user has asked for the coverage with a flag.
        parts.extend(self.line_coverage.iter().map(|lines| Part::new(Rank::Verdict, lines.terminal())));
        let figures = figures(self);
        if figures.len() > 1 {
            let mut table = String::new();
            push_table(&mut table, &figures, false);
            parts.push(Part::new(Rank::Background, table).below(""));
        }
        parts
            .extend(overload_note(self).map(|note| Part::new(Rank::Background, wrapped(2, &note)).below("")));
        parts
    }
}

impl Part {
    fn new(rank: Rank, text: String) -> Part {
        Part { rank, heading: None, text }
    }

    fn below(self, heading: &'static str) -> Part {
        Part { heading: Some(heading), ..self }
    }
}

/// `rank` is that of its sentence and its command.
fn of_group(group: &Group<'_>, rank: Rank) -> Vec<Part> {
    let status = match group.status {
        Some(Status::New) => ", new",
        Some(Status::Accepted) => ", accepted",
        Some(Status::Seen) | None => "",
    };
    let title = format!("\n  {} × {}{status}\n", group.entries.len(), plain(&group.title));
    let story =
        String::from_iter(group.story.iter().flat_map(|story| story.lines()).map(|line| exact(4, &line)));
    let quote = group.quotes.first().map(|(sentence, line)| wrapped(4, &format!("{sentence}: {line}")));
    let run = group.entries[0].run.as_ref().map(|run| exact(4, &format!("run: {run}")));
    let mut parts = vec![
        Part::new(Rank::Verdict, title),
        Part::new(rank, wrapped(4, &brief(group.sentence))),
        Part::new(rank.max(Rank::Story), story),
        Part::new(Rank::Background, quote.unwrap_or_default()),
        Part::new(rank.max(Rank::Step), run.unwrap_or_default()),
        Part::new(rank, exact(4, &format!("repeat: {}", group.command))),
    ];
    parts.extend(group.notes.iter().map(|note| Part::new(Rank::Background, wrapped(4, note))));
    parts.extend(group.steps.iter().map(|step| Part::new(rank.max(Rank::Step), exact(4, step))));
    let mut introduction = Some(exact(4, CONSEQUENCES));
    for later in &group.consequences {
        let title = exact(6, &format!("{} × {}", later.entries.len(), later.title));
        parts.push(Part::new(rank.max(Rank::Step), introduction.take().unwrap_or_default() + &title));
        let details = [brief(later.sentence)].into_iter().chain(later.all_notes().cloned());
        parts.push(Part::new(Rank::Background, details.map(|line| wrapped(8, &line)).collect()));
    }
    parts.retain(|part| !part.text.is_empty());
    parts
}

fn joined(parts: &[Part]) -> String {
    let (mut text, mut last) = (String::new(), None);
    for part in parts {
        match part.heading.filter(|heading| Some(*heading) != last) {
            Some("") => text.push('\n'),
            Some(heading) => text += &format!("\n  {}\n", heading.to_lowercase()),
            None => {}
        }
        (text, last) = (text + &part.text, part.heading);
    }
    text
}

/// Further lines of a sentence are indented more than the first.
fn wrapped(indent: usize, text: &str) -> String {
    let lines = broken(&plain(text), WIDTH_MAX - indent - 2).into_iter().enumerate();
    lines.map(|(number, line)| exact(if number == 0 { indent } else { indent + 2 }, &line)).collect()
}

/// A line that the user may copy is never broken.
fn exact(indent: usize, line: &str) -> String {
    format!("{:indent$}{}\n", "", plain(line))
}
