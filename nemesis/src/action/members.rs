//! Sends commands to the cluster, and takes a member through the steps of leaving and joining.
//!
//! A cluster under other faults may be unable to do them. The fault is then declined, which is not a failure of the test. A member
//! that left must come back, however.

use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use super::context::{Context, Facts, InjectionError};
use crate::admin::{AdminCommand, COMMAND_TIMEOUT, ClusterAdmin};
use crate::fault::effect::Injection;

/// How long a cluster under faults may take to remove a member. If that is the leader, the answer may come only after an election.
const REMOVE_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long it may take to add a member, which needs all data first. After that, the member starts again without data.
const ADD_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a healthy cluster may take to add a member again. A working one needs far less.
const HEAL_TIMEOUT: Duration = Duration::from_secs(10);
/// The reason of a command that has failed has at most this many different answers.
const REFUSALS_MAX: usize = 3;
/// Time before a refused command is sent again.
const COMMAND_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn ask(
    command: AdminCommand,
    injection: &Injection,
    context: &mut Context<'_>,
) -> Result<Facts, InjectionError> {
    let mut within = context.admin.command_time();
    if command == AdminCommand::Remove {
        // It may not notice, and go on. It must not disturb the others.
        for &node in &injection.nodes {
            context.cluster.expect_end(node, true);
            context.cluster.set_removed(node, true);
        }
        within = within.max(REMOVE_TIMEOUT);
    }
    execute(context, injection, command, &injection.nodes, within).await
}

pub(super) fn wipe(nodes: &[usize], context: &mut Context<'_>) -> Result<Facts, InjectionError> {
    context.cluster.kill(nodes)?;
    nodes.iter().try_for_each(|&node| context.cluster.wipe(node))?;
    Ok(nodes.iter().map(|&node| format!("{} is down and has no data", context.cluster.name(node))).collect())
}

/// Adds members again that have left, or that have lost all data. A healthy cluster gets three attempts, because it may refuse for a while:
/// etcd does so until all members have been connected for five seconds.
pub(super) async fn add_again(
    injection: &mut Injection,
    context: &mut Context<'_>,
) -> Result<(), InjectionError> {
    let mut joined = join(injection, context).await;
    if !context.is_healing || !matches!(joined, Err(InjectionError::Declined(_))) {
        return joined;
    }
    // Our own load may keep the cluster busy, or cause elections. That must not count against the cluster.
    context.admin.set_load(false);
    // A member that was slow to catch up gets more time. The last attempt begins anew.
    for is_last in [false, true] {
        if matches!(joined, Err(InjectionError::Declined(_))) {
            injection.steps = if is_last { 0 } else { injection.steps };
            joined = join(injection, context).await;
        }
    }
    context.admin.set_load(true);
    joined
}

/// The target nodes that are not members again yet. A node is a member when only its last step is left.
pub(super) fn not_added(injection: &Injection) -> Vec<usize> {
    let added = (injection.steps as usize + 1) / JOINING.len();
    injection.nodes.iter().copied().skip(added).collect()
}

/// Takes the steps of joining that are left.
async fn join(injection: &mut Injection, context: &mut Context<'_>) -> Result<(), InjectionError> {
    for (number, &node) in injection.nodes.iter().enumerate() {
        let first = (number * JOINING.len()) as u64;
        while let Some(step) = injection.steps.checked_sub(first).and_then(|done| JOINING.get(done as usize))
        {
            let taken = step.take(injection, node, context).await;
            if matches!(taken, Err(InjectionError::Declined(_))) && *step != Joining::CatchUp {
                // The cluster may have done a part of it.
                injection.steps = first;
            }
            taken?;
            injection.steps += 1;
        }
    }
    Ok(())
}

/// A step of a node that joins the cluster again. The steps that were taken are counted in [`Injection::steps`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Joining {
    /// Whatever has happened to the node so far: it must not be a member before it joins,
    Leave,
    /// and have no data.
    Wipe,
    Add,
    /// Until it has caught up, a cluster that loses another node may have no quorum.
    CatchUp,
}

const JOINING: [Joining; 4] = [Joining::Leave, Joining::Wipe, Joining::Add, Joining::CatchUp];

impl Joining {
    async fn take(
        self,
        injection: &Injection,
        node: usize,
        context: &mut Context<'_>,
    ) -> Result<(), InjectionError> {
        let within = if context.is_healing { HEAL_TIMEOUT } else { COMMAND_TIMEOUT };
        match self {
            Joining::Leave => {
                context.cluster.set_removed(node, true);
                execute(context, injection, AdminCommand::Remove, &[node], within).await?;
            }
            Joining::Wipe => {
                if !context.cluster.is_wiped(node) {
                    context.cluster.kill(&[node])?;
                    context.cluster.wipe(node)?;
                }
                context.cluster.set_removed(node, false);
                if context.admin.adds_running_nodes() {
                    context.cluster.allow_start(node);
                    context.cluster.start(node)?;
                }
            }
            Joining::Add => {
                // A crash point can kill a joining node, and does not restart it. During the run, the next attempt to join starts the node.
                // The healing has no next attempt.
                if context.is_healing && context.admin.adds_running_nodes() {
                    context.cluster.start(node)?;
                }
                execute(context, injection, AdminCommand::Add, &[node], within.max(ADD_TIMEOUT)).await?;
                context.cluster.allow_start(node);
            }
            Joining::CatchUp => start_until_up_to_date(context, node, within).await?,
        }
        Ok(())
    }
}

/// Starts a new member, and waits until it has caught up.
///
/// A new member of etcd asks the others who the members are. It ends if the one that answers has not heard of it yet, so its
/// operator must start it again. That is no crash.
async fn start_until_up_to_date(
    context: &mut Context<'_>,
    node: usize,
    within: Duration,
) -> Result<(), InjectionError> {
    let deadline = Instant::now() + within;
    loop {
        context.cluster.notice_crashes();
        // Another fault may have killed it meanwhile, and starts it again.
        context.start(&context.not_kept_down(&[node]))?;
        context.cluster.expect_end(node, true);
        if context.admin.is_up_to_date(node).await {
            context.cluster.expect_end(node, false);
            return Ok(());
        }
        if !context.is_healing {
            return Err(InjectionError::Unfinished);
        }
        if Instant::now() > deadline {
            return Err(InjectionError::Declined("the new member has not caught up yet".into()));
        }
        sleep(COMMAND_INTERVAL).await;
    }
}

/// Has the cluster execute a command for each of these nodes. Returns its answers, or [`InjectionError::Unfinished`] until it has answered. Then
/// the next call goes on to wait.
async fn execute(
    context: &mut Context<'_>,
    injection: &Injection,
    command: AdminCommand,
    nodes: &[usize],
    within: Duration,
) -> Result<Facts, InjectionError> {
    let (id, scope) = (injection.id, injection.fault.kind.scope());
    let begun = context.commands.remove(&id);
    if context.is_healing {
        // What was begun before has less time.
        if let Some(begun) = begun
            && let Ok(facts) = begun.await
        {
            return Ok(facts);
        }
        return repeat(context.admin, scope, command, nodes.to_vec(), within).await;
    }
    let mut begun =
        begun.unwrap_or_else(|| Box::pin(repeat(context.admin, scope, command, nodes.to_vec(), within)));
    match timeout(Duration::ZERO, &mut begun).await {
        Ok(answered) => answered,
        Err(_) => {
            context.commands.insert(id, begun);
            Err(InjectionError::Unfinished)
        }
    }
}

/// Sends a command for one node after the other, each again and again until the cluster executes it.
async fn repeat(
    admin: &dyn ClusterAdmin,
    scope: Option<&str>,
    command: AdminCommand,
    nodes: Vec<usize>,
    within: Duration,
) -> Result<Facts, InjectionError> {
    let mut facts = Vec::new();
    for node in nodes {
        let deadline = Instant::now() + within;
        // The last reason alone may only say that no leader was found in that moment.
        let mut refusals: Vec<String> = Vec::new();
        facts.push(loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match timeout(left, admin.execute_in(scope, command, node)).await {
                Ok(Ok(answer)) => break answer,
                Ok(Err(reason)) if refusals.contains(&reason) => {}
                Ok(Err(reason)) => {
                    refusals.truncate(REFUSALS_MAX - 1);
                    refusals.push(reason);
                }
                Err(_) if refusals.is_empty() => {
                    return Err(InjectionError::Declined(format!("no answer within {within:?}")));
                }
                Err(_) => return Err(InjectionError::Declined(refusals.join("; then: "))),
            }
            sleep(COMMAND_INTERVAL).await;
        });
    }
    Ok(facts)
}
