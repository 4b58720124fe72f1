//! Makes one night of the attempts of its shards.
//!
//! An attempt is what one job has stored of a night. A merged night keeps all attempts as they were, each under the checksum of its
//! content, and all else is computed from that set. So neither the order of a merge nor its repetition can change the result.
//!
//! The best attempt of each shard answers for it, so a repeated job can make up for one that did not work. The other attempts add
//! only their violations.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::{Canary, Entry, Night, Setup, Untested};
use rafture_reports::counted;
use rafture_reports::migrate::{File, Format};
use serde::{Deserialize, Serialize};

use super::campaign_file::{CELLS_MAX, hash};
use super::night_folder::{self, ATTEMPTS, Record};
use super::summary::{self, Frame};
use crate::batch::journal::{names, unwritable, write, write_json};
use crate::batch::runner::Shard;
use crate::batch::triage::Triaged;
use crate::error::Error;

/// A sentence names at most this many missing shards.
const NAMED_MAX: usize = 20;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Attempt {
    #[serde(skip_deserializing)]
    format: Format,
    pub(super) record: Record,
    canaries: Vec<Canary>,
    /// In the order of their cells.
    pub(super) runs: Vec<Entry>,
}

impl Attempt {
    /// The present state of the night in this folder.
    pub(super) fn read(night: &Path) -> Result<Attempt, Error> {
        let (record, mut runs) = (night_folder::record(night)?, night_folder::journal(night)?.all()?);
        runs.sort_by_key(|run| run.cell);
        Ok(Attempt { format: Format, record, canaries: night_folder::canaries(night), runs })
    }

    /// Adds it to the attempts that this night keeps.
    pub(super) fn keep_in(&self, night: &Path) -> Result<(), Error> {
        let text = serde_json::to_string(self).expect("plain data");
        write(&night.join(ATTEMPTS).join(format!("{:016x}.json", hash(&text))), &text)
    }

    /// Makes it the present state of this night. The runs that were there must be among the kept attempts.
    pub(super) fn write(&self, night: &Path) -> Result<(), Error> {
        // The record comes first. It tells the next merge that the cells are no attempt, even if this one is killed.
        write_json(&night.join("night.json"), &self.record)?;
        night_folder::remove_results(night)?;
        night_folder::put_canaries(night, &self.canaries)?;
        let journal = night_folder::journal(night)?;
        self.runs.iter().try_for_each(|run| journal.put_copy(run.cell.to_string(), run.clone()))
    }

    /// Its summary. `before` is that of the previous night.
    pub(super) fn summary(&self, before: Option<&Night>) -> Night {
        let Attempt { record, canaries, runs, .. } = self;
        let further = runs.iter().filter(|run| run.cell >= record.cells).count();
        let is_owed = |cell: &usize| record.is_merged || record.shards.iter().any(|shard| shard.has(*cell));
        let (cells, share) = match record.setup.is_exploring {
            true => (runs.len(), runs.len()),
            false => (record.cells + further, (0..record.cells).filter(is_owed).count() + further),
        };
        let stopped =
            record.stopped.clone().or((!record.ended).then(|| "It still runs, or it was killed".into()));
        let stopped = stopped.filter(|_| runs.len() < share || record.setup.is_exploring || record.is_merged);
        let setup = Setup { is_unfinished: !record.ended && stopped.is_some(), ..record.setup.clone() };
        let (name, night, canaries) = (record.name.clone(), record.night.clone(), canaries.clone());
        summary::of(Frame { name, night, cells, share, canaries, stopped, setup }, runs.clone(), before)
    }

    /// One attempt for each of its shards. A stored night can have several, and no attempts of its own.
    fn by_shard(&self) -> impl Iterator<Item = (Shard, Attempt)> {
        self.record.shards.iter().map(|&shard| {
            let mut part = self.clone();
            let record = &mut part.record;
            record.ended |= !record.unfinished.is_empty() && !record.unfinished.contains(&shard);
            record.spent_s /= record.shards.len() as f64;
            record.shards = vec![shard];
            record.setup.shards_without_canary.retain(|lacking| *lacking == shard.to_string());
            part.runs.retain(|run| shard.has(run.cell));
            (shard, part)
        })
    }
}

/// The attempts that this night keeps, in a fixed order.
pub(super) fn kept(night: &Path) -> Result<Vec<Attempt>, Error> {
    files(night).map(|name| Ok(File::Attempt.read(&night.join(ATTEMPTS).join(name))?)).collect()
}

/// Adds all attempts of one night to those that another keeps. Both may be the same night.
pub(super) fn collect(from: &Path, to: &Path) -> Result<(), Error> {
    for name in files(from).filter(|_| from != to) {
        let [source, target] = [from, to].map(|night| night.join(ATTEMPTS).join(&name));
        let text = fs::read(&source).map_err(|error| Error::UnreadableFile(source, error, ""))?;
        rafture_reports::store::replace(&target, &text).map_err(unwritable(&target))?;
    }
    if night_folder::record(from)?.is_merged { Ok(()) } else { Attempt::read(from)?.keep_in(to) }
}

fn files(night: &Path) -> impl Iterator<Item = String> {
    names(&night.join(ATTEMPTS))
        .into_iter()
        .filter(|name| Path::new(name).extension() == Some("json".as_ref()))
}

/// The night that these attempts make together. `None` if they have no shard.
pub(super) fn merged(all: &[Attempt]) -> Option<Attempt> {
    let mut by_shard = BTreeMap::<Shard, Vec<(Verdict, Attempt)>>::new();
    for (shard, attempt) in all.iter().flat_map(Attempt::by_shard) {
        by_shard.entry(shard).or_default().push((attempt.summary(None).verdict, attempt));
    }
    let rank = |(verdict, attempt): &(Verdict, Attempt)| {
        let Record { ended, spent_s, .. } = attempt.record;
        (ended, Reverse(*verdict), attempt.runs.len(), (1e3 * spent_s) as u64)
    };
    let best =
        by_shard.into_iter().filter_map(|(shard, all)| Some((shard, all.into_iter().max_by_key(rank)?)));
    let best = Vec::from_iter(best);

    let first = &best.first()?.1.1.record;
    let mut night = Attempt {
        format: Format,
        record: Record {
            shards: best.iter().map(|(shard, _)| *shard).collect(),
            started_at: all.iter().map(|one| &one.record.started_at).min()?.clone(),
            spent_s: 0.0,
            unfinished: Vec::new(),
            is_merged: true,
            setup: Setup { shards_without_canary: Vec::new(), ..first.setup.clone() },
            ..first.clone()
        },
        canaries: Vec::new(),
        runs: Vec::new(),
    };
    best.iter().for_each(|(shard, (verdict, attempt))| night.add_shard(*shard, attempt, *verdict));
    night.add_runs(best.iter().map(|(_, (_, attempt))| attempt), all);
    night.record.owe_all_shards();
    night.record.setup.untested.extend(other_builds(all));
    Some(night)
}

impl Attempt {
    /// Adds all but the runs of the attempt that answers for a shard. `verdict` is what that attempt is by itself.
    fn add_shard(&mut self, shard: Shard, attempt: &Attempt, verdict: Verdict) {
        let (record, own) = (&mut self.record, &attempt.record.setup);
        record.spent_s += attempt.record.spent_s;
        record.unfinished.extend((!attempt.record.ended).then_some(shard));
        record.stopped = record.stopped.take().or_else(|| attempt.record.stopped.clone());
        let setup = &mut record.setup;
        setup.is_exploring |= own.is_exploring;
        setup.accepted.retain(|line| own.accepted.contains(line));
        setup.started.extend(own.started.iter().cloned());
        add_new(&mut setup.untested, &own.untested);
        add_new(&mut setup.planned_canaries, &own.planned_canaries);
        add_new(&mut self.canaries, &attempt.canaries);
        // Each shard has a machine of its own, so neither the canary nor the runs of one answer for another.
        let has_answers = own.planned_canaries.iter().all(|planned| planned.is_answered(&attempt.canaries));
        if !has_answers || !own.shards_without_canary.is_empty() {
            setup.shards_without_canary.push(shard.to_string());
        }
        if attempt.record.ended && !matches!(verdict, Verdict::Valid | Verdict::Invalid) {
            setup.untested.push(Untested::new(
                &format!("shard {shard} has a result"),
                verdict,
                format!("Shard {shard} is `{verdict}` by itself."),
                &format!("Read the summary of shard {shard}. Then repeat its job, and merge again."),
            ));
        }
    }

    /// Takes all runs of the `best` attempts, and the violations of `all`. A run whose cell is taken gets a number after the last cell.
    fn add_runs<'a>(&mut self, best: impl Iterator<Item = &'a Attempt>, all: &'a [Attempt]) {
        let accepted = &self.record.setup.accepted;
        let has_violation =
            |run: &&Entry| run.verdict == Verdict::Invalid && Triaged::alone(run, accepted).is_conclusive();
        // An attempt that was merged before and after it continued has some runs twice. The later state knows more about them.
        let mut latest_first = Vec::from_iter(all);
        latest_first.sort_by(|a, b| b.record.spent_s.total_cmp(&a.record.spent_s));
        let others = latest_first.into_iter().flat_map(|attempt| &attempt.runs).filter(has_violation);
        let (mut seen, mut cells, mut further) = (BTreeSet::new(), BTreeMap::new(), Vec::new());
        let best = best.flat_map(|attempt| &attempt.runs).map(|run| (run, true));
        for (run, is_best) in best.chain(others.map(|run| (run, false))) {
            if !seen.insert((run.cell, &run.run, run.verdict, format!("{:.6}", run.seconds))) {
                continue;
            }
            if is_best && !cells.contains_key(&run.cell) {
                cells.insert(run.cell, run.clone());
            } else {
                further.push(run.clone());
            }
        }
        if !further.is_empty() {
            let runs = counted(further.len() as u64, "run");
            self.record.setup.notes.push(format!(
                "A part of the night was made more than once. No violation is dropped, so the night has {runs} more."
            ));
        }
        let next = cells.keys().last().map_or(0, |last| last + 1).max(self.record.cells);
        for (cell, run) in (next..).zip(&mut further) {
            run.cell = cell;
            run.title += " · other attempt";
        }
        self.runs = cells.into_values().chain(further).collect();
    }
}

impl Record {
    /// A merged night has ended only if each of its runs belongs to a shard that has ended.
    fn owe_all_shards(&mut self) {
        // A night that draws its runs has no last cell.
        let cells = if self.setup.is_exploring { CELLS_MAX } else { self.cells };
        let missing = Shard::missing(&self.shards, cells);
        let lists = [("missing", &missing), ("unfinished", &self.unfinished)];
        let sentences = lists.into_iter().filter(|(_, shards)| !shards.is_empty()).map(|(state, shards)| {
            let named = Vec::from_iter(shards.iter().take(NAMED_MAX).map(ToString::to_string)).join(", ");
            let more = if shards.len() > NAMED_MAX { " and more" } else { "" };
            let (subject, verb) = if shards.len() == 1 { ("Shard", "is") } else { ("Shards", "are") };
            format!("{subject} {named}{more} {verb} {state}")
        });
        let lack = sentences.reduce(|first, second| format!("{first}. {second}"));
        self.ended = lack.is_none();
        if let Some(lack) = lack {
            let advice = "Make those shards with the same `--night`, and merge their stores too.";
            self.setup.untested.push(Untested::new(
                "all shards have ended",
                Verdict::Unknown,
                format!("{lack}."),
                advice,
            ));
            self.stopped = Some(lack);
        }
    }
}

/// A record can lack the build, and have only the checksum of the descriptions.
fn other_builds(all: &[Attempt]) -> Option<Untested> {
    let count = |part: fn(&Record) -> Option<&String>| {
        BTreeSet::from_iter(all.iter().filter_map(|attempt| part(&attempt.record))).len()
    };
    let builds =
        count(|record| record.build.as_ref()).max(count(|record| record.setup.descriptions.as_ref()));
    (builds > 1).then(|| {
        Untested::new(
            "all shards have tested one build",
            Verdict::Harness,
            format!("The shards have tested {builds} different builds of the server, so no build has had the whole night."),
            "Build the server once, and give the same files to all shards. Start another `--night` for each build.",
        )
    })
}

fn add_new<T: Clone + PartialEq>(all: &mut Vec<T>, more: &[T]) {
    all.extend(Vec::from_iter(more.iter().filter(|one| !all.contains(one)).cloned()));
}

#[cfg(test)]
mod tests;
