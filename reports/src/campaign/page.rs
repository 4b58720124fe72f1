//! `night.html`: one night of a campaign as a self-contained page, with links to the reports of its runs.

use maud::{Markup, html};

use super::circumstances::SharedError;
use super::failures::Status;
use super::groups::Group;
use super::overview::{ADVICE, CONSEQUENCES, UNTESTED};
use super::situations;
use super::text::{figures, overload_note, previous, sentence};
use super::{Entry, Night, brief};
use crate::page::Column::{Number, Text};
use crate::page::{self, SCRIPT, STYLE, command, document, prose, table};
use crate::wording::{capitalized, counted, duration, rate};

/// At most this many runs of one cause are listed with it. The table of all runs has the others.
const LISTED_MAX: usize = 4;
const NO_REPORT: &str = "Some reports are deleted. A night keeps only those of its first runs, and of the first runs with each failure. `rafture prune` deletes old ones.";

impl Night {
    /// The night as a page. `folder` returns the address of a run's folder, with its last slash.
    pub fn html(&self, folder: &dyn Fn(&str) -> String) -> String {
        let title = format!("{} · {} · {}", self.verdict, self.name, self.night);
        document(&title, &[STYLE], &self.content(folder), &html! {}, &[SCRIPT])
    }

    /// The same without the frame of the page.
    pub(crate) fn content(&self, folder: &dyn Fn(&str) -> String) -> Markup {
        let verdict = self.verdict;
        html! {
            header class=(verdict) {
                p.eyebrow { (self.name) " · " (self.night) }
                h1 { (capitalized(&verdict.to_string())) span { (self.headline()) } }
                p.why { (sentence(self)) }
            }
            (overview(self))
            (failures(self, folder))
            @if let Some(lines) = &self.line_coverage { (lines.section()) }
            @if !self.notes().is_empty() { section {
                h2 { "How the night was made" }
                ul { @for note in self.notes() { li { (prose(&capitalized(&note))) } } }
            } }
            @if self.coverage.table()[0].len() > 1 { section {
                h2 { "What all nights have covered" }
                @if !self.coverage.situations.is_empty() {
                    (page::figures("Situations in which a mistake in Raft does harm", &situations::table(&self.coverage.situations)))
                    p.note { (situations::LEGEND) }
                }
                details {
                    summary { "Faults" }
                    (page::figures("Faults by the role of their target, and by what the cluster was doing", &self.coverage.table()))
                    p.note { "An activity that no fault has met has no column. Snapshots and compactions count only if the log of the target names them, with a time." }
                }
                @if !self.frequent_errors.is_empty() { details {
                    summary { "Errors that most runs of this night have logged" }
                    ul { @for SharedError { error, runs } in &self.frequent_errors { li {
                        (counted(error.count, "time")) " in " (counted(*runs, "run")) ": " code { (error.line) }
                    } } }
                } }
                @for (title, items) in self.coverage.lists() {
                    details { summary { (title) } ul { @for item in items { li { code { (item) } } } } }
                }
            } }
            @if self.has_load() { section {
                h2 { "Recovery and throughput" }
                @if self.setup.is_exploring { p.note { "Only the first runs count here, because they are the same in each night." } }
                @let figures = figures(self);
                @if figures.len() > 1 { (page::figures("Figures of the valid runs of each system", &figures)) }
                @else { p { "There are no figures: no run without crash images was valid on a machine that was not overloaded." } }
                @if let Some(note) = overload_note(self) { p.note { (prose(&note)) } }
            } }
            (runs(self, folder))
        }
    }
}

/// The first screen.
fn overview(night: &Night) -> Markup {
    let (groups, untested, advice) = (night.groups(), night.about_untested(false), night.advice());
    let failed = groups.iter().enumerate().filter(|(_, group)| group.is_failure);
    let (accepted, failed): (Vec<_>, Vec<_>) =
        failed.partition(|(_, group)| group.status == Some(Status::Accepted));
    let advice = html! {
        h2 { (ADVICE) }
        @if advice.is_empty() { p { "Nothing." } }
        ul { @for (number, (sentence, line)) in advice.iter().enumerate() { li {
            (prose(sentence)) @if !line.is_empty() { (command(&format!("advice-{number}"), line)) }
        } } }
    };
    // A night without a result is of no use until its set-up works.
    let has_result = super::is_conclusive(night.verdict);
    html! {
        section.overview {
            @if !has_result { (advice) }
            h2 { "What failed" }
            @if failed.is_empty() {
                p { @if has_result { "Nothing new." } @else { "This night cannot tell. The next list says why." } }
            }
            ul {
                @for (number, group) in failed.iter().take(LISTED_MAX) { li {
                    a href={ "#cause-" (number) } { strong { (prose(&group.title)) } }
                    ", in " (counted(group.entries.len() as u64, "run")) ". " (prose(&brief(group.sentence)))
                    @if !group.consequences.is_empty() { " " span.note { (counted(group.consequences.len() as u64, "more signature")) " came only with it." } }
                } }
                @if failed.len() > LISTED_MAX { li { "See below for " (counted((failed.len() - LISTED_MAX) as u64, "more failure")) "." } }
                @if !accepted.is_empty() { li { (counted(accepted.len() as u64, "accepted failure")) " came again." } }
                @for line in night.about_lines() { li { (prose(&line)) } }
            }
            h2 { (UNTESTED) }
            @if untested.is_empty() { p { "Each run had a result." } }
            ul { @for line in &untested { li { (prose(&capitalized(line))) } } }
            @if has_result { (advice) }
        }
    }
}

fn failures(night: &Night, folder: &dyn Fn(&str) -> String) -> Markup {
    let (groups, gone) = (night.groups(), night.gone());
    let (failed, open): (Vec<_>, Vec<_>) = groups.iter().enumerate().partition(|(_, group)| group.is_failure);
    html! {
        @for (title, groups) in [("Each failure", failed), ("Runs that prove nothing", open)] {
            @if !groups.is_empty() { section {
                h2 { (title) }
                @for (number, group) in groups { (card(number, group, night, folder)) }
            } }
        }
        @if !gone.is_empty() { section {
            h2 { "Earlier failures" }
            ul { @for line in gone { li { (prose(&capitalized(&line))) } } }
        } }
    }
}

fn card(number: usize, group: &Group<'_>, night: &Night, folder: &dyn Fn(&str) -> String) -> Markup {
    let count = group.entries.len();
    // Runs that prove nothing can have one cause and different reasons.
    let reason = |entry: &Entry| {
        let own = night.remainders.get(&entry.cell).map_or(&entry.sentence, |rest| &rest.sentence);
        (!group.is_failure && own != group.sentence).then(|| brief(own))
    };
    html! {
        article id={ "cause-" (number) } {
            h3 {
                span class=(format!("verdict {}", group.verdict)) { (group.verdict) } ", "
                (counted(count as u64, "run")) ": " (prose(&group.title))
                @match group.status {
                    Some(Status::New) => { " – " strong { "new" } }
                    Some(Status::Accepted) => { " – accepted" }
                    Some(Status::Seen) => { " – known since " (previous(night)) " or earlier" }
                    None => {}
                }
            }
            p { (prose(group.sentence)) }
            @if let Some(story) = group.story { (story.html()) }
            @for (sentence, line) in &group.quotes { p.quoted { (sentence) ": " code { (line) } } }
            (command(&format!("command-{number}"), group.command))
            @let example = group.entries[0];
            (page::folder_of_command(&example.system, example.run.as_deref().map(folder).as_deref()))
            @for note in group.all_notes() { p { (prose(note)) } }
            @if !group.consequences.is_empty() {
                p { strong { (CONSEQUENCES) } }
                ul { @for later in &group.consequences { li {
                    (prose(&later.title)) ", in " (counted(later.entries.len() as u64, "run")) ". " (prose(&brief(later.sentence)))
                    @for note in later.all_notes() { " " span.note { (prose(note)) } }
                    " " span.note { "Example: " (name(later.entries[0], folder)) }
                } } }
            }
            p.note {
                @for entry in group.entries.iter().take(LISTED_MAX) {
                    @if entry.run.is_some() { "Report: " } (name(entry, folder)) @if let Some(reason) = reason(entry) { ". " (prose(&reason)) } br;
                }
                @if count > LISTED_MAX { "and " (count - LISTED_MAX) " more" }
            }
        }
    }
}

fn name(entry: &Entry, folder: &dyn Fn(&str) -> String) -> Markup {
    html! {
        @match &entry.run {
            Some(run) => a href={ (folder(run)) "report.html" } { (entry.title) },
            None => { (entry.title) " " span.note { "(no report)" } },
        }
    }
}

fn runs(night: &Night, folder: &dyn Fn(&str) -> String) -> Markup {
    let times = &night.recovery_times;
    let columns = [
        Text("run"),
        Text("verdict"),
        Number("duration"),
        Number("median recovery"),
        Number("longest"),
        Number("ok/s"),
    ];
    let has_load = night.has_load();
    let columns = if has_load { &columns[..] } else { &columns[..3] };
    let rows = html! {
        @for entry in &night.entries {
            tr {
                td { (name(entry, folder)) @if let Some(seed) = entry.seed { small { "seed " (seed) } } }
                td {
                    span class=(format!("verdict {}", entry.verdict)) { (entry.verdict) }
                    @if let Some(rest) = night.remainders.get(&entry.cell) { small { "counts as " (rest.verdict) } }
                    @if entry.is_overloaded { small { "machine overloaded" } }
                }
                td.number { (duration(entry.seconds * 1e3)) }
                @if has_load {
                    (page::recovery_cells(times.by_cell.get(&entry.cell).copied(), entry.recovery.max_ms))
                    td.number { (rate(Some(entry.throughput))) }
                }
            }
        }
    };
    html! {
        section {
            h2 { "All runs" }
            details open[night.entries.len() <= 40] {
                summary { (counted(night.entries.len() as u64, "run")) }
                (table("All runs of the night", columns, &rows))
            }
            @if night.entries.iter().any(|entry| entry.run.is_none()) { p.note { (prose(NO_REPORT)) } }
        }
    }
}
