//! The network between nodes: decides when a message arrives, how often, or that it is lost.

use std::collections::{BTreeMap, BTreeSet};

use rafture_nemesis::hosts::Link;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

/// Most nodes of a cluster, including spare ones.
const NODES_MAX: usize = 64;
/// The share of messages that a partition holds, if it does. It drops the others.
const HELD: f64 = 0.3;
/// A held message arrives within this time after the partition, in nanoseconds.
const RELEASE_NS: u64 = 300_000_000;

/// The quality of the network without faults.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct NetworkQuality {
    /// Shortest delay of a message, in microseconds.
    pub delay_us: u64,
    /// Longest random addition to the delay, in microseconds.
    pub jitter_us: u64,
    /// Share of messages that are lost.
    pub loss: f64,
    /// Share of messages that arrive twice.
    pub duplicates: f64,
}

/// What a fault does to the messages from and to a node.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Impairment {
    /// Longest additional delay, in microseconds.
    pub(crate) delay_us: u64,
    pub(crate) loss: f64,
    pub(crate) duplicates: f64,
    /// Share of messages that are delayed so long that later ones overtake them.
    pub(crate) reordered: f64,
}

#[derive(Debug)]
pub(crate) struct Network {
    quality: NetworkQuality,
    /// Links that are cut, by the id of the fault.
    pub(crate) cuts: BTreeMap<u64, BTreeSet<Link>>,
    /// Affected nodes and the impairment of their messages, by the id of the fault.
    pub(crate) impairments: BTreeMap<u64, (BTreeSet<usize>, Impairment)>,
    /// Until this time, cut links hold some messages. These arrive late, often with an old term.
    pub(crate) holds_until: u64,
    /// Whether reordered messages can be later than an election timeout.
    has_late_messages: bool,
    /// The latest arrival on each link. Without a fault, a link delivers messages in order.
    latest: Vec<[u64; NODES_MAX]>,
}

impl Network {
    pub(crate) fn new(quality: NetworkQuality, has_late_messages: bool) -> Network {
        let latest = vec![[0; NODES_MAX]; NODES_MAX];
        Network {
            quality,
            cuts: BTreeMap::new(),
            impairments: BTreeMap::new(),
            holds_until: 0,
            has_late_messages,
            latest,
        }
    }

    /// The times at which a message arrives that is sent at `now`: none if it is lost, two if it is duplicated.
    pub(crate) fn arrivals(
        &mut self,
        from: usize,
        to: usize,
        now: u64,
        random: &mut ChaCha8Rng,
    ) -> SmallVec<[u64; 2]> {
        if self.cuts.values().any(|links| links.contains(&Link { from, to })) {
            let is_held = now < self.holds_until && random.random_bool(HELD);
            return SmallVec::from_iter(
                is_held.then(|| self.holds_until + random.random_range(0..RELEASE_NS)),
            );
        }
        let affects = |nodes: &BTreeSet<usize>| nodes.contains(&from) || nodes.contains(&to);
        let active = self.impairments.values().filter(|(nodes, _)| affects(nodes));
        let sum = active.fold(Impairment::default(), |sum, (_, one)| Impairment {
            delay_us: sum.delay_us + one.delay_us,
            loss: sum.loss.max(one.loss),
            duplicates: sum.duplicates.max(one.duplicates),
            reordered: sum.reordered.max(one.reordered),
        });
        if random.random_bool(sum.loss.max(self.quality.loss)) {
            return SmallVec::new();
        }
        let copies = 1 + usize::from(random.random_bool(sum.duplicates.max(self.quality.duplicates)));
        (0..copies).map(|copy| self.arrival((from, to), copy, sum, now, random)).collect()
    }

    fn arrival(
        &mut self,
        link: (usize, usize),
        copy: usize,
        impairment: Impairment,
        now: u64,
        random: &mut ChaCha8Rng,
    ) -> u64 {
        let NetworkQuality { delay_us, jitter_us, .. } = self.quality;
        let extra_us = if impairment.delay_us > 0 { random.random_range(0..=impairment.delay_us) } else { 0 };
        let at = now + (delay_us + random.random_range(0..=jitter_us) + extra_us) * 1000;
        if copy > 0 || impairment.reordered > 0.0 && random.random_bool(impairment.reordered) {
            // Late, so that later messages can overtake it.
            let longest_ns = if self.has_late_messages && copy == 0 { 600_000_000 } else { 50_000_000 };
            return at + random.random_range(0..longest_ns);
        }
        let latest = &mut self.latest[link.0][link.1];
        *latest = at.max(*latest);
        *latest
    }
}
