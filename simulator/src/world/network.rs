//! The fate of messages.
//!
//! Both kinds of network have the same faults. Over connections, a message never passes an earlier one, and a lost message breaks its
//! connection. Faults that stop a message act when it arrives, so they also hit messages that are on their way.

use std::collections::VecDeque;

use rafture_adaptor::host::Sent;
use rafture_adaptor::{self as adaptor, Input, Micros};

use super::node::Waiting;
use super::{Happening, World};
use crate::node_set::{NODES_MAX, NodeSet, id};
use crate::record::EventKind;

#[derive(Default)]
pub(super) struct Network {
    has_connections: bool,
    impairments: Vec<Impairment>,
    /// By sender and receiver.
    links: [[Link; NODES_MAX]; NODES_MAX],
    latest_connection: u64,
    /// The latest time at which a message is due.
    latest_arrival: Micros,
}

/// One direction between two nodes.
#[derive(Default)]
struct Link {
    /// The connection that the sender believes to have.
    connection: Option<u64>,
    /// The connection that carries messages now.
    open: Option<u64>,
    latest_arrival: Micros,
    held: VecDeque<Envelope>,
}

/// A fault of some links.
pub(crate) struct Impairment {
    /// The receivers of each sender.
    pub(crate) links: [NodeSet; NODES_MAX],
    /// Only for the messages of this kind.
    pub(crate) kind: Option<String>,
    pub(crate) effect: Effect,
    pub(crate) until: Micros,
    /// What the record says at its end.
    pub(crate) name: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// No message passes, and no connection is made.
    Cut,
    /// So many of a hundred messages are lost.
    Loss(u64),
    Hold,
    /// Each message is later by up to this time.
    Delay(Micros),
    /// A second copy is later by up to this time.
    Duplicate(Micros),
}

/// A message on its way.
#[derive(Clone)]
pub(super) struct Envelope {
    pub(super) from: usize,
    pub(super) sent: Sent,
    /// The event of the record in which it was sent.
    pub(super) source: usize,
    sender_life: u64,
    connection: Option<u64>,
}

impl Envelope {
    pub(super) fn to(&self) -> usize {
        self.sent.to as usize - 1
    }

    /// Such as `append from n1`.
    pub(super) fn title(&self) -> String {
        let term = self.sent.term.map(|term| format!(", term {term}")).unwrap_or_default();
        format!("{} from n{}{term}", self.sent.kind, id(self.from))
    }
}

impl Impairment {
    fn hits(&self, envelope: &Envelope) -> bool {
        self.links[envelope.from].has(envelope.to())
            && self.kind.as_ref().is_none_or(|kind| *kind == envelope.sent.kind)
    }
}

impl Network {
    pub(super) fn new(kind: adaptor::Network) -> Network {
        Network { has_connections: kind == adaptor::Network::Connections, ..Network::default() }
    }

    fn holds(&self, envelope: &Envelope) -> bool {
        self.impairments.iter().any(|fault| fault.effect == Effect::Hold && fault.hits(envelope))
    }

    fn is_cut(&self, from: usize, to: usize) -> bool {
        self.impairments.iter().any(|fault| fault.effect == Effect::Cut && fault.links[from].has(to))
    }
}

impl World<'_> {
    pub(crate) fn impair(&mut self, impairment: Impairment) {
        self.network.impairments.push(impairment);
    }

    /// Ends the impairments for which `is_over` holds.
    pub(crate) fn repair(&mut self, is_over: impl Fn(&Impairment) -> bool) {
        let ended: Vec<Impairment> =
            self.network.impairments.extract_if(.., |fault| is_over(fault)).collect();
        if ended.is_empty() {
            return;
        }
        ended
            .iter()
            .filter(|fault| !fault.name.is_empty())
            .for_each(|fault| self.remark(|| format!("the {} ends", fault.name)));
        let count = self.nodes.len();
        let mut links: Vec<(usize, usize)> =
            (0..count * count).map(|link| (link / count, link % count)).collect();
        self.random.shuffle(&mut links);
        for (from, to) in links {
            for envelope in std::mem::take(&mut self.network.links[from][to].held) {
                self.arrive(envelope);
            }
        }
        self.plan_reconnect(0);
    }

    /// The time after which no message is late any more.
    pub(crate) fn latest_arrival(&self) -> Micros {
        self.network.latest_arrival
    }

    pub(super) fn send(&mut self, from: usize, sent: Sent, source: usize) {
        self.counts.messages += 1;
        if !self.kinds.iter().any(|kind| *kind == sent.kind) {
            self.kinds.push(sent.kind.to_string());
        }
        let (to, sender) = (sent.to as usize - 1, &mut self.nodes[from]);
        let connection = self.network.links[from][to].connection;
        let envelope = Envelope { from, sent, source, sender_life: sender.life, connection };
        let latency = self.latency;
        let (mut at, mut again) = (self.now + sender.random.between(latency / 4 + 1, latency), None);
        for fault in self.network.impairments.iter().filter(|fault| fault.hits(&envelope)) {
            match fault.effect {
                Effect::Delay(up_to) => at += sender.random.below(up_to),
                Effect::Duplicate(up_to) => again = Some(sender.random.below(up_to)),
                Effect::Cut | Effect::Loss(_) | Effect::Hold => {}
            }
        }
        if self.network.has_connections {
            let link = &mut self.network.links[from][to];
            at = at.max(link.latest_arrival);
            link.latest_arrival = at;
        } else if let Some(later) = again {
            let mut copy = envelope.clone();
            copy.sent.wants_receipt = false;
            self.queue.push(at + later, Happening::Arrival(copy));
        }
        self.network.latest_arrival = self.network.latest_arrival.max(at + again.unwrap_or(0));
        self.queue.push(at, Happening::Arrival(envelope));
    }

    pub(super) fn arrive(&mut self, envelope: Envelope) {
        let (from, to, network) = (envelope.from, envelope.to(), &mut self.network);
        let (link, is_connected) = (&network.links[from][to], network.has_connections && from != to);
        if is_connected && (link.open.is_none() || link.open != envelope.connection) {
            return self.lose(envelope);
        }
        if network.holds(&envelope) || is_connected && !link.held.is_empty() {
            return network.links[from][to].held.push_back(envelope);
        }
        let random = &mut self.nodes[from].random;
        let is_lost =
            network.impairments.iter().filter(|fault| fault.hits(&envelope)).any(|fault| {
                match fault.effect {
                    Effect::Cut => true,
                    Effect::Loss(percent) => random.percent(percent),
                    Effect::Hold | Effect::Delay(_) | Effect::Duplicate(_) => false,
                }
            });
        if is_lost || !self.nodes.get(to).is_some_and(|node| node.is_up) {
            self.break_link(from, to);
            self.break_link(to, from);
            return self.lose(envelope);
        }
        self.give_receipt(&envelope, true);
        if self.nodes[to].paused_until.is_some() {
            self.nodes[to].backlog.push(Waiting::Message(envelope));
        } else {
            self.receive(envelope);
        }
    }

    fn lose(&mut self, envelope: Envelope) {
        if let Some(event) =
            self.record(Some(envelope.to()), EventKind::Lost, || format!("never gets {}", envelope.title()))
        {
            event.source = Some(envelope.source);
            event.set_text(envelope.sent.text.as_deref());
        }
        self.give_receipt(&envelope, false);
    }

    fn give_receipt(&mut self, envelope: &Envelope, delivered: bool) {
        if envelope.sent.wants_receipt {
            let (node, input) = (envelope.from, Input::Receipt { peer: envelope.sent.to, delivered });
            let at = self.now + self.nodes[node].random.between(1, self.case.latency);
            self.queue.push(at, Happening::Input { node, life: envelope.sender_life, input });
        }
    }

    /// No more messages pass in this direction. The sender learns of it at once, or only after a timeout.
    fn break_link(&mut self, node: usize, peer: usize) {
        let link = &mut self.network.links[node][peer];
        let Some(connection) = link.open.take() else { return };
        link.latest_arrival = 0;
        std::mem::take(&mut link.held).into_iter().for_each(|envelope| self.lose(envelope));
        let later = self.nodes[node].random.magnitude(self.case.latency, self.timeout);
        self.queue.push(self.now + later, Happening::Break { node, peer, connection });
        self.plan_reconnect(node);
    }

    pub(super) fn notice_break(&mut self, node: usize, peer: usize, connection: u64) {
        if self.network.links[node][peer].connection.take_if(|known| *known == connection).is_some() {
            // Nothing arrives after the end of a connection.
            self.break_link(peer, node);
            self.give(node, Input::Disconnected { peer: id(peer) });
        }
    }

    /// What a node has sent before its crash can still arrive.
    pub(super) fn close_connections(&mut self, node: usize) {
        for peer in 0..self.nodes.len() {
            self.network.links[node][peer].connection = None;
            self.break_link(peer, node);
        }
    }

    pub(super) fn plan_reconnect(&mut self, node: usize) {
        if self.network.has_connections {
            let later = self.nodes[node].random.magnitude(self.case.latency, self.timeout / 4);
            self.queue.push(self.now + later, Happening::Reconnect);
        }
    }

    pub(super) fn reconnect(&mut self) {
        // A paused node would use the new connection before it has heard of it.
        let running: NodeSet =
            self.running().iter().filter(|&node| self.nodes[node].paused_until.is_none()).collect();
        for (one, other) in running.iter().flat_map(|one| running.iter().map(move |other| (one, other))) {
            let (network, ends) = (&self.network, [(one, other), (other, one)]);
            let works = |&(from, to): &(usize, usize)| network.links[from][to].open.is_some();
            if one >= other
                || ends.iter().all(works)
                || ends.iter().any(|&(from, to)| network.is_cut(from, to))
            {
                continue;
            }
            for (node, peer) in ends {
                self.break_link(node, peer);
                if let Some(old) = self.network.links[node][peer].connection {
                    self.notice_break(node, peer, old);
                }
            }
            // One of them may have crashed in these steps.
            if !self.nodes[one].is_up || !self.nodes[other].is_up {
                continue;
            }
            self.network.latest_connection += 1;
            for (node, peer) in ends {
                let connection = Some(self.network.latest_connection);
                self.network.links[node][peer] = Link { connection, open: connection, ..Link::default() };
            }
            for (node, peer) in ends {
                self.give(node, Input::Connected { peer: id(peer) });
            }
        }
    }
}
