//! Cuts a part out of a history, so that the part is a history again.
//!
//! Every prefix of a valid history is valid, and so are all operations on some of its keys. Other parts can be invalid although
//! the whole history is valid, so the user gets a warning. Operations stay whole, except for those that are open at the end.
//! The events of the nemesis stay too, because they explain the history.

use std::collections::HashMap;

use clap::Args;
use rafture_checker::history::{Datum, EventKind, Outcome, ParsedHistory, Process, RecordedEvent};
use serde_json::Value;

use crate::duration::Span;
use crate::error::Error;

#[derive(Debug, Args)]
pub(super) struct Part {
    /// Keep only operations on this key; repeatable
    #[arg(long, value_name = "KEY")]
    key: Vec<String>,
    /// Keep only events up to this time after the start
    #[arg(long, value_name = "DURATION")]
    until: Option<Span>,
    /// Keep only this many operations
    #[arg(long, short = 'n', value_name = "COUNT")]
    operations: Option<usize>,
    /// Drop operations that were complete at this time; a valid history can become invalid
    #[arg(long, value_name = "DURATION")]
    from: Option<Span>,
    /// Keep only operations of this process; repeatable; a valid history can become invalid
    #[arg(long, value_name = "PROCESS")]
    process: Vec<String>,
}

/// Returns the events of the part, in their order.
pub(super) fn cut(recorded: &ParsedHistory, part: &Part) -> Result<Vec<RecordedEvent>, Error> {
    let keys = keys(recorded, &part.key)?;
    let processes = processes(recorded, &part.process)?;
    let until = part.until.map(|until| until.0.as_nanos());
    // They are in the order of their invocations.
    let mut all = recorded.history.operations.iter();
    // For each process, whether to keep its open operation.
    let mut open: HashMap<u64, bool> = HashMap::new();
    let (mut kept, mut operations) = (Vec::new(), 0);
    for event in &recorded.events {
        if until.is_some_and(|until| u128::from(event.time) > until) {
            break;
        }
        let Process::Client(process) = event.process else {
            kept.push(*event);
            continue;
        };
        if event.kind == EventKind::Invoke {
            let operation = all.next().expect("each invocation has an operation");
            // An operation with unknown outcome is never complete.
            let end = operation.completed_ns().filter(|_| operation.outcome != Outcome::Info);
            let is_wanted = (keys.is_empty() || keys.contains(&event.key))
                && (processes.is_empty() || processes.contains(&process))
                && part.from.is_none_or(|from| end.is_none_or(|end| u128::from(end) >= from.0.as_nanos()));
            if is_wanted && part.operations == Some(operations) {
                break;
            }
            operations += usize::from(is_wanted);
            open.insert(process, is_wanted);
        }
        if open.get(&process) == Some(&true) {
            kept.push(*event);
        }
    }
    if part.from.is_some() || !processes.is_empty() {
        tracing::warn!("the part can be invalid although the whole history is valid");
    }
    Ok(kept)
}

/// Finds processes by their numbers or names.
fn processes(recorded: &ParsedHistory, names: &[String]) -> Result<Vec<u64>, Error> {
    let history = &recorded.history;
    let find = |name: &String| {
        let found =
            history.operations.iter().find(|operation| history.process_name(operation).to_string() == *name);
        let missing = || Error::Argument(format!("the history has no process {name}"));
        found.map(|operation| operation.process).ok_or_else(missing)
    };
    names.iter().map(find).collect()
}

/// Finds keys by their names, which are texts or JSON.
fn keys(recorded: &ParsedHistory, names: &[String]) -> Result<Vec<Datum>, Error> {
    let values = &recorded.history.values;
    let find = |name: &String| {
        let json: Option<Value> = serde_json::from_str(name).ok();
        let is_named = |key: Datum| {
            values.as_text(key) == Some(name)
                || json.as_ref().is_some_and(|json| values.to_json(key) == *json)
        };
        let mut keys = recorded.history.operations.iter().map(|operation| operation.key);
        let found = keys.find(|&key| is_named(key));
        found.ok_or_else(|| Error::Argument(format!("the history has no key `{name}`")))
    };
    names.iter().map(find).collect()
}
