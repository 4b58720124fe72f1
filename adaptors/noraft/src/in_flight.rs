//! The entries that are on their way to each peer. The library does not track them, and lets its caller leave them out.

use std::collections::BTreeMap;

use rafture_adaptor::Micros;

use crate::settings::HEARTBEAT;
use crate::version::library::{LogEntries, LogPosition, Message, NodeId};
use crate::version::strip_prefix;

/// What was sent within one heartbeat interval.
#[derive(Default)]
pub struct InFlight {
    /// For each peer, the predecessor and the end of its latest entries.
    sent: BTreeMap<NodeId, (LogPosition, LogPosition)>,
    expires_at: Micros,
}

impl InFlight {
    /// These entries are sent.
    pub fn note(&mut self, to: NodeId, entries: &LogEntries) {
        if !entries.is_empty() {
            let continued = self.sent.get(&to).filter(|(_, end)| *end == entries.prev_position());
            let before = continued.map_or(entries.prev_position(), |&(before, _)| before);
            self.sent.insert(to, (before, entries.last_position()));
        }
    }

    /// Removes what is in flight from the beginning of an append. Returns whether the rest is worth sending.
    pub fn shorten(&self, to: NodeId, message: &mut Message) -> bool {
        let (Message::AppendEntriesCall { entries, .. }, Some(&(before, end))) =
            (&*message, self.sent.get(&to))
        else {
            return true;
        };
        let first = entries.prev_position().index;
        if entries.is_empty() || first < before.index || !entries.contains(end) {
            return true;
        }
        // After a loss, an emptied append and its reply would follow each other without a pause.
        let has_more = end != entries.last_position();
        strip_prefix(message, (end.index.get() - first.get()) as usize);
        has_more
    }

    /// Entries may be lost, so after a while they are sent again.
    pub fn expire(&mut self, now: Micros) {
        if self.expires_at <= now {
            self.sent.clear();
            self.expires_at = now + HEARTBEAT;
        }
    }
}
