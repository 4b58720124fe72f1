//! Session guarantees of one object: monotonic reads and read your writes (Terry et al. 1994), checked key by key.
//!
//! A version is *older* than another if its write precedes the other by session order and reads. The initial value is older than all
//! others.
//!
//! - Monotonic reads: a session never reads an older version than before, and never returns to a version after it read another one.
//! - Read your writes: a session never reads an older version than its own last write.
//!
//! Causal memory implies both. Real time does not matter: if no process observed the order of two concurrent writes, a reader may see
//! them in any order.

use hashbrown::HashMap;

use super::constraints::{Contradiction, path, topological_order};
use super::session_history::SessionHistory;
use super::vector_clocks::VectorClocks;

/// The versions that a session must not read any more.
#[derive(Default)]
struct Seen {
    /// The clock of all versions that it read, or of its own last write.
    clock: Vec<u32>,
    /// The writer of the version that it last read or wrote. This version is allowed.
    last: Option<u32>,
}

/// Checks read your writes, or monotonic reads, for each session. `sessions` must have only one key.
pub(super) fn check(sessions: &SessionHistory<'_>, is_own_write: bool) -> Result<(), Contradiction> {
    let mut clocks = VectorClocks::new(sessions, &[]);
    let mut seen_by: Vec<Seen> = (0..sessions.session_count()).map(|_| Seen::default()).collect();
    for at in topological_order(sessions, &[])? {
        clocks.enter(at);
        let seen = &mut seen_by[sessions.session_of[at as usize] as usize];
        for read in sessions.reads(at) {
            let writer = sessions.writer(read);
            if seen.is_newer(sessions, writer) {
                return Err(older_version(sessions, at, is_own_write));
            }
            if let (false, Some(writer)) = (is_own_write, writer) {
                seen.join(clocks.of_predecessor(writer));
                seen.last = Some(writer);
            }
        }
        if is_own_write && sessions.writes(at).next().is_some() {
            seen.clock.clear();
            seen.clock.extend_from_slice(clocks.current());
            let (session, count) = sessions.tick(at);
            seen.clock[session] = count;
            seen.last = Some(at);
        }
        if sessions.after(at).is_none() {
            *seen = Seen::default();
        }
        clocks.leave(at);
    }
    Ok(())
}

impl Seen {
    /// Whether the session saw a newer version than that of `writer` (`None`: the initial value).
    fn is_newer(&self, sessions: &SessionHistory<'_>, writer: Option<u32>) -> bool {
        let Some(last) = self.last else {
            return false;
        };
        writer.is_none_or(|writer| {
            let (session, count) = sessions.tick(writer);
            writer != last && self.clock[session] >= count
        })
    }

    fn join(&mut self, clock: &[u32]) {
        if self.clock.is_empty() {
            self.clock.extend_from_slice(clock);
        }
        self.clock.iter_mut().zip(clock).for_each(|(own, &other)| *own = (*own).max(other));
    }
}

/// The evidence against `reader`: the earlier operation of its session with a newer version, by the shortest path from the version that it
/// read. If the session returned to an earlier version, the last operation with another version.
fn older_version(sessions: &SessionHistory<'_>, reader: u32, is_own_write: bool) -> Contradiction {
    let read = sessions.reads(reader).next().expect("the reader has a read");
    let start = sessions.session(sessions.session_of[reader as usize] as usize).start;
    let writer = sessions.writer(read);
    let seen = |at: u32| {
        let own = || sessions.writes(at).next().map(|_| at);
        let read = || sessions.writers(at).next();
        (if is_own_write { own() } else { read() }).filter(|&seen| Some(seen) != writer)
    };
    // If several reads saw the same version, the last one is kept.
    let seen_in: HashMap<u32, u32> = (start..reader).filter_map(|at| Some((seen(at)?, at))).collect();
    let path = writer.and_then(|writer| path(sessions, writer, &|at| seen_in.contains_key(&at)));
    let newer = path.and_then(|path| seen_in.get(path.last()?).copied());
    let latest = || (start..reader).rev().find(|&at| seen(at).is_some());
    let earlier = newer.or_else(latest).expect("the session saw a newer version");
    Contradiction::OlderVersion { reader, earlier, is_own_write }
}
