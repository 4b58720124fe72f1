//! Fressian, the binary format of Clojure's data: <https://github.com/Datomic/fressian/wiki>.
//!
//! The first byte of a value is its code. Small numbers, and the lengths of short texts and lists, are part of the code. Values and the
//! types of records that occur again are stored once and then named by their number.

use std::fmt;
use std::rc::Rc;

use super::too_short;

/// No test has deeper nesting. Without a limit, the stack could overflow.
const DEPTH_MAX: usize = 100;

/// The fields of an operation, in the order in which Jepsen writes them. A map of all others follows.
const OPERATION: [&str; 6] = [":index", ":time", ":type", ":process", ":f", ":value"];

/// A value, as far as a history needs it. It is printed as EDN.
#[derive(Debug, Clone)]
pub(super) enum Value {
    /// `nil`, a boolean, a number, a keyword or a symbol, as it is printed.
    Atom(Rc<str>),
    Text(Rc<str>),
    List(Rc<[Value]>),
    Map(Rc<[(Value, Value)]>),
    /// What this block has.
    Block(u32),
}

impl Value {
    /// What a map has for a keyword.
    pub(super) fn get(&self, keyword: &str) -> Option<&Value> {
        let Value::Map(pairs) = self else { return None };
        let is_keyword =
            |key: &Value| matches!(key, Value::Atom(name) if name.strip_prefix(':') == Some(keyword));
        pairs.iter().find(|(key, _)| is_keyword(key)).map(|(_, value)| value)
    }

    fn atom(value: impl ToString) -> Value {
        Value::Atom(value.to_string().into())
    }

    /// The text without quotes. Keywords and tags are stored as texts.
    fn name(&self) -> String {
        match self {
            Value::Text(text) => text.to_string(),
            other => other.to_string(),
        }
    }

    fn items(self) -> Rc<[Value]> {
        match self {
            Value::List(items) => items,
            _ => Rc::default(),
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Atom(text) => f.write_str(text),
            // JSON escapes what EDN escapes.
            Value::Text(text) => write!(f, "{}", serde_json::Value::from(&**text)),
            Value::List(items) => {
                f.write_str("[")?;
                items.iter().try_for_each(|item| write!(f, "{item} "))?;
                f.write_str("]")
            }
            Value::Map(pairs) => {
                f.write_str("{")?;
                pairs.iter().try_for_each(|(key, value)| write!(f, "{key} {value} "))?;
                f.write_str("}")
            }
            Value::Block(number) => write!(f, "\"block {number}\""),
        }
    }
}

/// The values in a block, one after the other.
pub(super) struct Decoder<'d> {
    data: &'d [u8],
    /// Values that can be named by their number.
    values: Vec<Value>,
    /// Names of types and how many parts they have, likewise.
    types: Vec<(String, usize)>,
}

impl Iterator for Decoder<'_> {
    type Item = Result<Value, String>;

    fn next(&mut self) -> Option<Result<Value, String>> {
        (!self.data.is_empty()).then(|| self.value(0).inspect_err(|_| self.data = &[]))
    }
}

impl<'d> Decoder<'d> {
    pub(super) fn new(data: &'d [u8]) -> Decoder<'d> {
        Decoder { data, values: Vec::new(), types: Vec::new() }
    }

    fn bytes(&mut self, count: usize) -> Result<&'d [u8], String> {
        let (bytes, rest) = self.data.split_at_checked(count).ok_or_else(too_short)?;
        self.data = rest;
        Ok(bytes)
    }

    fn byte(&mut self) -> Result<u8, String> {
        self.bytes(1).map(|bytes| bytes[0])
    }

    /// A number whose first bits, `high`, are part of its code.
    fn number(&mut self, high: i64, bytes: usize) -> Result<i64, String> {
        let low = self.bytes(bytes)?;
        Ok(low.iter().fold(high, |number, &byte| number << 8 | i64::from(byte)))
    }

    fn integer(&mut self) -> Result<i64, String> {
        let code = self.byte()?;
        self.integer_of(code)?.ok_or_else(|| format!("{code:#x} is not the code of a number"))
    }

    fn integer_of(&mut self, code: u8) -> Result<Option<i64>, String> {
        let high = |zero: u8| i64::from(code) - i64::from(zero);
        Ok(Some(match code {
            0x00..=0x3f => high(0),
            0xff => -1,
            0x40..=0x5f => self.number(high(0x50), 1)?,
            0x60..=0x6f => self.number(high(0x68), 2)?,
            0x70..=0x73 => self.number(high(0x72), 3)?,
            0x74..=0x77 => self.number(high(0x76), 4)?,
            0x78..=0x7b => self.number(high(0x7a), 5)?,
            0x7c..=0x7f => self.number(high(0x7e), 6)?,
            0xf8 => self.number(0, 8)?,
            _ => return Ok(None),
        }))
    }

    fn length(&mut self) -> Result<usize, String> {
        let length = self.integer()?;
        usize::try_from(length).map_err(|_| format!("{length} is not a length"))
    }

    fn value(&mut self, depth: usize) -> Result<Value, String> {
        if depth > DEPTH_MAX {
            return Err(format!("values are nested deeper than {DEPTH_MAX}"));
        }
        let code = self.byte()?;
        if let Some(number) = self.integer_of(code)? {
            return Ok(Value::atom(number));
        }
        Ok(match code {
            0x80..=0x9f => self.stored_value(usize::from(code - 0x80))?,
            0xcc => {
                let number = self.length()?;
                self.stored_value(number)?
            }
            0xcd => {
                // It has its number before the values within it.
                let number = self.values.len();
                self.values.push(Value::atom("nil"));
                let value = self.value(depth + 1)?;
                // The caches may have been emptied meanwhile.
                if let Some(place) = self.values.get_mut(number) {
                    *place = value.clone();
                }
                value
            }
            0xfe => {
                self.values.clear();
                self.types.clear();
                self.value(depth + 1)?
            }
            0xf7 => Value::atom("nil"),
            0xf5 => Value::atom(true),
            0xf6 => Value::atom(false),
            0xf9 => {
                let bytes = self.bytes(4)?.try_into().expect("4 bytes");
                float(f32::from_be_bytes(bytes).into())
            }
            0xfa => float(f64::from_be_bytes(self.bytes(8)?.try_into().expect("8 bytes"))),
            0xfb => float(0.0),
            0xfc => float(1.0),
            0xda..=0xe3 => Value::Text(self.text(code)?.into()),
            0xd0..=0xd9 => self.binary(code)?,
            0xe4..=0xeb => self.list(usize::from(code - 0xe4), depth)?,
            0xec => {
                let length = self.length()?;
                self.list(length, depth)?
            }
            0xed | 0xee => {
                let mut items = Vec::new();
                while !self.data.is_empty() && self.data[0] != 0xfd {
                    items.push(self.value(depth + 1)?);
                }
                // A list that is still being written has no end.
                self.data = self.data.get(1..).unwrap_or_default();
                Value::List(items.into())
            }
            0xc0 => {
                let items = self.value(depth + 1)?.items();
                let pairs = items.as_chunks().0.iter();
                Value::Map(pairs.map(|[key, value]| (key.clone(), value.clone())).collect())
            }
            // Sets, UUIDs, regular expressions and addresses become what they contain.
            0xc1 | 0xc3..=0xc5 => self.value(depth + 1)?,
            0xc6 => self.big_integer()?,
            0xc7 => {
                let digits = self.big_integer()?;
                let scale = self.integer()?;
                Value::Text(format!("{digits}e{}", -scale).into())
            }
            0xc8 => Value::atom(self.integer()?),
            0xc9 | 0xca => {
                let (space, name) = (self.value(depth + 1)?, self.value(depth + 1)?);
                let space = matches!(space, Value::Text(_)).then(|| space.name() + "/").unwrap_or_default();
                let colon = if code == 0xca { ":" } else { "" };
                Value::atom(format!("{colon}{space}{}", name.name()))
            }
            0xb0..=0xb5 => {
                let length = self.length()?;
                self.list(length, depth)?
            }
            0xa0..=0xaf => self.stored_type(usize::from(code - 0xa0), depth)?,
            0xf0 => {
                let number = self.length()?;
                self.stored_type(number, depth)?
            }
            0xef => {
                let name = self.value(depth + 1)?.name();
                let parts = self.length()?;
                self.types.push((name, parts));
                self.stored_type(self.types.len() - 1, depth)?
            }
            _ => return Err(format!("{code:#x} is not the code of a value")),
        })
    }

    fn stored_value(&self, number: usize) -> Result<Value, String> {
        self.values.get(number).cloned().ok_or_else(|| format!("there is no stored value {number}"))
    }

    fn list(&mut self, length: usize, depth: usize) -> Result<Value, String> {
        let items = (0..length).map(|_| self.value(depth + 1)).collect::<Result<Vec<Value>, String>>()?;
        Ok(Value::List(items.into()))
    }

    /// A value of a type that Fressian does not know.
    fn stored_type(&mut self, number: usize, depth: usize) -> Result<Value, String> {
        let known = self.types.get(number).cloned();
        let (name, parts) = known.ok_or_else(|| format!("there is no stored type {number}"))?;
        let parts = self.list(parts, depth)?.items();
        Ok(match (&*name, &*parts) {
            ("block-ref", [number]) => {
                let number = number.to_string().parse();
                Value::Block(number.map_err(|_| "a reference to no block")?)
            }
            ("jepsen.history.Op", [fields @ .., others]) if fields.len() == OPERATION.len() => {
                let fields = OPERATION.into_iter().zip(fields);
                // Jepsen writes -1 for an operation without an index.
                let fields = fields.filter(|(name, value)| *name != ":index" || value.name() != "-1");
                let fields = fields.map(|(name, value)| (Value::atom(name), value.clone()));
                let others = if let Value::Map(others) = others { &**others } else { &[] };
                // If an operation has a field of its own, Jepsen writes its function among the others as well.
                let is_known =
                    |name: &Value| matches!(name, Value::Atom(name) if OPERATION.contains(&&**name));
                let others = others.iter().filter(|(name, _)| !is_known(name));
                Value::Map(fields.chain(others.cloned()).collect())
            }
            // Its name and its fields.
            ("record", [_, fields]) => fields.clone(),
            // An empty set has no list.
            ("persistent-hash-set" | "persistent-sorted-set", [Value::Atom(nil)]) if **nil == *"nil" => {
                Value::List(Rc::default())
            }
            // A time, an exception, a vector, a set, …
            (_, [only]) => only.clone(),
            _ => Value::List(parts),
        })
    }

    /// Texts consist of UTF-16 units, of which each is written as if it was a character in UTF-8.
    fn text(&mut self, mut code: u8) -> Result<String, String> {
        let mut units = Vec::new();
        loop {
            let length = if code < 0xe2 { usize::from(code - 0xda) } else { self.length()? };
            let mut bytes = self.bytes(length)?.iter().map(|&byte| u16::from(byte));
            while let Some(first) = bytes.next() {
                let mut next = || bytes.next().map(|byte| byte & 0x3f).ok_or_else(too_short);
                units.push(match first {
                    0..0x80 => first,
                    0x80..0xe0 => (first & 0x1f) << 6 | next()?,
                    _ => (first & 0x0f) << 12 | next()? << 6 | next()?,
                });
            }
            // A long text continues in the next value.
            if code != 0xe2 {
                return Ok(String::from_utf16_lossy(&units));
            }
            code = self.byte()?;
            if !(0xda..=0xe3).contains(&code) {
                return Err("a long text has no end".into());
            }
        }
    }

    /// Bytes, as a hexadecimal text.
    fn binary(&mut self, mut code: u8) -> Result<Value, String> {
        let mut text = String::new();
        loop {
            let length = if code < 0xd8 { usize::from(code - 0xd0) } else { self.length()? };
            text.extend(self.bytes(length)?.iter().map(|byte| format!("{byte:02x}")));
            if code != 0xd8 {
                return Ok(Value::Text(text.into()));
            }
            code = self.byte()?;
            if !(0xd0..=0xd9).contains(&code) {
                return Err("long bytes have no end".into());
            }
        }
    }

    /// An integer of any size. One that needs more than 16 bytes becomes a text.
    fn big_integer(&mut self) -> Result<Value, String> {
        let code = self.byte()?;
        if !(0xd0..=0xd9).contains(&code) {
            return Err("a large number has no digits".into());
        }
        let text = self.binary(code)?;
        let digits = text.name();
        let negative = digits.starts_with(|digit: char| digit >= '8');
        let padded = if negative { format!("{digits:f>32}") } else { format!("{digits:0>32}") };
        Ok(u128::from_str_radix(&padded, 16).map_or(text, |number| Value::atom(number.cast_signed())))
    }
}

fn float(number: f64) -> Value {
    match number {
        _ if number.is_nan() => Value::atom("##NaN"),
        _ if number.is_infinite() => Value::atom(if number > 0.0 { "##Inf" } else { "##-Inf" }),
        _ => Value::atom(format!("{number:?}")),
    }
}
