//! `rafture sim`: the built-in node in deterministic simulation, seed after seed. With `--adaptor`, [`crate::adaptor`] takes over.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_nemesis::fault::{self, FaultSpec};
use rafture_nemesis::schedule::PlannedFault;
use rafture_nemesis::schedule::guide::Variation;
use rafture_node::rules::{Defect, Rules};
use rafture_sim::scenario::{self, Scenario};
use rafture_sim::{Finding, Outcome, Plan, PlanOptions, Search, Strategy, run, shrink};
use rafture_workloads::{systems, workload};
use serde_json::json;

use crate::adaptor::{self, AdaptorArguments};
use crate::command_line::as_started;
use crate::duration::{Range, Span, time_limit};
use crate::error::{Error, require};

/// Runs without `--seeds`.
const RUNS: u64 = 100;
/// Most runs to shrink the schedule of a failed seed.
const SHRINK_RUNS: usize = 300;
/// Lines of the trace that are printed without `--trace`.
const TRACE_LINES: usize = 40;

/// Simulate the built-in node, or any library with --adaptor, on virtual time: thousands of runs in a minute
#[derive(Debug, Args)]
pub struct SimArguments {
    /// Number of runs: new seeds, and variations of those that reached rare situations [default: 100; with --adaptor, as many as --budget allows]
    #[arg(long, value_name = "COUNT")]
    seeds: Option<u64>,
    /// The first seed
    #[arg(long, default_value_t = 1, conflicts_with = "seed", value_name = "SEED")]
    first: u64,
    /// Simulate only this seed; with --adaptor, the seed of the search
    #[arg(long)]
    seed: Option<u64>,
    /// Repeat a variation of that seed; a failed search prints the value
    #[arg(long, requires = "seed", value_delimiter = ',', value_name = "MS/FAULT/SEED")]
    vary: Vec<Variation>,
    /// Simulate whole seeds only, without variations; implied by --faults, --interval and --time-limit
    #[arg(long)]
    plain: bool,
    /// Number of nodes at the start [default: the seed decides]
    #[arg(long)]
    nodes: Option<usize>,
    /// How long faults are injected, in virtual time [default: the seed decides]
    #[arg(long, value_name = "DURATION", value_parser = time_limit)]
    time_limit: Option<Span>,
    /// What clients do (see `rafture systems`) [default: the seed decides]
    #[arg(long, value_name = "NAME")]
    workload: Option<String>,
    /// Faults, like `run --faults`, or `all`; with --adaptor, only their kinds [default: the seed decides]
    #[arg(long)]
    faults: Option<String>,
    /// Mean time between faults [default: the seed decides]
    #[arg(long, value_name = "DURATION")]
    interval: Option<Span>,
    /// Range of election timeouts [default: 150ms..300ms]
    #[arg(long, value_name = "RANGE")]
    election_timeout: Option<Range>,
    /// Time between two heartbeats of a leader [default: 50ms]
    #[arg(long, value_name = "DURATION")]
    heartbeat: Option<Span>,
    /// Planted bug to switch on (see `rafture defects`)
    #[arg(long, value_name = "ID")]
    defect: Option<Defect>,
    /// Simulate a scenario by its name, `all`, or print their `list`
    #[arg(long, conflicts_with_all = ["seeds", "vary", "plain"], value_name = "NAME")]
    scenario: Option<String>,
    /// Runs at the same time [default: one for each processor]
    #[arg(long, value_name = "COUNT")]
    threads: Option<usize>,
    /// Print every event of a --seed, a --case or a --scenario
    #[arg(long)]
    trace: bool,
    /// Print one JSON object on one line; with --adaptor, one for each finding
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    adaptor: AdaptorArguments,
}

impl SimArguments {
    fn shared(&self) -> adaptor::Shared<'_> {
        adaptor::Shared {
            runs: self.seeds,
            seed: self.seed.unwrap_or(self.first),
            nodes: self.nodes,
            faults: self.faults.as_deref(),
            defect: self.defect,
            scenario: self.scenario.as_deref(),
            threads: self.threads,
            plain: self.plain,
            trace: self.trace,
            json: self.json,
        }
    }
}

/// Simulates seeds until one fails, or a scenario.
pub(crate) fn sim(arguments: &SimArguments) -> Result<Verdict, Error> {
    if arguments.adaptor.is_given() {
        return adaptor::simulate(&arguments.adaptor, &arguments.shared());
    }
    require(
        arguments.seed.is_none() || arguments.seeds.is_none(),
        "`--seed` is one run, so it cannot be used with `--seeds` (hint: `--first` sets the first of several seeds)",
    )?;
    if let Some(name) = &arguments.scenario {
        return simulate_scenarios(name, arguments);
    }
    require(
        !arguments.trace || arguments.seed.is_some(),
        "`--trace` needs a single run (hint: --seed 1, or --scenario NAME)",
    )?;
    let choice = Choice::new(arguments)?;
    let (first, count) =
        arguments.seed.map_or((arguments.first, arguments.seeds.unwrap_or(RUNS)), |seed| (seed, 1));
    // Faults that do not fit one seed do not fit any.
    choice.plan(first)?;
    let began = Instant::now();
    let (mut search, mut totals) = (Search::new(first, choice.strategy()), Totals::default());
    while totals.seeds < count && totals.failure.is_none() {
        let round = search.next_round(count - totals.seeds, |seed| plan(&choice, seed));
        for (outcome, plan) in run_all(&round, arguments.threads).into_iter().zip(round) {
            totals.add(&plan, &outcome);
            search.add(plan, &outcome);
        }
    }
    totals.situations = search.situations();
    Ok(print_results(arguments, &choice, &totals, began.elapsed().as_secs_f64()))
}

/// Runs plans on this many threads, or on all processors. Returns their outcomes in order, up to the first one with a finding.
fn run_all(plans: &[Plan], threads: Option<usize>) -> Vec<Outcome> {
    let outcomes: Vec<OnceLock<Outcome>> = plans.iter().map(|_| OnceLock::new()).collect();
    let (next, end) = (AtomicUsize::new(0), AtomicUsize::new(plans.len()));
    let work = || loop {
        let number = next.fetch_add(1, Ordering::Relaxed);
        if number >= end.load(Ordering::Relaxed) {
            return;
        }
        if outcomes[number].get_or_init(|| run(&plans[number], false)).finding.is_some() {
            end.fetch_min(number + 1, Ordering::Relaxed);
        }
    };
    let processors = || std::thread::available_parallelism().map_or(1, usize::from);
    let threads = threads.unwrap_or_else(processors).clamp(1, plans.len().max(1));
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    outcomes.into_iter().take(end.into_inner()).filter_map(OnceLock::into_inner).collect()
}

fn plan(choice: &Choice<'_>, seed: u64) -> Plan {
    choice.plan(seed).expect("the options were checked with another seed")
}

/// Lists or simulates prepared scenarios.
fn simulate_scenarios(name: &str, arguments: &SimArguments) -> Result<Verdict, Error> {
    let chosen = match name {
        "list" => {
            for Scenario { name, source, summary, .. } in scenario::all() {
                println!("{name:<28} {source}\n{:<28} {summary}", "");
            }
            return Ok(Verdict::Valid);
        }
        "all" => scenario::all(),
        name => vec![scenario::find(name).map_err(Error::Argument)?],
    };
    let (mut verdicts, mut objects) = (Vec::new(), Vec::new());
    for scenario in chosen {
        let began = Instant::now();
        let rules = arguments.defect.map_or(Rules::ALL, |defect| defect.rules);
        let outcome = scenario::run(&scenario, arguments.seed.unwrap_or(1), rules, arguments.trace);
        let seconds = began.elapsed().as_secs_f64();
        let (messages, bytes) = outcome.messages;
        let simulated = outcome.simulated.as_secs_f64();
        let finding = outcome.finding.map(|finding| finding.to_string());
        let verdict = if finding.is_some() { Verdict::Invalid } else { Verdict::Valid };
        verdicts.push(verdict);
        if arguments.json {
            objects.push(json!({
                "scenario": scenario.name,
                "verdict": verdict,
                "finding": finding,
                "simulated_s": simulated,
                "seconds": seconds,
                "messages": messages,
                "bytes": bytes,
            }));
            continue;
        }
        outcome.trace.iter().for_each(|line| println!("{line}"));
        let result = finding.as_deref().unwrap_or("valid");
        println!(
            "{:<28} {result}: {simulated:.1} s in {seconds:.2} s, {messages} messages, {bytes} bytes",
            scenario.name
        );
    }
    let verdict = Verdict::worst(verdicts);
    if arguments.json {
        println!("{}", json!({ "verdict": verdict, "scenarios": objects }));
    }
    Ok(verdict)
}

/// What the user has chosen. The seed decides the rest.
struct Choice<'a> {
    arguments: &'a SimArguments,
    faults: Option<Vec<FaultSpec>>,
}

impl<'a> Choice<'a> {
    fn new(arguments: &'a SimArguments) -> Result<Choice<'a>, Error> {
        let faults = match arguments.faults.as_deref() {
            None => None,
            Some("all") => Some(fault::kinds_of_simulation().map(FaultSpec::of).collect()),
            Some(list) => Some(fault::parse(list).map_err(|error| Error::Argument(error.to_string()))?),
        };
        let varied = arguments.vary.iter().map(|variation| &variation.fault);
        if let Some(real) = faults.iter().flatten().chain(varied).find(|spec| !spec.is_in_simulation()) {
            let message = format!("`{real}` cannot be simulated (hint: `rafture run --faults {real}`)");
            return Err(Error::Argument(message));
        }
        if let Some(name) = &arguments.workload {
            let workload = workload::find(name).map_err(Error::Argument)?;
            let node = systems::find("rafture").map_err(Error::Argument)?;
            systems::check_support(&*node, &*workload).map_err(Error::Argument)?;
        }
        let has_nodes = arguments.nodes.is_none_or(|nodes| (1..=50).contains(&nodes));
        require(has_nodes, "`--nodes` must be 1 to 50 (hint: --nodes 5)")?;
        require(arguments.seeds != Some(0), "`--seeds` must be at least 1 (hint: --seeds 100)")?;
        require(
            arguments.time_limit.is_none_or(|limit| !limit.0.is_zero()),
            "`--time-limit` must be longer than 0s (hint: --time-limit 60s)",
        )?;
        Ok(Choice { arguments, faults })
    }

    /// Variations would replace the faults and times that the user has chosen.
    fn strategy(&self) -> Strategy {
        let SimArguments { plain, seed, faults, interval, time_limit, .. } = self.arguments;
        let is_chosen = seed.is_some() || faults.is_some() || interval.is_some() || time_limit.is_some();
        if *plain || is_chosen { Strategy::Plain } else { Strategy::Guided }
    }

    fn plan(&self, seed: u64) -> Result<Plan, Error> {
        let arguments = self.arguments;
        let rules = arguments.defect.map_or(Rules::ALL, |defect| defect.rules);
        let drawn = PlanOptions::of_seed(seed, rules);
        let nodes = arguments.nodes.unwrap_or(drawn.nodes);
        let time_limit = arguments.time_limit.map_or(drawn.time_limit, |limit| limit.0);
        let faults = self.faults.clone().unwrap_or_else(|| drawn.faults_for(nodes, time_limit));
        let options = PlanOptions {
            nodes,
            time_limit,
            faults,
            interval: arguments.interval.map_or(drawn.interval, |interval| interval.0),
            workload: arguments.workload.clone().unwrap_or(drawn.workload),
            election_timeout: arguments
                .election_timeout
                .map_or(drawn.election_timeout, |range| (range.low, range.high)),
            heartbeat: arguments.heartbeat.map_or(drawn.heartbeat, |heartbeat| heartbeat.0),
            rules,
        };
        require(
            options.heartbeat < options.election_timeout.0 && !options.heartbeat.is_zero(),
            "`--heartbeat` must be shorter than the election timeout (hint: a tenth of it)",
        )?;
        let plan = Plan::new(seed, options).map_err(|error| Error::Argument(error.to_string()))?;
        arguments.vary.iter().try_fold(plan, |plan, &variation| {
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
    failure: Option<(Plan, Finding)>,
}

impl Totals {
    fn add(&mut self, plan: &Plan, outcome: &Outcome) {
        self.seeds += 1;
        self.events += outcome.events;
        self.acknowledged += outcome.acknowledged;
        self.committed += outcome.committed;
        self.simulated += outcome.simulated;
        self.failure = outcome.finding.clone().map(|finding| (plan.clone(), finding));
    }
}

fn print_results(arguments: &SimArguments, choice: &Choice<'_>, totals: &Totals, seconds: f64) -> Verdict {
    let Totals { seeds, events, acknowledged, committed, simulated, situations, failure } = totals;
    let simulated = simulated.as_secs_f64();
    let speed = simulated / seconds.max(1e-9);
    let verdict = match failure {
        None => Verdict::Valid,
        Some((_, Finding::Vacuous(_))) => Verdict::Vacuous,
        Some(_) => Verdict::Invalid,
    };
    let command = failure.as_ref().map(|(plan, _)| command(arguments, plan));
    let explanation = match (failure, arguments.seed.filter(|_| arguments.trace)) {
        (Some((plan, finding)), _) => Some(explain(choice, plan, finding)),
        (None, Some(seed)) => Some((run(&plan(choice, seed), true), Vec::new())),
        (None, None) => None,
    };
    // The shorter schedule may fail at another moment.
    let finding = match &explanation {
        Some((Outcome { finding: Some(finding), .. }, _)) => Some(finding.to_string()),
        _ => None,
    };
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
            "finding": finding,
            "schedule": explanation.as_ref().map(|(_, schedule)| schedule),
            "trace": explanation.as_ref().map(|(outcome, _)| &outcome.trace),
            "command": command,
        });
        println!("{object}");
        return verdict;
    }
    if let Some((outcome, schedule)) = &explanation {
        outcome.trace.iter().for_each(|line| println!("{line}"));
        if let (Some((Plan { seed, .. }, _)), Some(finding)) = (failure, finding) {
            println!("\nseed {seed}: {finding}");
            println!("faults that are enough to show it: {}", if schedule.is_empty() { "none" } else { "" });
            schedule.iter().for_each(|line| println!("  {line}"));
        }
        println!();
    }
    println!(
        "{verdict}: {seeds} runs, {:.1} simulated hours in {seconds:.1} s ({speed:.0} times real time), \
         {events} events, {acknowledged} operations, {committed} entries, {situations} situations",
        simulated / 3600.0,
    );
    if let Some(command) = command {
        println!("repeat: {}", as_started(&command));
    }
    verdict
}

/// A run with few faults that fails in the same way, with its trace, and these faults.
fn explain(choice: &Choice<'_>, plan: &Plan, finding: &Finding) -> (Outcome, Vec<String>) {
    let seed = plan.seed;
    tracing::info!("seed {seed}: {finding}; searching for a smaller schedule that fails");
    let short = shrink(plan, finding, SHRINK_RUNS);
    let mut outcome = run(&short, true);
    let trace = &mut outcome.trace;
    if !choice.arguments.trace && trace.len() > TRACE_LINES {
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
        true => format!("rafture sim --seed {}", plan.seed),
        false => format!("rafture sim --seed {} --vary {}", plan.seed, variations.join(",")),
    }
}

/// The command that repeats a run.
fn command(arguments: &SimArguments, plan: &Plan) -> String {
    let SimArguments { nodes, faults, workload, election_timeout, heartbeat, defect, .. } = arguments;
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
