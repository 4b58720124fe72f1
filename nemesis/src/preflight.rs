//! What a schedule needs of the system and the machine, and which of it is missing. A run asks before it starts.

use crate::admin::AdminCommand;
use crate::fault::{Available, Fault, FaultSpec, Requirement, Simulated};
use crate::schedule::{PlannedFault, Schedule};
use crate::{clocks, disk};

impl Schedule {
    /// Whether any of its faults needs this.
    pub fn needs(&self, requirement: Requirement) -> bool {
        self.faults.iter().any(|planned| planned.fault.needs().contains(&requirement))
    }

    /// Whether members leave and join the cluster.
    pub fn changes_members(&self) -> bool {
        let changes = |requirement: &Requirement| matches!(requirement, Requirement::Commands(commands) if commands.contains(&AdminCommand::Add));
        self.faults.iter().any(|planned| planned.fault.needs().iter().any(changes))
    }

    /// Whether clocks jump or run at a wrong speed.
    pub fn changes_clocks(&self) -> bool {
        self.has(Simulated::Clock)
    }

    /// Whether it has a fault that does this.
    pub fn has(&self, what: Simulated) -> bool {
        self.faults.iter().any(|planned| planned.fault.kind.simulated == Some(what))
    }

    /// Whether a fault destroys data that was synced.
    pub fn loses_synced_data(&self) -> bool {
        self.faults.iter().any(|planned| planned.fault.kind.loses_synced_data)
    }

    /// The first fault that cannot be injected, and why, with a hint. `None` if nothing is missing.
    pub fn missing_requirement(&self, available: &Available<'_>) -> Option<(&PlannedFault, String)> {
        // Each is checked once: some checks start a process.
        let mut present: Vec<Requirement> = Vec::new();
        for planned in &self.faults {
            if let Available::Machine(hosts) = available
                && hosts.is_remote()
                && !planned.fault.kind.is_remote
            {
                let name = planned.fault.kind.name;
                return Some((
                    planned,
                    format!("`{name}` is not possible on other machines (hint: leave it out)"),
                ));
            }
            for requirement in planned.fault.needs() {
                if present.contains(requirement) {
                    continue;
                }
                if let Some(reason) = requirement.missing(&planned.fault, available) {
                    return Some((planned, reason));
                }
                present.push(*requirement);
            }
        }
        None
    }
}

impl Fault {
    fn needs(&self) -> &'static [Requirement] {
        (self.kind.needs)(self)
    }
}

impl Requirement {
    fn missing(self, fault: &Fault, available: &Available<'_>) -> Option<String> {
        let name = FaultSpec { shape: fault.shape, ..FaultSpec::of(fault.kind) };
        let here = |reason: String| format!("`{name}` cannot run here: {reason}");
        match (self, available) {
            (Requirement::Commands(commands), Available::Plan { system, executes, .. }) => {
                let executes_all = commands.iter().all(|&command| executes(command));
                (!executes_all)
                    .then(|| format!("`{system}` does not support the fault `{name}` (hint: leave it out)"))
            }
            (Requirement::OtherProgram, Available::Plan { has_other_program, .. }) => (!has_other_program)
                .then(|| format!("`{name}` needs another build of the system (hint: --upgrade-to PROGRAM)")),
            (Requirement::Fuse, Available::Machine(_)) => disk::missing_requirement().map(here),
            (Requirement::Ptrace, Available::Machine(_)) => {
                clocks::check().err().map(|error| here(format!("{error} (hint: see `rafture doctor`)")))
            }
            (Requirement::Namespaces, Available::Machine(hosts)) if hosts.is_remote() => {
                Some(here("it is not possible on other machines".into()))
            }
            (Requirement::Namespaces, Available::Machine(hosts)) => hosts.missing_namespaces().map(here),
            (Requirement::Filter, Available::Machine(hosts)) => hosts.missing_filter().map(here),
            // The rest is checked at the other time.
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::fault::parse;
    use crate::hosts::{Hosts, NetworkChoice};

    fn schedule(faults: &str) -> Schedule {
        let specs = parse(faults).expect("faults");
        let (interval, limit) = (Duration::from_secs(1), Duration::from_secs(20));
        Schedule::random(1, &specs, interval, limit, 5).expect("a schedule")
    }

    #[test]
    fn the_first_missing_requirement_is_reported_with_its_fault() {
        let plan = |faults: &str| {
            let executes = |command| command == AdminCommand::Transfer;
            let available = Available::Plan { system: "etcd", executes: &executes, has_other_program: false };
            schedule(faults).missing_requirement(&available).map(|(_, reason)| reason)
        };
        assert_eq!(plan("kill,delay,power-loss,transfer"), None);
        assert_eq!(
            plan("kill,wipe").as_deref(),
            Some("`etcd` does not support the fault `wipe` (hint: leave it out)")
        );
        assert!(plan("upgrade").is_some_and(|reason| reason.contains("--upgrade-to PROGRAM")));
        let hosts = Hosts::open(NetworkChoice::Proxy, 1).expect("proxies need nothing");
        let machine = |faults: &str| {
            let schedule = schedule(faults);
            let missing = schedule.missing_requirement(&Available::Machine(&hosts));
            missing.map(|(planned, reason)| (planned.fault.kind.name, reason))
        };
        assert_eq!(machine("kill,partition:halves,membership"), None);
        for (faults, name) in [("kill,delay", "`delay`"), ("pause,partition:clients", "`partition:clients`")]
        {
            let (_, reason) = machine(faults).expect("namespaces are missing");
            assert!(
                reason.starts_with(&format!("{name} cannot run here: it needs network namespaces ")),
                "{reason}"
            );
        }
    }

    #[test]
    fn a_schedule_knows_what_it_needs() {
        assert!(
            schedule("kill,amnesia").needs(Requirement::Fuse) && !schedule("kill").needs(Requirement::Fuse)
        );
        assert!(schedule("wipe").changes_members() && !schedule("transfer").changes_members());
    }
}
