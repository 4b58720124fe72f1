//! What a run owes: the list of all that it must test before it may be `valid`.
//!
//! The plan makes the list before the run starts, from what the user has asked for. `verdict/owed.rs` compares it with the evidence. So a
//! checker that is skipped, or that overlooks an item, cannot make a run pass.

use std::collections::BTreeSet;

use rafture_checker::raft::samples::Promise;
use rafture_nemesis::fault::Simulated;
use rafture_nemesis::schedule::default_faults;
use rafture_workloads::systems::{AdminCommand, System};
use serde::Serialize;

use super::RunPlan;
use crate::error::Error;
use crate::run::flags::Switch;
use crate::run::history::check_name;
use crate::run::{maelstrom, own_checks, verdict};

/// One thing that a run must test.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "kind", content = "name", rename_all = "kebab-case")]
pub(crate) enum Item {
    /// A checker with this name must judge the run.
    Checker(String),
    /// A program of `--checks` must run.
    Check(String),
    /// A rule that the description has turned on must be checked.
    Promise(Promise),
    /// An entry of `logs` in the description must match a file.
    Logs,
    /// This kind of fault must take effect.
    Fault(String),
    /// This kind of operation must succeed.
    Operation(String),
    /// An operation must succeed in this group. Only the run can add it, from `of-key` and the statuses.
    Group(String),
}

pub(crate) type Owed = BTreeSet<Item>;

impl RunPlan {
    /// What this run owes.
    pub(crate) fn owed(&self, system: &dyn System) -> Result<Owed, Error> {
        let (arguments, workloads) = (&self.arguments, self.arguments.workloads()?);
        let checkers = [
            (verdict::CRASHES, true),
            (verdict::LIVENESS, true),
            (verdict::RECOVERY, true),
            (
                verdict::INVARIANTS,
                arguments.reads_traces(system) || arguments.wants_self_checks() == Some(true),
            ),
            (verdict::OBSERVER, Switch::value(&arguments.observer) == Some(true)),
            (
                verdict::AVAILABILITY,
                maelstrom::options(arguments)?.is_some_and(|all| all.is_totally_available),
            ),
        ];
        let checkers = checkers.into_iter().filter(|(_, is_owed)| *is_owed).map(|(name, _)| name.to_owned());
        let histories = workloads.iter().map(|one| check_name((workloads.len() > 1).then_some(one.name())));
        let mut owed = Owed::from_iter(checkers.chain(histories).map(Item::Checker));
        let checks = arguments.checks.as_deref().map(own_checks::programs).transpose()?;
        owed.extend(checks.iter().flatten().map(|program| Item::Check(own_checks::name(program))));
        let promises = system.profile().asked_promises.iter().copied();
        owed.extend(promises.filter(|&promise| !self.suspends(promise, system)).map(Item::Promise));
        owed.extend((!system.profile().log_files.is_empty()).then_some(Item::Logs));
        owed.extend(self.owed_faults(system).into_iter().map(Item::Fault));
        owed.extend(workloads.iter().flat_map(|one| one.operations()).map(|f| Item::Operation(f.into())));
        Ok(owed)
    }

    /// A long run without `--faults` offers faults that a system may decline. Only the basic ones are owed then.
    /// A storm may not come to all of its kinds, so any fault that takes effect is enough.
    fn owed_faults(&self, system: &dyn System) -> BTreeSet<String> {
        if self.arguments.storm {
            return BTreeSet::new();
        }
        let all = BTreeSet::from_iter(self.schedule.injected().map(|fault| fault.kind.to_string()));
        let basic = BTreeSet::from_iter(all.iter().filter(|kind| default_faults::is_basic(kind)).cloned());
        if basic != all && self.has_default_faults(system) { basic } else { all }
    }

    /// Whether the flags of this run leave no occasion to check a promise. Another run can still check it.
    fn suspends(&self, promise: Promise, system: &dyn System) -> bool {
        let (loses_data, is_timed) = (self.schedule.loses_synced_data(), !self.schedule.changes_clocks());
        let leaves_out_transfers = system.profile().admin_commands.contains(&AdminCommand::Transfer)
            && (self.arguments.storm || !self.schedule.has(Simulated::Transfer));
        !self.arguments.has_observer()
            || match promise {
                Promise::Term | Promise::Vote | Promise::Commit => false,
                Promise::OneLeader | Promise::Durable => loses_data,
                Promise::State => loses_data || self.arguments.nodes == 1,
                Promise::Members | Promise::CatchUp => loses_data || !is_timed,
                Promise::Calm | Promise::PreVote | Promise::CheckQuorum => !is_timed,
                Promise::Transfer => !is_timed || leaves_out_transfers,
                // These describe the system, and have no check of their own.
                Promise::QuickRecovery | Promise::HarshFaults | Promise::AtomicStatus => true,
            }
    }
}

/// The list in one line, for `--dry-run`. The checkers have a line of their own there.
pub(super) fn describe(owed: &Owed) -> String {
    let word = |item: &Item| match item {
        Item::Checker(_) => None,
        Item::Check(name) | Item::Fault(name) | Item::Operation(name) | Item::Group(name) => {
            Some(name.clone())
        }
        Item::Promise(promise) => Some(promise.title().into()),
        Item::Logs => Some("logs".into()),
    };
    Vec::from_iter(owed.iter().filter_map(word)).join(", ")
}
