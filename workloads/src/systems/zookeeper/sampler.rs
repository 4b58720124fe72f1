//! The state of a ZooKeeper server, for the observer, from its commands of four letters. A server closes the connection after each.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use rafture_checker::raft::samples::{Promise, Promises, Sample};
use rafture_checker::trace::Role;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::super::{Boxed, Sampler, Status};

/// Each question needs a new connection.
const INTERVAL: Duration = Duration::from_millis(200);

/// The answer to `hash` has up to 1,024 lines.
const HASH_INTERVAL: Duration = Duration::from_secs(2);

/// How the answer begins while a server elects a leader, or copies its data.
const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving";

/// What ZooKeeper promises.
pub(in crate::systems) fn promises() -> Promises {
    // Only a leader shows its epoch, so no majority shows a term. Not `CatchUp`: a new leader shows the first number of its epoch, which no
    // change has (`startZkServer` in `Leader.java`), so it stays ahead of its followers until somebody writes. Not `Calm`: a long
    // garbage collection is cause enough for an election.
    Promises::none().with(&[Promise::OneLeader, Promise::Commit, Promise::State])
}

pub(in crate::systems) struct ZooKeeperSampler {
    address: SocketAddr,
    hash_asked: Instant,
    /// The latest hash of the tree, and the change after which the tree had it.
    hash: Option<(String, String)>,
}

impl ZooKeeperSampler {
    pub(in crate::systems) fn new(address: SocketAddr) -> ZooKeeperSampler {
        ZooKeeperSampler { address, hash_asked: Instant::now(), hash: None }
    }

    async fn ask(&mut self) -> io::Result<String> {
        if self.hash_asked.elapsed() >= HASH_INTERVAL {
            self.hash_asked = Instant::now();
            self.hash = latest_hash(&command(self.address, "hash").await?);
        }
        command(self.address, "srvr").await
    }
}

impl Sampler for ZooKeeperSampler {
    fn sample(&mut self) -> Boxed<'_, Result<Sample, String>> {
        Box::pin(async move {
            let text = self.ask().await.map_err(|error| format!("{}: {error}", self.address));
            // The next answer may come from a new process.
            let mut sample = text.and_then(|text| sample(&text)).inspect_err(|_| self.hash = None)?;
            (sample.hash, sample.hash_at) = self.hash.clone().unzip();
            Ok(sample)
        })
    }

    fn interval(&self) -> Duration {
        INTERVAL
    }
}

/// The answer to a command of four letters.
pub(super) async fn command(address: SocketAddr, letters: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(letters.as_bytes()).await?;
    let mut text = String::new();
    stream.read_to_string(&mut text).await.map(|_| text)
}

/// The status in an answer to `srvr`; `None` if the server does not serve.
pub(super) fn status(text: &str) -> Option<Status> {
    let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
    let (mode, last) = (field("Mode: ")?, field("Zxid: 0x")?);
    // The number of a change begins with the epoch of its leader.
    let last = u64::from_str_radix(last, 16).ok()?;
    Some(Status {
        term: last >> 32,
        leads: ["leader", "standalone"].contains(&mode),
        progress: last & u64::from(u32::MAX),
    })
}

fn sample(text: &str) -> Result<Sample, String> {
    let mut sample = Sample::default();
    if text.starts_with(NOT_SERVING) {
        sample.role = Some(Role::Candidate);
        return Ok(sample);
    }
    let Status { term, leads, progress } = status(text).ok_or("the answer to `srvr` has no mode or zxid")?;
    sample.role = Some(if leads { Role::Leader } else { Role::Follower });
    // A follower shows the epoch of its last change, which can be that of an earlier leader.
    sample.term = leads.then_some(term);
    sample.applied = Some(term << 32 | progress);
    Ok(sample)
}

/// The last line of an answer to `hash`. All servers note the hash of their trees after the same changes: each 128th.
fn latest_hash(text: &str) -> Option<(String, String)> {
    // A server that is killed can end its answer within a line.
    let (change, hash) = text.strip_suffix('\n')?.lines().last()?.split_once(": ")?;
    u64::from_str_radix(change, 16).is_ok().then(|| (hash.to_owned(), format!("zxid 0x{change}")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_leader_has_a_term() {
        let sampled = |text: &str| sample(text).map(|sample| json!(sample));
        let mode = |mode: &str| sampled(&format!("Outstanding: 0\nZxid: 0x200000003\nMode: {mode}\n"));
        assert_eq!(mode("leader"), Ok(json!({ "term": 2, "role": "leader", "applied": 0x2_0000_0003_u64 })));
        assert_eq!(mode("follower"), Ok(json!({ "role": "follower", "applied": 0x2_0000_0003_u64 })));
        assert_eq!(sampled(&format!("{NOT_SERVING} requests\n")), Ok(json!({ "role": "candidate" })));
        assert!(sampled("").is_err());
    }

    #[test]
    fn only_a_whole_line_has_a_hash() {
        let hash = latest_hash("100000080: 71\n100000100: 985\n");
        assert_eq!(hash, Some(("985".into(), "zxid 0x100000100".into())));
        for text in ["", "100000080: 71\n100000100: 98", NOT_SERVING] {
            assert_eq!(latest_hash(text), None, "{text}");
        }
    }
}
