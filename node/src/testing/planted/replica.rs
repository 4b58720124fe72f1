//! Planted bugs in the clocks of a replica, in the receipt of messages, and in the answers to clients.

use bytes::Bytes;

use super::Variants;
use crate::machine::{Operation, Proposal};
use crate::raft::{Config, Index, Message, NodeId, RequestId, Time};
use crate::replica::{Clock, Effect, OWN_REQUEST, Replica};
use crate::resp::Reply;
use crate::rules::Rule::*;
use crate::server::Gate;
use crate::wire::Hello;

/// If writes are held back, it is one in this many requests.
const HELD_EVERY: u64 = 101;

type Proposals = Vec<(RequestId, Bytes)>;

pub(crate) const timer_time: Variants<fn(&Config, Clock) -> Time> =
    &[(TimersAreMonotonic, |_, clock| Time(clock.wall_ms * 1_000_000))];

pub(crate) const deadline: Variants<fn(&Replica) -> Time> = &[(TimersAreMonotonic, |replica| {
    replica.clock.now + (replica.raft.deadline() - replica.raft.config.timer_time(replica.clock))
})];

pub(crate) const is_receiver: Variants<fn(&Gate, Hello) -> bool> =
    &[(MessagesNameTheirReceiver, |_, _| true)];

pub(crate) const deliver: Variants<fn(&mut Replica, Message)> =
    &[(MessagesNameTheirReceiver, |replica, message| {
        let (me, receiver) = (replica.raft.id(), message.to);
        replica.correct_deliver(Message { to: me, ..message });
        // The other nodes know the sender by its connection, not by what it says.
        for effect in replica.effects.iter_mut().filter(|_| receiver != me) {
            if let Effect::Send(reply) = effect {
                reply.from = receiver;
            }
        }
    })];

pub(crate) const add_proposal: Variants<fn(&mut Replica, RequestId, Proposal, &mut Proposals)> = &[
    (RepeatsApplyOnce, |replica, id, proposal, proposals| match proposal {
        Proposal::Session(_, _, requests) => {
            replica.correct_add_proposal(id, Proposal::Plain(requests), proposals);
        }
        _ => replica.correct_add_proposal(id, proposal, proposals),
    }),
    (RequestsAddOneEntry, propose_twice_or_late),
    (WritesAreProposedAtOnce, propose_twice_or_late),
];

/// Two legal changes in one function, because one node may have both.
fn propose_twice_or_late(
    replica: &mut Replica,
    id: RequestId,
    proposal: Proposal,
    proposals: &mut Proposals,
) {
    let (rules, own) = (replica.raft.config.rules, RequestId(OWN_REQUEST.0 | id.0));
    let entry = proposal.encode(replica.clock.wall_ms);
    match proposal {
        Proposal::Session(..) if !rules.has(RequestsAddOneEntry) => {
            proposals.extend([(id, entry.clone()), (own, entry)]);
        }
        Proposal::Plain(_) if !rules.has(WritesAreProposedAtOnce) && id.0.is_multiple_of(HELD_EVERY) => {
            proposals.extend(replica.raft.planted.held.replace((own, entry)));
            replica.answer(id, Reply::Error("UNKNOWN the command may take effect later".into()));
        }
        _ => proposals.push((id, entry)),
    }
}

/// Each write outside of a session gets the reply that it would get if it was applied now.
pub(crate) const propose: Variants<fn(&mut Replica, Proposals)> =
    &[(AnswersWaitForCommit, |replica, proposals| {
        let preview = |(request, entry): &(RequestId, Bytes)| match Operation::decode(entry)? {
            (_, Operation::Plain(commands)) => {
                Some((*request, replica.machine().clone().apply_all(&commands)))
            }
            _ => None,
        };
        let previews: Vec<_> = proposals.iter().filter_map(preview).collect();
        replica.correct_propose(proposals);
        for (request, reply) in previews {
            if let Some(position) = replica.waiting_writes.iter().position(|&(_, waiting)| waiting == request)
            {
                replica.waiting_writes.remove(position);
                replica.answer(request, reply);
            }
        }
    })];

pub(crate) const apply_command: Variants<fn(&mut Replica, Index, &Bytes) -> Reply> =
    &[(StateDependsOnLog, |replica, index, command| {
        replica.machine.advance(replica.clock.wall_ms);
        replica.correct_apply_command(index, command)
    })];

pub(crate) const update_leader: Variants<fn(&mut Replica, Option<NodeId>)> =
    &[(LeaderHintIsCurrent, |replica, leader| replica.leader = replica.leader.or(leader))];

pub(crate) const fail_waiting_writes: Variants<fn(&mut Replica)> =
    &[(WaitingClientsAreTold, |replica| replica.waiting_writes.clear())];
