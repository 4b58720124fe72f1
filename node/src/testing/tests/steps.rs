//! The self-checks of steps. Each must be among the first checks that fail, with a planted bug or with a step that a test has changed.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::cluster::{self, SNAPSHOT_BYTES};
use crate::raft::{
    self, AppendResult, Body, Config, Configuration, Entry, EntryId, HardState, Index, Input, Message,
    NodeId, Output, Payload, Progress, Raft, Recovered, Refusal, Role, Snapshot, Term, Time, Write, WriteId,
};
use crate::replica::{Effect, Event, Observer, State};
use crate::resp::Reply;
use crate::rules::{Rule, Rules};
use crate::testing::findings::Findings;
use crate::testing::self_checks::SelfChecks;

/// The most runs of the cluster for one case.
const SEEDS: u64 = 200;

/// What is wrong with a node. Except for a planted bug, only the self-checks see it, and the cluster goes on correctly.
#[derive(Debug, Clone, Copy)]
pub(super) enum Wrong {
    Planted(Rule),
    /// The state after a step, or its outputs.
    Step(fn(&mut Seen)),
    /// The node leaves out these outputs.
    Omits(fn(&Output) -> bool),
    /// The node ignores these inputs.
    Ignores(fn(&Input) -> bool),
    /// The node changes the messages that it sends.
    Sends(fn(&mut Message)),
    /// The node acts as if it had got another input.
    Misreads(fn(&mut Input)),
    /// The node changes the configurations that it writes.
    Members(fn(&mut Configuration)),
    /// The node refuses all requests of administrators and all writes.
    Refuses(Refusal),
    /// The node gives this reply in place of each error.
    Answers(fn() -> Reply),
    Saves(fn(&mut Snapshot)),
    NeverSaves,
}

/// One step.
pub(super) struct Seen {
    before: Raft,
    input: Input,
    raft: Raft,
    outputs: Vec<Output>,
}

impl Seen {
    fn ignore(&mut self) {
        (self.raft, self.outputs) = (self.before.clone(), Vec::new());
    }

    fn led(&self) -> bool {
        self.before.status().role == Role::Leader
    }

    fn leads(&self) -> bool {
        self.raft.status().role == Role::Leader
    }

    fn is_tick(&self) -> bool {
        matches!(self.input, Input::Tick)
    }

    fn sent(&mut self) -> impl Iterator<Item = &mut Message> {
        self.outputs
            .iter_mut()
            .filter_map(|output| if let Output::Send(sent) = output { Some(sent) } else { None })
    }

    fn written(&mut self) -> impl Iterator<Item = &mut Write> {
        self.outputs
            .iter_mut()
            .filter_map(|output| if let Output::Write(write) = output { Some(write) } else { None })
    }

    fn followers(&mut self) -> impl Iterator<Item = &mut Progress> {
        let leader = if let raft::State::Leader(leader) = &mut self.raft.state { Some(leader) } else { None };
        leader.into_iter().flat_map(|leader| leader.followers.values_mut())
    }

    fn plan_heartbeat(&mut self, due: Time) {
        if let raft::State::Leader(leader) = &mut self.raft.state {
            leader.heartbeat_due = due;
        }
    }

    /// On a tick, the leader sends only heartbeats that ask about this entry.
    fn send_heartbeats(&mut self, previous: fn(&Body) -> Option<EntryId>) {
        let is_tick = self.is_tick();
        for sent in self.sent().filter(|_| is_tick) {
            if let Some(previous) = previous(&sent.body) {
                sent.body = Body::AppendEntries { previous, entries: Vec::new(), commit: Index(0), round: 0 };
            }
        }
    }

    fn write(&mut self, hard_state: Option<HardState>, entries: Vec<Entry>) {
        self.outputs.push(Output::Write(Write { id: WriteId(u64::MAX), hard_state, entries, chunk: None }));
    }
}

/// `when!(value, pattern => action)`: does nothing if the pattern does not match.
macro_rules! when {
    ($value:expr, $pattern:pat $(if $guard:expr)? => $action:expr) => {
        match $value {
            $pattern $(if $guard)? => drop($action),
            _ => {}
        }
    };
}

/// Patterns for a message with this body.
macro_rules! got {
    ($($body:tt)+) => { Input::Receive(Message { body: Body::$($body)+, .. }) };
}
macro_rules! sent {
    ($($body:tt)+) => { Output::Send(Message { body: Body::$($body)+, .. }) };
}

#[rustfmt::skip]
pub(super) fn cases() -> Vec<(&'static str, Wrong)> {
    use {Rule::*, Wrong::*};
    let counts_all_as_durable = Step(|s| s.raft.log.became_durable(s.raft.last().index));
    let ends_changes_at_once = Step(|s| when!(s.input, Input::Reconfigure(request, _) if s.leads() => s.outputs.push(Output::Done(request))));
    vec![
        ("receiver", Planted(MessagesNameTheirReceiver)),
        ("encoding", Sends(|m| when!(&mut m.body, Body::InstallSnapshot { data, .. } => *data = vec![0; 65 << 20].into()))),
        // Elections.
        ("vote-allowed", Planted(VotersCompareLogs)),
        ("vote-due", Sends(|m| when!(&mut m.body, Body::RequestVoteReply { granted } => *granted = false))),
        ("timer-handled", Step(|s| s.plan_heartbeat(Time(0)))),
        ("pre-vote-quorum", Planted(ElectionsBeginWithPreVote)),
        ("vote-quorum", Planted(ElectionNeedsMajority)),
        ("first-entry", Planted(LeadersBeginWithAnEntry)),
        ("victory", Ignores(|input| matches!(input, got!(PreVoteReply { .. })))),
        ("election-timer", Step(|s| s.raft.election_deadline = s.raft.now + Duration::from_secs(10))),
        ("election-due", Ignores(|input| matches!(input, Input::Tick))),
        ("timer-reset", Planted(OnlyLeadersPostponeElections)),
        ("random-timeout", Planted(TimeoutsAreRandom)),
        ("pre-vote-changes-nothing", Planted(PreVotesChangeNothing)),
        ("old-term", Misreads(|input| when!(input, Input::Receive(m) => m.term = Term(0)))),
        ("later-term", Misreads(|input| when!(input, Input::Receive(m) => m.term = m.term.next()))),
        ("follow-leader", Step(|s| s.raft.leader = None)),
        ("leader-resets-timer", Step(|s| when!(s.input, got!(AppendEntries { .. }) => s.raft.election_deadline = s.before.election_deadline))),
        ("own-vote", Step(|s| when!(s.raft.status().role, Role::Candidate => s.raft.hard_state.vote = None))),
        ("vote-requested", Misreads(|input| when!(input, Input::Receive(Message { from, body: Body::RequestVote { .. }, .. }) => *from = NodeId(9)))),
        ("vote-resets-timer", Step(|s| when!(s.input, got!(RequestVote { .. }) => s.raft.election_deadline = s.before.election_deadline))),
        ("ask-all-voters", Omits(|output| matches!(output, sent!(PreVote { .. })))),
        // Followers.
        ("ack-matches", Sends(|m| when!(&mut m.body, Body::AppendEntriesReply { result: AppendResult::Accepted { matched }, .. } => matched.0 += 5))),
        ("ack-snapshot", Sends(|m| when!(&mut m.body, Body::InstallSnapshotReply { installed, .. } => *installed = true))),
        ("reply-to-leader", Omits(|output| matches!(output, sent!(AppendEntriesReply { .. })))),
        ("old-snapshot", Planted(OldSnapshotsAreIgnored)),
        ("first-chunk", Omits(|output| matches!(output, Output::Write(Write { chunk: Some(_), .. })))),
        ("keep-entries", Step(|s| when!(s.input, Input::Tick => s.raft.log = Raft::new(s.raft.config.clone(), Recovered::default(), Time(0)).log))),
        ("follower-commit", Step(|s| s.raft.commit = s.raft.last().index)),
        ("follower-commit-due", Step(|s| s.raft.commit = s.before.commit)),
        ("previous-entry", Misreads(|input| when!(input, got!(AppendEntries { previous, entries, .. }) if !entries.is_empty() => previous.term.0 += 1))),
        ("store-entries", Ignores(|input| matches!(input, got!(AppendEntries { entries, .. }) if !entries.is_empty()))),
        // Leaders.
        ("sent-commit", Sends(|m| when!(&mut m.body, Body::AppendEntries { commit, .. } => commit.0 += 1))),
        ("back-off", Step(|s| when!(s.input, got!(AppendEntriesReply { result: AppendResult::Rejected { previous: refused, .. }, .. }) => {
            s.sent().for_each(|m| when!(&mut m.body, Body::AppendEntries { previous, .. } => previous.index = refused));
        }))),
        ("no-gap", Sends(|m| when!(&mut m.body, Body::AppendEntries { entries, .. } if entries.len() > 1 => entries.remove(0)))),
        ("chunk-offset", Sends(|m| when!(&mut m.body, Body::InstallSnapshot { offset, .. } => *offset += 1))),
        ("transfer-log", Planted(TransfersStopWrites)),
        ("read-own-term", Planted(ReadsWaitForOwnTerm)),
        ("read-quorum", Planted(ReadsConfirmLeadership)),
        ("keep-leading", Step(|s| when!(s.input, Input::Tick if s.leads() => s.raft.become_follower(s.raft.term(), None)))),
        ("heartbeat-timer", Step(|s| s.plan_heartbeat(Time(u64::MAX)))),
        ("heartbeat", Step(|s| when!(s.input, Input::Tick if s.leads() => s.outputs.clear()))),
        ("commit-own-term", Planted(OldEntriesNeedANewOne)),
        ("commit-quorum", Planted(CommitNeedsMajority)),
        ("commit-due", Step(|s| s.raft.commit = s.before.commit)),
        ("check-quorum", Planted(LeadersNeedContact)),
        ("match-is-acknowledged", Planted(RejectionsProveNoMatch)),
        ("match-never-decreases", Step(|s| s.followers().for_each(|follower| follower.matched = Index(0)))),
        ("send-entries", Step(|s| when!(s.input, Input::Propose(_) => s.outputs.retain(|output| !matches!(output, Output::Send(_)))))),
        ("send-snapshot", Step(|s| s.send_heartbeats(|body| if let Body::InstallSnapshot { snapshot, .. } = body { Some(snapshot.last) } else { None }))),
        ("probe", Step(|s| s.send_heartbeats(|body| matches!(body, Body::AppendEntries { .. }).then(EntryId::default)))),
        // Members.
        ("latest-configuration", Members(|members| members.learners.clear())),
        ("update-peers", Omits(|output| matches!(output, Output::ConfigurationChanged(_)))),
        ("removed-leader", Step(|s| when!(s.raft.is_voter(), false if s.led() => s.raft.state = s.before.state.clone()))),
        ("only-voters-campaign", Step(|s| when!(s.input, Input::Tick if !s.raft.is_voter() => s.raft.become_candidate(false)))),
        ("leaving-voter-campaigns", Step(|s| when!(s.input, Input::Tick if !s.led() && s.raft.commit < s.raft.last().index => {
            s.ignore();
            s.write(None, vec![Entry::new(s.raft.last(), Payload::Configuration(Arc::default()), 0)]);
        }))),
        ("one-change", Step(|s| when!(s.raft.configuration() == s.before.configuration(), false => s.raft.commit = Index(0)))),
        ("addresses", Members(|members| members.addresses.clear())),
        ("majorities-overlap", Members(|members| members.voters = [7, 8, 9].map(NodeId).into())),
        ("change-own-term", Planted(ChangesWaitForOwnTerm)),
        ("snapshot-members", Saves(|snapshot| snapshot.configuration = Arc::default())),
        // Persistence.
        ("snapshot-entry", Saves(|snapshot| snapshot.chain ^= 1)),
        ("snapshot-due", NeverSaves),
        ("apply-in-order", Step(|s| s.outputs.iter_mut().for_each(|output| when!(output, Output::Commit(entries) => entries.reverse())))),
        ("apply-committed", Omits(|output| matches!(output, Output::Commit(_)))),
        ("compact-covered", Step(|s| when!(s.input, Input::Tick => s.raft.snapshot = None))),
        ("use-snapshot", Ignores(|input| matches!(input, Input::Compact(_)))),
        ("term-of-log", Step(|s| s.raft.hard_state.term = Term(0))),
        ("write-vote", Step(|s| s.written().for_each(|write| write.hard_state = None))),
        ("write-log", Step(|s| s.written().for_each(|write| write.entries.clear()))),
        ("write-in-order", Step(|s| s.written().filter(|write| write.entries.len() > 1).for_each(|write| drop(write.entries.remove(0))))),
        ("durable-is-synced", counts_all_as_durable),
        ("replaced-is-not-durable", counts_all_as_durable),
        ("synced-is-durable", Ignores(|input| matches!(input, Input::Written(_)))),
        ("lead-after-sync", Step(|s| when!(s.leads(), true => {
            s.raft.hard_state.term.0 += 1;
            s.write(Some(s.raft.hard_state), Vec::new());
        }))),
        ("vote-after-sync", Planted(VotesWaitForTheDisk)),
        ("snapshot-in-use", Sends(|m| when!(&mut m.body, Body::InstallSnapshot { snapshot, .. } => snapshot.last = EntryId::default()))),
        ("term-after-sync", Sends(|m| when!(m.body, Body::AppendEntriesReply { .. } => m.term.0 += 1))),
        ("ack-after-sync", Step(|s| when!(s.input, Input::Receive(Message { from, to, term, body: Body::AppendEntries { .. } }) if s.raft.last() > s.before.last() => {
            let result = AppendResult::Accepted { matched: s.raft.last().index };
            s.outputs.push(Output::Send(Message { from: to, to: from, term, body: Body::AppendEntriesReply { round: 0, result } }));
        }))),
        // Clients.
        ("follower-read", Planted(OnlyLeadersAnswer)),
        ("read-index", Sends(|m| when!(&mut m.body, Body::ReadIndexReply { index: Some(index), .. } => *index = Index(0)))),
        ("unknown-outcome", Answers(|| Reply::Error("ERR".into()))),
        ("refusal-disk-full", Answers(|| Reply::Error("FULL".into()))),
        ("answer-after-commit", Planted(AnswersWaitForCommit)),
        ("answer-by-core", Answers(|| Reply::Null)),
        ("writes-end-with-leadership", Planted(WaitingClientsAreTold)),
        ("leader-hint", Planted(LeaderHintIsCurrent)),
        ("read-due", Misreads(|input| when!(input, Input::Read(requests) => requests.insert(0, raft::RequestId(0))))),
        ("follower-read-due", Omits(|output| matches!(output, Output::ReadReady(..)))),
        ("reads-end-with-leadership", Step(|s| when!(s.led(), true => s.outputs.retain(|output| !matches!(output, Output::Refused(_, Refusal::NotLeader)))))),
        ("reads-end-without-leader", Omits(|output| matches!(output, Output::Refused(_, Refusal::NotLeader)))),
        ("repeat-read", Step(|s| {
            s.sent().for_each(|m| when!(&mut m.body, Body::ReadIndex { read_id } => *read_id = !*read_id));
            s.outputs.retain(|output| !matches!(output, Output::ReadReady(..)));
        })),
        // Administrators, and refusals.
        ("transfer-requested", Misreads(|input| when!(*input, Input::Transfer(..) => *input = Input::Read(Vec::new())))),
        ("transfer-stops-writes", Planted(TransfersStopWrites)),
        ("transfer-due", Omits(|output| matches!(output, sent!(TimeoutNow)))),
        ("transfer-timeout", Omits(|output| matches!(output, Output::Refused(_, Refusal::TransferTimeout)))),
        ("take-over", Ignores(|input| matches!(input, got!(TimeoutNow)))),
        ("change-committed", ends_changes_at_once),
        ("change-made", ends_changes_at_once),
        ("change-timeout", Omits(|output| matches!(output, Output::Refused(_, Refusal::TooSlow)))),
        ("catch-up", Step(|s| when!(s.input, Input::Reconfigure(..) => {
            s.raft.log.push(s.raft.term(), Payload::Configuration(Arc::new(Configuration::of([(NodeId(8), String::new())].into()))))
        }))),
        ("leave-joint", Step(|s| when!(s.before.configuration().is_joint(), true if !s.raft.configuration().is_joint() => {
            s.ignore();
            s.raft.commit = s.raft.last().index;
        }))),
        ("learner-first", Ignores(|input| matches!(input, Input::Reconfigure(..)))),
        ("requests-end-with-leadership", Ignores(|input| matches!(input, Input::Transfer(..)))),
        ("refusal-busy", Refuses(Refusal::Busy)),
        ("refusal-transferring", Refuses(Refusal::Transferring)),
        ("refusal-changing", Refuses(Refusal::ChangeInProgress)),
        ("refusal-too-slow", Refuses(Refusal::TooSlow)),
        ("refusal-timeout", Refuses(Refusal::TransferTimeout)),
        ("refusal-not-a-voter", Refuses(Refusal::NotAVoter)),
        ("refusal-no-voters", Refuses(Refusal::NoVoters)),
    ]
}

type Names = Arc<Mutex<BTreeSet<&'static str>>>;

/// Shows the self-checks a wrong node from the time `from` on, until one of them fails.
#[derive(Debug)]
struct Spy {
    checks: Option<SelfChecks>,
    wrong: Wrong,
    from: Time,
    step: Option<(Raft, Input)>,
    failed: Names,
}

impl Observer for Spy {
    fn observe(&mut self, event: Event<'_>, state: &State<'_>, _: &mut Vec<Effect>) {
        let (Some(checks), found) = (&mut self.checks, Findings::default()) else { return };
        match (event, self.wrong) {
            _ if state.now < self.from => checks.judge(event, state, &found),
            (Event::StepBegins(input), wrong) => {
                let (_, input) = self.step.insert((state.raft.clone(), input.clone()));
                if let Wrong::Misreads(change) = wrong {
                    change(input);
                }
                checks.judge(Event::StepBegins(input), state, &found);
            }
            (Event::Stepped(outputs), wrong) => {
                let (before, input) = self.step.take().expect("the step has begun");
                let mut seen = Seen { before, input, raft: state.raft.clone(), outputs: outputs.to_vec() };
                change(&mut seen, wrong);
                checks.judge(Event::Stepped(&seen.outputs), &State { raft: &seen.raft, ..*state }, &found);
            }
            (Event::Answered(id, Reply::Error(_)), Wrong::Answers(reply)) => {
                checks.judge(Event::Answered(id, &reply()), state, &found);
            }
            (Event::SnapshotBegun(snapshot), Wrong::Saves(change)) => {
                let mut snapshot = snapshot.clone();
                change(&mut snapshot);
                checks.judge(Event::SnapshotBegun(&snapshot), state, &found);
            }
            (Event::SnapshotBegun(_), Wrong::NeverSaves) => {}
            _ => checks.judge(event, state, &found),
        }
        let found = found.into_vec();
        if !found.is_empty() {
            self.failed.lock().expect("no panic").extend(found.iter().map(|finding| finding.name));
            self.checks = None;
        }
    }
}

fn change(seen: &mut Seen, wrong: Wrong) {
    match wrong {
        Wrong::Step(change) => change(seen),
        Wrong::Omits(is_omitted) => seen.outputs.retain(|output| !is_omitted(output)),
        Wrong::Ignores(is_ignored) if is_ignored(&seen.input) => seen.ignore(),
        Wrong::Sends(change) => seen.sent().for_each(change),
        Wrong::Members(change) => {
            for entry in seen.written().flat_map(|write| &mut write.entries) {
                if let Payload::Configuration(members) = &mut entry.payload {
                    change(Arc::make_mut(members));
                }
            }
        }
        Wrong::Refuses(why) => {
            if let Input::Reconfigure(request, _) | Input::Transfer(request, _) = seen.input {
                seen.ignore();
                seen.outputs.push(Output::Refused(request, why));
            }
        }
        _ => {}
    }
}

/// The checks that fail first in the lives of the nodes, in up to `seeds` runs or until `name` is one of them.
fn first_failures(name: &str, wrong: Wrong, rules: Rules, seeds: u64) -> BTreeSet<&'static str> {
    let (failed, mut random) = (Names::default(), ChaCha8Rng::seed_from_u64(1));
    let has_failed = || failed.lock().expect("no panic").contains(name);
    let mut spies = |config: &Config, recovered: &Recovered, now: Time| {
        let starts_ms: &[u64] =
            if matches!(wrong, Wrong::Planted(_)) { &[0] } else { &[0, 1000, 3000, 6000] };
        let spy = |&ms| -> Box<dyn Observer> {
            let checks = Some(SelfChecks::new(config, recovered, SNAPSHOT_BYTES, now));
            let from = now + Duration::from_millis(random.random_range(0..=ms));
            Box::new(Spy { checks, wrong, from, step: None, failed: Arc::clone(&failed) })
        };
        starts_ms.iter().map(spy).collect()
    };
    for seed in (1..=seeds).take_while(|_| !has_failed()) {
        let run = std::panic::AssertUnwindSafe(|| cluster::run(seed, rules, &mut spies, &has_failed));
        // A node with a planted bug may fail one of its assertions.
        assert!(std::panic::catch_unwind(run).is_ok() || rules != Rules::ALL, "{name}: seed {seed}");
    }
    failed.lock().expect("no panic").clone()
}

#[test]
fn a_correct_node_fails_no_self_check() {
    assert_eq!(first_failures("", Wrong::Step(|_| {}), Rules::ALL, 12), BTreeSet::new());
}

#[test]
fn each_wrong_step_fails_its_self_check() {
    let misses = cases().into_iter().filter_map(|(name, wrong)| {
        let rules = if let Wrong::Planted(rule) = wrong { Rules::without(rule) } else { Rules::ALL };
        let failed = first_failures(name, wrong, rules, SEEDS);
        (!failed.contains(name)).then(|| format!("`{name}` did not fail, but {failed:?}"))
    });
    assert_eq!(misses.collect::<Vec<_>>(), [""; 0]);
}
