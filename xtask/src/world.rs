//! `cargo xtask world`: the built-in node in its own simulated world, seed after seed. The crate `rafture-world` is that world.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use rafture::error::Error;
use rafture::for_xtask::{Played, ScenarioResults, for_each, list_scenarios, processors, require};
use rafture_checker::verdict::Verdict;
use rafture_nemesis::duration::{Range, Span, time_limit};
use rafture_nemesis::fault::{self, FaultSpec};
use rafture_nemesis::schedule::PlannedFault;
use rafture_node::rules::{Defect, Rules};
use rafture_workloads::{systems, workload};
use rafture_world::guide::Variation;
use rafture_world::{Outcome, Plan, PlanOptions, Problem, Search, Strategy, run, scenario, shrink};
use serde_json::json;

/// Runs without `--seeds`.
const RUNS: u64 = 100;
/// Most runs to shrink the schedule of a failed seed.
const SHRINK_RUNS: usize = 300;
/// Lines of the trace that are printed without `--trace`.
const TRACE_LINES: usize = 40;
/// The flags that mean nothing for a scenario, which brings its own cluster and faults.
const FOR_SEARCHES: [&str; 12] = [
    "seeds",
    "first",
    "nodes",
    "faults",
    "vary",
    "plain",
    "time_limit",
    "workload",
    "interval",
    "election_timeout",
    "heartbeat",
    "jobs",
];

/// Simulate the built-in node in its own world, with the workloads and faults of real runs
#[derive(Debug, Args)]
pub(crate) struct WorldArguments {
    /// Number of runs [default: 100]
    #[arg(long, value_name = "COUNT")]
    seeds: Option<u64>,
    /// The first seed
    #[arg(long, default_value_t = 1, conflicts_with = "seed", value_name = "SEED")]
    first: u64,
    /// Simulate only this seed
    #[arg(long)]
    seed: Option<u64>,
    /// Number of initial members [default: the seed decides]
    #[arg(long)]
    nodes: Option<usize>,
    /// Faults, like `rafture run --faults`, or `all` [default: the seed decides]
    #[arg(long)]
    faults: Option<String>,
    /// Planted bug to switch on (see `rafture defects`)
    #[arg(long, value_name = "ID")]
    defect: Option<Defect>,
    /// Repeat a mutation of --seed; a failed search prints the value
    #[arg(long, requires = "seed", value_delimiter = ',', value_name = "MS/FAULT/SEED")]
    vary: Vec<Variation>,
    /// Simulate whole seeds only, without coverage-guided mutations; implied by --faults, --interval and --time-limit
    #[arg(long)]
    plain: bool,
    /// How long faults are injected, in virtual time [default: the seed decides]
    #[arg(long, value_name = "DURATION", value_parser = time_limit)]
    time_limit: Option<Span>,
    /// What clients do (see `rafture systems`) [default: the seed decides]
    #[arg(long, value_name = "NAME")]
    workload: Option<String>,
    /// Mean time between faults [default: the seed decides]
    #[arg(long, value_name = "DURATION")]
    interval: Option<Span>,
    /// Range of election timeouts [default: 150ms..300ms]
    #[arg(long, value_name = "RANGE")]
    election_timeout: Option<Range>,
    /// Time between two heartbeats of a leader [default: 50ms]
    #[arg(long, value_name = "DURATION")]
    heartbeat: Option<Span>,
    /// Simulate a scenario by its name, `all`, or print their `list`
    #[arg(long, value_name = "NAME", conflicts_with_all = FOR_SEARCHES)]
    scenario: Option<String>,
    /// Runs at the same time [default: one for each CPU]
    #[arg(long, value_name = "COUNT")]
    jobs: Option<usize>,
    /// Print every event of a --seed or a --scenario
    #[arg(long)]
    trace: bool,
    /// Print one JSON object on one line
    #[arg(long)]
    json: bool,
}

/// Simulates seeds until one fails, or a scenario.
pub(crate) fn world(arguments: &WorldArguments) -> Result<Verdict, Error> {
    require(arguments.seeds != Some(0), "`--seeds` must be at least 1 (hint: --seeds 100)")?;
    require(
        arguments.seed.is_none() || arguments.seeds.is_none(),
        "`--seed` is one run, so it cannot be used with `--seeds` (hint: `--first` sets the first of several seeds)",
    )?;
    if let Some(name) = &arguments.scenario {
        return run_scenarios(name, arguments);
    }
    arguments.check()?;
    let faults = arguments.faults()?;
    let count = if arguments.seed.is_some() { 1 } else { arguments.seeds.unwrap_or(RUNS) };
    // Faults that do not fit one seed do not fit any.
    let first = arguments.plan(arguments.seed.unwrap_or(arguments.first), faults.clone())?;
    let plan = |seed| arguments.plan(seed, faults.clone()).expect("the first seed had the same options");
    let began = Instant::now();
    let (mut search, mut totals) = (Search::new(first.seed, arguments.strategy()), Totals::default());
    while totals.seeds < count && totals.failure.is_none() {
        let round = search.next_round(count - totals.seeds, plan);
        for (outcome, plan) in
            run_all(&round, arguments.jobs.unwrap_or_else(processors))?.into_iter().zip(round)
        {
            // Runs after the first failure do not count, so that the result does not depend on `--jobs`.
            if totals.failure.is_none() {
                totals.add(&plan, &outcome);
                search.add(plan, &outcome);
            }
        }
    }
    totals.situations = search.situations();
    Ok(print_results(arguments, &first, &totals, began.elapsed().as_secs_f64()))
}

/// Lists or runs scenarios. This world has more of them than `rafture sim`, and knows the size of its messages.
fn run_scenarios(name: &str, arguments: &WorldArguments) -> Result<Verdict, Error> {
    let all = scenario::all();
    let chosen = match name {
        "list" => {
            return Ok(list_scenarios(
                all.iter().map(|one| [one.name, one.source, one.summary]),
                arguments.json,
            ));
        }
        "all" => all,
        name => vec![scenario::find(name).map_err(Error::Argument)?],
    };
    let mut results = ScenarioResults::default();
    for one in chosen {
        let (name, began) = (one.name, Instant::now());
        let Outcome { problem, messages: (messages, bytes), simulated, trace, .. } =
            scenario::run(&one, arguments.seed.unwrap_or(1), arguments.rules(), arguments.trace);
        let finding = problem.map(|problem| problem.to_string());
        let played = Played { name, began, finding, simulated_s: simulated.as_secs_f64(), messages, trace };
        results.add(played, ("bytes", json!(bytes)), &format!(", {bytes} bytes"));
    }
    Ok(results.print(arguments.json, arguments.trace))
}

/// Returns the outcomes in the order of the plans. No further run starts after a problem.
fn run_all(plans: &[Plan], jobs: usize) -> Result<Vec<Outcome>, Error> {
    let outcomes = vec![OnceLock::new(); plans.len()];
    let has_finding = AtomicBool::new(false);
    let tasks = plans.iter().zip(&outcomes).take_while(|_| !has_finding.load(Ordering::Relaxed));
    for_each(tasks, jobs.min(plans.len()), |(plan, slot)| {
        let outcome = slot.get_or_init(|| run(plan, false));
        has_finding.fetch_or(outcome.problem.is_some(), Ordering::Relaxed);
        Ok(())
    })?;
    Ok(outcomes.into_iter().map_while(OnceLock::into_inner).collect())
}

impl WorldArguments {
    fn rules(&self) -> Rules {
        self.defect.map_or(Rules::ALL, |defect| defect.rules)
    }

    fn check(&self) -> Result<(), Error> {
        let can_trace = !self.trace || self.seed.is_some();
        require(can_trace, "`--trace` needs a single run (hint: --seed 1, or --scenario NAME)")?;
        if let Some(name) = &self.workload {
            let workload = workload::find(name).map_err(Error::Argument)?;
            let node = systems::named("rafture").map_err(Error::Argument)?;
            systems::check_support(&*node, &*workload).map_err(Error::Argument)?;
        }
        let has_nodes = self.nodes.is_none_or(|nodes| (1..=50).contains(&nodes));
        require(has_nodes, "`--nodes` must be 1 to 50 (hint: --nodes 5)")?;
        let has_time = self.time_limit.is_none_or(|limit| !limit.0.is_zero());
        require(has_time, "`--time-limit` must be longer than 0s (hint: --time-limit 60s)")
    }

    /// The faults that the user has chosen, if any.
    fn faults(&self) -> Result<Option<Vec<FaultSpec>>, Error> {
        let faults = match self.faults.as_deref() {
            None => None,
            Some("all") => Some(fault::kinds_of_simulation().map(FaultSpec::of).collect()),
            Some(list) => Some(fault::parse(list).map_err(|error| Error::Argument(error.to_string()))?),
        };
        let mut all = faults.iter().flatten().chain(self.vary.iter().map(|variation| &variation.fault));
        let Some(real) = all.find(|spec| !spec.is_in_simulation()) else { return Ok(faults) };
        Err(Error::Argument(match real.kind.name {
            // The only kind of fault that the world of adaptors has, and this world has not.
            "hold" => {
                format!("`{real}` is not in this world (hint: `rafture sim --faults hold`)")
            }
            _ => format!("`{real}` cannot be simulated (hint: `rafture run --faults {real}`)"),
        }))
    }

    /// Mutations would replace the faults and times that the user has chosen.
    fn strategy(&self) -> Strategy {
        let WorldArguments { plain, interval, time_limit, seed, faults, .. } = self;
        let is_chosen = seed.is_some() || faults.is_some() || interval.is_some() || time_limit.is_some();
        if *plain || is_chosen { Strategy::Plain } else { Strategy::Guided }
    }

    /// The seed decides all that the user has not chosen.
    fn plan(&self, seed: u64, faults: Option<Vec<FaultSpec>>) -> Result<Plan, Error> {
        let drawn = PlanOptions::of_seed(seed, self.rules());
        let nodes = self.nodes.unwrap_or(drawn.nodes);
        let time_limit = self.time_limit.map_or(drawn.time_limit, |limit| limit.0);
        let election_timeout = self.election_timeout.map(|range| (range.low, range.high));
        let options = PlanOptions {
            nodes,
            time_limit,
            faults: faults.unwrap_or_else(|| drawn.faults_for(nodes, time_limit)),
            interval: self.interval.map_or(drawn.interval, |interval| interval.0),
            workload: self.workload.clone().unwrap_or(drawn.workload),
            election_timeout: election_timeout.unwrap_or(drawn.election_timeout),
            heartbeat: self.heartbeat.map_or(drawn.heartbeat, |heartbeat| heartbeat.0),
            rules: drawn.rules,
        };
        require(
            options.heartbeat < options.election_timeout.0 && !options.heartbeat.is_zero(),
            "`--heartbeat` must be shorter than the election timeout (hint: a tenth of it)",
        )?;
        let plan = Plan::new(seed, options).map_err(|error| Error::Argument(error.to_string()))?;
        self.vary.iter().try_fold(plan, |plan, &variation| {
            variation.fault.check(nodes).map_err(|error| Error::Argument(error.to_string()))?;
            Ok(plan.varied(variation))
        })
    }
}

/// Sums over all seeds.
#[derive(Default)]
struct Totals {
    seeds: u64,
    events: u64,
    acknowledged: u64,
    committed: u64,
    simulated: Duration,
    situations: usize,
    /// The first run that failed.
    failure: Option<(Plan, Problem)>,
}

impl Totals {
    fn add(&mut self, plan: &Plan, outcome: &Outcome) {
        self.seeds += 1;
        self.events += outcome.events;
        self.acknowledged += outcome.acknowledged;
        self.committed += outcome.committed;
        self.simulated += outcome.simulated;
        self.failure = outcome.problem.clone().map(|problem| (plan.clone(), problem));
    }
}

fn print_results(arguments: &WorldArguments, first: &Plan, totals: &Totals, seconds: f64) -> Verdict {
    let Totals { seeds, events, acknowledged, committed, simulated, situations, failure } = totals;
    let simulated = simulated.as_secs_f64();
    let speed = simulated / seconds.max(1e-9);
    let verdict = match failure {
        None => Verdict::Valid,
        Some((_, Problem::Vacuous(_))) => Verdict::Vacuous,
        Some(_) => Verdict::Invalid,
    };
    let command = failure.as_ref().map(|(plan, _)| command(arguments, plan));
    let explanation = match failure {
        Some((plan, problem)) => Some(explain(plan, problem, arguments.trace)),
        None => arguments.trace.then(|| (run(first, true), Vec::new())),
    };
    // The shorter schedule may fail at another moment.
    let problem = explanation.as_ref().and_then(|(outcome, _)| outcome.problem.as_ref());
    if arguments.json {
        let object = json!({
            "verdict": verdict,
            "seeds": seeds,
            "simulated_s": simulated,
            "seconds": seconds,
            "speed": speed,
            "events": events,
            "acknowledged": acknowledged,
            "committed": committed,
            "situations": situations,
            "seed": failure.as_ref().map(|(plan, _)| plan.seed),
            "finding": problem.map(ToString::to_string),
            "schedule": explanation.as_ref().map(|(_, schedule)| schedule),
            "trace": explanation.as_ref().map(|(outcome, _)| &outcome.trace),
            "command": command,
        });
        println!("{object}");
        return verdict;
    }
    if let Some((outcome, schedule)) = &explanation {
        outcome.trace.iter().for_each(|line| println!("{line}"));
        if let (Some((Plan { seed, .. }, _)), Some(problem)) = (failure, problem) {
            println!("\nseed {seed}: {problem}");
            println!("faults that are enough to show it: {}", if schedule.is_empty() { "none" } else { "" });
            schedule.iter().for_each(|line| println!("  {line}"));
        }
        println!();
    }
    println!(
        "{verdict}: {seeds} runs, {:.1} simulated hours in {seconds:.1} s ({speed:.0} times real time), \
         {events} events, {acknowledged} operations, {committed} entries, {situations} abstract states",
        simulated / 3600.0,
    );
    if let Some(command) = command {
        println!("repeat: {command}");
    }
    verdict
}

/// A run with few faults that fails in the same way, with its trace, and these faults.
fn explain(plan: &Plan, problem: &Problem, keeps_whole_trace: bool) -> (Outcome, Vec<String>) {
    let seed = plan.seed;
    tracing::info!("seed {seed}: {problem}; shrinking its schedule");
    let short = shrink(plan, problem, SHRINK_RUNS);
    let mut outcome = run(&short, true);
    let trace = &mut outcome.trace;
    if !keeps_whole_trace && trace.len() > TRACE_LINES {
        trace.drain(..trace.len() - TRACE_LINES);
        trace.insert(0, format!("… the last {TRACE_LINES} lines (hint: --trace prints all)"));
    }
    (outcome, short.schedule.faults.iter().map(describe).collect())
}

/// A fault with its time.
pub(crate) fn describe(planned: &PlannedFault) -> String {
    let shape = planned.fault.shape.map(|shape| format!(":{shape}")).unwrap_or_default();
    let (kind, target) = (planned.fault.kind, planned.fault.target);
    let seconds = |ms: u64| ms as f64 / 1e3;
    let (from, duration) = (seconds(planned.at_ms), seconds(planned.lasts_ms));
    format!("at {from:.3} s for {duration:.3} s: {kind}{shape}@{target}")
}

/// The command that repeats a run whose options the seed has decided.
pub(crate) fn command_of_seed(plan: &Plan) -> String {
    let variations: Vec<String> = plan.variations.iter().map(Variation::to_string).collect();
    match variations.is_empty() {
        true => format!("cargo xtask world --seed {}", plan.seed),
        false => format!("cargo xtask world --seed {} --vary {}", plan.seed, variations.join(",")),
    }
}

/// The command that repeats a run.
fn command(arguments: &WorldArguments, plan: &Plan) -> String {
    let WorldArguments { workload, election_timeout, heartbeat, nodes, faults, defect, .. } = arguments;
    let mut command = command_of_seed(plan);
    let mut add = |flag: &str, value: Option<String>| {
        command.extend(value.map(|value| format!(" --{flag} {value}")));
    };
    add("time-limit", arguments.time_limit.map(|limit| limit.to_string()));
    add("interval", arguments.interval.map(|interval| interval.to_string()));
    add("nodes", nodes.map(|nodes| nodes.to_string()));
    add("faults", faults.clone());
    add("workload", workload.clone());
    add("election-timeout", election_timeout.map(|range| range.to_string()));
    add("heartbeat", heartbeat.map(|heartbeat| heartbeat.to_string()));
    add("defect", defect.map(|defect| defect.to_string()));
    command
}
