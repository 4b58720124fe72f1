//! The table of all settings, and the time without failures.

use maud::{Markup, html};

use super::folded;
use crate::page::Column::{Number, Text};
use crate::page::{self, prose};
use crate::tune::labels::{self, frequency_interval, percent};
use crate::tune::{Elections, Setting, Source, Steady, Tuning};
use crate::wording::{duration_or_dash, grouped, measured_frequency};

pub(super) fn section(tuning: &Tuning) -> Markup {
    html! {
        @if !tuning.settings.is_empty() {
            section {
                h2 { "All settings" }
                p { "Short timeouts end an outage sooner. Long timeouts avoid elections when heartbeats are late." }
                (table(tuning))
                (warnings(tuning))
            }
        }
    }
}

fn table(tuning: &Tuning) -> Markup {
    let sources = tuning.sources();
    let outages: Vec<String> =
        sources.iter().map(|source| format!("{} outage, median", source.name())).collect();
    let mut columns = vec![Text("election timeout"), Number("heartbeat")];
    for outage in &outages {
        columns.extend([outage, "p99", "split votes"].map(Number));
    }
    columns.extend([Number("false elections"), Text("")]);
    let outage = |setting: &Setting, source: Source| {
        let outage = setting.outage(source);
        let split = setting.all_failures.get(&source).and_then(Elections::split_share);
        let times = [outage.map(|outage| outage.p50), outage.map(|outage| outage.p99)].map(duration_or_dash);
        html! { @for time in times { td.number { (time) } } td.number { (split.map_or("–".to_owned(), percent)) } }
    };
    let rows = html! {
        @for index in tuning.ascending() {
            @let setting = &tuning.settings[index];
            tr.marked[tuning.recommended() == Some(index)] {
                th scope="row" { (labels::timeout(&setting.timing)) } td.number { (labels::heartbeat(&setting.timing)) }
                @for source in &sources { (outage(setting, *source)) }
                td.number {
                    (labels::false_elections(setting))
                    @let ends = setting.false_elections_per_hour_interval.map(frequency_interval);
                    @if let Some(ends) = ends.filter(|ends| *ends != labels::false_elections(setting)) { small { (ends) } }
                }
                td { (labels::marks(tuning, index)) @if !setting.warnings.is_empty() { small { "⚠ see the warnings" } } }
            }
        }
    };
    page::table("All settings", &columns, &rows)
}

fn warnings(tuning: &Tuning) -> Markup {
    let all = tuning.settings.iter().zip(labels::names(&tuning.settings));
    let warned: Vec<(&Setting, String)> = all.filter(|(setting, _)| !setting.warnings.is_empty()).collect();
    html! {
        @if !warned.is_empty() {
            h3 { "Warnings" }
            ul {
                @for (setting, name) in warned {
                    @for warning in &setting.warnings { li { b { (name) } ": " (prose(warning)) } }
                }
            }
        }
    }
}

pub(super) fn steady(tuning: &Tuning) -> Markup {
    let columns = [
        Text("election timeout"),
        Text("source"),
        Text("condition"),
        Number("duration"),
        Number("elections"),
        Number("rate (95 % confidence)"),
    ];
    let rows = html! {
        @for (index, (setting, name)) in tuning.settings.iter().zip(labels::names(&tuning.settings)).enumerate() {
            @for steady in &setting.steady {
                tr.marked[tuning.recommended() == Some(index)] {
                    th scope="row" { (name) } td { (steady.source.name()) } td { (steady.condition) }
                    td.number { (time(steady)) } td.number { (grouped(steady.elections)) }
                    td.number { (measured_frequency(steady.per_hour)) small { (frequency_interval(steady.per_hour_interval)) } }
                }
            }
        }
    };
    html! {
        @if tuning.settings.iter().any(|setting| !setting.steady.is_empty()) {
            section {
                h2 { "Without failures" }
                p { "The leader is healthy all the time, so every election here is a false one." }
                (folded("Elections without a failure", &columns, &rows))
            }
        }
    }
}

/// Seconds of real time; simulated time is much longer.
fn time(steady: &Steady) -> String {
    match (steady.source, steady.hours) {
        (Source::Real, hours) if hours < 0.1 => format!("{:.0} s", hours * 3_600.0),
        (_, hours) if hours < 48.0 => format!("{hours:.1} h"),
        (_, hours) if hours < 8_766.0 => format!("{} days", grouped((hours / 24.0) as u64)),
        _ => "over a year".to_owned(),
    }
}
