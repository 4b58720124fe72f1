//! Generators of ids: `generate` → an id that no other `generate` returned.

use super::Object;
use super::findings::{Evidence, Findings};
use crate::anomaly::Anomaly;
use crate::history::{Datum, Operation, Outcome};
use crate::models::ModelKind;
use crate::question::ShapeError;
use crate::sorting::SharedSort;

pub(super) fn judge(object: &Object<'_>, findings: &mut Findings) -> Result<(), ShapeError> {
    let mut generated: Vec<(Datum, &Operation)> = Vec::new();
    for &operation in &object.operations {
        if object.history.f(operation) != "generate" {
            return Err(object.unknown_operation(operation, ModelKind::UniqueIds, "it has `generate`"));
        }
        if operation.outcome != Outcome::Ok {
            continue;
        }
        if operation.result.is_null() {
            return Err(object.error(operation, "`generate` returns an id, not `null`".to_owned()));
        }
        generated.push((operation.result, operation));
    }
    findings.count("generated", generated.len());
    // The sort is stable, so the operations of an id stay in order of invocation.
    generated.order_by_key(|&(id, _)| id);
    let same: Vec<&[(Datum, &Operation)]> =
        generated.chunk_by(|one, other| one.0 == other.0).filter(|same| same.len() > 1).collect();
    findings.add(Anomaly::DuplicatedId, same.len(), object, |describer| {
        let ids: Vec<Datum> = same.iter().map(|same| same[0].0).collect();
        let [(_, first), (_, second), ..] = same[0] else { unreachable!("the id was generated twice") };
        let [first, second] = [first, second].map(|operation| describer.operation(operation));
        let ids = object.listed(&ids);
        let verb = if same.len() == 1 { "was" } else { "were" };
        Evidence {
            operations: same.iter().flat_map(|same| same.iter().map(|&(_, operation)| operation)).collect(),
            culprit: same[0][1].1,
            sentence: format!("{ids} {verb} generated more than once: {first}, and {second}"),
        }
    });
    Ok(())
}
