//! How much of a run the observer has seen. A check that had no samples for most of the run has not passed.

use hashbrown::HashMap;

use super::{Answer, Circumstances, Promise};
use crate::sorting::SharedSort;

/// An answer stands for at least this time after it. A node that is asked rarely gets twice its shortest interval.
const REACH_NS_MIN: u64 = 1_500_000_000;
/// A status that has one of these parts has it all the time. Others, such as a vote or a hash, come and go.
const STEADY_PARTS: [&str; 5] = ["term", "role", "last", "commit", "applied"];

/// Follows the answers of all nodes.
#[derive(Default)]
pub(super) struct Coverage {
    nodes: HashMap<String, Node>,
    /// When any node reported a part. Some systems report a term only at the leader.
    parts: HashMap<&'static str, Seen>,
}

#[derive(Default)]
struct Node {
    seen: Seen,
    last_ns: Option<u64>,
    shortest_interval_ns: Option<u64>,
}

/// The length of a union of time spans, which arrive in the order of their starts.
#[derive(Default)]
struct Seen {
    length_ns: u64,
    until_ns: u64,
}

impl Seen {
    fn add(&mut self, from_ns: u64, to_ns: u64) {
        self.length_ns += to_ns.saturating_sub(from_ns.max(self.until_ns));
        self.until_ns = self.until_ns.max(to_ns);
    }
}

impl Coverage {
    pub(super) fn add(&mut self, answer: &Answer, end_ns: u64) {
        let node = self.nodes.entry(answer.node.clone()).or_default();
        let last_ns = node.last_ns.replace(answer.time);
        let interval_ns = last_ns.map(|last_ns| answer.asked.saturating_sub(last_ns));
        node.shortest_interval_ns = node.shortest_interval_ns.into_iter().chain(interval_ns).min();
        let to_ns = end_ns.min(answer.time + REACH_NS_MIN.max(2 * node.shortest_interval_ns.unwrap_or(0)));
        node.seen.add(answer.asked, to_ns);
        for part in answer.sample.parts() {
            self.parts.entry(part).or_default().add(answer.asked, to_ns);
        }
    }

    /// The share of the run, from 0 to 1, in which the check of a promise had its samples. A node need not answer during its own faults.
    pub(super) fn share(&self, promise: Promise, circumstances: &Circumstances) -> f64 {
        let share =
            |seen_ns: u64, due_ns: u64| if seen_ns >= due_ns { 1.0 } else { seen_ns as f64 / due_ns as f64 };
        let seen_ns = |name: &String| self.nodes.get(name).map_or(0, |node| node.seen.length_ns);
        let nodes = circumstances.nodes.iter().map(|name| (seen_ns(name), healthy_ns(name, circumstances)));
        let nodes: Vec<(u64, u64)> = nodes.collect();
        let shares = nodes.iter().map(|&(seen_ns, due_ns)| share(seen_ns, due_ns));
        let of_nodes = match promise {
            // These are about each single node, so the others cannot make up for it.
            Promise::CatchUp | Promise::Members => shares.fold(1.0, f64::min),
            _ => shares.sum::<f64>() / nodes.len().max(1) as f64,
        };
        let due_ns = nodes.iter().map(|&(_, due_ns)| due_ns).min().unwrap_or(0);
        let steady =
            promise.needs().iter().filter(|group| group.iter().all(|part| STEADY_PARTS.contains(part)));
        let of_parts = steady.map(|group| {
            let lengths = group.iter().filter_map(|part| self.parts.get(part)).map(|seen| seen.length_ns);
            share(lengths.max().unwrap_or(0), due_ns)
        });
        of_parts.fold(of_nodes, f64::min)
    }
}

/// For how long no fault affected a node.
fn healthy_ns(node: &String, Circumstances { disturbances, end_ns, .. }: &Circumstances) -> u64 {
    let own = disturbances.iter().filter(|one| one.nodes.contains(node));
    let mut times: Vec<_> = own.map(|one| (one.time.start, one.time.end.min(*end_ns))).collect();
    times.order_by_key(|time| time.0);
    let mut disturbed = Seen::default();
    times.into_iter().for_each(|(from_ns, to_ns)| disturbed.add(from_ns, to_ns));
    end_ns - disturbed.length_ns
}

#[cfg(test)]
mod tests {
    use super::super::{Sample, check};
    use super::*;

    /// The blind checks of a run of 20 s. `sample` says what a node answers in a second.
    fn blind(sample: impl Fn(&str, u64) -> Option<Sample>) -> Vec<Promise> {
        let nodes = ["n1", "n2", "n3"];
        let questions = (0..200).flat_map(|tenth| nodes.map(|node| (node, tenth * 100_000_000)));
        let mut answers = questions.filter_map(|(node, time)| {
            let sample = sample(node, time / 1_000_000_000)?;
            Some(Answer { time, asked: time, node: node.into(), sample, ..Answer::default() })
        });
        let circumstances = Circumstances {
            nodes: nodes.map(String::from).into(),
            catch_up: std::time::Duration::from_secs(20),
            end_ns: 20_000_000_000,
            ..Circumstances::default()
        };
        let outcome = check(&mut answers, &circumstances);
        assert_eq!(outcome.checked.len() + outcome.blind.len(), 3, "{outcome:?}");
        outcome.blind
    }

    #[test]
    fn a_check_is_blind_without_the_answers_or_the_parts_that_it_needs() {
        use Promise::{CatchUp, Commit, Term};
        let whole = || Sample { term: Some(1), commit: Some(7), ..Sample::default() };
        assert_eq!(blind(|_, _| Some(whole())), []);
        assert_eq!(blind(|_, second| (second < 3).then(whole)), [Term, Commit, CatchUp]);
        assert_eq!(blind(|node, second| (second < 3 || node != "n3").then(whole)), [CatchUp]);
        assert_eq!(blind(|_, second| Some(Sample { term: (second < 3).then_some(1), ..whole() })), [Term]);
    }
}
