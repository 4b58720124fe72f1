//! How expressions compare and compute.
//!
//! In `minijinja`, each text is greater than each number, `"9"` is greater than `"10"`, and `| int` reads `"1.0"` as a float. Each of
//! these gives wrong verdicts. Here a text that is a number compares as that number, and whatever would lose digits is an error.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use minijinja::value::{Kwargs, Rest, ValueKind};
use minijinja::{Environment, Error, ErrorKind, Expression, State, Value, filters, tests};
use rafture_checker::sorting::SharedSort;

use super::LANGUAGE;
use crate::decimal::Decimal;
use crate::systems::outcome::shortened;

/// `a < b <= c` becomes `a | compared('<', b, '<=', c)`.
pub(super) const COMPARED: &str = "compared";
/// `a + b` becomes `a | computed('+', b)`.
pub(super) const COMPUTED: &str = "computed";

/// A float holds each integer up to this one.
const EXACT_MAX: u128 = 1 << f64::MANTISSA_DIGITS;
const SHOWN_LETTERS_MAX: usize = 60;
/// The names of the tests that compare, as in `select('gt', 0)`. The first of each is its operator.
const TESTS: [&[&str]; 7] = [
    &["==", "eq", "equalto"],
    &["!=", "ne"],
    &["<", "lt", "lessthan"],
    &["<=", "le"],
    &[">", "gt", "greaterthan"],
    &[">=", "ge"],
    &["in"],
];

pub(super) fn add_to(language: &mut Environment<'static>) {
    language.add_filter(COMPARED, compared);
    language.add_filter(COMPUTED, computed);
    language.add_filter("int", int);
    language.add_filter("float", float);
    language.add_filter("sort", sort);
    language.add_filter("min", |state: &State<'_, '_>, all: Value, options: Kwargs| {
        let least = by_number(&all, &options)?.and_then(|sorted| sorted.into_iter().next());
        least.map_or_else(|| filters::min(state, all, options), Ok)
    });
    language.add_filter("max", |state: &State<'_, '_>, all: Value, options: Kwargs| {
        let greatest = by_number(&all, &options)?.and_then(|mut sorted| sorted.pop());
        greatest.map_or_else(|| filters::max(state, all, options), Ok)
    });
    for names in TESTS {
        for name in names {
            language.add_test(*name, move |state: &State<'_, '_>, left: &Value, right: &Value| {
                holds(state, left, names[0], right)
            });
        }
    }
}

fn compared(state: &State<'_, '_>, first: &Value, links: Rest<Value>) -> Result<bool, Error> {
    let mut left = first;
    for [sign, right] in links.as_chunks().0 {
        if left.is_undefined() || right.is_undefined() {
            return Err(ErrorKind::UndefinedError.into());
        } else if !holds(state, left, sign.as_str().unwrap_or_default(), right)? {
            return Ok(false);
        }
        left = right;
    }
    Ok(true)
}

fn holds(state: &State<'_, '_>, left: &Value, sign: &str, right: &Value) -> Result<bool, Error> {
    Ok(match sign {
        "==" => is_equal(left, right),
        "!=" => !is_equal(left, right),
        "<" => order(left, right)?.is_lt(),
        "<=" => order(left, right)?.is_le(),
        ">" => order(left, right)?.is_gt(),
        ">=" => order(left, right)?.is_ge(),
        "in" if right.as_object().is_some() => {
            tests::is_in(state, left, right)? || right.try_iter()?.any(|item| is_equal(left, &item))
        }
        "in" => tests::is_in(state, left, right)?,
        "not in" => !holds(state, left, "in", right)?,
        other => return Err(invalid(format!("`{other}` is no comparison"))),
    })
}

/// Two texts are equal only letter by letter, because `007` may be a hash.
fn is_equal(left: &Value, right: &Value) -> bool {
    if let Some((left, right)) = items(left).zip(items(right)) {
        return left.len() == right.len()
            && left.iter().zip(&right).all(|(left, right)| is_equal(left, right));
    }
    match (left.kind(), right.kind()) {
        (ValueKind::String, ValueKind::Number) | (ValueKind::Number, ValueKind::String) => {
            decimal(left).is_some_and(|left| Some(left) == decimal(right))
        }
        (ValueKind::Map, ValueKind::Map) => {
            let field = |map: &Value, name: &Value| map.get_item(name).unwrap_or_default();
            let mut names = left.try_iter().into_iter().flatten();
            left.len() == right.len() && names.all(|name| is_equal(&field(left, &name), &field(right, &name)))
        }
        _ => left == right,
    }
}

fn order(left: &Value, right: &Value) -> Result<Ordering, Error> {
    if let Some((left, right)) = items(left).zip(items(right)) {
        let mut orders = left.iter().zip(&right).map(|(left, right)| order(left, right));
        return orders
            .find(|order| !matches!(order, Ok(Ordering::Equal)))
            .unwrap_or(Ok(left.len().cmp(&right.len())));
    }
    let has_text = left.as_str().or(right.as_str()).is_some();
    if has_text && let Some((left, right)) = decimal(left).zip(decimal(right)) {
        return Ok(left.cmp(&right));
    }
    let is_nothing = |value: &Value| value.is_none() || value.is_undefined();
    let is_numeric = |value: &Value| matches!(value.kind(), ValueKind::Number | ValueKind::Bool);
    if left.kind() == right.kind()
        || is_nothing(left)
        || is_nothing(right)
        || is_numeric(left) && is_numeric(right)
    {
        return Ok(left.cmp(right));
    }
    Err(invalid(format!("{} cannot be compared with {}", shown(left), shown(right))))
}

fn computed(left: Value, sign: &str, right: Value) -> Result<Value, Error> {
    static OPERATORS: LazyLock<BTreeMap<&str, Expression<'static, 'static>>> = LazyLock::new(|| {
        let compiled =
            |sign| LANGUAGE.compile_expression_owned(format!("a {sign} b")).expect("an expression");
        ["+", "-", "*", "/", "//", "%", "**"].map(|sign| (sign, compiled(sign))).into()
    });
    let sides = [left, right];
    if let Some(text) = sides.iter().find(|side| side.as_str().is_some())
        && sides.iter().all(|side| decimal(side).is_some())
    {
        let hint = "hint: `| int` makes it a number, and `~` joins texts";
        return Err(invalid(format!("`{sign}` has got {} ({hint})", shown(text))));
    }
    let operator = OPERATORS.get(sign).ok_or_else(|| invalid(format!("`{sign}` is no operator")))?;
    let result = operator.eval(Value::from_pairs(["a", "b"].into_iter().zip(sides.clone())))?;
    match sides.iter().find(|side| is_large(side)) {
        Some(large) if !result.is_integer() => Err(rounded(large, "`//` divides whole numbers")),
        _ => Ok(result),
    }
}

fn int(
    state: &State<'_, '_>,
    value: &Value,
    default: Option<Value>,
    base: Option<u32>,
    options: Kwargs,
) -> Result<Value, Error> {
    let is_decimal = base.or(options.peek::<Option<u32>>("base")?).is_none_or(|base| base == 10);
    let found = filters::int(state, value, default, base, options)?;
    match value.as_str().map(str::trim).filter(|_| is_decimal && is_large(&found)) {
        Some(text) if text.parse::<f64>().is_ok() => {
            let whole = text.split('.').next().filter(|_| !text.contains(['e', 'E']));
            let whole = whole.and_then(|whole| whole.parse::<i128>().ok());
            whole.map(Value::from).ok_or_else(|| rounded(value, "compare it without `| int`"))
        }
        _ => Ok(found),
    }
}

fn float(
    state: &State<'_, '_>,
    value: &Value,
    default: Option<Value>,
    options: Kwargs,
) -> Result<Value, Error> {
    if is_large(value) || decimal(value).is_some_and(|number| number.exceeds_float()) {
        return Err(rounded(value, "compare it without `| float`"));
    }
    filters::float(state, value, default, options)
}

fn sort(state: &State<'_, '_>, all: Value, options: Kwargs) -> Result<Value, Error> {
    let Some(mut sorted) = by_number(&all, &options)? else { return filters::sort(state, all, options) };
    if options.get::<Option<bool>>("reverse")? == Some(true) {
        sorted.reverse();
    }
    Ok(sorted.into())
}

/// The items in the order of their numbers, if some of these are texts. `None` if the built-in filter gives the right order.
fn by_number(all: &Value, options: &Kwargs) -> Result<Option<Vec<Value>>, Error> {
    let paths = options.peek::<Option<&str>>("attribute")?;
    let field = |value: Value, name: &str| {
        value.get_item(&name.parse::<u64>().map_or_else(|_| name.into(), Value::from)).unwrap_or_default()
    };
    let key = |item: &Value| match paths {
        Some(paths) => {
            paths.split(',').map(|path| path.trim().split('.').fold(item.clone(), field)).collect()
        }
        None => items(item).unwrap_or_else(|| vec![item.clone()]),
    };
    let all =
        Vec::from_iter(all.as_object().and_then(minijinja::value::DynObject::try_iter).into_iter().flatten());
    let keys: Vec<Vec<Value>> = all.iter().map(key).collect();
    let numbers = keys.iter().map(|key| key.iter().map(decimal).collect::<Option<Vec<_>>>());
    match numbers.collect::<Option<Vec<_>>>() {
        Some(numbers) if keys.iter().flatten().any(|part| part.as_str().is_some()) => {
            let mut sorted = Vec::from_iter(numbers.into_iter().zip(all));
            sorted.order_by(|one, other| one.0.cmp(&other.0));
            Ok(Some(sorted.into_iter().map(|(_, item)| item).collect()))
        }
        Some(_) => Ok(None),
        None => {
            let mut neighbours = keys.windows(2).flat_map(|two| two[0].iter().zip(&two[1]));
            neighbours.try_for_each(|(left, right)| order(left, right).map(drop)).map(|()| None)
        }
    }
}

fn items(value: &Value) -> Option<Vec<Value>> {
    let is_list = matches!(value.kind(), ValueKind::Seq | ValueKind::Iterable);
    is_list.then(|| value.try_iter().into_iter().flatten().collect())
}

fn decimal(value: &Value) -> Option<Decimal> {
    match value.kind() {
        ValueKind::String => Decimal::parse(value.as_str()?),
        ValueKind::Number if value.is_integer() => Decimal::parse(&value.to_string()),
        ValueKind::Number => Decimal::of_float(value.clone().try_into().ok()?),
        _ => None,
    }
}

/// Whether it is an integer that a float may round.
fn is_large(value: &Value) -> bool {
    value.is_integer() && !i128::try_from(value.clone()).is_ok_and(|whole| whole.unsigned_abs() < EXACT_MAX)
}

fn rounded(value: &Value, hint: &str) -> Error {
    invalid(format!("{} would lose digits (hint: {hint})", shown(value)))
}

fn shown(value: &Value) -> String {
    let kind = if value.as_str().is_some() { "text".into() } else { value.kind().to_string() };
    format!("the {kind} `{}`", shortened(&value.to_string(), SHOWN_LETTERS_MAX))
}

fn invalid(reason: String) -> Error {
    Error::new(ErrorKind::InvalidOperation, reason)
}
