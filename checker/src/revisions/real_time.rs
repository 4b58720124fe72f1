//! What the order of events in a history says about revisions and compactions.
//!
//! A member applies only committed entries. So each response, even that of a stale member, shows a revision that no later linearizable
//! request may be behind. If the responses also fit one store, this is all that linearizability demands.

use std::collections::BTreeMap;

use super::call::{Call, Method};
use super::findings::Findings;
use super::message::Message;
use crate::anomaly::Anomaly;
use crate::sorting::SharedSort;

/// A revision that a call shows, from a position among the events on.
#[derive(Clone, Copy)]
pub(super) struct Mark<'h> {
    position: u32,
    pub(super) revision: i64,
    pub(super) call: &'h Call<'h>,
}

/// The highest revision so far, over time.
pub(super) struct HighWaterMark<'h>(Vec<Mark<'h>>);

impl<'h> HighWaterMark<'h> {
    fn of(mut marks: Vec<Mark<'h>>) -> HighWaterMark<'h> {
        marks.order_by_key(|mark| mark.position);
        marks.dedup_by(|later, earlier| later.revision <= earlier.revision);
        HighWaterMark(marks)
    }

    /// The highest mark before a position.
    pub(super) fn before(&self, position: u32) -> Option<Mark<'h>> {
        self.0[..self.0.partition_point(|mark| mark.position < position)].last().copied()
    }

    /// The first mark with this revision or a higher one, if it is before a position.
    pub(super) fn reached(&self, revision: i64, position: u32) -> Option<Mark<'h>> {
        let first = self.0.get(self.0.partition_point(|mark| mark.revision < revision));
        first.copied().filter(|mark| mark.position < position)
    }
}

pub(super) struct RealTime<'h> {
    /// The revisions that clients have seen.
    pub(super) seen: HighWaterMark<'h>,
    /// The compactions that may have happened.
    pub(super) maybe_compacted: HighWaterMark<'h>,
    /// The compactions that were acknowledged.
    pub(super) compacted: HighWaterMark<'h>,
    /// The first request for each revision at which a compaction may have happened.
    pub(super) compactions: BTreeMap<i64, &'h Call<'h>>,
}

impl<'h> RealTime<'h> {
    pub(super) fn of(calls: &'h [Call<'h>]) -> RealTime<'h> {
        let (mut seen, mut requested, mut acknowledged) = (Vec::new(), Vec::new(), Vec::new());
        let mut compactions = BTreeMap::new();
        for call in calls.iter().filter(|call| call.may_have_effect()) {
            let parts = call.step.response.list("responses").into_iter();
            let revision = parts.map(Message::store_revision).fold(call.revision, i64::max);
            seen.push(Mark { position: call.end(), revision, call });
            if call.step.method == Method::Compact {
                let revision = call.step.request.number("revision");
                requested.push(Mark { position: call.start(), revision, call });
                acknowledged.push(Mark { position: call.end(), revision, call });
                compactions.entry(revision).or_insert(call);
            }
        }
        let [seen, maybe_compacted, compacted] = [seen, requested, acknowledged].map(HighWaterMark::of);
        RealTime { seen, maybe_compacted, compacted, compactions }
    }

    /// Only a call that starts before this position can have made `revision`.
    pub(super) fn deadline(&self, revision: i64) -> u32 {
        self.seen.reached(revision, u32::MAX).map_or(u32::MAX, |mark| mark.position)
    }

    pub(super) fn check(&self, call: &'h Call<'h>, findings: &mut Findings<'h>) {
        let Some(seen) = self.seen.before(call.start()) else { return };
        let is_linearizable = || call.is_kv() && call.has_succeeded() && !call.is_serializable();
        if call.revision < seen.revision + i64::from(call.has_written) && is_linearizable() {
            let (anomaly, verb) = match call.has_written {
                true => (Anomaly::RevisionWentBack, "made"),
                false => (Anomaly::StaleRead, "returned"),
            };
            let text = format!(
                "{verb} revision {}, but revision {} existed before this request",
                call.revision, seen.revision
            );
            findings.add(anomaly, call, text, &[Some(seen.call)]);
        }
        let members = call.step.response.list("members");
        if let Some(member) = members.iter().find(|member| member.number("revision") < seen.revision) {
            let (node, revision) = (member.text("node"), member.number("revision"));
            let text = format!(
                "found {node} at revision {revision} with a linearizable read, but revision {} existed before",
                seen.revision
            );
            findings.add(Anomaly::StaleRead, call, text, &[Some(seen.call)]);
        }
    }
}
