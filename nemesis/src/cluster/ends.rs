//! Who is to blame when a node ends by itself: nobody, a fault, the machine, or the system under test. Only the last is a crash.

use std::collections::BTreeSet;
use std::process::ExitStatus;

use super::Cluster;
use crate::error::ClusterError;
use crate::machine;
use crate::process::{self, NodeSpec, Process};

/// The ends of the nodes of one cluster.
#[derive(Debug)]
pub(super) struct Ends {
    /// For each node.
    excuses: Vec<Excuse>,
    /// One sentence each.
    crashes: Vec<String>,
    /// The first thing that the machine or another program did to a node, in a sentence.
    disturbance: Option<String>,
    /// Processes that the kernel had killed for lack of memory when the cluster was made.
    memory_kills: i64,
}

/// Why the end of a node is no crash.
#[derive(Debug, Clone, Default)]
struct Excuse {
    /// It was asked to end, or it leaves the cluster or joins it.
    is_expected: bool,
    /// An active fault may end it, or one that was just undone.
    may_end: bool,
    /// It ended because of such a fault, and is still down.
    ended_by_fault: bool,
}

impl Ends {
    pub(super) fn new(nodes: usize) -> Ends {
        let excuses = vec![Excuse::default(); nodes];
        Ends { excuses, crashes: Vec::new(), disturbance: None, memory_kills: machine::out_of_memory_kills() }
    }

    /// A node has a new process, or the cluster itself has ended the old one. Only what faults allow still holds.
    pub(super) fn reset(&mut self, node: usize) {
        self.excuses[node] = Excuse { may_end: self.excuses[node].may_end, ..Excuse::default() };
    }

    /// Records that the process of a node has ended with `status`.
    fn judge(&mut self, node: usize, spec: &NodeSpec, process: &Process, status: ExitStatus) {
        let (excuse, name) = (&mut self.excuses[node], &spec.name);
        if excuse.is_expected || excuse.may_end {
            excuse.ended_by_fault = !excuse.is_expected;
        } else if let Some(reason) = machine::reason_of_end(status, &spec.folder, self.memory_kills) {
            self.disturbance.get_or_insert(format!("{name} {reason}"));
        } else {
            let (how, words) = (process::describe(status), process.log_tail());
            self.crashes.push(format!("{name} ended by itself with {how}: {words}"));
        }
    }
}

impl Cluster {
    /// Checks which nodes have ended by themselves. They stay down.
    pub fn notice_crashes(&mut self) {
        for (number, node) in self.nodes.iter_mut().enumerate() {
            if let Some(status) = node.process.as_mut().and_then(Process::ended)
                && let Some(process) = node.process.take()
            {
                self.ends.judge(number, &node.launch.spec, &process, status);
            }
        }
    }

    /// From now on, it is a crash if a node ends by itself, except for these.
    pub fn allow_exits(&mut self, nodes: &BTreeSet<usize>) {
        for (node, excuse) in self.ends.excuses.iter_mut().enumerate() {
            excuse.may_end = nodes.contains(&node);
        }
    }

    /// Says whether a node may end by itself from now on, because it leaves the cluster or joins it. Otherwise that is a crash.
    pub fn expect_end(&mut self, node: usize, is_expected: bool) {
        self.ends.excuses[node].is_expected = is_expected;
    }

    /// The nodes that ended because of a fault and are still down.
    pub fn ended_by_fault(&self) -> Vec<usize> {
        (0..self.len()).filter(|&node| self.ends.excuses[node].ended_by_fault).collect()
    }

    /// Kills those of the nodes that cannot end by themselves now, because they are paused or wait for a sync. They count as ended by a fault.
    pub(crate) fn end_blocked(&mut self, nodes: &[usize]) -> Result<(), ClusterError> {
        for &node in nodes {
            if self.process(node).is_some_and(|process| process.is_paused() || process.is_ending()) {
                self.kill(&[node])?;
                self.ends.excuses[node].ended_by_fault = true;
            }
        }
        Ok(())
    }

    /// The nodes that crashed, one sentence each.
    pub fn crashes(&self) -> &[String] {
        &self.ends.crashes
    }

    /// The first node that the machine or another program ended, in a sentence. The system is not to blame for it.
    pub fn disturbance(&self) -> Option<&str> {
        self.ends.disturbance.as_deref()
    }

    /// The first node that ended although no fault ended it, in a sentence.
    pub fn unexpected_end(&self) -> Option<&str> {
        self.disturbance().or(self.crashes().first().map(String::as_str))
    }
}
