//! What the processes of a node get from the kernel: processor time, memory and clocks. The state is that of each [`Process`], and
//! ends with it.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use super::Cluster;
use crate::clocks::{ClockChange, ClockReading, ProcessClocks};
use crate::error::ClusterError;
use crate::process::Process;
use crate::quota::QuotaCounts;

impl Cluster {
    /// Limits each node to `share` of one processor, or removes the limit. Returns the processes.
    pub fn set_quota(&mut self, nodes: &[usize], share: Option<f64>) -> Result<Vec<u32>, ClusterError> {
        self.notice_crashes();
        self.each_surviving(nodes, "limit the processor time of", |_, process| {
            process.set_quota(share).map(|()| process.id())
        })
    }

    /// How often the quotas of nodes have taken effect.
    pub fn quotas(&self, nodes: &[usize]) -> Vec<QuotaCounts> {
        nodes.iter().filter_map(|&node| self.process(node)?.quota_counts()).collect()
    }

    /// Sets `RLIMIT_AS` of nodes, so that they get no further memory. Returns the bytes of address space that each has.
    pub fn limit_memory(&mut self, nodes: &[usize]) -> Result<Vec<u64>, ClusterError> {
        self.notice_crashes();
        self.each_surviving(nodes, "limit the memory of", |_, process| process.limit_memory())
    }

    /// Lets nodes have more memory again.
    pub fn free_memory(&mut self, nodes: &[usize]) {
        self.running(nodes).for_each(Process::free_memory);
    }

    /// Changes the clocks of nodes until their processes end. Returns the processes.
    pub fn change_clocks(
        &mut self,
        changes: &BTreeMap<usize, ClockChange>,
    ) -> Result<Vec<u32>, ClusterError> {
        self.notice_crashes();
        let nodes: Vec<usize> = changes.keys().copied().collect();
        let changed = self.each_traced(&nodes, "change the clocks of", |node, process| {
            process.unless_ended(|process| Ok((process.id(), process.clocks()?.set(&changes[&node])?)))
        });
        // All clocks are changed before anything waits for threads that are in the kernel.
        Ok(changed?.into_iter().flatten().map(|(process, _blocked)| process).collect())
    }

    /// How long the last change of a node's clocks took; zero if it is down.
    pub fn clocks_took(&mut self, node: usize) -> Duration {
        let clocks = self.nodes[node].process.as_mut().and_then(Process::used_clocks);
        clocks.map_or(Duration::ZERO, |clocks| clocks.took())
    }

    /// Names the process of a node that serves, and says how many others it has: `python3 (process 712)`.
    pub(crate) fn server(&mut self, node: usize) -> Option<String> {
        let (id, others) = self.nodes[node].process.as_mut()?.server();
        let name = std::fs::read_to_string(format!("/proc/{id}/comm")).ok()?;
        let among = if others == 0 { String::new() } else { format!(", one of {}", others + 1) };
        Some(format!("{} (process {id}{among})", name.trim_end()))
    }

    /// Makes the process of a node that serves read its clocks. `None` if the node is down.
    pub fn read_clocks(&mut self, node: usize) -> Result<Option<[ClockReading; 2]>, ClusterError> {
        Ok(self.each_traced(&[node], "read the clocks of", |_, process| process.clocks()?.read())?.pop())
    }

    /// Sets the clocks of nodes right. They are right already if a node was restarted meanwhile.
    pub fn restore_clocks(&mut self, nodes: &[usize]) -> Result<(), ClusterError> {
        let restore =
            |_, process: &mut Process| process.changed_clocks().map_or(Ok(()), ProcessClocks::restore);
        self.each_traced(nodes, "restore the clocks of", restore).map(drop)
    }

    /// Gives changes of clocks to new processes, ends their overdue waits, and removes what is left of changes that are over. It must be
    /// called often while clocks are wrong.
    pub fn settle_clocks(&mut self) {
        let processes = self.nodes.iter_mut().filter_map(|node| node.process.as_mut());
        let running = processes.filter(|process| !process.is_paused());
        running.filter_map(Process::changed_clocks).for_each(ProcessClocks::settle);
    }

    /// Like [`Cluster::each`], but quotas send no signals meanwhile, because a traced process must keep its state.
    fn each_traced<T>(
        &mut self,
        nodes: &[usize],
        task: &str,
        act: impl FnMut(usize, &mut Process) -> io::Result<T>,
    ) -> Result<Vec<T>, ClusterError> {
        self.running(nodes).for_each(|process| process.suspend_quota(true));
        let results = self.each(nodes, task, act);
        self.running(nodes).for_each(|process| process.suspend_quota(false));
        results
    }
}
