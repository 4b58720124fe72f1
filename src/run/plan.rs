//! What the flags of `rafture run` mean, checked before anything starts. Stored as `plan.json`.
//!
//! The seed decides the operations and the schedule of the faults. It does not decide the timing of real processes, so the
//! same plan can have different results.

use std::collections::BTreeMap;
use std::path::Path;
use std::thread;
use std::time::Duration;

use rafture_checker::consistency::Consistency;
use rafture_checker::samples::Promise;
use rafture_nemesis::clean;
use rafture_nemesis::disk;
use rafture_nemesis::fault::{self, Available, Requirement, Simulated};
use rafture_nemesis::hosts::{Hosts, NODES_MAX, NetworkChoice};
use rafture_nemesis::schedule::file::{self, Settings};
use rafture_nemesis::schedule::window::{latest_ms, windows};
use rafture_nemesis::schedule::{Anchor, PlannedFault, SEQUENCES_FROM, Schedule, default_faults, record};
use rafture_nemesis::trigger::{RaftEvent, Trigger, TriggerEvent};
use rafture_node::rules::Defect;
use rafture_reports::RunFolder;
use rafture_workloads::systems::{self, Leadership, System};
use rafture_workloads::workload;
use serde::{Deserialize, Serialize};

use super::arguments::{RunArguments, SELF_CHECKS, TIME_LIMIT, pairs, read_text};
use super::cluster_admin::system_command;
use super::flags::{self, command_line};
use super::observation::is_observed;
use super::{maelstrom, own_checks};
use crate::duration::Span;
use crate::error::{Error, require};
use crate::model_program::is_program;

/// Name of the schedule in the folder of its run.
pub(crate) const SCHEDULE_FILE: &str = "schedule.toml";

/// Everything that is needed to repeat a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Plan {
    /// The version of rafture that made the plan.
    pub rafture: String,
    /// The command that repeats the run.
    pub command: String,
    /// `pid:starttime` of the process that makes the run. If that process is dead, a run without results was aborted.
    pub controller: String,
    /// Labels for reports and lists.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Which fault is injected when, and when the run ends.
    pub schedule: Schedule,
    /// The flags of the run. Faults that depend on the machine are filled in.
    #[serde(flatten)]
    pub arguments: RunArguments,
}

impl Plan {
    /// The plan for `arguments`.
    ///
    /// # Errors
    /// When an argument is wrong, with a hint what to use instead.
    pub fn new(arguments: &RunArguments) -> Result<Plan, Error> {
        let mut arguments = arguments.clone();
        let labels = pairs("label", &arguments.labels)?;
        maelstrom::options(&arguments)?;
        let system = arguments.configured_system()?;
        if let Some(machines) = arguments.machines()? {
            arguments.nodes = machines.len();
        }
        let workloads = workload::named(&arguments.workload).map_err(Error::Argument)?;
        for workload in &workloads {
            systems::check_support(&*system, &**workload).map_err(Error::Argument)?;
        }
        if let Some(program) = arguments.model_program() {
            require(
                is_program(program),
                "`--model` of a run is a program (hint: `--model ./model.py`; `--workload` chooses a built-in model)",
            )?;
            require(workloads.len() == 1, "`--model` needs a single workload (hint: make a run for each)")?;
        }
        if let Some(name) = &arguments.consistency {
            require(
                arguments.model_program().is_none() || name == "linearizable",
                "a model that is a program is only checked for `linearizable` (hint: leave out --consistency)",
            )?;
            let consistency: Consistency = name.parse().map_err(Error::Argument)?;
            require(
                workloads.iter().any(|workload| consistency.fits(workload.model())),
                &format!(
                    "`{name}` does not apply to the workload `{}` (hint: leave out --consistency)",
                    arguments.workload
                ),
            )?;
        }
        if let Some(found) = arguments.program.as_deref().and_then(systems::find_program) {
            arguments.program = Some(found);
        }
        check_abilities(&arguments, &*system)?;
        check_numbers(&arguments)?;
        system.missing_connection(arguments.nodes).map_or(Ok(()), |reason| Err(Error::Argument(reason)))?;
        arguments.checks.as_deref().map(own_checks::programs).transpose()?;
        require(
            !arguments.exact || arguments.hosts.is_none(),
            "`--exact` and `--hosts` exclude each other (hint: leave one of them out)",
        )?;
        let is_for_machine =
            arguments.disturb.is_some() || arguments.kernel.is_some() || !arguments.with.is_empty();
        require(
            arguments.exact || !is_for_machine,
            "`--disturb`, `--kernel` and `--with` are for exact runs (hint: --exact)",
        )?;
        for path in arguments.with.iter().chain(&arguments.kernel) {
            let found = path.metadata();
            found.map_err(|source| Error::UnreadableFile(path.clone(), source, ""))?;
        }
        let (clients, least) = (arguments.clients()?, 2 * workloads.len());
        require(
            workloads.len() == 1 || clients >= least,
            &format!("{clients} clients are too few for these workloads (hint: --concurrency {least})"),
        )?;
        let schedule = match &arguments.schedule_file {
            Some(file) => {
                let message = "`--schedule` and `--faults` exclude each other (hint: leave one of them out)";
                require(arguments.faults.is_none(), message)?;
                read_schedule(file, &arguments, &*system)?
            }
            None => {
                let given = arguments.faults.take();
                let faults = given
                    .map_or_else(|| without_avoided(&choose_faults(&arguments, &*system), &*system), Ok)?;
                let schedule = random_schedule(&faults, &arguments, &*system)?;
                arguments.faults = Some(faults);
                add_node_flags(&mut arguments, &schedule, &*system);
                schedule
            }
        };
        check_upgrade(&arguments, &schedule)?;
        require(
            arguments.audit_disks != Some(true) || !schedule.loses_synced_data(),
            "`--trial-crashes` does not work with faults that destroy synced data (hint: leave it out)",
        )?;
        require(
            arguments.audit_disks != Some(true) || arguments.switch(SELF_CHECKS) != Some(false),
            "`--trial-crashes` does not work with `--self-checks off` (hint: leave one of them out)",
        )?;
        Ok(Plan {
            rafture: env!("CARGO_PKG_VERSION").into(),
            command: command_line(&arguments),
            controller: clean::controller(),
            labels,
            schedule,
            arguments,
        })
    }

    /// The plan of a stored run.
    pub(crate) fn read(folder: &RunFolder) -> Result<Plan, Error> {
        let invalid = |error| Error::invalid_json(folder.path().join("plan.json"), &error);
        let mut plan: Plan = serde_json::from_str(&folder.read("plan.json")?).map_err(invalid)?;
        // In the first form of the file, a random schedule has no end.
        plan.schedule.end = plan.schedule.end.or(plan.arguments.time_limit.map(|limit| end_at(limit.0)));
        Ok(plan)
    }

    /// Stores the plan in the folder of its run.
    pub(super) fn write(&self, folder: &RunFolder) -> Result<(), Error> {
        Ok(folder
            .write_atomic("plan.json", &serde_json::to_vec_pretty(self).expect("a plan is plain data"))?)
    }

    /// The schedule of the stored run in `folder`, with the times that its faults had after all waits for the recovery.
    pub(crate) fn postponed_schedule(&self, folder: &RunFolder) -> Result<Schedule, Error> {
        let faults = folder.faults()?;
        let injected = |id| faults.iter().find(|fault| fault.id == id && fault.planned_ns > 0);
        let mut schedule = self.schedule.clone();
        for planned in &mut schedule.faults {
            // The leader was not known then, so the fault took a random node.
            let plain = planned.fault.without_role();
            if injected(planned.id).is_some_and(|fault| fault.label == plain.to_string()) {
                planned.fault = plain;
            }
        }
        Ok(schedule.as_postponed(|id| injected(id).map(|fault| fault.planned_ns / 1_000_000)))
    }

    /// Whether the nodes run their self-checks. A run with `--rate` measures latency, so by default it has none unless another flag
    /// needs them.
    pub(crate) fn has_self_checks(&self) -> bool {
        let RunArguments { system, hosts, rate, defect, fail_fast, audit_disks, .. } = &self.arguments;
        let is_needed = defect.is_some() || *fail_fast || *audit_disks == Some(true);
        let is_wanted = self.arguments.switch(SELF_CHECKS).unwrap_or(rate.is_none() || is_needed);
        system == "rafture" && hosts.is_none() && is_wanted
    }

    /// What the user has asked for and will not get, one line each. None of it is an error, because releases have made such runs.
    pub(crate) fn warnings(&self, system: &dyn System) -> Vec<String> {
        let arguments = &self.arguments;
        let idle = [
            (
                arguments.pack && !arguments.exact,
                "`--pack` has no effect without `--exact` (hint: leave it out)",
            ),
            (
                arguments.switch(SELF_CHECKS) == Some(true) && !self.has_self_checks(),
                "`--self-checks on` has no effect: only built-in nodes on this machine have self-checks",
            ),
        ];
        let idle = idle.into_iter().filter(|(is_idle, _)| *is_idle).map(|(_, line)| line.to_owned());
        system.warnings().into_iter().chain(idle).chain(self.unknown_role(system)).collect()
    }

    /// A sentence if a fault names a role that no node reports. Such a fault is declined, so that no other node is taken for the role.
    pub(super) fn unknown_role(&self, system: &dyn System) -> Option<String> {
        unknown_role(&self.schedule, self.arguments.faults.as_deref(), &self.arguments, system)
    }

    /// Whether the user has left the pace of the faults to the suite. Then they follow the time that a restart takes.
    pub(super) fn has_open_pace(&self) -> bool {
        let RunArguments { faults, interval, .. } = &self.arguments;
        faults.is_some() && interval.0 == RunArguments::default().interval.0
    }

    /// Whether its faults are those of a run without `--faults`. They are chosen again, so that the command of a run, which names them,
    /// repeats the verdict.
    pub(super) fn has_default_faults(&self, system: &dyn System) -> bool {
        let chosen = || without_avoided(&choose_faults(&self.arguments, system), system);
        self.arguments.faults.as_ref().is_some_and(|faults| chosen().is_ok_and(|chosen| chosen == *faults))
    }

    /// How long faults are injected.
    pub fn time_limit(&self) -> Duration {
        Duration::from_millis(latest_ms(&self.schedule))
    }

    /// The plan for a run in `folder`. If the schedule came from a file, the command names the copy in `folder`, because the
    /// file can change.
    pub(super) fn in_folder(&self, folder: &Path) -> Plan {
        let arguments = match self.arguments.schedule_file {
            Some(_) => self.arguments.with_schedule(&folder.join(SCHEDULE_FILE)),
            None => self.arguments.clone(),
        };
        let (command, controller) = (command_line(&arguments), clean::controller());
        Plan { command, controller, arguments, ..self.clone() }
    }

    /// The text of the schedule file for a run in `folder`.
    pub(super) fn recorded(&self, folder: &Path) -> String {
        let command = command_line(&self.arguments.with_schedule(&folder.join(SCHEDULE_FILE)));
        record::write(&self.schedule, &format!("The faults of this run. To repeat it:\n{command}"))
    }
}

/// The faults of a run without `--faults`.
fn choose_faults(arguments: &RunArguments, system: &dyn System) -> String {
    default_faults::choose(&default_faults::Conditions {
        nodes: arguments.nodes,
        time_limit: arguments.time_limit.unwrap_or(TIME_LIMIT).0,
        has_disks: arguments.hosts.is_none() && (arguments.exact || disk::missing_requirement().is_none()),
        has_namespaces: &|| has_namespaces(arguments),
        forgets_when_killed: system.forgets_when_killed(),
        survives_harsh_faults: system.promises().has(Promise::HarshFaults),
        allows: &|fault| {
            let schedule = random_schedule(fault, arguments, system);
            schedule.is_ok_and(|schedule| unknown_role(&schedule, Some(fault), arguments, system).is_none())
        },
    })
}

/// These faults without those that the system avoids.
fn without_avoided(faults: &str, system: &dyn System) -> Result<String, Error> {
    let avoided = system.avoided_faults();
    for name in avoided {
        fault::parse(name)
            .map_err(|error| Error::Argument(format!("`avoid-faults` in `{}`: {error}", system.name())))?;
    }
    let is_named = |fault: &str, name: &String| {
        fault.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(['@', ':']))
    };
    let kept: Vec<&str> =
        faults.split(',').filter(|fault| !avoided.iter().any(|name| is_named(fault, name))).collect();
    Ok(if kept.is_empty() { "none".into() } else { kept.join(",") })
}

/// Sets the flags that let the built-in node show more with these faults, unless the user has set them. They stay when the schedule is made smaller.
fn add_node_flags(arguments: &mut RunArguments, schedule: &Schedule, system: &dyn System) {
    use Simulated::{Duplicate, Loss, PowerLoss, Reorder};
    if system.has_planted_bugs() && arguments.hosts.is_none() && !schedule.loses_synced_data() {
        let needed_by = |faults: &[Simulated]| faults.iter().any(|&what| schedule.has(what)).then_some(true);
        if arguments.switch(SELF_CHECKS) != Some(false) {
            arguments.audit_disks = arguments.audit_disks.or(needed_by(&[PowerLoss]));
        }
        arguments.late_messages = arguments.late_messages.or(needed_by(&[Loss, Duplicate, Reorder]));
    }
}

/// Whether the nodes of a run on this machine get network namespaces.
fn has_namespaces(arguments: &RunArguments) -> bool {
    // Namespaces belong to the thread that opens them.
    let open = || Hosts::open(NetworkChoice::Netns, 1).is_ok();
    arguments.exact || arguments.network != "proxy" && thread::spawn(open).join().unwrap_or(false)
}

/// Checks what only some systems support.
fn check_abilities(arguments: &RunArguments, system: &dyn System) -> Result<(), Error> {
    let name = system.name();
    if let Some(defect) = &arguments.defect {
        defect.parse::<Defect>().map_err(Error::Argument)?;
    }
    let network: NetworkChoice = arguments.network.parse().map_err(Error::Argument)?;
    require(
        network != NetworkChoice::Proxy || system.supports_proxies(),
        &format!(
            "`{name}` cannot be tested with `--network proxy`: its nodes have one address for all peers (hint: --network netns)"
        ),
    )?;
    if let Some(program) = &arguments.program {
        require(
            system.takes_program(),
            &format!("`--program` does not work with `{name}` (hint: it is for systems such as etcd)"),
        )?;
        if arguments.hosts.is_none() {
            require_program(program, " (hint: --program PATH)")?;
        }
    }
    for (flag, is_given) in [
        ("trial-crashes", arguments.audit_disks == Some(true)),
        ("late-messages", arguments.late_messages == Some(true)),
    ] {
        require(
            !is_given || system.has_planted_bugs() && arguments.hosts.is_none(),
            &format!("`--{flag}` is only for the built-in node on this machine (hint: leave it out)"),
        )?;
    }
    require(
        arguments.defect.is_none() || system.has_planted_bugs(),
        &format!("`{name}` has no planted bugs (hint: leave out --defect)"),
    )
}

/// The first fault that the system or the arguments do not allow, and why.
fn missing_requirement<'s>(
    schedule: &'s Schedule,
    arguments: &RunArguments,
    system: &dyn System,
) -> Option<(&'s PlannedFault, String)> {
    schedule.missing_requirement(&Available::Plan {
        system: system.name(),
        executes: &|command| system.admin_commands().contains(&system_command(command)),
        has_other_program: arguments.upgrade_to.is_some(),
    })
}

/// Checks that `--upgrade-to` names a program, and that a fault uses it.
fn check_upgrade(arguments: &RunArguments, schedule: &Schedule) -> Result<(), Error> {
    let Some(program) = &arguments.upgrade_to else {
        return Ok(());
    };
    require(
        schedule.needs(Requirement::OtherProgram),
        "`--upgrade-to` has no effect without the fault `upgrade` (hint: --faults upgrade)",
    )?;
    require_program(program, " (hint: --upgrade-to PROGRAM)")
}

fn require_program(program: &Path, hint: &'static str) -> Result<(), Error> {
    let found = program.metadata();
    let found = found.map_err(|source| Error::UnreadableFile(program.to_owned(), source, hint))?;
    require(found.is_file(), &format!("`{}` is not a program{hint}", program.display()))
}

fn check_numbers(arguments: &RunArguments) -> Result<(), Error> {
    let RunArguments { nodes, rate, heartbeat, election_timeout, .. } = arguments;
    require(
        (1..=NODES_MAX).contains(nodes),
        &format!("a cluster cannot have {nodes} nodes (hint: 1 to {NODES_MAX})"),
    )?;
    require(
        rate.is_none_or(|rate| (0.1..=100_000.0).contains(&rate)),
        "the rate is out of range (hint: 0.1 to 100000 operations per second)",
    )?;
    require(
        heartbeat.0 < election_timeout.low,
        &format!(
            "a heartbeat every {heartbeat} is too slow for election timeouts of {election_timeout} (hint: at most half of it)"
        ),
    )?;
    arguments.clients()?;
    let durations = [arguments.time_limit, Some(arguments.interval), arguments.operation_timeout];
    require(
        durations.iter().flatten().all(|duration| !duration.0.is_zero()),
        "`--time-limit`, `--interval` and `--operation-timeout` must be longer than 0s",
    )
}

/// The schedule for `--faults`.
fn random_schedule(faults: &str, arguments: &RunArguments, system: &dyn System) -> Result<Schedule, Error> {
    let specs = fault::parse(&maelstrom::with_own_names(faults, arguments))
        .map_err(|error| Error::Argument(error.to_string()))?;
    let limit = arguments.time_limit.unwrap_or(TIME_LIMIT).0;
    let RunArguments { seed, interval: Span(interval), nodes, .. } = *arguments;
    let election = pace(arguments, system, limit);
    let schedule = match election {
        Some(election) => Schedule::targeted(seed, &specs, interval, limit, nodes, election),
        None => Schedule::random(seed, &specs, interval, limit, nodes),
    };
    let mut schedule = schedule.map_err(|error| Error::Argument(error.to_string()))?;
    let aims_at_inferred = has_inferred_leader(arguments, system)
        && election.is_some()
        && unknown_role(&schedule, Some(faults), arguments, system).is_none();
    if system.leadership() != Leadership::Reported && !aims_at_inferred {
        schedule = schedule.without_roles(&specs);
    }
    match missing_requirement(&schedule, arguments, system) {
        Some((_, reason)) => Err(Error::Argument(reason)),
        None => Ok(Schedule { end: Some(end_at(limit)), ..schedule }),
    }
}

/// Whether a description does not say who leads, so that only the answers to clients can show it.
pub(super) fn has_inferred_leader(arguments: &RunArguments, system: &dyn System) -> bool {
    systems::described::is_description(&arguments.system)
        && system.leadership() == Leadership::Inferred
        && arguments.nodes > 1
}

/// See [`Plan::unknown_role`]. `faults` is the list from which `schedule` was drawn, or `None` for a schedule file.
fn unknown_role(
    schedule: &Schedule,
    faults: Option<&str>,
    arguments: &RunArguments,
    system: &dyn System,
) -> Option<String> {
    let (named, hint) = match (system.leadership(), faults) {
        // A single node is its own leader.
        (Leadership::Unknown(hint), _) if arguments.nodes > 1 => (schedule.clone(), hint),
        // Who names a role wants that node, and nobody knows before the run whether clients can see it. A schedule file is different:
        // it may have been recorded with an inferred leader.
        (_, Some(faults)) if has_inferred_leader(arguments, system) => {
            (schedule.clone().without_roles(&fault::parse(faults).ok()?), "add `[leader]` to the description")
        }
        _ => return None,
    };
    let (fault, name) =
        (named.faults.iter().find(|planned| planned.fault.needs_leader())?.fault, system.name());
    Some(format!(
        "`{fault}` needs the leader, and `{name}` reports none, so the fault cannot take effect (hint: {hint}, or use a target such as `@one`)"
    ))
}

/// The election timeout by which faults are timed so that they meet each other. `None` if they come only at random.
fn pace(arguments: &RunArguments, system: &dyn System, limit: Duration) -> Option<Duration> {
    /// For a description that does not say it: between the usual ones of a teaching Raft and of a server.
    const GUESS: Duration = Duration::from_millis(500);
    /// A run with fewer election timeouts has no room for sequences.
    const SEQUENCE_ELECTIONS: u32 = 100;
    let election = arguments.election_timeout_of(system);
    let is_quick = system.promises().has(Promise::QuickRecovery);
    let has_events = arguments.reads_traces(system) || is_observed(arguments, system);
    let has_default_pace = arguments.interval.0 == RunArguments::default().interval.0;
    if has_events && election.is_some() && (is_quick || has_default_pace) {
        return election;
    }
    // A user who asks for another interval may know that his system needs it.
    let is_open = flags::of(arguments).iter().all(|flag| flag.name != "interval");
    let may_guess = has_default_pace && systems::described::is_description(&arguments.system);
    let election = election.or(may_guess.then_some(GUESS))?;
    (is_open && limit >= SEQUENCES_FROM.max(SEQUENCE_ELECTIONS * election)).then_some(election)
}

fn end_at(limit: Duration) -> Anchor {
    Anchor { at_ms: limit.as_millis() as u64, after: None }
}

/// What a system without traces lacks to report an event, if anything.
fn missing_source(event: RaftEvent, is_observed: bool) -> Option<&'static str> {
    match event {
        RaftEvent::SnapshotArriving | RaftEvent::Mistake => Some("a trace"),
        _ => (!is_observed).then_some("a trace or a status"),
    }
}

/// The schedule in the file of `--schedule`.
fn read_schedule(file: &Path, arguments: &RunArguments, system: &dyn System) -> Result<Schedule, Error> {
    let invalid = |source| Error::InvalidFile(file.to_owned(), source);
    let text = read_text(file, " (hint: every run records its schedule, see runs/latest/schedule.toml)")?;
    let settings = Settings::new(arguments.nodes, arguments.seed, arguments.interval.0);
    let script = file::read(&maelstrom::with_own_names(&text, arguments), settings)
        .map_err(|error| invalid(error.into()))?;
    let refused = |planned: &PlannedFault, message: String| {
        invalid(format!("{}: {message}", script.position(planned)).into())
    };
    let schedule = &script.schedule;
    if let Some((planned, reason)) = missing_requirement(schedule, arguments, system) {
        return Err(refused(planned, reason));
    }
    for planned in &schedule.faults {
        if let Some(Trigger { event: TriggerEvent::Event(event), .. }) = &planned.when
            && !system.writes_traces()
            && let Some(source) = missing_source(*event, is_observed(arguments, system))
        {
            let name = system.name();
            let hint = "hint: when = { log = \"a line that matches\" }";
            let message = format!("`{event}` needs {source}, and `{name}` has none in this run ({hint})");
            return Err(refused(planned, message));
        }
    }
    let Some(limit) = arguments.time_limit else {
        return match latest_ms(schedule) {
            0 => Err(invalid("1:1: the schedule is empty (hint: lasts = \"10s\")".into())),
            _ => Ok(script.schedule),
        };
    };
    let ends = windows(&schedule.faults).into_iter().map(|window| Duration::from_millis(window.ends_ms.1));
    let last = schedule.faults.iter().zip(ends).max_by_key(|(_, end)| *end);
    if let Some((planned, end)) = last.filter(|(_, end)| *end > limit.0) {
        let (fault, end) = (planned.text(), Span(end));
        let hint = format!("hint: --time-limit {end}, or leave it out");
        let message = format!("`{fault}` can last until {end}, but the time limit is {limit} ({hint})");
        return Err(refused(planned, message));
    }
    // The time limit on the command line replaces the end in the file.
    Ok(Schedule { end: Some(end_at(limit.0)), ..script.schedule })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    fn plan(flags: &str) -> Result<Plan, String> {
        let arguments = RunArguments::try_parse_from(std::iter::once("run").chain(flags.split_whitespace()));
        Plan::new(&arguments.map_err(|error| error.to_string())?).map_err(|error| error.to_string())
    }

    #[test]
    fn only_the_seed_of_a_long_run_aims_at_an_inferred_leader() {
        let plan = |flags: &str| plan(&format!("--system examples/rafture-bare.toml --seed 1 {flags}"));
        let aims =
            |flags| plan(flags).expect(flags).schedule.faults.iter().any(|one| one.fault.needs_leader());
        let many = "--time-limit 2m --faults kill,pause,partition,power-loss,torn-write,slow-disk,loss,hold";
        assert_eq!((aims("--faults kill,partition"), aims(many)), (false, true));
    }

    fn warnings(flags: &str) -> Vec<String> {
        let plan = plan(flags).expect(flags);
        plan.warnings(&*plan.arguments.configured_system().expect("a system"))
    }

    #[test]
    fn what_cannot_take_effect_is_a_warning() {
        let bare = "--system examples/rafture-bare.toml";
        for (flags, start) in [
            (format!("{bare} --faults kill@leader"), "`kill@leader` needs the leader, and"),
            (format!("{bare} --faults hold:election"), "`hold:election"),
            ("--system galera --faults pause@follower".into(), "`pause@follower` needs the leader, and"),
            ("--pack".into(), "`--pack` has no effect without `--exact`"),
            ("--system etcd --option self-checks=on".into(), "`--self-checks on` has no effect"),
        ] {
            let warnings = warnings(&flags);
            assert!(matches!(&warnings[..], [only] if only.starts_with(start)), "{flags}: {warnings:?}");
        }
        for flags in
            ["--faults kill@leader --nodes 1", "--time-limit 2m", "--faults kill,pause --time-limit 2m"]
        {
            assert_eq!(warnings(&format!("{bare} {flags}")), [""; 0], "{flags}");
        }
        assert_eq!(warnings("--exact --pack --faults kill@leader --option self-checks=on"), [""; 0]);
    }

    #[test]
    fn no_shipped_description_has_a_warning() {
        for shipped in systems::described::SHIPPED {
            assert_eq!(systems::named(shipped.name).expect("a system").warnings(), [""; 0]);
        }
    }

    #[test]
    fn the_flag_for_self_checks_wins_over_all_others() {
        for (flags, expected) in [
            ("", true),
            ("--rate 100", false),
            ("--rate 100 --defect mem-log", true),
            ("--rate 100 --option self-checks=on", true),
            ("--defect mem-log --option self-checks=off", false),
        ] {
            assert_eq!(
                plan(&format!("--faults kill {flags}")).expect(flags).has_self_checks(),
                expected,
                "{flags}"
            );
        }
        let without = plan("--faults power-loss --option self-checks=off").expect("a plan");
        assert_eq!((without.has_self_checks(), without.arguments.audit_disks), (false, None));
    }

    #[test]
    fn the_command_of_a_plan_makes_the_same_plan() {
        for flags in [
            "",
            "--nodes 3 --seed 7",
            "--faults power-loss,loss --trial-crashes false",
            "--system etcd --option read=serializable",
            "--rate 500 --faults kill@leader --time-limit 90s --name nightly",
        ] {
            let one = plan(flags).expect("a plan");
            let other = plan(one.command.strip_prefix("rafture run").expect("a command")).expect("a plan");
            let text = |plan: &Plan| serde_json::to_string(plan).expect("plain data");
            assert_eq!(text(&one), text(&other), "{flags}");
        }
    }

    #[test]
    fn faults_turn_flags_of_the_node_on_unless_the_user_turns_them_off() {
        for (flags, expected) in [
            ("--faults kill", (None, None)),
            ("--faults kill --trial-crashes", (Some(true), None)),
            ("--faults power-loss,loss", (Some(true), Some(true))),
            (
                "--faults power-loss,loss --trial-crashes false --late-messages false",
                (Some(false), Some(false)),
            ),
        ] {
            let arguments = plan(flags).expect("a plan").arguments;
            assert_eq!((arguments.audit_disks, arguments.late_messages), expected, "{flags}");
        }
    }

    #[test]
    fn the_default_faults_are_possible_with_any_number_of_nodes() {
        for (nodes, expected) in [(1, "kill,pause"), (2, "kill,pause,partition"), (5, "kill,pause,partition")]
        {
            let plan = plan(&format!("--time-limit 5s --nodes {nodes}")).expect("a plan");
            assert_eq!(plan.arguments.faults.as_deref(), Some(expected), "{nodes} nodes");
        }
    }

    /// A plan with a schedule in a file. Errors show the path of the file as `FILE`.
    fn plan_with(schedule: &str, flags: &str) -> Result<Plan, String> {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("my schedule.toml");
        std::fs::write(&path, schedule).expect("a file");
        let words = ["run", "--schedule"].into_iter().chain([path.to_str().expect("a path")]);
        let arguments = RunArguments::try_parse_from(words.chain(flags.split_whitespace()));
        let plan =
            Plan::new(&arguments.map_err(|error| error.to_string())?).map_err(|error| error.to_string());
        plan.map_err(|error| error.replace(path.to_str().expect("a path"), "FILE"))
    }

    const LEADERS: &str = r#"
[[phase]]
lasts = "1s"
[[phase]]
sequence = [{ fault = "kill@leader", for = "500ms" }, { fault = "pause@there", when = "leader-elected", within = "2s", for = "1s" }]
[[phase]]
lasts = "1s"
"#;

    #[test]
    fn a_schedule_decides_the_length_of_the_run() {
        let plan = plan_with(LEADERS, "--seed 3").expect("a plan");
        assert_eq!((plan.time_limit(), &plan.arguments.faults), (Duration::from_millis(5500), &None));
        assert_eq!(plan.schedule.end, Some(Anchor { at_ms: 1000, after: Some(1) }));
        assert!(plan.command.starts_with("rafture run --schedule '/"), "{}", plan.command);
        assert!(plan.command.ends_with("my schedule.toml' --seed 3"), "{}", plan.command);
        let longer = plan_with(LEADERS, "--time-limit 30s").expect("a plan");
        assert_eq!((longer.time_limit(), longer.schedule.end), (TIME_LIMIT.0, Some(end_at(TIME_LIMIT.0))));
        assert!(longer.command.contains(" --time-limit 30s "), "{}", longer.command);
    }

    /// Random, written by hand, or with a time limit: the recorded schedule has the same faults, and records the same again.
    #[test]
    fn a_recorded_schedule_makes_the_same_plan() {
        let folder = tempfile::tempdir().expect("a folder");
        let random = plan("--seed 5 --interval 1s --time-limit 20s --nodes 3 --store here").expect("a plan");
        let waiting = plan_with(LEADERS, "--seed 3 --nodes 3 --store here").expect("a plan");
        let longer = plan_with(LEADERS, "--seed 3 --nodes 3 --store here --time-limit 20s").expect("a plan");
        for one in [random, waiting, longer] {
            let text = one.recorded(folder.path());
            let path = folder.path().join(SCHEDULE_FILE);
            std::fs::write(&path, &text).expect("a file");
            let command =
                text.lines().nth(1).and_then(|line| line.strip_prefix("# rafture run")).expect(&text);
            let other = plan(command).expect("a plan");
            assert_eq!(other.schedule.faults, one.schedule.faults, "{command}");
            let given = |plan: &Plan| (plan.time_limit(), plan.arguments.seed, plan.arguments.nodes);
            assert_eq!(given(&other), given(&one));
            assert_eq!(other.recorded(folder.path()), text);
            assert_eq!(other.in_folder(folder.path()).command, format!("rafture run{command}"));
        }
    }

    #[test]
    fn a_wrong_schedule_is_refused_with_file_line_and_column() {
        for (schedule, flags, expected) in [
            (
                LEADERS,
                "--faults kill",
                "`--schedule` and `--faults` exclude each other (hint: leave one of them out)",
            ),
            (
                LEADERS,
                "--time-limit 4s",
                "FILE:5:66: `pause@there` can last until 4500ms, but the time limit is 4s (hint: --time-limit 4500ms, or leave it out)",
            ),
            (
                LEADERS,
                "--system etcd --option observer=off",
                "FILE:5:66: `leader-elected` needs a trace or a status, and `etcd` has none in this run (hint: when = { log = \"a line that matches\" })",
            ),
            ("[end]\nat = \"0s\"", "", "FILE:1:1: the schedule is empty (hint: lasts = \"10s\")"),
            (
                "[[fault]]\nfault = \"kill@n4\"\nfor = \"1s\"",
                "--nodes 3",
                "FILE:2:10: `kill@n4` is not possible with 3 nodes (hint: at least 4)",
            ),
        ] {
            assert_eq!(plan_with(schedule, flags).expect_err(flags), expected);
        }
        assert!(
            plan("--schedule /nowhere").is_err_and(|error| { error.starts_with("cannot read `/nowhere`: ") })
        );
        assert!(plan("--schedule /dev/zero").is_err_and(|error| error.contains("too large")));
    }

    #[test]
    fn a_wrong_argument_is_one_line() {
        for (flags, start) in [
            ("--system mongo", "unknown system `mongo` (hint: one of"),
            ("--option read=fast", "`rafture` has no option `read` (hint: it has none)"),
            (
                "--system etcd --option speed=high",
                "`etcd` has no option `speed` (hint: it has `read`, `fsync`, `snapshots`, `watches`)",
            ),
            (
                "--system etcd --option read=fast",
                "the option `read` of `etcd` cannot be `fast` (hint: one of linearizable, serializable)",
            ),
            ("--option read", "invalid option `read` (hint: --option NAME=VALUE)"),
            ("--option a=1 --option a=2", "the option `a` is given twice"),
            ("--system etcd --network proxy", "`etcd` cannot be tested with `--network proxy`"),
            ("--system etcd --defect read-local", "`etcd` has no planted bugs"),
            ("--system etcd --option observer=no", "`--observer` is `on` or `off`"),
            ("--option self-checks=yes", "`--self-checks` is `on` or `off`"),
            (
                "--option self-checks=off --faults kill --trial-crashes",
                "`--trial-crashes` does not work with `--self-checks off`",
            ),
            ("--system etcd --late-messages", "`--late-messages` is only for the built-in node"),
            ("--faults bit-flip --trial-crashes", "`--trial-crashes` does not work with faults that destroy"),
            ("--program /bin/true", "`--program` does not work with `rafture`"),
            ("--system etcd --program /no/etcd", "cannot read `/no/etcd`: "),
            ("--option latency=5ms", "`--latency` is only for programs for Maelstrom"),
            (
                "--system maelstrom:cat --option topology=line",
                "`--topology` is only for the workload `broadcast`",
            ),
            ("--system maelstrom:cat --option latency=soon", "invalid latency `soon` (hint: "),
            ("--system maelstrom:cat --option availability=0.9", "invalid availability `0.9` (hint: "),
            ("--system maelstrom:cat --workload set", "`maelstrom:cat` does not support `"),
            ("--workload chess", "unknown workload `chess` (hint: one of"),
            ("--consistency best", "unknown consistency `best` (hint: one of"),
            ("--consistency serializable", "`serializable` does not apply to the workload `register`"),
            ("--workload set,bank,set", "`set,bank,set` has a workload twice (hint: leave one out)"),
            (
                "--workload set,bank --concurrency 3",
                "3 clients are too few for these workloads (hint: --concurrency 4)",
            ),
            ("--defect bugs", "unknown defect `bugs` (hint: one of"),
            ("--nodes 0", "a cluster cannot have 0 nodes"),
            ("--concurrency 0", "invalid number of clients `0`"),
            ("--concurrency 300n", "invalid number of clients `300n`"),
            ("--heartbeat 200ms", "a heartbeat every 200ms is too slow"),
            ("--rate -1", "error: unexpected argument"),
            ("--time-limit 0s", "`--time-limit`, `--interval` and `--operation-timeout` must be longer"),
        ] {
            let error = plan(flags).expect_err(flags);
            assert!(error.starts_with(start), "{flags}: {error}");
            assert!(start.starts_with("error") || !error.contains('\n'), "{error}");
        }
        assert!(plan("--faults meteor").is_err_and(|error| error.contains("meteor")));
    }
}
