//! The keys of a schedule file, with the position of each value in the text. `phases` says what they mean together.

use std::fmt;
use std::fmt::Display;
use std::time::Duration;

use toml::de::DeValue;

use crate::fault::{FaultSpec, Vocabulary};
use crate::toml_file::{self, Keys, TomlError, Value, array, seed, start, text, whole_number};
use crate::trigger::{self, Trigger, TriggerEvent, parse_event, parse_node};

/// How long a fault waits for its event without `within`.
const WITHIN_MS: u64 = 10_000;

/// A schedule file.
pub(super) struct Document {
    pub(super) seed: Option<u64>,
    pub(super) end: Option<EndEntry>,
    pub(super) phases: Vec<Phase>,
    pub(super) faults: Vec<FaultEntry>,
}

/// The end of the run. Names come with their position.
pub(super) struct EndEntry {
    pub(super) at_ms: u64,
    pub(super) after: Option<(String, usize)>,
}

/// A `[[phase]]`.
pub(super) struct Phase {
    at: usize,
    pub(super) lasts_ms: Option<u64>,
    /// Faults that are active for the whole phase.
    pub(super) specs: Vec<LocatedSpec>,
    pub(super) random: Option<RandomFaults>,
    pub(super) sequence: Vec<SequenceItem>,
    pub(super) faults: Vec<FaultEntry>,
    pub(super) repeat: Option<u64>,
    pub(super) until_ms: Option<u64>,
    pub(super) seed: Option<u64>,
}

/// `random` and `interval` of a phase.
pub(super) struct RandomFaults {
    pub(super) at: usize,
    pub(super) specs: Vec<FaultSpec>,
    pub(super) interval: Option<Duration>,
}

/// An item of a `sequence`.
pub(super) enum SequenceItem {
    /// Nothing happens for so many milliseconds.
    Wait(u64),
    Fault(FaultEntry),
}

/// One or more faults that begin and end together.
pub(super) struct FaultEntry {
    pub(super) name: Option<(String, usize)>,
    pub(super) specs: Vec<LocatedSpec>,
    pub(super) at_ms: u64,
    pub(super) lasts_ms: u64,
    pub(super) after: Option<(String, usize)>,
    pub(super) when: Option<Trigger>,
    /// The position of `when`.
    pub(super) when_at: usize,
    pub(super) recovery_ms: Option<u64>,
    pub(super) until_ms: Option<u64>,
    pub(super) seed: Option<u64>,
}

/// A fault with its position.
#[derive(Clone)]
pub(super) struct LocatedSpec {
    pub(super) at: usize,
    pub(super) spec: FaultSpec,
    /// Its target is the node that reports the event.
    pub(super) there: bool,
}

impl Phase {
    pub(super) fn error(&self, message: impl Display) -> TomlError {
        TomlError::new(self.at, message)
    }
}

const DOCUMENT_KEYS: [&str; 4] = ["seed", "end", "phase", "fault"];
const END_KEYS: [&str; 2] = ["at", "after"];
const PHASE_KEYS: [&str; 10] =
    ["name", "lasts", "faults", "random", "interval", "sequence", "fault", "repeat", "until", "seed"];
const SEQUENCE_KEYS: [&str; 6] = ["fault", "for", "when", "within", "until", "seed"];
const PHASE_FAULT_KEYS: [&str; 7] = ["fault", "at", "for", "when", "within", "until", "seed"];
const FAULT_KEYS: [&str; 10] =
    ["name", "fault", "at", "after", "for", "when", "within", "until", "recovery", "seed"];

/// Parses a schedule file.
pub(super) fn parse(text: &str, names: &Vocabulary) -> Result<Document, TomlError> {
    let parsed = toml_file::parse(text)?;
    let keys = Keys::new(parsed.get_ref(), 0, &DOCUMENT_KEYS)?;
    let document = Document {
        seed: keys.get("seed").map(seed).transpose()?,
        end: keys.get("end").map(end).transpose()?,
        phases: keys.tables("phase", &PHASE_KEYS, |keys| phase(keys, names))?,
        faults: keys.tables("fault", &FAULT_KEYS, |keys| fault_entry(keys, names))?,
    };
    if document.phases.is_empty() && document.faults.is_empty() && document.end.is_none() {
        let hint = "(hint: [[phase]] with lasts = \"10s\" and random = \"kill,pause\")";
        return Err(TomlError::new(0, format!("this schedule is empty {hint}")));
    }
    Ok(document)
}

fn end(value: Value<'_>) -> Result<EndEntry, TomlError> {
    let keys = Keys::of_value(value, &END_KEYS)?;
    Ok(EndEntry { at_ms: keys.time("at")?.unwrap_or(0), after: keys.name("after")? })
}

fn phase(keys: &Keys<'_>, names: &Vocabulary) -> Result<Phase, TomlError> {
    keys.name("name")?;
    let phase = Phase {
        at: keys.at,
        lasts_ms: keys.length("lasts")?,
        specs: keys
            .get("faults")
            .map(|value| specs_without_trigger(value, names))
            .transpose()?
            .unwrap_or_default(),
        random: keys.get("random").map(|value| random_faults(value, keys, names)).transpose()?,
        sequence: keys.get("sequence").map(|value| sequence(value, names)).transpose()?.unwrap_or_default(),
        faults: keys.tables("fault", &PHASE_FAULT_KEYS, |keys| fault_entry(keys, names))?,
        repeat: keys.get("repeat").map(whole_number).transpose()?,
        until_ms: keys.time("until")?,
        seed: keys.get("seed").map(seed).transpose()?,
    };
    let needs_length = !phase.specs.is_empty() || phase.random.is_some();
    let is_empty = phase.sequence.is_empty() && phase.faults.is_empty();
    if phase.lasts_ms.is_none() && (needs_length || is_empty) {
        return Err(phase.error("this phase needs a duration (hint: lasts = \"10s\")"));
    }
    if phase.repeat == Some(0) {
        return Err(keys.error("repeat", "`repeat` must be at least 1"));
    }
    if phase.random.is_none() && keys.get("interval").is_some() {
        return Err(keys.error("interval", "`interval` needs `random` (hint: random = \"kill,pause\")"));
    }
    Ok(phase)
}

fn random_faults(value: Value<'_>, keys: &Keys<'_>, names: &Vocabulary) -> Result<RandomFaults, TomlError> {
    Ok(RandomFaults {
        at: start(value),
        specs: specs_without_trigger(value, names)?.into_iter().map(|located| located.spec).collect(),
        interval: keys.length("interval")?.map(Duration::from_millis),
    })
}

fn sequence(value: Value<'_>, names: &Vocabulary) -> Result<Vec<SequenceItem>, TomlError> {
    let items =
        array(value, "an array such as [{ fault = \"kill\", for = \"1s\" }, { wait = \"1s\" }]")?.iter();
    let item = |value: Value<'_>| {
        if value.get_ref().as_table().is_some_and(|table| table.contains_key("wait")) {
            let keys = Keys::of_value(value, &["wait"])?;
            return Ok(SequenceItem::Wait(keys.length("wait")?.unwrap_or(0)));
        }
        Ok(SequenceItem::Fault(fault_entry(&Keys::of_value(value, &SEQUENCE_KEYS)?, names)?))
    };
    items.map(item).collect()
}

fn fault_entry(keys: &Keys<'_>, names: &Vocabulary) -> Result<FaultEntry, TomlError> {
    let needed =
        |key: &str, hint: &str| TomlError::new(keys.at, format!("a fault needs `{key}` (hint: {hint})"));
    let faults = keys.get("fault").ok_or_else(|| needed("fault", "fault = \"kill@leader\""))?;
    let when = keys.get("when").map(|value| trigger(value, keys)).transpose()?;
    if when.is_none() && keys.get("within").is_some() {
        return Err(keys.error("within", "`within` needs `when` (hint: when = \"leader-elected\")"));
    }
    let specs = if when.is_some() { specs(faults, names)? } else { specs_without_trigger(faults, names)? };
    // Each fault may say itself how long it lasts.
    let lengths: Option<Vec<u64>> = specs.iter().map(|located| located.spec.length_ms()).collect();
    let longest_ms = lengths.and_then(|lengths| lengths.into_iter().max());
    let lasts_ms = keys.length("for")?.or(longest_ms).ok_or_else(|| needed("for", "for = \"500ms\""))?;
    let entry = FaultEntry {
        name: keys.name("name")?,
        specs,
        at_ms: keys.time("at")?.unwrap_or(0),
        lasts_ms,
        after: keys.name("after")?,
        when,
        when_at: keys.get("when").map_or(keys.at, start),
        recovery_ms: keys.length("recovery")?,
        until_ms: keys.time("until")?,
        seed: keys.get("seed").map(seed).transpose()?,
    };
    match entry.specs.is_empty() {
        true => Err(TomlError::new(start(faults), "a fault is missing (hint: \"kill@leader\")")),
        false => Ok(entry),
    }
}

/// `leader-elected`, `leader-elected@n2`, or a table.
fn trigger(value: Value<'_>, entry: &Keys<'_>) -> Result<Trigger, TomlError> {
    let within_ms = entry.length("within")?.unwrap_or(WITHIN_MS);
    let event_at =
        |value: Value<'_>| parse_event(text(value)?).map_err(|error| TomlError::new(start(value), error));
    if value.get_ref().as_str().is_some() {
        let (event, node) = event_at(value)?;
        return Ok(Trigger { event: TriggerEvent::Event(event), node, within_ms });
    }
    let keys = Keys::of_value(value, &["event", "log", "node"])?;
    let event = match (keys.get("event"), keys.get("log")) {
        (Some(event), None) => match event_at(event)? {
            (event, None) => TriggerEvent::Event(event),
            (_, Some(_)) => return Err(keys.error("event", "the node belongs into `node` here")),
        },
        (None, Some(log)) => {
            let pattern = text(log)?;
            trigger::pattern(pattern).map_err(|error| {
                keys.error("log", format!("`{pattern}` is not a regular expression: {error}"))
            })?;
            TriggerEvent::Log(pattern.into())
        }
        _ => return Err(TomlError::new(start(value), "`when` needs either `event` or `log`")),
    };
    let node = keys
        .get("node")
        .map(|node| parse_node(text(node)?).map_err(|error| TomlError::new(start(node), error)));
    Ok(Trigger { event, node: node.transpose()?, within_ms })
}

/// Faults as in `--faults`, in one text or in an array of texts.
fn specs(value: Value<'_>, names: &Vocabulary) -> Result<Vec<LocatedSpec>, TomlError> {
    let texts = match value.get_ref() {
        DeValue::Array(values) => values.iter().collect(),
        _ => vec![value],
    };
    let mut specs = Vec::new();
    for value in texts {
        let list = text(value)?;
        let mut at = start(value) + 1;
        for part in list.split(',') {
            let indent = part.len() - part.trim_start().len();
            let fault = part.trim();
            if !fault.is_empty() && list.trim() != "none" {
                specs.push(spec(fault, at + indent, names)?);
            }
            at += part.len() + 1;
        }
    }
    Ok(specs)
}

fn spec(text: &str, at: usize, names: &Vocabulary) -> Result<LocatedSpec, TomlError> {
    // The event decides which node that is, but it is one node.
    let there = text.split_once("@there").filter(|(_, scope)| scope.is_empty() || scope.starts_with(':'));
    let there = there.map(|(fault, scope)| format!("{fault}@one{scope}"));
    let spec = names.fault(there.as_deref().unwrap_or(text)).map_err(|error| TomlError::new(at, error))?;
    Ok(LocatedSpec { at, spec: names.completed(spec), there: there.is_some() })
}

/// The same for faults that do not wait for an event, so that `there` has no meaning.
fn specs_without_trigger(value: Value<'_>, names: &Vocabulary) -> Result<Vec<LocatedSpec>, TomlError> {
    let specs = specs(value, names)?;
    match specs.iter().find(|located| located.there) {
        Some(located) => Err(TomlError::new(
            located.at,
            "`there` is the node that reports the event of `when`, which is missing (hint: when = \"leader-elected\")",
        )),
        None => Ok(specs),
    }
}

/// A position in a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// From 1.
    pub line: usize,
    /// From 1, in characters.
    pub column: usize,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.line, self.column)
    }
}

impl Position {
    /// The position after the first `at` bytes of a text.
    pub fn of(text: &str, at: usize) -> Position {
        let before = text.get(..at).unwrap_or(text);
        let start = before.rfind('\n').map_or(0, |end| end + 1);
        Position { line: before.matches('\n').count() + 1, column: before[start..].chars().count() + 1 }
    }
}
