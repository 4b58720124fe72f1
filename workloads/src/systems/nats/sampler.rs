//! The state of a NATS server, for the observer, from its monitoring port.
//!
//! `/jsz` has the leader of the stream and its last message. `/raftz` has term, role and vote in the Raft group of the stream, but exists only
//! since version 2.10.17. Its indexes are not used, so that `applied` means the same on the nodes of all versions.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use rafture_checker::raft::samples::{Promise, Promises, Sample};
use rafture_checker::trace::Role;
use serde::Deserialize;
use serde_json::Value;

use super::super::http_client::HttpClient;
use super::super::{Boxed, NodeLayout, Sampler};
use super::STREAM;

/// An election takes seconds.
const INTERVAL: Duration = Duration::from_millis(200);

/// The account of clients that do not log in, as a part of a URL. The stream is its only Raft group.
const ACCOUNT: &str = "%24G";

/// What NATS promises. `is_synced`: it syncs each message.
pub(in crate::systems) fn promises(is_synced: bool) -> Promises {
    // Not `Term`: in version 2.10, a candidate or a follower that is behind lowers its term (`processAppendEntry` in `server/raft.go`).
    // Not `Commit`: a replica that does not fit the leader deletes its messages, and copies them again. Not `Calm`: a leader steps down
    // when the server above it asks for that.
    let always = Promises::none().with(&[Promise::OneLeader]);
    // Otherwise a power loss takes the last messages from all nodes, and none reaches their numbers again. The clients show that loss.
    // It can take votes, too.
    if is_synced { always.with(&[Promise::CatchUp, Promise::State, Promise::Vote]) } else { always }
}

/// Where a node has its monitoring port: the first of `node.ports`.
fn address(node: &NodeLayout) -> SocketAddr {
    SocketAddr::new(node.client.ip(), node.peer.port() + 1)
}

pub(in crate::systems) struct NatsSampler {
    name: String,
    pages: HttpClient,
}

/// Raft groups by account and name.
type Groups = BTreeMap<String, BTreeMap<String, Group>>;

#[derive(Deserialize)]
struct Group {
    state: String,
    term: u64,
    voted_for: Option<String>,
    leader: Option<String>,
}

impl Group {
    fn add_to(self, mut sample: Sample) -> Result<Sample, String> {
        sample.role = Some(match &*self.state {
            "FOLLOWER" => Role::Follower,
            "CANDIDATE" => Role::Candidate,
            "LEADER" => Role::Leader,
            other => return Err(format!("its Raft node is `{other}`")),
        });
        (sample.term, sample.vote, sample.leader) = (Some(self.term), self.voted_for, self.leader);
        Ok(sample)
    }
}

impl NatsSampler {
    pub(in crate::systems) fn new(node: &NodeLayout) -> NatsSampler {
        NatsSampler { name: node.name.clone(), pages: HttpClient::new(address(node)) }
    }
}

impl Sampler for NatsSampler {
    fn sample(&mut self) -> Boxed<'_, Result<Sample, String>> {
        Box::pin(async move {
            let streams: Value = self.pages.json("/jsz?streams=true").await?.unwrap_or_default();
            let groups = self.pages.json(&format!("/raftz?acc={ACCOUNT}")).await?;
            // A node that starts has the stream before its group, and names itself as the leader meanwhile.
            let is_starting =
                groups.as_ref().is_some_and(|groups: &Groups| groups.values().all(BTreeMap::is_empty));
            if is_starting && streams["meta_cluster"].is_object() {
                return Err("its stream has no Raft group yet".into());
            }
            sample(&self.name, &streams, groups.unwrap_or_default())
        })
    }

    fn interval(&self) -> Duration {
        INTERVAL
    }
}

/// The sample of the node `name`, from its `/jsz` and its `/raftz`.
fn sample(name: &str, streams: &Value, groups: Groups) -> Result<Sample, String> {
    let accounts = streams["account_details"].as_array().into_iter().flatten();
    let mut streams = accounts.filter_map(|account| account["stream_detail"].as_array()).flatten();
    let stream = streams.find(|stream| stream["name"] == STREAM).ok_or("it does not have the stream")?;
    let mut sample = Sample::default();
    let state = &stream["state"];
    sample.applied = state["last_seq"].as_u64();
    // The leader gives each message its time, so copies with the same last message have the same time and the same size.
    if let Some((last @ 1.., time)) = sample.applied.zip(state["last_ts"].as_str()) {
        sample.hash = Some(format!("{}/{time}", state["bytes"]));
        sample.hash_at = Some(format!("message {last}"));
    }
    let Some(group) = groups.into_values().flat_map(BTreeMap::into_values).next() else {
        let leader = stream["cluster"]["leader"].as_str();
        sample.role = Some(if leader == Some(name) { Role::Leader } else { Role::Follower });
        sample.leader = leader.map(str::to_owned);
        return Ok(sample);
    };
    group.add_to(sample)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_raft_group_adds_to_what_every_version_says() {
        let stream = json!({ "name": STREAM, "cluster": { "leader": "n1" }, "state": { "last_seq": 7 } });
        let streams = json!({ "account_details": [{ "name": "$SYS" }, { "stream_detail": [stream] }] });
        let sampled = |name, groups| {
            sample(name, &streams, serde_json::from_value(groups).expect("groups"))
                .map(|sample| json!(sample))
        };
        assert_eq!(sampled("n1", json!({})), Ok(json!({ "role": "leader", "leader": "n1", "applied": 7 })));
        assert_eq!(sampled("n2", json!({})), Ok(json!({ "role": "follower", "leader": "n1", "applied": 7 })));
        let group = |state| json!({ "$G": { "S-R3F-x": { "state": state, "term": 3, "voted_for": "a", "committed": 9 } } });
        let candidate = json!({ "term": 3, "role": "candidate", "vote": "a", "applied": 7 });
        assert_eq!(sampled("n1", group("CANDIDATE")), Ok(candidate));
        assert!(sampled("n1", group("CLOSED")).is_err());
        assert!(sample("n1", &json!({}), Groups::new()).is_err());
    }

    #[test]
    fn a_copy_with_messages_has_a_hash() {
        let hash = |last: u64| {
            let state = json!({ "last_seq": last, "bytes": 90, "last_ts": "2026-01-02T03:04:05.6Z" });
            let streams =
                json!({ "account_details": [{ "stream_detail": [{ "name": STREAM, "state": state }] }] });
            let sample = sample("n1", &streams, Groups::new()).expect("a sample");
            sample.hash.zip(sample.hash_at)
        };
        assert_eq!(hash(2), Some(("90/2026-01-02T03:04:05.6Z".into(), "message 2".into())));
        assert_eq!(hash(0), None);
    }
}
