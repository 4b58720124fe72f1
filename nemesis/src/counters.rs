//! Lets a collector of line coverage save the counters of a node before a signal stops or ends it.
//!
//! This file decides when counters are saved, and how long a fault waits for that. It does not know what counters look like.

use std::ffi::OsString;
use std::fmt::Debug;
use std::net::Ipv4Addr;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::family::Family;
use crate::node_spec::NodeSpec;

/// A collector listens at this loopback address. The fault `reset` spares its connections.
pub const COLLECTOR_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 67, 79, 86);
/// A signal is sent after this time in any case. A node that waits for a hanging disk may never give its counters.
/// A JVM usually answers in milliseconds, but a busy machine can stall it for more than a second.
const SAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Collects the counters of all nodes of a cluster.
pub trait Collector: Debug + Send + Sync {
    /// A node is about to start, in this network namespace if it has one. It cannot fail, because coverage must not change a verdict.
    fn prepare(&self, spec: &NodeSpec, namespace: Option<BorrowedFd<'_>>) -> Arc<dyn Counters>;
}

/// The counters of a node, from one start to its end.
pub trait Counters: Debug + Send + Sync {
    /// The variables that its program needs.
    fn environment(&self) -> Vec<(OsString, OsString)>;
    /// It has started.
    fn follow(&self, processes: Processes);
    /// Whether its processes send their counters themselves, so that they must not be stopped first.
    fn must_run(&self) -> bool;
    /// These processes are about to get `signal`. It may be called twice for one signal.
    fn save(&self, processes: &[u32], signal: Signal);
}

/// The processes of a node.
#[derive(Debug)]
pub struct Processes(pub(crate) Family);

impl Processes {
    /// The ids of those that live now.
    pub fn living(&mut self) -> Vec<u32> {
        self.0.refresh();
        self.0.members()
    }
}

/// Saves the counters of these nodes, all at the same time. It does nothing if they have none.
pub(crate) fn save<'a>(nodes: impl IntoIterator<Item = (&'a Family, &'a Arc<dyn Counters>)>, signal: Signal) {
    let nodes = Vec::from_iter(nodes);
    if nodes.is_empty() {
        return;
    }
    for (family, _) in nodes.iter().filter(|(_, counters)| signal == Signal::SIGKILL && !counters.must_run())
    {
        // So no line runs between the reading and the end. After an error, the counters are only less exact.
        let _ = family.signal(Signal::SIGSTOP);
    }
    let (working, all_done) = channel::<()>();
    for (family, counters) in nodes {
        let (processes, counters, working) = (family.members(), Arc::clone(counters), working.clone());
        // Without a thread nothing is saved, which the collector reports.
        let _ = std::thread::Builder::new().name("counters".into()).spawn(move || {
            counters.save(&processes, signal);
            drop(working);
        });
    }
    drop(working);
    // Nothing is ever sent: this returns when the last thread has ended.
    let _ = all_done.recv_timeout(SAVE_TIMEOUT);
}
