//! All processes of one node: the first one, which rafture has started, and all that descend from it.
//!
//! A process group is not enough, because daemons and the workers of PostgreSQL leave it. So a process belongs to the family if its parent
//! or the leader of its group does, or if it has inherited the mark of the family in its environment. Redis overwrites its environment,
//! so the namespace of the host name counts too.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::{DirEntryExt, MetadataExt};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::{Pid, getpgid};
use procfs::net::TcpState;
use procfs::process::{FDTarget, Process, Stat};

use crate::controller::controller;

/// The environment variable with the mark of a family.
pub(crate) const MARK_VARIABLE: &str = "RAFTURE_FAMILY";

/// A process id with the inode number of its folder in `/proc`. A later process with the same id has another one.
type Listed = (u32, u64);

/// The processes of a node, as the last [`Family::refresh`] found them.
#[derive(Debug, Clone)]
pub(crate) struct Family {
    /// It leads the process group, and is not reaped while the family is in use. So its id stays its own.
    first: u32,
    ancestry: Ancestry,
    /// The start time of each living member, by its id.
    members: BTreeMap<u32, u64>,
}

/// What is known of a family before its first process starts.
#[derive(Debug, Clone)]
pub(crate) struct Ancestry {
    /// The value of [`MARK_VARIABLE`], which no other family has.
    pub(crate) mark: String,
    /// The namespace of its host name, which no other family has. While it is open, no other one gets its number.
    pub(crate) host: Option<Arc<fs::File>>,
    /// Processes that do not belong to it. To list `/proc` is much faster than to read about each process.
    strangers: BTreeSet<Listed>,
}

impl Ancestry {
    /// For a process that is about to start.
    pub(crate) fn new() -> Ancestry {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let mark = format!("{}:{}", controller(), COUNT.fetch_add(1, Ordering::Relaxed));
        Ancestry { mark, host: None, strangers: list() }
    }
}

impl Family {
    /// The family of a process that was started after `ancestry` was made.
    pub(crate) fn new(first: u32, ancestry: Ancestry) -> Family {
        let members = living(first).map(|stat| (first, stat.starttime)).into_iter().collect();
        Family { first, ancestry, members }
    }

    /// Forgets members that have ended, and looks for new ones. Returns whether it found any.
    pub(crate) fn refresh(&mut self) -> bool {
        let listed = list();
        self.members.retain(|&id, start| living(id).is_some_and(|stat| stat.starttime == *start));
        self.ancestry.strangers.retain(|process| listed.contains(process));
        let unknown = listed.difference(&self.ancestry.strangers);
        let unknown = unknown.filter(|(id, _)| !self.members.contains_key(id));
        let mut unknown: Vec<(Listed, Stat)> =
            unknown.filter_map(|&process| Some((process, living(process.0)?))).collect();
        // Parents come before their children.
        unknown.sort_by_key(|(_, stat)| stat.starttime);
        let before = self.members.len();
        for (process, stat) in unknown {
            let is_member = |id: i32| {
                let id = id.cast_unsigned();
                id == self.first || self.members.contains_key(&id)
            };
            let is_related = is_member(stat.ppid) || is_member(stat.pgrp);
            match if is_related { Some(true) } else { self.is_marked(process.0) } {
                Some(true) => drop(self.members.insert(process.0, stat.starttime)),
                Some(false) => drop(self.ancestry.strangers.insert(process)),
                None => {}
            }
        }
        self.members.len() > before
    }

    /// `None` if that cannot be seen yet: in the middle of an `exec`, a process has no environment.
    fn is_marked(&self, id: u32) -> Option<bool> {
        if let Some(Ok(own)) = self.ancestry.host.as_ref().map(|host| host.metadata())
            && fs::metadata(format!("/proc/{id}/ns/uts")).is_ok_and(|its| its.ino() == own.ino())
        {
            return Some(true);
        }
        let Ok(environment) = fs::read(format!("/proc/{id}/environ")) else {
            return Some(false);
        };
        let mark = format!("{MARK_VARIABLE}={}", self.ancestry.mark);
        let mut variables = environment.split(|&byte| byte == 0);
        (!environment.is_empty()).then(|| variables.any(|variable| variable == mark.as_bytes()))
    }

    /// The ids of its living members.
    pub(crate) fn members(&self) -> Vec<u32> {
        self.members.keys().copied().collect()
    }

    /// The members that belong to the system under test. If the first process is this program and has children, it is only their adaptor.
    pub(crate) fn programs(&self) -> Vec<u32> {
        let program = |process: &str| fs::read_link(format!("/proc/{process}/exe")).ok();
        let mut members = self.members();
        if members.len() > 1 && program(&self.first.to_string()) == program("self") {
            members.retain(|&id| id != self.first);
        }
        members
    }

    /// The program that serves: it listens on `port`. Of several such programs, or if there is none, the one with the most memory.
    pub(crate) fn server(&self, port: Option<u16>) -> Option<u32> {
        let programs = self.programs();
        let sockets =
            port.filter(|_| programs.len() > 1).map(|port| self.listeners(port)).unwrap_or_default();
        programs.into_iter().max_by_key(|&id| (holds(id, &sockets), living(id).map(|stat| stat.rss)))
    }

    /// Whether a member listens on `port`.
    pub(crate) fn listens(&self, port: u16) -> bool {
        let sockets = self.listeners(port);
        self.members.keys().any(|&id| holds(id, &sockets))
    }

    /// The inode numbers of the sockets that listen on `port`, in the network namespace of the family.
    fn listeners(&self, port: u16) -> Vec<u64> {
        let seen_by = |id: &u32| {
            let process = Process::new(id.cast_signed()).ok()?;
            let sockets = [process.tcp(), process.tcp6()].into_iter().flatten().flatten();
            let listening = sockets
                .filter(|socket| socket.state == TcpState::Listen && socket.local_address.port() == port);
            Some(Vec::from_iter(listening.map(|socket| socket.inode))).filter(|inodes| !inodes.is_empty())
        };
        // A member that is just ending sees no socket, such as the middle process of a daemon that forks twice.
        self.members.keys().find_map(seen_by).unwrap_or_default()
    }

    /// Whether this thread belongs to a member.
    pub(crate) fn has_thread(&mut self, thread: u32) -> bool {
        self.refresh();
        self.members.keys().any(|id| fs::exists(format!("/proc/{id}/task/{thread}")).unwrap_or(false))
    }

    /// Sends a signal once to each member, and to the rest of the process group. It does nothing to those that have ended.
    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        let group = Pid::from_raw(self.first.cast_signed());
        let members = self.members.keys().map(|id| Pid::from_raw(id.cast_signed()));
        let outside: Vec<Pid> =
            members.filter(|&id| getpgid(Some(id)).is_ok_and(|its| its != group)).collect();
        let mut sent = vec![killpg(group, signal)];
        sent.extend(outside.into_iter().map(|id| kill(id, signal)));
        Ok(sent.into_iter().filter(|sent| *sent != Err(Errno::ESRCH)).collect::<Result<(), _>>()?)
    }
}

/// All processes of this machine.
fn list() -> BTreeSet<Listed> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| Some((entry.file_name().to_str()?.parse().ok()?, entry.ino()))).collect()
}

/// The state of a process; `None` if all of its threads have ended.
pub(crate) fn living(id: u32) -> Option<Stat> {
    let stat = Process::new(id.cast_signed()).ok()?.stat().ok()?;
    (!matches!(stat.state, 'Z' | 'X') || stat.num_threads > 1).then_some(stat)
}

/// Whether a process has one of these sockets open.
fn holds(id: u32, sockets: &[u64]) -> bool {
    let files = || Process::new(id.cast_signed()).and_then(|process| process.fd()).into_iter().flatten();
    !sockets.is_empty()
        && files()
            .flatten()
            .any(|file| matches!(file.target, FDTarget::Socket(inode) if sockets.contains(&inode)))
}
