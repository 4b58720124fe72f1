//! Numbers with any count of digits.
//!
//! Many servers write their 64-bit numbers as JSON strings, and some have timestamps that no float holds. Both travel as texts here.

use std::cmp::Ordering;
use std::sync::LazyLock;

use regex::bytes::{Captures, Regex};
use serde_json::Value;

/// A float is printed with at most this many digits.
const FLOAT_DIGITS: usize = 17;
/// A float holds each whole number of this many digits.
pub(crate) const EXACT_DIGITS: usize = 15;

/// A number such as `-12.5`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Decimal {
    /// False for 0.
    is_negative: bool,
    /// Without zeros at the start.
    whole: String,
    /// Without zeros at the end.
    fraction: String,
}

impl Decimal {
    /// A text with an exponent is none, because a hash such as `12e4` would look the same.
    pub(crate) fn parse(text: &str) -> Option<Decimal> {
        let digits = text.strip_prefix('-').unwrap_or(text);
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
        let has_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        (has_digits(whole) && has_digits(fraction)).then(|| {
            let (whole, fraction) = (whole.trim_start_matches('0'), fraction.trim_end_matches('0'));
            let is_negative = text.starts_with('-') && !(whole.is_empty() && fraction.is_empty());
            Decimal { is_negative, whole: whole.into(), fraction: fraction.into() }
        })
    }

    /// `None` for an infinite one.
    pub(crate) fn of_float(float: f64) -> Option<Decimal> {
        Decimal::parse(&float.to_string())
    }

    /// A number, or a text that is one.
    pub(crate) fn of_json(value: &Value) -> Option<Decimal> {
        match value {
            Value::String(text) => Decimal::parse(text),
            Value::Number(number) if number.is_f64() => Decimal::of_float(number.as_f64()?),
            Value::Number(number) => Decimal::parse(&number.to_string()),
            _ => None,
        }
    }

    /// Whether a float would lose some of its digits.
    pub(crate) fn exceeds_float(&self) -> bool {
        let Decimal { whole, fraction, .. } = self;
        let digits = format!("{whole}{fraction}").trim_start_matches('0').len();
        let rounded = || Decimal::of_float(format!("0{whole}.{fraction}0").parse().ok()?);
        (whole.len() > EXACT_DIGITS || digits > FLOAT_DIGITS)
            && rounded().is_none_or(|rounded| rounded.size() != self.size())
    }

    fn size(&self) -> (usize, &str, &str) {
        (self.whole.len(), &self.whole, &self.fraction)
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Decimal) -> Ordering {
        let by_size = self.size().cmp(&other.size());
        other.is_negative.cmp(&self.is_negative).then(if self.is_negative {
            by_size.reverse()
        } else {
            by_size
        })
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Decimal) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Parses the JSON of a server. A number that the parser would round becomes a text with all its digits.
pub(crate) fn parse_json(json: &[u8]) -> serde_json::Result<Value> {
    static TOKEN: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#"(?s-u)"(?:\\.|[^"\\])*"|-?[0-9][0-9.eE+-]*"#).expect("a pattern"));
    let mut numbers = json.split(|byte| !byte.is_ascii_digit() && *byte != b'.');
    if numbers.all(|number| number.len() <= FLOAT_DIGITS) {
        return serde_json::from_slice(json);
    }
    let is_rounded = |token: &str| {
        let is_small = token.parse::<u64>().is_ok() || token.parse::<i64>().is_ok();
        !is_small
            && Decimal::parse(token).is_some_and(|number| !token.contains('.') || number.exceeds_float())
    };
    let quoted = |found: &Captures<'_>| match str::from_utf8(&found[0]).is_ok_and(is_rounded) {
        true => [b"\"", &found[0], b"\""].concat(),
        false => found[0].to_vec(),
    };
    serde_json::from_slice(&TOKEN.replace_all(json, quoted))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn decimals_have_the_order_of_their_values() {
        let rising = ["-10", "-9.5", "-9.05", "-0.0", "0.09", "0.1", "9", "010", "10.000000000000000000001"];
        let rising = rising.map(|text| Decimal::parse(text).expect(text));
        assert!(rising.is_sorted_by(|one, next| one < next));
        assert_eq!(Decimal::parse("0").as_ref(), Some(&rising[3]));
        assert!(["", "-", "1.", "1e3", "1.2.3", "0x1"].iter().all(|text| Decimal::parse(text).is_none()));
    }

    #[test]
    fn json_keeps_each_digit() {
        for (text, expected) in [
            ("18446744073709551615", json!(u64::MAX)),
            (
                "[18446744073709551617,-9223372036854775809]",
                json!(["18446744073709551617", "-9223372036854775809"]),
            ),
            (
                "[9007199254740993.0,1732007504.013000001]",
                json!(["9007199254740993.0", "1732007504.013000001"]),
            ),
            ("[0.10000000000000001,0.50000000000000000000]", json!([0.1, 0.5])),
            (r#""a\" 18446744073709551617""#, json!("a\" 18446744073709551617")),
        ] {
            assert_eq!(parse_json(text.as_bytes()).expect(text), expected);
        }
    }
}
