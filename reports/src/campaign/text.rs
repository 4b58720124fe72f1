//! One night as text: Markdown and JUnit for CI servers.

use std::fmt::Write;

use rafture_checker::verdict::Verdict;

use super::failures::Status;
use super::groups::Group;
use super::overview::{ADVICE, CONSEQUENCES, LINES, UNTESTED};
use super::{Canary, Entry, Night, brief};
use crate::junit::{self, Case};
use crate::line_coverage::LineCoverage;
use crate::page::markdown;
use crate::terminal::Row;
use crate::text_drawing::plain;
use crate::timeline::Timeline;
use crate::wording;

/// At most this many runs of one cause are listed.
const LISTED_MAX: usize = 5;
/// The order in which verdicts are counted.
const VERDICTS: [Verdict; 5] =
    [Verdict::Invalid, Verdict::Harness, Verdict::Unknown, Verdict::Vacuous, Verdict::Valid];

impl Night {
    /// The night as GitHub-flavoured Markdown.
    pub fn markdown(&self) -> String {
        let verdict = self.verdict;
        let mut text = format!(
            "## {}, {}: **{verdict}**\n\n{}\n\n",
            cell(&self.name),
            cell(&self.night),
            sentence(self)
        );
        text.extend(self.notes().iter().map(|note| format!("- {}\n", markdown::cell(&plain(note)))));
        let groups = self.groups();
        if !groups.is_empty() {
            let has_failed = !self.setup.is_exploring || groups.iter().any(|group| group.is_failure);
            text += if has_failed { "\n### What failed" } else { "\n### Runs that prove nothing" };
            text += "\n\n| cause | runs | new | first run | repeat it |\n|---|--:|---|---|---|\n";
        }
        for group in &groups {
            let run = group.entries[0].run.as_deref().map_or_else(|| cell(group.sentence), markdown::inline);
            let new = match group.status {
                None => "–",
                Some(Status::New) => "**new**",
                Some(Status::Seen) => "known",
                Some(Status::Accepted) => "accepted",
            };
            let (cause, command) = (cell(&group.title), markdown::inline(group.command));
            let _ = writeln!(text, "| {cause} | {} | {new} | {run} | {command} |", group.entries.len());
        }
        text.push('\n');
        for group in &groups {
            details(&mut text, group);
        }
        text.extend(self.gone().iter().map(|line| format!("- {}\n", cell(line))));
        for (title, lines) in self.open_points() {
            text += &format!("\n### {title}\n\n");
            for (sentence, command) in lines {
                text += &format!("- {}\n", markdown::cell(&sentence));
                text.extend((!command.is_empty()).then(|| format!("\n  ```sh\n  {command}\n  ```\n")));
            }
        }
        text.extend(self.line_coverage.as_ref().map(LineCoverage::markdown));
        let figures = figures(self);
        if figures.len() > 1 {
            let _ = write!(text, "\n### Recovery and throughput\n{}", markdown::table(&figures));
        }
        text.extend(overload_note(self).map(|note| format!("\n{note}\n")));
        text
    }

    /// The lists of the overview that are not empty, with their titles. An item is a sentence and perhaps a command.
    fn open_points(&self) -> impl Iterator<Item = (&str, Vec<(String, String)>)> {
        let without_commands = |sentences: Vec<String>| {
            Vec::from_iter(sentences.iter().map(|sentence| (plain(sentence), String::new())))
        };
        let (lines, untested) =
            (without_commands(self.about_lines()), without_commands(self.about_untested(false)));
        let advice =
            self.advice().into_iter().map(|(sentence, command)| (plain(sentence), plain(command))).collect();
        [(LINES, lines), (UNTESTED, untested), (ADVICE, advice)]
            .into_iter()
            .filter(|(_, lines)| !lines.is_empty())
    }

    /// `junit.xml`. Accepted failures pass, and each test has the same name in each night.
    pub fn junit(&self) -> String {
        let stop = if self.stopped.is_some() { Verdict::Unknown } else { Verdict::Valid };
        let mut cases = vec![case("all runs were made", stop, &sentence(self), "")];
        cases.extend(self.canaries.iter().map(|Canary { defect, is_found, sentence, command, .. }| {
            let verdict = if *is_found { Verdict::Valid } else { Verdict::Vacuous };
            case(&format!("canary {defect}"), verdict, sentence, command)
        }));
        if self.setup.is_exploring {
            cases.extend(self.failures.iter().map(|one| match one.status {
                Status::Accepted => case(
                    &format!("{} (accepted)", one.signature),
                    Verdict::Valid,
                    &one.sentence,
                    &one.command,
                ),
                _ => case(&one.signature, Verdict::Invalid, &one.sentence, &one.command),
            }));
        } else {
            cases.extend(self.entries.iter().map(
                |entry @ Entry { title, seed, seconds, command, .. }| {
                    let rest = self.remainders.get(&entry.cell);
                    let (verdict, sentence) =
                        rest.map_or((entry.verdict, &entry.sentence), |rest| (rest.verdict, &rest.sentence));
                    Case { seed: *seed, seconds: *seconds, ..case(title, verdict, sentence, command) }
                },
            ));
        }
        let untested = self.untested.iter().filter(|one| one.verdict != Verdict::Valid);
        cases.extend(untested.map(|one| case(&one.name, one.verdict, &one.sentence, &one.command)));
        cases.extend(
            self.conclusiveness
                .map(|verdict| case("most runs were conclusive", verdict, &sentence(self), "")),
        );
        let groups = self.unproved_groups();
        if self.setup.is_exploring && !groups.is_empty() {
            let line = |group: &Group<'_>| {
                format!("{}: {}", wording::counted(group.entries.len() as u64, "run"), group.sentence)
            };
            let lines = Vec::from_iter(groups.iter().map(line)).join("\n");
            // This makes a skipped test. Whether there are too many such runs is the matter of another one.
            cases.push(case(
                "runs with accepted failures were conclusive",
                Verdict::Vacuous,
                &lines,
                groups[0].command,
            ));
        }
        junit::xml(&self.name, &cases)
    }
}

/// The failures below a cause, each with its sentence and its notes.
fn consequences(group: &Group<'_>) -> Vec<String> {
    let lines = group.consequences.iter().flat_map(|later| {
        let head = format!("{} × {}: {}", later.entries.len(), later.title, brief(later.sentence));
        [head].into_iter().chain(later.all_notes().cloned())
    });
    group.consequences.first().map(|_| CONSEQUENCES.to_owned()).into_iter().chain(lines).collect()
}

fn details(text: &mut String, group: &Group<'_>) {
    let _ = writeln!(text, "<details><summary>{}</summary>\n", cell(&group.title));
    let _ = writeln!(text, "{}\n", cell(group.sentence));
    text.extend(group.story.map(Timeline::markdown));
    let quotes = group.quotes.iter().take(1).map(|(sentence, line)| format!("{sentence}: {line}"));
    for note in quotes.chain(group.all_notes().cloned()).chain(consequences(group)) {
        let _ = writeln!(text, "{}\n", cell(&note));
    }
    for entry in group.entries.iter().take(LISTED_MAX) {
        let (title, sentence) = (cell(&entry.title), cell(&entry.sentence));
        let run = markdown::inline(entry.run.as_deref().unwrap_or("no folder"));
        let command = plain(&entry.command);
        let _ = writeln!(text, "- {title}: {sentence} ({run})\n\n  ```sh\n  {command}\n  ```");
    }
    let more = group.entries.len().saturating_sub(LISTED_MAX);
    if more > 0 {
        let _ = writeln!(text, "- and {more} more");
    }
    text.push_str("\n</details>\n\n");
}

/// The figures of each system, and how they changed. The first row is the heading.
pub(super) fn figures(night: &Night) -> Vec<Row> {
    let times = &night.recovery_times;
    let since = format!("change since {}", previous(night));
    let heading = [
        "system",
        "valid runs",
        "gaps",
        "median recovery",
        "p90",
        "p99",
        "longest",
        "median outage",
        "ok/s",
        &since,
    ];
    let rows = night.figures().into_iter().map(|(system, now)| {
        let before = night.before.as_ref().and_then(|before| before.figures.get(&system));
        let measured = times.by_system.get(&system);
        let (recovery, outage_ms) =
            (measured.copied().unwrap_or_default(), now.recovery_p50_ms.filter(|_| measured.is_none()));
        let changes = [
            change(
                "median recovery",
                recovery.p50_ms,
                times.before.get(&system).and_then(|before| before.p50_ms),
            ),
            change("median outage", outage_ms, before.and_then(|before| before.recovery_p50_ms)),
            change("ok/s", now.throughput, before.and_then(|before| before.throughput)),
        ];
        let changes = changes.into_iter().flatten().reduce(|all, next| format!("{all}, {next}"));
        let or_dash = |text: Option<String>| text.unwrap_or_else(|| "–".into());
        let mut row =
            vec![system, now.runs.to_string(), or_dash(measured.map(|times| wording::grouped(times.count)))];
        row.extend(recovery.named().map(|(_, figure)| recovery.text(figure)));
        row.extend([wording::duration_or_dash(outage_ms), wording::rate(now.throughput), or_dash(changes)]);
        row
    });
    crate::figures::table(heading.map(str::to_owned).to_vec(), rows.collect())
}

fn change(name: &str, now: Option<f64>, before: Option<f64>) -> Option<String> {
    let (now, before) = now.zip(before).filter(|(_, before)| *before > 0.0)?;
    Some(format!("{name} {:+.0} %", 100.0 * (now / before - 1.0)))
}

/// Why figures of some runs are missing, if so.
pub(super) fn overload_note(night: &Night) -> Option<String> {
    let comparable = night.entries.iter().filter(|entry| night.is_comparable(entry));
    let (overloaded, runs) =
        (comparable.clone().filter(|entry| entry.is_overloaded).count(), comparable.count());
    (overloaded > 0).then(|| {
        format!(
            "{overloaded} of {runs} comparable runs do not count for recovery and throughput, because the machine was overloaded (hint: use fewer `--jobs`)."
        )
    })
}

pub(super) fn previous(night: &Night) -> &str {
    night.before.as_ref().map_or("the previous night", |before| &before.night)
}

pub(super) fn canary_sentence(canary: &Canary) -> String {
    let runs = wording::counted(canary.tries as u64, "run");
    let (defect, command) = (&canary.defect, markdown::inline(&canary.command));
    let kind = if defect.contains('@') { "fault" } else { "planted bug" };
    match canary.is_found {
        true => format!(
            "canary: the {kind} `{defect}` was found in {runs}. {}",
            canary.sentence.replace('`', "'")
        ),
        false => format!(
            "canary: {runs} did not find the {kind} `{defect}`, so this night proves nothing (repeat: {command})"
        ),
    }
}

/// How many runs there were, and their verdicts.
pub(super) fn sentence(night: &Night) -> String {
    let grouped = |count: usize| wording::grouped(count as u64);
    let stopped = if night.stopped.is_some() { "Stopped after " } else { "" };
    let runs = wording::counted(night.share as u64, "run");
    let made = if night.setup.is_exploring {
        String::new()
    } else {
        format!("{} of ", grouped(night.entries.len()))
    };
    let mut text = format!("{stopped}{made}{runs}");
    if night.share < night.cells {
        let _ = write!(text, " (this shard; {} in all shards)", grouped(night.cells));
    }
    let count = |verdict| night.entries.iter().filter(|entry| entry.verdict == verdict).count();
    let counts = VERDICTS.map(|verdict| (verdict, count(verdict))).into_iter();
    let counts = counts
        .filter(|(_, count)| *count > 0)
        .map(|(verdict, count)| format!("{} {verdict}", grouped(count)));
    let counts: Vec<String> = counts.collect();
    if !counts.is_empty() {
        let _ = write!(text, ": {}", counts.join(", "));
    }
    text.push('.');
    if let Some(reason) = &night.stopped {
        let _ = write!(text, " {reason}.");
    }
    text
}

/// A test in `junit.xml` that is no run.
fn case(name: &str, verdict: Verdict, sentence: &str, command: &str) -> Case {
    Case {
        name: name.into(),
        seed: None,
        seconds: 0.0,
        verdict,
        reasons: vec![sentence.into()],
        command: command.into(),
    }
}

/// Text that cannot end a table cell, a line or inline code, or become an HTML element.
fn cell(text: &str) -> String {
    markdown::cell(&plain(text).replace('`', "'"))
}
