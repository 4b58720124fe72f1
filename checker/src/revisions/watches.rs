//! The guarantees of a watch: <https://etcd.io/docs/v3.6/learning/api_guarantees/#watch-apis>.
//!
//! The replay has compared the content of each event with the store, which includes whether the event creates its key. *Resumable* is
//! *reliable* from the start revision on.

use crate::anomaly::Anomaly;
use std::collections::BTreeMap;

use super::call::Call;
use super::findings::Findings;
use super::message::Message;
use super::real_time::RealTime;
use super::sightings::Sighting;
use super::store::{State, Store};
use super::streams::{Watch, reach};

struct Check<'a, 'h> {
    watch: &'a Watch<'h>,
    store: &'a Store<'h>,
    real_time: &'a RealTime<'h>,
    findings: &'a mut Findings<'h>,
    /// The events so far, by revision and key.
    received: BTreeMap<(i64, &'h str), &'h Call<'h>>,
    /// The highest progress notification so far.
    progress: (i64, Option<&'h Call<'h>>),
}

/// Checks one watch, and returns the number of its events.
pub(super) fn check<'h>(
    watch: &Watch<'h>,
    store: &Store<'h>,
    real_time: &RealTime<'h>,
    findings: &mut Findings<'h>,
) -> u64 {
    let mut check =
        Check { watch, store, real_time, findings, received: BTreeMap::new(), progress: (0, None) };
    for &(response, call) in &watch.responses {
        let events = response.list("events");
        if response.flag("canceled") {
            check.end(response.number("compact_revision"), call);
        } else if events.is_empty() {
            check.progress(response.store_revision(), call);
        }
        for (place, event) in events.into_iter().enumerate() {
            check.event(Sighting::of_event(event, call), place == 0);
            check.previous(event, call);
        }
    }
    check.completeness();
    check.received.len() as u64
}

impl<'h> Check<'_, 'h> {
    fn report(
        &mut self,
        anomaly: Anomaly,
        call: &'h Call<'h>,
        text: &str,
        witnesses: &[Option<&'h Call<'h>>],
    ) {
        let Watch { request, first, created_by, .. } = *self.watch;
        let text = format!("has a watch on {} from revision {first} that {text}", request.keys());
        self.findings.add(anomaly, call, text, &[witnesses, &[Some(created_by)]].concat());
    }

    fn end(&mut self, compacted: i64, call: &'h Call<'h>) {
        let is_requested =
            self.real_time.compactions.get(&compacted).is_some_and(|compact| compact.start() < call.end());
        if compacted > 0 && (!is_requested || compacted <= self.watch.request.number("start_revision")) {
            let why = if is_requested { "does not affect the watch" } else { "nobody had requested" };
            self.report(
                Anomaly::WrongError,
                call,
                &format!("was canceled for a compaction at {compacted}, which {why}"),
                &[],
            );
        }
    }

    fn progress(&mut self, revision: i64, call: &'h Call<'h>) {
        // A client resumes after the notification, and would get events that it did not ask for.
        if revision + 1 < self.watch.request.number("start_revision") {
            self.report(
                Anomaly::WatchProgressBeforeStart,
                call,
                &format!("got a progress notification for revision {revision}"),
                &[],
            );
        }
        if revision > self.progress.0 {
            self.progress = (revision, Some(call));
        }
    }

    fn event(&mut self, seen: Sighting<'h>, begins_response: bool) {
        let latest = self.received.last_key_value().map(|(&(revision, _), &call)| (revision, call));
        let (latest, latest_call) = (latest.map_or(0, |one| one.0), latest.map(|one| one.1));
        let first_time = self.received.insert((seen.revision, seen.key), seen.call);
        let is_requested = self.watch.request.keys().has(seen.key) && self.watch.passes(seen.put.is_none());
        let (anomaly, how, witness) = match seen.revision {
            _ if first_time.is_some() => (Anomaly::WatchNotUnique, " twice".into(), first_time),
            revision if revision < latest => {
                (Anomaly::WatchNotOrdered, format!(" after revision {latest}"), latest_call)
            }
            revision if revision < self.watch.request.number("start_revision") => {
                (Anomaly::WatchEventBeforeStart, String::new(), None)
            }
            revision if revision <= self.progress.0 => (
                Anomaly::WatchNotBookmarkable,
                format!(" after a progress notification for revision {}", self.progress.0),
                self.progress.1,
            ),
            revision if revision == latest && begins_response => {
                (Anomaly::WatchNotAtomic, " apart from the rest of that revision".into(), latest_call)
            }
            _ if !is_requested => {
                (Anomaly::WatchEventNotRequested, " against its range or its filters".into(), None)
            }
            _ => return,
        };
        self.report(anomaly, seen.call, &format!("got {seen}{how}"), &[witness]);
    }

    fn previous(&mut self, event: Message<'h>, call: &'h Call<'h>) {
        let (Sighting { revision, key, .. }, previous) =
            (Sighting::of_event(event, call), event.at("prev_kv").key_value());
        // etcd looks it up when it sends the event. By then it may be compacted, or etcd has forgotten the wish of a canceled watch.
        let is_due = self.watch.request.flag("prev_kv")
            && self.watch.canceled_at > call.end()
            && self.real_time.maybe_compacted.reached(revision, call.end()).is_none();
        if (is_due || previous.is_some())
            && let Err((text, source)) = self.store.expect(key, revision - 1, previous)
        {
            self.report(
                Anomaly::WatchWrongPrevious,
                call,
                &format!("got revision {revision}, whose prev_kv {text}"),
                &[source],
            );
        }
    }

    /// Reports the first event that the watch has passed without getting it.
    fn completeness(&mut self) {
        let (watch, store) = (self.watch, self.store);
        let first_lost = |key: &'h str| {
            let mut changes =
                store.between(key, watch.first, watch.last).iter().filter(|version| version.source.is_some());
            let lost = changes.find(|one| {
                !self.received.contains_key(&(one.revision, key)) && watch.passes(one.state == State::Absent)
            });
            Some((key, *lost?))
        };
        let lost = store.keys(watch.request.keys()).into_iter().filter_map(first_lost);
        let Some((key, lost)) = lost.min_by_key(|(_, version)| version.revision) else { return };
        let mut reaches = watch.responses.iter().map(|&(response, call)| (reach(response, call), call));
        let (reached, call) =
            reaches.find(|&(reached, _)| reached >= lost.revision).expect("`last` is the highest reach");
        // A compaction must cancel the watch, or leave the event alone. Which of the two tells different bugs apart.
        let mut compactions = self.real_time.compactions.range(lost.revision..=reached);
        let compaction = compactions.find(|(_, compact)| compact.start() < call.end());
        let anomaly = match compaction {
            Some((&revision, _)) if revision == lost.revision => Anomaly::WatchNotReliableAtCompaction,
            Some(_) => Anomaly::WatchNotReliableBelowCompaction,
            None => Anomaly::WatchNotReliable,
        };
        let change = if lost.state == State::Absent { "delete" } else { "put" };
        let text =
            format!("reached revision {reached} without the {change} of {key} at revision {}", lost.revision);
        self.report(anomaly, call, &text, &[lost.source, compaction.map(|(_, &compact)| compact)]);
    }
}
