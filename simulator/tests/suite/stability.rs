//! The check of leader stability, and its two names. A single node elects itself again and again.

use rafture_adaptor::host::Host;
use rafture_adaptor::{Adaptor, Description, Failure, Input, Role, Start, Step};
use rafture_simulator::{Case, Search, Subject, play};

const TIMEOUT: u64 = 100_000;
const CASE: &str = r#"{"case":1,"library":"restless","seed":1,"nodes":1,"settings":{},"latency":9,"sync":9,
    "without":[],"passes":[],"steps":[{"after":0,"do":"check-calm","seed":1}]}"#;

struct Restless {
    description: Description,
    timeouts_per_term: u64,
}

impl Adaptor for Restless {
    type Node = u64;
    type Message = ();
    type Write = ();

    fn describe(&self) -> Description {
        self.description.clone()
    }

    fn start(&mut self, _: &Start, _: Vec<()>, step: &mut Step<Self>) -> Result<u64, Failure> {
        step.status().role = Some(Role::Follower);
        step.deadline(step.now);
        Ok(0)
    }

    fn step(&mut self, term: &mut u64, _: Input<()>, step: &mut Step<Self>) -> Result<(), Failure> {
        *term += 1;
        step.status().term = Some(*term);
        step.status().role = Some(Role::Leader);
        step.deadline(step.now + self.timeouts_per_term * TIMEOUT);
        Ok(())
    }
}

fn signature(timeouts_per_term: u64, without: &[&str], calls: &[&str]) -> Option<String> {
    let description = Description::new("restless", TIMEOUT).without(without).calls(calls);
    let mut host = Host::new(Restless { description, timeouts_per_term });
    let subject = Subject::of(&mut host).expect("a description");
    let outcome = play(&mut host, &subject, &Case::parse(CASE).expect("a case"), false).expect("a run");
    outcome.violation.map(|violation| violation.signature().to_owned())
}

#[test]
fn a_leader_must_last_for_three_election_timeouts() {
    assert_eq!(signature(2, &[], &[]).as_deref(), Some("calm/elections"));
    assert_eq!(signature(4, &[], &[]), None);
}

#[test]
fn the_name_of_the_rule_turns_the_check_off_unless_a_call_has_that_name() {
    assert_eq!(signature(2, &["calm"], &[]), None);
    assert_eq!(signature(2, &["leader-stability"], &[]), None);
    assert!(signature(2, &["leader-stability"], &["leader-stability"]).is_some());
}

#[test]
fn a_hasty_search_saves_steps_on_a_stuck_cluster_and_keeps_only_cases_that_repeat() {
    let mut host =
        Host::new(Restless { description: Description::new("restless", TIMEOUT), timeouts_per_term: 1 });
    let mut subject = Subject::of(&mut host).expect("a description");
    subject.fix_nodes(1).and_then(|()| subject.keep_faults(&[])).expect("both are possible");
    let [patient, hasty] = [Search::new(&subject, 1), Search::new(&subject, 1).hasty()].map(|mut search| {
        for _ in 0..100 {
            let case = search.next_case();
            let outcome = play(&mut host, &subject, &case, false).expect("a run");
            search.add(case, &outcome);
        }
        search
    });
    let steps = [&hasty, &patient].map(|search| search.totals().steps);
    // A hasty run waits for 50 election timeouts less, with one step in each. Most runs must be hasty.
    assert!(steps[0] + 50 * 50 < steps[1], "{steps:?}");
    let [found] = Vec::from_iter(hasty.findings())[..] else { panic!("{hasty:?}") };
    let stored = Case::parse(&found.case.to_string()).expect("a case");
    assert_eq!(
        play(&mut host, &subject, &stored, false).expect("a run").violation.as_ref(),
        Some(&found.violation)
    );
}
