//! Nodes that their own disk ends at a crash point. Such an end is no crash of the system, and the data must be lost before anything
//! else happens to the node.

use super::Cluster;
use crate::error::ClusterError;

impl Cluster {
    /// No node ends at a crash point until its fault takes the next step. Those that have just reached one are gone when this returns.
    /// So another fault finds each node either running or down.
    pub(crate) fn suspend_crash_points(&mut self) -> Result<(), ClusterError> {
        let all: Vec<usize> = (0..self.len()).collect();
        if let Some(disks) = &self.disks {
            all.iter().for_each(|&node| disks.suspend_crash_points(node, true));
        }
        self.await_crash_points(&all)
    }

    /// Waits for the end of those of these nodes that have reached a crash point.
    pub(crate) fn await_crash_points(&mut self, nodes: &[usize]) -> Result<(), ClusterError> {
        let is_hit = |node: &usize| self.disks.as_ref().is_some_and(|disks| disks.is_at_crash_point(*node));
        let hit: Vec<usize> = nodes.iter().copied().filter(is_hit).collect();
        if hit.is_empty() { Ok(()) } else { self.kill(&hit).map(drop) }
    }

    /// The ends of a node at crash points since the last call, one sentence each.
    pub(crate) fn take_crash_points(&mut self, node: usize) -> Vec<String> {
        std::mem::take(&mut self.nodes[node].crash_points)
    }

    /// Tells the disk of a node that its processes have ended. Returns where, if that was at a crash point.
    pub(super) fn settle_disk(&mut self, node: usize) -> Option<String> {
        let name = self.name(node).to_owned();
        self.ends.lives[node].ended(&self.nodes[node].launch.spec.folder);
        // A power loss changes the times of the files.
        if self.disks.is_some() {
            self.has_stored_load(node);
        }
        self.starts.end_service(node);
        match self.disks.as_mut()?.after_end(node) {
            Ok(ended) => {
                let (moment, lost) = ended?;
                self.nodes[node].crash_points.push(format!("{name} {moment}{lost}"));
                Some(moment)
            }
            Err(error) => {
                self.ends.disturb(format!("after a crash point of {name}: {error}"));
                Some("ended at a crash point".into())
            }
        }
    }
}
