//! One night as text: Markdown and JUnit for CI servers, and a few lines for the terminal.

use std::fmt::Write;

use rafture_checker::verdict::Verdict;

use super::stored::NightTimes;
use super::{Canary, Entry, Group, Night};
use crate::junit::{self, Case};
use crate::page::markdown;
use crate::terminal::Row;
use crate::text_drawing::plain;
use crate::wording;

/// At most this many runs of one cause are listed.
const LISTED_MAX: usize = 5;
/// The order in which verdicts are counted.
const VERDICTS: [Verdict; 5] =
    [Verdict::Invalid, Verdict::Harness, Verdict::Unknown, Verdict::Vacuous, Verdict::Valid];

/// The night as GitHub-flavoured Markdown.
pub fn markdown(night: &Night) -> String {
    markdown_with(night, &NightTimes::default())
}

pub(super) fn markdown_with(night: &Night, times: &NightTimes) -> String {
    let (name, verdict) = (cell(&night.name), night.verdict());
    let mut text = format!("## {name}, {}: **{verdict}**\n\n{}\n\n", cell(&night.night), sentence(night));
    for canary in &night.canaries {
        let _ = writeln!(text, "- {}", canary_sentence(canary));
    }
    let groups = night.groups();
    if !groups.is_empty() {
        text +=
            "\n### What failed\n\n| cause | runs | new | first run | repeat it |\n|---|--:|---|---|---|\n";
    }
    for group in &groups {
        let first = group.entries[0];
        let run =
            first.run.as_deref().map_or_else(|| cell(&first.sentence), |run| format!("`{}`", code(run)));
        let new = match group.is_new {
            None => "–",
            Some(true) => "**new**",
            Some(false) => "known",
        };
        let (cause, command) = (cell(&group.cause.to_string()), code(&first.command));
        let _ = writeln!(text, "| {cause} | {} | {new} | {run} | `{command}` |", group.entries.len());
    }
    text.push('\n');
    for group in &groups {
        details(&mut text, group);
    }
    for cause in night.gone() {
        let _ = writeln!(text, "- no longer seen since {}: {}", previous(night), cell(&cause.to_string()));
    }
    let figures = figures(night, times);
    if figures.len() > 1 {
        let _ = write!(text, "\n### Recovery and throughput\n{}", markdown::table(&figures));
    }
    if let Some(note) = overload_note(night) {
        let _ = writeln!(text, "\n{note}");
    }
    text
}

fn details(text: &mut String, group: &Group<'_>) {
    let _ = writeln!(text, "<details><summary>{}</summary>\n", cell(&group.cause.to_string()));
    for entry in group.entries.iter().take(LISTED_MAX) {
        let (title, sentence) = (cell(&entry.title), cell(&entry.sentence));
        let run = code(entry.run.as_deref().unwrap_or("no folder"));
        let command = plain(&entry.command);
        let _ = writeln!(text, "- {title}: {sentence} (`{run}`)\n\n  ```sh\n  {command}\n  ```");
    }
    let more = group.entries.len().saturating_sub(LISTED_MAX);
    if more > 0 {
        let _ = writeln!(text, "- and {more} more");
    }
    text.push_str("\n</details>\n\n");
}

/// The figures of each system, and how they changed. The first row is the heading.
pub(super) fn figures(night: &Night, times: &NightTimes) -> Vec<Row> {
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
    let overloaded = night.entries.iter().filter(|entry| entry.is_overloaded).count();
    let runs = night.entries.len();
    (overloaded > 0).then(|| {
        format!(
            "{overloaded} of {runs} runs are not part of these figures, because the machine was overloaded (hint: use fewer `--jobs`)."
        )
    })
}

pub(super) fn previous(night: &Night) -> &str {
    night.before.as_ref().map_or("the previous night", |before| &before.night)
}

pub(super) fn canary_sentence(canary: &Canary) -> String {
    let runs = wording::counted(canary.tries as u64, "run");
    let (defect, command) = (&canary.defect, code(&canary.command));
    match canary.is_found {
        true => format!("canary: the planted bug `{defect}` was found in {runs}. {}", cell(&canary.sentence)),
        false => format!(
            "canary: {runs} did not find the planted bug `{defect}`, so this night proves nothing (repeat: `{command}`)"
        ),
    }
}

/// How many runs there were, and their verdicts.
pub(super) fn sentence(night: &Night) -> String {
    let stopped = if night.stopped.is_some() { "Stopped after " } else { "" };
    let runs = wording::counted(night.share as u64, "run");
    let mut text = format!("{stopped}{} of {runs}", night.entries.len());
    if night.share < night.cells {
        let _ = write!(text, " (this shard; {} in all shards)", night.cells);
    }
    let counts = VERDICTS.map(|verdict| (verdict, night.count(verdict))).into_iter();
    let counts = counts.filter(|(_, count)| *count > 0).map(|(verdict, count)| format!("{count} {verdict}"));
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

/// The night for the terminal.
pub fn terminal(night: &Night) -> String {
    terminal_with(night, &NightTimes::default())
}

pub(super) fn terminal_with(night: &Night, times: &NightTimes) -> String {
    let (name, verdict) = (plain(&night.name), night.verdict());
    let mut text = format!("{name} {}: {verdict}\n  {}\n", plain(&night.night), sentence(night));
    for canary in &night.canaries {
        let _ = writeln!(text, "  {}", plain(&canary_sentence(canary)));
    }
    for group in night.groups() {
        let new = if group.is_new == Some(true) { ", new" } else { "" };
        let first = group.entries[0];
        let _ = writeln!(text, "\n  {} × {}{new}", group.entries.len(), plain(&group.cause.to_string()));
        for line in [Some(&first.sentence), first.run.as_ref(), Some(&first.command)].into_iter().flatten() {
            let _ = writeln!(text, "    {}", plain(line));
        }
    }
    for cause in night.gone() {
        let _ = writeln!(text, "\n  no longer seen since {}: {}", previous(night), plain(&cause.to_string()));
    }
    let figures = figures(night, times);
    if figures.len() > 1 {
        text.push('\n');
        crate::terminal::push_table(&mut text, &figures, false);
    }
    text.extend(overload_note(night).map(|note| format!("\n  {note}\n")));
    text
}

/// `junit.xml`, with a test case for each planted bug and each run, and one that fails if the night was stopped.
pub fn junit(night: &Night) -> String {
    let complete = Case {
        name: "all runs were made".to_owned(),
        seed: None,
        seconds: 0.0,
        verdict: if night.stopped.is_some() { Verdict::Unknown } else { Verdict::Valid },
        reasons: vec![sentence(night)],
        command: String::new(),
    };
    let canary = |canary: &Canary| Case {
        name: format!("canary {}", canary.defect),
        seed: None,
        seconds: 0.0,
        verdict: if canary.is_found { Verdict::Valid } else { Verdict::Vacuous },
        reasons: vec![canary.sentence.clone()],
        command: canary.command.clone(),
    };
    let entry = |entry: &Entry| Case {
        name: entry.title.clone(),
        seed: entry.seed,
        seconds: entry.seconds,
        verdict: entry.verdict,
        reasons: vec![entry.sentence.clone()],
        command: entry.command.clone(),
    };
    let runs = night.entries.iter().map(entry);
    let cases = std::iter::once(complete).chain(night.canaries.iter().map(canary)).chain(runs);
    junit::xml(&night.name, &cases.collect::<Vec<Case>>())
}

/// Text for inline code, which only a backtick can end.
fn code(text: &str) -> String {
    plain(text).replace('|', "\\|").replace('`', "'")
}

/// Text that cannot end a table cell, a line or inline code, or become an HTML element.
fn cell(text: &str) -> String {
    markdown::cell(&plain(text)).replace('`', "'")
}
