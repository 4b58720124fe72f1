//! The picture of a run in which a follower drops a committed entry, and then leads.

use rafture_adaptor::host::Host;
use rafture_adaptor::{Adaptor, Description, Failure, Input, Role, Start, Step};
use rafture_simulator::{Case, Subject, diagram, play};

/// n1 commits one entry in each round, and n3 forgets the last one of so many.
const ROUNDS: u64 = 30;

struct Forgetful(Description);

impl Adaptor for Forgetful {
    type Node = ();
    type Message = Append;
    type Write = ();

    fn describe(&self) -> Description {
        self.0.clone()
    }

    fn start(&mut self, _: &Start, _: Vec<()>, step: &mut Step<Self>) -> Result<(), Failure> {
        step.status().term = Some(1);
        if step.node == 1 {
            step.deadline(step.now);
        }
        Ok(())
    }

    fn step(&mut self, (): &mut (), input: Input<Append>, step: &mut Step<Self>) -> Result<(), Failure> {
        let (node, status) = (step.node, step.status());
        let last = status.last.unwrap_or(0);
        match input {
            Input::Message { message: Append { index }, .. } => {
                status.set_log(1, index, |_| 1);
                if index == ROUNDS && node == 3 {
                    step.deadline(step.now + 100);
                }
                return Ok(());
            }
            _ if node == 1 && last == ROUNDS => return Ok(()),
            _ if node == 1 => {
                status.set_log(1, last + 1, |_| 1);
                status.commit = status.last;
                (2..=3).for_each(|to| step.send(to, Append { index: last + 1 }));
            }
            _ if last == ROUNDS => status.set_log(1, last - 1, |_| 1),
            _ if status.role.is_none() => (status.role, status.term) = (Some(Role::Leader), Some(2)),
            _ => return Err("<b>the end</b>".into()),
        }
        step.deadline(step.now + 100);
        Ok(())
    }
}

#[derive(Debug, Clone)]
struct Append {
    index: u64,
}

/// The case turns the check of leader completeness off, or else the adaptor does.
fn picture(is_off_in_case: bool) -> String {
    let (in_case, in_adaptor): (&[&str], &[&str]) =
        if is_off_in_case { (&["durable"], &["quorum"]) } else { (&[], &["quorum", "durable"]) };
    let case = format!(
        r#"{{"case":1,"library":"x","seed":1,"nodes":3,"settings":{{}},"latency":9,"sync":9,"without":{in_case:?},"passes":[],
        "steps":[{{"after":9000,"do":"wait","seed":1}}]}}"#
    );
    let mut host = Host::new(Forgetful(Description::new("x", 100_000).without(in_adaptor)));
    let subject = Subject::of(&mut host).expect("a description");
    let outcome = play(&mut host, &subject, &Case::parse(&case).expect("a case"), true).expect("a run");
    diagram(outcome.violation.as_ref().expect("a failure"), &outcome)
}

#[test]
fn the_picture_shows_the_loss_then_the_first_broken_rule_and_then_the_last() {
    let whole = picture(true);
    let mut rest = whole.as_str();
    for part in [
        "left out up to here",
        ">index 30<",
        "loses committed entry 30",
        "first broken rule is `leader-completeness`",
        "n3 leader, term 2, list 0",
        "last broken rule",
        "&lt;b&gt;the end",
    ] {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no `{part}` in {rest}")).1;
    }
    assert!(!picture(false).contains("leader-completeness"));
}

#[test]
fn no_box_overlaps_another_box_or_an_arrow() {
    let whole = picture(true);
    let numbers = |opening: &str, count: usize| -> Vec<Vec<usize>> {
        let of_tag = |tag: &str| {
            tag.split(|letter: char| !letter.is_ascii_digit()).flat_map(str::parse).take(count).collect()
        };
        let (without_legend, _) = whole.split_once("<g transform").expect("a legend");
        without_legend.split(opening).skip(1).map(of_tag).collect()
    };
    let (boxes, arrows) = (numbers("<rect class=\"box", 4), numbers("<path class=\"arrow", 5));
    assert!(boxes.len() > 30 && arrows.len() > 10);
    let hits = |[x1, y1, x2, y2]: [usize; 4]| {
        let meets =
            |from: usize, to: usize, start, length| from.max(to) > start && from.min(to) < start + length;
        boxes.iter().filter(|one| meets(x1, x2, one[0], one[2]) && meets(y1, y2, one[1], one[3])).count()
    };
    for one in &boxes {
        assert_eq!(hits([one[0], one[1], one[0] + one[2], one[1] + one[3]]), 1, "{one:?}");
    }
    for arrow in arrows {
        let [x1, y1, lane, y2, x2] = arrow[..] else { panic!("{arrow:?}") };
        assert_eq!(
            [[x1, y1, lane, y1], [lane, y1, lane, y2], [lane, y2, x2, y2]].map(hits),
            [0; 3],
            "{arrow:?}"
        );
    }
}
