//! Planted changes of the replica that need more than a condition.

use bytes::Bytes;

use super::{OWN_REQUEST, Replica};
use crate::machine::Proposal;
use crate::raft::RequestId;
use crate::resp::Reply;
use crate::rules::Rule;

/// If writes are held back, it is one in so many requests.
const HELD_EVERY: u64 = 101;

impl Replica {
    /// Adds the entry for a write to `proposals`. Without a planted change, only the last case occurs.
    pub(super) fn add_proposal(
        &mut self,
        id: RequestId,
        proposal: Proposal,
        proposals: &mut Vec<(RequestId, Bytes)>,
    ) {
        let (own, wall_ms) = (RequestId(OWN_REQUEST.0 | id.0), self.clock.wall_ms);
        match proposal {
            Proposal::Session(_, _, requests) if !self.rules.has(Rule::RepeatsApplyOnce) => {
                proposals.push((id, Proposal::Plain(requests).encode(wall_ms)));
            }
            Proposal::Session(..) if !self.rules.has(Rule::RequestsAddOneEntry) => {
                proposals.extend([id, own].map(|id| (id, proposal.encode(wall_ms))));
            }
            Proposal::Plain(_)
                if !self.rules.has(Rule::WritesAreProposedAtOnce) && id.0.is_multiple_of(HELD_EVERY) =>
            {
                proposals.extend(self.held.replace((own, proposal.encode(wall_ms))));
                self.answer(id, Reply::Error("UNKNOWN the command may take effect later".into()));
            }
            _ => proposals.push((id, proposal.encode(wall_ms))),
        }
    }

    /// Early replies for the planted bug `ack-early`. Without it there are none: replies wait for the commit.
    pub(super) fn preview(&self, proposals: &[(RequestId, Bytes)]) -> Vec<(RequestId, Option<Reply>)> {
        if self.rules.has(Rule::AnswersWaitForCommit) {
            return Vec::new();
        }
        proposals.iter().map(|(request, entry)| (*request, self.machine.preview(entry))).collect()
    }

    pub(super) fn answer_early(&mut self, previews: Vec<(RequestId, Option<Reply>)>) {
        for (request, reply) in previews {
            if let Some(reply) = reply
                && let Some(position) =
                    self.waiting_writes.iter().position(|&(_, waiting)| waiting == request)
            {
                self.waiting_writes.remove(position);
                self.answer(request, reply);
            }
        }
    }
}
