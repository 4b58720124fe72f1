//! `[http.NAME]` and `[grpc.NAME]`: the request for one kind of operation, and what its responses mean.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;

use super::expression::OfResponse;
use super::probe::Probe;
use super::values::{Element, Texts};
use crate::operation::{Access, Operation, Step};

/// By the name of the operation.
pub(crate) type Requests = BTreeMap<String, Request>;

/// One kind of request, and what its responses mean.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Request {
    #[serde(default = "get")]
    pub(crate) method: String,
    /// For gRPC, the name of the method.
    #[serde(alias = "call")]
    pub(crate) path: String,
    #[serde(default)]
    pub(crate) body: String,
    #[serde(default)]
    pub(crate) headers: Texts,
    /// JSON pointer to the result. Without it, the whole body is the result.
    pub(crate) result: Option<String>,
    /// The result, if a pointer cannot name it.
    pub(crate) value: Option<OfResponse>,
    /// The version of the value that was read, for `{version}` in a compare-and-set.
    pub(crate) version: Option<OfResponse>,
    /// The name or an address of the node that a refusal names as the leader.
    pub(crate) leader: Option<OfResponse>,
    /// The path of the same read from the copy of one node.
    #[serde(alias = "local-call")]
    pub(crate) local_path: Option<String>,
    /// The body of that read.
    pub(crate) local_body: Option<String>,
    /// What the node is asked first. It must not change the keys of the workload.
    pub(crate) before: Option<Probe>,
    /// How a text in the result holds a value.
    pub(crate) decode: Option<Decode>,
    /// The key does not exist.
    #[serde(default)]
    pub(crate) missing: Vec<Sign>,
    /// The same is meant by a success that does not have the `result`.
    #[serde(default)]
    pub(crate) missing_without_result: bool,
    /// The operation took effect.
    #[serde(default)]
    pub(crate) success: Vec<Sign>,
    /// The operation had no effect, because its condition does not hold: the key has another value, or the lock is held.
    #[serde(default)]
    pub(crate) mismatch: Vec<Sign>,
    /// The operation certainly had no effect.
    #[serde(default)]
    pub(crate) fail: Vec<Sign>,
    /// The same, and another node may carry it out.
    #[serde(default)]
    pub(crate) refused: Vec<Sign>,
    /// It is an error that leaves the outcome open, whatever its status code.
    #[serde(default)]
    pub(crate) unknown: Vec<Sign>,
}

/// What a response is recognized by.
#[derive(Debug, PartialEq, Deserialize)]
#[serde(try_from = "Element<Condition>")]
pub(crate) enum Sign {
    Status(u16),
    Text(String),
    If(OfResponse),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Condition {
    #[serde(rename = "if")]
    condition: OfResponse,
}

impl TryFrom<Element<Condition>> for Sign {
    type Error = &'static str;

    fn try_from(element: Element<Condition>) -> Result<Sign, &'static str> {
        match element {
            Element::Number(code) => {
                code.try_into().map(Sign::Status).map_err(|_| "expected a status code, or a text in the body")
            }
            Element::Text(text) => Ok(Sign::Text(text)),
            Element::Table(Condition { condition }) => Ok(Sign::If(condition)),
        }
    }
}

impl fmt::Display for Sign {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Sign::Status(code) => code.fmt(out),
            Sign::Text(text) => text.fmt(out),
            Sign::If(condition) => fmt::Display::fmt(&**condition, out),
        }
    }
}

/// How a text holds a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Decode {
    /// `"1006"`
    Text,
    /// `"MTAwNg=="`
    Base64,
}

impl Request {
    /// Whether it can also read the copy of one node.
    pub(crate) fn has_local_form(&self) -> bool {
        self.local_path.is_some() || self.local_body.is_some()
    }

    /// All that it lists as errors.
    pub(crate) fn errors(&self) -> impl Iterator<Item = &Sign> {
        [&self.refused, &self.mismatch, &self.fail, &self.unknown].into_iter().flatten()
    }

    /// Whether the request has this placeholder.
    pub(crate) fn mentions(&self, placeholder: &str) -> bool {
        [&self.path, &self.body]
            .into_iter()
            .chain(self.headers.values())
            .any(|text| text.contains(placeholder) || text.contains(&placeholder.replace('}', "-base64}")))
    }
}

/// Whether the operation consists of micro-operations, such as `[["r", "k1", null]]`, and its response repeats them.
pub(crate) fn is_transaction(operation: &Operation) -> bool {
    operation.value[0].is_array() && !["send", "poll"].contains(&&*operation.f)
}

/// Whether the history needs something from the response.
pub(crate) fn has_result(operation: &Operation) -> bool {
    let returns = |step: &Step| matches!(step.access, Access::Pop | Access::Acquire(_));
    operation.is_read()
        || is_transaction(operation)
        || ["generate", "send"].contains(&&*operation.f)
        || operation.steps.iter().any(returns)
}

fn get() -> String {
    "GET".into()
}
