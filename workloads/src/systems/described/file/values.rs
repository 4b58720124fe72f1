//! Small values that several tables of a description have.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use serde::de::value::MapAccessDeserializer;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// Strings by name.
pub(crate) type Texts = BTreeMap<String, String>;

/// Tables by their names, in the order of the file.
#[derive(Debug)]
pub(crate) struct InOrder<T>(pub(crate) Vec<(String, T)>);

impl<T> Default for InOrder<T> {
    fn default() -> InOrder<T> {
        InOrder(Vec::new())
    }
}

impl<'d, T: Deserialize<'d>> Deserialize<'d> for InOrder<T> {
    fn deserialize<D: Deserializer<'d>>(tables: D) -> Result<InOrder<T>, D::Error> {
        // A `BTreeMap` and a sort would be compiled again for each kind of table.
        struct Tables<T>(PhantomData<T>);
        impl<'d, T: Deserialize<'d>> Visitor<'d> for Tables<T> {
            type Value = InOrder<T>;

            fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                out.write_str("a map")
            }

            fn visit_map<M: MapAccess<'d>>(self, mut tables: M) -> Result<InOrder<T>, M::Error> {
                let (mut all, mut starts) = (Vec::new(), Vec::new());
                while let Some((name, table)) = tables.next_entry::<toml::Spanned<String>, T>()? {
                    let place = starts.partition_point(|&start| start < name.span().start);
                    starts.insert(place, name.span().start);
                    all.insert(place, (name.into_inner(), table));
                }
                Ok(InOrder(all))
            }
        }
        tables.deserialize_map(Tables(PhantomData))
    }
}

/// A duration, such as `500ms` or `2s`.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Time(pub(crate) Duration);

impl TryFrom<String> for Time {
    type Error = String;

    fn try_from(text: String) -> Result<Time, String> {
        let allowed = Duration::from_millis(1)..=Duration::from_secs(3600);
        let time = rafture_types::duration::parse(&text).filter(|time| allowed.contains(time));
        let hint = || format!("`{text}` is no duration from 1ms to 1h (hint: \"500ms\", \"2s\", \"1m\")");
        time.map(Time).ok_or_else(hint)
    }
}

/// An element of a list that can also be a table with an expression. An untagged enum would hide what is wrong in that table.
pub(crate) enum Element<Table> {
    Number(i64),
    Text(String),
    Table(Table),
}

impl<'d, Table: Deserialize<'d>> Deserialize<'d> for Element<Table> {
    fn deserialize<D: Deserializer<'d>>(element: D) -> Result<Element<Table>, D::Error> {
        struct Any<Table>(PhantomData<Table>);
        impl<'d, Table: Deserialize<'d>> Visitor<'d> for Any<Table> {
            type Value = Element<Table>;

            fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                out.write_str("a text, or a table with `if`")
            }

            fn visit_i64<E: de::Error>(self, number: i64) -> Result<Self::Value, E> {
                Ok(Element::Number(number))
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Self::Value, E> {
                Ok(Element::Text(text.into()))
            }

            fn visit_map<M: MapAccess<'d>>(self, table: M) -> Result<Self::Value, M::Error> {
                Table::deserialize(MapAccessDeserializer::new(table)).map(Element::Table)
            }
        }
        element.deserialize_any(Any(PhantomData))
    }
}

/// Replaces each `{name}` with its value, in the order of `values`.
pub(crate) fn filled(text: &str, values: &[(impl fmt::Display, String)]) -> String {
    values.iter().fold(text.to_owned(), |text, (name, value)| text.replace(&format!("{{{name}}}"), value))
}
