//! Refuses the flags of a run that are wrong, or that do not fit the system or each other. Each error is one line with a hint.

use std::path::Path;

use rafture_checker::consistency::Consistency;
use rafture_nemesis::fault::{Fault, NodeNumber, Requirement, Target};
use rafture_nemesis::hosts::{NODES_MAX, NetworkChoice};
use rafture_nemesis::schedule::Schedule;
use rafture_node::rules::Defect;
use rafture_workloads::systems::described::groups::Outline;
use rafture_workloads::systems::{self, System};

use crate::error::{Error, require};
use crate::model_program::is_program;
use crate::run::{Arguments, own_checks};

/// The checks that need no schedule. They come first, because a schedule cannot be made for a wrong number of nodes.
pub(super) fn check_flags(arguments: &Arguments, system: &dyn System) -> Result<(), Error> {
    require(serde_json::to_value(arguments).is_ok(), "a path is not UTF-8 (hint: use another name)")?;
    arguments.packages()?;
    check_numbers(arguments)?;
    check_workloads(arguments, system)?;
    check_abilities(arguments, system)?;
    system
        .described()
        .and_then(|one| one.missing_connection(arguments.nodes))
        .map_or(Ok(()), |reason| Err(Error::Argument(reason)))?;
    arguments.checks.as_deref().map(own_checks::programs).transpose()?;
    require(
        !arguments.exact || arguments.hosts.is_none(),
        "`--exact` and `--hosts` exclude each other (hint: leave one of them out)",
    )?;
    require(
        !arguments.exact || rafture_workloads::systems::described::Secrets::known().is_empty(),
        "`--exact` does not work with `{env-NAME}`, because a recording would keep the value (hint: leave out --exact)",
    )?;
    require(
        !arguments.exact || !Outline::of(system, arguments.nodes).has_parts(),
        "`--exact` does not work with `[kinds]` or `[groups]`, because a recording does not keep what the groups have reported (hint: leave it out)",
    )?;
    require(
        arguments.hosts.is_none() || !system.profile().has_certificates,
        "`[tls]` does not work with `--hosts`: its files are on this machine (hint: leave one of them out)",
    )?;
    if arguments.crash_images.is_some() {
        let refused = |reason| Error::Argument(format!("`--crash-images` does not work here: {reason}"));
        crate::run::images::fairness::power(arguments, system).map_err(refused)?;
    }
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
    Ok(())
}

/// Refuses a fault between clients and nodes that `--faults` aims at nodes without clients.
pub(super) fn check_targets(arguments: &Arguments, system: &dyn System) -> Result<(), Error> {
    let with_clients = Outline::of(system, arguments.nodes).client_nodes;
    for spec in arguments.faults.iter().flat_map(|list| list.iter()).map(|listed| listed.spec) {
        let Some(target) = spec.target else { continue };
        let fault = Fault { kind: spec.kind, shape: spec.shape, strength: spec.strength, target };
        let is_idle = match target {
            Target::Node(NodeNumber(number)) => {
                (1..=arguments.nodes).contains(&number) && !with_clients.contains(&(number - 1))
            }
            _ => spec
                .kind
                .scope()
                .is_some_and(|scope| system.described().is_some_and(|one| one.lacks_clients(scope))),
        };
        require(
            !(fault.concerns_clients() && is_idle),
            &format!(
                "`{spec}` can have no effect, because no client goes to its target (hint: a kind without `clients = false`)"
            ),
        )?;
    }
    Ok(())
}

/// Checks the flags that only work with some faults.
pub(super) fn check_schedule(arguments: &Arguments, schedule: &Schedule) -> Result<(), Error> {
    if let Some(program) = &arguments.upgrade_to {
        require(
            schedule.needs(Requirement::OtherProgram),
            "`--upgrade-to` has no effect without the fault `upgrade` (hint: --faults upgrade)",
        )?;
        if arguments.upgrade_package()?.is_none() {
            require_program(program, " (hint: --upgrade-to PROGRAM)")?;
        }
    }
    require(
        arguments.audit_disks != Some(true) || !schedule.loses_synced_data(),
        "`--trial-crashes` does not work with faults that destroy synced data (hint: leave it out)",
    )?;
    require(
        arguments.audit_disks != Some(true) || arguments.wants_self_checks() != Some(false),
        "`--trial-crashes` does not work with `--self-checks off` (hint: leave one of them out)",
    )
}

/// Checks that the system, the model, the consistency and the number of clients fit the workloads.
fn check_workloads(arguments: &Arguments, system: &dyn System) -> Result<(), Error> {
    let workloads = arguments.workloads()?;
    for workload in &workloads {
        systems::check_support(system, &**workload).map_err(Error::Argument)?;
    }
    if let Some(program) = arguments.model.as_deref() {
        require(
            is_program(program),
            "`--model` of a run is a program (hint: `--model ./model.py`; `--workload` chooses a built-in model)",
        )?;
        require(workloads.len() == 1, "`--model` needs a single workload (hint: make a run for each)")?;
    }
    if let Some(name) = &arguments.consistency {
        require(
            arguments.model.is_none() || name == "linearizable",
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
    let (clients, least) = (arguments.clients()?, 2 * workloads.len());
    // An open loop starts enough clients by itself.
    require(
        workloads.len() == 1 || arguments.rate.is_some() || clients >= least,
        &format!("{clients} clients are too few for these workloads (hint: --concurrency {least})"),
    )
}

/// Checks what only some systems support.
fn check_abilities(arguments: &Arguments, system: &dyn System) -> Result<(), Error> {
    let name = system.name();
    if let Some(defect) = &arguments.defect {
        defect.parse::<Defect>().map_err(Error::Argument)?;
    }
    let network: NetworkChoice = arguments.network.parse().map_err(Error::Argument)?;
    require(
        network != NetworkChoice::Proxy || system.profile().supports_proxies,
        &format!(
            "`{name}` cannot be tested with `--network proxy`: its nodes have one address for all peers (hint: --network netns)"
        ),
    )?;
    if let Some(program) = &arguments.program {
        require(
            system.profile().takes_program,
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
            !is_given || system.profile().has_planted_bugs && arguments.hosts.is_none(),
            &format!("`--{flag}` is only for the built-in node on this machine (hint: leave it out)"),
        )?;
    }
    require(
        arguments.defect.is_none() || system.profile().has_planted_bugs,
        &format!("`{name}` has no planted bugs (hint: leave out --defect)"),
    )
}

fn require_program(program: &Path, hint: &'static str) -> Result<(), Error> {
    let found = program.metadata();
    let found = found.map_err(|source| Error::UnreadableFile(program.to_owned(), source, hint))?;
    require(found.is_file(), &format!("`{}` is not a program{hint}", program.display()))
}

fn check_numbers(arguments: &Arguments) -> Result<(), Error> {
    let Arguments { nodes, rate, heartbeat, election_timeout, .. } = arguments;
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
    let durations = [arguments.time_limit, Some(arguments.interval), arguments.operation_timeout];
    require(
        durations.iter().flatten().all(|duration| !duration.0.is_zero()),
        "`--time-limit`, `--interval` and `--operation-timeout` must be longer than 0s",
    )
}
