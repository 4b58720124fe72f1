//! What happens after a leader failure: how long it takes, for each setting and each kind of failure.

use maud::{Markup, html};

use super::{Pictures, folded};
use crate::page::Column::{Number, Text};
use crate::tune::{Elections, FailureKind, Source, Spread, Tuning, labels};
use crate::wording::{duration_or_dash, grouped};

pub(super) fn section(tuning: &Tuning, pictures: &Pictures<'_>) -> Markup {
    let columns = [
        Text("election timeout"),
        Text("leader"),
        Text("source"),
        Number("trials"),
        Number("first timeout, median"),
        Number("new leader known, median"),
        Number("write succeeds, median"),
        Number("p99 (95 % confidence)"),
        Number("max"),
        Number("stopped"),
    ];
    let rows = html! {
        @for (index, (setting, name)) in tuning.settings.iter().zip(labels::names(&tuning.settings)).enumerate() {
            @for source in Source::ALL {
                @for (failure, elections) in setting.elections(source) {
                    tr.marked[tuning.recommended() == Some(index)] {
                        th scope="row" { (name) } td { (labels::failure(*failure)) } td { (source.name()) }
                        (cells(elections))
                    }
                }
            }
        }
    };
    html! {
        @if !tuning.sources().is_empty() {
            section {
                h2 { "After a leader failure" }
                p { "In each trial the leader was " (failures(tuning)) ". The trial ended when a write succeeded again." }
                (pictures.show("leader"))
                (pictures.show("write"))
                (folded("Results for each kind of failure", &columns, &rows))
            }
        }
    }
}

/// What happened to leaders, as part of a sentence.
fn failures(tuning: &Tuning) -> String {
    let has = |failure: &FailureKind| {
        let mut settings = tuning.settings.iter();
        settings.any(|one| Source::ALL.iter().any(|source| one.elections(*source).contains_key(failure)))
    };
    let texts = FailureKind::ALL.into_iter().filter(has).map(|failure| match failure {
        FailureKind::Kill => "killed",
        FailureKind::Pause => "paused",
        FailureKind::CutOff => "partitioned from the other nodes",
        FailureKind::Slow => "slowed down (its links were delayed by the longest timeout)",
    });
    let texts: Vec<&str> = texts.collect();
    match texts.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} or {last}", others.join(", ")),
        _ => texts.concat(),
    }
}

fn cells(elections: &Elections) -> Markup {
    let median = |spread: &Option<Spread>| duration_or_dash(spread.as_ref().map(|spread| spread.p50));
    let write = elections.write.as_ref();
    html! {
        td.number { (grouped(elections.trials)) }
        @for spread in [&elections.detected, &elections.heartbeat, &elections.write] { td.number { (median(spread)) } }
        td.number {
            (duration_or_dash(write.map(|write| write.p99)))
            @if let Some(write) = write { small { (labels::interval(write.p99_interval)) } }
        }
        td.number { (duration_or_dash(write.map(|write| write.max))) }
        td.number { (grouped(elections.unfinished)) }
    }
}
