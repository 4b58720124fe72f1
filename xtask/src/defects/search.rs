//! One search for one planted bug, and its result. The search only passes the bug on to the nodes.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use nix::time::{ClockId, clock_gettime};
use rafture::error::Error;
use rafture::for_xtask::Search;
use rafture_adaptor::host::Host;
use rafture_checker::verdict::Verdict;
use rafture_nemesis::duration::Span;
use rafture_nemesis::schedule::PlannedFault;
use rafture_node::rules::{Defect, Rules};
use rafture_reports::Results;
use rafture_reports::results::StoredCheck;
use rafture_reports::results::violations::Violation;
use rafture_reports::store::UtcTime;
use rafture_simulated_node::adaptor::{BuiltIn, SELF_CHECKS};
use rafture_simulator::{ProtocolError, Subject};
use rafture_world::{Plan, Problem, Strategy, shrink};
use serde::{Deserialize, Serialize};

use super::outside;
use crate::world;

/// The searches of one bug begin this far apart, so that they share no seed.
const SEEDS_APART: u64 = 1_000_000;
/// Most runs that shrink the schedule of a finding.
const SHRINK_RUNS: usize = 60;
/// The same for the runs of an adaptor, which are much shorter.
const LIBRARY_SHRINK_RUNS: usize = 500;
/// What the clients of a real cluster do. Lists show lost writes that registers hide, sessions repeat writes, and queues remove what was
/// written.
const WORKLOADS: &str = "cas-register,append,sessions,queue";
/// The longest run with real processes. It has time for all default faults.
const RUN_MAX: Duration = Duration::from_secs(120);
/// With less of the budget left, no further run begins.
const RUN_MIN: Duration = Duration::from_secs(10);
/// Operations per second of an exact run. A closed loop keeps the emulated processor busy, and one run then takes very long.
const EXACT_RATE: f64 = 100.0;
/// Long enough to see a node that never catches up.
const RECOVERY_TIME: Duration = Duration::from_secs(6);

/// Where and how a search runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(super) enum Method {
    /// From outside, as for any server: with a status, without traces and self-checks
    Outside,
    /// From outside, with only a client and a command
    Bare,
    /// Simulation as for any library: with the general checks alone
    General,
    /// Simulation, coverage-guided
    Sim,
    /// Simulation with plain seeds
    Plain,
    /// Real processes
    Real,
    /// Real processes in a VM, with deterministic replay
    Exact,
}

/// What identifies a search.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Task {
    pub(super) id: String,
    pub(super) method: Method,
    pub(super) budget: Span,
    pub(super) seed: u64,
}

/// The result of one search.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Searched {
    #[serde(flatten)]
    pub(super) task: Task,
    pub(super) date: String,
    pub(super) commit: Option<String>,
    /// How much of the budget it used.
    pub(super) seconds: f64,
    /// Successful operations of all its runs.
    pub(super) operations: u64,
    pub(super) runs: u64,
    /// The others found a violation, or proved nothing.
    pub(super) valid_runs: u64,
    pub(super) finding: Option<Found>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Found {
    /// The check that found it first.
    pub(super) oracle: String,
    pub(super) sentence: String,
    /// The faults that are enough to show it. Without shrinking, all that began before the violation.
    pub(super) faults: Vec<String>,
    /// The command that repeats it.
    pub(super) command: String,
}

impl Task {
    /// Its key in the journal. The key is not stored, so its form is free.
    pub(super) fn key(&self) -> String {
        format!("{self:?}")
    }
}

impl Searched {
    /// Searches until a run is invalid, or the budget is used. Runs with real processes go into `store`, and their finding is
    /// shrunk for the time `shrink`.
    pub(super) fn make(
        defect: &Defect,
        task: &Task,
        store: &Path,
        shrink: Option<Span>,
        commit: Option<String>,
    ) -> Result<Searched, Error> {
        let date = UtcTime::from(SystemTime::now()).to_string().chars().take("YYYY-MM-DD".len()).collect();
        let mut search = Searched {
            task: task.clone(),
            date,
            commit,
            seconds: 0.0,
            operations: 0,
            runs: 0,
            valid_runs: 0,
            finding: None,
        };
        match task.method {
            Method::General => {
                search.search_as_library(defect).map_err(|error| Error::Cluster(error.message))?;
            }
            Method::Sim => search.simulate(defect, Strategy::Guided),
            Method::Plain => search.simulate(defect, Strategy::Plain),
            Method::Real | Method::Exact => search.run_processes(search.built_in(defect), store, shrink)?,
            Method::Outside | Method::Bare => {
                search.run_processes(outside::flags(defect, task, store)?, store, shrink)?;
            }
        }
        Ok(search)
    }

    fn simulate(&mut self, defect: &Defect, strategy: Strategy) {
        let began = cpu_time();
        let search = rafture_world::Search::new(self.task.seed * SEEDS_APART, strategy);
        for (plan, outcome) in search.runs(|seed| Plan::of_seed(seed, defect.rules)) {
            self.seconds = (cpu_time() - began).as_secs_f64();
            self.count_run(outcome.acknowledged, outcome.problem.is_none());
            self.finding = outcome.problem.filter(Problem::is_violation).map(|problem| {
                let shrunk = shrink(&plan, &problem, SHRINK_RUNS);
                let faults = shrunk.schedule.faults.iter().map(world::describe).collect();
                let command = world::command_of_seed(&plan) + &defect_flag(defect);
                Found { oracle: problem.check().into(), sentence: problem.to_string(), faults, command }
            });
            if self.finding.is_some() || self.left().is_zero() {
                return;
            }
        }
    }

    /// Searches as `rafture sim` does with one thread, without the self-checks. A warning is no find.
    fn search_as_library(&mut self, defect: &Defect) -> Result<(), ProtocolError> {
        let (began, nodes) = (cpu_time(), &mut Host::new(BuiltIn::new(defect.rules)));
        let mut subject = Subject::of(nodes)?;
        subject.fix_setting(SELF_CHECKS, "false").expect("the node has this setting");
        let mut search = rafture_simulator::Search::new(&subject, self.task.seed);
        while self.finding.is_none() && (self.runs == 0 || !self.left().is_zero()) {
            let case = search.next_case();
            let outcome = rafture_simulator::play(nodes, &subject, &case, false)?;
            self.seconds = (cpu_time() - began).as_secs_f64();
            self.count_run(outcome.acknowledged, outcome.violation.is_none());
            let Some(found) = search.add(case, &outcome) else { continue };
            let mut left = 0..LIBRARY_SHRINK_RUNS;
            let found = rafture_simulator::shrink(nodes, &subject, found, &mut || left.next().is_some())?;
            let (planted, seed, runs) = (defect_flag(defect), self.task.seed, self.runs);
            self.finding = Some(Found {
                oracle: found.violation.check().into(),
                sentence: found.violation.sentence().into(),
                faults: rafture_simulator::play(nodes, &subject, &found.case, true)?.schedule(),
                command: format!(
                    "rafture sim{planted} --option {SELF_CHECKS}=false --seed {seed} --seeds {runs} --jobs 1"
                ),
            });
        }
        Ok(())
    }

    /// The flags of the first run with the built-in node.
    fn built_in(&self, defect: &Defect) -> Vec<String> {
        let mut flags = vec![
            format!("--recovery-time={}", Span(RECOVERY_TIME)),
            format!("--workload={WORKLOADS}"),
            format!("--name=defect-{defect}"),
        ];
        flags.extend((defect.rules != Rules::ALL).then(|| format!("--defect={defect}")));
        if self.task.method == Method::Exact {
            flags.extend(["--exact".into(), format!("--rate={EXACT_RATE}")]);
        }
        flags
    }

    fn run_processes(
        &mut self,
        mut flags: Vec<String>,
        store: &Path,
        shrink: Option<Span>,
    ) -> Result<(), Error> {
        flags.extend([
            format!("--time-limit={}", Span(RUN_MAX)),
            format!("--seed={}", self.task.seed * SEEDS_APART),
            format!("--store={}", store.display()),
            // It finds nothing more. The run only ends sooner.
            "--fail-fast".into(),
        ]);
        let search = Search::parse(&flags)?;
        while self.finding.is_none() && (self.runs == 0 || self.left() >= RUN_MIN) {
            let (results, folder) = search.run_next(self.left())?;
            let operations = results.operations.values().map(|counts| counts.ok).sum();
            self.count_run(operations, results.verdict == Verdict::Valid);
            let Some((seconds, oracle, sentence)) = first_violation(&results) else {
                self.seconds += results.time_limit_s;
                continue;
            };
            self.seconds += seconds;
            let faults = folder.faults()?.into_iter().filter_map(|fault| {
                let at = fault.applied_ns? as f64 / 1e9;
                (at <= seconds).then(|| format!("at {at:.3} s: {}", fault.label))
            });
            let found = self.finding.insert(Found {
                oracle,
                sentence,
                faults: faults.collect(),
                command: results.command,
            });
            if let Some(shrunk) =
                shrink.filter(|_| !found.faults.is_empty()).and_then(|limit| Shrunk::of(folder.path(), limit))
                && shrunk.episodes.len() < found.faults.len()
            {
                found.faults = shrunk.episodes.iter().map(PlannedFault::describe).collect();
                found.command = shrunk.command;
            }
        }
        Ok(())
    }

    fn count_run(&mut self, operations: u64, is_valid: bool) {
        self.operations += operations;
        self.runs += 1;
        self.valid_runs += u64::from(is_valid);
    }

    /// The rest of the budget.
    fn left(&self) -> Duration {
        self.task.budget.0.saturating_sub(Duration::from_millis((self.seconds * 1e3) as u64))
    }
}

/// The result of `rafture shrink --json`.
#[derive(Deserialize)]
struct Shrunk {
    episodes: Vec<PlannedFault>,
    command: String,
}

impl Shrunk {
    /// Shrinks the schedule of a run; `None` if its failure does not come again. It needs a process of its own for its namespaces.
    fn of(run: &Path, limit: Span) -> Option<Shrunk> {
        let mut shrink = Command::new(std::env::current_exe().ok()?);
        let ended =
            shrink.args(["shrink", "--json", "--time-limit", &limit.to_string()]).arg(run).output().ok()?;
        let shrunk = serde_json::from_slice(&ended.stdout);
        shrunk
            .inspect_err(|_| {
                tracing::warn!("cannot shrink the schedule (hint: rafture shrink {})", run.display());
            })
            .ok()
    }
}

/// The flag that plants the bug, to append to a command. The correct node needs none.
fn defect_flag(defect: &Defect) -> String {
    if defect.rules == Rules::ALL { String::new() } else { format!(" --defect {defect}") }
}

/// The CPU time of this thread.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).expect("every Linux has this clock").into()
}

/// The first violation of a run: seconds since its start, the check that found it, named as in simulation, and its sentence. A violation
/// without a time counts at the end of the run.
fn first_violation(results: &Results) -> Option<(f64, String, String)> {
    let end = results.time_limit_s.min(results.seconds);
    let of_node = |checker: &str, rule: &Violation| {
        let seconds = rule.time_ns.unwrap_or(0) as f64 / 1e9;
        let (seconds, oracle) = match &*rule.name {
            _ if checker != "raft-invariants" => (seconds, checker),
            "self-check" => (seconds, "steps"),
            "progress" => (seconds, "liveness"),
            "final-logs" => (end, "final logs"),
            _ => (seconds, "invariants"),
        };
        (seconds, oracle.to_owned(), rule.evidence.clone())
    };
    let first = |(name, checker): (&String, &StoredCheck)| {
        checker
            .broken_rules()
            .map(|one| of_node(name, one))
            .min_by(|one, other| one.0.total_cmp(&other.0))
            .unwrap_or_else(|| {
                let seconds = checker.figures.found_at_s.unwrap_or(end);
                let oracle = if name.starts_with("linearizability") { "history" } else { name };
                let sentence = checker
                    .counterexample
                    .clone()
                    .map_or_else(|| checker.sentences().join("; "), |failure| failure.sentence);
                (seconds, oracle.to_owned(), sentence)
            })
    };
    let invalid = results.checkers.iter().filter(|(_, checker)| checker.verdict == Verdict::Invalid);
    invalid.map(first).min_by(|one, other| one.0.total_cmp(&other.0))
}
