//! Events as different programs write them: with other spellings, without processes, or without invocations. Here they become
//! operations.

use super::super::operation::History;
use super::super::values::Datum;
use super::super::{Event, EventKind, Process, RecordedEvent};
use super::excerpt::Excerpt;
use super::field_names::FieldMap;
use super::fields::{Found, Names, Raw};
use super::names;
use super::unused::UnusedFields;
use super::whole_operations::{self, Fields};
use crate::lines::ParseError;

/// What the events of a history have shown so far.
#[derive(Debug, Default)]
pub(super) struct Events {
    pub(super) names: Names,
    pub(super) unused: UnusedFields,
    pub(super) excerpt: Excerpt,
    /// If the history has one file for each client: the client of the events that name none.
    pub(super) file_client: Option<Process>,
    /// The number of records that had both ends of their operation.
    pub(super) whole_operations: u64,
}

impl Events {
    pub(super) fn new(map: FieldMap) -> Events {
        Events { names: Names::new(map), ..Events::default() }
    }

    /// The event that has these fields.
    ///
    /// # Errors
    /// What is wrong with them.
    pub(super) fn understand(
        &mut self,
        history: &mut History,
        fields: &[(Datum, Raw<'_>)],
    ) -> Result<Found, String> {
        let mut unused = Vec::new();
        let single = match self.whole_operations {
            0 => self.names.event(history, fields, &mut unused),
            _ => Err(String::new()),
        };
        if single.is_ok() {
            return single;
        }
        match whole_operations::split(&mut history.values, &self.names.map, fields) {
            Some([invocation, completion]) => self.whole_operation(history, &invocation, &completion),
            None if self.whole_operations > 0 => {
                Err("this operation lacks its start or its end, which the ones before it have".into())
            }
            None => single.inspect_err(|_| self.note_names(history, &unused, 1)),
        }
    }

    fn whole_operation(
        &mut self,
        history: &mut History,
        invocation: &Fields<'_>,
        completion: &Fields<'_>,
    ) -> Result<Found, String> {
        let mut first = self.names.event(history, invocation, &mut Vec::new())?;
        let mut found = self.names.event(history, completion, &mut Vec::new())?;
        if first.event.time > found.event.time || first.event.time == Event::UNKNOWN {
            return Err("an operation ends before its start, or has no start".into());
        }
        // The client of such a record goes on after an unknown outcome, but a process must not.
        let is_alone =
            !found.has_process && self.file_client.is_none() || found.event.kind == EventKind::Info;
        self.whole_operations += 1;
        for event in [&mut first, &mut found].into_iter().filter(|_| is_alone) {
            let name = format!("of operation {}", self.whole_operations);
            (event.event.process, event.has_process) = (history.values.process(&name), true);
        }
        Ok(Found { invocation: Some(first.into()), ..found })
    }

    fn note_names(&mut self, history: &History, fields: &[[Datum; 2]], line: u32) {
        fields.iter().for_each(|&[name, _]| self.unused.note_name(&history.values, name, line));
    }

    /// Adds the fields that were not understood to an error, because one of them may be what is missing.
    pub(super) fn explain(&self, history: &History, mut error: ParseError) -> ParseError {
        if let Some(names) =
            self.unused.listed(&history.values).filter(|_| !error.message.contains("`--map "))
        {
            error.message +=
                &format!("; not understood: {names} (hint: name fields with `--map process=NAME,…`)");
        }
        error
    }

    /// Adds an event. Its time is known.
    ///
    /// # Errors
    /// See [`History::of`]. Unlike there, these are allowed:
    /// - transactions without invocations, as people write them by hand for Elle;
    /// - an `info` of a client that has no open operation, if no operation has its function. Jepsen's clients log such events;
    /// - completions at the beginning of an excerpt.
    pub(super) fn add(&mut self, history: &mut History, mut found: Found, line: u32) -> Result<(), String> {
        if let Some(invocation) = found.invocation.take() {
            self.add(history, *invocation, line)?;
        }
        match self.file_client {
            Some(client) if !found.has_process => (found.event.process, found.has_process) = (client, true),
            // Each file of several counts for itself.
            None if found.index != Event::UNKNOWN => history.indices.note(found.index, line),
            _ => {}
        }
        let Process::Client(process) = found.event.process else {
            if found.event.f.is_null() {
                found.event.f = history.values.text("txn");
            }
            return history.push_recorded(&found.event, line);
        };
        if found.event.f.is_null() && history.open_f(process).is_none() && has_other_f(history, &found) {
            self.note_names(history, &found.unused, line);
            return Err("an event has no `f`".into());
        }
        found.event.f = match found.event.f {
            Datum::NULL => {
                let invoked = history.open_f(process).filter(|_| found.event.kind != EventKind::Invoke);
                invoked.unwrap_or_else(|| history.values.text("txn"))
            }
            f if history.is_verbatim => f,
            f => names::usual_spelling(&mut history.values, f),
        };
        note_seek(history, &mut found, process);
        let operations = history.operations.len();
        let added =
            found.take_result(&history.values).and_then(|()| self.pair(history, &found, process, line));
        self.note_names(history, &found.unused, line);
        added?;
        // A completion may have brought its own invocation, with a process of its own.
        let invoked = history.operations.get(operations).map(|operation| operation.process);
        let invocation =
            invoked.map(|process| (process, RecordedEvent { kind: EventKind::Invoke, ..found.event }));
        let completion =
            (found.event.kind != EventKind::Invoke).then_some((invoked.unwrap_or(process), found.event));
        for (process, event) in invocation.into_iter().chain(completion) {
            found.unused.iter().try_for_each(|&field| self.unused.note(history, (process, &event), field))?;
        }
        Ok(())
    }

    /// Adds the event of a client.
    fn pair(&mut self, history: &mut History, found: &Found, process: u64, line: u32) -> Result<(), String> {
        let &Found { mut event, has_process, is_final, .. } = found;
        let is_invocation = event.kind == EventKind::Invoke;
        let is_idle = |history: &History| !has_process || history.open_f(process).is_none();
        if event.kind == EventKind::Info && history.is_log_entry(&event) && is_idle(history) {
            if !has_process {
                event.process = Process::Nemesis;
            }
            return history.push_log_entry(&event, line);
        }
        if *history.has_processes.get_or_insert(has_process) != has_process {
            return Err(
                "only some of the events have a `process` (hint: the number or the name of the client)"
                    .into(),
            );
        }
        if history.lacks_invocations && is_invocation {
            self.excerpt.adopt(history)?;
        }
        let may_lack_invocations = history.lacks_invocations || history.operations.is_empty();
        if may_lack_invocations && !is_invocation && history.values.as_text(event.f) == Some("txn") {
            (history.lacks_invocations, history.is_untimed) = (true, true);
            if !has_process {
                // Nothing says that two of them have the same client.
                event.process = Process::Client(history.operations.len() as u64);
            }
            history.push_recorded(&RecordedEvent { kind: EventKind::Invoke, ..event }, line)?;
        } else if !is_invocation && self.excerpt.may_begin_with(history, process) {
            return self.excerpt.add(history, (process, &event), line);
        }
        if !has_process && is_invocation && history.open_f(process).is_some() {
            return Err(
                "an operation begins before the previous one completed, so each event needs a `process` \
                    (hint: the number or the name of the client)"
                    .into(),
            );
        }
        history.push_recorded(&event, line)?;
        if is_final {
            history.mark_final(event.process);
        }
        Ok(())
    }
}

/// Jepsen marks an `assign` after which the consumer reads from the start with a field. Operations have no such fields, so it gets a name
/// of its own.
fn note_seek(history: &mut History, found: &mut Found, process: u64) {
    const SEEK: &str = "seek-to-beginning";
    let values = &history.values;
    if values.as_text(found.event.f) != Some("assign") {
        return;
    }
    let is_mark = |[name, _]: &[Datum; 2]| values.as_text(*name).is_some_and(|name| name.starts_with(SEEK));
    let mark = found.unused.iter().position(is_mark).map(|place| found.unused.remove(place)[1]);
    let seeks = match history.open_f(process) {
        Some(invoked) => values.as_text(invoked) == Some(SEEK),
        None => mark == Some(Datum::boolean(true)),
    };
    if seeks {
        found.event.f = history.values.text(SEEK);
    }
}

/// Only transactions need no `f`. Whether this event is none, and has a field that may be its `f`.
fn has_other_f(history: &History, found: &Found) -> bool {
    let values = &history.values;
    let steps = values.as_list(found.event.value);
    let is_transaction =
        steps.is_some_and(|steps| steps.last().is_none_or(|&last| values.as_list(last).is_some()));
    !is_transaction && found.unused.iter().any(|&[_, value]| values.as_text(value).is_some())
}
