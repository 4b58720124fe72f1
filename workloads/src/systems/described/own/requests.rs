//! What the clients of all protocols have in common for an own operation: its placeholders, and what its result means.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::Value;
use tokio::time::Instant;

use super::generator::of_key;
use super::{OwnModel, OwnWorkload, rules};
use crate::operation::{Completion, Operation};
use crate::systems::described::file::expression::{Variables, shown};
use crate::systems::outcome::declined;
use crate::systems::{Boxed, Client};

/// In the built-in models, the completion of these operations repeats their argument.
const WITHOUT_RESULT: [&str; 9] =
    ["write", "cas", "put", "append", "enqueue", "push", "remove", "release", "transfer"];

/// Replaces the placeholders of an operation, and gives all others to `other`. It takes one pass, so that a value from the server is
/// never read as a placeholder.
pub(in crate::systems::described) fn fill(
    text: &str,
    operation: &Operation,
    other: impl Fn(&str) -> String,
) -> String {
    let mut parts = text.split('{');
    let mut filled = parts.next().unwrap_or_default().to_owned();
    let is_name = |name: &str| name.chars().all(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    for part in parts {
        match part.split_once('}').filter(|(name, _)| is_name(name)) {
            Some((name, rest)) => {
                let found = match name.strip_suffix("-base64") {
                    Some(name) => part_of(operation, name).map(|text| BASE64_STANDARD.encode(text)),
                    None => part_of(operation, name),
                };
                filled.extend([&found.unwrap_or_else(|| other(&format!("{{{name}}}"))), rest]);
            }
            None => filled.extend(["{", part]),
        }
    }
    filled
}

fn part_of(operation: &Operation, name: &str) -> Option<String> {
    let value = &operation.value;
    match name {
        "key" => operation.key.clone(),
        "value" => Some(shown(value)),
        "old" if value.is_array() => value.get(0).map(shown),
        "new" if value.is_array() => value.get(1).map(shown),
        name => match name.strip_prefix("value-").and_then(|place| place.parse::<usize>().ok()) {
            Some(place) => value.get(place).map(shown),
            None => value.get(name).map(shown),
        },
    }
}

/// The client of an own workload. `client` carries the requests.
pub(super) struct OwnClient {
    pub(super) client: Box<dyn Client>,
    /// These carry the operations that name a kind of nodes.
    pub(super) of_kinds: BTreeMap<String, Box<dyn Client>>,
    pub(super) workload: OwnWorkload,
}

impl OwnWorkload {
    /// Whether a built-in model judges this operation by its argument alone. Then a result can only say that it had no effect.
    pub(in crate::systems::described) fn ignores_result(&self, operation: &Operation) -> bool {
        matches!(self.own_model(), Some(OwnModel::BuiltIn(_))) && WITHOUT_RESULT.contains(&&*operation.f)
    }

    /// The outcome of an operation that the server has answered with `result`.
    fn completion(&self, operation: &Operation, result: Value) -> Completion {
        let is_declined = match &self.action(operation).declined {
            None => Ok(self.ignores_result(operation) && result == false),
            Some(condition) => {
                let own = [("value".into(), operation.value.clone()), ("result".into(), result.clone())];
                condition.truth(&Variables::new(of_key(&operation.steps[0].key).into_iter().chain(own)))
            }
        };
        match is_declined {
            Ok(true) => declined(&format!("the result is {result}")),
            Ok(false) if self.ignores_result(operation) => Completion::Ok(operation.value.clone()),
            Ok(false) => Completion::Ok(result),
            Err(error) => {
                let error = format!("{error}; the result was {}", rules::shown(&result));
                self.note_mistake(&operation.f, "declined", &error);
                Completion::Info(error.into())
            }
        }
    }
}

impl Client for OwnClient {
    fn node(&self) -> usize {
        self.client.node()
    }

    fn node_for(&self, operation: &Operation) -> usize {
        self.workload.action(operation).kind.as_ref().map_or(&self.client, |kind| &self.of_kinds[kind]).node()
    }

    fn allow_backoff(&mut self) {
        self.of_kinds.values_mut().chain([&mut self.client]).for_each(|client| client.allow_backoff());
    }

    fn invoke<'a>(
        &'a mut self,
        operation: &'a Operation,
        deadline: Instant,
    ) -> Boxed<'a, (Completion, usize)> {
        Box::pin(async move {
            if self.workload.plan.mistake.get().is_some() {
                // Without this wait, the client would fill the history until the run has ended.
                tokio::time::sleep_until(deadline).await;
                return (
                    Completion::Fail("not sent, because the workload has a mistake".into()),
                    self.node_for(operation),
                );
            }
            let of_kind =
                self.workload.action(operation).kind.as_ref().and_then(|kind| self.of_kinds.get_mut(kind));
            match of_kind.unwrap_or(&mut self.client).invoke(operation, deadline).await {
                (Completion::Ok(result), node) => (self.workload.completion(operation, result), node),
                other => other,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operation::Access;

    #[test]
    fn placeholders_name_the_parts_of_a_value_and_are_replaced_once() {
        for (value, text, expected) in [
            (json!([5, "x"]), "{key} {value} {value-0} {new} {value-2}", r#"k1 [5,"x"] 5 x {value-2}"#),
            (json!({"token": "{key}", "old": 3}), r#"{"a":{old},"b":"{token}"}"#, r#"{"a":3,"b":"{key}"}"#),
            (json!({"n": 6}), "{key-base64} {n-base64} {other}", "azE= Ng== {other}"),
        ] {
            assert_eq!(fill(text, &Operation::of("f", "k1", value, Access::Read), str::to_owned), expected);
        }
    }
}
