//! The properties of a described system, from its plan.

use rafture_checker::raft::samples::Promises;

use super::file::Description;
use super::file::expression::shown;
use super::file::probe::Probe;
use super::file::timing::TimingDescription;
use super::file::values::Time;
use super::operator::DescribedFault;
use super::plan::{Clients, Plan};
use crate::systems::built_in::BuiltIn;
use crate::systems::guarantees::Guarantees;
use crate::systems::profile::START_TIMEOUT;
use crate::systems::{AdminCommand, Leadership, Profile, SystemOption};

pub(super) fn of(name: &str, summary: &'static str, plan: &Plan) -> Profile {
    let file = &plan.file;
    let option = |name: &str, values: &[_], summary: &str| SystemOption {
        name: name.into(),
        values: values.iter().map(shown).collect(),
        summary: summary.into(),
    };
    // After an outage, the handshakes of hundreds of new clients would all time out, again and again.
    let has_tls = file.tls.iter().flat_map(|tls| &tls.ports).any(|port| port == "client");
    let has_processes =
        !plan.client_command().is_empty() || file.built_in().and_then(BuiltIn::dialect).is_some();
    let of_groups = file.groups.0.iter().filter_map(|(_, table)| table.promises.as_ref());
    Profile {
        name: name.into(),
        summary,
        usual_run: file.flags.clone(),
        options: file.options.iter().map(|(name, one)| option(name, &one.values, &one.summary)).collect(),
        settings: file.settings.lists().map(|(_, name, values)| option(name, values, "")).collect(),
        warnings: plan.warnings.iter().map(|warning| format!("{name}:{warning}")).collect(),
        program: match &file.version[..] {
            // `--program` can replace a script of any other server, which might start when it is asked for its version.
            [program, flag] if file.built_in_status && flag == "--version" => Some(program.into()),
            _ => None,
        },
        takes_program: true,
        start_timeout: file.start.timeout.map_or(START_TIMEOUT, |Time(limit)| limit),
        restarts_silent_nodes_after: None,
        supports_proxies: file.node.proxies,
        has_certificates: file.tls.is_some(),
        has_described_responses: !file.built_in_status,
        client_command: plan.client_command().to_vec(),
        needs_few_clients: file.few_clients || has_tls || has_processes,
        has_ambiguous_add: matches!(&plan.clients, Clients::Http(requests) if requests.contains_key("add")),
        leadership: match file.status_client() {
            Some(built_in) => built_in.leadership(),
            None if plan.reports_leader() => Leadership::Reported,
            None => Leadership::Inferred,
        },
        promises: plan.promises(None),
        asked_promises: of_groups.chain([&file.promises]).flat_map(Promises::asked).collect(),
        guarantees: guarantees(file),
        log_facts: file.facts.clone(),
        log_files: file.logs.clone(),
        writes_traces: plan.passes_on("{trace-file}"),
        has_planted_bugs: false,
        forgets_when_killed: file.node.keeps_data == Some(false),
        has_strict_disk: file.node.strict_disk,
        avoided_faults: file.avoid_faults.clone(),
        own_faults: faults(file),
        admin_commands: admin_commands(file),
        adds_running_nodes: file.commands.add_needs_running_node,
        default_timing: file.timing.as_ref().and_then(TimingDescription::default),
        timing_limits: file.timing.as_ref().map(TimingDescription::limits),
    }
}

fn guarantees(file: &Description) -> Guarantees {
    let options = file.options.iter().flat_map(|(name, option)| {
        option.gives_up.iter().map(move |(value, what)| (format!("{name}={value}"), *what))
    });
    Guarantees {
        options: options.collect(),
        cluster_sizes: match &file.cluster_sizes[..] {
            [] => file.sizes.iter().map(|(size, _)| *size).collect(),
            sizes => sizes.to_vec(),
        },
        workload: file.campaign_workload.clone(),
        lacks_safe_failover: file.safe_failover == Some(false),
    }
}

fn faults(file: &Description) -> Vec<DescribedFault> {
    let all = file.faults.iter().map(|(name, fault)| DescribedFault {
        name: name.clone(),
        target: fault.target.clone(),
        affects: fault.affects,
        apply: fault.apply.to_string(),
        proof: fault.proof.as_ref().map(Probe::to_string),
        undo: fault.undo.as_ref().map(Probe::to_string),
    });
    all.collect()
}

fn admin_commands(file: &Description) -> Vec<AdminCommand> {
    let mut all = file.commands.described();
    let has_transfer = file.status_client() == Some(BuiltIn::Nats) && file.commands.transfer.is_none();
    all.extend(has_transfer.then_some(AdminCommand::Transfer));
    all
}
