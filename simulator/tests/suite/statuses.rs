//! Statuses that show little, or show it late, must not turn a check against the wrong node.

use rafture_adaptor::host::Host;
use rafture_adaptor::{Adaptor, Answer, Description, Failure, Input, Start, Step};
use rafture_simulator::{Case, Outcome, Subject, play};

/// Each node applies what it is given, after one blocking write at a time. n1 leads.
struct Blocking;

impl Adaptor for Blocking {
    /// The commands, and how many of them are on disk.
    type Node = (Vec<u64>, usize);
    type Message = ();
    type Write = ();

    fn describe(&self) -> Description {
        Description::new("blocking", 100_000)
    }

    fn start(&mut self, start: &Start, _: Vec<()>, step: &mut Step<Self>) -> Result<Self::Node, Failure> {
        step.status().leads = Some(step.node == 1);
        step.status().last = (start.voters.len() == 1).then_some(0);
        Ok((Vec::new(), 0))
    }

    fn step(
        &mut self,
        (commands, stored): &mut Self::Node,
        input: Input<()>,
        step: &mut Step<Self>,
    ) -> Result<(), Failure> {
        if let Input::Propose { command, .. } = input {
            commands.push(command);
            if commands.len() > *stored + 1 {
                return Ok(());
            }
        } else {
            step.apply(commands[*stored]);
            step.answer(commands[*stored], Answer::Ok(*stored as u64 + 1));
            *stored += 1;
            let status = step.status();
            status.last = status.last.map(|last| last + 1);
            status.commit = status.last;
        }
        if commands.len() > *stored {
            step.write(());
        }
        Ok(())
    }
}

/// The last node gets two commands.
fn run(nodes: usize) -> Outcome {
    let text = format!(
        r#"{{"case":1,"library":"","seed":1,"nodes":{nodes},"settings":{{}},"latency":100,"sync":100,"without":[],"passes":[],"steps":[
        {{"after":0,"do":{{"propose":{{"at":"n{nodes}","count":2}}}},"seed":1}}, {{"after":9000,"do":"heal","seed":1}}]}}"#
    );
    let mut host = Host::new(Blocking);
    let subject = Subject::of(&mut host).expect("a description");
    play(&mut host, &subject, &Case::parse(&text).expect("a case"), true).expect("it follows the protocol")
}

#[test]
fn an_entry_that_shows_at_the_end_of_its_write_is_on_disk() {
    let outcome = run(1);
    assert_eq!((outcome.violation, outcome.committed), (None, 3));
}

#[test]
fn a_command_that_only_a_follower_has_applied_is_no_lag_of_the_leader() {
    let outcome = run(2);
    assert!(outcome.trace().iter().any(|line| line.ends_with("=> not leader, list 2")));
    assert_eq!(outcome.violation.expect("a violation").signature(), "state/differs/written");
}
