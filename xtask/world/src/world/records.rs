//! Passes the trace records of the nodes to the checker's invariants, and keeps what faults and later checks need of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use rafture_checker::raft::traces::Monitor;
use rafture_checker::trace::{Role, TraceBody};
use rafture_node::raft::{Configuration, Index, NodeId, Payload, Term, Write};
use rafture_node::replica::TraceRecord;

use super::World;
use crate::broken::Broken;
use crate::trace;

/// What the nodes have reported so far.
#[derive(Default)]
pub(crate) struct Records {
    pub(crate) monitor: Monitor,
    /// The highest commit index.
    pub(crate) committed: u64,
    /// The configurations that were written, by index and term.
    written: BTreeMap<(u64, u64), Arc<Configuration>>,
    /// The committed ones, each with the term and the chained checksum of its entry.
    pub(crate) configurations: BTreeMap<Index, (Arc<Configuration>, (Term, u32))>,
    /// The leaderships that ended although the node did not, and when.
    pub(crate) ended: Vec<(NodeId, u64)>,
}

impl Records {
    pub(super) fn note_write(&mut self, write: &Write) {
        for entry in &write.entries {
            if let Payload::Configuration(configuration) = &entry.payload {
                self.written.insert((entry.id.index.0, entry.id.term.0), Arc::clone(configuration));
            }
        }
    }
}

impl World {
    pub(super) fn add_record(&mut self, node: usize, record: TraceRecord) {
        let event = event(record);
        self.trace_node(node, || trace::record(&event));
        let (records, own) = (&mut self.records, &mut self.nodes[node]);
        match event {
            TraceBody::Start { .. } => own.leads = false,
            TraceBody::Role { role, .. } => {
                let led = std::mem::replace(&mut own.leads, role == Role::Leader);
                records.ended.extend((led && !own.leads).then_some((own.id, self.now)));
            }
            TraceBody::Apply { first, ref entries }
                if first + entries.len() as u64 > records.committed + 1 =>
            {
                for (index, &(term, chain, _)) in (first..).zip(entries) {
                    records.committed = index;
                    if let Some(members) = records.written.get(&(index, term)) {
                        records
                            .configurations
                            .insert(Index(index), (Arc::clone(members), (Term(term), chain)));
                    }
                }
            }
            _ => {}
        }
        let monitored = *own.monitored.get_or_insert_with(|| records.monitor.add_node(&own.id.to_string()));
        records.monitor.add(monitored, self.now, &event);
        self.notice_violation();
    }

    /// Ends the run if the checker has found a violation.
    pub(crate) fn notice_violation(&mut self) {
        if let (None, Some(first)) = (&self.broken, self.records.monitor.violations().first()) {
            self.broken = Some(Broken::new(first.invariant.name(), first.sentence.clone()));
        }
    }
}

/// A record as the checker would read it from a file.
fn event(record: TraceRecord) -> TraceBody {
    macro_rules! same {
        ($($name:ident { $($field:ident),* })*) => {
            match record {
                TraceRecord::Role { role, term, leader } => {
                    TraceBody::Role { role: serde_json::from_value(role.into()).expect("a role"), term, leader }
                }
                $(TraceRecord::$name { $($field),* } => TraceBody::$name { $($field),* },)*
            }
        };
    }
    same! {
        Start { term, vote, last_index, last_term, last_chain }
        Save { term, vote }
        Append { first, entries }
        Commit { term, index }
        Apply { first, entries }
        Receive { index, term }
        Install { index, term, chain }
        Restore { index, term, chain, digest }
        Snapshot { index, term }
        Configuration { voters, outgoing, learners }
        Mistake { sentence }
    }
}
