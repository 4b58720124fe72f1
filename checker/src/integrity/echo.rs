//! Servers that answer what they were sent: `echo v` → v, or a message whose `echo` is v, as in Maelstrom's workload `echo`.

use super::Object;
use super::findings::{Evidence, Findings};
use crate::anomaly::Anomaly;
use crate::history::{Datum, Operation, Outcome};
use crate::models::{ModelKind, field};
use crate::question::ShapeError;

pub(super) fn judge(object: &Object<'_>, findings: &mut Findings) -> Result<(), ShapeError> {
    let mut wrong: Vec<&Operation> = Vec::new();
    for &operation in &object.operations {
        if object.history.f(operation) != "echo" {
            return Err(object.unknown_operation(operation, ModelKind::Echo, "it has `echo`"));
        }
        if operation.outcome == Outcome::Ok && answer(object, operation) != operation.argument {
            wrong.push(operation);
        }
    }
    findings.add(Anomaly::WrongAnswer, wrong.len(), object, |describer| {
        let client = describer.client(wrong[0]);
        let [sent, received] =
            [wrong[0].argument, answer(object, wrong[0])].map(|value| describer.value(value));
        Evidence {
            operations: wrong.clone(),
            culprit: wrong[0],
            sentence: format!("{client} sent {sent} and received {received}{}", describer.when(wrong[0])),
        }
    });
    Ok(())
}

fn answer(object: &Object<'_>, operation: &Operation) -> Datum {
    field(object.history, operation.result, "echo").unwrap_or(operation.result)
}
