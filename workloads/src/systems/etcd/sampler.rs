//! The state of an etcd node, for the observer.
//!
//! Term, role, vote and commit index come from `raft.status` in `/debug/vars`, which the Raft library fills in one step. `Status` cannot
//! give them: its `raftTerm` is the term of the last applied entry, so a new leader names the term of the old one for a while. And its
//! `raftAppliedIndex` stays behind after a snapshot from the leader (`apply` and `applySnapshot` in `server/etcdserver/server.go`).

use std::time::Duration;

use rafture_checker::raft::samples::{Promise, Promises, Sample};
use rafture_checker::trace::Role;
use serde::Deserialize;
use tokio::time::Instant;

use super::super::http_client::HttpClient;
use super::super::{Boxed, Sampler};
use super::grpc::{Channel, call, connect};
use super::hashes::hash;
use super::messages::{MemberListRequest, StatusRequest};
use crate::systems::NodeLayout;

/// For each answer, Go stops all threads and counts its memory.
const INTERVAL: Duration = Duration::from_millis(100);

/// How often the revision is asked for. A store whose revision stays the same for so long is at rest.
const STORE_INTERVAL: Duration = Duration::from_millis(400);

/// How `raft.status` names no member.
const NOBODY: &str = "0";

/// What etcd promises in every version and with every option.
pub(in crate::systems) fn promises() -> Promises {
    // Not `Calm`: heartbeats wait for each sync of the log, so a busy disk of this machine is cause enough for an election.
    // Not `PreVote`: it is off in version 3.4. Not `Transfer`: a leader gives up after one election timeout.
    Promises::default().without(&[Promise::Calm]).with(&[Promise::CheckQuorum, Promise::AtomicStatus])
}

pub(in crate::systems) struct EtcdSampler {
    node: NodeLayout,
    pages: HttpClient,
    store: Store,
}

/// What is known of the store of one process.
#[derive(Default)]
struct Store {
    channel: Option<Channel>,
    asked: Option<Instant>,
    /// Its revision then.
    revision: i64,
    /// The latest revision whose hash was asked for.
    hashed: i64,
    /// A hash, and the name of the state that has it.
    hash: Option<(String, String)>,
    /// An index, and the members after that entry.
    members: Option<(u64, Vec<String>)>,
}

#[derive(Deserialize)]
struct Variables {
    #[serde(rename = "raft.status")]
    raft: RaftStatus,
}

/// Members are named by their ids, in hexadecimal.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RaftStatus {
    id: String,
    term: u64,
    vote: String,
    commit: u64,
    lead: String,
    raft_state: String,
}

impl EtcdSampler {
    pub(in crate::systems) fn new(node: &NodeLayout) -> EtcdSampler {
        EtcdSampler { node: node.clone(), pages: HttpClient::new(node.client), store: Store::default() }
    }
}

impl Sampler for EtcdSampler {
    fn sample(&mut self) -> Boxed<'_, Result<Sample, String>> {
        Box::pin(async move {
            // Not before the node has answered once: it may be down.
            if self.store.asked.is_some_and(|asked| asked.elapsed() >= STORE_INTERVAL) {
                self.store.asked = Some(Instant::now());
                if self.store.ask(&self.node).await.is_err() {
                    self.store = Store::default();
                }
            }
            let variables = self.pages.json::<Variables>("/debug/vars").await;
            let variables = variables.and_then(|found| found.ok_or_else(|| "it has no `/debug/vars`".into()));
            // The next answer may come from a new process.
            let Variables { raft } = variables.inspect_err(|_| self.store = Store::default())?;
            self.store.asked.get_or_insert_with(Instant::now);
            sample(raft, &self.store)
        })
    }

    fn interval(&self) -> Duration {
        INTERVAL
    }
}

impl Store {
    async fn ask(&mut self, node: &NodeLayout) -> Result<(), tonic::Status> {
        let channel = match &self.channel {
            Some(channel) => channel,
            None => self.channel.insert(connect(node).await?),
        };
        let status = call(channel, StatusRequest {}).await?;
        let revision = status.header.map_or(0, |header| header.revision);
        let is_at_rest = std::mem::replace(&mut self.revision, revision) == revision;
        let applied = status.raft_applied_index;
        if is_at_rest && self.members.as_ref().is_none_or(|(index, _)| *index != applied) {
            let members = call(channel, MemberListRequest {}).await?.members;
            self.members = Some((applied, members.iter().map(|member| format!("{:x}", member.id)).collect()));
        }
        let revision = revision_to_hash(revision, is_at_rest);
        if revision > self.hashed {
            // Before the answer, so that a hash that takes too long is not asked for again and again.
            self.hashed = revision;
            let Some(answer) = hash(channel, revision).await else { return Ok(()) };
            // The hash covers the old values too, back to the last compaction.
            let state = match answer.compact_revision {
                ..=0 => format!("revision {revision}"),
                compacted => format!("revision {revision}, compacted at {compacted}"),
            };
            self.hash = Some((format!("{:08x}", answer.hash), state));
        }
        Ok(())
    }
}

/// A hash reads the whole store, and writes wait for it. Under load only powers of two are hashed: they are few, and all nodes choose the same.
fn revision_to_hash(revision: i64, is_at_rest: bool) -> i64 {
    if is_at_rest { revision } else { revision.checked_ilog2().map_or(0, |bits| 1 << bits) }
}

/// `raft` was read after everything in `store`.
fn sample(raft: RaftStatus, store: &Store) -> Result<Sample, String> {
    if raft.id == NOBODY {
        return Err("its Raft node has stopped".into());
    }
    let named = |member: String| Some(member).filter(|member| member != NOBODY);
    let role = Some(match &*raft.raft_state {
        "StateFollower" => Role::Follower,
        "StatePreCandidate" => Role::PreCandidate,
        "StateCandidate" => Role::Candidate,
        "StateLeader" => Role::Leader,
        other => return Err(format!("it has the unknown role `{other}`")),
    });
    let (hash, hash_at) = store.hash.clone().unzip();
    // The entry was applied before the members were listed, and no later one was committed after that.
    let members = store.members.clone().filter(|(index, _)| *index == raft.commit).map(|(_, all)| all);
    let (term, commit, vote, leader) =
        (Some(raft.term), Some(raft.commit), named(raft.vote), named(raft.lead));
    Ok(Sample { role, term, commit, vote, leader, hash, hash_at, members, ..Sample::default() })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn sampled(id: &str, commit: u64) -> Result<Sample, String> {
        let raft = json!({ "id": id, "term": 4, "vote": "0", "commit": commit, "lead": "b2", "raftState": "StateFollower" });
        let store = Store { members: Some((9, vec!["a1".into(), "b2".into()])), ..Store::default() };
        sample(serde_json::from_value(raft).expect("a status"), &store)
    }

    #[test]
    fn members_belong_to_one_index_and_a_stopped_node_has_no_state() {
        let at_rest =
            json!({ "term": 4, "role": "follower", "leader": "b2", "commit": 9, "members": ["a1", "b2"] });
        assert_eq!(json!(sampled("a1", 9).expect("a sample")), at_rest);
        assert_eq!(sampled("a1", 10).expect("a sample").members, None);
        assert!(sampled(NOBODY, 0).is_err());
    }

    #[test]
    fn under_load_nodes_hash_the_same_few_revisions() {
        assert_eq!([0, 1, 4095, 4096, 5000].map(|at| revision_to_hash(at, false)), [0, 1, 2048, 4096, 4096]);
        assert_eq!(revision_to_hash(5000, true), 5000);
    }
}
