//! Expressions in a description. Their language is that of Jinja, as the crate `minijinja` has it, with a few more filters.

mod numbers;
mod rewriting;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use minijinja::machinery::{Token, tokenize};
use minijinja::syntax::SyntaxConfig;
use minijinja::value::ValueKind;
use minijinja::{Environment, Error, ErrorKind, UndefinedBehavior, Value};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use regex::Regex;
use serde::Deserialize;
use serde_json::Value as Json;

use crate::decimal::parse_json;
use crate::node_commands;
use crate::systems::NodeLayout;
use crate::systems::outcome::excerpt;

/// The variables of an expression about a response.
const OF_RESPONSE: [&str; 9] =
    ["answer", "text", "code", "name", "number", "client", "peer", "headers", "key"];
/// The function that replaces the placeholders in a string of an expression.
const FILLED: &str = "filled";
const BYTES_MAX: usize = 64 << 10;
/// Each operator adds a level to the tree of an expression, and the language walks that tree by recursion.
const OPERATORS_MAX: usize = 250;
const BRACKETS_DEPTH_MAX: usize = 32;
/// A message quotes this much of an expression.
const SHOWN_LETTERS_MAX: usize = 300;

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
    numbers::add_to(&mut language);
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
        // One copy of the code that builds the map serves all callers.
        fn of(values: &mut dyn Iterator<Item = (String, Json)>) -> Variables {
            Variables(Value::from_pairs(values.map(|(name, value)| (name, to_value(&value)))))
        }
        of(&mut values.into_iter())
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
            let (name, known) = (excerpt(name), excerpt(&known.join(", ")));
            Err(format!("`{self}` has the unknown variable `{name}` (hint: one of {known})"))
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
                excerpt(name.as_str())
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
        if let Some(limit) = exceeded_limit(&code) {
            let hint = "hint: a list or a map can replace many cases";
            return Err(format!("`{}` exceeds the limit of {limit} ({hint})", excerpt(&source)));
        }
        let compiled = rewriting::rewritten(&code).and_then(|code| LANGUAGE.compile_expression_owned(code));
        let compiled = compiled.map_err(|error| {
            let (source, reason) = (excerpt(&source), excerpt(&reason(&error)));
            format!("`{source}` is no expression: {reason} (hint: as in Jinja, `answer.state == 'up'`)")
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

fn exceeded_limit(code: &str) -> Option<String> {
    if code.len() > BYTES_MAX {
        return Some(format!("{} KiB", BYTES_MAX >> 10));
    }
    let (mut operators, mut depth) = (0, 0_usize);
    for (token, _) in tokenize(code, true, SyntaxConfig::default()).map_while(Result::ok) {
        match token {
            Token::Ident("and" | "or" | "not" | "if" | "is" | "in") => operators += 1,
            Token::Ident(_) | Token::Str(_) | Token::String(_) | Token::Comma | Token::Colon => {}
            Token::Int(_) | Token::Int128(_) | Token::Float(_) => {}
            Token::ParenOpen | Token::BracketOpen | Token::BraceOpen => {
                (operators, depth) = (operators + 1, depth + 1);
            }
            Token::ParenClose | Token::BracketClose | Token::BraceClose => depth = depth.saturating_sub(1),
            _ => operators += 1,
        }
        if depth > BRACKETS_DEPTH_MAX {
            return Some(format!("{BRACKETS_DEPTH_MAX} nested brackets"));
        }
    }
    (operators > OPERATORS_MAX).then(|| format!("{OPERATORS_MAX} operators and brackets"))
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
        match self.source.char_indices().nth(SHOWN_LETTERS_MAX) {
            Some((end, _)) => write!(out, "{}…", &self.source[..end]),
            None => self.source.fmt(out),
        }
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
            format!(
                "`{}` is no regular expression: {}",
                excerpt(&source),
                error.lines().last().unwrap_or_default()
            )
        })
    }
}

/// The content of a response: JSON, or else the fields of its lines `name: value` and `name=value`.
pub(crate) fn content(text: &str) -> Json {
    parse_json(text.as_bytes()).unwrap_or_else(|_| {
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
        ValueKind::Number => parse_json(value.to_string().as_bytes()).ok(),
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

    const NUMBERS: &str = r#"{"low":"-40","nine":"9","ten":"10","word":"up","by":{"5":"1"},"huge":18446744073709551617,
        "ts":"1732007504013000001.0000000000","all":[{"n":"10"},{"n":9},{"n":"-1"}]}"#;

    #[test]
    fn a_text_that_is_a_number_compares_as_that_number() {
        for source in [
            "answer.low < 0 and not answer.low >= 0 and -41 < answer.low <= -40.0",
            "answer.nine < answer.ten and answer.nine == 9 and not answer.nine != 9 and answer.nine != '09'",
            "answer.word != 0 and answer.word > 'down' and none < 0",
            "answer.nine in [8, 9] and 5 in answer.by and 4 not in answer.by and 'u' in answer.word",
            "[1, answer.nine] < [1, 10] and answer.by == {'5': 1} and [answer.ten] == [10]",
            "answer.all | map(attribute='n') | max == 10 and (answer.all | min(attribute='n')).n == -1",
            "answer.all | sort(attribute='n', reverse=true) | map(attribute='n') | join(' ') == '10 9 -1'",
            "answer.all | selectattr('n', '<', 0) | length == 1 and answer.low is lt(0)",
            "answer.huge > 18446744073709551616 and answer.huge | int % 10 == 7",
            "answer.ts | int == 1732007504013000001 and answer.ts > 1732007504013000000",
            "'ff' | int(base=16) == 255 and answer.word | int(7) == 7 and '1.5' | float == 1.5",
        ] {
            assert_eq!(value(source, NUMBERS), Ok(json!(true)), "{source}");
        }
        assert_eq!(value("answer.huge | int + 1", NUMBERS), Ok(json!("18446744073709551618")));
    }

    #[test]
    fn a_mix_of_kinds_and_a_loss_of_digits_are_errors() {
        for (source, expected) in [
            ("answer.word >= 0", "the text `up` cannot be compared with the number `0`"),
            ("answer.all > 0", "cannot be compared"),
            ("[answer.word, 1] | max", "cannot be compared"),
            ("answer.nine + answer.ten", "`+` has got the text `9`"),
            ("answer.nine * 2", "`*` has got the text `9`"),
            ("answer.ts | float", "would lose digits"),
            ("answer.ts | int / 1000", "would lose digits"),
            ("'1.732007504013000001e18' | int", "would lose digits"),
            ("('9' * 40) | int", "would lose digits"),
        ] {
            let error = value(source, NUMBERS).expect_err(source);
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_rewritten_expression_has_the_value_of_its_source() {
        for source in [
            "1 + 2 * 3 - 4 // 3 % 2 ** 2 - (5 - 1) / 8 - -2 | abs",
            r#"['a\n"\\é' ~ 1 * 2 ~ 'x' * 2, 'a' + 'b', 1e100, 0.5, none, (1,), (), {'a': {'b': 2}}.a['b']]"#,
            "['abcdef'[1:], 'abcdef'[:-2], 'abcdef'[::2], range(*[1, 4]) | list, dict(a=1, **{'b': 2})]",
            "[not (true or true) and false, true or true and false, not 1 is odd, 1 is not none, (not 0) | string]",
            "[1 if false else 2 if true else 3, (1 if true else 2) if false else 3, 1 < 2 < 2, 1 not in [2] == [2]]",
        ] {
            let plain = LANGUAGE.compile_expression(source).and_then(|plain| plain.eval(())).expect(source);
            let own = Expression::try_from(source.to_owned()).and_then(|own| own.value(&Variables::new([])));
            assert_eq!(own, Ok(to_json(&plain).expect(source)), "{source}");
        }
    }

    #[test]
    fn an_expression_works_up_to_its_limits_and_is_refused_in_one_short_line_beyond() {
        let chain = |link: &str, count| format!("code{}", link.repeat(count));
        let nested = |depth| format!("{}1{}", "(1 + ".repeat(depth), ")".repeat(depth));
        for link in [" + 1", " or 1", " | abs", " ~ 1"] {
            assert!(value(&chain(link, OPERATORS_MAX), "").is_ok(), "{link}");
        }
        assert!(value(&format!("{}1", "not ".repeat(OPERATORS_MAX)), "").is_ok());
        assert_eq!(value(&nested(BRACKETS_DEPTH_MAX), ""), Ok(json!(BRACKETS_DEPTH_MAX + 1)));
        let long = [
            chain("+1", OPERATORS_MAX + 1),
            chain(".a", 9000),
            chain("[0]", 9000),
            "-".repeat(9000),
            nested(33),
        ];
        for source in long.into_iter().chain([format!("'{}'", "x".repeat(BYTES_MAX))]) {
            let error = value(&source, "").expect_err("a limit");
            assert!(error.contains("exceeds the limit of") && error.len() < 400, "{error}");
        }
    }

    #[test]
    fn a_mistake_is_no_value() {
        for (source, expected) in [
            ("answer.trem", "has no value"),
            ("answer.trem | int", "has no value"),
            ("not answer.trem", "has no value"),
            ("answer.trem != 1", "has no value"),
            ("1 not in answer.trem", "has no value"),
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
