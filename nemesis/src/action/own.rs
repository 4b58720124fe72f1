//! Applies, proves and undoes a fault that the system under test defines. Other faults are injected while its requests run.

use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use super::context::{Context, Facts, InjectionError, POLL_INTERVAL};
use crate::admin::{OwnFault, OwnStep};
use crate::fault::effect::Injection;

/// How long a proof is repeated.
const PROOF_TIME: Duration = Duration::from_secs(5);
/// Time before a request is sent again.
const INTERVAL: Duration = Duration::from_millis(100);

/// Each target gets the request once, because a second one may do the same again.
pub(super) async fn apply(injection: &Injection, context: &mut Context<'_>) -> Result<Facts, InjectionError> {
    send(OwnStep::Apply, Duration::ZERO, injection, context).await
}

/// Goes on with the proof. Returns the time until the next call, if the proof has not ended.
pub(super) async fn prove(injection: &mut Injection, context: &mut Context<'_>) -> Option<Duration> {
    if injection.progress.is_proven || injection.progress.miss.is_some() {
        return None;
    }
    match send(OwnStep::Prove, PROOF_TIME, injection, context).await {
        Ok(facts) => injection.progress.facts = facts,
        Err(InjectionError::Declined(reason)) => {
            injection.progress.miss = Some(format!("its proof failed: {reason}"));
        }
        Err(_) => return Some(POLL_INTERVAL),
    }
    None
}

pub(super) async fn undo(
    fault: &OwnFault,
    injection: &mut Injection,
    context: &mut Context<'_>,
) -> Result<(), InjectionError> {
    // Otherwise a short fault would end before its proof.
    if fault.has_proof && prove(injection, context).await.is_some() {
        return Err(InjectionError::Unfinished);
    }
    if fault.undo.is_none() {
        return Ok(());
    }
    if !context.is_healing {
        return send(OwnStep::Undo, Duration::ZERO, injection, context).await.map(drop);
    }
    // An attempt from before the healing would not be repeated.
    context.commands.remove(&injection.id);
    match send(OwnStep::Undo, fault.healing_time, injection, context).await {
        // The request may be wrong, so the cluster is not to blame.
        Err(InjectionError::Declined(reason)) => Err(InjectionError::NoUndo(injection.fault.kind, reason)),
        sent => sent.map(drop),
    }
}

/// Takes a step for one target after the other, and repeats a request that fails until `patience` is over. Before the healing, it returns
/// [`InjectionError::Unfinished`] instead of waiting, and the next call goes on.
async fn send(
    step: OwnStep,
    patience: Duration,
    injection: &Injection,
    context: &mut Context<'_>,
) -> Result<Facts, InjectionError> {
    let (admin, kind, nodes) = (context.admin, injection.fault.kind, injection.nodes.clone());
    let sending = async move {
        let (deadline, mut answers) = (Instant::now() + patience, Vec::new());
        // A target that is down must not keep the undo from the others.
        for node in nodes {
            answers.push(loop {
                match admin.execute_own(&kind.to_string(), kind.scope(), step, node).await {
                    Err(_) if Instant::now() < deadline => sleep(INTERVAL).await,
                    answer => break answer,
                }
            });
        }
        answers.into_iter().collect::<Result<Facts, String>>().map_err(InjectionError::Declined)
    };
    let mut begun = context.commands.remove(&injection.id).unwrap_or_else(|| Box::pin(sending));
    if context.is_healing {
        return begun.await;
    }
    let ended = timeout(Duration::ZERO, &mut begun).await;
    ended.unwrap_or_else(|_| {
        context.commands.insert(injection.id, begun);
        Err(InjectionError::Unfinished)
    })
}
