//! `night.html`: one night of a campaign as a self-contained page, with links to the reports of its runs.

use maud::{Markup, PreEscaped, html};

use super::stored::NightTimes;
use super::text::{canary_sentence, figures, overload_note, previous, sentence};
use super::{Entry, Group, Night};
use crate::page::Column::{Number, Text};
use crate::page::{self, SCRIPT, STYLE, command, document, prose, table};
use crate::wording::{capitalized, counted, duration, rate};

/// At most this many runs of one cause are listed with it. The table of all runs has the others.
const LISTED_MAX: usize = 12;

/// The page. `link` returns the address of a run's report for the run's folder in the store.
pub fn html(night: &Night, link: &dyn Fn(&str) -> String) -> String {
    html_with(night, &NightTimes::default(), link)
}

pub(super) fn html_with(night: &Night, times: &NightTimes, link: &dyn Fn(&str) -> String) -> String {
    let title = format!("{} · {} · {}", night.verdict(), night.name, night.night);
    document(&title, &[STYLE], &content(night, times, link), &html! {}, &[SCRIPT])
}

/// The content of the page without its frame.
pub(super) fn content(night: &Night, times: &NightTimes, link: &dyn Fn(&str) -> String) -> Markup {
    let verdict = night.verdict();
    html! {
        header class=(verdict) {
            p.eyebrow { (night.name) " · " (night.night) }
            h1 { (capitalized(&verdict.to_string())) }
            p.why { (sentence(night)) }
            @for canary in &night.canaries { p.note { (prose(&capitalized(&canary_sentence(canary)))) } }
        }
        (failures(night, link))
        @if night.has_load() { section {
            h2 { "Recovery and throughput" }
            @let figures = figures(night, times);
            @if figures.len() > 1 { (page::figures("Figures of the valid runs of each system", &figures)) }
            @else { p { "There are no figures: no run was valid on a machine that was not overloaded." } }
            @if let Some(note) = overload_note(night) { p.note { (prose(&note)) } }
        } }
        (runs(night, times, link))
    }
}

fn failures(night: &Night, link: &dyn Fn(&str) -> String) -> Markup {
    let (groups, gone) = (night.groups(), night.gone());
    html! {
        @if !groups.is_empty() || !gone.is_empty() {
            section {
                h2 { "What failed, by cause" }
                @for (number, group) in groups.iter().enumerate() { (card(number, group, night, link)) }
                @if !gone.is_empty() {
                    h3 { "No longer seen since " (previous(night)) }
                    ul { @for cause in gone { li { (prose(&cause.to_string())) } } }
                }
            }
        }
    }
}

fn card(number: usize, group: &Group<'_>, night: &Night, link: &dyn Fn(&str) -> String) -> Markup {
    let (first, count) = (group.entries[0], group.entries.len());
    html! {
        article {
            h3 {
                span class=(format!("verdict {}", first.verdict)) { (first.verdict) } ", "
                (counted(count as u64, "run")) ": " (prose(&group.cause.to_string()))
                @match group.is_new {
                    Some(true) => { " – " strong { "new" } }
                    Some(false) => { " – known since " (previous(night)) " or earlier" }
                    None => {}
                }
            }
            p { (prose(&first.sentence)) }
            (command(&format!("command-{number}"), &first.command))
            p.note {
                @for entry in group.entries.iter().take(LISTED_MAX) { (name(entry, link)) " " (PreEscaped("&nbsp; ")) }
                @if count > LISTED_MAX { "and " (count - LISTED_MAX) " more" }
            }
        }
    }
}

fn name(entry: &Entry, link: &dyn Fn(&str) -> String) -> Markup {
    html! {
        @match &entry.run {
            Some(run) => a href=(link(run)) { (entry.title) },
            None => (entry.title),
        }
    }
}

fn runs(night: &Night, times: &NightTimes, link: &dyn Fn(&str) -> String) -> Markup {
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
                td { (name(entry, link)) @if let Some(seed) = entry.seed { small { "seed " (seed) } } }
                td {
                    span class=(format!("verdict {}", entry.verdict)) { (entry.verdict) }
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
        }
    }
}
