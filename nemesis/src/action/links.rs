//! Cuts and degrades links, resets connections, and proves it with probes. Links are always set to the sum of all active faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::context::{Context, Proof};
use crate::error::ClusterError;
use crate::fault::effect::{Degradation, Effect, Injection};
use crate::hosts::{Condition, DATAGRAMS, Measurement};
use crate::topology::Link;

/// How often a partition is probed before it counts as a failure: the machine may be slow.
const PROBES_MAX: usize = 3;
/// How often a moving partition looks for a new leader.
const MOVE_INTERVAL: Duration = Duration::from_millis(20);
/// How much longer than expected a datagram may take on a busy machine.
const PROBE_TIMEOUT: Duration = Duration::from_millis(200);

/// Cuts the links that active faults cut, and connects all others.
pub(super) fn set_cuts(context: &mut Context<'_>) -> Result<(), ClusterError> {
    context.cluster.hosts.cut(&cut_links(context)).map(drop)
}

/// Degrades the links that active faults degrade, and restores all others.
pub(super) fn set_conditions(context: &mut Context<'_>, seed: u64) -> Result<(), ClusterError> {
    context.cluster.hosts.condition(conditions(context), seed)
}

/// Makes the present leader the target of a moving partition. Returns the time until the next look.
pub(super) async fn follow_leader(injection: &mut Injection, context: &Context<'_>) -> Duration {
    if let Some(leader) = context.admin.roles_in(injection.fault.kind.scope()).await.leader {
        injection.nodes = vec![leader];
    }
    MOVE_INTERVAL
}

fn cut_links(context: &Context<'_>) -> BTreeSet<Link> {
    context.active.values().flat_map(|active| active.effect.cut_links(&active.injection)).collect()
}

/// All links that active faults degrade; several faults of one link add up.
fn conditions(context: &Context<'_>) -> BTreeMap<Link, Condition> {
    let mut conditions: BTreeMap<Link, Condition> = BTreeMap::new();
    for active in context.active.values() {
        if let Effect::Degrade(_, condition, links) = &active.effect {
            for link in links {
                let sum = conditions.entry(*link).or_default();
                *sum = sum.and(*condition);
            }
        }
    }
    conditions
}

/// Probes every link: those that are cut must carry nothing, and all others must work.
pub(crate) async fn prove_cuts(context: &Context<'_>) -> Proof {
    let cut = cut_links(context);
    // Degraded links may be slow or lossy, and have a proof of their own.
    let degraded = conditions(context);
    let links = Link::all(context.cluster.len());
    let whole: BTreeSet<Link> =
        links.filter(|link| !cut.contains(link) && !degraded.contains_key(link)).collect();
    let mut problem = String::new();
    for _ in 0..PROBES_MAX {
        let working = context.cluster.hosts.probe(&whole).await.map_err(|error| error.to_string())?;
        let leaks = working.intersection(&cut).count();
        let silent = whole.difference(&working).count();
        if leaks == 0 && silent == 0 {
            return Ok(format!("{} cut links carry nothing, {} others work", cut.len(), whole.len()));
        }
        problem = format!(
            "{leaks} of {} cut links still work, {silent} of {} others do not",
            cut.len(),
            whole.len()
        );
    }
    Err(problem)
}

/// Sends many datagrams over `links` and compares what happens to them with the condition that was asked for.
pub(super) async fn prove_condition(
    degradation: Degradation,
    asked: Condition,
    links: &BTreeSet<Link>,
    context: &Context<'_>,
) -> Proof {
    let links = links - &cut_links(context);
    if links.is_empty() {
        return Err("a partition cuts all of its links at the moment, so nothing can be measured".into());
    }
    let throttled_s =
        asked.bandwidth.map_or(0.0, |bandwidth| Measurement::bytes_per_link() as f64 / bandwidth as f64);
    let slowest = asked.delay + 5 * asked.jitter + asked.held_back + Duration::from_secs_f64(throttled_s);
    let found = context.cluster.hosts.measure(&links, DATAGRAMS, slowest + PROBE_TIMEOUT).await;
    let found = found.map_err(|error| error.to_string())?;
    let share = |count: u64| format!("{count} of {} datagrams", found.sent);
    // A few may have another cause: a different fault, or a busy machine. A quarter of the share that was asked for is enough. By chance
    // there are fewer in at most one case of a hundred, with two nodes.
    let enough = |count: u64, share: f64| count > 0 && count as f64 >= share * found.sent as f64 / 4.0;
    let (took_effect, text) = match degradation {
        Degradation::Delay => {
            let fastest = found.latencies.first().copied().unwrap_or_default();
            let ms = |duration: Duration| 1e3 * duration.as_secs_f64();
            let text = format!(
                "{} datagrams took at least {:.1} ms and {:.1} ms in the median; {:.0} ms was asked for",
                found.latencies.len(),
                ms(fastest),
                ms(found.median()),
                ms(asked.delay)
            );
            (!found.latencies.is_empty() && fastest >= asked.delay, text)
        }
        Degradation::Loss => (enough(found.lost(), asked.loss), format!("{} were lost", share(found.lost()))),
        Degradation::Duplicate => {
            (enough(found.duplicated, asked.duplicates), format!("{} arrived twice", share(found.duplicated)))
        }
        // A datagram that is held back is overtaken only if another one arrives meanwhile.
        Degradation::Reorder => (found.reordered > 0, format!("{} were overtaken", share(found.reordered))),
        Degradation::Corrupt => {
            (enough(found.corrupted, asked.corrupted), format!("{} were corrupted", share(found.corrupted)))
        }
        Degradation::Bandwidth => {
            let took_s = found.duration.as_secs_f64();
            let text = format!("{} bytes per link took {took_s:.3} s", Measurement::bytes_per_link());
            // The first datagram of a link passes at once.
            (took_s >= 0.9 * throttled_s || found.lost() > 0, text)
        }
    };
    let text = format!("on {} links, {text}", links.len());
    if took_effect { Ok(text) } else { Err(text) }
}
