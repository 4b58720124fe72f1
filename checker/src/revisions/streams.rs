//! Splits watch streams into their watches.

use std::collections::{BTreeMap, BTreeSet};

use super::call::{Call, Method};
use super::message::Message;
use super::sightings::Sighting;
use crate::sorting::SharedSort;

/// The `watch_id` of an answer to a progress request.
const ALL_WATCHES: i64 = -1;

pub(super) struct Watch<'h> {
    pub(super) request: Message<'h>,
    pub(super) created_by: &'h Call<'h>,
    /// Its events, its progress notifications and its end, each with the call that received it.
    pub(super) responses: Vec<(Message<'h>, &'h Call<'h>)>,
    /// It must have all events from revision `first` to revision `last`.
    pub(super) first: i64,
    pub(super) last: i64,
    /// The position at which the client canceled it.
    pub(super) canceled_at: u32,
    /// How many progress requests its stream had before it.
    earlier_progress_requests: u64,
}

#[derive(Default)]
struct Stream<'h> {
    watches: Vec<Watch<'h>>,
    /// etcd answers the requests to create a watch in their order.
    created: usize,
    /// The places of the open watches, by `watch_id`.
    open: BTreeMap<i64, usize>,
    progress_requests: u64,
    progress_answers: u64,
    /// After a call without a result, responses may be missing in the history.
    is_broken: bool,
}

pub(super) fn watches<'h>(calls: &'h [Call<'h>]) -> Vec<Watch<'h>> {
    let mut streams: BTreeMap<i64, Stream<'h>> = BTreeMap::new();
    for call in calls.iter().filter(|call| call.step.method == Method::Watch) {
        let stream = streams.entry(call.step.request.number("stream")).or_default();
        stream.is_broken |= !call.has_succeeded();
        if !stream.is_broken {
            call.step.request.list("requests").into_iter().for_each(|request| stream.send(request, call));
            call.step
                .response
                .list("responses")
                .into_iter()
                .for_each(|response| stream.receive(response, call));
        }
    }
    streams.into_values().flat_map(|stream| stream.watches).collect()
}

impl<'h> Stream<'h> {
    fn send(&mut self, request: Message<'h>, call: &'h Call<'h>) {
        let (create, cancel) = (request.at("create_request"), request.at("cancel_request"));
        self.progress_requests += u64::from(request.at("progress_request").exists());
        if create.exists() {
            self.watches.push(Watch {
                request: create,
                created_by: call,
                responses: Vec::new(),
                first: create.number("start_revision"),
                last: -1,
                canceled_at: u32::MAX,
                earlier_progress_requests: self.progress_requests,
            });
        }
        if cancel.exists()
            && let Some(&place) = self.open.get(&cancel.number("watch_id"))
        {
            self.watches[place].canceled_at = call.start().min(self.watches[place].canceled_at);
        }
    }

    fn receive(&mut self, response: Message<'h>, call: &'h Call<'h>) {
        let id = response.number("watch_id");
        if response.flag("created") {
            let Some(watch) = self.watches.get_mut(self.created) else { return };
            // etcd reads the revision of this header after it has created the watch, so events may begin earlier.
            if watch.first == 0 {
                watch.first = response.store_revision() + 1;
            }
            self.open.insert(id, self.created);
            self.created += 1;
        } else if id == ALL_WATCHES {
            // etcd may drop a progress request. So the nth answer is certainly for the watches from before the nth request.
            self.progress_answers += 1;
            for &place in self.open.values() {
                let watch = &mut self.watches[place];
                if watch.earlier_progress_requests < self.progress_answers && watch.canceled_at > call.end() {
                    watch.receive(response, call);
                }
            }
        } else if let Some(&place) = self.open.get(&id) {
            self.watches[place].receive(response, call);
        }
        if response.flag("canceled") {
            self.open.remove(&id);
        }
    }
}

impl<'h> Watch<'h> {
    fn receive(&mut self, response: Message<'h>, call: &'h Call<'h>) {
        self.last = self.last.max(reach(response, call));
        self.responses.push((response, call));
    }

    /// Whether the filters let a put or a delete through.
    pub(super) fn passes(&self, is_delete: bool) -> bool {
        // `NOPUT` is 0, and `NODELETE` is 1.
        self.request
            .list("filters")
            .iter()
            .all(|filter| filter.datum.as_integer() != Some(i64::from(is_delete)))
    }
}

/// A response says that its watch has all events up to this revision.
pub(super) fn reach<'h>(response: Message<'h>, call: &'h Call<'h>) -> i64 {
    match response.list("events").last() {
        Some(&event) => Sighting::of_event(event, call).revision,
        None if response.flag("canceled") => -1,
        None => response.store_revision(),
    }
}

/// For each key, the spans of revisions in which a watch has reported each change.
#[derive(Default)]
pub(super) struct Coverage<'h>(BTreeMap<&'h str, Vec<(i64, i64)>>);

impl<'h> Coverage<'h> {
    pub(super) fn of(watches: &[Watch<'h>], keys: &BTreeSet<&'h str>) -> Coverage<'h> {
        let is_complete =
            |watch: &&Watch<'_>| watch.first <= watch.last && watch.passes(true) && watch.passes(false);
        let mut complete: Vec<&Watch<'h>> = watches.iter().filter(is_complete).collect();
        complete.order_by_key(|watch| watch.first);
        let mut coverage = Coverage::default();
        for watch in complete {
            let watched = watch.request.keys();
            for key in keys.range(watched.first..).take_while(|key| watched.has(key)) {
                let spans = coverage.0.entry(key).or_default();
                match spans.last_mut() {
                    Some((_, last)) if watch.first <= *last + 1 => *last = watch.last.max(*last),
                    _ => spans.push((watch.first, watch.last)),
                }
            }
        }
        coverage
    }

    pub(super) fn covers(&self, key: &str, first: i64, last: i64) -> bool {
        let spans = self.0.get(key).map_or(&[][..], Vec::as_slice);
        spans[..spans.partition_point(|span| span.0 <= first)].last().is_some_and(|span| last <= span.1)
    }
}
