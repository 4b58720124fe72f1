//! Constraints that each sequentially consistent order must satisfy.
//!
//! A read, its writer and another write to the same key imply constraints: if two of the three are ordered, the order of the third can
//! follow. New constraints imply more of them, so this is repeated. A cycle is a violation. Without a cycle, there may still be no order,
//! because the problem is NP-complete (Gibbons & Korach 1997). Then the constraints make the search shorter.

use super::constraints::{Constraint, Contradiction, Reason, topological_order};
use super::isolation::add_causal_constraints;
use super::session_history::SessionHistory;
use super::vector_clocks::{VectorClocks, Writers};
use crate::lists::Lists;

/// After this many rounds, the search starts with the constraints found so far.
const ROUNDS_MAX: usize = 50;

pub(super) fn saturate(
    sessions: &SessionHistory<'_>,
    out_of_time: &dyn Fn() -> bool,
) -> Result<Vec<Constraint>, Contradiction> {
    let mut constraints: Vec<Constraint> = Vec::new();
    let mut writers = Writers::of(sessions);
    let readers = Readers::of(sessions);
    for _ in 0..ROUNDS_MAX {
        let order = topological_order(sessions, &constraints)?;
        if out_of_time() {
            break;
        }
        let new = new_constraints(sessions, &order, &constraints, (&mut writers, &readers))?;
        if new.is_empty() {
            break;
        }
        constraints.extend(new);
    }
    Ok(constraints)
}

fn new_constraints(
    sessions: &SessionHistory<'_>,
    order: &[u32],
    constraints: &[Constraint],
    (writers, readers): (&mut Writers, &Readers),
) -> Result<Vec<Constraint>, Contradiction> {
    let mut clocks = VectorClocks::new(sessions, constraints);
    let mut new = Vec::new();
    for &at in order {
        clocks.enter(at);
        for read in sessions.reads(at) {
            add_causal_constraints(sessions, (at, read), &clocks, writers, &mut new)?;
        }
        for write in sessions.writes(at) {
            let key = write.key;
            let mut add_readers = |writer: Option<u32>| {
                for &reader in readers.last(sessions, writer, key) {
                    if reader != at && !clocks.current_follows(reader) {
                        new.push(Constraint { from: reader, to: at, reason: Reason::Unread { writer } });
                    }
                }
            };
            let mut is_first = true;
            writers.for_each_last(sessions, (key, clocks.current()), |writer| {
                is_first = false;
                add_readers(Some(writer));
            });
            if is_first {
                add_readers(None);
            }
        }
        clocks.leave(at);
    }
    Ok(new)
}

/// The last reader of each version in each session.
struct Readers {
    of_version: Lists<u32>,
    /// The initial version of each key, if it was read.
    initial: Vec<Option<u32>>,
}

impl Readers {
    fn of(sessions: &SessionHistory<'_>) -> Readers {
        let all = 0..sessions.len() as u32;
        let reads = all.flat_map(|at| sessions.reads(at).map(move |read| (read.version, at)));
        let mut pairs: Vec<(u32, u32)> = reads.collect();
        pairs.sort_unstable();
        let session = |at: u32| sessions.session_of[at as usize];
        let same =
            |one: &(u32, u32), other: &(u32, u32)| one.0 == other.0 && session(one.1) == session(other.1);
        let last = pairs.chunk_by(same).map(|chunk| chunk[chunk.len() - 1]);
        let mut initial = vec![None; sessions.keys];
        for read in (0..sessions.len() as u32).flat_map(|at| sessions.reads(at)) {
            if sessions.writer(read).is_none() {
                initial[read.key as usize] = Some(read.version);
            }
        }
        Readers { of_version: Lists::group(sessions.writer_of.len(), last), initial }
    }

    /// The readers of the write of `writer` to the key; `None`: of the initial value.
    fn last(&self, sessions: &SessionHistory<'_>, writer: Option<u32>, key: u32) -> &[u32] {
        let version = match writer {
            Some(writer) => sessions.write_to(writer, key).map(|write| write.version),
            None => self.initial[key as usize],
        };
        version.map_or(&[], |version| self.of_version.get(version))
    }
}
