//! Nodes that have never joined each other pass all other trials. A run would then blame the server for a stale read.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;
use tokio::time::Instant;

use super::{ATTEMPT, PartResult, SmokeTest};
use crate::operation::Completion;
use crate::systems::{Layout, Leadership, Route, Sampler, System, statuses};
use crate::workload::{self, Workload};

impl SmokeTest {
    /// Proves that the nodes form one cluster: they have one leader, and a write at one node can be read through each other one.
    pub async fn cluster(&self, layout: &Arc<Layout>, workload: &dyn Workload) -> PartResult {
        // Only the checker of an own workload knows what its reads must return.
        let sample = if workload.as_own().is_some() { Vec::new() } else { workload::sample(workload) };
        let pair = sample.iter().filter(|one| !one.is_read() && one.f != "cas").find_map(|write| {
            Some((write, sample.iter().find(|read| read.f == "read" && read.key == write.key)?))
        });
        let send = async |node, operation| {
            self.0.client(Arc::clone(layout), Route::Leader(node)).invoke(operation, self.deadline()).await.0
        };
        let serving = self.0.plan.file.client_nodes(layout.nodes.len());
        let leader = crate::systems::leader(&*self.0, layout, ATTEMPT).await.map(|(node, _)| node);
        let first = leader.filter(|node| serving.contains(node)).unwrap_or(serving[0]);
        if let Some((write, _)) = pair {
            send(first, write).await;
        }
        let mut agreement = PartResult::of("one cluster", async || self.one_leader(layout).await).await;
        let others = serving.into_iter().filter(|&node| node != first);
        for (node, (_, read)) in others.zip(pair.into_iter().cycle()) {
            let [name, first_name] = [node, first].map(|node| &layout.nodes[node].name);
            let compare = async || match futures_util::future::join(send(first, read), send(node, read)).await
            {
                (Completion::Ok(one), Completion::Ok(other)) if unordered(&one) != unordered(&other) => {
                    Err(format!("a read gets {one} at {first_name}, but {other} at {name}"))
                }
                (Completion::Ok(_), Completion::Ok(_) | Completion::Fail(_)) => {
                    Ok(format!("each node returns what was written at {first_name}, or refuses the read"))
                }
                (Completion::Ok(_), Completion::Info(why))
                | (Completion::Fail(why) | Completion::Info(why), _) => {
                    Err(format!("cannot compare reads at {first_name} and {name}: {why}"))
                }
            };
            if agreement.understood.is_ok() {
                agreement =
                    PartResult::within(self.deadline() - Instant::now(), "one cluster", compare).await;
            }
        }
        let hint = |why| {
            format!(
                "{why} (hint: check how the nodes join: `{{members}}`, `start.founders` or `start.after-node`. If a node has only refused, list its answer under `refused`)"
            )
        };
        let transcript = if agreement.understood.is_ok() { Vec::new() } else { agreement.transcript };
        PartResult::with(agreement.part, agreement.understood.map_err(hint), transcript)
    }

    async fn one_leader(&self, layout: &Arc<Layout>) -> Result<String, String> {
        if !self.0.plan.file.groups.0.is_empty() {
            return Ok("each group has a leader".into());
        } else if self.0.profile().leadership != Leadership::Reported {
            return Ok("not tested: that needs `status.role`, or a workload with the operation `read`".into());
        }
        let all = statuses(&*self.0, layout, ATTEMPT).await;
        let leaders = all.iter().flatten().filter(|status| status.leads).count();
        if leaders != 1 {
            return Err(format!("{leaders} nodes say that they lead"));
        }
        let names_leader =
            self.0.plan.file.status.as_ref().is_some_and(|status| status.parts().contains(&"leader"));
        for node in
            (0..all.len()).filter(|&node| names_leader && all[node].is_some_and(|status| !status.leads))
        {
            if self
                .0
                .health
                .sampler(layout, None, node)
                .sample()
                .await?
                .leader
                .is_none_or(|leader| leader.is_empty())
            {
                return Err(format!("{} knows no leader", layout.nodes[node].name));
            }
        }
        Ok("one node leads".into())
    }
}

/// A set has its elements in any order.
fn unordered(value: &Value) -> BTreeSet<String> {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter().map(Value::to_string).collect()
}
