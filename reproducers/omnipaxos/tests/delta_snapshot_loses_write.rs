//! A follower that catches up by a delta snapshot loses decided commands.

use omnipaxos::ServerConfig;
use omnipaxos::macros::UniCacheEntry;
use omnipaxos::storage::{Entry, Snapshot};
use omnipaxos::unicache::UniCache;
use omnipaxos::util::LogEntry;
use omnipaxos_reproducers::Cluster;
use serde::{Deserialize, Serialize};

#[test]
fn bug() {
    scenario(true);
}

#[test]
fn control() {
    scenario(false);
}

fn scenario(misses_command: bool) {
    // 1. n1 leads. All have decided command 1.
    let mut cluster = Cluster::new(ServerConfig::default());
    cluster.write(Command { value: 1 });

    // 2. n2 is cut off while n1 and n3 decide command 2.
    if misses_command {
        cluster.isolate(2);
    }
    cluster.write(Command { value: 2 });

    // 3. n2 connects again. It merges the delta snapshot with command 2 into an empty base.
    if misses_command {
        cluster.heal();
    }
    assert_eq!(cluster.node(2).get_decided_idx(), 2);
    let mut values = Vec::new();
    for entry in cluster.node(2).read_decided_suffix(0).expect("n2 has decided entries") {
        match entry {
            LogEntry::Snapshotted(entry) => values = entry.snapshot.0,
            LogEntry::Decided(command) => values.push(command.value),
            other => panic!("n2 reads {other:?}"),
        }
    }
    assert!(values == [1, 2], "BUG: [1, 2] is decided, but n2 reads {values:?}");
}

/// No field is cached. With the feature `unicache`, which another test needs, this macro replaces `Entry`.
#[derive(Clone, Debug, UniCacheEntry)]
#[snapshot(Values)]
pub struct Command {
    value: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Values(Vec<u64>);

impl Snapshot<Command> for Values {
    fn create(commands: &[Command]) -> Self {
        Values(commands.iter().map(|command| command.value).collect())
    }

    fn merge(&mut self, delta: Self) {
        self.0.extend(delta.0);
    }

    fn use_snapshots() -> bool {
        true
    }
}
