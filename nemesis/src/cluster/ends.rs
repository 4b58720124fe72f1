//! Who is to blame when a node ends by itself: nobody, a fault, the machine, or the system under test. Only the last is a crash.

use std::collections::BTreeSet;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use super::Cluster;
use super::lives::Lives;
use crate::error::ClusterError;
use crate::logs::Cause;
use crate::logs::last_words::LastWords;
use crate::machine;
use crate::process::{self, NodeSpec, Process};

/// A crash this soon after a restart belongs to the restart, even if the node has answered. Many programs listen before they read their data.
const RESTART_TIME: Duration = Duration::from_secs(1);
/// How long a node may take to exit after the repair of its disk. An orderly shutdown takes seconds, above all on a busy machine.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// When a node exited unexpectedly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Crash {
    /// The number of the node.
    pub node: usize,
    /// When the end was noticed.
    pub at: Instant,
    /// Whether the node had just been started again.
    pub is_at_restart: bool,
    /// When the end of a fault started the node again; `None` if it is still down.
    pub until: Option<Instant>,
}

/// How a node exited unexpectedly.
#[derive(Debug, Clone)]
pub struct Exit {
    /// Whether a program has its status after an orderly shutdown.
    pub may_follow_signal: bool,
    /// Its message and its place.
    pub cause: Cause,
}

/// The ends of the nodes of one cluster.
#[derive(Debug)]
pub(super) struct Ends {
    /// For each node.
    excuses: Vec<Excuse>,
    /// One sentence each.
    crashes: Vec<String>,
    /// All of these sentences in one line.
    summary: Option<String>,
    /// For each of these sentences.
    times: Vec<Crash>,
    exits: Vec<Exit>,
    /// For each node.
    pub(super) lives: Vec<Lives>,
    folders: Vec<PathBuf>,
    /// For each node: when it was last started again.
    restarts: Vec<Option<Instant>>,
    /// For each node: what has happened to it, if its last end was at a crash point.
    pub(super) last_points: Vec<Option<String>>,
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
    /// It may have been removed from the cluster, and still has its old data. Each new process may notice that, and exit.
    is_removed: bool,
    /// An active fault may end it, or one that was just undone.
    may_end: bool,
    /// Its process has met an error of its disk, and may exit until then.
    grace_until: Option<Instant>,
    /// It ended because of such a fault, and is still down.
    ended_by_fault: bool,
}

impl Excuse {
    fn holds(&self) -> bool {
        self.is_expected || self.may_end || self.has_grace()
    }

    fn has_grace(&self) -> bool {
        self.grace_until.is_some_and(|until| Instant::now() < until)
    }
}

impl Ends {
    pub(super) fn new(specs: &[NodeSpec]) -> Ends {
        let nodes = specs.len();
        Ends {
            excuses: vec![Excuse::default(); nodes],
            crashes: Vec::new(),
            summary: None,
            times: Vec::new(),
            exits: Vec::new(),
            lives: (0..nodes).map(|_| Lives::default()).collect(),
            folders: specs.iter().map(|spec| spec.folder.clone()).collect(),
            restarts: vec![None; nodes],
            last_points: vec![None; nodes],
            disturbance: None,
            memory_kills: machine::out_of_memory_kills(),
        }
    }

    /// A node has a new process.
    pub(super) fn started(&mut self, node: usize, now: Instant, is_restart: bool) {
        self.reset(node);
        self.restarts[node] = is_restart.then_some(now);
        for crash in self.times.iter_mut().filter(|crash| crash.node == node) {
            crash.until.get_or_insert(now);
        }
    }

    /// A node has a new process, or the cluster itself has ended the old one. Only what faults allow still holds.
    pub(super) fn reset(&mut self, node: usize) {
        let Excuse { may_end, is_removed, .. } = self.excuses[node];
        self.excuses[node] = Excuse { may_end, is_removed, ..Excuse::default() };
    }

    /// Notes how long the logs of a node are, and whether their new lines are excused.
    pub(super) fn mark(&mut self, node: usize) {
        self.lives[node].mark(&self.folders[node], self.excuses[node].holds());
    }

    /// Records a problem of the machine.
    pub(super) fn disturb(&mut self, sentence: String) {
        self.disturbance.get_or_insert(sentence);
    }

    /// Records that the process of a node has ended with `status`, and whether it had not answered yet.
    fn judge(
        &mut self,
        node: usize,
        spec: &NodeSpec,
        process: &Process,
        status: ExitStatus,
        was_starting: bool,
    ) {
        let (excuse, name) = (&mut self.excuses[node], &spec.name);
        if excuse.holds() {
            excuse.ended_by_fault = !excuse.is_expected;
        } else if let Some(reason) = machine::reason_of_end(status, &spec.folder, self.memory_kills) {
            self.disturb(format!("{name} {reason}"));
        } else {
            let LastWords { lines, fatal, last, .. } =
                self.lives[node].better_last_words(process.last_words());
            let in_files = self.lives[node].last_words_in_files();
            // A shell reports a signal as an exit code above 128.
            let is_orderly = matches!(status.code(), Some(0..=128))
                && !fatal.iter().chain(&in_files.fatal).any(|cause| cause.is_panic);
            if excuse.is_removed && is_orderly {
                return;
            }
            let how = if process.is_daemon {
                "an unknown status, in the background".into()
            } else {
                process::describe(status)
            };
            // The last lines before a signal are whatever the node was doing.
            let has_code = status.code().is_some() && !process.is_daemon;
            let reason = |fatal: Option<Cause>, last: Option<Cause>| {
                fatal.or(last.filter(|_| has_code)).filter(|cause| !cause.name.is_empty())
            };
            let needs_files = fatal.is_none() && (in_files.fatal.is_some() || lines.is_empty());
            let (in_output, has_files) = (reason(fatal, last), needs_files && !in_files.lines.is_empty());
            // If the files explain the end, the output still shows what a user sees on the terminal.
            let output = match &in_output {
                _ if !has_files => String::new(),
                _ if lines.is_empty() => "; its output is empty".into(),
                Some(cause) => format!("; its output ends with: {lines}; the last message there is: {cause}"),
                None => format!("; its output ends with: {lines}"),
            };
            let logged = reason(in_files.fatal, in_files.last).filter(|_| needs_files).or(in_output);
            let is_at_restart =
                self.restarts[node].is_some_and(|restart| was_starting || restart.elapsed() < RESTART_TIME);
            let when = if is_at_restart { " at a restart," } else { "" };
            let last_lines = if lines.is_empty() { "its logs are empty".into() } else { lines };
            let shown = if has_files { in_files.lines } else { last_lines };
            let is_first = |cause: &Cause| {
                cause.is_panic || shown.split(" / ").take(1).any(|line| line.contains(&cause.message))
            };
            let words = match logged.as_ref().filter(|cause| !is_first(cause)) {
                Some(cause) => format!("{cause}; its log ends with: {shown}"),
                None => shown,
            };
            let point = self.last_points[node].as_ref().filter(|_| is_at_restart);
            let point = point.map(|point| format!("; before that restart, it {point}")).unwrap_or_default();
            self.crashes.push(format!("{name} exited unexpectedly{when} with {how}: {words}{output}{point}"));
            self.summary = Some(self.crashes.join("; "));
            self.times.push(Crash { node, at: Instant::now(), is_at_restart, until: None });
            let cause = self.lives[node].crashed(logged.unwrap_or_else(|| Cause::of_status(how)));
            self.exits.push(Exit { may_follow_signal: machine::may_follow_signal(status), cause });
        }
    }
}

impl Cluster {
    /// Checks which nodes have ended by themselves. They stay down.
    pub fn notice_crashes(&mut self) {
        for node in 0..self.len() {
            self.ends.lives[node].mark_if_due(&self.ends.folders[node], self.ends.excuses[node].holds());
            if self.ends.excuses[node].has_grace() && self.process(node).is_some_and(Process::is_paused) {
                self.grant_grace(node);
            }
            // A server that exits later has failed, also if it leaves a helper behind.
            let has_detached = |process: &mut Process| {
                self.ends.restarts[node].is_none()
                    && (self.starts.pending().contains(&node) || process.listens())
            };
            let super::Node { process, launch, .. } = &mut self.nodes[node];
            let ended = process.as_mut().and_then(|process| process.ended_unless(has_detached));
            launch.is_daemon |= process.as_ref().is_some_and(|process| process.is_daemon);
            if let Some(status) = ended
                && let Some(process) = self.nodes[node].process.take()
            {
                let (point, was_starting) = (self.settle_disk(node), self.starts.cancel(node));
                self.ends.mark(node);
                let crashes_before = self.ends.times.len();
                if point.is_none() || status.signal() != Some(libc::SIGKILL) && !process.is_daemon {
                    self.ends.judge(node, &self.nodes[node].launch.spec, &process, status, was_starting);
                }
                let has_crashed = self.ends.times.len() > crashes_before;
                // A shell reports the signal of its program as an exit code above 128.
                if status.signal().is_some_and(|signal| signal != libc::SIGKILL)
                    || status.code() > Some(128)
                    || process.is_daemon
                {
                    process.take_dumps(has_crashed.then_some(&self.nodes[node].launch.spec.folder));
                }
                if !has_crashed {
                    self.quorum.stop(&[node]);
                }
                self.ends.last_points[node] = point;
            }
        }
    }

    /// From now on, it is a crash if a node ends by itself, except for these.
    pub(crate) fn allow_exits(&mut self, nodes: &BTreeSet<usize>) {
        for node in 0..self.len() {
            self.ends.mark(node);
            self.ends.excuses[node].may_end = nodes.contains(&node);
        }
    }

    /// For a while, it is no crash if the present process of this node exits.
    pub(crate) fn grant_grace(&mut self, node: usize) {
        self.ends.excuses[node].grace_until = Some(Instant::now() + GRACE_PERIOD);
    }

    /// Whether any node runs in its grace period.
    pub(crate) fn awaits_exit(&self) -> bool {
        let runs = |node| self.process(node).is_some_and(|process| !process.is_paused());
        (0..self.len()).any(|node| self.ends.excuses[node].has_grace() && runs(node))
    }

    /// The nodes that have exited in their grace period, and that no active fault will start.
    pub(crate) fn ended_in_grace(&self) -> Vec<usize> {
        let has_ended =
            |excuse: &Excuse| excuse.ended_by_fault && excuse.grace_until.is_some() && !excuse.may_end;
        (0..self.len()).filter(|&node| has_ended(&self.ends.excuses[node])).collect()
    }

    /// Says whether a node may end by itself from now on, because it leaves the cluster or joins it. Otherwise that is a crash.
    pub fn expect_end(&mut self, node: usize, is_expected: bool) {
        self.ends.mark(node);
        self.ends.excuses[node].is_expected = is_expected;
    }

    /// Says whether a node may exit because it is no longer a member. Unlike [`Cluster::expect_end`], this lasts across restarts.
    /// A panic or a signal is still a crash.
    pub(crate) fn set_removed(&mut self, node: usize, is_removed: bool) {
        self.ends.excuses[node].is_removed = is_removed;
    }

    /// The nodes that ended because of a fault and are still down.
    pub(crate) fn ended_by_fault(&self) -> Vec<usize> {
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

    /// When each of [`Cluster::crashes`] happened.
    pub fn crash_times(&self) -> &[Crash] {
        &self.ends.times
    }

    /// Each crash with its cause and its sentence.
    pub fn exits(&self) -> impl Iterator<Item = (&Crash, &Exit, &String)> {
        let Ends { times, exits, crashes, .. } = &self.ends;
        times.iter().zip(exits).zip(crashes).map(|((crash, exit), sentence)| (crash, exit, sentence))
    }

    /// The first node that the machine or another program ended, in a sentence. The system is not to blame for it.
    pub fn disturbance(&self) -> Option<&str> {
        self.ends.disturbance.as_deref()
    }

    /// The nodes that ended although no fault ended them, in one line.
    pub fn unexpected_end(&self) -> Option<&str> {
        self.disturbance().or(self.ends.summary.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::{Hosts, NetworkChoice};

    #[test]
    fn a_removed_node_may_exit_after_a_restart_but_not_panic() {
        for (script, is_removed, crashes) in [
            ("exit 0", true, 0),
            ("echo 'FATAL this node is not a member' >&2; exit 1", true, 0),
            ("echo \"thread 'main' panicked at src/log.rs:7:1:\nbad entry\" >&2; exit 101", true, 1),
            ("exit 139", true, 1),
            ("exit 3", false, 1),
        ] {
            let folder = tempfile::tempdir().expect("a folder");
            let spec = NodeSpec {
                name: "n1".into(),
                program: "/bin/sh".into(),
                arguments: vec!["-c".into(), format!("[ -e restarted ] || exec sleep 60; {script}").into()],
                joining: Vec::new(),
                environment: Vec::new(),
                folder: folder.path().join("n1"),
                files: Vec::new(),
                setup: String::new(),
                runs_in_data: false,
            };
            let hosts = Hosts::open(NetworkChoice::Proxy, 1).expect("proxies need nothing");
            let mut cluster = Cluster::new(hosts, vec![spec]).expect("a cluster");
            cluster.start(0).expect("a start");
            cluster.set_removed(0, is_removed);
            cluster.kill(&[0]).expect("a kill");
            std::fs::write(folder.path().join("n1/restarted"), "").expect("a file");
            cluster.start(0).expect("a restart");
            let deadline = Instant::now() + Duration::from_secs(10);
            while cluster.process(0).is_some() {
                assert!(Instant::now() < deadline, "the node does not end: {script}");
                std::thread::sleep(Duration::from_millis(1));
                cluster.notice_crashes();
            }
            assert_eq!(cluster.crashes().len(), crashes, "{script}");
        }
    }
}
