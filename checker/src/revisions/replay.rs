//! Builds the store, one revision after the other, and compares each response with it.
//!
//! An acknowledged write names its revision. Each other revision comes from a write with an unknown outcome, from the end of a lease, or
//! from a key outside of the history. If somebody saw a value of that revision, the value names the writer. Otherwise each key that such
//! a write can have changed becomes [`State::Unknown`], unless a watch shows that the key did not change.

use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashMap;

use super::call::{Call, Method, Step};
use super::findings::Findings;
use super::message::{KeyValue, Keys};
use super::real_time::RealTime;
use super::sightings::{Sighting, Sightings};
use super::store::{Mismatch, State, Store, Version};
use super::streams::Coverage;
use crate::anomaly::Anomaly;
use crate::sorting::{SharedSort, inserted};

/// After a few anomalies, the store no longer is that of any member. Later anomalies would only hide the cause.
const ANOMALIES_MAX: u64 = 100;

pub(super) struct Replay<'h> {
    pub(super) store: Store<'h>,
    pub(super) findings: Findings<'h>,
    /// The responses that were compared in full, and those that depend on an unknown state.
    pub(super) checked: u64,
    pub(super) partly_checked: u64,
    /// The revision of each write with an unknown outcome that was seen, by the start of the call.
    pub(super) settled: HashMap<u32, i64>,
    sightings: &'h Sightings<'h>,
    real_time: &'h RealTime<'h>,
    coverage: &'h Coverage<'h>,
    /// The writes with an unknown outcome, in order of invocation.
    pending: Vec<&'h Call<'h>>,
    /// For each key, the start of the first of them that can change the key.
    threatened: BTreeMap<&'h str, u32>,
}

impl<'h> Replay<'h> {
    /// `None` if the time is up.
    pub(super) fn of(
        calls: &'h [Call<'h>],
        sightings: &'h Sightings<'h>,
        real_time: &'h RealTime<'h>,
        coverage: &'h Coverage<'h>,
        out_of_time: &dyn Fn() -> bool,
    ) -> Option<Replay<'h>> {
        let store = Store(sightings.keys.iter().map(|&key| (key, Vec::new())).collect());
        let (findings, checked, partly_checked, settled, pending, threatened) = <_>::default();
        let mut replay = Replay {
            store,
            findings,
            checked,
            partly_checked,
            settled,
            sightings,
            real_time,
            coverage,
            pending,
            threatened,
        };
        calls.iter().filter(|call| call.is_unknown()).for_each(|call| replay.add_pending(call));
        let is_answer = |call: &&Call<'_>| {
            call.has_succeeded() && (call.is_kv() || call.step.method == Method::LeaseRevoke)
        };
        let mut answered: Vec<&Call<'_>> = calls.iter().filter(is_answer).collect();
        answered.order_by_key(|call| (call.revision, !call.has_written, call.end()));
        let mut revisions: BTreeSet<i64> = inserted(answered.iter().map(|call| call.revision));
        revisions.extend(sightings.by_revision.keys());
        let (mut rest, mut next) = (&answered[..], 2);
        for revision in revisions {
            if out_of_time() {
                return None;
            }
            if replay.findings.total() > ANOMALIES_MAX {
                break;
            }
            if next < revision {
                replay.doubt(next, revision - 1);
            }
            let (here, later) = rest.split_at(rest.partition_point(|call| call.revision <= revision));
            replay.advance(revision, here);
            (rest, next) = (later, revision + 1);
        }
        // A write with an unknown outcome may also follow all that was seen.
        replay.doubt(next, i64::MAX);
        Some(replay)
    }

    fn add_pending(&mut self, call: &'h Call<'h>) {
        let changed = |leaf: Step<'h>| match leaf.method {
            Method::Put | Method::DeleteRange => self.store.keys(leaf.request.keys()),
            Method::LeaseRevoke => self.store.keys(Keys::ALL),
            _ => Vec::new(),
        };
        let keys: Vec<&str> = call.step.all_leaves().into_iter().flat_map(changed).collect();
        self.pending.extend(keys.first().map(|_| call));
        for key in keys {
            self.threatened.entry(key).or_insert(call.start());
        }
    }

    /// `calls` have this revision in their responses. Writers come first.
    fn advance(&mut self, revision: i64, calls: &[&'h Call<'h>]) {
        let (writers, others) = calls.split_at(calls.partition_point(|call| call.has_written));
        let (reads, revokes): (Vec<&Call<'_>>, Vec<_>) = others.iter().partition(|call| call.is_kv());
        let writer = writers.first().copied();
        match writer {
            Some(writer) => self.execute(writer, revision, true),
            // An empty etcd has revision 1.
            None if revision > 1 => self.settle(revision, &revokes),
            None => {}
        }
        for second in writers.iter().skip(1) {
            let text = format!("made revision {revision}, which another write had made");
            self.findings.add(Anomaly::RevisionWentBack, second, text, &[writer]);
        }
        for seen in self.sightings.at(revision) {
            let version = self.store.at(seen.key, revision);
            if (version.revision, version.state) != (revision, seen.state()) {
                self.report_sighting(seen, writer);
            }
        }
        for revoke in revokes {
            if let Some(key) = self.attached(revoke, revision).first() {
                let text =
                    format!("returned revision {revision}, in which {key} is still attached to the lease");
                self.findings.add(
                    Anomaly::WrongResponse,
                    revoke,
                    text,
                    &[self.store.at(key, revision).source],
                );
            }
        }
        reads.into_iter().for_each(|read| self.execute(read, revision, false));
    }

    /// The keys that certainly have the lease of a LeaseRevoke.
    fn attached(&self, revoke: &Call<'_>, revision: i64) -> Vec<&'h str> {
        let lease = revoke.step.request.number("id");
        let has_lease = |key: &&str| matches!(self.store.at(key, revision).state, State::Present(one) if one.lease == lease);
        self.store.keys(Keys::ALL).into_iter().filter(has_lease).collect()
    }

    /// Finds out what happened in a revision that no acknowledged write has made.
    fn settle(&mut self, revision: i64, revokes: &[&'h Call<'h>]) {
        let (seen, deadline) = (self.sightings.at(revision), self.real_time.deadline(revision));
        let named = seen.iter().find_map(|one| self.sightings.writer(one));
        let is_unused = |call: &&Call<'_>| !self.settled.contains_key(&call.start());
        let in_time = &self.pending[..self.pending.partition_point(|call| call.start() < deadline)];
        // The latest call is the likeliest.
        let mut candidates = revokes.iter().chain(in_time.iter().rev()).copied().filter(is_unused);
        let writer = candidates.find(|call| self.can_explain(call, revision, seen));
        if let Some(writer) = writer.filter(|_| named.is_some()) {
            self.settled.insert(writer.start(), revision);
            let mut is_decided = true;
            writer.step.leaves(&mut |txn| {
                let holds = self.store.compare(txn, revision - 1);
                is_decided &= holds.is_some();
                holds
            });
            if is_decided {
                return self.execute(writer, revision, true);
            }
        }
        for one in seen.iter().filter(|_| writer.is_some()) {
            self.store.push(one.key, Version { revision, state: one.state(), source: Some(one.call) });
        }
        self.doubt(revision, revision);
        for revoke in revokes {
            for key in self.attached(revoke, revision) {
                self.store.push(key, Version { revision, state: State::Absent, source: Some(revoke) });
            }
        }
    }

    fn can_explain(&self, call: &'h Call<'h>, revision: i64, seen: &[Sighting<'h>]) -> bool {
        let leaves = call.step.leaves(&mut |txn| self.store.compare(txn, revision - 1));
        let makes = |Step { method, request, .. }: Step<'h>, seen: &Sighting<'h>| match (
            method,
            seen.put,
            self.store.at(seen.key, revision - 1).state,
        ) {
            (Method::Put, Some(put), _) => {
                request.text("key") == put.key
                    && (request.text("value") == put.value || request.flag("ignore_value"))
            }
            (Method::DeleteRange, None, before) => before != State::Absent && request.keys().has(seen.key),
            (Method::LeaseRevoke, None, State::Present(before)) => before.lease == request.number("id"),
            (Method::LeaseRevoke, None, State::Unknown) => true,
            _ => false,
        };
        seen.iter().all(|seen| leaves.iter().any(|&leaf| makes(leaf, seen)))
    }

    /// Forgets the keys that may have changed unseen in these revisions.
    fn doubt(&mut self, first: i64, last: i64) {
        let deadline = self.real_time.deadline(last);
        for (&key, &since) in &self.threatened {
            let latest = self.store.at(key, last);
            let is_open =
                since < deadline && latest.revision < first && !self.coverage.covers(key, first, last);
            if is_open && latest.state != State::Unknown {
                self.store.push(key, Version { revision: first, state: State::Unknown, source: None });
            }
        }
    }

    /// Carries out a call that makes `revision` if it `writes`, and else only sees it.
    fn execute(&mut self, call: &'h Call<'h>, revision: i64, writes: bool) {
        let before = revision - i64::from(writes);
        let mut results = Vec::new();
        // etcd evaluates all comparisons before the first step, also those of nested transactions.
        let leaves = call.step.leaves(&mut |txn| {
            let (holds, said) = (self.store.compare(txn, before), txn.response.flag("succeeded"));
            if call.is_unknown() {
                return holds;
            }
            results.push(if holds == Some(!said) {
                Err(self.wrong_branch(txn, before))
            } else {
                Ok(holds.is_some())
            });
            Some(said)
        });
        for leaf in leaves {
            if !call.is_unknown() {
                results.push(self.check_response(leaf, revision));
            }
            if writes {
                self.apply(call, leaf, revision);
            } else if leaf.method == Method::Range && matches!(results.last(), Some(Ok(false))) {
                self.store.learn(leaf, revision);
            }
        }
        match results.into_iter().collect::<Result<Vec<bool>, _>>() {
            Err((text, witness)) => self.findings.add(Anomaly::WrongResponse, call, text, &[witness]),
            Ok(known) if known.contains(&false) => self.partly_checked += 1,
            Ok(_) => self.checked += u64::from(!call.is_unknown()),
        }
    }

    fn wrong_branch(&self, txn: Step<'h>, revision: i64) -> Mismatch<'h> {
        let compares = txn.request.at("compare");
        let (said, shown) = (txn.response.flag("succeeded"), compares.values.to_json(compares.datum));
        let source =
            txn.request.list("compare").iter().find_map(|one| self.store.last_change(one.keys(), revision));
        (format!("returned succeeded = {said}, but {shown} is {} at revision {revision}", !said), source)
    }

    /// Returns whether all keys of the step were known. The store has the earlier steps of the transaction, but not this one.
    fn check_response(
        &self,
        leaf @ Step { method, request, response }: Step<'h>,
        revision: i64,
    ) -> Result<bool, Mismatch<'h>> {
        if !response.exists() {
            return Err((format!("returned no response for a {method:?}"), None));
        }
        if method == Method::Range {
            return self.store.check_range(leaf, revision);
        }
        let mut previous = response.key_values("prev_kvs");
        previous.extend(response.at("prev_kv").key_value());
        if request.flag("prev_kv") {
            for key in self.store.keys(request.keys()) {
                self.store.expect(key, revision, previous.iter().copied().find(|one| one.key == key))?;
            }
        }
        let Some(found) = self.store.range(request.keys(), revision) else { return Ok(false) };
        let (deleted, needs_key) =
            (response.number("deleted"), request.flag("ignore_value") || request.flag("ignore_lease"));
        let text = match method {
            Method::DeleteRange if deleted != found.len() as i64 => {
                format!("returned deleted = {deleted}, but {} is right", found.len())
            }
            Method::Put if needs_key && found.is_empty() => {
                "kept the value or the lease of a key that did not exist".into()
            }
            _ => return Ok(true),
        };
        Err((text, self.store.last_change(request.keys(), revision)))
    }

    fn apply(&mut self, call: &'h Call<'h>, Step { method, request, .. }: Step<'h>, revision: i64) {
        for key in self.store.keys(request.keys()) {
            let before = self.store.at(key, revision).state;
            let put_over = |old: KeyValue<'h>| KeyValue {
                key,
                value: if request.flag("ignore_value") { old.value } else { request.text("value") },
                lease: if request.flag("ignore_lease") { old.lease } else { request.number("lease") },
                mod_revision: revision,
                create_revision: old.create_revision,
                version: old.version + 1,
            };
            let (state, is_change) = match (method, before) {
                (Method::Put, State::Present(old)) => (State::Present(put_over(old)), true),
                (Method::Put, State::Absent) => (
                    State::Present(put_over(KeyValue { create_revision: revision, ..KeyValue::default() })),
                    true,
                ),
                // Only a sighting can tell its version and its create revision.
                (Method::Put, State::Unknown) => {
                    let seen = self
                        .sightings
                        .at(revision)
                        .iter()
                        .find_map(|seen| seen.put.filter(|put| put.key == key));
                    (
                        seen.map_or(State::Unknown, |seen| {
                            State::Present(KeyValue { version: seen.version, ..put_over(seen) })
                        }),
                        true,
                    )
                }
                (Method::DeleteRange, State::Present(_) | State::Unknown) => {
                    (State::Absent, before != State::Unknown)
                }
                _ => continue,
            };
            self.store.push(key, Version { revision, state, source: is_change.then_some(call) });
        }
    }

    /// Reports a sighting that the store does not have. `owner` has made its revision.
    fn report_sighting(&mut self, seen: &Sighting<'h>, owner: Option<&'h Call<'h>>) {
        let writer = self.sightings.writer(seen);
        let written_at = writer.and_then(|call| {
            self.settled.get(&call.start()).copied().or(call.has_written.then_some(call.revision))
        });
        let stored = self.store.at(seen.key, seen.revision);
        let (anomaly, right) = match (written_at, stored.state) {
            _ if writer.is_some_and(|call| !call.may_have_effect()) => {
                (Anomaly::RejectedWrite, "etcd had rejected that write".into())
            }
            (Some(revision), _) if revision != seen.revision => {
                let anomaly =
                    if seen.revision < revision { Anomaly::LowerRevision } else { Anomaly::HigherRevision };
                (anomaly, format!("that write made revision {revision}"))
            }
            (_, State::Present(right)) if stored.revision == seen.revision => {
                (Anomaly::WrongResponse, format!("that revision has {right}"))
            }
            _ => (Anomaly::PhantomChange, "no request can have made that change at that revision".into()),
        };
        self.findings.add(anomaly, seen.call, format!("returned {seen}, but {right}"), &[writer, owner]);
    }
}
