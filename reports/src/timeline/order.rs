//! Which violation of a run leads, and which ones can follow from it.
//!
//! A run cannot prove a cause. So this only decides where a violation is shown, and never what it means for the verdict.

use crate::results::violations::{Kind, LOST_WRITE, STALE_READ, Violation};

/// A status and a log are looked at only now and then. So a client can see the harm this long before they show it.
const LAG_NS: u64 = 1_000_000_000;

/// For each violation: the position of the one that leads it, if any. That one is led by no other.
pub(crate) fn leaders(all: &[Violation]) -> Vec<Option<usize>> {
    let mut order = Vec::from_iter((0..all.len()).filter_map(|place| Some((began_ns(&all[place])?, place))));
    order.sort_unstable();
    let mut leaders = vec![None; all.len()];
    for (rank, &(_, later)) in order.iter().enumerate() {
        let first = order[..rank].iter().map(|one| one.1).find(|&first| can_lead(&all[first], &all[later]));
        leaders[later] = first.map(|first| leaders[first].unwrap_or(first));
    }
    leaders
}

/// The time by which violations are ordered. A missed time limit counts from its end, because anything until then can have prolonged it.
/// A broken rule counts from its first evidence, because the proof may have to wait for a node that is down.
fn began_ns(one: &Violation) -> Option<u64> {
    match one.kind {
        Kind::Liveness => one.span_ns.as_ref().map(|span| span.end).or(one.time_ns),
        Kind::Crash => Some(one.time_ns.map_or(0, |time_ns| time_ns.saturating_sub(LAG_NS))),
        Kind::Rule => {
            let first_ns = one.span_ns.as_ref().map_or(u64::MAX, |span| span.start);
            Some(one.time_ns?.min(first_ns).saturating_sub(LAG_NS))
        }
        Kind::Start | Kind::History | Kind::Assertions | Kind::Checks => one.time_ns,
    }
}

/// Whether `later` can follow from `first`, if it comes later.
pub(crate) fn can_lead(first: &Violation, later: &Violation) -> bool {
    match (first.kind, later.kind) {
        _ if first.excuse.is_some() => false,
        (Kind::Crash | Kind::Liveness, Kind::Liveness) => true,
        // A fatal line has no time, so it may have come last.
        _ if first.time_ns.is_none() => false,
        (Kind::Crash, Kind::Crash) => first.lives_on && first.node == later.node,
        // A crash has its own message and place, which must stay in view.
        (_, Kind::Crash) | (Kind::Start | Kind::Checks | Kind::Liveness, _) => false,
        // A correct cluster survives the end of a process. But a node that has lost a thread can do anything.
        (Kind::Crash, _) => first.lives_on,
        // Only a name that the user has chosen has a distinction. Two such promises are two failures.
        (Kind::History, _) if first.distinction.is_some() && later.distinction.is_some() => false,
        // A stale read changes no data.
        (Kind::History, kind) if first.name == STALE_READ => {
            kind == Kind::History && later.name != LOST_WRITE
        }
        (Kind::History | Kind::Rule | Kind::Assertions, _) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each violation is its name and its second. The result has the name of each leader, or `-`.
    fn led(run: &str) -> String {
        let violation = |text: &str| {
            let (name, second) =
                text.split_once('@').map_or((text, None), |(name, at)| (name, at.parse::<f64>().ok()));
            let (kind, own) = match name {
                "thread" | "exit" | "fatal" => (Kind::Crash, name),
                "stale" => (Kind::History, STALE_READ),
                "lost" => (Kind::History, LOST_WRITE),
                "diverged" => (Kind::Rule, name),
                "overbooked" | "price" => (Kind::History, name),
                _ => (Kind::Liveness, name),
            };
            let found =
                Violation::new(kind, own, name).at(Some("n1"), second.map(|second| (second * 1e9) as u64));
            Violation {
                distinction: (kind == Kind::History && own == name).then(String::new),
                lives_on: name == "thread",
                excuse: (name == "starved").then(String::new),
                ..found
            }
        };
        let all = Vec::from_iter(run.split(' ').map(violation));
        Vec::from_iter(leaders(&all).iter().map(|first| first.map_or("-", |first| &*all[first].evidence)))
            .join(" ")
    }

    #[test]
    fn what_came_later_and_can_follow_stands_below_the_first_violation() {
        for (run, expected) in [
            ("outage@5 thread@2 exit@9", "thread - thread"),
            ("stale@4 lost@6 diverged@4.5 outage@9", "diverged diverged - diverged"),
            ("fatal outage@3 absent@9", "- fatal fatal"),
            ("lost@2 stale@3 diverged@9", "- lost lost"),
            ("overbooked@2 price@3 outage@9", "- - overbooked"),
        ] {
            assert_eq!(led(run), expected, "{run}");
        }
    }

    #[test]
    fn a_broken_rule_counts_from_its_first_evidence() {
        let lost = Violation::new(Kind::History, LOST_WRITE, "").at(None, Some(5 * LAG_NS));
        let rule = Violation::of_rule("durable", "").at(None, Some(9 * LAG_NS));
        assert_eq!(leaders(&[lost.clone(), rule.clone()]), [None, Some(0)]);
        assert_eq!(leaders(&[lost, rule.during([4 * LAG_NS, 9 * LAG_NS])]), [Some(1), None]);
    }

    #[test]
    fn other_violations_stay_apart() {
        for run in [
            "outage@1 thread@5",
            "exit@1 lost@3",
            "stale@1 lost@3",
            "diverged@1 exit@5",
            "fatal stale@3",
            "starved@1 outage@5",
        ] {
            assert_eq!(led(run), "- -", "{run}");
        }
    }
}
