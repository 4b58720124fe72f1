//! Repeats a failure, and leaves out the faults and settings that it does not need.
//!
//! It changes only flags, so the result is a command that works anywhere. `rafture shrink` goes on to single faults.

use std::collections::BTreeSet;

use rafture_checker::verdict::Verdict;
use rafture_nemesis::fault::FaultSpec;
use rafture_reports::campaign::failures::Shrunk;
use rafture_reports::campaign::{Entry, Features, POWER_LOSS};

use super::draw::time;
use super::settings::Settings;
use super::space::{CRASH_IMAGES, Space};
use super::{Explorer, Purpose};
use crate::error::Error;
use crate::run::features;
use crate::run::{FaultList, ListedFault, STORM};
use crate::trials::{Goal, Outcome, REPEATS, Trials};

/// The most trials of smaller runs for one failure.
const TRIALS_MAX: u32 = 12;
/// The most trials of the last run, if it fails only sometimes.
const RATE_TRIALS_MAX: u32 = 7;
/// The length of a trial without faults, if the run has none that fits.
const CALM: &str = "15s";
/// The step that replaces power losses with kills.
const KILLS: &str = "kills";

impl Explorer<'_> {
    /// `None` if no trial had a result before the night was over.
    pub(super) fn shrink(&self, signature: &str, first: &Entry) -> Result<Option<Shrunk>, Error> {
        let mut best = self.space.settings_of(&first.facts.example).without(CRASH_IMAGES);
        let found = first.facts.violations.iter().find(|one| one.signature() == signature);
        // A shorter storm is the beginning of the same schedule, but its waits take another time in each run.
        let needed_s =
            found.and_then(|one| one.time_ns).map(|time_ns| (1.3 * time_ns as f64 / 1e9).ceil() + 2.0);
        if let Some(needed_s) =
            needed_s.filter(|seconds| best.get(STORM).is_some() && *seconds < first.facts.planned_s)
        {
            best.set("time-limit", time(needed_s));
        }
        let mut shrunk = Shrunk {
            example: first.facts.example.clone(),
            command: first.command.clone(),
            ..Shrunk::default()
        };
        let key = self.key(signature, first);
        // The latest trial that has failed is always one of the best settings so far.
        let mut trial = |settings: &Settings| {
            if !self.fits(settings) {
                return Ok(None);
            }
            let made = self.make(settings, Purpose::Trial)?;
            let outcome = match self.triage(&made.stored).verdict() {
                _ if self.keys(&made.stored).contains(&key) => Outcome::Failed,
                Verdict::Valid => Outcome::Passed,
                // Another failure may have ended the run before this one could show.
                _ => Outcome::Futile,
            };
            if outcome == Outcome::Failed {
                (shrunk.example, shrunk.command) =
                    (made.stored.facts.example.clone(), made.stored.command.clone());
            }
            self.end_trial(made).map(|()| Some(outcome))
        };
        let mut of_best = Trials::default();
        of_best.repeat(Goal::Failure(REPEATS), || trial(&best))?;
        // A failure that needed several tries needs as many in a smaller run.
        let (patience, mut trials, mut tried) = (of_best.runs(), 0, BTreeSet::new());
        let mut needs_power_loss = false;
        while of_best.failed > 0 && trials < TRIALS_MAX {
            let mut steps = smaller(&self.space, &best, &first.facts.example.features).into_iter();
            let Some((step, candidate)) = steps.find(|(step, _)| tried.insert(step.clone())) else { break };
            let mut tally = Trials::default();
            // The page proposes `--with power-loss` on the result of this step, so one lucky trial is not enough.
            let patience = if step == KILLS { REPEATS } else { patience };
            tally.repeat(Goal::Failure(patience), || trial(&candidate))?;
            needs_power_loss |= step == KILLS && (tally.failed, tally.tries) == (0, REPEATS);
            trials += tally.runs();
            if tally.failed > 0 {
                (best, of_best) = (candidate, tally);
            }
        }
        // Later nights can call a failure gone only if they know its rate, and that needs several failures.
        of_best.repeat(Goal::Rate(RATE_TRIALS_MAX), || trial(&best))?;
        (shrunk.failed, shrunk.tries) = (of_best.failed, of_best.tries);
        shrunk.needs_power_loss = needs_power_loss && shrunk.failed > 1;
        let texts = best.texts();
        let named = ["workload", "nodes", "faults", "files"]
            .iter()
            .filter_map(|&name| Some(format!("{name}={}", texts.get(name)?)));
        let options = self.space.changed_options(&best).into_iter().map(|(option, _)| option);
        shrunk.needs = named.chain(options).map(|need| format!("`{need}`")).collect();
        Ok((shrunk.tries > 0).then_some(shrunk))
    }
}

/// Runs with less than `run`, the largest steps first. Each has the name of its step. The failure came with the faults in `seen`.
fn smaller(space: &Space, run: &Settings, seen: &Features) -> Vec<(String, Settings)> {
    let (faults, options) = (run.faults(), space.changed_options(run));
    let (situations, kinds) = run.situations_and_faults();
    let mut all = Vec::new();
    let mut add =
        |step: &str, settings: Settings| all.extend((settings != *run).then(|| (step.to_owned(), settings)));
    let with_lists = |situations: &[ListedFault], kinds: &[ListedFault]| {
        run.clone().with_faults([situations, kinds].concat().into_iter().collect())
    };
    let is_sequence = run.faults.as_ref().and_then(FaultList::length_ms).is_some();
    // The time limit of a sequence with waits is many times its length.
    let calm = if is_sequence { run.clone().with("time-limit", CALM) } else { run.clone() };
    add("faults", calm.without("files").without(STORM).with_faults(FaultList::none()));
    let used =
        Vec::from_iter(kinds.iter().filter(|one| is_sequence || seen.has(one.spec.kind.name)).cloned());
    add("situations", with_lists(&[], &used));
    add("unused", with_lists(&situations, &used));
    // A situation repeats until the time limit, so it also gets more attempts in a shorter list.
    for half in situations.chunks(situations.len().div_ceil(2).max(1)) {
        add(&FaultList::from_iter(half.to_vec()).to_string(), with_lists(half, &kinds));
    }
    for half in kinds.chunks(kinds.len().div_ceil(2).max(1)).filter(|_| situations.is_empty() && !is_sequence)
    {
        add(&format!("only {}", FaultList::from_iter(half.to_vec())), with_lists(&[], half));
    }
    // Fewer nodes make each further trial cheaper.
    let nodes = run.nodes.unwrap_or(1);
    for fewer in [3, 1].into_iter().filter(|fewer| *fewer < nodes && space.sizes.contains(fewer)) {
        add(&format!("nodes={fewer}"), run.clone().with_nodes(fewer));
    }
    let workloads = Vec::from_iter(run.get("workload").unwrap_or_default().split(','));
    for half in workloads.chunks(workloads.len().div_ceil(2)).map(|half| half.join(",")) {
        add(&half, run.clone().with("workload", &half));
    }
    add("options", space.with_plain_options(run.clone()));
    for fault in kinds.iter().filter(|one| faults.len() > 1 && !one.spec.steers()) {
        let others = faults
            .iter()
            .filter(|other| {
                *other != fault
                    && !(other.spec.steers() && other.time_ms.is_some() && other.time_ms == fault.time_ms)
            })
            .cloned();
        add(&fault.to_string(), run.clone().with_faults(others.collect()));
    }
    if faults.iter().any(|fault| as_kill(fault) != *fault) {
        add(KILLS, run.clone().with_faults(faults.iter().map(as_kill).collect()));
    }
    for (option, plain) in options.iter().filter(|_| options.len() > 1) {
        add(option, run.clone().with("option", plain));
    }
    all
}

/// The same fault without its loss of data, if it has one.
fn as_kill(fault: &ListedFault) -> ListedFault {
    let FaultSpec { kind, shape, .. } = match features::of_fault(fault.spec).contains(&POWER_LOSS.into()) {
        true if fault.spec.is("crash-point") => features::killing_crash_point(),
        true => FaultSpec::recorded("kill"),
        false => fault.spec,
    };
    ListedFault { spec: FaultSpec { kind, shape, ..fault.spec }, ..fault.clone() }
}
