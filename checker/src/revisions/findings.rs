//! The anomalies of an etcd, and their explanation in the words of its API.

use std::collections::BTreeMap;

use super::call::{Call, Method, Step};
use crate::anomaly::Anomaly;
use crate::counterexample::{Counterexample, ShownOperation, shortened};
use crate::describe::Describer;
use crate::history::{History, Outcome};
use crate::sorting::{SharedSort, inserted};

struct Example<'h> {
    count: u64,
    culprit: &'h Call<'h>,
    /// What the culprit did. It continues a sentence that begins with the culprit.
    text: String,
    /// The calls that contradict it.
    witnesses: Vec<&'h Call<'h>>,
}

/// The count and the earliest example of each anomaly.
#[derive(Default)]
pub(super) struct Findings<'h>(BTreeMap<Anomaly, Example<'h>>);

impl<'h> Findings<'h> {
    pub(super) fn add(
        &mut self,
        anomaly: Anomaly,
        culprit: &'h Call<'h>,
        text: String,
        witnesses: &[Option<&'h Call<'h>>],
    ) {
        let witnesses = witnesses.iter().flatten().copied().collect();
        let found = Example { count: 1, culprit, text, witnesses };
        match self.0.get_mut(&anomaly) {
            Some(known) if culprit.end() < known.culprit.end() => {
                *known = Example { count: known.count + 1, ..found }
            }
            Some(known) => known.count += 1,
            None => drop(self.0.insert(anomaly, found)),
        }
    }

    pub(super) fn total(&self) -> u64 {
        self.0.values().map(|finding| finding.count).sum()
    }

    pub(super) fn counts(&self) -> BTreeMap<String, u64> {
        inserted(self.0.iter().map(|(anomaly, finding)| (anomaly.name().to_owned(), finding.count)))
    }

    /// Draws the first anomaly. The anomalies of watches are independent of each other, so each of them gets a sentence.
    pub(super) fn failure(&self, history: &History) -> Option<Counterexample> {
        let (anomaly, first) = self.0.first_key_value()?;
        let others = || self.0.iter().skip(1).filter(|(other, _)| **other >= Anomaly::WatchNotOrdered);
        let names: Vec<&str> = others().map(|(other, _)| other.name()).collect();
        let also = if names.is_empty() { String::new() } else { format!(". Also: {}", names.join(", ")) };
        let examples = others()
            .map(|(other, one)| format!("Example of \"{}\": {}.", other.name(), one.sentence(history)));
        Some(Counterexample {
            sentence: first.sentence(history) + &also,
            necessity: examples.collect::<Vec<_>>().join(" "),
            ..first.failure(anomaly, history)
        })
    }

    /// Draws each anomaly.
    pub(super) fn failures(&self, history: &History) -> Vec<Counterexample> {
        // A progress notification that overtakes events also makes them look lost.
        let are_overtaken = self.0.keys().next() == Some(&Anomaly::WatchNotBookmarkable);
        let lost = Anomaly::WatchNotReliable..=Anomaly::WatchNotReliableAtCompaction;
        let distinct = self.0.iter().filter(|(anomaly, _)| !(are_overtaken && lost.contains(*anomaly)));
        distinct.map(|(anomaly, finding)| finding.failure(anomaly, history)).collect()
    }
}

impl Example<'_> {
    fn failure(&self, anomaly: &Anomaly, history: &History) -> Counterexample {
        let mut calls = [&self.witnesses[..], &[self.culprit]].concat();
        calls.order_by_key(|call| call.start());
        calls.dedup_by_key(|call| call.start());
        let shown = |call: &&Call<'_>| ShownOperation {
            culprit: call.start() == self.culprit.start(),
            label: shortened(label(call)),
            ..ShownOperation::of(history, call.operation)
        };
        Counterexample {
            anomaly: anomaly.clone(),
            sentence: self.sentence(history),
            operations: calls.iter().map(shown).collect(),
            ..Counterexample::default()
        }
    }

    fn sentence(&self, history: &History) -> String {
        let describer = Describer::of(history, history.operations.iter());
        let place = |call: &Call<'_>| {
            let node = history.node(call.operation).map(|node| format!(" on {node}")).unwrap_or_default();
            format!("{}{node}{}", describer.client(call.operation), describer.when(call.operation))
        };
        let witness = self.witnesses.first().filter(|call| call.start() != self.culprit.start());
        let witness =
            witness.map(|call| format!(": `{}` of {}", label(call), place(call))).unwrap_or_default();
        let request = shortened(request(self.culprit.step));
        format!("`{request}` of {} {}{witness}", place(self.culprit), self.text)
    }
}

/// `Put /a = 17003 → revision 57`. It has all steps of a transaction, because any of them can be the one that matters.
fn label(call: &Call<'_>) -> String {
    let request = request(call.step);
    match call.operation.outcome {
        Outcome::Fail => format!("{request} (failed)"),
        _ if !call.error().is_empty() => format!("{request} → error: {}", call.error()),
        _ if call.revision > 0 => format!("{request} → revision {}", call.revision),
        _ => request,
    }
}

fn request(step @ Step { method, request: asked, .. }: Step<'_>) -> String {
    let (keys, revision) = (asked.keys(), asked.number("revision"));
    match method {
        Method::Range if revision > 0 => format!("Range {keys} at revision {revision}"),
        Method::Range | Method::DeleteRange => format!("{method:?} {keys}"),
        Method::Put if asked.text("value").is_empty() => format!("Put {keys}"),
        Method::Put => format!("Put {keys} = {}", asked.text("value")),
        Method::Txn => {
            let leaves =
                if step.response.store_revision() > 0 { step.taken_leaves() } else { step.all_leaves() };
            format!("Txn({})", leaves.into_iter().map(request).collect::<Vec<_>>().join("; "))
        }
        Method::Compact => format!("Compact {revision}"),
        Method::LeaseGrant | Method::LeaseRevoke => format!("{method:?} {}", asked.number("id")),
        Method::Watch => format!("Watch stream {}", asked.number("stream")),
        Method::UserGrantRole => {
            format!("UserGrantRole {} {} for {keys}", asked.text("user"), asked.text("role"))
        }
        Method::RoleDelete => format!("RoleDelete {}", asked.text("role")),
        Method::HashKv => "HashKV".into(),
        Method::Defragment | Method::AuthEnable => format!("{method:?}"),
    }
}
