//! Whether the cluster really was in the situations of a run. The facts come from the nodes: their logs, their traces and their status.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use rafture_checker::raft::samples::Answer;
use rafture_checker::trace::{Role, Trace, TraceBody};
use rafture_nemesis::fault::steering::Proof;
use rafture_nemesis::injector::Visit;
use rafture_reports::node_log::WallClock;
use rafture_reports::{FaultSpan, RunFolder};
use rafture_types::topology::Connectivity;
use rafture_workloads::systems::System;
use rafture_workloads::systems::described::groups::Groups;
use rafture_workloads::systems::described::operator::{LogFacts, NodeFact};

use super::record::Record;
use super::traces::{Traces, node_of};
use super::{RunPlan, observation};

/// What the nodes of one run have reported.
#[derive(Default)]
struct Reports {
    /// Each with its time since the start of the run, and its node.
    facts: Vec<(u64, String, NodeFact)>,
    /// The same from the statuses of groups, by group.
    in_groups: BTreeMap<String, Vec<(u64, String, NodeFact)>>,
    /// The proofs that this run would show. Only for these, a missing fact means that it has not happened.
    visible: BTreeSet<Proof>,
}

/// The visits of a run, each with whether its fact has come. `traces` is `None` if a fault has changed the clocks of the nodes.
pub(super) fn of_visits(
    record: &Record,
    system: &dyn System,
    run: &Path,
    traces: Option<&Traces>,
) -> Vec<Visit> {
    let (mut visits, mut reports) = (record.visits.clone(), Reports::default());
    let wanted = BTreeSet::from_iter(visits.iter().filter_map(|visit| visit.proof));
    if let Some(traces) = traces.filter(|_| !wanted.is_empty()) {
        reports.read_logs(&system.profile().log_facts, run, record);
        for (name, trace) in traces {
            // Only a truncation needs the entries, which are most of a trace.
            let only = (!wanted.contains(&Proof::TruncatedLog)).then(|| trace.only(br#""term""#));
            reports.read_trace(node_of(name), only.as_ref().unwrap_or(trace), record.clock.start_ns());
        }
        // Another program may leave out some kinds of events.
        if system.profile().has_planted_bugs && !traces.is_empty() {
            reports.visible.extend(&wanted);
        }
    }
    if !wanted.is_empty() {
        reports.read_status(observation::answers(run).into_iter().flatten());
    }
    let faults = if wanted.is_empty() { Vec::new() } else { injections(run).unwrap_or_default() };
    // The recovery after a situation belongs to it. The shutdown of the cluster does not.
    let ends = record.visits.iter().skip(1).map(|next| next.time_ns).chain([record.availability.end_ns]);
    for (visit, end_ns) in visits.iter_mut().zip(ends) {
        // The run itself has looked for a new file.
        if let Some(proof) = visit.proof.filter(|&proof| proof != Proof::NewLogFile) {
            let (times, group) = (own_time(visit.time_ns..end_ns, &faults), visit.group.as_deref());
            let in_group = record
                .groups
                .as_ref()
                .zip(group)
                .and_then(|(all, group)| in_group(all, group, proof, &times, record));
            visit.proved = in_group.or_else(|| reports.show(proof, group, times));
        }
    }
    visits
}

/// A fault that was applied.
struct Injection {
    time: Range<u64>,
    /// Whether it is a step of a situation. A schedule can have other faults too.
    is_step: bool,
}

fn injections(run: &Path) -> Option<Vec<Injection>> {
    let folder = RunFolder::open(run).ok()?;
    let planned = RunPlan::read(&folder).ok()?.schedule.faults;
    let situations = Vec::from_iter(planned.iter().filter(|one| one.fault.is_situation()));
    let steps = planned.iter().filter(|step| situations.iter().any(|situation| situation.spans(step)));
    let steps = BTreeSet::from_iter(steps.map(|step| step.id));
    let applied = |fault: &FaultSpan| {
        let start = fault.applied_ns?;
        Some(Injection { time: start..fault.undone_ns.unwrap_or(start), is_step: steps.contains(&fault.id) })
    };
    Some(folder.faults().ok()?.iter().filter_map(applied).collect())
}

/// The part of an attempt in which a fact can only come from its steps: until another fault is active. Without a step, it is empty.
fn own_time(attempt: Range<u64>, faults: &[Injection]) -> Range<u64> {
    let has_step = faults.iter().any(|fault| fault.is_step && attempt.contains(&fault.time.start));
    let others = faults.iter().filter(|fault| !fault.is_step && fault.time.end >= attempt.start);
    let end = others.map(|fault| fault.time.start).fold(attempt.end, u64::min);
    attempt.start..if has_step { end.max(attempt.start) } else { attempt.start }
}

/// Whether the members and the leaders of a group show a proof. `None` if it is none of theirs.
fn in_group(groups: &Groups, group: &str, proof: Proof, times: &Range<u64>, record: &Record) -> Option<bool> {
    let with_new_leader = Some(groups.with_new_leader(times)).filter(|_| !groups.reigns(group).is_empty())?;
    let has_new_leader = with_new_leader.iter().any(|one| one == group);
    let members = groups.members_during(group, times);
    Some(match proof {
        Proof::NewLeader => has_new_leader,
        Proof::TwoNewLeaders => has_new_leader && with_new_leader.len() > 1,
        Proof::ChangedMembers => members.len() > 1,
        Proof::LastReplicaFailed => {
            let running = |now: &Connectivity| {
                Vec::from_iter(members[0].iter().copied().filter(|node| !now.stopped.contains(node)))
            };
            record.availability.quorum_loss.changes.windows(2).any(|two| {
                let [(alone_ns, before), (failed_ns, after)] = two else { return false };
                let has_led = |node| {
                    groups.reigns(group).iter().any(|one| {
                        one.node == node && one.time.start < *failed_ns && *alone_ns < one.time.end
                    })
                };
                times.contains(failed_ns)
                    && running(after).is_empty()
                    && matches!(running(before)[..], [last] if has_led(last))
            })
        }
        _ => return None,
    })
}

fn proof_from(fact: NodeFact) -> Proof {
    match fact {
        NodeFact::InstalledSnapshot => Proof::InstalledSnapshot,
        NodeFact::StartedFromSnapshot => Proof::StartedFromSnapshot,
        NodeFact::TruncatedLog => Proof::TruncatedLog,
        NodeFact::Candidate(_) => Proof::TwoCandidates,
    }
}

impl Reports {
    fn add(&mut self, time_ns: u64, node: &str, fact: NodeFact) {
        self.visible.insert(proof_from(fact));
        self.facts.push((time_ns, node.into(), fact));
    }

    fn add_status(&mut self, answer: &Answer, fact: NodeFact) {
        self.visible.insert(proof_from(fact));
        let facts =
            answer.group.clone().map_or(&mut self.facts, |group| self.in_groups.entry(group).or_default());
        facts.push((answer.time, answer.node.clone(), fact));
    }

    /// A status does not say who made a snapshot, so it cannot prove an installed one.
    fn read_status(&mut self, answers: impl Iterator<Item = Answer>) {
        let mut latest = BTreeMap::<_, Answer>::new();
        for now in answers {
            if let Some(term) = now.sample.term.filter(|_| now.sample.role == Some(Role::Candidate)) {
                self.add_status(&now, NodeFact::Candidate(term));
            }
            let replica = (now.group.clone(), now.node.clone());
            let before = latest.get(&replica).filter(|before| before.disk == now.disk);
            if let Some(before) = before.filter(|_| now.sample.snapshot.is_some()) {
                self.visible.insert(Proof::StartedFromSnapshot);
                if before.life != now.life
                    && before.sample.snapshot > Some(0)
                    && now.sample.snapshot > Some(0)
                {
                    self.add_status(&now, NodeFact::StartedFromSnapshot);
                }
            }
            latest.insert(replica, now);
        }
    }

    /// A log whose lines have no time shows nothing.
    fn read_logs(&mut self, patterns: &LogFacts, run: &Path, record: &Record) {
        if patterns.kinds().next().is_none() {
            return;
        }
        let clock = WallClock { start_ns: record.wall_start_ns(), length_ns: record.availability.end_ns };
        let mut has_times = false;
        rafture_reports::node_log::each_line(run, |node, line| {
            let time_ns = || {
                let time_ns = u64::try_from(clock.time_ns(line)?).ok();
                time_ns.filter(|&time_ns| time_ns < record.availability.end_ns)
            };
            has_times = has_times || time_ns().is_some();
            if let Some((time_ns, fact)) = patterns.read(line).and_then(|fact| Some((time_ns()?, fact))) {
                self.add(time_ns, node, fact);
            }
        });
        self.visible.extend(patterns.kinds().map(proof_from).filter(|_| has_times));
    }

    fn read_trace(&mut self, node: &str, trace: &impl Trace, start_ns: u64) {
        let (mut last, mut is_starting) = (0, false);
        for event in trace.events() {
            let mut add = |fact| self.add(event.time.saturating_sub(start_ns), node, fact);
            match event.body {
                TraceBody::Start { last_index, .. } => (last, is_starting) = (last_index, true),
                TraceBody::Restore { .. } if is_starting => add(NodeFact::StartedFromSnapshot),
                TraceBody::Append { first, entries } => {
                    if first <= last {
                        add(NodeFact::TruncatedLog);
                    }
                    last = first.saturating_add(entries.len() as u64).saturating_sub(1);
                }
                TraceBody::Install { index, .. } => {
                    (last, is_starting) = (index, false);
                    add(NodeFact::InstalledSnapshot);
                }
                TraceBody::Role { role: Role::Candidate, term, .. } => add(NodeFact::Candidate(term)),
                _ => {}
            }
        }
    }

    /// Whether the proof has come within these times. `None` if the run could not show it.
    fn show(&self, proof: Proof, group: Option<&str>, times: Range<u64>) -> Option<bool> {
        let mut first_candidates = BTreeMap::new();
        // A line of a log does not say in which group a node is a candidate.
        let of_nodes = self.facts.iter().filter(|_| group.is_none() || proof != Proof::TwoCandidates);
        let all = of_nodes.chain(group.and_then(|group| self.in_groups.get(group)).into_iter().flatten());
        let mut facts = all.filter(|(time, _, fact)| times.contains(time) && proof_from(*fact) == proof);
        let is_proved = facts.any(|(_, node, fact)| match fact {
            NodeFact::Candidate(term) => *first_candidates.entry(term).or_insert(node) != node,
            _ => true,
        });
        self.visible.contains(&proof).then_some(is_proved)
    }
}

#[cfg(test)]
mod tests {
    use rafture_checker::trace::parse_trace;

    use super::*;

    #[test]
    fn a_fact_that_another_fault_may_have_supplied_proves_nothing() {
        let own = |step: u64, other: Range<u64>| {
            own_time(
                10..50,
                &[
                    Injection { time: step..step + 5, is_step: true },
                    Injection { time: other, is_step: false },
                ],
            )
        };
        assert_eq!([own(12, 1..5), own(12, 60..70), own(12, 30..40)], [10..50, 10..50, 10..30]);
        assert!(own(12, 5..20).is_empty(), "the end of an earlier fault can bring the fact");
        assert!(own(2, 60..70).is_empty(), "no step of this attempt was applied");
    }

    #[test]
    fn two_candidates_are_two_nodes_in_one_term_within_the_attempt() {
        let mut reports = Reports::default();
        for (time_ns, node, term) in [(1, "n1", 2), (2, "n1", 2), (3, "n2", 3), (5, "n3", 3)] {
            reports.add(time_ns, node, NodeFact::Candidate(term));
        }
        assert_eq!(
            [0..5, 3..6, 4..6].map(|times| reports.show(Proof::TwoCandidates, None, times)),
            [false, true, false].map(Some)
        );
        assert_eq!(reports.show(Proof::InstalledSnapshot, None, 0..6), None);
    }

    #[test]
    fn a_status_shows_a_restart_from_a_snapshot_only_if_the_node_had_one_before() {
        let shown = |snapshots: [u64; 2], lives: [u64; 2]| {
            let answer = |number: usize| {
                let mut answer = Answer::default();
                (answer.life, answer.sample.snapshot) = (lives[number], Some(snapshots[number]));
                answer
            };
            let mut reports = Reports::default();
            reports.read_status((0..2).map(answer));
            [Proof::StartedFromSnapshot, Proof::InstalledSnapshot]
                .map(|proof| reports.show(proof, None, 0..1))
        };
        assert_eq!(shown([50, 50], [1, 2]), [Some(true), None]);
        assert_eq!(shown([50, 50], [1, 1]), [Some(false), None]);
        assert_eq!(shown([0, 500], [1, 2]), [Some(false), None], "it may have taken this one itself");
    }

    #[test]
    fn entries_that_a_crash_has_lost_are_no_truncation() {
        let trace = br#"{"time":1,"event":"append","first":1,"entries":[[1,0],[1,0]]}
{"time":2,"event":"start","term":1,"vote":null,"last_index":1,"last_term":1,"last_chain":0}
{"time":3,"event":"append","first":2,"entries":[[2,0]]}
{"time":4,"event":"append","first":2,"entries":[[3,0]]}
"#;
        let mut reports = Reports::default();
        reports.read_trace("n1", &parse_trace(trace).expect("a trace"), 0);
        assert_eq!(
            [0..4, 4..5].map(|times| reports.show(Proof::TruncatedLog, None, times)),
            [Some(false), Some(true)]
        );
    }
}
