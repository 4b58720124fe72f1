//! The nodes of a cluster. This file starts, pauses and kills their processes.
//!
//! | module | its subject |
//! |---|---|
//! | `launch` | how a node is started the next time: arguments, host, old or new member |
//! | `ends` | who is to blame when a node ends |
//! | `lives` | which threads have died, and whether a fault allowed that |
//! | `crash_points` | nodes that their disk ends in the middle of a call |
//! | `starts` | how long nodes take until they answer |
//! | `cpu_times` | how long nodes have run, and waited for a CPU |
//! | `quorum_loss` | when the faults left no majority |
//! | `resources` | processor time, memory and clocks of a running node |

mod cpu_times;
mod crash_points;
mod ends;
mod launch;
mod lives;
mod quorum_loss;
mod resources;
mod starts;

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use nix::sys::stat::fstat;

use crate::clock::RunClock;
use crate::counters::{self, Collector};
use crate::disk::{Disks, whole_syncs};
use crate::error::{ClusterError, failed};
use crate::hosts::Hosts;
pub use crate::logs::REPLACED;
use crate::process::{self, NodeSpec, Process, Spawner};
pub use crate::topology::NodeState;
pub use cpu_times::{CpuTime, CpuTimes};
use ends::Ends;
pub use ends::{Crash, Exit};
use launch::Launch;
pub use lives::DeadThread;
pub(crate) use quorum_loss::Obstacles;
use quorum_loss::QuorumLog;
pub use quorum_loss::QuorumLoss;
pub use starts::{Restart, SLOW_START, Starts};

/// How long a node may take to end after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// A cluster. Dropping it kills all nodes.
///
/// An error says that the kernel refused something, or that a process is gone or did not react in time.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<Node>,
    /// The hosts of the nodes.
    pub hosts: Hosts,
    spawner: Spawner,
    ends: Ends,
    starts: Starts,
    cpu_times: CpuTimes,
    pub(crate) quorum: QuorumLog,
    /// The file systems on the data folders, if they are mounted. After the nodes, which must be gone when it is dropped.
    pub disks: Option<Disks>,
    /// The program that nodes are upgraded to.
    pub upgrade: Option<PathBuf>,
    /// It gets the counters of the nodes that start from now on.
    pub collector: Option<Arc<dyn Collector>>,
}

#[derive(Debug)]
struct Node {
    launch: Launch,
    process: Option<Process>,
    /// A second process of it.
    twin: Option<Process>,
    /// Starts its processes if it has one of our disks, so that their calls of `sync` reach that disk.
    spawner: Option<Spawner>,
    /// Whether it has had a process.
    was_started: bool,
    /// Its ends at crash points that no fault has asked for yet, one sentence each.
    crash_points: Vec<String>,
}

impl Cluster {
    /// A cluster of nodes that are all down.
    pub fn new(hosts: Hosts, specs: Vec<NodeSpec>) -> io::Result<Cluster> {
        let (ends, starts) = (Ends::new(&specs), Starts::new(specs.len()));
        let node = |(number, spec)| Node {
            launch: Launch::new(number, spec),
            process: None,
            twin: None,
            spawner: None,
            was_started: false,
            crash_points: Vec::new(),
        };
        let (cpu_times, quorum) = (CpuTimes::new(specs.len()), QuorumLog::new(specs.len()));
        let nodes = specs.into_iter().enumerate().map(node).collect();
        Ok(Cluster {
            nodes,
            hosts,
            spawner: Spawner::start()?,
            ends,
            starts,
            cpu_times,
            quorum,
            disks: None,
            upgrade: None,
            collector: None,
        })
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
        &self.nodes[node].launch.spec.name
    }

    /// The folder of each node.
    pub fn folders(&self) -> Vec<PathBuf> {
        self.nodes.iter().map(|node| node.launch.spec.folder.clone()).collect()
    }

    /// The state of a node.
    pub fn state(&self, node: usize) -> NodeState {
        match &self.nodes[node].process {
            None => NodeState::Down,
            Some(process) if process.is_paused() => NodeState::Paused,
            Some(_) => NodeState::Up,
        }
    }

    /// The program that a node runs, according to the kernel. `None` if it is down.
    pub(crate) fn running_program(&self, node: usize) -> Option<PathBuf> {
        let process = self.process(node)?;
        std::fs::read_link(format!("/proc/{}/exe", process.main_id())).ok()
    }

    /// The node on whose host a node runs, according to the kernel. `None` if it is down.
    pub(crate) fn running_on(&self, node: usize) -> Option<usize> {
        let process = self.process(node)?;
        let namespace = std::fs::metadata(format!("/proc/{}/ns/net", process.main_id())).ok()?.ino();
        let is_there = |host: &usize| {
            let namespace_there = self.hosts.namespace(*host).and_then(|host| fstat(host).ok());
            namespace_there.is_some_and(|status| status.st_ino == namespace)
        };
        (0..self.len()).find(is_there)
    }

    /// The last line in the log of a running node; empty if it is down.
    pub fn log_tail(&self, node: usize) -> String {
        self.process(node).map(Process::log_tail).unwrap_or_default()
    }

    /// Starts a node that is down, unless it was wiped and [`Cluster::allow_start`] was not called since.
    pub fn start(&mut self, node: usize) -> Result<(), ClusterError> {
        if self.process(node).is_some() || self.is_wiped(node) {
            return Ok(());
        }
        self.prepare_disk(node).map_err(failed(format!("start {}", self.name(node))))?;
        // Locked before the start, so that a crash point at the very first operation finds the process.
        let family = self.disks.as_ref().map(|disks| disks.family(node)).unwrap_or_default();
        let mut family = family.lock().expect("no thread panics while it holds the lock");
        let Node { launch, process, spawner, .. } = &mut self.nodes[node];
        self.starts.set_life(node, launch.disk_at_home());
        self.quorum.release(&[node]);
        self.ends.lives[node].begin(&launch.spec);
        let spawner = spawner.as_ref().unwrap_or(&self.spawner);
        let started = launch.start("", &self.hosts, spawner, self.collector.as_deref())?;
        self.cpu_times.follow(node, started.family().clone());
        let started = process.insert(started);
        *family = Some((started.family().clone(), started.counters.clone()));
        drop(family);
        let (now, is_restart) = (Instant::now(), std::mem::replace(&mut self.nodes[node].was_started, true));
        self.starts.begin(node, now, is_restart);
        self.ends.started(node, now, is_restart);
        Ok(())
    }

    fn prepare_disk(&mut self, node: usize) -> io::Result<()> {
        let Some(disks) = &mut self.disks else {
            return Ok(());
        };
        if self.nodes[node].spawner.is_none() {
            let (spawner, listener) = Spawner::start_with(whole_syncs::install_filter)?;
            match listener {
                Ok(listener) => disks.whole_syncs(node).serve(listener)?,
                // The kernel allows one listener, and some containers have their own.
                Err(_) => disks.set_blind(node),
            }
            self.nodes[node].spawner = Some(spawner);
        }
        disks.before_start(node).map_err(io::Error::other)
    }

    /// How long its nodes take to start.
    pub fn starts(&self) -> &Starts {
        &self.starts
    }

    /// How long its nodes have run, and waited for a CPU.
    pub fn cpu_times(&self) -> &CpuTimes {
        &self.cpu_times
    }

    /// When the faults have left no majority so far.
    pub fn quorum_loss(&self, clock: RunClock) -> QuorumLoss {
        self.quorum.on_clock(clock)
    }

    /// Whether a node has not answered since its restart, and may still need time for it.
    pub fn is_starting(&mut self) -> bool {
        let (starts, now) = (self.starts.clone(), Instant::now());
        (0..self.len()).any(|node| starts.is_starting(node, now, || self.listens(node)))
    }

    /// Whether a process of a node listens for clients, according to the kernel.
    pub fn listens(&mut self, node: usize) -> bool {
        self.nodes[node].process.as_mut().is_some_and(Process::listens)
    }

    /// Whether a thread of a node runs or waits for a CPU at this moment. The time of such a wait is counted only at its end.
    pub fn wants_cpu(&self, node: usize) -> bool {
        self.process(node).is_some_and(Process::wants_cpu)
    }

    /// Whether a node still takes the steps before its program.
    pub fn is_in_setup(&self, node: usize) -> bool {
        self.process(node).is_some_and(Process::is_in_setup)
    }

    /// Starts a second process of a node, beside the first. Returns its number.
    pub(crate) fn start_twin(&mut self, node: usize) -> Result<u32, ClusterError> {
        self.note_twin(node, true);
        let Node { launch, twin, spawner, .. } = &mut self.nodes[node];
        let spawner = spawner.as_ref().unwrap_or(&self.spawner);
        Ok(twin.insert(launch.start("twin-", &self.hosts, spawner, self.collector.as_deref())?).id())
    }

    /// How the second process of a node ended, and the last line of its log. `None` while it runs.
    pub(crate) fn twin_ended(&mut self, node: usize) -> Option<String> {
        let twin = &mut self.nodes[node].twin;
        let status = twin.as_mut()?.ended()?;
        let end = format!("{}: {}", process::describe(status), twin.take()?.log_tail());
        self.note_twin(node, false);
        Some(end)
    }

    fn note_twin(&mut self, node: usize, runs: bool) {
        self.ends.mark(node);
        self.ends.lives[node].has_twin = runs;
    }

    /// Kills second processes of nodes.
    pub(crate) fn kill_twins(&mut self, nodes: &[usize]) -> Result<(), ClusterError> {
        for &node in nodes {
            if let Some(mut twin) = self.nodes[node].twin.take() {
                twin.refresh();
                counters::save(twin.with_counters(), Signal::SIGKILL);
                let gone = twin.signal(Signal::SIGKILL).and_then(|()| twin.reap());
                gone.map_err(failed(format!("kill the second process of {}", self.name(node))))?;
                self.note_twin(node, false);
            }
        }
        Ok(())
    }

    /// Sends SIGSTOP to nodes, and does not wait until they are stopped. [`Cluster::pause`] waits. Returns the processes.
    pub fn begin_pause(&mut self, nodes: &[usize]) -> Result<Vec<u32>, ClusterError> {
        self.notice_crashes();
        self.running(nodes).for_each(|process| process.suspend_quota(true));
        for &node in nodes {
            self.starts.cancel(node);
        }
        self.signal(nodes, Signal::SIGSTOP, "pause")
    }

    /// Pauses nodes, all at the same time, and waits until they are stopped. Returns the processes.
    pub fn pause(&mut self, nodes: &[usize]) -> Result<Vec<u32>, ClusterError> {
        self.begin_pause(nodes)?;
        self.each_surviving(nodes, "pause", |_, process| process.await_stopped(true).map(|()| process.id()))
    }

    /// Resumes nodes that are paused.
    pub fn resume(&mut self, nodes: &[usize]) -> Result<(), ClusterError> {
        self.signal(nodes, Signal::SIGCONT, "resume")?;
        self.notice_crashes();
        self.each(nodes, "resume", |_, process| process.await_stopped(false))?;
        self.running(nodes).for_each(|process| process.suspend_quota(false));
        Ok(())
    }

    /// Sends SIGTERM to nodes. It is not a crash when they end. Returns the processes.
    pub fn ask_to_end(&mut self, nodes: &[usize]) -> Result<Vec<u32>, ClusterError> {
        self.notice_crashes();
        nodes.iter().for_each(|&node| self.expect_end(node, true));
        self.signal(nodes, Signal::SIGTERM, "stop")
    }

    /// Sends SIGKILL to nodes, and does not wait: a process in the middle of a sync ends only when the disk is done. [`Cluster::kill`]
    /// waits. Returns the processes.
    pub fn begin_kill(&mut self, nodes: &[usize]) -> Result<Vec<u32>, ClusterError> {
        // A node that has ended by itself is not killed.
        self.notice_crashes();
        nodes.iter().for_each(|&node| self.expect_end(node, true));
        self.signal(nodes, Signal::SIGKILL, "kill")
    }

    /// Kills nodes, all at the same time, and waits until they are gone. Returns the processes.
    pub fn kill(&mut self, nodes: &[usize]) -> Result<Vec<u32>, ClusterError> {
        let processes = self.begin_kill(nodes)?;
        if let Some(disks) = &self.disks {
            nodes.iter().for_each(|&node| disks.hangs(node).spare(true));
        }
        self.each(nodes, "kill", |_, process| process.reap())?;
        for &node in nodes {
            if self.nodes[node].process.take().is_some() {
                self.ends.last_points[node] = self.settle_disk(node);
            }
            self.starts.cancel(node);
            self.starts.set_life(node, None);
            self.ends.mark(node);
            self.ends.reset(node);
        }
        Ok(processes)
    }

    /// Stops all nodes with SIGTERM, and kills those that do not end in time.
    pub fn stop(&mut self) -> Result<(), ClusterError> {
        let all: Vec<usize> = (0..self.len()).collect();
        self.kill_twins(&all)?;
        self.ask_to_end(&all)?;
        self.signal(&all, Signal::SIGCONT, "stop")?;
        let deadline = Instant::now() + STOP_TIMEOUT;
        while self.running(&all).next().is_some() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(1));
            self.notice_crashes();
        }
        self.kill(&all)?;
        // The logs and traces of nodes on other machines are copied here.
        for (node, folder) in self.folders().iter().enumerate() {
            let fetched = self.hosts.shell(node).map_or(Ok(()), |shell| shell.fetch(folder));
            fetched.map_err(failed(format!("fetch the files of {}", self.name(node))))?;
        }
        Ok(())
    }

    fn process(&self, node: usize) -> Option<&Process> {
        self.nodes[node].process.as_ref()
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
        task: &str,
        mut act: impl FnMut(usize, &mut Process) -> io::Result<T>,
    ) -> Result<Vec<T>, ClusterError> {
        let mut results = Vec::new();
        for &node in nodes {
            let Node { launch, process, .. } = &mut self.nodes[node];
            if let Some(process) = process {
                results.push(act(node, process).map_err(failed(format!("{task} {}", launch.spec.name))));
            }
        }
        results.into_iter().collect()
    }

    /// Like [`Cluster::each`], but a process that ends meanwhile has no result and no error.
    fn each_surviving<T>(
        &mut self,
        nodes: &[usize],
        task: &str,
        mut act: impl FnMut(usize, &mut Process) -> io::Result<T>,
    ) -> Result<Vec<T>, ClusterError> {
        let results =
            self.each(nodes, task, |node, process| process.unless_ended(|process| act(node, process)));
        Ok(results?.into_iter().flatten().collect())
    }

    fn signal(&mut self, nodes: &[usize], signal: Signal, task: &str) -> Result<Vec<u32>, ClusterError> {
        // First, so that all nodes get the signal at the same time.
        self.running(nodes).for_each(Process::refresh);
        counters::save(nodes.iter().filter_map(|&node| self.process(node)?.with_counters()), signal);
        let alive: Vec<usize> = nodes.iter().copied().filter(|&node| self.process(node).is_some()).collect();
        match signal {
            Signal::SIGSTOP | Signal::SIGKILL => self.quorum.stop(&alive),
            Signal::SIGCONT => self.quorum.release(&alive),
            _ => {}
        }
        self.each(nodes, task, |_, process| process.signal_known(signal).map(|()| process.id()))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::NetworkChoice;

    #[test]
    fn an_action_fails_only_if_its_process_lives_on() {
        let folder = tempfile::tempdir().expect("a folder");
        let spec = NodeSpec {
            name: "n1".into(),
            program: "sleep".into(),
            arguments: vec!["60".into()],
            joining: Vec::new(),
            environment: Vec::new(),
            folder: folder.path().into(),
            files: Vec::new(),
            setup: String::new(),
            runs_in_data: false,
        };
        let hosts = Hosts::open(NetworkChoice::Proxy, 1).expect("proxies need nothing");
        let mut cluster = Cluster::new(hosts, vec![spec]).expect("a cluster");
        cluster.start(0).expect("a start");
        let mut fail_after = |signal| {
            let results = cluster.each_surviving(&[0], "pause", |_, process| {
                process.signal(signal).and(Err::<(), _>(io::Error::other("no answer")))
            });
            results.map_err(|error| error.to_string())
        };
        assert_eq!(fail_after(Signal::SIGCONT), Err("cannot pause n1: no answer".into()));
        assert_eq!(fail_after(Signal::SIGUSR1), Ok(Vec::new()));
        assert!(cluster.nodes[0].process.is_some(), "its end is still to be judged");
    }
}
