//! Turns the phases, sequences and repeats of a schedule file into planned faults with their times.
//!
//! After a fault with a trigger, times count from the end of that fault, as an [`Anchor`] says.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::syntax::{Document, FaultEntry, LocatedSpec, Phase, Position, SequenceItem};
use super::window::{Window, conflict, windows};
use super::{Anchor, PlannedFault, Schedule};
use crate::fault::NodeNumber;
use crate::fault::Vocabulary;
use crate::toml_file::TomlError;

/// More faults than any run needs.
const FAULTS_MAX: usize = 2000;
/// More repeats of a phase than any run needs.
const REPEATS_MAX: u64 = 10_000;

/// What a schedule is read for.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Nodes of the cluster.
    pub nodes: usize,
    /// Decides what the file leaves open, unless the file has a seed.
    pub seed: u64,
    /// Mean time between random faults, unless the file has an interval.
    pub interval: Duration,
    /// The faults and scopes that the system defines.
    pub names: Vocabulary,
}

impl Settings {
    /// For a cluster of `nodes`, with only the built-in faults.
    pub fn new(nodes: usize, seed: u64, interval: Duration) -> Settings {
        Settings { nodes, seed, interval, names: Vocabulary::default() }
    }
}

struct Draft<'a> {
    settings: &'a Settings,
    random: ChaCha8Rng,
    faults: Vec<PlannedFault>,
    windows: Vec<Window>,
    /// Where in the text each fault stands.
    positions: Vec<usize>,
}

/// Returns the schedule of `document`, and where in its `text` each of the faults stands.
pub(super) fn expand(
    document: &Document,
    text: &str,
    settings: &Settings,
) -> Result<(Schedule, Vec<usize>), TomlError> {
    let random = ChaCha8Rng::seed_from_u64(document.seed.unwrap_or(settings.seed));
    let (faults, windows, positions) = (Vec::new(), Vec::new(), Vec::new());
    let mut draft = Draft { settings, random, faults, windows, positions };
    let mut anchor = Anchor { after: None, at_ms: 0 };
    for phase in &document.phases {
        anchor = draft.phase(phase, anchor)?;
    }
    let mut names: BTreeMap<&str, u64> = BTreeMap::new();
    let find = |names: &BTreeMap<&str, u64>, after: &Option<(String, usize)>| {
        let found = after.as_ref().map(|(name, at)| {
            let hint = "(hint: give a fault before this one that `name`)";
            let error = || TomlError::new(*at, format!("no fault with the name `{name}` {hint}"));
            names.get(&**name).copied().ok_or_else(error)
        });
        found.transpose()
    };
    for entry in &document.faults {
        let from = Anchor { after: find(&names, &entry.after)?, at_ms: 0 };
        draft.entry(entry, from, None)?;
        if let Some((name, at)) = &entry.name
            && names.insert(name, draft.faults.len() as u64 - 1).is_some()
        {
            return Err(TomlError::new(*at, format!("two faults have the name `{name}`")));
        }
    }
    if let Some((later, earlier, reason)) = conflict(&draft.faults) {
        let line = Position::of(text, draft.positions[earlier.id as usize]).line;
        let message = format!(
            "`{}` may begin while `{}` of line {line} is active: {reason} (hint: let one end before the other)",
            later.text(),
            earlier.text()
        );
        return Err(TomlError::new(draft.positions[later.id as usize], message));
    }
    let end = match &document.end {
        Some(end) => Anchor { at_ms: end.at_ms, after: find(&names, &end.after)? },
        None if document.phases.is_empty() => Anchor { at_ms: draft.fixed_end_ms(), after: None },
        None => anchor,
    };
    Ok((Schedule { faults: draft.faults, end: Some(end) }, draft.positions))
}

impl Draft<'_> {
    /// Adds a phase with all its repeats. Returns its end, like the other functions.
    fn phase(&mut self, phase: &Phase, mut anchor: Anchor) -> Result<Anchor, TomlError> {
        let outer =
            phase.seed.map(|seed| std::mem::replace(&mut self.random, ChaCha8Rng::seed_from_u64(seed)));
        let repeats = phase.repeat.unwrap_or(if phase.until_ms.is_some() { u64::MAX } else { 1 });
        for repeat in 0..repeats {
            let (began_ms, _) = self.time(anchor);
            if phase.until_ms.is_some_and(|until_ms| began_ms >= until_ms) {
                break;
            }
            if repeat == REPEATS_MAX {
                return Err(
                    phase.error(format!("this phase would be repeated more than {REPEATS_MAX} times"))
                );
            }
            anchor = self.phase_once(phase, anchor)?;
            if repeats > 1 && self.time(anchor).0 == began_ms {
                return Err(phase.error("a phase that is repeated must take time"));
            }
        }
        if let Some(outer) = outer {
            self.random = outer;
        }
        Ok(anchor)
    }

    fn phase_once(&mut self, phase: &Phase, anchor: Anchor) -> Result<Anchor, TomlError> {
        let mut ends = Vec::new();
        if let Some(lasts_ms) = phase.lasts_ms {
            for spec in &phase.specs {
                self.add(spec, anchor, lasts_ms, None, phase.until_ms)?;
            }
            self.random_faults(phase, anchor, lasts_ms)?;
        }
        if !phase.sequence.is_empty() {
            let mut at = anchor;
            for item in &phase.sequence {
                at = match item {
                    SequenceItem::Wait(wait_ms) => at.later(*wait_ms),
                    SequenceItem::Fault(entry) => self.entry(entry, at, phase.until_ms)?,
                };
            }
            ends.push(at);
        }
        for entry in &phase.faults {
            ends.push(self.entry(entry, anchor, phase.until_ms)?);
        }
        if let Some(lasts_ms) = phase.lasts_ms {
            let longest = ends.iter().map(|&end| self.time(end).1 - self.time(anchor).1).max().unwrap_or(0);
            if longest > lasts_ms {
                let (longest, lasts) = (span(longest), span(lasts_ms));
                return Err(phase.error(format!(
                    "this phase lasts {lasts}, but its faults may take {longest} (hint: make `lasts` longer or `within` shorter)"
                )));
            }
            return Ok(anchor.later(lasts_ms));
        }
        if ends.iter().all(|end| end.after == anchor.after) {
            return Ok(anchor.later(ends.iter().map(|end| end.at_ms - anchor.at_ms).max().unwrap_or(0)));
        }
        match ends[..] {
            [only] => Ok(only),
            _ => Err(phase.error(
                "the end of this phase is unknown, because a fault in it waits for an event (hint: add `lasts`)",
            )),
        }
    }

    /// Adds the random faults of a phase.
    fn random_faults(&mut self, phase: &Phase, anchor: Anchor, lasts_ms: u64) -> Result<(), TomlError> {
        let Some(asked) = &phase.random else {
            return Ok(());
        };
        let interval = asked.interval.unwrap_or(self.settings.interval);
        let (seed, limit) = (self.random.random(), Duration::from_millis(lasts_ms));
        let chosen = Schedule::random(seed, &asked.specs, interval, limit, self.settings.nodes)
            .map_err(|error| TomlError::new(asked.at, error))?;
        for planned in chosen.faults {
            let at_ms = anchor.at_ms + planned.at_ms;
            let planned = PlannedFault { at_ms, after: anchor.after, until_ms: phase.until_ms, ..planned };
            self.push(planned, asked.at)?;
        }
        Ok(())
    }

    /// Adds one or more faults that begin at the same time.
    fn entry(
        &mut self,
        entry: &FaultEntry,
        from: Anchor,
        until_ms: Option<u64>,
    ) -> Result<Anchor, TomlError> {
        let nodes = self.settings.nodes;
        if let Some(NodeNumber(number)) = entry.when.as_ref().and_then(|trigger| trigger.node)
            && number > nodes
        {
            let message = format!("there is no node `n{number}` (hint: the cluster has {nodes} nodes)");
            return Err(TomlError::new(entry.when_at, message));
        }
        let from = from.later(entry.at_ms);
        let until_ms = [entry.until_ms, until_ms].into_iter().flatten().min();
        for spec in &entry.specs {
            self.add(spec, from, entry.lasts_ms, Some(entry), until_ms)?;
        }
        Ok(match (&entry.when, self.faults.last()) {
            (Some(_), Some(last)) => Anchor { after: Some(last.id), at_ms: 0 },
            _ => from.later(entry.lasts_ms),
        })
    }

    fn add(
        &mut self,
        located: &LocatedSpec,
        Anchor { after, at_ms }: Anchor,
        lasts_ms: u64,
        entry: Option<&FaultEntry>,
        until_ms: Option<u64>,
    ) -> Result<(), TomlError> {
        let LocatedSpec { at, spec, there } = located;
        let nodes = self.settings.nodes;
        spec.check(nodes).map_err(|error| TomlError::new(*at, error))?;
        let mut deck = spec.deck(nodes, &mut self.random);
        let fault = deck.swap_remove(self.random.random_range(0..deck.len()));
        // Also chosen if the entry has a seed, so that a seed for one fault does not change the others.
        let chosen = self.random.random();
        let seed = entry.and_then(|entry| entry.seed).unwrap_or(chosen);
        let when = entry.and_then(|entry| entry.when.clone());
        let lasts_ms = spec.length_ms().map_or(lasts_ms, |length_ms| length_ms.min(lasts_ms));
        let recovery_ms = entry.and_then(|entry| entry.recovery_ms);
        let planned = PlannedFault {
            after,
            when,
            until_ms,
            there: *there,
            recovery_ms,
            ..PlannedFault::at(0, at_ms, lasts_ms, fault, seed)
        };
        self.push(planned, *at)
    }

    fn push(&mut self, planned: PlannedFault, at: usize) -> Result<(), TomlError> {
        // A fault that certainly comes after its latest start is left out.
        if planned.after.is_none() && planned.until_ms.is_some_and(|until_ms| planned.at_ms > until_ms) {
            return Ok(());
        }
        if self.faults.len() == FAULTS_MAX {
            return Err(TomlError::new(at, format!("this schedule has more than {FAULTS_MAX} faults")));
        }
        self.faults.push(PlannedFault { id: self.faults.len() as u64, ..planned });
        self.positions.push(at);
        self.windows = windows(&self.faults);
        Ok(())
    }

    /// The earliest and the latest time of an anchor.
    fn time(&self, anchor: Anchor) -> (u64, u64) {
        let base = anchor.after.map_or((0, 0), |after| self.windows[after as usize].ends_ms);
        (base.0 + anchor.at_ms, base.1 + anchor.at_ms)
    }

    /// The end of the last fault that has a fixed time.
    fn fixed_end_ms(&self) -> u64 {
        let fixed = self.faults.iter().filter(|planned| planned.after.is_none() && planned.when.is_none());
        fixed.map(|planned| planned.at_ms + planned.lasts_ms).max().unwrap_or(0)
    }
}

/// A time as it is written in a schedule.
pub(super) fn span(ms: u64) -> crate::duration::Span {
    crate::duration::Span(Duration::from_millis(ms))
}
