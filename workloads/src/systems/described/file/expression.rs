//! Expressions in a description. Their language is that of Jinja, as the crate `minijinja` has it, with a few more filters.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use minijinja::value::ValueKind;
use minijinja::{Environment, Error, ErrorKind, UndefinedBehavior, Value};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use regex::Regex;
use serde::Deserialize;
use serde_json::Value as Json;

use crate::node_commands;
use crate::systems::NodeLayout;

/// The variables of an expression about a response.
const OF_RESPONSE: [&str; 9] =
    ["answer", "text", "code", "name", "number", "client", "peer", "headers", "key"];
/// The function that replaces the placeholders in a string of an expression.
const FILLED: &str = "filled";

static LANGUAGE: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut language = Environment::new();
    // A field that a response does not have must not pass for 0, for `false` or for an empty text.
    language.set_undefined_behavior(UndefinedBehavior::Strict);
    // With the built-in tests, `is not none` would hold for such a field.
    for (name, expected) in
        [("none", Value::from(())), ("true", Value::from(true)), ("false", Value::from(false))]
    {
        language.add_test(name, move |value: &Value| match value.is_undefined() {
            true => Err(Error::from(ErrorKind::UndefinedError)),
            false => Ok(value.kind() == expected.kind() && *value == expected),
        });
    }
    language.add_filter("from_base64", from_base64);
    language.add_filter("from_json", |text: &str| to_value(&node_commands::value(text.as_bytes())));
    language.add_filter("find_all", find_all);
    language.add_function(FILLED, |text: String| text);
    language
});

/// An expression with any variables.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Expression {
    source: String,
    compiled: Arc<minijinja::Expression<'static, 'static>>,
}

/// An expression about a response.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct OfResponse(Expression);

/// The values of variables.
pub(crate) struct Variables(Value);

/// Replaces the placeholders in a string.
pub(crate) type Fill = Arc<dyn Fn(&str) -> String + Send + Sync>;

/// What only some responses come with.
#[derive(Default)]
pub(crate) struct Context<'a> {
    pub(crate) headers: Option<&'a http::HeaderMap>,
    /// The key of the operation.
    pub(crate) key: Option<&'a str>,
    /// The placeholders of the request.
    pub(crate) fill: Option<Fill>,
}

impl Variables {
    pub(crate) fn new(values: impl IntoIterator<Item = (String, Json)>) -> Variables {
        Variables(Value::from_pairs(values.into_iter().map(|(name, value)| (name, to_value(&value)))))
    }

    /// The same with the functions `random` and `choice`. The seed decides what they return.
    pub(crate) fn with_chance(values: impl IntoIterator<Item = (String, Json)>, seed: u64) -> Variables {
        let seed = Arc::new(AtomicU64::new(seed));
        let below = move |count: u64| match count {
            0 => Err(Error::new(ErrorKind::InvalidOperation, "there is nothing to choose from")),
            _ => Ok(ChaCha8Rng::seed_from_u64(seed.fetch_add(1, Relaxed)).random_range(0..count)),
        };
        let random = Value::from_function(below.clone());
        let choice = move |items: Vec<Value>| below(items.len() as u64).map(|at| items[at as usize].clone());
        let functions = [("random".to_owned(), random), ("choice".to_owned(), Value::from_function(choice))];
        let values = values.into_iter().map(|(name, value)| (name, to_value(&value)));
        Variables(Value::from_pairs(values.chain(functions)))
    }

    /// The same with a function that counts nodes. It has one or two arguments.
    pub(crate) fn with_counter(
        self,
        name: &str,
        count: impl Fn(Json, Option<Json>) -> Result<usize, String> + Send + Sync + 'static,
    ) -> Variables {
        let function = move |first: Value, second: Option<Value>| {
            let defined = |value: &Value| to_json(value).ok_or(Error::from(ErrorKind::UndefinedError));
            let counted = count(defined(&first)?, second.as_ref().map(defined).transpose()?);
            counted.map(Value::from).map_err(|error| Error::new(ErrorKind::InvalidOperation, error))
        };
        self.with(name, Value::from_function(function))
    }

    fn with(&self, name: &str, value: Value) -> Variables {
        let others = self.0.try_iter().into_iter().flatten().filter(|other| other.as_str() != Some(name));
        let others = others.map(|other| (other.clone(), self.0.get_item(&other).unwrap_or_default()));
        Variables(Value::from_pairs(others.chain([(name.into(), value)])))
    }

    /// These fields of `answer`, as [`Expression::fields_of`] gives them.
    pub(crate) fn answer(&self, fields: &[Option<String>]) -> Json {
        let whole = || self.0.get_attr("answer").unwrap_or_default();
        let field = |name: &String| Some((name.clone(), to_json(&whole().get_attr(name).ok()?)?));
        match fields {
            [] => Json::Null,
            _ if fields.contains(&None) => to_json(&whole()).unwrap_or_default(),
            _ => Json::Object(fields.iter().flatten().filter_map(field).collect()),
        }
    }

    /// Those for a response of `node`. `answer` is its content, and `code` is its status or exit code.
    pub(crate) fn of_response(
        answer: &Json,
        text: &str,
        code: i64,
        node: &NodeLayout,
        context: Context<'_>,
    ) -> Variables {
        let headers =
            context.headers.into_iter().flatten().map(|(name, value)| {
                (name.as_str(), Value::from(&*String::from_utf8_lossy(value.as_bytes())))
            });
        let fill = context.fill.map(|fill| (FILLED, Value::from_function(move |text: String| fill(&text))));
        let values: [Value; OF_RESPONSE.len()] = [
            to_value(answer),
            text.into(),
            code.into(),
            node.name.as_str().into(),
            node.name.trim_start_matches('n').parse::<u64>().ok().into(),
            node.client.to_string().into(),
            node.peer.to_string().into(),
            Value::from_pairs(headers),
            context.key.map_or(Value::UNDEFINED, Value::from),
        ];
        Variables(Value::from_pairs(OF_RESPONSE.into_iter().zip(values).chain(fill)))
    }
}

impl Expression {
    /// Its value. It is an error if that is a field which does not exist.
    pub(crate) fn value(&self, variables: &Variables) -> Result<Json, String> {
        let value = self.compiled.eval(variables.0.clone());
        let value = value.map_err(|error| format!("`{self}` has no value: {}", reason(&error)))?;
        to_json(&value).ok_or_else(|| format!("`{self}` has no value: there is no such field"))
    }

    /// For the first entries of its map or list: the name in the map, and the same variables with that entry as `answer`.
    pub(crate) fn entries(
        &self,
        variables: &Variables,
        most: usize,
    ) -> Result<Vec<(Option<String>, Variables)>, String> {
        let all = self.compiled.eval(variables.0.clone());
        let all = all.map_err(|error| format!("`{self}` has no value: {}", reason(&error)))?;
        let items = Vec::from_iter(all.try_iter().into_iter().flatten().take(most));
        let entry = |item: Value| match all.kind() {
            ValueKind::Map => {
                (Some(item.to_string()), variables.with("answer", all.get_item(&item).unwrap_or_default()))
            }
            _ => (None, variables.with("answer", item)),
        };
        match all.kind() {
            _ if all.is_undefined() => Err(format!("`{self}` has no value: there is no such field")),
            // Go writes an empty list or map as `null`.
            ValueKind::None => Ok(Vec::new()),
            ValueKind::Map | ValueKind::Seq | ValueKind::Iterable => {
                Ok(items.into_iter().map(entry).collect())
            }
            other => Err(format!("`{self}` is a {other}, and not a map or a list of statuses")),
        }
    }

    /// The fields of a variable that it names, as in `answer.state`. `None` stands for any other use of the variable.
    pub(crate) fn fields_of(&self, variable: &str) -> Vec<Option<String>> {
        let paths = self.compiled.undeclared_variables(true);
        let fields = paths.iter().filter_map(|path| {
            let mut parts = path.split('.');
            (parts.next() == Some(variable)).then(|| parts.next().map(str::to_owned))
        });
        BTreeSet::from_iter(fields).into_iter().collect()
    }

    /// Whether it is true. An expression without a value is not.
    pub(crate) fn holds(&self, variables: &Variables) -> bool {
        self.compiled.eval(variables.0.clone()).is_ok_and(|value| value.is_true())
    }

    /// The same, but an expression without a value is an error.
    pub(crate) fn truth(&self, variables: &Variables) -> Result<bool, String> {
        self.value(variables).map(|value| to_value(&value).is_true())
    }

    /// Whether it has no value because a field does not exist.
    pub(crate) fn lacks_field(&self, variables: &Variables) -> bool {
        let value = self.compiled.eval(variables.0.clone());
        value.map_or_else(|error| error.kind() == ErrorKind::UndefinedError, |value| value.is_undefined())
    }

    /// The names of its variables.
    pub(crate) fn variables(&self) -> BTreeSet<String> {
        let is_own = |name: &String| LANGUAGE.globals().all(|(global, _)| global != name);
        self.compiled.undeclared_variables(false).into_iter().filter(is_own).collect()
    }

    /// An error if it has a variable that is not `known`.
    pub(crate) fn check_variables(&self, known: &[&str]) -> Result<(), String> {
        self.variables().iter().find(|name| !known.contains(&name.as_str())).map_or(Ok(()), |name| {
            Err(format!("`{self}` has the unknown variable `{name}` (hint: one of {})", known.join(", ")))
        })
    }

    /// An error if it has a filter that does not exist. The language would notice that only when it gets there.
    fn check_filters(&self) -> Result<(), String> {
        static FILTER: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(r#"'[^']*'|"[^"]*"|\|\s*(\w+)"#).expect("a pattern"));
        let mut names = FILTER.captures_iter(&self.source).filter_map(|found| found.get(1));
        let is_unknown = |name: &str| {
            let test = LANGUAGE.compile_expression_owned(format!("'{name}' is filter"));
            !test.and_then(|test| test.eval(())).is_ok_and(|answer| answer.is_true())
        };
        names.find(|name| is_unknown(name.as_str())).map_or(Ok(()), |name| {
            Err(format!(
                "`{self}` has the unknown filter `{}` (hint: see docs/descriptions.md)",
                name.as_str()
            ))
        })
    }
}

impl TryFrom<String> for Expression {
    type Error = String;

    fn try_from(source: String) -> Result<Expression, String> {
        Expression::compile(source.clone(), source)
    }
}

impl Expression {
    /// Messages show `source`.
    fn compile(code: String, source: String) -> Result<Expression, String> {
        let compiled = LANGUAGE.compile_expression_owned(code).map_err(|error| {
            format!(
                "`{source}` is no expression: {} (hint: as in Jinja, `answer.state == 'up'`)",
                reason(&error)
            )
        })?;
        let expression = Expression { source, compiled: Arc::new(compiled) };
        expression.check_filters().map(|()| expression)
    }
}

impl TryFrom<String> for OfResponse {
    type Error = String;

    fn try_from(source: String) -> Result<OfResponse, String> {
        let expression = Expression::compile(with_placeholders(&source), source)?;
        expression.check_variables(&OF_RESPONSE).map(|()| OfResponse(expression))
    }
}

/// Turns placeholders into calls of [`FILLED`]. So their values stay data, whatever quotes they have.
fn with_placeholders(source: &str) -> String {
    static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"'(\\.|[^'\\])*'|"(\\.|[^"\\])*"|\{[a-zA-Z][a-zA-Z0-9_-]*\}"#).expect("a pattern")
    });
    let call = |found: &regex::Captures<'_>| match &found[0] {
        bare if bare.starts_with('{') => format!("({FILLED}('{bare}') | from_json)"),
        string if string.contains('{') => format!("{FILLED}({string})"),
        string => string.to_owned(),
    };
    if source.contains('{') { TOKEN.replace_all(source, call).into_owned() } else { source.to_owned() }
}

impl std::ops::Deref for OfResponse {
    type Target = Expression;

    fn deref(&self) -> &Expression {
        &self.0
    }
}

impl PartialEq for OfResponse {
    fn eq(&self, other: &OfResponse) -> bool {
        self.source == other.source
    }
}

impl fmt::Display for Expression {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.source.fmt(out)
    }
}

/// A regular expression.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Pattern(pub(crate) Regex);

impl TryFrom<String> for Pattern {
    type Error = String;

    fn try_from(source: String) -> Result<Pattern, String> {
        Regex::new(&source).map(Pattern).map_err(|error| {
            let error = error.to_string();
            format!("`{source}` is no regular expression: {}", error.lines().last().unwrap_or_default())
        })
    }
}

/// The content of a response: JSON, or else the fields of its lines `name: value` and `name=value`.
pub(crate) fn content(text: &str) -> Json {
    serde_json::from_str(text).unwrap_or_else(|_| {
        let fields = text.lines().filter_map(|line| line.split_once([':', '=']));
        fields.map(|(name, value)| (name.trim(), number_or_text(value.trim()))).collect()
    })
}

/// A text that only looks like a number, such as the hash `007`, stays a text.
pub(crate) fn number_or_text(text: &str) -> Json {
    text.parse::<u64>()
        .ok()
        .filter(|number| number.to_string() == text)
        .map_or_else(|| text.into(), Json::from)
}

/// A text without its quotes, or any other value as JSON.
pub(crate) fn shown(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn reason(error: &Error) -> String {
    error.detail().map_or_else(|| error.kind().to_string(), str::to_owned)
}

fn from_base64(text: &str) -> Result<String, Error> {
    let bytes = BASE64_STANDARD.decode(text);
    let bytes = bytes.map_err(|_| Error::new(ErrorKind::InvalidOperation, "the text is not base64"))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// All matches of a pattern, or of its first group.
fn find_all(text: &str, pattern: &str) -> Result<Value, Error> {
    let pattern = Pattern::try_from(pattern.to_owned());
    let Pattern(pattern) = pattern.map_err(|error| Error::new(ErrorKind::InvalidOperation, error))?;
    let found = pattern.captures_iter(text).filter_map(|found| found.get(1).or(found.get(0)));
    Ok(found.map(|found| found.as_str()).collect())
}

fn to_value(json: &Json) -> Value {
    match json {
        Json::Null => ().into(),
        Json::Bool(is_true) => (*is_true).into(),
        Json::Number(number) => number.as_i128().map_or_else(|| number.as_f64().into(), Value::from),
        Json::String(text) => text.into(),
        Json::Array(items) => items.iter().map(to_value).collect(),
        Json::Object(fields) => Value::from_pairs(fields.iter().map(|(name, field)| (name, to_value(field)))),
    }
}

fn to_json(value: &Value) -> Option<Json> {
    let items = || value.try_iter().ok();
    match value.kind() {
        ValueKind::None => Some(Json::Null),
        ValueKind::Bool => Some(value.is_true().into()),
        ValueKind::Number => serde_json::from_str(&value.to_string()).ok(),
        ValueKind::String => value.as_str().map(Json::from),
        ValueKind::Seq | ValueKind::Iterable => items()?.map(|item| to_json(&item)).collect(),
        ValueKind::Map => {
            items()?.map(|name| Some((name.to_string(), to_json(&value.get_item(&name).ok()?)?))).collect()
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::systems::described::tests::layout;

    fn value(source: &str, text: &str) -> Result<Json, String> {
        let headers = http::HeaderMap::from_iter([(http::header::ETAG, 7.into())]);
        let fill: Fill = Arc::new(|text| text.replace("{key}", "k'1").replace("{new}", "6"));
        let context = Context { headers: Some(&headers), key: Some("k'1"), fill: Some(fill) };
        let variables = Variables::of_response(&content(text), text, 200, &layout(1).nodes[0], context);
        OfResponse::try_from(source.to_owned())?.value(&variables)
    }

    #[test]
    fn expressions_take_answers_apart() {
        for (source, text, expected) in [
            ("answer[0].Value | from_base64 | int", r#"[{"Value":"MTAwNg=="}]"#, json!(1006)),
            ("(answer.a | from_json).b", r#"{"a":"{\"b\":[1,null]}"}"#, json!([1, null])),
            ("[answer.term + 1, answer['the hash']]", "term:7\r\nthe hash = 007", json!([8, "007"])),
            ("text | find_all('at (x|y)')", "at x, at y", json!(["x", "y"])),
            ("code == 200 and answer.leader == name", r#"{"leader":"n1"}"#, json!(true)),
            (
                "[not answer.a | default(false), answer.a is defined, answer.b is none]",
                r#"{"b":null}"#,
                json!([true, false, true]),
            ),
            (
                "[answer[key], answer['{key}'], answer[{key}] == {new}, headers.etag]",
                r#"{"k'1":6}"#,
                json!([6, 6, true, "7"]),
            ),
            ("{'a': text | find_all('x{2}')}.a", "xxx", json!(["xx"])),
            ("answer.digest", "digest:18446744073709551615", json!(u64::MAX)),
        ] {
            assert_eq!(value(source, text), Ok(expected), "{source}");
        }
    }

    #[test]
    fn a_mistake_is_no_value() {
        for (source, expected) in [
            ("answer.trem", "has no value"),
            ("answer.trem | int", "has no value"),
            ("not answer.trem", "has no value"),
            ("answer.trem is not none", "has no value"),
            ("answer.trem is not true", "has no value"),
            ("false if answer.trem else true", "has no value"),
            ("anwser.term", "unknown variable `anwser`"),
            ("answer.term | itn", "unknown filter `itn`"),
            ("answer.term ==", "is no expression"),
        ] {
            let error = value(source, "term:7").expect_err(source);
            assert!(error.contains(expected) && !error.contains('\n'), "{error}");
        }
    }
}
