//! A search with real processes: which run comes next, a new seed or a variation of an earlier run.
//!
//! The traces or samples of each run show which situations it reached. Every second run repeats the schedule of an earlier one until a rare situation,
//! and continues with other faults (see [`rafture_nemesis::schedule::guide`]). A system with neither gets new seeds only.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rafture_checker::situations::{Membership, NodeState, Sighting, Situation, Writing};
use rafture_checker::trace::Role;
use rafture_nemesis::fault::{FaultSpec, NodeNumber};
use rafture_nemesis::schedule::guide::{Coverage, Place};
use rafture_nemesis::schedule::window::latest_ms;
use rafture_nemesis::schedule::{Schedule, record, timed};
use rafture_nemesis::trigger::RaftEvent;
use rafture_reports::{Results, RunFolder};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::batch::runner::child;
use crate::duration::Span;
use crate::error::Error;
use crate::run::{Plan, RunArguments, SCHEDULE_FILE, flags, traces};
use crate::workers::NO_PANIC;

/// A variation injects faults for so many milliseconds.
const VARIATION_MS: u64 = 10_000;

/// The state of a search. Several threads can make its runs.
pub(crate) struct Search {
    arguments: RunArguments,
    state: Mutex<State>,
}

struct State {
    /// The number of runs that were started.
    started: u64,
    coverage: Coverage<Situation, Arc<Earlier>>,
    random: ChaCha8Rng,
}

/// What a variation needs of an earlier run.
struct Earlier {
    arguments: RunArguments,
    schedule: Schedule,
    /// The faults that it may use. There are none if the user has written the schedule.
    faults: Vec<FaultSpec>,
}

impl Search {
    /// A search whose first run has these arguments.
    pub(crate) fn new(arguments: RunArguments) -> Search {
        let random = ChaCha8Rng::seed_from_u64(arguments.seed);
        Search { arguments, state: Mutex::new(State { started: 0, coverage: Coverage::default(), random }) }
    }

    /// The number of different situations that its runs have reached.
    pub(crate) fn situations(&self) -> usize {
        self.state.lock().expect(NO_PANIC).coverage.count()
    }

    /// Makes the next run. It injects faults for `longest` at most.
    pub(crate) fn run_next(&self, longest: Duration) -> Result<(Box<Results>, RunFolder), Error> {
        let store = &self.arguments.store;
        let unwritable = |source| Error::UnwritableFile(store.clone(), source);
        let (mut arguments, varied) = self.choose(longest);
        // If the search is killed, it uses and removes the same folder when it is started again.
        let scratch = store.join(format!(".search-{}-{}", arguments.run_name(), arguments.seed));
        std::fs::create_dir_all(&scratch).map_err(unwritable)?;
        if let Some(Earlier { arguments: earlier, schedule, .. }) = &varied {
            // The run keeps a copy, and its command names that.
            let file = scratch.join(SCHEDULE_FILE);
            std::fs::write(&file, record::write(schedule, "")).map_err(unwritable)?;
            let &RunArguments { seed, audit_disks, late_messages, .. } = earlier;
            arguments = RunArguments { seed, audit_disks, late_messages, ..arguments.with_schedule(&file) };
        }
        let words = flags::words(&flags::of(&arguments));
        let ended = child("run", words, scratch.join("log"))?.run();
        let _ = std::fs::remove_dir_all(scratch);
        let results = ended?.0.map_err(Error::Cluster)?;
        let folder = RunFolder::open(store.join(&results.name).join(&results.run))?;
        let run = varied.map_or_else(|| Earlier::read(&folder), Ok)?;
        self.add(run, folder.path(), results.clock_start_ns);
        Ok((results, folder))
    }

    /// The arguments for the next seed, and the variation that replaces its schedule, if any.
    fn choose(&self, longest: Duration) -> (RunArguments, Option<Earlier>) {
        let State { started, coverage, random } = &mut *self.state.lock().expect(NO_PANIC);
        let seed = self.arguments.seed.wrapping_add(*started);
        *started += 1;
        let chosen = started.is_multiple_of(2).then(|| coverage.choose(|run| run.faults.clone(), random));
        let varied = chosen.flatten().map(|(run, variation)| Earlier {
            arguments: run.arguments.clone(),
            schedule: run.schedule.varied(&variation, &run.faults, self.arguments.nodes, VARIATION_MS),
            faults: run.faults.clone(),
        });
        let arguments = RunArguments {
            seed,
            disturb: self.arguments.exact.then_some(seed.max(1)),
            time_limit: self.arguments.time_limit.map(|limit| Span(limit.0.min(longest))),
            ..self.arguments.clone()
        };
        let longest = arguments.time_limit.map_or(longest, |limit| limit.0);
        (arguments, varied.filter(|run| Duration::from_millis(latest_ms(&run.schedule)) <= longest))
    }

    fn add(&self, run: Earlier, folder: &Path, start_ns: u64) {
        let reached = traces::situations(folder, self.arguments.nodes, start_ns).reached;
        let places = reached.into_iter().map(|(situation, Sighting { time_ns, node, state })| {
            (
                situation,
                Place { at_ms: time_ns / 1_000_000, node: Some(NodeNumber(node + 1)), event: event(&state) },
            )
        });
        let end_ms = latest_ms(&run.schedule);
        let places = places.filter(|(_, place)| place.at_ms < end_ms);
        self.state.lock().expect(NO_PANIC).coverage.add(&Arc::new(run), places);
    }
}

impl Earlier {
    fn read(folder: &RunFolder) -> Result<Earlier, Error> {
        let plan = Plan::read(folder)?;
        let (schedule, arguments) = (plan.postponed_schedule(folder)?, plan.arguments);
        // The faults that a description defines can be parsed only after it was read.
        Plan::declare_faults(&arguments)?;
        let faults =
            arguments.faults.as_ref().and_then(|faults| timed::specs(faults).ok()).unwrap_or_default();
        Ok(Earlier { arguments, schedule, faults })
    }
}

/// The event that brings a node into this state, if a fault can wait for it.
fn event(state: &NodeState) -> Option<RaftEvent> {
    match (state.writing, state.role) {
        (Writing::OwnSnapshot, _) => Some(RaftEvent::SnapshotBegun),
        (Writing::ReceivedSnapshot, _) => Some(RaftEvent::SnapshotArriving),
        (_, Role::Candidate) => Some(RaftEvent::ElectionBegun),
        (_, Role::Leader) if state.commit_term < state.term => Some(RaftEvent::LeaderElected),
        _ => (state.membership != Membership::Stable).then_some(RaftEvent::ConfigurationChanged),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_run_waits_for_the_election_in_the_trace_of_the_first() {
        let folder = tempfile::tempdir().expect("a folder");
        let node = folder.path().join("nodes/n2");
        std::fs::create_dir_all(&node).expect("a folder");
        let line = r#"{"time":5000000000,"event":"role","role":"leader","term":2,"leader":"n2"}"#;
        std::fs::write(node.join("trace.jsonl"), format!("{line}\n")).expect("a trace");
        let search =
            Search::new(RunArguments { seed: 7, faults: Some("none".into()), ..RunArguments::default() });
        let (first, varied) = search.choose(Duration::MAX);
        assert!(varied.is_none());
        let (schedule, faults) =
            (Plan::new(&first).expect("a plan").schedule, timed::specs("kill").expect("a fault"));
        search.add(Earlier { arguments: first, schedule, faults }, folder.path(), 1_000_000_000);

        let varied = search.choose(Duration::MAX).1.expect("a variation");
        let fault = &varied.schedule.faults[0];
        let trigger = fault.when.as_ref().map(ToString::to_string);
        assert_eq!(
            (varied.arguments.seed, fault.at_ms, trigger.as_deref()),
            (7, 3700, Some("leader-elected"))
        );
        assert!(search.choose(Duration::MAX).1.is_none(), "the third run has a new seed");
        assert!(search.choose(Duration::from_secs(5)).1.is_none(), "a variation would take too long");
    }
}
