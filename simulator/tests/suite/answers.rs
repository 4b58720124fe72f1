//! The checks of what clients see. A single node serves alone, and makes one mistake in each test.

use rafture_adaptor::host::Host;
use rafture_adaptor::{Adaptor, Answer, Description, Failure, Input, Start, Step};
use rafture_simulator::{Search, Subject, play};

struct Server(&'static str);

impl Adaptor for Server {
    type Node = Vec<u64>;
    type Message = ();
    type Write = u64;

    fn describe(&self) -> Description {
        let mut description = Description::new("server", 100_000).features(&["read", "retry", "snapshot"]);
        description.nodes = vec![1];
        description
    }

    fn start(&mut self, _: &Start, mut saved: Vec<u64>, step: &mut Step<Self>) -> Result<Vec<u64>, Failure> {
        match self.0 {
            "forgets" => drop(saved.pop()),
            "reverses" => saved.reverse(),
            "spins" => step.deadline(0),
            _ => {}
        }
        step.restore(saved.clone());
        Ok(saved)
    }

    fn step(&mut self, list: &mut Vec<u64>, input: Input<()>, step: &mut Step<Self>) -> Result<(), Failure> {
        match (input, self.0) {
            (Input::Tick, _) => step.deadline(0),
            (Input::Propose { request, .. }, "acknowledges early") => step.answer(request, Answer::Ok(1)),
            (Input::Propose { .. }, "invents") => step.apply(0),
            (Input::Propose { .. }, "ignores") => {}
            (Input::Propose { request, command }, mistake) => {
                if !list.contains(&command) || mistake == "repeats" {
                    list.push(command);
                    step.write_sync(command);
                    step.apply(command);
                }
                let place =
                    list.iter().position(|&other| other == command).map_or(0, |place| place as u64 + 1);
                match mistake {
                    "refuses" => step.answer(request, Answer::Fail),
                    "confuses" => step.answer(request, Answer::Ok(1)),
                    "misnumbers" => step.answer(request + 1000, Answer::Ok(place)),
                    _ => step.answer(request, Answer::Ok(place)),
                }
            }
            (Input::Read { request }, "reads old") => {
                step.answer(request, Answer::Ok(list.len().saturating_sub(1) as u64));
            }
            (Input::Read { request }, _) => step.answer(request, Answer::Ok(list.len() as u64)),
            (Input::Snapshot, "goes back") => step.restore(Vec::new()),
            (Input::Snapshot, "fails") => return Err("no room for 17 files".into()),
            (Input::Snapshot, "panics") => panic!("entry {} is missing", list.len()),
            _ => {}
        }
        Ok(())
    }
}

fn finds(mistake: &'static str, signature: &str) -> bool {
    let mut host = Host::new(Server(mistake));
    let subject = Subject::of(&mut host).expect("a description");
    let mut search = Search::new(&subject, 1);
    (0..2000).any(|_| {
        let case = search.next_case();
        let outcome = play(&mut host, &subject, &case, false).expect("it follows the protocol");
        search.add(case, &outcome).is_some_and(|found| found.violation.signature().starts_with(signature))
    })
}

#[test]
fn each_mistake_has_its_signature() {
    assert!(!finds("none", ""));
    for (mistake, signature) in [
        ("forgets", "catch-up/behind"),
        ("reverses", "state/differs/start"),
        ("invents", "state/invented/propose"),
        ("repeats", "once"),
        ("acknowledges early", "answer/early"),
        ("refuses", "answer/refused"),
        ("confuses", "answer/of-another"),
        ("misnumbers", "answer/unasked"),
        ("reads old", "fresh-read"),
        ("goes back", "commit/old-snapshot/snapshot"),
        ("ignores", "serves/write"),
        ("spins", "rest/tick"),
        ("fails", "failure/no-room-for-files/snapshot"),
        ("panics", "failure/answers.rs-entry-is-missing/snapshot"),
    ] {
        assert!(finds(mistake, signature), "{mistake}: {signature}");
    }
}
