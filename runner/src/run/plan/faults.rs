//! The schedule of a run: drawn from `--faults` and the seed, or read from the file of `--schedule`.

use std::path::Path;
use std::thread;
use std::time::Duration;

use rafture_checker::raft::samples::Promise;
use rafture_nemesis::disk;
use rafture_nemesis::fault::{Available, FaultSpec, Simulated, Vocabulary};
use rafture_nemesis::hosts::{Hosts, NetworkChoice};
use rafture_nemesis::schedule::file::{self, Settings};
use rafture_nemesis::schedule::steered::Tour;
use rafture_nemesis::schedule::storm::Storm;
use rafture_nemesis::schedule::window::{latest_ms, windows};
use rafture_nemesis::schedule::{Anchor, PlannedFault, SEQUENCES_FROM, Schedule, default_faults, timed};
use rafture_nemesis::trigger::{RaftEvent, Trigger, TriggerEvent};
use rafture_workloads::systems::described::groups::Outline;
use rafture_workloads::systems::{Leadership, System};

use crate::duration::Span;
use crate::error::{Error, require};
use crate::run::arguments::{Arguments, TIME_LIMIT, read_text};
use crate::run::cluster_admin::system_command;
use crate::run::observation::is_observed;
use crate::run::{FaultList, features, flags, maelstrom};

/// Makes the schedule. What it chooses for the user goes into `arguments`, so that their command repeats the plan on any machine.
pub(super) fn schedule(arguments: &mut Arguments, system: &dyn System) -> Result<Schedule, Error> {
    if let Some(file) = &arguments.schedule_file {
        let message = "`--schedule` and `--faults` exclude each other (hint: leave one of them out)";
        require(arguments.faults.is_none(), message)?;
        require(
            !arguments.storm,
            "`--schedule` and `--storm` exclude each other (hint: leave one of them out)",
        )?;
        return read_schedule(file, arguments, system);
    }
    let faults = arguments.faults.take().map_or_else(|| choose_faults(arguments, system), Ok)?;
    let schedule = random_schedule(&faults, arguments, system)?;
    arguments.faults = Some(faults);
    add_node_flags(arguments, &schedule, system);
    Ok(schedule)
}

/// The faults and the scopes that the description of `system` defines.
fn vocabulary(system: &dyn System) -> Result<Vocabulary, Error> {
    let own = Vec::from_iter(
        system.profile().own_faults.iter().map(|fault| (fault.name.clone(), fault.target.clone())),
    );
    let Outline { kinds, tables, .. } = Outline::of(system, 1);
    Vocabulary::new(&own, kinds, tables)
        .map_err(|error| Error::Argument(format!("{}: {error}", system.name())))
}

/// The faults of a run without `--faults`: those that the machine allows and the system does not avoid.
pub(super) fn choose_faults(arguments: &Arguments, system: &dyn System) -> Result<FaultList, Error> {
    let names = vocabulary(system)?;
    let faults = default_faults::choose(&default_faults::Conditions {
        nodes: arguments.nodes,
        time_limit: arguments.time_limit.unwrap_or(TIME_LIMIT).0,
        has_disks: arguments.hosts.is_none() && (arguments.exact || disk::missing_requirement().is_none()),
        has_namespaces: &|| has_namespaces(arguments),
        forgets_when_killed: system.profile().forgets_when_killed,
        survives_harsh_faults: system.profile().promises.has(Promise::HarshFaults),
        allows: &|fault| {
            let alone = FaultList::from(fault);
            let schedule = random_schedule(&alone, arguments, system);
            schedule.is_ok_and(|schedule| unknown_role(&schedule, Some(&alone), arguments, system).is_none())
        },
    });
    let mut avoided = Vec::new();
    for name in &system.profile().avoided_faults {
        let refused = |error| Error::Argument(format!("`avoid-faults` in `{}`: {error}", system.name()));
        avoided.extend(names.faults(name).map_err(refused)?);
    }
    let is_wanted = |fault: &FaultSpec| !avoided.iter().any(|one| one.covers(fault));
    let mut kept = Vec::from_iter(FaultList::from(&*faults).iter().map(|fault| fault.spec).filter(is_wanted));
    for fault in names.own_kinds().map(FaultSpec::of).filter(is_wanted) {
        kept.push(fault);
        // A short run has no room for all.
        if random_schedule(&kept.iter().copied().collect(), arguments, system).is_err() {
            kept.pop();
        }
    }
    Ok(kept.into_iter().collect())
}

/// Sets the flags that let the built-in node show more with these faults, unless the user has set them. They stay when the schedule is shrunk.
fn add_node_flags(arguments: &mut Arguments, schedule: &Schedule, system: &dyn System) {
    use Simulated::{Duplicate, Loss, PowerLoss, Reorder};
    if system.profile().has_planted_bugs && arguments.hosts.is_none() && !schedule.loses_synced_data() {
        let needed_by = |faults: &[Simulated]| faults.iter().any(|&what| schedule.has(what)).then_some(true);
        if arguments.wants_self_checks() != Some(false) {
            arguments.audit_disks = arguments.audit_disks.or(needed_by(&[PowerLoss]));
        }
        arguments.late_messages = arguments.late_messages.or(needed_by(&[Loss, Duplicate, Reorder]));
    }
}

impl Arguments {
    /// Whether this machine has what `--crash-images` needs.
    pub fn can_take_images(&self) -> bool {
        disk::missing_requirement().is_none() && has_namespaces(self)
    }
}

/// Whether the nodes of a run on this machine get network namespaces.
fn has_namespaces(arguments: &Arguments) -> bool {
    // Namespaces belong to the thread that opens them.
    let open = || Hosts::open(NetworkChoice::Netns, 1).is_ok();
    arguments.exact || arguments.network != "proxy" && thread::spawn(open).join().unwrap_or(false)
}

/// The first fault that the system or the arguments do not allow, and why.
fn missing_requirement<'s>(
    schedule: &'s Schedule,
    arguments: &Arguments,
    system: &dyn System,
) -> Option<(&'s PlannedFault, String)> {
    schedule.missing_requirement(&Available::Plan {
        system: system.name(),
        executes: &|command| system.profile().admin_commands.contains(&system_command(command)),
        has_other_program: arguments.upgrade_to.is_some(),
    })
}

/// The schedule for `--faults`.
fn random_schedule(
    faults: &FaultList,
    arguments: &Arguments,
    system: &dyn System,
) -> Result<Schedule, Error> {
    let names = vocabulary(system)?;
    let list = maelstrom::with_own_names(&faults.to_string(), arguments);
    let specs = timed::specs(&list, &names).map_err(|error| Error::Argument(error.to_string()))?;
    let limit = arguments.time_limit.unwrap_or(TIME_LIMIT).0;
    let Arguments { seed, interval: Span(interval), nodes, .. } = *arguments;
    let (is_steered, outline) =
        (arguments.storm || specs.iter().any(FaultSpec::steers), Outline::of(system, nodes));
    for (spec, situation) in specs.iter().filter_map(|spec| Some((spec, spec.situation()?))) {
        if let Some(lack) = situation.lack(outline.kinds.len(), outline.groups()) {
            return Err(Error::Argument(format!(
                "`{spec}` needs a description with {lack} (hint: another situation)"
            )));
        }
    }
    let election =
        if is_steered { Some(failover(arguments, system)) } else { pace(arguments, system, limit) };
    let completed = Vec::from_iter(specs.iter().map(|spec| names.completed(*spec)));
    let drawn = || match election {
        Some(election) => Schedule::targeted(seed, &completed, interval, limit, nodes, election),
        None => Schedule::random(seed, &completed, interval, limit, nodes),
    };
    let mut schedule = match timed::Sequence::parse(&list, &names).map_err(Error::Argument)? {
        Some(_) if arguments.storm => {
            return Err(Error::Argument(
                "a storm chooses the times of its faults (hint: leave out --storm, or the times after `+`)"
                    .into(),
            ));
        }
        None if arguments.storm => Tour::within_storm(
            &specs,
            features::avoided(system),
            outline.parts,
            failover(arguments, system),
            seed,
        )
        .and_then(|tour| Storm::new(tour.with_names(names), &specs, nodes)?.schedule(limit))
        .map_err(Error::Argument)?,
        Some(sequence) => sequence.repeat(seed, interval, limit, nodes).map_err(Error::Argument)?,
        None if is_steered => Tour::new(&specs, outline.parts, failover(arguments, system), seed)
            .and_then(|tour| tour.with_names(names).schedule(limit))
            .map_err(Error::Argument)?,
        None => drawn().map_err(|error| Error::Argument(error.to_string()))?,
    };
    let aims_at_inferred = has_inferred_leader(arguments, system)
        && election.is_some()
        && unknown_role(&schedule, Some(faults), arguments, system).is_none();
    if system.profile().leadership != Leadership::Reported && !aims_at_inferred {
        schedule = schedule.without_roles(&specs);
    }
    match missing_requirement(&schedule, arguments, system) {
        Some((_, reason)) => Err(Error::Argument(reason)),
        None => Ok(Schedule { end: schedule.end.filter(|_| is_steered).or(Some(end_at(limit))), ..schedule }),
    }
}

/// Whether a description does not say who leads, so that only the answers to clients can show it.
pub(in crate::run) fn has_inferred_leader(arguments: &Arguments, system: &dyn System) -> bool {
    arguments.system.is_description()
        && system.profile().leadership == Leadership::Inferred
        && arguments.nodes > 1
}

/// See [`super::RunPlan::unknown_role`]. `faults` is the list from which `schedule` was drawn, or `None` for a schedule file.
pub(super) fn unknown_role(
    schedule: &Schedule,
    faults: Option<&FaultList>,
    arguments: &Arguments,
    system: &dyn System,
) -> Option<String> {
    let (named, hint) = match (system.profile().leadership, faults) {
        // A single node is its own leader.
        (Leadership::Unknown(hint), _) if arguments.nodes > 1 => (schedule.clone(), hint),
        // Who names a role wants that node, and nobody knows before the run whether clients can see it. A schedule file is different:
        // it may have been recorded with an inferred leader.
        (_, Some(faults)) if has_inferred_leader(arguments, system) => {
            let specs = Vec::from_iter(faults.iter().map(|fault| fault.spec));
            (schedule.clone().without_roles(&specs), "add `[leader]` to the description")
        }
        _ => return None,
    };
    let (fault, name) =
        (named.faults.iter().find(|planned| planned.fault.needs_leader())?.fault, system.name());
    Some(format!(
        "`{fault}` needs the leader, and `{name}` reports none, so the fault cannot take effect (hint: {hint}, or use a target such as `@one`)"
    ))
}

/// The time of a failover, by which the steps of situations are timed: `--interval` if the user gives it, or else the election timeout.
fn failover(arguments: &Arguments, system: &dyn System) -> Duration {
    let is_given = flags::of(arguments).iter().any(|flag| flag.name == "interval");
    arguments.election_timeout_of(system).filter(|_| !is_given).unwrap_or(arguments.interval.0)
}

/// The election timeout by which faults are timed so that they meet each other. `None` if they come only at random.
fn pace(arguments: &Arguments, system: &dyn System, limit: Duration) -> Option<Duration> {
    /// For a description that does not say it: between the usual ones of a teaching Raft and of a server.
    const GUESS: Duration = Duration::from_millis(500);
    /// A run with fewer election timeouts has no room for sequences.
    const SEQUENCE_ELECTIONS: u32 = 100;
    let election = arguments.election_timeout_of(system);
    let is_quick = system.profile().promises.has(Promise::QuickRecovery);
    let has_events = arguments.reads_traces(system) || is_observed(arguments, system);
    let has_default_pace = arguments.has_default_interval();
    if has_events && election.is_some() && (is_quick || has_default_pace) {
        return election;
    }
    // A user who asks for another interval may know that the system needs it.
    let is_open = flags::of(arguments).iter().all(|flag| flag.name != "interval");
    let may_guess = has_default_pace && system.profile().has_described_responses;
    let election = election.or(may_guess.then_some(GUESS))?;
    (is_open && limit >= SEQUENCES_FROM.max(SEQUENCE_ELECTIONS * election)).then_some(election)
}

pub(super) fn end_at(limit: Duration) -> Anchor {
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
pub(super) fn read_schedule(
    file: &Path,
    arguments: &Arguments,
    system: &dyn System,
) -> Result<Schedule, Error> {
    let names = vocabulary(system)?;
    let invalid = |source| Error::InvalidFile(file.to_owned(), source);
    let text = read_text(file, " (hint: every run records its schedule, see runs/latest/schedule.toml)")?;
    let settings =
        Settings { nodes: arguments.nodes, seed: arguments.seed, interval: arguments.interval.0, names };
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
            && !system.profile().writes_traces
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
