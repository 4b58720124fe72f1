//! The self-checks of sessions.

use crate::machine::{Machine, Proposal, Requests};
use crate::raft::{Config, Configuration, Entry, EntryId, Limits, NodeId, Payload, Raft, Recovered, Time};
use crate::replica::{Event, State};
use crate::resp::Reply;
use crate::rules::Rules;
use crate::testing::findings::Findings;
use crate::testing::self_checks::SelfChecks;

/// The check that fails; the last entry; its reply; whether it changes a key.
type Case = (&'static str, fn() -> Proposal, fn() -> Reply, bool);

/// Before the last entry, session 1 has made write 5 with the reply 1, and session 2 was closed.
pub(super) const CASES: [Case; 7] = [
    ("session-id", || Proposal::Open(100), || Reply::Integer(1), false),
    ("session-lasts", || write(1, 6), || Reply::Error("NOSESSION".into()), false),
    ("session-refusal", || write(2, 1), || Reply::Error("NOSESSION".into()), true),
    ("session-ends", || write(2, 1), || Reply::Integer(2), true),
    ("session-new-write", || write(1, 6), || Reply::Error("STALE".into()), false),
    ("session-applies-once", || write(1, 5), || Reply::Integer(1), true),
    ("session-same-reply", || write(1, 5), || Reply::Integer(2), false),
];

fn write(session: u64, serial: u64) -> Proposal {
    Proposal::Session(session, serial, increment())
}

fn increment() -> Requests {
    Requests::One(vec!["INCR".into(), "x".into()])
}

/// The checks that fail. Without `wrong`, the state machine applies `last` itself.
fn failures(last: Proposal, wrong: Option<(Reply, bool)>) -> Vec<&'static str> {
    let config = Config {
        id: NodeId(1),
        configuration: Configuration::default(),
        election_timeout: Default::default(),
        heartbeat: Default::default(),
        pre_vote: true,
        limits: Limits::DEFAULT,
        lease_drift: None,
        seed: 1,
        life: 1,
        rules: Rules::ALL,
    };
    let mut checks = SelfChecks::new(&config, &Recovered::default(), u64::MAX, Time(0));
    let (raft, mut machine, found) =
        (Raft::new(config, Recovered::default(), Time(0)), Machine::default(), Findings::default());
    for (index, proposal) in
        (1..).zip([Proposal::Open(100), Proposal::Open(100), Proposal::Close(2), write(1, 5), last])
    {
        let command = proposal.encode(0);
        let reply = match wrong.clone().filter(|_| index == 5) {
            None => machine.apply_entry(index, &command),
            Some((reply, changes_key)) => {
                if changes_key {
                    machine.apply_entry(index, &Proposal::Plain(increment()).encode(0));
                }
                reply
            }
        };
        let entry = Entry::new(EntryId::default(), Payload::Command(command), 0);
        checks.judge(
            Event::Applied(&entry, &reply),
            &State { raft: &raft, machine: &machine, leader: None, now: Time(0) },
            &found,
        );
    }
    found.into_vec().iter().map(|finding| finding.name).collect()
}

#[test]
fn each_broken_promise_of_a_session_fails_its_self_check() {
    for (name, last, reply, changes_key) in CASES {
        assert_eq!(failures(last(), None), [""; 0], "{name}");
        assert_eq!(failures(last(), Some((reply(), changes_key))), [name]);
    }
}
