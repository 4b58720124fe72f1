//! Sessions of clients: each write takes effect once, and a repeat gets the same reply (dissertation, 6.3).
//!
//! Replicas with the same mistake agree with each other. A history shows the mistake only if a client repeats a write at the wrong moment.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{Check, ensure, limit};
use crate::machine::{Machine, Operation};
use crate::raft::NodeId;
use crate::resp::Reply;

/// The sessions that were opened since the state machine was last replaced.
#[derive(Debug, Default)]
pub(super) struct Sessions {
    known: BTreeMap<u64, Session>,
}

#[derive(Debug)]
struct Session {
    /// The serial number of its latest write, and the reply.
    latest: (u64, Reply),
    timeout_ms: u64,
    /// When it expires, by the time in the log; `None` if it has ended.
    expires_ms: Option<u64>,
}

impl Sessions {
    /// Checks an entry that was just applied to `machine`. `has_changed`: whether it has changed a key.
    pub(super) fn applied(
        &mut self,
        me: NodeId,
        entry: &Bytes,
        reply: &Reply,
        machine: &Machine,
        has_changed: bool,
    ) -> Check {
        let Some((_, operation)) = Operation::decode(entry) else { return Ok(()) };
        let now_ms = machine.time_ms();
        match (operation, reply) {
            (Operation::Open(timeout_ms), &Reply::Integer(id)) => {
                let expires_ms = Some(now_ms.saturating_add(timeout_ms));
                let earlier = self
                    .known
                    .insert(id.cast_unsigned(), Session { latest: (0, Reply::Null), timeout_ms, expires_ms });
                limit(&mut self.known);
                ensure(earlier.is_none(), || format!("{me} gives two sessions the id {id}"))
            }
            (Operation::Close(id), _) => {
                self.known.entry(id).and_modify(|session| session.expires_ms = None);
                Ok(())
            }
            (Operation::Session(id, serial, _), _) => {
                let Some(session) = self.known.get_mut(&id) else { return Ok(()) };
                let checked = session.write(serial, reply, now_ms, has_changed);
                checked.map_err(|mistake| format!("{me} {mistake}: write {serial} of session {id}"))
            }
            _ => Ok(()),
        }
    }
}

impl Session {
    fn write(
        &mut self,
        serial: u64,
        reply: &Reply,
        now_ms: u64,
        has_changed: bool,
    ) -> Result<(), &'static str> {
        let is_error = |code: &str| matches!(reply, Reply::Error(text) if text.starts_with(code));
        let expires_ms = self.expires_ms.take();
        if is_error("NOSESSION") {
            return match expires_ms {
                Some(expires_ms) if now_ms < expires_ms => {
                    Err("refuses a write in a session that has not expired")
                }
                _ if has_changed => Err("applies a write that it refuses"),
                _ => Ok(()),
            };
        }
        // A session that begins again has forgotten which writes it has applied.
        expires_ms.ok_or("accepts a write in a session that has ended")?;
        self.expires_ms = Some(now_ms.saturating_add(self.timeout_ms));
        let (latest, first_reply) = &self.latest;
        match serial {
            _ if serial > *latest && is_error("STALE") => Err("refuses a new write as an old one"),
            _ if serial > *latest => {
                self.latest = (serial, reply.clone());
                Ok(())
            }
            _ if has_changed => Err("applies a repeated write again"),
            _ if serial == *latest && reply != first_reply => {
                Err("gives a repeated write another reply than before")
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_broken_promise_of_a_session_is_found() {
        let (first, other) = (Reply::Integer(1), Reply::Integer(2));
        let (gone, stale) = (Reply::Error("NOSESSION".into()), Reply::Error("STALE".into()));
        for (serial, reply, now_ms, has_changed, expected) in [
            (5, &first, 50, false, None),
            (4, &stale, 50, false, None),
            (6, &other, 50, true, None),
            (6, &gone, 100, false, None),
            (5, &other, 50, false, Some("gives a repeated write another reply than before")),
            (4, &other, 50, true, Some("applies a repeated write again")),
            (6, &stale, 50, false, Some("refuses a new write as an old one")),
            (6, &gone, 50, false, Some("refuses a write in a session that has not expired")),
            (6, &gone, 200, true, Some("applies a write that it refuses")),
        ] {
            let mut session = Session { latest: (5, first.clone()), timeout_ms: 100, expires_ms: Some(100) };
            assert_eq!(session.write(serial, reply, now_ms, has_changed).err(), expected);
            assert_eq!(session.write(9, &other, now_ms, true).is_err(), *reply == gone, "it has ended");
        }
    }
}
