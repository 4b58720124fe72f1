//! The nodes of a cluster: starts, kills and pauses them, and knows which ones run.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use nix::sys::stat::fstat;

use crate::clocks::{ClockChange, ClockReading, ProcessClocks};
use crate::disk::Disks;
use crate::error::{ClusterError, failed};
use crate::hosts::Hosts;
use crate::machine;
use crate::process::{self, DATA, NodeSpec, Process, Spawner};
use crate::quota::QuotaCounts;

/// Prefix of folders in the folder of a node. `replaced-1` has the logs and traces of the first node that had the same address.
pub const REPLACED: &str = "replaced-";
/// How long a node may take to end after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// The state of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeState {
    /// It runs.
    Up,
    /// It is stopped.
    Paused,
    /// It has no process.
    Down,
}

/// A cluster. Dropping it kills all nodes.
///
/// An error says that the kernel refused something, or that a process is gone or did not react in time.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<Node>,
    /// The hosts of the nodes.
    pub hosts: Hosts,
    spawner: Spawner,
    crashes: Vec<String>,
    /// What the machine or another program did to nodes, one sentence each.
    disturbances: Vec<String>,
    /// Processes that the kernel had killed for lack of memory when the cluster was made.
    memory_kills: i64,
    /// The file systems on the data folders, if they are mounted. After the nodes, which must be gone when it is dropped.
    pub disks: Option<Disks>,
    /// The program that nodes are upgraded to.
    pub upgrade: Option<PathBuf>,
}

#[derive(Debug, Default)]
struct Node {
    spec: NodeSpec,
    process: Option<Process>,
    /// An active fault may end it, or one that was just undone.
    may_end: bool,
    /// It ended because of such a fault.
    ended_by_fault: bool,
    /// It is no crash if it ends: it was asked to, or it leaves the cluster or joins it.
    is_end_expected: bool,
    /// It is not a member of the cluster, and is started with the arguments for a new one.
    is_joining: bool,
    /// It must not be started before [`Cluster::allow_start`].
    is_wiped: bool,
    /// How many nodes had its address before.
    replaced: usize,
    /// A second process of it.
    twin: Option<Process>,
    /// The node on whose host it is started, if not on its own.
    host: Option<usize>,
}

impl Cluster {
    /// A cluster of nodes that are all down.
    pub fn new(hosts: Hosts, specs: Vec<NodeSpec>) -> io::Result<Cluster> {
        let nodes = specs.into_iter().map(|spec| Node { spec, ..Node::default() }).collect();
        Ok(Cluster {
            nodes,
            hosts,
            spawner: Spawner::start()?,
            crashes: Vec::new(),
            disturbances: Vec::new(),
            memory_kills: machine::out_of_memory_kills(),
            disks: None,
            upgrade: None,
        })
    }

    /// From now on, it is a crash if a node ends by itself, except for these.
    pub fn allow_exits(&mut self, nodes: &BTreeSet<usize>) {
        for (number, node) in self.nodes.iter_mut().enumerate() {
            node.may_end = nodes.contains(&number);
        }
    }

    /// The nodes that ended because of a fault and are still down.
    pub fn ended_by_fault(&self) -> Vec<usize> {
        (0..self.len()).filter(|&node| self.nodes[node].ended_by_fault).collect()
    }

    /// Number of nodes.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Whether it has no nodes.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// A node's name.
    pub fn name(&self, node: usize) -> &str {
        &self.nodes[node].spec.name
    }

    /// The folder of each node.
    pub fn folders(&self) -> Vec<PathBuf> {
        self.nodes.iter().map(|node| node.spec.folder.clone()).collect()
    }

    /// The state of a node.
    pub fn state(&self, node: usize) -> NodeState {
        match &self.nodes[node].process {
            None => NodeState::Down,
            Some(process) if process.is_paused() => NodeState::Paused,
            Some(_) => NodeState::Up,
        }
    }

    /// Kills those of the nodes that cannot end by themselves now, because they are paused or wait for a sync. They count as ended by a fault.
    pub(crate) fn end_blocked(&mut self, nodes: &[usize]) -> Result<(), ClusterError> {
        for &node in nodes {
            if self.nodes[node]
                .process
                .as_ref()
                .is_some_and(|process| process.is_paused() || process.is_ending())
            {
                self.kill(&[node])?;
                self.nodes[node].ended_by_fault = true;
            }
        }
        Ok(())
    }

    /// Whether a node has no data and must not be started yet.
    pub fn is_wiped(&self, node: usize) -> bool {
        self.nodes[node].is_wiped
    }

    /// Allows a node to start that was wiped.
    pub fn allow_start(&mut self, node: usize) {
        self.nodes[node].is_wiped = false;
    }

    /// Starts a node that is down, unless it was wiped and [`Cluster::allow_start`] was not called since.
    pub fn start(&mut self, node: usize) -> Result<(), ClusterError> {
        if self.nodes[node].process.is_some() || self.nodes[node].is_wiped {
            return Ok(());
        }
        if let Some(disks) = &mut self.disks {
            let prepared = disks.before_start(node).map_err(io::Error::other);
            prepared.map_err(failed(format!("start {}", self.name(node))))?;
        }
        let process = self.start_process(node, "")?;
        let Node { process: slot, ended_by_fault, is_end_expected, .. } = &mut self.nodes[node];
        (*slot, *ended_by_fault, *is_end_expected) = (Some(process), false, false);
        Ok(())
    }

    /// Starts a second process of a node, beside the first. Returns its number.
    pub fn start_twin(&mut self, node: usize) -> Result<u32, ClusterError> {
        let twin = self.start_process(node, "twin-")?;
        let process = twin.id();
        self.nodes[node].twin = Some(twin);
        Ok(process)
    }

    /// How the second process of a node ended, and the last line of its log. `None` while it runs.
    pub fn twin_ended(&mut self, node: usize) -> Option<String> {
        let twin = &mut self.nodes[node].twin;
        let status = twin.as_mut()?.ended()?;
        Some(format!("{}: {}", process::describe(status), twin.take()?.log_tail()))
    }

    /// Kills second processes of nodes.
    pub fn kill_twins(&mut self, nodes: &[usize]) -> Result<(), ClusterError> {
        for &node in nodes {
            let Node { spec, twin, .. } = &mut self.nodes[node];
            if let Some(mut twin) = twin.take() {
                let gone = twin.signal(Signal::SIGKILL).and_then(|()| twin.reap());
                gone.map_err(failed(format!("kill the second process of {}", spec.name)))?;
            }
        }
        Ok(())
    }

    fn start_process(&self, node: usize, prefix: &str) -> Result<Process, ClusterError> {
        let Node { spec, is_joining, host, .. } = &self.nodes[node];
        let host = host.unwrap_or(node);
        let namespace = self.hosts.namespace(host).map(|namespace| namespace.as_fd().try_clone_to_owned());
        let arguments = if *is_joining { &spec.joining } else { &spec.arguments };
        let [own, other] = [node, host].map(|host| self.hosts.addresses(host).client.ip().to_string());
        let arguments = arguments.iter().map(|argument| exchanged(argument, &own, &other)).collect();
        let chosen = NodeSpec { arguments, ..spec.clone() };
        let shell = self.hosts.shell(node);
        let start = |namespace| Process::start(&chosen, prefix, namespace, shell, &self.spawner);
        namespace.transpose().and_then(start).map_err(failed(format!("start {}", spec.name)))
    }

    /// How a node is started. A change takes effect at its next start.
    pub fn spec(&mut self, node: usize) -> &mut NodeSpec {
        &mut self.nodes[node].spec
    }

    /// The program that a node runs, according to the kernel. `None` if it is down.
    pub fn running_program(&self, node: usize) -> Option<PathBuf> {
        let process = self.nodes[node].process.as_ref()?;
        std::fs::read_link(format!("/proc/{}/exe", process.id())).ok()
    }

    /// From its next start on, a node runs on the host of `host`, with the address of that host. Its arguments name that address, and the
    /// other nodes do not know of it.
    ///
    /// # Errors
    /// If its arguments do not name its address: then it cannot know the new one either.
    pub fn move_to(&mut self, node: usize, host: usize) -> Result<(), ClusterError> {
        let address = self.hosts.addresses(node).client.ip().to_string();
        let Node { spec, host: place, .. } = &mut self.nodes[node];
        let has_address = |argument: &OsString| argument.to_string_lossy().contains(&address);
        if host != node && !spec.arguments.iter().any(has_address) {
            let error = io::Error::other("its arguments do not name its address");
            return Err(failed(format!("move {}", spec.name))(error));
        }
        *place = Some(host);
        Ok(())
    }

    /// The node on whose host a node runs, according to the kernel. `None` if it is down.
    pub fn running_on(&self, node: usize) -> Option<usize> {
        let process = self.nodes[node].process.as_ref()?;
        let namespace = std::fs::metadata(format!("/proc/{}/ns/net", process.id())).ok()?.ino();
        let is_there = |host: &usize| {
            let namespace_there = self.hosts.namespace(*host).and_then(|host| fstat(host).ok());
            namespace_there.is_some_and(|status| status.st_ino == namespace)
        };
        (0..self.len()).find(is_there)
    }

    /// Removes all data of a node that is down. Its next start is that of a new member on the same address. The logs and traces of the
    /// old one are moved into a folder with the prefix [`REPLACED`].
    pub fn wipe(&mut self, node: usize) -> Result<(), ClusterError> {
        let Node { spec, is_joining, is_wiped, replaced, .. } = &mut self.nodes[node];
        (*is_joining, *is_wiped, *replaced) = (true, true, *replaced + 1);
        let kept = spec.folder.join(format!("{REPLACED}{replaced}"));
        let removed = empty(&spec.folder.join(DATA)).and_then(|()| move_files(&spec.folder, &kept));
        removed.map_err(failed(format!("remove the data of {}", spec.name)))
    }

    /// Sends SIGTERM to nodes. It is not a crash when they end. Returns the processes.
    pub fn ask_to_end(&mut self, nodes: &[usize]) -> Result<Vec<u32>, ClusterError> {
        self.notice_crashes();
        nodes.iter().for_each(|&node| self.expect_end(node, true));
        self.signal(nodes, Signal::SIGTERM, "stop")
    }

    /// Says whether a node may end by itself from now on, because it leaves the cluster or joins it. Otherwise that is a crash.
    pub fn expect_end(&mut self, node: usize, is_expected: bool) {
        self.nodes[node].is_end_expected = is_expected;
    }

    /// Limits each node to `share` of one processor, or removes the limit. Returns the processes.
    pub fn set_quota(&mut self, nodes: &[usize], share: Option<f64>) -> Result<Vec<u32>, ClusterError> {
        self.notice_crashes();
        self.each(nodes, "limit the processor time of", |_, process| {
            process.set_quota(share).map(|()| process.id())
        })
    }

    /// How often the quotas of nodes have taken effect.
    pub fn quotas(&self, nodes: &[usize]) -> Vec<QuotaCounts> {
        let quota = |&node: &usize| self.nodes[node].process.as_ref()?.quota_counts();
        nodes.iter().filter_map(quota).collect()
    }

    /// Has the kernel refuse further memory to nodes. Returns the bytes of address space that each has.
    pub fn limit_memory(&mut self, nodes: &[usize]) -> Result<Vec<u64>, ClusterError> {
        self.notice_crashes();
        self.each(nodes, "limit the memory of", |_, process| process.limit_memory())
    }

    /// Lets nodes have more memory again.
    pub fn free_memory(&mut self, nodes: &[usize]) {
        self.running(nodes).for_each(Process::free_memory);
    }

    /// The processes of those of these nodes that run.
    fn running(&mut self, nodes: &[usize]) -> impl Iterator<Item = &mut Process> {
        let chosen = self.nodes.iter_mut().enumerate().filter(move |(number, _)| nodes.contains(number));
        chosen.filter_map(|(_, node)| node.process.as_mut())
    }

    /// Does something to the process of each node that runs. Returns all results, or the first error.
    fn each<T>(
        &mut self,
        nodes: &[usize],
        task: &'static str,
        mut act: impl FnMut(usize, &mut Process) -> io::Result<T>,
    ) -> Result<Vec<T>, ClusterError> {
        let mut results = Vec::new();
        for &node in nodes {
            let Node { spec, process, .. } = &mut self.nodes[node];
            if let Some(process) = process {
                results.push(act(node, process).map_err(failed(format!("{task} {}", spec.name))));
            }
        }
        results.into_iter().collect()
    }

    /// Has the quotas of these nodes send no signals for a while, because another function needs the processes to keep their state.
    fn suspend_quotas(&mut self, nodes: &[usize], is_suspended: bool) {
        self.running(nodes).for_each(|process| process.suspend_quota(is_suspended));
    }

    /// Sends SIGKILL to nodes, and does not wait: a process in the middle of a sync ends only when the disk is done. [`Cluster::kill`]
    /// waits. Returns the processes.
    pub fn begin_kill(&mut self, nodes: &[usize]) -> Result<Vec<u32>, ClusterError> {
        // A node that has ended by itself is not killed.
        self.notice_crashes();
        nodes.iter().for_each(|&node| self.expect_end(node, true));
        self.signal(nodes, Signal::SIGKILL, "kill")
    }

    /// Sends SIGSTOP to nodes, and does not wait until they are stopped. [`Cluster::pause`] waits. Returns the processes.
    pub fn begin_pause(&mut self, nodes: &[usize]) -> Result<Vec<u32>, ClusterError> {
        self.notice_crashes();
        self.suspend_quotas(nodes, true);
        self.signal(nodes, Signal::SIGSTOP, "pause")
    }

    /// Kills nodes, all at the same time, and waits until they are gone. Returns the processes.
    pub fn kill(&mut self, nodes: &[usize]) -> Result<Vec<u32>, ClusterError> {
        let processes = self.begin_kill(nodes)?;
        self.each(nodes, "kill", |_, process| process.reap())?;
        for &node in nodes {
            let Node { process, ended_by_fault, .. } = &mut self.nodes[node];
            (*process, *ended_by_fault) = (None, false);
        }
        Ok(processes)
    }

    /// Pauses nodes, all at the same time, and waits until they are stopped. Returns the processes.
    pub fn pause(&mut self, nodes: &[usize]) -> Result<Vec<u32>, ClusterError> {
        let processes = self.begin_pause(nodes)?;
        self.each(nodes, "pause", |_, process| process.await_stopped(true))?;
        Ok(processes)
    }

    /// Resumes nodes that are paused.
    pub fn resume(&mut self, nodes: &[usize]) -> Result<(), ClusterError> {
        self.signal(nodes, Signal::SIGCONT, "resume")?;
        self.notice_crashes();
        self.each(nodes, "resume", |_, process| process.await_stopped(false))?;
        self.suspend_quotas(nodes, false);
        Ok(())
    }

    /// Changes the clocks of nodes until their processes end. Returns the processes.
    pub fn change_clocks(
        &mut self,
        changes: &BTreeMap<usize, ClockChange>,
    ) -> Result<Vec<u32>, ClusterError> {
        self.notice_crashes();
        let nodes: Vec<usize> = changes.keys().copied().collect();
        self.suspend_quotas(&nodes, true);
        let changed = self.each(&nodes, "change the clocks of", |node, process| {
            Ok((process.id(), process.clocks()?.set(&changes[&node])?))
        });
        self.suspend_quotas(&nodes, false);
        // All clocks are changed before anything waits for threads that are in the kernel.
        Ok(changed?.into_iter().map(|(process, _blocked)| process).collect())
    }

    /// How long the last change of a node's clocks took; zero if it is down.
    pub fn clocks_took(&mut self, node: usize) -> Duration {
        let clocks = self.nodes[node].process.as_mut().and_then(Process::used_clocks);
        clocks.map_or(Duration::ZERO, |clocks| clocks.took())
    }

    /// Makes a node read its clocks. `None` if it is down.
    pub fn read_clocks(&mut self, node: usize) -> Result<Option<[ClockReading; 2]>, ClusterError> {
        self.suspend_quotas(&[node], true);
        let seen = self.each(&[node], "read the clocks of", |_, process| process.clocks()?.read());
        self.suspend_quotas(&[node], false);
        Ok(seen?.pop())
    }

    /// Sets the clocks of nodes right. They are right already if a node was restarted meanwhile.
    pub fn restore_clocks(&mut self, nodes: &[usize]) -> Result<(), ClusterError> {
        self.suspend_quotas(nodes, true);
        let restored = self.each(nodes, "restore the clocks of", |_, process| {
            process.used_clocks().map_or(Ok(()), ProcessClocks::restore)
        });
        self.suspend_quotas(nodes, false);
        restored.map(drop)
    }

    /// Removes what is left of changes to clocks that are right again.
    pub fn settle_clocks(&mut self) {
        let processes = self.nodes.iter_mut().filter_map(|node| node.process.as_mut());
        processes.filter_map(Process::used_clocks).for_each(ProcessClocks::settle);
    }

    fn signal(
        &mut self,
        nodes: &[usize],
        signal: Signal,
        task: &'static str,
    ) -> Result<Vec<u32>, ClusterError> {
        self.each(nodes, task, |_, process| process.signal(signal).map(|()| process.id()))
    }

    /// Checks which nodes have ended by themselves. They stay down.
    pub fn notice_crashes(&mut self) {
        for Node { spec, process, may_end, ended_by_fault, is_end_expected, .. } in &mut self.nodes {
            let Some(running) = process else {
                continue;
            };
            if let Some(status) = running.ended() {
                let name = &spec.name;
                if *is_end_expected || *may_end {
                    *ended_by_fault = !*is_end_expected;
                } else if let Some(reason) = machine::reason_of_end(status, &spec.folder, self.memory_kills) {
                    self.disturbances.push(format!("{name} {reason}"));
                } else {
                    let (how, words) = (process::describe(status), running.log_tail());
                    self.crashes.push(format!("{name} ended by itself with {how}: {words}"));
                }
                *process = None;
            }
        }
    }

    /// The nodes that crashed, one sentence each.
    pub fn crashes(&self) -> &[String] {
        &self.crashes
    }

    /// The first node that the machine or another program ended, in a sentence. The system is not to blame for it.
    pub fn disturbance(&self) -> Option<&str> {
        self.disturbances.first().map(String::as_str)
    }

    /// The first node that ended although no fault ended it, in a sentence.
    pub fn unexpected_end(&self) -> Option<&str> {
        self.disturbance().or(self.crashes.first().map(String::as_str))
    }

    /// The last line in the log of a running node; empty if it is down.
    pub fn log_tail(&self, node: usize) -> String {
        self.nodes[node].process.as_ref().map(Process::log_tail).unwrap_or_default()
    }

    /// Stops all nodes with SIGTERM, and kills those that do not end in time.
    pub fn stop(&mut self) -> Result<(), ClusterError> {
        let all: Vec<usize> = (0..self.len()).collect();
        self.kill_twins(&all)?;
        self.ask_to_end(&all)?;
        self.signal(&all, Signal::SIGCONT, "stop")?;
        let deadline = Instant::now() + STOP_TIMEOUT;
        for Node { process, .. } in &mut self.nodes {
            while let Some(running) = process.as_mut().filter(|_| Instant::now() < deadline) {
                match running.ended() {
                    Some(_) => *process = None,
                    None => std::thread::sleep(Duration::from_millis(1)),
                }
            }
        }
        self.kill(&all)?;
        self.fetch_files()
    }

    /// Copies the logs and traces of nodes on other machines here.
    fn fetch_files(&self) -> Result<(), ClusterError> {
        for (number, node) in self.nodes.iter().enumerate() {
            if let Some(shell) = self.hosts.shell(number) {
                let fetched = shell.fetch(&node.spec.folder);
                fetched.map_err(failed(format!("fetch the files of {}", node.spec.name)))?;
            }
        }
        Ok(())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let all: Vec<usize> = (0..self.len()).collect();
        // Errors are ignored: the nodes get a signal anyway when this process ends.
        let _ = self.kill_twins(&all);
        let _ = self.kill(&all);
    }
}

/// Moves the files of a folder into another. Folders stay.
/// The text with two IP addresses in each other's place.
fn exchanged(text: &OsStr, one: &str, other: &str) -> OsString {
    let Some(text) = text.to_str().filter(|_| one != other) else {
        return text.to_owned();
    };
    // `10.0.0.1` is also the beginning of `10.0.0.12`.
    let replaced = |text: &str, from: &str, to: &str| {
        let mut parts = text.split(from);
        let mut result = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            result += if part.starts_with(|next: char| next.is_ascii_digit()) { from } else { to };
            result += part;
        }
        result
    };
    const BETWEEN: &str = "\0";
    replaced(&replaced(&replaced(text, one, BETWEEN), other, one), BETWEEN, other).into()
}

fn move_files(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            std::fs::rename(entry.path(), to.join(entry.file_name()))?;
        }
    }
    Ok(())
}

/// Empties a folder without removing it, because something may be mounted there.
fn empty(folder: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => std::fs::remove_dir_all(entry.path())?,
            false => std::fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_addresses_are_exchanged() {
        let text = OsStr::new("n1=10.0.0.1:7001,n2=10.0.0.2:7001,n12=10.0.0.12:7001");
        let expected = "n1=10.0.0.2:7001,n2=10.0.0.1:7001,n12=10.0.0.12:7001";
        assert_eq!(exchanged(text, "10.0.0.1", "10.0.0.2"), expected);
        assert_eq!(exchanged(text, "10.0.0.1", "10.0.0.1"), text);
    }
}
