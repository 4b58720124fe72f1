//! Logs with offsets, such as the partitions of Kafka or the streams of NATS.
//!
//! The operations are those of Jepsen's workload `kafka`. A value is a list of steps, and a step names its log:
//!
//! | step | result |
//! |---|---|
//! | `["send", log, message]` | `["send", log, [offset, message]]` |
//! | `["poll"]` | `["poll", {log: [[offset, message], …]}]` |
//!
//! `f` is `send`, `poll` or `txn`. A consumer reads on from its last position, until it is told to `assign` or
//! `subscribe`, or until a `crash`. After `subscribe`, other consumers may take over its logs at any time. Then only
//! the messages of one poll are in order. `seek-to-beginning` is an `assign` after which the consumer reads each log from its start.
//!
//! Polls that are marked with `final?` read each log from its start, and one that returns an empty list for a log has reached its end.
//! What they miss is lost. Without such polls, the last messages may only be late.

use hashbrown::{HashMap, HashSet};

use super::findings::{Evidence, Findings};
use super::{Object, committed_offsets};
use crate::anomaly::Anomaly;
use crate::history::{Datum, Operation, Outcome};
use crate::models::ModelKind;
use crate::question::ShapeError;
use crate::sorting::{SharedSort, ordered};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Action {
    /// It sent the message, or its outcome is unknown.
    Send,
    /// It failed to send the message.
    Refuse,
    Read,
}

#[derive(Clone, Copy)]
struct Entry<'h> {
    log: Datum,
    message: Datum,
    /// `None` if only the message is known.
    offset: Option<i64>,
    action: Action,
    operation: &'h Operation,
}

/// Two messages of a log that a consumer read one after the other.
struct Step<'h> {
    from: Entry<'h>,
    to: Entry<'h>,
}

#[derive(Default)]
struct Logs<'h> {
    entries: Vec<Entry<'h>>,
    steps: Vec<Step<'h>>,
    /// The first messages that consumers read from the start of a log.
    starts: Vec<Entry<'h>>,
    /// For each log, the last final poll that found its end.
    ends: HashMap<Datum, &'h Operation>,
    /// Whether consumers are given their logs. Then they may start in the middle of one, also at the end.
    has_assignments: bool,
}

/// What a consumer read last from each log.
#[derive(Default)]
struct Consumer<'h> {
    last: HashMap<Datum, Entry<'h>>,
    is_subscribed: bool,
    is_at_start: bool,
}

pub(super) fn judge(object: &Object<'_>, findings: &mut Findings) -> Result<(), ShapeError> {
    let mut logs = Logs::of(object)?;
    logs.entries.order_by_key(|entry| (entry.log, entry.offset, entry.message));
    let read: HashSet<(Datum, Datum)> =
        logs.of_action(Action::Read).map(|entry| (entry.log, entry.message)).collect();
    let is_read = |entry: &Entry<'_>| read.contains(&(entry.log, entry.message));
    let acknowledged = || logs.of_action(Action::Send).filter(|entry| entry.operation.outcome == Outcome::Ok);
    findings.count("sent", acknowledged().count());
    findings.count("read", read.len());
    findings.count("never read", acknowledged().filter(|entry| !is_read(entry)).count());
    if read.is_empty() {
        findings.leave_open(|| "no message was read, so nothing shows whether messages are lost".to_owned());
    }
    let mut last_read: HashMap<Datum, Option<i64>> = HashMap::new();
    for read in logs.of_action(Action::Read) {
        // Entries are in order of their offsets.
        last_read.insert(read.log, read.offset);
    }
    let is_behind = |entry: &&Entry<'_>| {
        entry.offset.is_some() && last_read.get(&entry.log).is_some_and(|last| entry.offset < *last)
    };
    let unread: Vec<Datum> =
        acknowledged().filter(is_behind).filter(|entry| !is_read(entry)).map(|entry| entry.message).collect();
    if !unread.is_empty() {
        findings.leave_open(|| {
            let unread = object.listed(&unread);
            format!("nobody read {unread}, but later messages were read (hint: let a consumer read each log from its start)")
        });
    }
    logs.report_skipped(object, is_read, findings);
    logs.report_missing_at_start(object, is_read, findings);
    logs.report_missing(object, is_read, findings);
    logs.report_messages(object, findings);
    logs.report_offsets(object, findings);
    logs.report_steps_back(object, findings);
    logs.report_order(object, findings);
    let sent: Vec<(Datum, i64)> =
        acknowledged().filter_map(|entry| Some((entry.log, entry.offset?))).collect();
    committed_offsets::judge(object, &sent, findings)
}

impl<'h> Logs<'h> {
    fn of(object: &Object<'h>) -> Result<Logs<'h>, ShapeError> {
        let mut logs = Logs::default();
        let mut consumers: HashMap<u64, Consumer<'h>> = HashMap::new();
        for &operation in &object.operations {
            let consumer = consumers.entry(operation.process).or_default();
            match object.history.f(operation) {
                "send" | "poll" | "txn" => {
                    let first = logs.entries.len();
                    logs.read_steps(object, operation)?;
                    // A poll without an answer may have moved the consumer.
                    consumer.is_at_start &= operation.outcome == Outcome::Ok;
                    if consumer.is_subscribed {
                        consumer.last.clear();
                    }
                    let is_located =
                        |entry: &&Entry<'_>| entry.action == Action::Read && entry.offset.is_some();
                    for &to in logs.entries[first..].iter().filter(is_located) {
                        match consumer.last.insert(to.log, to) {
                            Some(from) => logs.steps.push(Step { from, to }),
                            None => logs.starts.extend(consumer.is_at_start.then_some(to)),
                        }
                    }
                }
                f @ ("assign" | "subscribe" | "crash" | "seek-to-beginning") => {
                    logs.has_assignments = true;
                    let is_at_start = f == "seek-to-beginning" && operation.outcome == Outcome::Ok;
                    *consumer =
                        Consumer { is_subscribed: f == "subscribe", is_at_start, ..Consumer::default() };
                }
                // The consumer lists its positions, for people.
                "debug-topic-partitions" => {}
                committed_offsets::COMMIT | committed_offsets::LIST => {}
                _ => {
                    let hint = "it has `send`, `poll`, `txn`, `assign`, `subscribe` and `crash`";
                    return Err(object.unknown_operation(operation, ModelKind::Log, hint));
                }
            }
        }
        Ok(logs)
    }

    /// Adds what one operation sent and read.
    fn read_steps(&mut self, object: &Object<'h>, operation: &'h Operation) -> Result<(), ShapeError> {
        let values = &object.history.values;
        let is_known = operation.outcome == Outcome::Ok;
        let value = if is_known { operation.result } else { operation.argument };
        let wrong = || {
            let shown = values.to_json(value);
            let hint = r#"such as [["send", "x", [0, 7]], ["poll", {"x": [[0, 7]]}]]"#;
            object.error(operation, format!("`{shown}` is not a list of steps (hint: {hint})"))
        };
        // The message of a `send` without a result has no offset yet.
        let located = |item: Datum| match values.as_list(item) {
            Some(&[offset, message]) if offset.is_null() => Some((None, message)),
            Some(&[offset, message]) => Some((Some(offset.as_integer()?), message)),
            _ => None,
        };
        for &step in values.as_list(value).ok_or_else(wrong)? {
            let (&name, rest) = values.as_list(step).and_then(<[Datum]>::split_first).ok_or_else(wrong)?;
            match (values.as_text(name), rest) {
                (Some("send"), &[log, message]) => {
                    let (offset, message) = match is_known {
                        true => located(message).ok_or_else(wrong)?,
                        false => (None, message),
                    };
                    let action =
                        if operation.outcome == Outcome::Fail { Action::Refuse } else { Action::Send };
                    let log = object.number_or_text(log);
                    self.entries.push(Entry { log, message, offset, action, operation });
                }
                // It read nothing, or its result is not known.
                (Some("poll"), _) if !is_known || rest.iter().all(|value| value.is_null()) => {}
                (Some("poll"), &[logs]) => {
                    for &[log, messages] in values.as_map(logs).ok_or_else(wrong)?.as_chunks::<2>().0 {
                        let log = object.number_or_text(log);
                        let messages = values.as_list(messages).ok_or_else(wrong)?;
                        if operation.is_final && messages.is_empty() {
                            self.ends.insert(log, operation);
                        }
                        for &item in messages {
                            let (offset, message) = located(item).ok_or_else(wrong)?;
                            let action = Action::Read;
                            self.entries.push(Entry { log, message, offset, action, operation });
                        }
                    }
                }
                _ => return Err(wrong()),
            }
        }
        Ok(())
    }

    fn of_action(&self, action: Action) -> impl Iterator<Item = &Entry<'h>> {
        self.entries.iter().filter(move |entry| entry.action == action)
    }

    /// The acknowledged messages that a consumer passed over, each with the first such step.
    fn passed(&self) -> Vec<(&Entry<'h>, &Step<'h>)> {
        let sent: Vec<&Entry<'_>> =
            self.of_action(Action::Send).filter(|entry| entry.offset.is_some()).collect();
        let mut passed: Vec<(&Entry<'_>, &Step<'_>)> = Vec::new();
        let mut known = HashSet::new();
        for step in &self.steps {
            let after = |entry: &&Entry<'_>| (entry.log, entry.offset) <= (step.from.log, step.from.offset);
            let first = sent.partition_point(after);
            let between = sent[first..]
                .iter()
                .take_while(|entry| (entry.log, entry.offset) < (step.to.log, step.to.offset));
            passed.extend(
                between
                    .filter(|entry| known.insert((entry.log, entry.offset, entry.message)))
                    .map(|&entry| (entry, step)),
            );
        }
        passed
    }

    /// Reports messages that a consumer passed over. They are lost if nobody read them.
    fn report_skipped(
        &self,
        object: &Object<'h>,
        is_read: impl Fn(&Entry<'h>) -> bool,
        findings: &mut Findings,
    ) {
        let (skipped, lost): (Vec<_>, Vec<_>) =
            self.passed().into_iter().partition(|(entry, _)| is_read(entry));
        for (anomaly, messages) in [(Anomaly::LostElement, lost), (Anomaly::SkippedElement, skipped)] {
            findings.add(anomaly.clone(), messages.len(), object, |describer| {
                let (first, step) = messages[0];
                let all: Vec<Datum> = messages.iter().map(|(entry, _)| entry.message).collect();
                let shown = messages
                    .iter()
                    .flat_map(|(entry, step)| [entry.operation, step.from.operation, step.to.operation]);
                Evidence {
                    operations: shown.collect(),
                    culprit: step.to.operation,
                    sentence: format!(
                        "{} {}: {} was sent to {} at offset {}, but {} read offset {} after {}{}",
                        object.listed(&all),
                        if anomaly == Anomaly::LostElement {
                            "never arrived"
                        } else {
                            "did not reach all consumers"
                        },
                        describer.value(first.message),
                        describer.value(first.log),
                        shown_offset(first),
                        describer.client(step.to.operation),
                        shown_offset(&step.to),
                        shown_offset(&step.from),
                        describer.when(step.to.operation)
                    ),
                }
            });
        }
    }

    /// Reports acknowledged messages that nobody read, although a consumer read their log from its start and found later ones.
    fn report_missing_at_start(
        &self,
        object: &Object<'h>,
        is_read: impl Fn(&Entry<'h>) -> bool,
        findings: &mut Findings,
    ) {
        let mut latest: HashMap<Datum, &Entry<'_>> = HashMap::new();
        for start in &self.starts {
            let known = latest.entry(start.log).or_insert(start);
            *known = if start.offset > known.offset { start } else { known };
        }
        let unread = self.of_action(Action::Send).filter(|sent| sent.offset.is_some() && !is_read(sent));
        let start =
            |sent: &Entry<'_>| latest.get(&sent.log).copied().filter(|start| sent.offset < start.offset);
        let lost: Vec<_> = unread.filter_map(|sent| Some((sent, start(sent)?))).collect();
        findings.add(Anomaly::LostElement, lost.len(), object, |describer| {
            let (first, start) = lost[0];
            Evidence {
                operations: lost.iter().flat_map(|(sent, start)| [sent.operation, start.operation]).collect(),
                culprit: start.operation,
                sentence: format!(
                    "{} never arrived: {} was sent to {} at offset {}, but {} read that log from its start and first found offset {}{}",
                    object.listed(&lost.iter().map(|(sent, _)| sent.message).collect::<Vec<_>>()),
                    describer.value(first.message),
                    describer.value(first.log),
                    shown_offset(first),
                    describer.client(start.operation),
                    shown_offset(start),
                    describer.when(start.operation)
                ),
            }
        });
    }

    /// Reports acknowledged messages that the final polls did not find.
    fn report_missing(
        &self,
        object: &Object<'h>,
        is_read: impl Fn(&Entry<'h>) -> bool,
        findings: &mut Findings,
    ) {
        if !object.operations.iter().any(|operation| operation.is_final) {
            return;
        }
        let is_reader = |read: &&Entry<'_>| {
            read.operation.is_final
                || self.ends.get(&read.log).is_some_and(|end| end.process == read.operation.process)
        };
        let found: HashSet<(Datum, Datum)> =
            self.of_action(Action::Read).filter(is_reader).map(|read| (read.log, read.message)).collect();
        // What a consumer has passed is reported already.
        let passed: HashSet<(Datum, Datum)> =
            self.passed().iter().map(|(sent, _)| (sent.log, sent.message)).collect();
        let (mut lost, mut open) = (Vec::new(), Vec::new());
        for sent in self.of_action(Action::Send).filter(|sent| sent.operation.outcome == Outcome::Ok) {
            let message = (sent.log, sent.message);
            if found.contains(&message) || passed.contains(&message) || self.has_assignments && is_read(sent)
            {
                continue;
            }
            match self.ends.get(&sent.log) {
                Some(&end) if sent.operation.completed_at() < Some(end.invoked_at) => lost.push((sent, end)),
                _ if is_read(sent) => {}
                _ => open.push(sent.message),
            }
        }
        if !open.is_empty() {
            findings.leave_open(|| {
                format!(
                    "nobody read {}, and the final polls did not reach the end of the log",
                    object.listed(&open)
                )
            });
        }
        findings.add(Anomaly::LostElement, lost.len(), object, |describer| {
            let (first, end) = lost[0];
            Evidence {
                operations: lost.iter().flat_map(|&(sent, end)| [sent.operation, end]).collect(),
                culprit: end,
                sentence: format!(
                    "{} {}: {} was sent to {} at offset {}, but it was missing when the log was read to its end{}",
                    object.listed(&lost.iter().map(|(sent, _)| sent.message).collect::<Vec<_>>()),
                    if is_read(first) { "disappeared" } else { "never arrived" },
                    describer.value(first.message),
                    describer.value(first.log),
                    shown_offset(first),
                    describer.when(end)
                ),
            }
        });
    }

    /// Reports messages that were read but never sent, and messages that are in a log more often than they were sent.
    fn report_messages(&self, object: &Object<'h>, findings: &mut Findings) {
        let mut entries = self.entries.clone();
        entries.order_by_key(|entry| (entry.log, entry.message, entry.action));
        let (mut phantom, mut duplicated) = (Vec::new(), Vec::new());
        for same in entries.chunk_by(|one, other| (one.log, one.message) == (other.log, other.message)) {
            let sends = same.iter().filter(|entry| entry.action == Action::Send);
            let sent_at = sends.clone().map(|entry| entry.operation.invoked_at).min();
            let mut reads = same.iter().filter(|entry| entry.action == Action::Read);
            let is_early =
                |read: &&Entry<'_>| read.operation.completed_at() < Some(sent_at.unwrap_or(u32::MAX));
            if let Some(&read) = reads.find(is_early) {
                phantom.push((read, same.iter().find(|entry| entry.action == Action::Refuse).copied()));
            }
            let offsets = ordered(same.iter().filter_map(|entry| entry.offset));
            if sent_at.is_some() && offsets.len() > sends.count() {
                duplicated.push((same, offsets));
            }
        }
        findings.add(Anomaly::PhantomElement, phantom.len(), object, |describer| {
            let (read, failed) = phantom[0];
            let why = match (self.of_action(Action::Send).any(|send| send.is_same(&read)), failed) {
                (true, _) => "it was sent only later".to_owned(),
                (false, Some(failed)) => describer.aborted(failed.operation, "sent it"),
                (false, None) => "no operation ever sent it".to_owned(),
            };
            Evidence {
                operations: phantom.iter().map(|(read, _)| read.operation).collect(),
                culprit: read.operation,
                sentence: format!(
                    "{} read {} from {}{}, but {why}",
                    describer.client(read.operation),
                    describer.value(read.message),
                    describer.value(read.log),
                    describer.when(read.operation)
                ),
            }
        });
        findings.add(Anomaly::DuplicatedElement, duplicated.len(), object, |describer| {
            let (same, offsets) = &duplicated[0];
            let messages: Vec<Datum> = duplicated.iter().map(|(same, _)| same[0].message).collect();
            let offsets: Vec<String> = offsets.iter().map(i64::to_string).collect();
            Evidence {
                operations: same.iter().map(|entry| entry.operation).collect(),
                culprit: same[same.len() - 1].operation,
                sentence: format!(
                    "{} came more often than sent: {} is in {} at the offsets {}",
                    object.listed(&messages),
                    describer.value(same[0].message),
                    describer.value(same[0].log),
                    offsets.join(", ")
                ),
            }
        });
    }

    /// Reports offsets with several messages.
    fn report_offsets(&self, object: &Object<'h>, findings: &mut Findings) {
        let located: Vec<Entry<'_>> =
            self.entries.iter().filter(|entry| entry.offset.is_some()).copied().collect();
        let same = located.chunk_by(|one, other| (one.log, one.offset) == (other.log, other.offset));
        // Messages are in order, so the last one differs if any does.
        let different: Vec<_> = same.filter(|same| same[0].message != same[same.len() - 1].message).collect();
        findings.add(Anomaly::ConflictingOffset, different.len(), object, |describer| {
            let (first, last) = (different[0][0], different[0][different[0].len() - 1]);
            Evidence {
                operations: vec![first.operation, last.operation],
                culprit: last.operation,
                sentence: format!(
                    "offset {} of {} was {} for {}, and {} for {}",
                    shown_offset(&first),
                    describer.value(first.log),
                    describer.value(first.message),
                    describer.client(first.operation),
                    describer.value(last.message),
                    describer.client(last.operation)
                ),
            }
        });
    }

    /// Reports consumers that read an offset, and then the same or a lower one.
    fn report_steps_back(&self, object: &Object<'h>, findings: &mut Findings) {
        let back: Vec<&Step<'_>> =
            self.steps.iter().filter(|step| step.to.offset <= step.from.offset).collect();
        findings.add(Anomaly::OffsetWentBack, back.len(), object, |describer| {
            let Step { from, to } = back[0];
            Evidence {
                operations: vec![from.operation, to.operation],
                culprit: to.operation,
                sentence: format!(
                    "{} read offset {} of {} after offset {}{}",
                    describer.client(to.operation),
                    shown_offset(to),
                    describer.value(to.log),
                    shown_offset(from),
                    describer.when(to.operation)
                ),
            }
        });
    }

    /// Reports messages with a lower offset than one that had been acknowledged before they were sent.
    fn report_order(&self, object: &Object<'h>, findings: &mut Findings) {
        let mut sent: Vec<&Entry<'_>> =
            self.of_action(Action::Send).filter(|entry| entry.offset.is_some()).collect();
        sent.order_by_key(|entry| (entry.log, entry.operation.invoked_at));
        let mut reordered = Vec::new();
        for sent in sent.chunk_by(|one, other| one.log == other.log) {
            let mut completed = sent.to_vec();
            completed.order_by_key(|entry| entry.operation.completed_at());
            let mut completed = completed.into_iter().peekable();
            let mut highest: Option<&Entry<'_>> = None;
            for &entry in sent {
                let invoked_at = Some(entry.operation.invoked_at);
                while let Some(before) =
                    completed.next_if(|other| other.operation.completed_at() < invoked_at)
                {
                    highest = highest.filter(|highest| highest.offset > before.offset).or(Some(before));
                }
                reordered.extend(
                    highest.filter(|highest| highest.offset > entry.offset).map(|highest| (highest, entry)),
                );
            }
        }
        findings.add(Anomaly::Reordered, reordered.len(), object, |describer| {
            let (earlier, later) = reordered[0];
            Evidence {
                operations: vec![earlier.operation, later.operation],
                culprit: later.operation,
                sentence: format!(
                    "{} sent {} to {}{} and got offset {}, but {} had been acknowledged before with offset {}",
                    describer.client(later.operation),
                    describer.value(later.message),
                    describer.value(later.log),
                    describer.when(later.operation),
                    shown_offset(later),
                    describer.value(earlier.message),
                    shown_offset(earlier)
                ),
            }
        });
    }
}

impl Entry<'_> {
    /// Whether it is the same message in the same log.
    fn is_same(&self, other: &Entry<'_>) -> bool {
        (self.log, self.message) == (other.log, other.message)
    }
}

fn shown_offset(entry: &Entry<'_>) -> String {
    entry.offset.map_or_else(|| "?".to_owned(), |offset| offset.to_string())
}
