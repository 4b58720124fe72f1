//! A small counterexample for a model that is a program.
//!
//! If a table shows that the object behaves like a register, the usual explanation applies. Of any other object, no operation that changes
//! the state can be left out: the rest would fail for a reason that the history does not have. So the beginning of the history is
//! replaced by the states that it can lead to. What remains is a short *window* before the violation, without the reads that do not matter.

use hashbrown::HashSet;

use super::super::explain;
use super::super::keys::Key;
use super::super::search::{Bounds, SearchEnd, search_keeping};
use super::steps::{PROBE, Steps};
use super::{EXPLAINING_TABLE, Part};
use crate::anomaly::Anomaly;
use crate::counterexample::Counterexample;
use crate::describe::Describer;
use crate::lists::sorted;
use crate::monitors::Timed;
use crate::question::{Limits, ShapeError};

/// The numbers of completed operations of the windows that are tried.
const WINDOWS: [usize; 6] = [2, 4, 8, 16, 32, 64];

/// A window may begin this many invocations earlier, if fewer operations are open there.
const EARLIER_MAX: usize = 16;

/// A search for a window may take twice the steps of the search that found the violation, and this many more.
const EXTRA_STEPS: u64 = 100_000;

/// The counterexample gets no smaller after this many questions to the program.
const QUESTIONS_MAX: usize = 100_000;

/// The counterexample for an object that has no order. The search ordered `rank` completed operations in these steps; `core` is as in
/// [`SearchEnd::NoOrder`].
pub(super) fn failure<'a, 'p>(
    part: &Part<'a, 'p>,
    searched: Key<'a, Steps<'a, 'p>>,
    (rank, core, steps): (usize, Option<Vec<u32>>, u64),
    limits: &Limits<'_>,
) -> Result<Counterexample, ShapeError> {
    let completions = sorted(searched.timed.iter().filter_map(|timed| timed.completed));
    let end = core
        .as_ref()
        .and_then(|core| searched.timed[core[0] as usize].completed)
        .unwrap_or(completions[rank]);
    let known = if searched.model.table.is_some() { None } else { part.with_table(EXPLAINING_TABLE)? };
    let known = known.unwrap_or(searched);
    let failure = match &known.model.table {
        Some(table) if table.has_all_hints() => {
            explain::failure(&known, (core.as_deref(), rank), limits, limits.out_of_time)
        }
        table => {
            let reads =
                table.as_ref().map_or_else(|| known.model.reads.clone(), |table| table.reads().collect());
            let asked = part.program.with(|model| model.questions());
            let explaining =
                Explaining { part, whole: part.asking()?, reads, end, steps: 2 * steps + EXTRA_STEPS, asked };
            explaining.failure(limits)
        }
    };
    Ok(in_own_words(part, failure))
}

struct Explaining<'e, 'a, 'p> {
    part: &'e Part<'a, 'p>,
    whole: Key<'a, Steps<'a, 'p>>,
    /// Calls that are known to be reads.
    reads: HashSet<u32>,
    /// The position of the first completion that no order reaches.
    end: u32,
    /// The steps that a search may take.
    steps: u64,
    /// How many questions the program had got before.
    asked: usize,
}

impl<'a, 'p> Explaining<'_, 'a, 'p> {
    fn failure(&self, limits: &Limits<'_>) -> Counterexample {
        let ends = self.whole.timed.iter().filter_map(|timed| Some((timed.completed?, timed.invoked)));
        let ends = sorted(ends.filter(|&(completed, _)| completed <= self.end));
        let starts = WINDOWS.iter().filter(|&&size| size < ends.len()).map(|size| {
            self.quiet_start(ends[ends.len() - size..].iter().map(|&(_, invoked)| invoked).min().unwrap_or(0))
        });
        let mut starts: Vec<u32> = starts.chain([0]).collect();
        starts.dedup();
        let found = starts.into_iter().find_map(|start| self.explained(start, limits));
        found.unwrap_or_else(|| {
            // The limits allow no search, so the violation is shown as it is.
            let limits = Limits { out_of_time: &|| true, ..*limits };
            explain::failure(
                &self.window(0, Steps::new(self.part.program, 0, self.reads.clone())),
                (None, ends.len() - 1),
                &limits,
                limits.out_of_time,
            )
        })
    }

    /// The latest invocation up to `start` at which the fewest operations are open that will complete.
    fn quiet_start(&self, start: u32) -> u32 {
        let timed = &self.whole.timed;
        let earlier =
            timed[..timed.partition_point(|timed| timed.invoked <= start)].iter().rev().take(EARLIER_MAX);
        let open = |&at: &u32| {
            let is_open = |timed: &&Timed<u32>| timed.invoked < at && timed.completed > Some(at);
            timed.iter().filter(is_open).filter(|timed| !self.reads.contains(&timed.call)).count()
        };
        earlier.map(|timed| timed.invoked).min_by_key(open).unwrap_or(start)
    }

    /// The counterexample that begins at this position, if that part of the history has no order.
    fn explained(&self, start: u32, limits: &Limits<'_>) -> Option<Counterexample> {
        let program = self.part.program;
        let initial = self.states_at(start)?;
        // A read can tell the states at the start apart.
        let reads = if start == 0 { self.reads.clone() } else { HashSet::new() };
        let mut window = self.window(start, Steps::new(program, initial, reads));
        let rank = self.failing_rank(&window.model, &window.timed)?;
        // A call that changed no state in that search can be left out like a read, unless it does so in a state that comes up then.
        let mut changing = window.model.changing.take();
        let mut failure = loop {
            let reads = window.timed.iter().map(|timed| timed.call).filter(|call| !changing.contains(call));
            window.model = Steps::new(program, initial, reads.collect());
            let failure = explain::failure(&window, (None, rank), limits, &|| self.is_spent());
            if !window.model.has_changing_read() {
                break failure;
            }
            changing.extend(window.model.changing.take());
        };
        let hidden = self.whole.timed.iter().filter(|timed| timed.deadline() < start).count();
        if hidden > 0 {
            let state = failure.initial.clone().unwrap_or_default();
            failure.before = Some(format!(
                "Earlier operations that are not shown: {hidden}. After them, the state is {state}."
            ));
        }
        (!program.has_stopped()).then_some(failure)
    }

    /// The state that stands for all that the object can have at this position.
    fn states_at(&self, start: u32) -> Option<u32> {
        let before = self.whole.timed.iter().take_while(|timed| timed.invoked < start);
        let before =
            before.map(|timed| Timed { completed: timed.completed.filter(|&at| at < start), ..*timed });
        let mut timed: Vec<Timed<u32>> = before.collect();
        timed.push(Timed { call: PROBE, invoked: start, completed: Some(start + 1) });
        let model = Steps::new(self.part.program, 0, self.reads.clone());
        self.failing_rank(&model, &timed)?;
        self.part.program.with(|program| program.union(&model.probed.take()))
    }

    /// The operations from `start` to the violation. Those that are open at either end may take effect in it, but need not.
    fn window(&self, start: u32, model: Steps<'a, 'p>) -> Key<'a, Steps<'a, 'p>> {
        let mut window = Key {
            history: self.whole.history,
            name: self.whole.name,
            model,
            places: Vec::new(),
            timed: Vec::new(),
        };
        for (timed, &place) in self.whole.timed.iter().zip(&self.whole.places) {
            let completed = timed.completed.filter(|&at| timed.invoked >= start && at <= self.end);
            let matters = completed.is_some() || !self.reads.contains(&timed.call);
            if timed.deadline() > start && timed.invoked < self.end && matters {
                window.places.push(place);
                window.timed.push(Timed { completed, ..*timed });
            }
        }
        window
    }

    /// How many completed calls can be ordered; `None` if all can, or if that is unknown.
    fn failing_rank(&self, model: &Steps<'a, 'p>, timed: &[Timed<u32>]) -> Option<usize> {
        let bounds = Bounds { out_of_time: &|| self.is_spent(), memory_bytes: usize::MAX, steps: self.steps };
        match search_keeping(model, timed, false, &bounds).0 {
            SearchEnd::NoOrder { rank, .. }
                if !model.has_changing_read() && !self.part.program.has_stopped() =>
            {
                Some(rank)
            }
            _ => None,
        }
    }

    fn is_spent(&self) -> bool {
        let program = self.part.program;
        program.must_stop() || program.with(|model| model.questions()) > self.asked + QUESTIONS_MAX
    }
}

/// Replaces the words for built-in objects. Only the program knows what its operations mean.
fn in_own_words(part: &Part<'_, '_>, mut failure: Counterexample) -> Counterexample {
    let history = part.keys.history;
    let of = |index: Option<u32>| {
        &history.operations[history.operations.partition_point(|other| Some(other.invoked_at) < index)]
    };
    let mut has_own_labels = false;
    for shown in &mut failure.operations {
        if let Some(label) =
            part.program.ask(None, |model| model.show_operation(history, of(shown.index))).flatten()
        {
            (shown.label, has_own_labels) = (label, true);
        }
    }
    let is_plain = failure.operations.iter().all(|shown| matches!(&*shown.f, "read" | "write" | "cas"));
    let is_named_well = is_plain
        && !has_own_labels
        && matches!(failure.anomaly, Anomaly::StaleRead | Anomaly::LostWrite | Anomaly::LostUpdate);
    if let Some(culprit) = failure.operations.iter().find(|shown| shown.culprit).filter(|_| !is_named_well) {
        let describer = Describer::of(history, failure.operations.iter().map(|shown| of(shown.index)));
        let (client, when) = (describer.client(of(culprit.index)), describer.when(of(culprit.index)));
        failure.sentence =
            format!("{client} completed `{}`{when}, but the model allows this in no order", culprit.label);
        failure.anomaly = Anomaly::NonLinearizable;
    }
    if failure.operations.len() == 1 && !failure.minimal {
        failure.necessity.clear();
    }
    failure
}
