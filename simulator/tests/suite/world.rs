//! The world keeps what the manual promises to adaptors. The adaptor here has no consensus: its nodes only check their inputs.

use std::collections::{BTreeMap, BTreeSet};

use rafture_adaptor::host::Host;
use rafture_adaptor::{Adaptor, Description, Failure, Input, Network, NodeId, Start, Step};
use rafture_simulator::{Search, Subject, play};

const TICK: u64 = 100_000;

struct Probe {
    network: Network,
    /// For each node: its writes that were reported as done.
    durable: BTreeMap<NodeId, usize>,
    /// The odd things that have happened in any run.
    seen: BTreeSet<&'static str>,
}

#[derive(Default)]
struct Node {
    peers: Vec<NodeId>,
    /// For each open connection: how many messages were sent, and how many have arrived.
    counts: BTreeMap<NodeId, (u64, u64)>,
    writes: usize,
    now: u64,
    deadline: u64,
}

impl Probe {
    fn note(&mut self, has_happened: bool, what: &'static str) {
        self.seen.extend(has_happened.then_some(what));
    }
}

impl Adaptor for Probe {
    type Node = Node;
    type Message = u64;
    type Write = usize;

    fn describe(&self) -> Description {
        Description::new("probe", 3 * TICK).network(self.network).drift(0.3).without(&["serves", "majority"])
    }

    fn reset(&mut self) {
        self.durable.clear();
    }

    fn start(&mut self, start: &Start, saved: Vec<usize>, step: &mut Step<Self>) -> Result<Node, Failure> {
        assert!(saved.iter().copied().eq(0..saved.len()), "writes survive in order");
        let durable = self.durable.insert(step.node, saved.len()).unwrap_or(0);
        assert!(saved.len() >= durable, "a write that is done survives");
        self.note(saved.len() > durable, "unfinished write survives");
        step.deadline(step.now);
        let peers = start.voters.iter().copied().filter(|&peer| peer != step.node).collect();
        Ok(Node { peers, writes: saved.len(), ..Node::default() })
    }

    fn crash(&mut self, node: Node, crash: rafture_adaptor::Crash) {
        self.note(self.durable[&crash.node] < node.writes, "crash during a write");
    }

    fn step(&mut self, node: &mut Node, input: Input<u64>, step: &mut Step<Self>) -> Result<(), Failure> {
        assert!(std::mem::replace(&mut node.now, step.now) <= step.now, "a clock never goes back");
        let is_ordered = self.network == Network::Connections;
        match input {
            Input::Tick => {
                assert!(step.now >= node.deadline, "no tick comes early");
                node.deadline = step.now + TICK;
                step.deadline(node.deadline);
                step.write(node.writes);
                node.writes += 1;
                for &peer in &node.peers {
                    let counts = if is_ordered {
                        node.counts.get_mut(&peer)
                    } else {
                        Some(node.counts.entry(peer).or_default())
                    };
                    if let Some((sent, _)) = counts {
                        *sent += 1;
                        step.send_with_receipt(peer, *sent);
                    }
                }
            }
            Input::Message { from, message } if is_ordered => {
                let (_, arrived) = node.counts.get_mut(&from).ok_or("a message without a connection")?;
                assert_eq!(
                    std::mem::replace(arrived, message) + 1,
                    message,
                    "a connection keeps all messages in order"
                );
            }
            Input::Message { from, message } => {
                let before = std::mem::replace(&mut node.counts.entry(from).or_default().1, message);
                self.note(message == before, "repeated");
                self.note(message + 1 == before, "late");
            }
            Input::Connected { peer } => assert!(is_ordered && node.counts.insert(peer, (0, 0)).is_none()),
            Input::Disconnected { peer } => {
                self.note(node.counts.remove(&peer).ok_or("no connection").map(|_| true)?, "disconnected");
            }
            Input::Receipt { delivered, .. } => self.note(true, if delivered { "delivered" } else { "lost" }),
            Input::Written { count } => {
                let durable = self.durable.entry(step.node).or_default();
                *durable += count;
                assert!(*durable <= node.writes);
            }
            _ => {}
        }
        Ok(())
    }
}

fn seen_over(network: Network) -> Vec<&'static str> {
    let mut host = Host::new(Probe { network, durable: BTreeMap::new(), seen: BTreeSet::new() });
    let subject = Subject::of(&mut host).expect("a description");
    let mut search = Search::new(&subject, 1);
    for _ in 0..1000 {
        let case = search.next_case();
        let outcome = play(&mut host, &subject, &case, false).expect("it follows the protocol");
        assert_eq!(outcome.violation, None, "{case}");
        search.add(case, &outcome);
    }
    host.adaptor().seen.iter().copied().collect()
}

#[test]
fn datagrams_are_lost_late_and_repeated() {
    let expected =
        ["crash during a write", "delivered", "late", "lost", "repeated", "unfinished write survives"];
    assert_eq!(seen_over(Network::Datagrams), expected);
}

#[test]
fn connections_keep_their_order_until_they_break() {
    let expected = ["crash during a write", "delivered", "disconnected", "lost", "unfinished write survives"];
    assert_eq!(seen_over(Network::Connections), expected);
}

#[test]
#[should_panic = "prove nothing"]
fn a_test_without_any_success_fails() {
    rafture_simulator::test(
        Probe { network: Network::Datagrams, durable: BTreeMap::new(), seen: BTreeSet::new() },
        5,
    );
}
