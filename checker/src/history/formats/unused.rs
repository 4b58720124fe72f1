//! Fields that have no role: whether one of them may be a part of the events that is missing.
//!
//! Most of them are harmless, and a notice names them. But a history whose keys, values or times have another name would get a wrong
//! verdict. So the content of each such field is compared with what the missing part would look like.

use hashbrown::{HashMap, HashSet};

use super::super::operation::{History, Operation, Outcome};
use super::super::values::{Datum, Values};
use super::super::{EventKind, RecordedEvent};
use super::field_names::plain;
use super::{names, times};
use crate::lines::ParseError;
use crate::sorting::SharedSort;

/// No real history has more names of fields.
pub(super) const FIELDS_MAX: usize = 1000;

/// A message lists at most this many names.
const LISTED_MAX: usize = 8;

/// With more operations than this, a field that never repeats is an id and not a key.
const FEW_OPERATIONS: usize = 16;

/// So many reads of foreign values show that a field is not the key, if they are a quarter of all. Fewer may be a bug of the system.
const FOREIGN_READS: usize = 8;

/// Names that say whether an operation has worked.
const OUTCOMES: [&str; 8] =
    ["applied", "committed", "ok", "outcome", "status", "succeeded", "success", "swapped"];

#[derive(Debug, Default)]
pub(super) struct UnusedFields {
    fields: Vec<Field>,
}

#[derive(Debug)]
struct Field {
    name: Datum,
    is_outcome: bool,
    /// The first line that has it.
    line: u32,
    /// The functions in whose invocations and in whose results it stands.
    in_invocations: HashSet<Datum>,
    in_results: HashSet<Datum>,
    /// The operations that have it, with its value. `None` if it cannot be their key.
    keys: Option<Vec<(u32, Datum)>>,
    /// `None` if it cannot be the time.
    clock: Option<Clock>,
}

/// A field as a time.
#[derive(Debug, Default)]
struct Clock {
    of_clients: HashMap<u64, i128>,
    latest: i128,
    events: usize,
    /// Completions that are later than their invocation.
    advances: usize,
    goes_back: bool,
}

impl UnusedFields {
    /// Notes that the file has a field of this name.
    fn field(&mut self, values: &Values, name: Datum, line: u32) -> &mut Field {
        let place = self.fields.iter().position(|field| field.name == name).unwrap_or(self.fields.len());
        if place == self.fields.len() {
            self.fields.push(Field {
                name,
                is_outcome: OUTCOMES.contains(&&*plain(&values.key_name(name))),
                line,
                in_invocations: HashSet::new(),
                in_results: HashSet::new(),
                keys: Some(Vec::new()),
                clock: Some(Clock::default()),
            });
        }
        &mut self.fields[place]
    }

    /// Notes only the name of a field.
    pub(super) fn note_name(&mut self, values: &Values, name: Datum, line: u32) {
        self.field(values, name, line);
    }

    /// Notes a field of the latest event of `process`, which is already in the history.
    ///
    /// # Errors
    /// The field says that an `ok` was none.
    pub(super) fn note(
        &mut self,
        history: &History,
        (process, event): (u64, &RecordedEvent),
        [name, value]: [Datum; 2],
    ) -> Result<(), String> {
        let (values, field) = (&history.values, self.field(&history.values, name, 1));
        let Some(operation) = history.latest_operation(process).filter(|_| !value.is_null()) else {
            return Ok(());
        };
        let is_invocation = event.kind == EventKind::Invoke;
        if is_invocation {
            field.in_invocations.insert(event.f);
        } else if event.kind == EventKind::Ok {
            field.in_results.insert(event.f);
            if field.is_outcome && !names::is_success(values, value) {
                return Err(contradiction(values, name, value));
            }
        }
        if let Some(keys) = &mut field.keys {
            let invoked = keys.binary_search_by_key(&operation, |(operation, _)| *operation);
            match invoked {
                Err(_) if is_invocation && event.key.is_null() => keys.push((operation, value)),
                Ok(place) if keys[place].1 == value => {}
                _ => field.keys = None,
            }
        }
        if let Some(clock) = &mut field.clock {
            let time = times::instant(&values.to_json(value)).filter(|_| history.lacks_times);
            // Without processes, the next client may begin with any invocation. A duration begins with 0 each time.
            if history.has_processes == Some(false) && is_invocation && time != Some(0) {
                clock.of_clients.clear();
            }
            if !time.is_some_and(|time| clock.note(process, time, is_invocation)) {
                field.clock = None;
            }
        }
        Ok(())
    }

    /// An error if a field may be the values or the times. The operations are in the order of the file.
    pub(super) fn check(&self, history: &History) -> Result<(), ParseError> {
        for field in &self.fields {
            let operations = history.operations.len();
            let is_time = |clock: &Clock| clock.events >= operations && 2 * clock.advances >= operations;
            if field.clock.as_ref().is_some_and(|clock| clock.goes_back && is_time(clock)) {
                return Err(field.may_be(&history.values, "time"));
            }
            let lacks_arguments = |&f: &Datum| {
                let is_needed = history.values.as_text(f).is_some_and(names::needs_argument);
                is_needed && of(history, f).all(|operation| operation.argument.is_null())
            };
            let lacks_results = |&f: &Datum| {
                let mut answered = of(history, f).filter(|operation| operation.outcome == Outcome::Ok);
                history.values.as_text(f).is_some_and(names::has_result)
                    && answered.all(|operation| [Datum::NULL, operation.argument].contains(&operation.result))
            };
            // A field that the invocation has too is no result.
            let may_be_result = field.in_results.difference(&field.in_invocations).any(lacks_results);
            if may_be_result || field.in_invocations.iter().any(lacks_arguments) {
                return Err(field.may_be(&history.values, "value"));
            }
        }
        Ok(())
    }

    /// The error for a field that may be the key. It counts only if the history has no other keys. The operations are in the order of
    /// the file.
    pub(super) fn possible_key(&self, history: &History) -> Option<ParseError> {
        let has_own_keys = history.names().any(|(_, name)| names::names_its_objects(name));
        let is_key = |field: &&Field| field.keys.as_ref().is_some_and(|keys| may_be_keys(history, keys));
        self.fields
            .iter()
            .filter(|_| !has_own_keys)
            .find(is_key)
            .map(|field| field.may_be(&history.values, "key"))
    }

    /// The names of all fields, for a message; `None` if there is none.
    pub(super) fn listed(&self, values: &Values) -> Option<String> {
        let shown = |field: &Field| format!("`{}`", values.shown_name(field.name));
        let mut names: Vec<String> = self.fields.iter().map(shown).collect();
        names.order();
        if names.len() > LISTED_MAX {
            names.truncate(LISTED_MAX);
            names.push("…".into());
        }
        (!names.is_empty()).then(|| names.join(", "))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let keys = self.fields.iter().filter_map(|field| field.keys.as_deref());
        keys.map(size_of_val).sum()
    }
}

/// The message for an `ok` whose field `name` says something else.
pub(super) fn contradiction(values: &Values, name: Datum, value: Datum) -> String {
    let (name, value) = (values.shown_name(name), values.shown(value));
    format!(
        "the type is `ok`, but `{name}` is `{value}` (hint: record `fail` or `info`; `--map ignore={name}` if the operation took effect)"
    )
}

impl Field {
    fn may_be(&self, values: &Values, role: &str) -> ParseError {
        let name = values.shown_name(self.name);
        let message = format!(
            "the field `{name}` is not understood, and may be the `{role}` (hint: `--map {role}={name}`, or `--map ignore={name}`)"
        );
        ParseError::in_line(self.line as usize, message)
    }
}

impl Clock {
    /// Returns whether this can be the next time of the process.
    fn note(&mut self, process: u64, time: i128, is_invocation: bool) -> bool {
        let before = self.of_clients.insert(process, time);
        self.events += 1;
        self.advances += usize::from(!is_invocation && before.is_some_and(|before| before < time));
        self.goes_back |= time < self.latest;
        self.latest = self.latest.max(time);
        before.is_none_or(|before| before <= time)
    }
}

fn of(history: &History, f: Datum) -> impl Iterator<Item = &Operation> {
    history.operations.iter().filter(move |operation| history.values.as_text(f) == Some(history.f(operation)))
}

/// Whether these values can name the objects of their operations. They cannot if values are often written under some of them and read
/// under another one.
fn may_be_keys(history: &History, keys: &[(u32, Datum)]) -> bool {
    let different = keys.iter().map(|&(_, key)| key).collect::<HashSet<Datum>>().len();
    let is_unique = different == keys.len() && different > 2;
    if different < 2 || is_unique && different > FEW_OPERATIONS || 2 * keys.len() < history.operations.len() {
        return false;
    }
    let items = |value: Datum| match history.values.as_list(value) {
        Some(items) => items.to_vec(),
        None => vec![value],
    };
    let operations = || keys.iter().map(|&(at, key)| (&history.operations[at as usize], key));
    let written: HashSet<(Datum, Datum)> = operations()
        .flat_map(|(operation, key)| items(operation.argument).into_iter().map(move |item| (key, item)))
        .collect();
    let anywhere: HashSet<Datum> = written.iter().map(|&(_, item)| item).collect();
    // Every object may hold these at first.
    let may_be_initial = |item: Datum| {
        item.is_null() || item.as_integer() == Some(0) || history.values.as_text(item) == Some("")
    };
    let (mut reads, mut foreign) = (0, 0);
    for (operation, key) in operations().filter(|(operation, _)| operation.result != operation.argument) {
        let mut read = items(operation.result);
        read.retain(|item| anywhere.contains(item) && !may_be_initial(*item));
        reads += usize::from(!read.is_empty());
        foreign += usize::from(read.iter().any(|&item| !written.contains(&(key, item))));
    }
    if is_unique { foreign == 0 } else { foreign < FOREIGN_READS || 4 * foreign < reads }
}
