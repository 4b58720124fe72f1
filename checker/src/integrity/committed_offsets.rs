//! The offsets that the consumers of a log commit, as in Maelstrom's workload `kafka`.
//!
//! | operation | argument | result |
//! |---|---|---|
//! | `commit_offsets` | `{log: offset}`: the last message that the consumer has read | – |
//! | `list_committed_offsets` | `[log, …]` | `{log: offset}` |
//!
//! A new consumer starts at the listed offset. It may be old or missing: then messages are only read twice. But it must not be beyond the
//! message after the last committed one, because then messages are skipped.

use hashbrown::HashMap;

use super::Object;
use super::findings::{Evidence, Findings};
use crate::anomaly::Anomaly;
use crate::history::{Datum, Operation, Outcome};
use crate::question::ShapeError;
use crate::sorting::SharedSort;

pub(super) const COMMIT: &str = "commit_offsets";
pub(super) const LIST: &str = "list_committed_offsets";

/// A listed offset that is too high.
struct Ahead<'h> {
    list: &'h Operation,
    log: Datum,
    offset: i64,
    /// The highest commit before it.
    commit: Option<(i64, &'h Operation)>,
}

/// `sent` has the log and the offset of each known message, in order.
pub(super) fn judge(
    object: &Object<'_>,
    sent: &[(Datum, i64)],
    findings: &mut Findings,
) -> Result<(), ShapeError> {
    // A commit may take effect as soon as it is invoked, and a list sees all until it completes.
    let mut events: Vec<(u32, &Operation)> = Vec::new();
    for &operation in &object.operations {
        match (object.history.f(operation), operation.outcome) {
            (COMMIT, Outcome::Ok | Outcome::Info) => events.push((operation.invoked_at, operation)),
            (LIST, Outcome::Ok) => events.extend(operation.completed_at().map(|at| (at, operation))),
            _ => {}
        }
    }
    events.order_by_key(|&(at, _)| at);
    let mut highest: HashMap<Datum, (i64, &Operation)> = HashMap::new();
    let mut wrong = Vec::new();
    for (_, operation) in events {
        let is_commit = object.history.f(operation) == COMMIT;
        for (log, offset) in
            offsets(object, operation, if is_commit { operation.argument } else { operation.result })?
        {
            let commit = highest.get(&log).copied();
            if is_commit && commit.is_none_or(|(committed, _)| committed < offset) {
                highest.insert(log, (offset, operation));
            } else if !is_commit {
                // Offsets may have gaps, and need not begin at 0. So only a message shows that something is skipped.
                let committed = (log, commit.map_or(i64::MIN, |(committed, _)| committed));
                let next = sent.get(sent.partition_point(|&message| message <= committed));
                if next.is_some_and(|&next| next < (log, offset)) {
                    wrong.push(Ahead { list: operation, log, offset, commit });
                }
            }
        }
    }
    findings.add(Anomaly::WrongCommittedOffset, wrong.len(), object, |describer| {
        let Ahead { list, log, offset, commit } = wrong[0];
        let why = commit.map_or_else(
            || "no consumer had committed one".to_owned(),
            |(committed, _)| format!("consumers had committed only up to {committed}"),
        );
        Evidence {
            operations: commit.map(|(_, commit)| commit).into_iter().chain([list]).collect(),
            culprit: list,
            sentence: format!(
                "{} got {offset} as the committed offset of {}{}, but {why}",
                describer.client(list),
                describer.value(log),
                describer.when(list)
            ),
        }
    });
    Ok(())
}

/// The offset of each log in a value. `null` has none.
fn offsets(
    object: &Object<'_>,
    operation: &Operation,
    value: Datum,
) -> Result<Vec<(Datum, i64)>, ShapeError> {
    let values = &object.history.values;
    let pairs = if value.is_null() { Some(&[][..]) } else { values.as_map(value) };
    let pair = |&[log, offset]: &[Datum; 2]| Some((object.number_or_text(log), offset.as_integer()?));
    pairs.and_then(|pairs| pairs.as_chunks::<2>().0.iter().map(pair).collect()).ok_or_else(|| {
        let shown = values.to_json(value);
        object.error(operation, format!(r#"`{shown}` is not a map of offsets (hint: such as {{"x": 7}})"#))
    })
}
