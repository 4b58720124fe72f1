//! The canary: a fault that takes acknowledged writes from all nodes. No system survives it, so it needs no planted code.
//! If such a run is valid, the data is elsewhere, or the clients do not read it.
//!
//! Any kind of node may have the data, so the fault hits all kinds. But a cluster may not come back if its controllers have lost their
//! data too. If such a run cannot tell, the next tries hit only the kind whose groups have the keys.
//!
//! The checker of an own workload may promise nothing about lost data. Then it must reject a changed result instead.

use std::collections::{BTreeSet, VecDeque};

use rafture_checker::verdict::Verdict;
use rafture_nemesis::disk;
use rafture_nemesis::fault::FaultSpec;
use rafture_reports::campaign::{Canary, Feature, PlannedCanary};
use rafture_reports::results::violations::{Kind, LOST_OR_STALE, LOST_WRITE, STALE_READ, Violation};
use rafture_workloads::systems;
use rafture_workloads::systems::described::groups::Outline;

use super::draw::time;
use super::settings::Settings;
use super::{Explorer, Made, Purpose};
use crate::batch::triage::{accepting_line, lines_for, set_violations};
use crate::command_line::quoted;
use crate::error::Error;
use crate::own_checker::OwnChecker;
use crate::run::history::read_values;
use crate::run::{FaultList, KEEP_GOING, ListedFault};

/// Each with what it does. They take turns. An empty cluster shows its loss most surely, but may lack the tables that its first start has
/// made, and then its run waits for a minute in vain.
const FAULTS: [(&str, &str); 2] =
    [("rollback@all", "removes the latest writes from"), ("amnesia@all", "erases the data of")];
/// The name of the canary that changes results.
const CHANGED: &str = "changed result";
const TRIES: usize = 3;
/// The load of a try lasts this long, and the time of a restart.
const LOAD_S: f64 = 4.0;
/// A client process gets this long for its first writes.
const FIRST_WRITES_MS: u64 = 15_000;

/// One of the [`FAULTS`], for all nodes or for those of one kind.
struct Loss {
    fault: &'static str,
    effect: &'static str,
    kind: Option<String>,
}

/// Why the canary has given no answer.
pub(super) enum NoAnswer {
    /// The machine or the system allows none of its faults.
    Impossible(String),
    /// Its run could not tell.
    Failed(String),
}

/// The canary of a night that draws its runs.
pub(in crate::batch::campaign) fn own_canary() -> PlannedCanary {
    PlannedCanary::new(&[FAULTS[0].0, FAULTS[1].0, CHANGED])
}

impl Explorer<'_> {
    pub(super) fn needs_own_canary(&self) -> bool {
        !self.night.campaign.is_canary_off && !self.night.has_answer(&own_canary())
    }

    /// Returns the line for the user.
    pub(super) fn find_own_canary(&self) -> Result<String, Error> {
        let mut faults = match self.canary_faults() {
            Ok(faults) => faults,
            Err(why) => {
                self.state().canary_obstacle = Some(NoAnswer::Impossible(why));
                VecDeque::new()
            }
        };
        // One run that cannot tell is replaced.
        let runs = (1..=TRIES + 1).filter_map(|number| self.run_canary(&mut faults, number).transpose());
        self.night.try_canary(TRIES, runs)
    }

    /// Those that are possible, or why none is.
    fn canary_faults(&self) -> Result<VecDeque<Loss>, String> {
        if let Some(missing) = disk::missing_requirement() {
            return Err(format!("it needs faults of disks: {missing}"));
        }
        let refusal = |fault: &str| self.space.plan(&self.canary_run(fault)).err();
        let all = FAULTS.into_iter().map(|(fault, effect)| Loss { fault, effect, kind: None });
        let possible = VecDeque::from_iter(all.filter(|loss| refusal(loss.fault).is_none()));
        refusal(FAULTS[0].0).filter(|_| possible.is_empty()).map_or(Ok(possible), |why| Err(why.to_string()))
    }

    fn canary_run(&self, fault: &str) -> Settings {
        // The load must go on after the restart, or nobody reads what is lost.
        let limit = time(LOAD_S + self.state().measured.restart_s());
        self.light()
            .with("time-limit", limit)
            .with("interval", "1s")
            .with(KEEP_GOING, true)
            .with("faults", fault)
    }

    /// The first try has its fault only once in a quick system, because the undoing of each takes seconds.
    /// `None` if a client process may not have written anything by then.
    fn brief_run(&self, fault: &str) -> Option<Settings> {
        let limit = time(LOAD_S - 1.0 + self.state().measured.restart_s());
        let once = ListedFault::during(FaultSpec::recorded(fault), 500..2000);
        let run = self.canary_run(fault).with_faults(FaultList::from_iter([once])).with("time-limit", limit);
        (self.space.system.profile().client_command.is_empty() && self.space.plan(&run).is_ok())
            .then_some(run)
    }

    /// A try whose fault waits for the first writes of a client process. After a slow restart, the next fault would come before them too.
    /// `None` if the usual try is enough.
    fn patient_run(&self, fault: &str, number: usize) -> Option<Settings> {
        let restart_s = self.state().measured.restart_s();
        let steps = [
            ListedFault::during(FaultSpec::recorded("wait:writes=10ops"), 0..FIRST_WRITES_MS),
            ListedFault::during(FaultSpec::recorded(fault), FIRST_WRITES_MS..FIRST_WRITES_MS + 2000),
        ];
        let limit = time(FIRST_WRITES_MS as f64 / 1e3 + LOAD_S + restart_s);
        let run = self.canary_run(fault).with_faults(FaultList::from_iter(steps)).with("time-limit", limit);
        let is_needed =
            !self.space.system.profile().client_command.is_empty() && (number > 1 || restart_s > LOAD_S);
        (is_needed && self.space.plan(&run).is_ok()).then_some(run)
    }

    /// A run waits for a lost write until `--serve-within`, and the canary always has one. `None` for the usual limit.
    fn short_wait_s(&self) -> Option<f64> {
        let (state, usual) = (self.state(), &self.space.usual);
        let is_open = usual.serve_within.is_none() && !self.space.is_given("serve-within");
        let wait_s = 1.0 + 2.0 * state.measured.restart_s();
        // The short limit may be why an earlier try could not tell.
        (is_open && state.canary_obstacle.is_none() && wait_s < usual.longest_outage().as_secs_f64())
            .then_some(wait_s)
    }

    /// Tries the first of these faults. `None` if the run cannot tell.
    fn run_canary(&self, faults: &mut VecDeque<Loss>, number: usize) -> Result<Option<Canary>, Error> {
        let Some(loss) = faults.pop_front().filter(|_| !self.is_over()) else {
            return Ok(None);
        };
        let (fault, nodes) = &match &loss.kind {
            Some(kind) => (format!("{}:{kind}", loss.fault), format!("all nodes of the kind {kind}")),
            None => (loss.fault.into(), "all nodes".into()),
        };
        let run = self.brief_run(fault).filter(|_| number == 1).or_else(|| self.patient_run(fault, number));
        let run = run.unwrap_or_else(|| self.canary_run(fault));
        let (mut settings, wait_s) = (run.with_seed(self.seed(number)), self.short_wait_s());
        wait_s.into_iter().for_each(|wait_s| settings.set("serve-within", time(wait_s)));
        let mut made = self.make(&settings, Purpose::Canary)?;
        let (verdict, entry) = (self.triage(&made.stored).verdict(), made.stored.clone());
        let reason =
            made.stored.facts.proof.as_ref().and_then(|proof| Some(proof.reason()?.sentence.clone()));
        let signatures = self.judge_canary(&mut made, wait_s.is_some())?;
        let is_found = !signatures.is_empty();
        let changed = if verdict == Verdict::Valid { self.change_results(&made)? } else { None };
        self.end_trial(made)?;
        if changed.is_some() {
            faults.clear();
            return Ok(changed);
        }
        if !is_found && verdict != Verdict::Valid {
            let why = reason.filter(|_| verdict != Verdict::Invalid).unwrap_or(entry.sentence);
            self.state().canary_obstacle =
                Some(NoAnswer::Failed(format!("the run with `{fault}` could not tell: {why}")));
            let kind = Outline::of(&*self.space.system, self.space.plain_size()).data_kind;
            if loss.kind.is_none() && kind.is_some() {
                faults.push_front(loss);
                faults.iter_mut().for_each(|loss| loss.kind.clone_from(&kind));
            } else if loss.fault == FAULTS[0].0 {
                // A rollback can fail by chance, so it gets another try.
                faults.push_back(loss);
            }
            return Ok(None);
        }
        let sentence =
            format!("This fault {} {nodes}, so a working set-up must report a lost write.", loss.effect);
        // That kind may not have the data after all.
        faults.iter_mut().for_each(|loss| loss.kind = None);
        faults.push_back(Loss { kind: None, ..loss });
        Ok(Some(Canary {
            defect: fault.clone(),
            is_found,
            tries: 1,
            sentence,
            command: entry.command,
            signatures,
        }))
    }

    /// Tests the checker of an own workload with the history of a valid run. `None` if it could have seen lost data.
    fn change_results(&self, made: &Made) -> Result<Option<Canary>, Error> {
        let names = made.results.as_ref().map_or("", |results| &results.workload);
        let workloads = systems::workloads(&*self.space.system, names).unwrap_or_default();
        let ([workload], Some(folder)) = (&workloads[..], self.folder(&made.stored)?) else {
            return Ok(None);
        };
        let (Some(own), Ok(history)) =
            (workload.as_own(), read_values(&folder.path().join("history.jsonl"), None, true))
        else {
            return Ok(None);
        };
        let checker = OwnChecker::start(own, self.space.usual.check_time_limit.0)?;
        let sentence = "The checker of this workload cannot see lost data. So it got a history with a changed result, which it must reject.";
        let command = format!("rafture doctor {} --workload {names}", quoted(&self.space.usual.system));
        Ok((!checker.sees_lost_data(&history)).then(|| {
            let is_found = !checker.sight(&history).rejected.is_empty();
            Canary {
                defect: CHANGED.into(),
                is_found,
                tries: 1,
                sentence: sentence.into(),
                command,
                signatures: Vec::new(),
            }
        }))
    }

    /// Returns the signatures by which the run has seen the loss, and leaves it only the violations that are not the canary's doing.
    fn judge_canary(&self, made: &mut Made, has_short_wait: bool) -> Result<Vec<String>, Error> {
        let faults =
            self.folder(&made.stored)?.map(|folder| folder.faults()).transpose()?.unwrap_or_default();
        let fault_ns = faults.iter().map(|fault| fault.planned_ns).filter(|&ns| ns > 0).min();
        let checkers = made.results.iter().flat_map(|results| &results.checkers);
        let found = checkers.flat_map(|(name, checker)| {
            checker.found.iter().cloned().map(|one| Violation { check: name.clone(), ..one })
        });
        let (facts, accepted) = (&made.stored.facts, self.accepted());
        let lines = lines_for(&facts.violations, accepted);
        let is_accepted = |one: &Violation| accepting_line(one, &facts.example.features, &lines).is_some();
        let (signatures, mut own) = sight(found.collect(), fault_ns, is_accepted);
        // The user has not asked for so short a limit.
        own.retain(|one| !(has_short_wait && one.kind == Kind::Liveness));
        set_violations(&mut made.stored, own);
        // A later run of this example would have the violations after the fault, too.
        let example = &mut made.stored.facts.example;
        example
            .flags
            .iter_mut()
            .filter(|(name, _)| name == "faults")
            .for_each(|(_, list)| *list = "none".into());
        example.features.retain(Feature::is_setting);
        Ok(signatures)
    }
}

/// The signatures of those violations that show a loss, and the violations that count like the violations of any run. After the fault, the system guarantees nothing.
fn sight(
    found: Vec<Violation>,
    fault_ns: Option<u64>,
    is_accepted: impl Fn(&Violation) -> bool,
) -> (Vec<String>, Vec<Violation>) {
    let is_early = |one: &Violation| fault_ns.is_none() || one.time_ns.is_some() && one.time_ns < fault_ns;
    let (early, late): (Vec<_>, Vec<_>) = found.into_iter().partition(is_early);
    let (mut early, late) = (Violation::distinct(early), Violation::distinct(late));
    let lost = early.iter().chain(&late).filter(|one| is_named(one, LOST_WRITE));
    // Some workloads show a loss in another way, such as an id that comes twice. That is enough if it would make a night invalid.
    let is_other_loss = |one: &Violation| {
        one.kind == Kind::History
            && !is_named(one, STALE_READ)
            && !is_accepted(one)
            && early.iter().all(|other| other.signature() != one.signature())
    };
    let losses = lost.chain(late.iter().filter(|one| is_other_loss(one)));
    let signatures =
        BTreeSet::from_iter(losses.map(rafture_reports::results::violations::Violation::signature));
    // Only the end of a run decides that a write is lost. So the fault may have taken one that was merely late before.
    early.retain(|one| fault_ns.is_none() || !is_named(one, LOST_WRITE) && !is_named(one, LOST_OR_STALE));
    (signatures.into_iter().collect(), early)
}

fn is_named(found: &Violation, anomaly: &str) -> bool {
    found.signature() == Violation::new(Kind::History, anomaly, "").signature()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_canary_is_found_beside_other_failures_and_its_own_loss_is_no_failure() {
        // The fault comes at 5. Stale reads and phantom reads are accepted.
        for (violations, is_found, own) in [
            (&[("stale read", 1), ("lost write", 7)][..], true, &["history/stale-read"][..]),
            (&[("lost update", 1), ("lost write", 7)], true, &["history/lost-update"]),
            (&[("lost write", 4)], true, &[]),
            (&[("duplicated id", 7)], true, &[]),
            (&[("duplicated id", 1)], false, &["history/duplicated-id"]),
            (&[("stale read", 7), ("phantom read", 7)], false, &[]),
            (&[], false, &[]),
        ] {
            let found = violations
                .iter()
                .map(|(name, at)| Violation::new(Kind::History, name, "").at(None, Some(*at)));
            let seen = sight(found.collect(), Some(5), |one| one.signature().ends_with("-read"));
            let signatures = Vec::from_iter(seen.1.iter().map(Violation::signature));
            let signatures = Vec::from_iter(signatures.iter().map(String::as_str));
            assert_eq!((!seen.0.is_empty(), &signatures[..]), (is_found, own), "{violations:?}");
        }
        let without_fault = sight(vec![Violation::new(Kind::History, "lost write", "")], None, |_| false);
        assert!(!without_fault.0.is_empty() && is_named(&without_fault.1[0], LOST_WRITE));
    }
}
