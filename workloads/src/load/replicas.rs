//! Compares the copies of all nodes at the end of a run, by reads that each node answers from its own copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rafture_checker::models::ModelKind;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::operation::{Completion, Operation};
use crate::systems::{Boxed, Client, Layout, System};
use crate::workload::{Workload, last_operations};

/// So many keys of each workload are compared.
const KEYS_MAX: usize = 100;
/// How long one read may take.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before the keys that differ are read again.
const PAUSE: Duration = Duration::from_millis(100);
/// A sentence has at most this many characters of a value.
const VALUE_MAX: usize = 80;

/// The result of the comparison.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replicas {
    /// The keys for which all nodes gave the same answer.
    pub equal: usize,
    /// The keys for which a node gave no answer in time, or whose answers still changed.
    pub open: usize,
    /// One sentence for each key whose answers were different, and the same all the time.
    pub differences: Vec<String>,
    /// The node whose answer differs from the common answer of all others, if it is the same one for all those keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub odd_node: Option<String>,
}

/// Reads the keys of the workloads at every node until all answers are equal, or for `limit`. Nobody may write meanwhile. `None` if
/// the system has no such reads.
pub fn compare_replicas<'a>(
    system: &'a dyn System,
    layout: &'a Arc<Layout>,
    workloads: &'a [Box<dyn Workload>],
    keys: Vec<BTreeSet<String>>,
    limit: Duration,
) -> Boxed<'a, Option<Replicas>> {
    // The future is boxed so that it is compiled in this crate.
    Box::pin(async move {
        let readers =
            (0..layout.nodes.len()).filter_map(|node| system.local_reader(Arc::clone(layout), node));
        let mut readers = Some(Vec::from_iter(readers)).filter(|all| all.len() > 1)?;
        // In a cluster with kinds, only some nodes have a copy.
        let layout =
            &Layout { nodes: readers.iter().map(|reader| layout.nodes[reader.node()].clone()).collect() };
        let mut open: Vec<(Operation, Option<Vec<Value>>, Instant)> = Vec::new();
        // Reads of other models have no fixed order, or change by themselves.
        let is_plain =
            |model| matches!(model, ModelKind::Register | ModelKind::CasRegister | ModelKind::Counter);
        for (workload, keys) in workloads
            .iter()
            .zip(keys)
            .filter(|(workload, _)| is_plain(workload.model()) && workload.as_own().is_none())
        {
            let reads = last_operations(&**workload, keys).into_iter().filter(Operation::is_read);
            open.extend(reads.take(KEYS_MAX).map(|read| (read, None, Instant::now())));
        }
        let (count, deadline) = (open.len(), Instant::now() + limit);
        while !open.is_empty() && Instant::now() < deadline {
            for (read, known, since) in open.iter_mut().take_while(|_| Instant::now() < deadline) {
                let values = read_everywhere(&mut readers, read).await;
                if values != *known {
                    (*known, *since) = (values, Instant::now());
                }
            }
            open.retain(|(_, values, _)| {
                values.as_ref().is_none_or(|all| all.iter().any(|one| *one != all[0]))
            });
            if !open.is_empty() {
                sleep(PAUSE).await;
            }
        }
        let lasting = open.iter().filter(|(.., since)| since.elapsed() >= limit / 2);
        let odd =
            BTreeSet::from_iter(lasting.clone().filter_map(|(_, values, _)| values.as_deref().map(odd_one)));
        let odd_node = odd
            .first()
            .copied()
            .flatten()
            .filter(|_| odd.len() == 1)
            .map(|node| layout.nodes[node].name.clone());
        let differences: Vec<String> = lasting
            .filter_map(|(read, values, since)| Some(sentence(layout, read, values.as_ref()?, *since)))
            .collect();
        let replicas = Replicas {
            equal: count - open.len(),
            open: open.len() - differences.len(),
            differences,
            odd_node,
        };
        (count > 0).then_some(replicas)
    })
}

/// The value at each node. `None` if a node does not answer itself.
async fn read_everywhere(readers: &mut [Box<dyn Client>], read: &Operation) -> Option<Vec<Value>> {
    let mut values = Vec::new();
    for reader in readers {
        let own = reader.node();
        match reader.invoke(read, Instant::now() + READ_TIMEOUT).await {
            (Completion::Ok(value), node) if node == own => values.push(value),
            _ => return None,
        }
    }
    Some(values)
}

/// The position of the only value that differs from at least two others, which are equal.
fn odd_one(values: &[Value]) -> Option<usize> {
    let count = |value: &Value| values.iter().filter(|other| *other == value).count();
    let usual = values.iter().find(|value| count(value) == values.len() - 1).filter(|_| values.len() > 2)?;
    values.iter().position(|value| value != usual)
}

fn sentence(layout: &Layout, read: &Operation, values: &[Value], since: Instant) -> String {
    let mut holders: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (node, value) in layout.nodes.iter().zip(values) {
        holders.entry(value.to_string().chars().take(VALUE_MAX).collect()).or_default().push(&node.name);
    }
    let parts: Vec<String> =
        holders.iter().map(|(value, nodes)| format!("{value} on {}", nodes.join(" "))).collect();
    let (key, seconds) = (read.key.as_deref().unwrap_or_default(), since.elapsed().as_secs_f64());
    format!(
        "the copies of `{key}` stayed different for {seconds:.1} s without faults and writes: {}",
        parts.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_odd_only_if_all_others_agree() {
        let odd = |values: &[u64]| odd_one(&Vec::from_iter(values.iter().copied().map(Value::from)));
        assert_eq!([odd(&[1, 2, 1]), odd(&[2, 1, 1, 1])], [Some(1), Some(0)]);
        assert_eq!([odd(&[1, 2]), odd(&[1, 2, 3]), odd(&[1, 1, 2, 2, 2])], [None; 3]);
    }
}
