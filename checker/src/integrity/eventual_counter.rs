//! Counters whose replicas agree in the end (Maelstrom's `g-counter` and `pn-counter`): `add n`, and `read` → the sum.
//!
//! A read may miss additions, so only final reads are judged: the history marks them with `final?`. They are invoked after
//! all additions, when the replicas have had time to agree. The sum contains all successful additions, no failed one, and
//! perhaps some with unknown outcomes.

use std::collections::BTreeSet;

use super::Object;
use super::findings::{Evidence, Findings};
use crate::anomaly::Anomaly;
use crate::history::{Datum, Operation, Outcome};
use crate::models::ModelKind;
use crate::question::ShapeError;
use crate::sorting::inserted;

/// More sums than this are not told apart: then every number between the least and the greatest counts as possible.
const SUMS_MAX: usize = 100_000;

pub(super) fn judge(object: &Object<'_>, findings: &mut Findings) -> Result<(), ShapeError> {
    let (mut additions, mut reads) = (Vec::new(), Vec::new());
    for &operation in &object.operations {
        match object.history.f(operation) {
            "add" if operation.outcome == Outcome::Fail => {}
            "add" => additions.push((operation, number(object, operation, operation.argument)?)),
            "read" if operation.outcome != Outcome::Ok => {}
            // A counter that does not exist yet.
            "read" if operation.result.is_null() => reads.push((operation, 0)),
            "read" => reads.push((operation, number(object, operation, operation.result)?)),
            _ => {
                let hint = "it has `add` and `read`";
                return Err(object.unknown_operation(operation, ModelKind::EventualCounter, hint));
            }
        }
    }
    reads.retain(|(read, _)| read.is_final);
    let Some(first) = reads.iter().map(|(read, _)| read.invoked_at).min() else {
        findings.leave_open(|| {
            "no final read succeeded (hint: read the counter when all replicas agree, and mark these reads with `\"final?\": true`)".to_owned()
        });
        return Ok(());
    };
    let sums = Sums::of(&additions, first);
    findings.count("final reads", reads.len());
    let wrong: Vec<_> = reads.into_iter().filter(|&(_, sum)| !sums.contain(sum)).collect();
    findings.add(Anomaly::WrongSum, wrong.len(), object, |describer| {
        let (read, _) = wrong[0];
        let (least, greatest) = (sums.least, sums.greatest);
        let possible = match least == greatest {
            true => format!("all additions together are {least}"),
            false => format!(
                "all additions together are between {least} and {greatest}, because some outcomes are unknown"
            ),
        };
        Evidence {
            operations: wrong.iter().map(|&(read, _)| read).collect(),
            culprit: read,
            sentence: format!("{} at the end, but {possible}", describer.operation(read)),
        }
    });
    Ok(())
}

fn number(object: &Object<'_>, operation: &Operation, value: Datum) -> Result<i64, ShapeError> {
    value.as_integer().ok_or_else(|| {
        let (f, value) = (object.history.f(operation), object.history.values.to_json(value));
        object.error(operation, format!("`{f}` of a counter has an integer, not `{value}`"))
    })
}

/// The sums that the counter can have in the end.
struct Sums {
    least: i64,
    greatest: i64,
    /// `None` if there are too many.
    all: Option<BTreeSet<i64>>,
}

impl Sums {
    /// `first` is the position at which the first final read was invoked.
    fn of(additions: &[(&Operation, i64)], first: u32) -> Sums {
        let mut sums = Sums { least: 0, greatest: 0, all: Some(inserted([0])) };
        for &(addition, number) in additions {
            let completed = addition.completed_at().filter(|_| addition.outcome == Outcome::Ok);
            let is_certain = completed.is_some_and(|completed| completed < first);
            sums.add(number, is_certain);
        }
        sums
    }

    fn add(&mut self, number: i64, is_certain: bool) {
        let without = |sum: i64| if is_certain { sum.saturating_add(number) } else { sum };
        self.least = self.least.saturating_add(number).min(without(self.least));
        self.greatest = self.greatest.saturating_add(number).max(without(self.greatest));
        if let Some(all) = &mut self.all {
            let mut next: BTreeSet<i64> = inserted(all.iter().map(|sum| sum.saturating_add(number)));
            if !is_certain {
                next.append(all);
            }
            self.all = Some(next).filter(|next| next.len() <= SUMS_MAX);
        }
    }

    fn contain(&self, sum: i64) -> bool {
        match &self.all {
            Some(all) => all.contains(&sum),
            None => (self.least..=self.greatest).contains(&sum),
        }
    }
}
