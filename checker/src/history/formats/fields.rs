//! From the named fields of an event to the event. JSON, EDN and tables only find the names and the values.

use hashbrown::HashMap;
use serde_json::Value;

use super::super::operation::History;
use super::super::recorded_event::KNOWN_KEYS;
use super::super::values::{Datum, Values};
use super::super::{Event, EventKind, Process, RecordedEvent};
use super::field_names::{FieldMap, Meaning, ROLES, Reason, Role, plain};
use super::unused::{self, FIELDS_MAX};
use super::{names, times};

/// The value of a field. A time stays JSON, because the table of values would keep each one.
#[derive(Debug, Clone, Copy)]
pub(super) enum Raw<'a> {
    Json(&'a Value),
    Datum(Datum),
}

/// An event of a file.
#[derive(Debug)]
pub(super) struct Found {
    /// Its time is [`Event::UNKNOWN`] and its `f` is `null` if the file does not have them.
    pub(super) event: RecordedEvent,
    /// [`Event::UNKNOWN`] if the file does not have one.
    pub(super) index: u64,
    /// Whether the file says which process it is.
    pub(super) has_process: bool,
    /// See [`Event::is_final`].
    pub(super) is_final: bool,
    /// The name and the value of a field for the result, if there is one beside the value.
    pub(super) result: Option<[Datum; 2]>,
    /// Names and values of the fields that are not understood.
    pub(super) unused: Vec<[Datum; 2]>,
    /// The invocation, if one record has both ends of the operation.
    pub(super) invocation: Option<Box<Found>>,
}

/// The names of the fields of a file.
#[derive(Debug, Default)]
pub(super) struct Names {
    pub(super) map: FieldMap,
    /// What each name means, and whether a field of that name has been used.
    known: HashMap<Datum, (Meaning, bool)>,
    /// The fields that were used under a name that is not their own.
    pub(super) guesses: Vec<String>,
}

/// The fields of one event, by their roles.
struct Parts<'a> {
    parts: [Option<(Reason, Datum, Raw<'a>)>; ROLES],
    unused: Vec<[Datum; 2]>,
    /// All fields that a [`RecordedEvent`] has no place for, if events are kept.
    kept: Option<Vec<(Datum, Datum)>>,
}

impl Raw<'_> {
    fn datum(self, values: &mut Values) -> Datum {
        match self {
            Raw::Json(value) => values.intern(value),
            Raw::Datum(value) => value,
        }
    }

    pub(super) fn json(self, values: &Values) -> Value {
        match self {
            Raw::Json(value) => value.clone(),
            Raw::Datum(Datum::NULL) => Value::Null,
            Raw::Datum(value) => values.to_json(value),
        }
    }

    pub(super) fn is_null(self) -> bool {
        matches!(self, Raw::Json(Value::Null) | Raw::Datum(Datum::NULL))
    }
}

impl Found {
    /// An event without fields, to fill in.
    pub(super) const EMPTY: Found = Found {
        event: RecordedEvent::EMPTY,
        index: Event::UNKNOWN,
        has_process: true,
        is_final: false,
        result: None,
        unused: Vec::new(),
        invocation: None,
    };

    /// Makes the result the value, if the event has both. Its `f` is known.
    ///
    /// # Errors
    /// The result says that an `ok` was none.
    pub(super) fn take_result(&mut self, values: &Values) -> Result<(), String> {
        let (Some([name, result]), event) = (self.result, &mut self.event) else { return Ok(()) };
        let has_result = values.as_text(event.f).is_some_and(|f| names::has_result(f) || f == "txn");
        let is_number = result.as_integer().is_some();
        match event.kind {
            EventKind::Ok if has_result => event.value = result,
            EventKind::Ok if result == event.value || !is_number && names::is_success(values, result) => {}
            EventKind::Ok if result == Datum::boolean(false) || !event.value.is_null() && !is_number => {
                return Err(unused::contradiction(values, name, result));
            }
            // An addition may answer the new value.
            EventKind::Ok if matches!(values.as_text(event.f), Some("add" | "incr")) => event.value = result,
            _ if event.value.is_null() => event.value = result,
            _ => self.unused.push([name, result]),
        }
        Ok(())
    }
}

impl Names {
    pub(super) fn new(map: FieldMap) -> Names {
        Names { map, ..Names::default() }
    }

    /// What the field `name` is.
    ///
    /// # Errors
    /// The file has too many names.
    pub(super) fn meaning(&mut self, values: &Values, name: Datum) -> Result<Meaning, String> {
        if let Some(&(meaning, _)) = self.known.get(&name) {
            return Ok(meaning);
        }
        if self.known.len() == FIELDS_MAX {
            return Err(format!(
                "more than {FIELDS_MAX} different names of fields (hint: is this a history?)"
            ));
        }
        let meaning = self.map.meaning(&values.key_name(name));
        self.known.insert(name, (meaning, false));
        Ok(meaning)
    }

    /// A field that the user named and that the file does not have.
    pub(super) fn missing(&self, values: &Values) -> Option<&str> {
        let seen: Vec<String> = self.known.keys().map(|&name| plain(&values.key_name(name))).collect();
        self.map.named().find(|named| seen.iter().all(|name| name != named))
    }

    /// The event that has these fields. Even if it is wrong, `unused` gets the fields that are not understood.
    ///
    /// # Errors
    /// What is wrong with the fields.
    pub(super) fn event(
        &mut self,
        history: &mut History,
        fields: &[(Datum, Raw<'_>)],
        unused: &mut Vec<[Datum; 2]>,
    ) -> Result<Found, String> {
        let kept = history.recorded_events.is_some().then(Vec::new);
        let mut all = Parts { parts: [None; ROLES], unused: Vec::new(), kept };
        for &(name, value) in fields {
            self.sort(&mut history.values, name, value, &mut all)?;
        }
        *unused = all.unused;
        for &(_, name, _) in all.parts.iter().flatten().filter(|part| part.0 == Reason::OtherName) {
            if let Some((Meaning::Part(role, _), was_used @ false)) = self.known.get_mut(&name) {
                *was_used = true;
                // A client and a process are the same thing.
                if *role != Role::Process {
                    self.guesses.push(format!("`{}` as `{}`", history.values.shown_name(name), role.name()));
                }
            }
        }
        let part = |role: Role| all.parts[role as usize].map_or(Raw::Datum(Datum::NULL), |(.., value)| value);
        let time = part(Role::Time).json(&history.values);
        let time = times::nanoseconds(history, &time)?;
        let values = &mut history.values;
        let mut datum = |role| part(role).datum(values);
        let (process, kind, f) = (datum(Role::Process), datum(Role::Type), datum(Role::F));
        let (key, value) = (datum(Role::Key), datum(Role::Value));
        let (node, error) = (datum(Role::Node), datum(Role::Error));
        if kind.is_null() {
            return Err("an event has no `type` (hint: is this a history?)".into());
        }
        if !f.is_null() && values.as_text(f).is_none() {
            return Err("`f` is not a name".into());
        }
        let kind = values.as_text(kind).and_then(|name| EventKind::from_name(name.as_bytes()));
        let event = RecordedEvent {
            time,
            process: match process.as_integer().map(u64::try_from) {
                Some(Ok(process)) => Process::Client(process),
                // A history of one client needs no process numbers.
                _ if process.is_null() => Process::Client(0),
                _ => {
                    let name = values.key_name(process);
                    values.process(&name)
                }
            },
            kind: kind.ok_or("`type` is not one of invoke, ok, fail and info")?,
            f,
            key,
            value,
            node: as_text(values, node),
            error: as_text(values, error),
            unknown: all.kept.map_or(Datum::NULL, |kept| kept_fields(values, kept)),
        };
        Ok(Found {
            event,
            index: part(Role::Index).json(values).as_u64().unwrap_or(Event::UNKNOWN),
            has_process: !process.is_null(),
            is_final: is_yes(&part(Role::Final).json(values)),
            result: all.parts[Role::Result as usize].map(|(_, name, value)| [name, value.datum(values)]),
            unused: std::mem::take(unused),
            invocation: None,
        })
    }

    /// Puts a field where it belongs.
    fn sort<'a>(
        &mut self,
        values: &mut Values,
        name: Datum,
        value: Raw<'a>,
        all: &mut Parts<'a>,
    ) -> Result<(), String> {
        let meaning = match self.meaning(values, name)? {
            Meaning::Part(Role::Time, Reason::OtherName) if times::instant(&value.json(values)).is_none() => {
                Meaning::Unknown
            }
            meaning => meaning,
        };
        let (name, value, is_unknown) = match meaning {
            Meaning::Part(..) if value.is_null() => return Ok(()),
            Meaning::Part(role, reason) => {
                if let (Role::Final, Some(kept)) = (role, &mut all.kept) {
                    kept.push((values.text(role.name()), value.datum(values)));
                }
                let part = &mut all.parts[role as usize];
                let is_first = part.is_none_or(|(other, ..)| reason < other);
                let other =
                    if is_first { part.replace((reason, name, value)) } else { Some((reason, name, value)) };
                let Some((_, name, value)) = other else { return Ok(()) };
                // The user knows about a field that loses against one that he named.
                let is_named = part.is_some_and(|(reason, ..)| reason == Reason::User);
                (name, value, !is_named && matches!(role, Role::Key | Role::Value))
            }
            Meaning::Container => {
                let (container, outer) = (value.datum(values), values.key_name(name));
                let pairs = values.as_map(container).unwrap_or_default().as_chunks::<2>().0.to_vec();
                return pairs.into_iter().try_for_each(|[inner, value]| {
                    let name = values.text(&format!("{outer}.{}", values.key_name(inner)));
                    self.sort(values, name, Raw::Datum(value), all)
                });
            }
            Meaning::Harmless => (name, value, false),
            Meaning::Unknown => (name, value, true),
        };
        if is_unknown {
            all.unused.push([name, value.datum(values)]);
        }
        if let Some(kept) = &mut all.kept {
            kept.push((name, value.datum(values)));
        }
        Ok(())
    }
}

/// Whether this is how JSON or a table says `true`.
fn is_yes(value: &Value) -> bool {
    let is_word = |text: &str| ["true", "yes"].iter().any(|word| word.eq_ignore_ascii_case(text));
    *value == true || *value == 1 || value.as_str().is_some_and(is_word)
}

/// The value as a text, or `null`. Other values become their JSON.
fn as_text(values: &mut Values, value: Datum) -> Datum {
    if value.is_null() || values.as_text(value).is_some() {
        return value;
    }
    let json = values.to_json(value).to_string();
    values.text(&json)
}

/// A map of the fields that [`RecordedEvent`] does not have, or `null`.
fn kept_fields(values: &mut Values, mut kept: Vec<(Datum, Datum)>) -> Datum {
    kept.retain_mut(|(name, _)| {
        let text = values.key_name(*name);
        *name = values.text(&text);
        !KNOWN_KEYS.contains(&&*text)
    });
    // A text and a number can have the same name.
    kept.sort_unstable();
    kept.dedup_by_key(|(name, _)| *name);
    if kept.is_empty() { Datum::NULL } else { values.map(&mut kept) }
}
