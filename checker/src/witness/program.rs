//! Verifies a witness against a model that is a program.

use std::collections::BTreeSet;

use super::verify_positions;
use crate::history::{History, Outcome};
use crate::models::{Partition, ProgramModel};

/// Verifies `orders`, one for each independent object, as indices into the history. Returns the rule that they violate, if any.
///
/// # Errors
/// The program did not answer, or its answer makes no sense.
pub fn verify_program(
    history: &History,
    model: &mut ProgramModel,
    orders: &[Vec<u32>],
) -> Result<Option<String>, String> {
    if let Err(rule) = verify_positions(history, orders, &|operation| operation.outcome == Outcome::Ok) {
        return Ok(Some(rule));
    }
    model.begin()?;
    let mut objects = BTreeSet::new();
    for order in orders {
        let (mut state, mut object) = (0, None);
        for &place in order {
            let operation = &history.operations[place as usize];
            let wrong = |why: &str| Ok(Some(format!("operation {place} ({}) {why}", history.f(operation))));
            let call = model.call(history, operation);
            let own = match model.partition() {
                Some(Partition::Key) => history.values.to_json(operation.key).to_string(),
                Some(Partition::Ask) => model.partition_of(call)?,
                None => String::new(),
            };
            if object.is_none() && !objects.insert(own.clone())
                || *object.get_or_insert_with(|| own.clone()) != own
            {
                return wrong("belongs to the object of another order");
            }
            // An operation with unknown outcome may also have changed nothing.
            let next: Vec<u32> = model
                .step(state, call)?
                .into_iter()
                .chain((operation.outcome == Outcome::Info).then_some(state))
                .collect();
            match model.union(&next) {
                Some(next) => state = next,
                None => return wrong("cannot have its result at this position"),
            }
        }
    }
    model.end().map(|()| None)
}
