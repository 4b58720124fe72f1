//! Draws a sequence of faults that meet each other. Independent faults seldom do, and most code for recovery runs only then.
//!
//! Each family leads to a situation that every replicated system has. The kinds of faults, their targets and their times are drawn.

use rand::seq::IndexedRandom;

use super::draw::{Draw, Writes, time};
use crate::batch::campaign::features;

/// The length of a fault that only has to happen.
const MOMENT_S: f64 = 0.1;
/// The ways to take a node away. A partition comes most often, because the node keeps its memory and its clients.
const ABSENCES: [&str; 6] =
    ["partition:isolate", "partition:isolate", "partition:isolate", "partition:isolate", "pause", "kill"];

/// A fault with its start and its end in seconds.
type Step = (String, f64, f64);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Family {
    CatchUp,
    InterruptedCommand,
    SlowRecovery,
}

impl Family {
    /// The families take turns with runs that have no sequence. A slow system gets so few runs that chance would leave a family out.
    pub(super) fn in_turn(turn: usize) -> Option<Family> {
        let [catch_up, command, recovery] =
            [Family::CatchUp, Family::InterruptedCommand, Family::SlowRecovery].map(Some);
        let all = [
            None, catch_up, None, recovery, command, None, catch_up, None, recovery, None, catch_up, command,
        ];
        all[turn % all.len()]
    }
}

impl Draw<'_> {
    /// The faults, and the length of one round. `None` if the night lacks the nodes or the faults for this family.
    pub(super) fn sequence(&mut self, family: Family) -> Option<(Vec<String>, f64)> {
        let steps = match family {
            Family::SlowRecovery => self.slow_recovery(),
            _ if self.nodes() < 3 => None,
            Family::CatchUp => self.catch_up(),
            Family::InterruptedCommand => self.interrupted_command(),
        }?;
        let start = |seconds: f64| if seconds > 0.0 { time(seconds) } else { "0s".into() };
        let faults = steps.iter().map(|(fault, from_s, to_s)| {
            // Rounding must not take the whole length of a short fault.
            let earliest_end_s = ((from_s * 10.0).round() + 1.0) / 10.0;
            format!("{fault}+{}..{}", start(*from_s), time(to_s.max(earliest_end_s)))
        });
        Some((faults.collect(), steps.iter().map(|step| step.2).fold(0.0, f64::max)))
    }

    /// One of these faults that the night may use. A fault that a campaign file gives with details is not varied.
    fn allowed(&mut self, faults: &[&'static str]) -> Option<&'static str> {
        let is_allowed =
            |fault: &&str| self.space.faults.iter().any(|own| own == fault || own == features::kind(fault));
        Vec::from_iter(faults.iter().copied().filter(is_allowed)).choose(&mut self.random).copied()
    }

    /// A node misses writes, and the others may discard them from their logs. Then it catches up, perhaps under another fault.
    fn catch_up(&mut self) -> Option<Vec<Step>> {
        let (failover_s, nodes, snapshot) =
            (self.measured.failover_s, self.nodes(), self.allowed(&["snapshot"]));
        // A leader also has entries that conflict. But the other nodes can be named only if the absent one is named.
        let is_leader = self.space.knows_leader() && self.chance(if snapshot.is_some() { 0.6 } else { 0.15 });
        let (absent, returned) = match is_leader {
            true => ("leader".to_owned(), "old-leader".to_owned()),
            false => (format!("n{nodes}"), format!("n{nodes}")),
        };
        let absence = self.allowed(&ABSENCES)?;
        self.writes = match snapshot {
            _ if is_leader && absence.starts_with("partition") => Writes::Waiting,
            None => Writes::Many,
            Some(_) => Writes::Any,
        };
        let back_s = failover_s.max(0.7) * self.one_of(&[1.5, 2.0, 3.0]);
        let mut steps = vec![(format!("{absence}@{absent}"), 0.0, back_s)];
        let late_s = back_s * self.one_of(&[0.7, 0.85]);
        if snapshot.is_some() && self.chance(0.8) {
            steps.push(("snapshot@all".into(), late_s, late_s + MOMENT_S));
        } else if !is_leader && self.allowed(&["kill"]).is_some() && self.chance(0.8) {
            // Many systems keep the entries behind their snapshot only in memory.
            steps.extend((1..nodes).map(|node| (format!("kill@n{node}"), late_s, late_s + MOMENT_S)));
        }
        let (pace_s, is_struck) = (failover_s.max(self.measured.restart_s), self.chance(0.45));
        let faults = ["crash-point", "crash-point:kill", "crash-point:kill", "slow-disk", "reset"];
        if let Some(fault) = self.allowed(&faults).filter(|_| is_struck) {
            // Each crash takes the next point, so the node needs many starts to get through.
            let length_s = if fault.starts_with("crash-point") { 25.0 } else { 2.0 * pace_s };
            steps.push((format!("{fault}@{returned}"), back_s, back_s + length_s));
        }
        Some(steps)
    }

    /// A command of an operator meets a node that is away. The operator may repeat it, and the leader may fail before it is done.
    fn interrupted_command(&mut self) -> Option<Vec<Step>> {
        let command =
            self.allowed(&["transfer", "transfer", "membership"]).filter(|_| self.space.knows_leader())?;
        let (absence, gap_s) = (self.allowed(&ABSENCES)?, (0.6 * self.measured.failover_s).max(0.3));
        // Only a partitioned leader can still take a command.
        let is_leader = absence.starts_with("partition") && self.chance(0.25);
        let (first_s, tries) =
            if is_leader { (MOMENT_S, 1) } else { (gap_s / 2.0, self.one_of(&[1, 2, 2, 3])) };
        let times_s = (0..tries).map(|number| first_s + f64::from(number) * gap_s);
        let mut steps =
            Vec::from_iter(times_s.map(|at_s| (format!("{command}@follower"), at_s, at_s + MOMENT_S)));
        let mut back_s = steps.last()?.2 + if is_leader { 2.0 * gap_s } else { self.one_of(&[0.0, gap_s]) };
        if !is_leader && self.chance(0.6) {
            steps.push((format!("{}@leader", self.allowed(&ABSENCES)?), back_s, back_s + gap_s));
            back_s += gap_s;
        }
        steps
            .insert(0, (format!("{absence}@{}", if is_leader { "leader" } else { "follower" }), 0.0, back_s));
        Some(steps)
    }

    /// Nodes fail and recover while disks or links are slow. Short states then last long enough for a client or a crash to meet them.
    fn slow_recovery(&mut self) -> Option<Vec<Step>> {
        let (failover_s, is_single) = (self.measured.failover_s, self.nodes() == 1);
        let failure = self.allowed(if is_single {
            &["kill", "power-loss", "power-loss"]
        } else {
            &["kill", "kill", "power-loss", "pause", "transfer"]
        })?;
        let leader = if self.space.knows_leader() { "leader" } else { "one" };
        let (target, length_s) = match failure {
            "pause" => (leader, failover_s * self.one_of(&[1.5, 3.0])),
            "transfer" => ("follower", MOMENT_S),
            _ if is_single => ("all", MOMENT_S),
            _ => (self.one_of(&["all", "all", "majority", leader]), MOMENT_S),
        };
        let at_s = self.one_of(&[0.5, 1.0]);
        // Neither a transfer nor a single node waits for an election timeout.
        let recovery_s = failover_s.max(self.measured.restart_s);
        let recovery_s = match failure {
            "transfer" => recovery_s.min(1.0),
            _ => self.pace_s(recovery_s).max(recovery_s.min(1.0)),
        };
        let end_s = at_s + length_s + 1.5 * recovery_s;
        let mut steps = vec![(format!("{failure}@{target}"), at_s, at_s + length_s)];
        let kinds: [&[&str]; 4] =
            [&["slow-disk"], &["delay"], &["slow-disk", "delay"], &["slow-disk", "delay"]];
        for kind in self.one_of(&kinds[..if is_single { 1 } else { kinds.len() }]) {
            // An election takes several round trips and syncs, and must still succeed.
            let ms = ((failover_s * 100.0).min(100.0) * self.one_of(&[0.5, 1.0])).ceil();
            steps.push((format!("{}={ms}ms@all", self.allowed(&[kind])?), 0.0, end_s));
        }
        Some(steps)
    }
}
