//! The revisions and hashes by which members are compared.

use futures_util::future::join_all;
use serde_json::json;
use tokio::time::{Instant, timeout_at};

use super::grpc::{Channel, call, call_with_leader, connect};
use super::messages::{HashKvRequest, HashKvResponse, RangeRequest};
use crate::operation::Completion;
use crate::systems::{Layout, NodeLayout};

/// The hash of a member up to a revision. `None` if the member gives none, for example because that revision is compacted.
pub(super) async fn hash(channel: &Channel, revision: i64) -> Option<HashKvResponse> {
    let response = call(channel, HashKvRequest { revision }).await.ok()?;
    // Without any key, the hash includes what a running compaction has not removed yet (`server/storage/mvcc/hash.go`).
    let is_comparable = response.compact_revision <= 0
        || call(channel, RangeRequest { revision, serializable: true, ..count_all() }).await.ok()?.count > 0;
    is_comparable.then_some(response)
}

/// Reads the revision of each member linearizably, and then its hash up to the lowest of these revisions. Silent members are left out.
pub(super) async fn of_members(layout: &Layout, deadline: Instant) -> Completion {
    let half_time = deadline - (deadline - Instant::now()) / 2;
    let revisions = layout.nodes.iter().map(|node| timeout_at(half_time, revision_of(node)));
    let members: Vec<_> = join_all(revisions).await.into_iter().flatten().flatten().collect();
    let Some(lowest) = members.iter().map(|&(.., revision)| revision).min() else {
        return Completion::Fail("no member answered a linearizable read".into());
    };
    let hashes =
        join_all(members.iter().map(|(_, channel, _)| timeout_at(deadline, hash(channel, lowest)))).await;
    let members = members.iter().zip(hashes).map(|((node, _, revision), hash)| match hash {
        Ok(Some(HashKvResponse { hash, compact_revision })) => {
            json!({ "node": node, "revision": revision, "hash": hash, "compact_revision": compact_revision })
        }
        _ => json!({ "node": node, "revision": revision }),
    });
    Completion::Ok(json!({ "revision": lowest, "members": Vec::from_iter(members) }))
}

async fn revision_of(node: &NodeLayout) -> Option<(String, Channel, i64)> {
    let channel = connect(node).await.ok()?;
    let header = call_with_leader(&channel, count_all()).await.ok()?.header?;
    Some((node.name.clone(), channel, header.revision))
}

fn count_all() -> RangeRequest {
    RangeRequest { key: "\0".into(), range_end: "\0".into(), count_only: true, ..RangeRequest::default() }
}
