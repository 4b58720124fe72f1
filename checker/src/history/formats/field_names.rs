//! What the name of a field or of a column means: by its spelling, by a usual other name, or because the user says so.

use std::fmt;
use std::str::FromStr;

/// A part of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Index,
    Time,
    Process,
    Type,
    F,
    Key,
    Value,
    /// What an operation returned, in a file whose `value` is only the argument.
    Result,
    Node,
    Error,
    Final,
}

/// The number of roles.
pub(super) const ROLES: usize = Role::Final as usize + 1;

/// Each role, its name, and the other names that programs give it.
const NAMES: [(Role, &str, &[&str]); ROLES] = [
    (Role::Index, "index", &[]),
    (Role::Time, "time", &["timestamp", "ts"]),
    (Role::Process, "process", &["client", "clientid", "processid"]),
    (Role::Type, "type", &[]),
    (Role::F, "f", &["op", "operation", "function"]),
    (Role::Key, "key", &["k"]),
    (Role::Value, "value", &["v", "val"]),
    (Role::Result, "result", &[]),
    (Role::Node, "node", &[]),
    (Role::Error, "error", &["err"]),
    (Role::Final, "final?", &["final", "isfinal"]),
];

/// Names that begin so never say what an operation did.
const HARMLESS: &[&str] = &[
    "attempt",
    "comment",
    "debug",
    "duration",
    "elapsed",
    "exception",
    "host",
    "latency",
    "leader",
    "logger",
    "loglevel",
    "metadata",
    "msgid",
    "opid",
    "region",
    "requestid",
    "retries",
    "server",
    "spanid",
    "stacktrace",
    "thread",
    "traceid",
    "worker",
    "zone",
];

/// Why a field has its role. If several fields of an event have one role, the first of these wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    User,
    Name,
    OtherName,
}

/// What a field is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Meaning {
    Part(Role, Reason),
    /// A map in which the user has named a field.
    Container,
    Harmless,
    Unknown,
}

/// The fields of a file as its user names them, such as `process=client,value=result,ignore=site`.
///
/// A field inside a map is written with a dot: `key=request.id`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FieldMap {
    /// The plain name of each field, and its role. `None`: the field does not matter.
    fields: Vec<(String, Option<Role>)>,
}

impl FromStr for FieldMap {
    type Err = String;

    fn from_str(text: &str) -> Result<FieldMap, String> {
        let mut map = FieldMap::default();
        for pair in text.split(',') {
            let split = pair.split_once('=').map(|(role, field)| (plain(role), plain(field)));
            let (role, field) = split.filter(|(_, field)| !field.is_empty()).ok_or_else(|| {
                format!("`{pair}` does not name a field (hint: process=client,value=result)")
            })?;
            let known =
                NAMES.iter().find(|(_, name, _)| name.trim_end_matches('?') == role.trim_end_matches('?'));
            if known.is_none() && role != "ignore" {
                let names = NAMES.map(|(_, name, _)| name).join(", ");
                return Err(format!("an event has no part `{role}` (hint: one of {names}, or ignore)"));
            }
            if map.fields.iter().any(|(earlier, _)| *earlier == field) {
                return Err(format!("the field of `{pair}` is named twice"));
            }
            map.fields.push((field, known.map(|(role, ..)| *role)));
        }
        Ok(map)
    }
}

impl fmt::Display for FieldMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pair =
            |(field, role): &(String, Option<Role>)| format!("{}={field}", role.map_or("ignore", Role::name));
        f.pad(&self.fields.iter().map(pair).collect::<Vec<_>>().join(","))
    }
}

impl FieldMap {
    pub(super) fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// What the field or column with this name is.
    pub(super) fn meaning(&self, name: &str) -> Meaning {
        let name = plain(name);
        let usual = NAMES.iter().find_map(|&(role, own, others)| {
            let reason = (own == name).then_some(Reason::Name);
            reason.or(others.contains(&&*name).then_some(Reason::OtherName)).map(|reason| (role, reason))
        });
        let contains =
            |(field, _): &(String, _)| field.strip_prefix(&name).is_some_and(|rest| rest.starts_with('.'));
        match (self.fields.iter().find(|(field, _)| *field == name), usual) {
            (Some((_, None)), _) => Meaning::Harmless,
            // The invocations of such a file may still have a `value`.
            (Some((_, Some(Role::Value))), Some((Role::Result, _))) => {
                Meaning::Part(Role::Result, Reason::User)
            }
            (Some(&(_, Some(role))), _) => Meaning::Part(role, Reason::User),
            _ if self.fields.iter().any(contains) => Meaning::Container,
            (None, Some((role, reason))) => Meaning::Part(role, reason),
            _ if HARMLESS
                .iter()
                .any(|harmless| name.rsplit('.').next().is_some_and(|own| own.starts_with(harmless))) =>
            {
                Meaning::Harmless
            }
            _ => Meaning::Unknown,
        }
    }

    /// The plain names of the fields that the user gave a role.
    pub(super) fn named(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().filter(|(_, role)| role.is_some()).map(|(field, _)| &**field)
    }
}

impl Role {
    pub(super) fn name(self) -> &'static str {
        NAMES[self as usize].1
    }
}

/// A name without its spelling: `:Client-ID`, `client_id` and `ClientId` are all `clientid`.
pub(super) fn plain(name: &str) -> String {
    name.chars()
        .filter(|letter| !matches!(letter, ':' | '_' | '-' | ' '))
        .flat_map(char::to_lowercase)
        .collect()
}
