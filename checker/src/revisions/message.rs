//! The messages of etcd's API as a history has them: maps with the field names of `rpc.proto`.
//!
//! As in Protocol Buffers, a missing field has its default value. [`Message::validate`] refuses unknown fields and wrong types once, so
//! the accessors cannot fail.

use std::fmt;

use crate::history::{Datum, Values};

/// A request, a response, or a part of one. A missing message is empty.
#[derive(Clone, Copy)]
pub(super) struct Message<'h> {
    pub(super) values: &'h Values,
    pub(super) datum: Datum,
}

/// One version of a key. A history has `[key, value, mod_revision, create_revision, version, lease]`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct KeyValue<'h> {
    pub(super) key: &'h str,
    pub(super) value: &'h str,
    pub(super) mod_revision: i64,
    pub(super) create_revision: i64,
    pub(super) version: i64,
    pub(super) lease: i64,
}

/// The fields `key` and `range_end`.
#[derive(Clone, Copy)]
pub(super) struct Keys<'h> {
    pub(super) first: &'h str,
    end: &'h str,
}

impl<'h> Message<'h> {
    pub(super) fn at(self, name: &str) -> Message<'h> {
        let field = self.fields().iter().find(|[key, _]| self.values.as_text(*key) == Some(name));
        self.with(field.map_or(Datum::NULL, |[_, value]| *value))
    }

    pub(super) fn exists(self) -> bool {
        !self.datum.is_null()
    }

    pub(super) fn number(self, name: &str) -> i64 {
        self.at(name).datum.as_integer().unwrap_or(0)
    }

    pub(super) fn flag(self, name: &str) -> bool {
        self.at(name).datum.as_boolean().unwrap_or(false)
    }

    pub(super) fn text(self, name: &str) -> &'h str {
        self.values.as_text(self.at(name).datum).unwrap_or("")
    }

    pub(super) fn list(self, name: &str) -> Vec<Message<'h>> {
        let items = self.values.as_list(self.at(name).datum).unwrap_or(&[]);
        items.iter().map(|&item| self.with(item)).collect()
    }

    pub(super) fn key_values(self, name: &str) -> Vec<KeyValue<'h>> {
        self.list(name).into_iter().filter_map(Message::key_value).collect()
    }

    pub(super) fn keys(self) -> Keys<'h> {
        Keys { first: self.text("key"), end: self.text("range_end") }
    }

    /// The revision of the store that sent this response.
    pub(super) fn store_revision(self) -> i64 {
        self.at("header").number("revision")
    }

    pub(super) fn key_value(self) -> Option<KeyValue<'h>> {
        let &[key, value, mod_revision, create_revision, version, lease] = self.values.as_list(self.datum)?
        else {
            return None;
        };
        Some(KeyValue {
            key: self.values.as_text(key)?,
            value: self.values.as_text(value)?,
            mod_revision: mod_revision.as_integer()?,
            create_revision: create_revision.as_integer()?,
            version: version.as_integer()?,
            lease: lease.as_integer()?,
        })
    }

    /// Names the first field that is unknown or has a wrong type.
    pub(super) fn validate(self) -> Result<(), String> {
        if self.exists() && self.values.as_map(self.datum).is_none() {
            return Err("a message is not a map".into());
        }
        for &[key, value] in self.fields() {
            let name = self.values.as_text(key).ok_or("the name of a field is not a string")?;
            let is_repeated =
                matches!(name, "kvs" | "prev_kvs" | "filters" | "compare" | "success" | "failure")
                    || matches!(name, "requests" | "responses" | "events" | "members");
            let single = [value];
            let items = if is_repeated { self.values.as_list(value) } else { Some(&single[..]) };
            let items = items.ok_or_else(|| format!("`{name}` is not a list"))?;
            items.iter().try_for_each(|&item| self.with(item).validate_as(name))?;
        }
        Ok(())
    }

    fn validate_as(self, name: &str) -> Result<(), String> {
        let (fits, expected) = match name {
            "key" | "range_end" | "value" | "error" | "user" | "role" | "node" | "cancel_reason"
            | "closed" => (self.values.as_text(self.datum).is_some(), "a string"),
            "revision"
            | "limit"
            | "sort_order"
            | "sort_target"
            | "min_mod_revision"
            | "max_mod_revision"
            | "min_create_revision"
            | "max_create_revision"
            | "count"
            | "lease"
            | "deleted"
            | "result"
            | "target"
            | "version"
            | "create_revision"
            | "mod_revision"
            | "id"
            | "ttl"
            | "stream"
            | "start_revision"
            | "filters"
            | "watch_id"
            | "compact_revision"
            | "type"
            | "hash" => (self.datum.as_integer().is_some(), "an integer"),
            "serializable" | "keys_only" | "count_only" | "streamed" | "more" | "ignore_value"
            | "ignore_lease" | "succeeded" | "physical" | "progress_notify" | "created" | "canceled" => {
                (self.datum.as_boolean().is_some(), "a boolean")
            }
            "kv" | "kvs" | "prev_kvs" | "prev_kv" => {
                // A request asks for it under the same name.
                let is_wish = name == "prev_kv" && self.datum.as_boolean().is_some();
                (
                    is_wish || self.key_value().is_some(),
                    "[key, value, mod_revision, create_revision, version, lease]",
                )
            }
            "header"
            | "compare"
            | "success"
            | "failure"
            | "requests"
            | "responses"
            | "events"
            | "members"
            | "request_range"
            | "request_put"
            | "request_delete_range"
            | "request_txn"
            | "response_range"
            | "response_put"
            | "response_delete_range"
            | "response_txn"
            | "create_request"
            | "cancel_request"
            | "progress_request" => return self.validate(),
            _ => return Err(format!("the field `{}` is unknown", name.escape_debug())),
        };
        if fits { Ok(()) } else { Err(format!("`{name}` is not {expected}")) }
    }

    fn fields(self) -> &'h [[Datum; 2]] {
        self.values.as_map(self.datum).unwrap_or(&[]).as_chunks::<2>().0
    }

    pub(super) fn with(self, datum: Datum) -> Message<'h> {
        Message { datum, ..self }
    }
}

impl Keys<'_> {
    pub(super) const ALL: Keys<'static> = Keys { first: "", end: "\0" };

    pub(super) fn has(self, key: &str) -> bool {
        match self.end {
            "" => key == self.first,
            "\0" => key >= self.first,
            end => key >= self.first && key < end,
        }
    }
}

impl fmt::Display for Keys<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ends = self.first.as_bytes().split_last().zip(self.end.as_bytes().split_last());
        let is_prefix = ends.is_some_and(|((last, rest), next)| (&last.wrapping_add(1), rest) == next);
        match self.end {
            "" => write!(f, "{}", self.first),
            "\0" => write!(f, "[{}, ∞)", self.first),
            _ if is_prefix => write!(f, "{}*", self.first),
            end => write!(f, "[{}, {end})", self.first),
        }
    }
}

impl fmt::Display for KeyValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let KeyValue { key, value, mod_revision, create_revision, version, lease } = self;
        let lease = if *lease == 0 { String::new() } else { format!(", lease {lease}") };
        write!(
            f,
            "{key} = \"{value}\" (mod_revision {mod_revision}, create_revision {create_revision}, version {version}{lease})"
        )
    }
}
