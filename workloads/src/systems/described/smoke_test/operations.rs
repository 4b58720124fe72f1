//! Tries the client process, and each operation that a description has.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rafture_checker::sorting::SharedSort;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{ATTEMPT, PATIENCE, PartResult, RETRY_INTERVAL, SmokeTest};
use crate::operation::{Completion, Operation, Unexpected, WRONG_ANSWER};
use crate::service::is_service;
use crate::systems::client::Protocol;
use crate::systems::described::clients::exec::ExecProtocol;
use crate::systems::described::plan::Clients;
use crate::systems::{
    Attempt, Client, Layout, Leadership, Route, System, statuses, supported_workloads, transcript,
};
use crate::workload::{self, Workload};

/// A run starts a process for each client and node, which takes long at this pace.
const SLOW_START: Duration = Duration::from_secs(1);
/// A cluster that needs longer for its first write was not really ready.
const LATE_WRITE: Duration = Duration::from_secs(2);

impl SmokeTest {
    /// Measures the start of the client process, if there is one. The time limits of the other trials follow from that.
    pub async fn client_process(&self, layout: &Arc<Layout>) -> Option<PartResult> {
        let (plan, deadline) = (&self.0.plan, Instant::now() + PATIENCE);
        plan.client_command().first()?;
        let mut process = ExecProtocol::new(layout, plan, plan.client_command());
        while let Err(refusal) = process.connect(0, None).await {
            if Instant::now() > deadline {
                return Some(PartResult::new("client process", Err(refusal.reason.into())));
            }
            sleep(RETRY_INTERVAL).await;
        }
        let took = plan.processes.slowest_start();
        let slow = ". That is slow, because each client starts one for each node (hint: `rafture init --client` writes one that serves all)";
        let advice = if took > SLOW_START && !plan.file.one_process { slow } else { "" };
        Some(PartResult::new("client process", Ok(format!("it starts in {took:.1?}{advice}"))))
    }

    /// Waits until a write succeeds, as a run does before its faults. There is a result only if that comes late. If none succeeds, the trial
    /// of that operation shows why.
    pub async fn first_write(&self, layout: &Arc<Layout>, workload: &dyn Workload) -> Option<PartResult> {
        let write = match workload.name() {
            // The other trials expect `k0` to be empty.
            "register" | "cas-register" => Operation::write("k1", 1),
            _ => kinds(workload).into_iter().find(|operation| !operation.is_read())?,
        };
        let (began, leader) = (Instant::now(), crate::systems::leader(&*self.0, layout, ATTEMPT).await);
        let mut client = self.0.client(Arc::clone(layout), Route::Leader(leader.map_or(0, |(node, _)| node)));
        while began.elapsed() < self.0.profile().start_timeout {
            match client.invoke(&write, self.deadline()).await.0 {
                answer if is_service(&answer) => return self.late_write(began.elapsed()),
                Completion::Info(reason) if reason.starts_with(WRONG_ANSWER) => break,
                _ => sleep(RETRY_INTERVAL).await,
            }
        }
        None
    }

    /// A result if the first write has succeeded late, this long after the cluster was ready.
    pub fn late_write(&self, took: Duration) -> Option<PartResult> {
        let limit = self.0.profile().start_timeout;
        let sentence = format!(
            "it succeeded only {took:.1?} after the cluster was ready. A run waits up to {limit:?} for it (hint: let a step in `start.after-cluster` wait until the cluster serves)"
        );
        (took > LATE_WRITE + 3 * self.0.plan.processes.slowest_start())
            .then(|| PartResult::new("first write", Ok(sentence)))
    }

    /// Sends one operation of each kind that the workload has. Those on registers must also have the right results.
    pub async fn operations(
        &self,
        layout: &Arc<Layout>,
        workload: &dyn Workload,
        mut show: impl FnMut(PartResult),
    ) {
        let leader = crate::systems::leader(&*self.0, layout, ATTEMPT).await.map_or(0, |(node, _)| node);
        let mut client = self.0.client(Arc::clone(layout), Route::Leader(leader));
        if !["register", "cas-register"].contains(&workload.name()) {
            for operation in kinds(workload) {
                show(self.invoke(&mut *client, &operation.f, &operation, None).await);
            }
            return;
        }
        let (read, done) = (Operation::read("k0"), |operation: &Operation| operation.done());
        let (write, cas) = (Operation::write("k0", 1006), Operation::cas("k0", 1006, 2007));
        let mut steps = vec![
            ("read of no value", &read, Completion::Ok(Value::Null)),
            ("write", &write, done(&write)),
            ("read", &read, Completion::Ok(json!(1006))),
        ];
        if self.lists_operations() && self.0.supports(&cas) || workload.name() == "cas-register" {
            steps.push(("cas", &cas, done(&cas)));
            steps.push(("cas that must fail", &cas, Unexpected.into()));
            steps.push(("read after cas", &read, Completion::Ok(json!(2007))));
        }
        let last = steps.last().expect("there are steps").2.clone();
        let mut all_work = true;
        for (part, operation, expected) in steps {
            let result = self.invoke(&mut *client, part, operation, Some(&expected)).await;
            all_work &= result.understood.is_ok();
            show(result);
        }
        let node = (leader + 1) % layout.nodes.len();
        if let Some(mut reader) = self.0.local_reader(Arc::clone(layout), node) {
            let attempt =
                async || understood(reader.invoke(&read, Instant::now() + ATTEMPT).await.0, Some(&last));
            show(PartResult::of(format!("local read at {}", layout.nodes[node].name), attempt).await);
        }
        if all_work && layout.nodes.len() > 1 {
            show(self.write_elsewhere(layout, &mut *client).await);
        }
        if self.0.profile().leadership == Leadership::Inferred && layout.nodes.len() > 1 {
            show(self.inferred_leader(layout, &write).await);
        }
    }

    async fn inferred_leader(&self, layout: &Arc<Layout>, write: &Operation) -> PartResult {
        for node in 0..layout.nodes.len() {
            self.0.client(Arc::clone(layout), Route::Fixed(node)).invoke(write, self.deadline()).await;
        }
        let all = statuses(&*self.0, layout, ATTEMPT).await;
        let accepting =
            layout.nodes.iter().zip(all).filter(|(_, status)| status.is_some_and(|status| status.leads));
        let names: Vec<&str> = accepting.map(|(node, _)| node.name.as_str()).collect();
        let sentence = match names[..] {
            [name] => format!("inferred: only {name} accepts writes"),
            _ => format!("cannot be inferred: {} nodes accept writes", names.len()),
        };
        PartResult::new("leader", Ok(sentence))
    }

    /// Sends one of each described operation that these workloads do not have.
    pub async fn further_operations(
        &self,
        layout: &Arc<Layout>,
        done: &[Box<dyn Workload>],
        mut show: impl FnMut(PartResult),
    ) {
        let mut tried = BTreeSet::from_iter(
            done.iter()
                .filter(|one| one.as_own().is_none())
                .flat_map(|one| kinds(&**one))
                .map(|operation| operation.f),
        );
        // `operations` has added it.
        tried.extend(done.iter().any(|one| one.name() == "register").then_some("cas".into()));
        let leader = crate::systems::leader(&*self.0, layout, ATTEMPT).await.map_or(0, |(node, _)| node);
        let mut client = self.0.client(Arc::clone(layout), Route::Leader(leader));
        let built_in = supported_workloads(&*self.0).into_iter().flat_map(|name| workload::find(&name));
        for workload in built_in.filter(|_| self.lists_operations()) {
            for operation in kinds(&*workload).iter().filter(|one| tried.insert(one.f.clone())) {
                show(self.invoke(&mut *client, &operation.f, operation, None).await);
            }
        }
    }

    /// Otherwise nobody has said that the server knows more than those of its workload.
    fn lists_operations(&self) -> bool {
        matches!(self.0.plan.clients, Clients::Http(_) | Clients::Exec { operations: Some(_), .. })
    }

    /// A follower answers in another way than the leader. If its refusal passed for a success, a run would report lost writes.
    async fn write_elsewhere(&self, layout: &Layout, client: &mut dyn Client) -> PartResult {
        let serving = self.0.plan.file.client_nodes(layout.nodes.len());
        let (node, write, read) = (
            serving.iter().copied().find(|&node| node > client.node()).unwrap_or(serving[0]),
            Operation::write("k0", 3008),
            Operation::read("k0"),
        );
        let (attempt, transcript) = transcript::of(client.attempt_at(node, &write, self.deadline())).await;
        let mut is_stored =
            async || client.invoke(&read, self.deadline()).await.0 == Completion::Ok(json!(3008));
        let list = if self.0.profile().client_command.is_empty() {
            "list it under `refused`"
        } else {
            "make it a refusal"
        };
        let understood = match attempt {
            Attempt::Completed(Completion::Ok(_)) => {
                let lost = format!("ok, but no read returns the value (hint: if this answer is an error, {list}; otherwise the nodes may not form one cluster)");
                PartResult::of("", async || if is_stored().await { Ok("ok".into()) } else { Err(lost.clone()) }).await.understood
            }
            Attempt::Completed(Completion::Info(reason)) => Err(format!("info: {reason}")),
            Attempt::Unknown(reason) => Ok(format!("info: {reason} (hint: if a node gives this answer only before it has stored anything, {list})")),
            _ if is_stored().await => Err("the answer counts as a definite error, but the write took effect (hint: leave its outcome unknown)".into()),
            Attempt::Completed(Completion::Fail(reason)) => Ok(format!("fail: {reason}")),
            Attempt::Refused(refusal) => Ok(format!("refused with `{}`", refusal.reason)),
        };
        PartResult::with(format!("write at {}", layout.nodes[node].name), understood, transcript)
    }

    /// Sends an operation once.
    async fn invoke(
        &self,
        client: &mut dyn Client,
        part: &str,
        operation: &Operation,
        expected: Option<&Completion>,
    ) -> PartResult {
        let ((completion, _), transcript) = transcript::of(client.invoke(operation, self.deadline())).await;
        PartResult::with(part, understood(completion, expected), transcript)
    }

    /// An operation may have to start a process for each of three nodes, and a start may take twice as long as the last time.
    pub(super) fn deadline(&self) -> Instant {
        Instant::now() + ATTEMPT + 6 * self.0.plan.processes.slowest_start()
    }
}

/// One operation of each kind. The reads come last.
fn kinds(workload: &dyn Workload) -> Vec<Operation> {
    let mut sample = workload::sample(workload);
    sample.order_by_key(|operation| (operation.is_read(), operation.f.clone()));
    sample.dedup_by_key(|operation| operation.f.clone());
    sample
}

/// An outcome as a history has it. Without an `expected` one, every success is right, and so is a condition that does not hold.
fn understood(completion: Completion, expected: Option<&Completion>) -> Result<String, String> {
    let shown = |completion: &Completion| match completion {
        Completion::Ok(value) => format!("ok: {value}"),
        Completion::Fail(reason) => format!("fail: {reason}"),
        Completion::Info(reason) => format!("info: {reason}"),
    };
    match (&completion, expected) {
        (Completion::Fail(_), Some(Completion::Fail(_))) | (Completion::Ok(_), None) => {
            Ok(shown(&completion))
        }
        (_, Some(Completion::Fail(_))) => Err(format!("{}; expected `fail`", shown(&completion))),
        (_, Some(expected)) if completion != *expected => {
            Err(format!("{}; expected `{}`", shown(&completion), shown(expected)))
        }
        (_, None) if !completion.is_unexpected() => Err(shown(&completion)),
        _ => Ok(shown(&completion)),
    }
}
