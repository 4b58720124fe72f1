//! The constraints of weak isolation levels on the commit order (Biswas & Enea 2019, Section 2).
//!
//! Each level defines which writes are visible to a read:
//!
//! - Read committed: those of transactions from which the reader has already read.
//! - Read atomic: those of all transactions from which the reader reads, and of earlier transactions of its session.
//! - Causal: those of all transactions that precede the reader by session order and reads.
//!
//! Read committed promises nothing about the order of one client, as on Jepsen's map, where serializability implies it. So there, each
//! transaction is a session of its own.
//!
//! If a visible transaction wrote the key, but the read returned the write of another transaction, that one committed later. The level
//! holds if and only if these constraints, session order and reads have no cycle. One constraint for each session is enough, because
//! session order implies the others (Møldrup & Pavlogiannis 2025).

use super::constraints::{Constraint, Contradiction, Reason};
use super::session_history::{Access, SessionHistory};
use super::vector_clocks::{VectorClocks, Writers};
use crate::sorting::SharedSort;

/// The constraints of read atomic, or of read committed.
pub(super) fn direct_constraints(
    sessions: &SessionHistory<'_>,
    is_atomic: bool,
) -> Result<Vec<Constraint>, Contradiction> {
    let mut constraints = Vec::new();
    // The keys of the current transaction's reads, and the transactions from which it reads, each with the first such read.
    let (mut reads, mut writers) = (Vec::<(u32, u32)>::new(), Vec::<(u32, u32)>::new());
    // The last writer of each key in the current session, with the number of the session plus one.
    let mut written = vec![(0, 0); sessions.keys];
    for at in 0..sessions.len() as u32 {
        let mut add = |visible: u32, read: Access| -> Result<(), Contradiction> {
            constraints.extend(constraint(sessions, visible, at, read)?);
            Ok(())
        };
        let numbered = || sessions.reads(at).zip(0..);
        reads.clear();
        reads.extend(numbered().map(|(read, number)| (read.key, number)));
        reads.sort_unstable();
        writers.clear();
        writers.extend(numbered().filter_map(|(read, number)| Some((sessions.writer(read)?, number))));
        writers.sort_unstable();
        writers.dedup_by_key(|(writer, _)| *writer);
        writers.order_by_number(|&(_, first)| first);
        for &(writer, first) in writers.iter().filter(|_| reads.len() > 1) {
            // For read committed, only reads after the first one from the writer count.
            let is_after = |number: u32| is_atomic || number > first;
            // Go through the writes or through the reads, whichever are fewer.
            if sessions.writes(writer).count() > reads.len() {
                for (read, _) in numbered().filter(|&(_, number)| is_after(number)) {
                    if sessions.write_to(writer, read.key).is_some() {
                        add(writer, read)?;
                    }
                }
                continue;
            }
            for write in sessions.writes(writer) {
                let start = reads.partition_point(|&(key, _)| key < write.key);
                let of_key = reads[start..].iter().take_while(|&&(key, _)| key == write.key);
                for &(_, number) in of_key.filter(|&&(_, number)| is_after(number)) {
                    add(writer, sessions.accesses(at)[number as usize])?;
                }
            }
        }
        if is_atomic {
            let session = sessions.session_of[at as usize] + 1;
            for read in sessions.reads(at) {
                let (of, writer) = written[read.key as usize];
                if of == session {
                    add(writer, read)?;
                }
            }
            sessions.writes(at).for_each(|write| written[write.key as usize] = (session, at));
        }
    }
    Ok(constraints)
}

/// The constraint that follows if the write of `visible` to the key was visible to the reader. `None` if session order implies it.
/// `Err`: the read returned the initial value.
pub(super) fn constraint(
    sessions: &SessionHistory<'_>,
    visible: u32,
    reader: u32,
    read: Access,
) -> Result<Option<Constraint>, Contradiction> {
    let Some(to) = sessions.writer(read) else {
        return Err(Contradiction::InitialValue { overwriter: visible, reader });
    };
    let session = |at: u32| sessions.session_of[at as usize];
    let is_implied = to == visible || session(to) == session(visible) && visible < to;
    let reason = Reason::Overwritten { reader };
    Ok((!is_implied).then_some(Constraint { from: visible, to, reason }))
}

/// Adds the constraints of one read: all writes that precede the current transaction of `clocks` are visible.
pub(super) fn add_causal_constraints(
    sessions: &SessionHistory<'_>,
    (reader, read): (u32, Access),
    clocks: &VectorClocks<'_, '_>,
    writers: &mut Writers,
    constraints: &mut Vec<Constraint>,
) -> Result<(), Contradiction> {
    let mut result = Ok(());
    writers.for_each_last(sessions, (read.key, clocks.current()), |visible| {
        match constraint(sessions, visible, reader, read) {
            Err(violation) => result = Err(violation),
            Ok(Some(constraint)) if !clocks.predecessor_follows(constraint.to, visible) => {
                constraints.push(constraint);
            }
            Ok(_) => {}
        }
    });
    result
}

/// The constraints of causal consistency. `order` respects session order and reads.
pub(super) fn causal_constraints(
    sessions: &SessionHistory<'_>,
    order: &[u32],
) -> Result<Vec<Constraint>, Contradiction> {
    let mut writers = Writers::of(sessions);
    let mut clocks = VectorClocks::new(sessions, &[]);
    let mut constraints = Vec::new();
    for &at in order {
        clocks.enter(at);
        for read in sessions.reads(at) {
            add_causal_constraints(sessions, (at, read), &clocks, &mut writers, &mut constraints)?;
        }
        clocks.leave(at);
    }
    Ok(constraints)
}
