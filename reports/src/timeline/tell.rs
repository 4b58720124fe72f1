//! Chooses the few events of a run that matter for one violation.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use rafture_checker::counterexample::{Counterexample, ShownOperation};
use rafture_checker::effect::Effect;
use rafture_checker::history::{History, Outcome};
use rafture_checker::raft::samples::Answer;
use rafture_checker::sorting::SharedSort;
use rafture_checker::trace::Role;

use super::shown::{seconds, status};
use super::{Event, NodeState, Source, Timeline, logs};
use crate::fault::{FaultSpan, LeaderChange};
use crate::node_log;
use crate::results::Results;
use crate::results::violations::{Kind, Violation};
use crate::violation::circumstances;
use crate::wording::shortened;

/// So many signatures of a run get a timeline. Each reads the samples and a log again.
const TIMELINES_MAX: usize = 8;
/// The most events of each kind.
const FAULTS_MAX: usize = 4;
const LEADERS_MAX: usize = 2;
const CHANGES_MAX: usize = 3;
const OPERATIONS_MAX: usize = 3;
const LINES_MAX: usize = 4;
const ERRORS_MAX: usize = 3;
/// A fault or a line that is this much older than the evidence may still have to do with it.
const BEFORE_NS: i64 = 3_000_000_000;
/// A node may log a step this long after it has shown to others.
const AFTER_NS: i64 = 300_000_000;
const DETAIL_CHARACTERS: usize = 120;

/// What a run has recorded.
pub struct Sources<'a> {
    /// Its folder.
    pub run: &'a Path,
    pub faults: &'a [FaultSpan],
    /// In the order of time.
    pub leaders: &'a [LeaderChange],
    /// The history of its first counterexample.
    pub checked: Option<&'a History>,
    /// Reads the answers to the observer, from the first one on.
    pub samples: &'a dyn Fn() -> Box<dyn Iterator<Item = Answer> + 'a>,
}

/// One violation, and when its evidence began and ended.
struct Teller<'a, 's> {
    sources: &'a Sources<'s>,
    results: &'a Results,
    accused: Option<&'a str>,
    /// The node of the first evidence.
    witness: Option<&'a str>,
    from_ns: i64,
    until_ns: i64,
}

/// Gives the first violation of each signature its timeline.
pub fn add_timelines(results: &mut Results, sources: &Sources<'_>) {
    let mut checkers = Vec::from_iter(&results.checkers);
    // The order in which a night takes them.
    checkers.order_by_key(|(_, checker)| checker.counterexample.is_none());
    let (mut told, mut timelines) = (BTreeSet::new(), Vec::new());
    for (place, (name, checker)) in checkers.into_iter().enumerate() {
        let checked = sources.checked.filter(|_| place == 0);
        for (number, one) in checker.found.iter().enumerate() {
            // A violation from a fork has the story of that fork.
            if one.story.is_none()
                && told.len() < TIMELINES_MAX
                && told.insert((one.signature(), one.excuse.is_some()))
            {
                let drawn = checker.counterexample.as_ref().filter(|_| number == 0);
                timelines.push((name.clone(), number, tell(one, drawn, checked, results, sources)));
            }
        }
    }
    for (name, number, timeline) in timelines {
        results.checkers.entry(name).and_modify(|checker| checker.found[number].story = Some(timeline));
    }
}

fn tell(
    one: &Violation,
    failure: Option<&Counterexample>,
    checked: Option<&History>,
    results: &Results,
    sources: &Sources<'_>,
) -> Timeline {
    let accused = one.node.as_deref();
    let span = one.span_ns.clone().or(one.time_ns.map(|time_ns| time_ns..time_ns));
    let end_ns = (results.seconds * 1e9) as u64;
    let [from_ns, until_ns] =
        span.map_or([0; 2], |span| [span.start, span.end].map(|ns| ns.min(end_ns).cast_signed()));
    // A node logs errors while it starts and while the run stops it. Those explain nothing.
    let last_ns = if one.time_ns.is_some() { until_ns + AFTER_NS } else { i64::MAX };
    let is_in_time =
        |line: &str| results.wall_clock().time_ns(line).is_none_or(|at| (0..=last_ns).contains(&at));
    let mut errors =
        logs::errors(sources.run, |node, line| accused.is_none_or(|own| own == node) && is_in_time(line))
            .unwrap_or_default();
    errors.truncate(ERRORS_MAX);
    let witness = one.first_node.as_deref().or(accused);
    let teller = Teller { sources, results, accused, witness, from_ns, until_ns };
    let (mut nodes, changes) = teller.statuses();
    for (node, answer) in
        failure.zip(checked).map(|(failure, history)| answers(failure, history)).unwrap_or_default()
    {
        nodes.entry(node.clone()).or_insert_with(|| NodeState { node, ..NodeState::default() }).answer =
            Some(answer);
    }
    let mut timeline = Timeline { nodes: nodes.into_values().collect(), errors, ..Timeline::default() };
    if one.time_ns.is_none() {
        return timeline;
    }
    timeline.events = [
        teller.faults(),
        teller.leaders(),
        changes,
        teller.lines(),
        failure.map(operations).unwrap_or_default(),
    ]
    .concat();
    let (time_ns, text) = match one.kind {
        Kind::Liveness => {
            (from_ns, format!("`{}` begins, and lasts until {}", one.signature(), seconds(until_ns)))
        }
        _ => (until_ns, format!("`{}` becomes visible", one.signature())),
    };
    timeline.events.push(Event { time_ns, source: Source::Violation, node: one.node.clone(), text });
    timeline.events.order_by_key(|event| event.time_ns);
    let elected = Vec::from_iter(sources.leaders.iter().filter(|leader| leader.term > 0).cloned());
    // The sentence of a counterexample has this already.
    timeline.context = witness.filter(|_| failure.is_none()).and_then(|node| {
        let known =
            circumstances(node, from_ns.cast_unsigned(), sources.faults, &elected, [node, "earlier"])?;
        Some(format!("At {}, {known}", seconds(from_ns)))
    });
    timeline
}

impl Teller<'_, '_> {
    /// Those during the evidence come first, then the latest ones at the accused node.
    fn faults(&self) -> Vec<Event> {
        let active = self.sources.faults.iter().filter_map(|fault| {
            let (from_ns, until_ns) = fault.active(i64::MAX.cast_unsigned())?;
            Some((fault, from_ns.cast_signed(), until_ns.cast_signed())).filter(|one| one.1 <= self.until_ns)
        });
        let mut all = Vec::from_iter(active);
        all.order_by_key(|&(fault, from_ns, until_ns)| {
            let is_own =
                fault.affected_nodes().iter().any(|node| [self.accused, self.witness].contains(&Some(node)));
            Reverse((u8::from(until_ns >= self.from_ns - BEFORE_NS) + u8::from(is_own), from_ns))
        });
        let event = |(fault, time_ns, until_ns): (&FaultSpan, i64, i64)| {
            let (nodes, label) = (fault.nodes.join(" "), &fault.label);
            let detail =
                shortened(if fault.detail.is_empty() { &nodes } else { &fault.detail }, DETAIL_CHARACTERS);
            let end = if until_ns == i64::MAX { "the end".into() } else { seconds(until_ns) };
            let text = format!("`{label}` until {end}: {detail}");
            Event { time_ns, source: Source::Fault, node: (fault.nodes.len() == 1).then_some(nodes), text }
        };
        all.into_iter().take(FAULTS_MAX).map(event).collect()
    }

    fn leaders(&self) -> Vec<Event> {
        let earlier = self.sources.leaders.iter().rev().filter(|leader| leader.time_ns <= self.until_ns);
        let event = |LeaderChange { time_ns, node, term }: &LeaderChange| Event {
            time_ns: *time_ns,
            source: Source::Status,
            node: Some(node.clone()),
            text: if *term == 0 { "leads".into() } else { format!("leads in term {term}") },
        };
        earlier.take(LEADERS_MAX).map(event).collect()
    }

    /// The last status of each node. And of the accused one: its latest changes, and its status at both ends of the evidence.
    /// If the evidence compares two nodes, also the first status of each other node since it began.
    fn statuses(&self) -> (BTreeMap<String, NodeState>, Vec<Event>) {
        let (mut last, mut changes, mut ends) = (BTreeMap::<String, Answer>::new(), Vec::new(), [None, None]);
        let event = |answer: &Answer, how: &str| Event {
            time_ns: answer.time.cast_signed(),
            source: Source::Status,
            node: Some(answer.node.clone()),
            text: format!("{how} {}", status(&answer.sample)),
        };
        let mut others = BTreeMap::new();
        for answer in (self.sources.samples)() {
            if self.witness != self.accused
                && Some(&*answer.node) != self.accused
                && (self.from_ns..=self.until_ns).contains(&answer.time.cast_signed())
            {
                others.entry(answer.node.clone()).or_insert_with(|| event(&answer, "reports"));
            }
            if Some(&*answer.node) == self.accused && answer.time.cast_signed() <= self.until_ns {
                let state = |one: &Answer| {
                    (one.sample.role, one.sample.term, one.sample.members.as_ref().map(Vec::len))
                };
                match last.get(&answer.node) {
                    Some(before) if before.life != answer.life => {
                        changes.push(event(&answer, "has restarted, and reports"));
                    }
                    // The leaders have their own events.
                    Some(before)
                        if state(before) != state(&answer) && answer.sample.role != Some(Role::Leader) =>
                    {
                        changes.push(event(&answer, "reports"));
                    }
                    _ => ends[usize::from(answer.time.cast_signed() > self.from_ns)] = Some(answer.clone()),
                }
            }
            last.insert(answer.node.clone(), answer);
        }
        changes.drain(..changes.len().saturating_sub(CHANGES_MAX));
        let are_equal =
            ends[0].as_ref().zip(ends[1].as_ref()).is_some_and(|(first, last)| first.sample == last.sample);
        changes.extend(
            ends.iter().flatten().skip(usize::from(are_equal)).map(|answer| event(answer, "reports")),
        );
        changes.extend(others.into_values());
        let state = |(node, Answer { time, sample, .. }): (String, Answer)| {
            (node.clone(), NodeState { node, status: Some((time.cast_signed(), sample)), answer: None })
        };
        (last.into_iter().map(state).collect(), changes)
    }

    /// What the accused node has logged and traced. Without one, the nodes share the lines.
    fn lines(&self) -> Vec<Event> {
        let (time_ns, mut lines, mut traced) =
            ((self.from_ns - BEFORE_NS).max(0)..=self.until_ns + AFTER_NS, Vec::new(), Vec::new());
        for (node, folder) in node_log::nodes(self.sources.run) {
            if self.accused.is_none_or(|own| own == node) {
                let own = logs::telling(&folder, self.results.wall_clock(), &time_ns);
                lines.extend(own.into_iter().map(|line| (node.clone(), line)));
            }
            if self.accused == Some(&node) {
                let own = node_log::traced(&folder, self.results).filter_map(|line| {
                    let time_ns = line.time_ns.filter(|at| *at <= self.until_ns)?;
                    Some(Event { time_ns, source: Source::Status, node: Some(node.clone()), text: line.text })
                });
                traced.extend(own);
            }
        }
        traced.drain(..traced.len().saturating_sub(CHANGES_MAX));
        // Warnings about lost connections come with each fault, and must not push out the one line about a snapshot.
        lines.order_by_key(|(_, line)| (line.level, Reverse(line.time_ns)));
        let steps = lines.partition_point(|(_, line)| line.level < logs::Level::Info);
        let shown_steps = (lines.len() - steps).min(LINES_MAX / 2);
        lines.drain(steps.min(LINES_MAX - shown_steps)..steps);
        let event = |(node, line): (String, logs::TimedLine)| Event {
            time_ns: line.time_ns,
            source: Source::Log,
            node: Some(node),
            text: line.text,
        };
        lines.into_iter().take(LINES_MAX).map(event).chain(traced).collect()
    }
}

/// The accused operation of a counterexample, and the last ones beside it.
fn operations(failure: &Counterexample) -> Vec<Event> {
    let mut all = Vec::from_iter(&failure.operations);
    all.order_by_key(|one| Reverse((one.culprit, one.invoked_ns)));
    let key = failure.key.as_ref().map(|key| format!(" on {key}")).unwrap_or_default();
    let event = |one: &ShownOperation| {
        let label = shortened(&one.label, DETAIL_CHARACTERS);
        let outcome = match one.completed_ns {
            _ if one.culprit && failure.is_of_rule() => ", which breaks the rule",
            _ if one.culprit => ", which no order explains",
            Some(_) => "",
            None => ", with an unknown outcome",
        };
        Event {
            time_ns: one.completed_ns.unwrap_or(one.invoked_ns).cast_signed(),
            source: Source::Client,
            node: one.node.clone(),
            text: format!("client {}: {label}{key}{outcome}", one.process),
        }
    };
    all.into_iter().take(OPERATIONS_MAX).map(event).collect()
}

/// By node: see [`NodeState::answer`].
fn answers(failure: &Counterexample, history: &History) -> BTreeMap<String, (i64, String)> {
    let culprit = failure.operations.iter().find(|one| one.culprit).and_then(|one| one.index);
    // An answer from before the missed operation could not have been another one.
    let since_ns = failure.operations.iter().filter(|one| !one.culprit).map(|one| one.invoked_ns).max();
    let Some(accused) = history.operations.iter().find(|one| Some(one.invoked_at) == culprit) else {
        return BTreeMap::new();
    };
    let mut nearest = BTreeMap::new();
    for read in history.operations.iter().filter(|one| {
        one.key == accused.key
            && one.completed_ns() >= since_ns
            && one.outcome == Outcome::Ok
            && one.invoked_at != accused.invoked_at
    }) {
        if let Some(node) = history.node(read).filter(|_| !Effect::named(history.f(read)).writes()) {
            let known = nearest.entry(node).or_insert(read);
            *known = if known.invoked_at < accused.invoked_at { read } else { *known };
        }
    }
    let answer = |(node, read): (&str, _)| {
        let ShownOperation { label, completed_ns, .. } = ShownOperation::of(history, read);
        (
            node.to_owned(),
            (completed_ns.unwrap_or(0).cast_signed(), shortened(&label, DETAIL_CHARACTERS).into_owned()),
        )
    };
    nearest.into_iter().map(answer).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    const SECOND_NS: u64 = 1_000_000_000;

    #[test]
    fn a_broken_rule_gets_its_time_its_fault_the_role_and_the_lines_of_its_node() {
        let run = tempfile::tempdir().expect("a folder");
        let logs = [
            (
                "n4",
                "00:00:02.1 SEVERE cannot delete <b>entry</b> 10\n00:00:02.2 INFO tick\n00:00:09.0 ERROR stopped by the run",
            ),
            ("n1", "00:00:02.1 ERROR of another node"),
        ];
        for (node, log) in logs {
            let folder = run.path().join("nodes").join(node);
            std::fs::create_dir_all(&folder)
                .and_then(|()| std::fs::write(folder.join("stderr.log"), log))
                .expect("a file");
        }
        let mut results = Results { wall_start_ns: Some(0), seconds: 10.0, ..sample::results() };
        let broken = Violation::of_rule("durable", "")
            .at(Some("n4"), Some(3 * SECOND_NS))
            .during([2 * SECOND_NS, 3 * SECOND_NS]);
        results.checkers.values_mut().next().expect("a checker").add_found(vec![broken.clone()]);
        let partition = |second: u64| FaultSpan {
            kind: "partition".into(),
            label: "partition:isolate@leader".into(),
            nodes: vec!["n4".into()],
            applied_ns: Some(second * SECOND_NS),
            proven_ns: Some(second * SECOND_NS),
            undone_ns: Some((second + 3) * SECOND_NS),
            ..FaultSpan::default()
        };
        let answer = |(second, commit): (u64, u64)| {
            let sample = serde_json::json!({ "term": 3, "role": "leader", "commit": commit });
            let line = serde_json::json!({ "time": second * SECOND_NS, "asked": 0, "node": "n4", "life": 1, "disk": 0, "sample": sample });
            serde_json::from_value(line).expect("an answer")
        };
        let sources = Sources {
            run: run.path(),
            faults: &[partition(1), partition(6)],
            leaders: &[LeaderChange { time_ns: 0, node: "n4".into(), term: 3 }],
            checked: None,
            samples: &|| Box::new([(1, 9), (2, 10), (8, 12)].map(answer).into_iter()),
        };
        add_timelines(&mut results, &sources);
        let timeline = results.leading_timeline().expect("a timeline");
        let expected = "\
At 2.000 s, n4 had been partitioned for 1.00 s, and n4 was leader of term 3
  0.000 s  n4  leads in term 3
  1.000 s  n4  `partition:isolate@leader` until 4.000 s: n4
  2.000 s  n4  reports leader, term 3, commit 10
  2.100 s  n4  logs: SEVERE cannot delete <b>entry</b> 10
  3.000 s  n4  `rule/durable` becomes visible
logged 1 time until then, first by n4: SEVERE cannot delete <b>entry</b> 10";
        assert_eq!(timeline.lines().join("\n"), expected);
        let page = timeline.html().into_string();
        assert!(page.contains("leader, term 3, commit 12") && !page.contains("<b>"), "{page}");
        // The rule shows at n1, but its evidence begins at the partitioned leader.
        let shown = Violation { node: Some("n1".into()), first_node: Some("n4".into()), ..broken };
        let lines = tell(&shown, None, None, &results, &sources).lines().join("\n");
        assert!(
            lines.starts_with("At 2.000 s, n4 had been partitioned") && lines.contains("n4  reports leader"),
            "{lines}"
        );
    }
}
