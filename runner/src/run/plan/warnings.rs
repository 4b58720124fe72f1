//! The flags of a run that have no effect on its plan. They are not refused, because releases have made such runs.
//!
//! The answer depends on the system and on the schedule. For the other commands, see `cli/ignored.rs`.

use std::path::Path;
use std::time::Duration;

use rafture_checker::models::ModelKind;
use rafture_nemesis::fault::Requirement;
use rafture_workloads::systems::System;

use super::{RunPlan, faults};
use crate::duration::{Range, Span};
use crate::run::flags::{self, Flag, Switch};
use crate::run::{Arguments, observation, preview_launch};

/// A change of a timeout that no system rounds away.
const LONGER: Duration = Duration::from_secs(10);

impl RunPlan {
    /// What the user has asked for and will not get, one line each.
    pub fn warnings(&self, system: &dyn System) -> Vec<String> {
        self.warnings_for(&flags::of(&self.arguments), system)
    }

    /// The same for a caller that knows the `typed` flags. The plan alone does not show a flag that was given its default value.
    pub fn warnings_for(&self, typed: &[Flag], system: &dyn System) -> Vec<String> {
        let warning = |flag: &Flag| Some(flags::no_effect(&flag.name, self.ignores(flag, system)?));
        let ignored = typed.iter().filter_map(warning);
        system.profile().warnings.iter().cloned().chain(ignored).chain(self.unknown_role(system)).collect()
    }

    /// The circumstance in which `flag` has no effect, if this plan has it.
    pub fn ignores(&self, flag: &Flag, system: &dyn System) -> Option<&'static str> {
        let arguments = &self.arguments;
        Some(match &*flag.name {
            "pack" if arguments.pack && !arguments.exact && arguments.crash_images.is_none() => {
                "without `--exact` or `--crash-images`"
            }
            "nodes" if flag.value.parse() != Ok(arguments.nodes) => "with `--hosts`: each host is one node",
            "network" if arguments.hosts.is_some() => "with `--hosts`",
            "files" if !self.schedule.needs(Requirement::Fuse) => "without disk faults",
            "storm" if arguments.storm && self.schedule.faults.is_empty() => "without faults",
            "interval" if !self.uses_interval(system) => "without random faults",
            "concurrency" if !self.uses_concurrency(system) => "with `--rate`",
            "option" if !self.uses_option(&flag.value, system) => "on the reads and watches of this workload",
            "election-timeout" if !self.uses_election_timeout(system) => "on this system",
            "heartbeat" if !self.uses_heartbeat(system) => "on this system",
            "observer" if Switch::value(&arguments.observer) == Some(true) && !self.uses_observer(system) => {
                "on this system"
            }
            "self-checks" if arguments.wants_self_checks() == Some(true) && !self.has_self_checks() => {
                "without built-in nodes on this machine"
            }
            _ => return None,
        })
    }

    /// In a schedule file, only a random phase without its own `interval` uses the flag. A pipe cannot be read again to find that out.
    fn uses_interval(&self, system: &dyn System) -> bool {
        let Some(file) = self.arguments.schedule_file.as_ref().filter(|file| file.is_file()) else {
            return !self.schedule.faults.is_empty();
        };
        let faster = Arguments { interval: Span(self.arguments.interval.0 / 4), ..self.arguments.clone() };
        !faults::read_schedule(file, &faster, system).is_ok_and(|other| other == self.schedule)
    }

    /// An open loop starts as many clients as its rate needs, unless clients are expensive, compete for leases, or have watch streams.
    fn uses_concurrency(&self, system: &dyn System) -> bool {
        let needs_few = self.has_model(ModelKind::Lease) || self.has_model(ModelKind::Etcd);
        self.arguments.rate.is_none() || system.profile().needs_few_clients || needs_few
    }

    /// The workloads of etcd's API draw their kinds of reads and watches from the seed.
    fn uses_option(&self, option: &str, system: &dyn System) -> bool {
        let is_drawn = option.starts_with("read=") || option.starts_with("watches=");
        !(is_drawn && system.name() == "etcd" && self.has_model(ModelKind::Etcd))
    }

    fn has_model(&self, model: ModelKind) -> bool {
        self.arguments.workloads().unwrap_or_default().iter().any(|workload| workload.model() == model)
    }

    fn uses_observer(&self, system: &dyn System) -> bool {
        observation::is_observed(&self.arguments, system)
            || observation::can_compare_replicas(system, self.arguments.nodes)
    }

    fn uses_election_timeout(&self, system: &dyn System) -> bool {
        let mut other = self.clone();
        let Range { low, high } = self.arguments.election_timeout;
        other.arguments.election_timeout = Range { low: low + LONGER, high: high + LONGER };
        system.profile().timing_limits.is_some()
            || self.starts_nodes_unlike(&other)
            || self.describes("{election-")
    }

    /// In a description with `[timing]`, the heartbeat follows from the election timeout.
    fn uses_heartbeat(&self, system: &dyn System) -> bool {
        let mut other = self.clone();
        other.arguments.heartbeat.0 += LONGER;
        self.starts_nodes_unlike(&other)
            || system.profile().timing_limits.is_none() && self.describes("{heartbeat-")
    }

    /// A described system remembers its latest launch, so the comparison must not use the system of the run.
    fn starts_nodes_unlike(&self, other: &RunPlan) -> bool {
        let Ok(system) = self.arguments.configured_system() else { return true };
        let launch = |plan| preview_launch(plan, &*system, Path::new("rafture"));
        launch(self) != launch(other)
    }

    /// A description can also pass a value in a request after the start, which no launch shows.
    fn describes(&self, placeholder: &str) -> bool {
        crate::run::read_text(std::path::Path::new(self.arguments.system.without_version()), "")
            .is_ok_and(|text| text.contains(placeholder))
    }
}
