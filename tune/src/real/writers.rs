//! Ordinary clients that write all the time. They show when a cluster serves, whatever its system.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rafture_nemesis::clock::monotonic_ns;
use rafture_workloads::operation::{Completion, Operation};
use rafture_workloads::systems::Route;
use rafture_workloads::systems::described::groups::Outline;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::cluster::TestCluster;

/// The clients of each node. A write can hang until its timeout, so they take turns. A client that is a process stays alone.
const CLIENTS: u32 = 4;
const WRITE_TIMEOUT_MIN: Duration = Duration::from_millis(250);
/// The least and the most time between two writes to a node.
const PAUSE: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(100));

/// A write that was acknowledged. The times are on the machine's monotonic clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct Written {
    pub(super) node: usize,
    pub(super) began_ns: u64,
    pub(super) ended_ns: u64,
}

/// They end when this is dropped.
pub(super) struct Writers {
    /// In the order of their ends.
    written: Rc<RefCell<Vec<Written>>>,
    _clients: JoinSet<()>,
}

impl Writers {
    pub(super) fn start(cluster: &TestCluster) -> Writers {
        let (written, mut clients) = (Rc::<RefCell<Vec<Written>>>::default(), JoinSet::new());
        let shortest = cluster.timing.election_timeout.0;
        let count = if cluster.system.profile().client_command.is_empty() { CLIENTS } else { 1 };
        let (limit, pause) = (
            (shortest / 2).max(WRITE_TIMEOUT_MIN) + 8 * cluster.longest_delay(),
            (shortest / 20).clamp(PAUSE.0, PAUSE.1),
        );
        let nodes = Outline::of(&*cluster.system, cluster.nodes.len()).client_nodes;
        for (node, turn) in nodes.into_iter().flat_map(|node| (0..count).map(move |turn| (node, turn))) {
            let mut client = cluster.system.client(Arc::clone(&cluster.layout), Route::Fixed(node));
            let written = Rc::clone(&written);
            clients.spawn_local(async move {
                sleep(pause * turn).await;
                for value in 1.. {
                    let (began_ns, write) = (monotonic_ns(), Operation::write(node.to_string(), value));
                    if let (Completion::Ok(_), node) = client.invoke(&write, Instant::now() + limit).await {
                        written.borrow_mut().push(Written { node, began_ns, ended_ns: monotonic_ns() });
                    }
                    sleep(pause * count).await;
                }
            });
        }
        Writers { written, _clients: clients }
    }

    /// The writes that began after this moment.
    pub(super) fn since(&self, at_ns: u64) -> Vec<Written> {
        let written = self.written.borrow();
        let later = &written[written.partition_point(|write| write.ended_ns < at_ns)..];
        later.iter().filter(|write| write.began_ns >= at_ns).copied().collect()
    }
}
