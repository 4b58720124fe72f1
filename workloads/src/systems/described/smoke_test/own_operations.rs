//! Tries each operation of an own workload. One client goes on until each has succeeded, because some need earlier ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use rafture_checker::sorting::SharedSort;
use tokio::time::{Instant, sleep};

use super::{ATTEMPT, PATIENCE, PartResult, RETRY_INTERVAL, SmokeTest};
use crate::operation::{Completion, Operation, WRONG_ANSWER};
use crate::service::is_service;
use crate::systems::described::own::OwnWorkload;
use crate::systems::{Layout, Route, System, transcript};
use crate::workload::{Chooser, Workload};

/// So many operations are drawn to find one that has not succeeded yet.
const CHOICES: usize = 200;
const STEPS_MAX: usize = 500;

impl SmokeTest {
    /// Shows one request of each kind. The keys are those of workload number `place` in a run.
    pub async fn own_operations(
        &self,
        layout: &Arc<Layout>,
        workload: &OwnWorkload,
        place: usize,
    ) -> Vec<PartResult> {
        let leader = crate::systems::leader(&*self.0, layout, ATTEMPT).await.map_or(0, |(node, _)| node);
        let mut client = workload.client(Arc::clone(layout), Route::Leader(leader));
        let mut generator = workload.generator(Chooser::new(0, false, 1).of_workload(place));
        let (mut results, mut deadline) = (
            BTreeMap::<String, (usize, PartResult)>::new(),
            self.deadline() + PATIENCE.max(self.0.profile().start_timeout),
        );
        for step in 0..STEPS_MAX {
            let is_missing = |f: &str| results.get(f).is_none_or(|(_, result)| result.understood.is_err());
            let is_over = Instant::now() > deadline || self.0.plan.mistake.get().is_some();
            if is_over || !workload.operations().iter().any(|f| is_missing(f)) {
                break;
            }
            let mut drawn = Vec::from_iter((0..CHOICES).map(|_| generator.next()));
            drawn.extend(workload.last(Vec::from_iter(drawn[0].key.clone())));
            // One that has never been tried comes before one that has failed.
            let rank = |one: &&Operation| (!is_missing(&one.f), results.contains_key(&*one.f));
            let operation = drawn.iter().min_by_key(rank).expect("some were drawn");
            // A declined operation may need another one first, such as a release.
            let operation = if rank(&operation).1 { &drawn[0] } else { operation };
            let ((completion, _), transcript) =
                transcript::of(client.invoke(operation, self.deadline())).await;
            generator.learn(operation, &completion);
            let understood = match &completion {
                Completion::Ok(result) => {
                    Ok(format!("ok: {}", crate::systems::outcome::excerpt(&result.to_string())))
                }
                Completion::Fail(reason) => Err(format!("fail: {reason}")),
                Completion::Info(reason) => Err(format!("info: {reason}")),
            };
            if is_missing(&operation.f) {
                deadline = if understood.is_ok() { self.deadline() + PATIENCE } else { deadline };
                results.insert(
                    operation.f.to_string(),
                    (step, PartResult::with(&*operation.f, understood, transcript)),
                );
            }
            if matches!(&completion, Completion::Info(reason) if reason.starts_with(WRONG_ANSWER)) {
                break;
            } else if !is_service(&completion) {
                sleep(RETRY_INTERVAL).await;
            }
        }
        let mistake =
            self.0.plan.mistake.get().map(|mistake| PartResult::new(workload.name(), Err(mistake.clone())));
        let has_cause = mistake.is_some() || results.values().any(|(_, result)| result.understood.is_err());
        let never = "it was never drawn (hint: its `if` needs a value that no operation keeps, or its weight is very small)";
        let mut shown = Vec::from_iter(workload.operations().iter().filter_map(|f| {
            results
                .remove(*f)
                .or_else(|| (!has_cause).then(|| (STEPS_MAX, PartResult::new(*f, Err(never.into())))))
        }));
        // In another order, a result could seem to contradict the one above it.
        shown.order_by_key(|(step, _)| *step);
        mistake.into_iter().chain(shown.into_iter().map(|(_, result)| result)).collect()
    }
}
