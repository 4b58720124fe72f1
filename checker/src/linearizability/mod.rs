//! Linearizability: whether some order of the operations explains all results and respects real time.
//!
//! Keys are independent objects, so each key is checked by itself (Horn & Kroening 2015), several in parallel. For one
//! key:
//!
//! 1. If the model has a monitor that fits the history, it decides in log-linear time (`crate::monitors`).
//! 2. Otherwise `search` looks for an order. Its input is a `problem`.
//! 3. If there is no order, `explain` finds a small counterexample and describes it.
//!
//! `program` does the same for a model that is a program of the user.

mod beam;
mod breadth_first;
mod depth_first;
mod explain;
mod frontier;
mod keys;
mod leftovers;
mod problem;
mod program;
mod search;
mod slots;

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::consistency::Consistency;
use crate::counterexample::Counterexample;
use crate::history::{Datum, History};
use crate::models::{Model, ModelKind, ModelTask};
use crate::monitors;
use crate::question::{Limits, Outcome, ShapeError};
use crate::sorting::ordered;
use crate::verdict::Verdict;
use keys::{Key, Keys};
pub use leftovers::check_leftovers;
pub(crate) use program::check_program;
use search::{Bounds, SearchEnd};

/// Checks a history against a built-in model. Registers hold `initial` at first.
///
/// # Errors
/// An operation does not belong to the model, or has a value of the wrong shape.
pub fn check(
    history: &History,
    model: ModelKind,
    initial: Datum,
    limits: &Limits<'_>,
) -> Result<Outcome, ShapeError> {
    struct Check<'a> {
        name: String,
        history: &'a History,
        limits: &'a Limits<'a>,
    }

    impl ModelTask for Check<'_> {
        type Output = Result<Outcome, ShapeError>;

        fn run<M: Model>(self, model: &(dyn Fn() -> M + Sync)) -> Self::Output {
            check_model(&self.name, model, self.history, self.limits)
        }
    }

    let checked = model.instantiate(initial, Check { name: model.to_string(), history, limits });
    checked.unwrap_or_else(|| {
        let message = format!("the operations of the model `{model}` have no order that could be checked");
        Err(ShapeError { line: None, message })
    })
}

/// Checks a history against a custom model. `model` creates one instance for each key.
///
/// # Errors
/// An operation does not belong to the model, or has a value of the wrong shape.
pub(crate) fn check_model<M: Model>(
    name: &str,
    model: impl Fn() -> M + Sync,
    history: &History,
    limits: &Limits<'_>,
) -> Result<Outcome, ShapeError> {
    check_from(name, &Starts { model: |(): &()| model(), initials: &|_, _| vec![()] }, history, limits)
}

/// The initial values that each key may have, and the model for each of them.
struct Starts<'i, I, F> {
    model: F,
    /// The initial values of a key to try. There is at least one.
    initials: &'i (dyn Fn(&Keys<'_>, usize) -> Vec<I> + Sync),
}

/// The steps of a check that depend on the type of the model. All other steps are compiled only once.
trait KeyChecker: Sync {
    fn check(
        &self,
        keys: &Keys<'_>,
        number: usize,
        threads: usize,
        limits: &Limits<'_>,
    ) -> Result<CheckedKey, ShapeError>;

    /// The counterexample of a key with one of its initial values. `found` are the core and the rank of [`SearchEnd::NoOrder`].
    fn explain(
        &self,
        keys: &Keys<'_>,
        number: usize,
        initial: usize,
        found: (Option<&[u32]>, usize),
        limits: &Limits<'_>,
    ) -> Result<Counterexample, ShapeError>;
}

impl<I, M: Model, F: Fn(&I) -> M + Sync> KeyChecker for Starts<'_, I, F> {
    fn check(
        &self,
        keys: &Keys<'_>,
        number: usize,
        threads: usize,
        limits: &Limits<'_>,
    ) -> Result<CheckedKey, ShapeError> {
        let initials = (self.initials)(keys, number);
        best_of(initials.len(), &|at| check_one(keys, number, (self.model)(&initials[at]), threads, limits))
    }

    fn explain(
        &self,
        keys: &Keys<'_>,
        number: usize,
        initial: usize,
        found: (Option<&[u32]>, usize),
        limits: &Limits<'_>,
    ) -> Result<Counterexample, ShapeError> {
        let model = (self.model)(&(self.initials)(keys, number)[initial]);
        Ok(explain::failure(&Key::of(keys, number, model)?, found, limits, limits.out_of_time))
    }
}

/// Checks a history in which each key has one of these initial values.
fn check_from(
    name: &str,
    starts: &dyn KeyChecker,
    history: &History,
    limits: &Limits<'_>,
) -> Result<Outcome, ShapeError> {
    let keys = Keys::of(history);
    let threads = limits.threads.clamp(1, keys.len().max(1));
    let checked = check_keys(&keys, threads, &|number| starts.check(&keys, number, threads, limits));
    let engines = ordered(checked.iter().flatten().flatten().map(|checked| checked.engine));
    let mut outcome = Outcome {
        engine: engines.join("+"),
        keys: keys.len(),
        ..Outcome::of(keys.operations, name.to_owned(), Consistency::Linearizable)
    };
    let mut unknown = 0;
    for (number, checked) in checked.into_iter().enumerate() {
        match checked {
            None => {}
            Some(Err(error)) => return Err(error),
            Some(Ok(CheckedKey { end: SearchEnd::Linearized(order), .. })) => {
                outcome.witness.extend(limits.witness.then_some(order));
            }
            Some(Ok(CheckedKey { end: SearchEnd::NoOrder { core, rank, .. }, initial, .. })) => {
                outcome.verdict = Verdict::Invalid;
                outcome.failure =
                    Some(starts.explain(&keys, number, initial, (core.as_deref(), rank), limits)?);
                outcome.reason = None;
                outcome.witness.clear();
                return Ok(outcome);
            }
            Some(Ok(CheckedKey { end: SearchEnd::GaveUp { reason, hint, rank }, .. })) => {
                outcome.verdict = Verdict::Unknown;
                unknown += 1;
                let progress = keys.progress(number, rank);
                outcome.reason.get_or_insert_with(|| format!("{reason}; {progress} (hint: {hint})"));
            }
        }
    }
    if unknown > 1 {
        let more = format!(" (and the same for {} more keys)", unknown - 1);
        outcome.reason = outcome.reason.map(|reason| reason + &more);
    }
    Ok(outcome)
}

/// What a check found on a key.
struct CheckedKey {
    /// The algorithm that decided.
    engine: &'static str,
    /// A valid order consists of indices into the history; it is empty unless a witness was requested.
    end: SearchEnd,
    /// The number of the initial value with which it was found.
    initial: usize,
}

/// Checks all keys. After a violation, later keys are skipped, so the first violated key is always the one that is
/// reported.
fn check_keys(
    keys: &Keys<'_>,
    threads: usize,
    check: &(dyn Fn(usize) -> Result<CheckedKey, ShapeError> + Sync),
) -> Vec<Option<Result<CheckedKey, ShapeError>>> {
    let (next, violated) = (AtomicUsize::new(0), AtomicUsize::new(usize::MAX));
    let all: Mutex<Vec<Option<Result<CheckedKey, ShapeError>>>> =
        Mutex::new((0..keys.len()).map(|_| None).collect());
    let work = || {
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= keys.len() || number > violated.load(Ordering::Relaxed) {
                return;
            }
            let checked = check(number);
            if matches!(checked, Ok(CheckedKey { end: SearchEnd::NoOrder { .. }, .. }) | Err(_)) {
                violated.fetch_min(number, Ordering::Relaxed);
            }
            all.lock().expect("no worker panics while it holds the lock")[number] = Some(checked);
        }
    };
    std::thread::scope(|scope| {
        for _ in 1..threads {
            scope.spawn(work);
        }
        work();
    });
    all.into_inner().expect("no worker panics while it holds the lock")
}

/// Tries the initial values of a key until one explains it. If none does, the one that explains the longest part counts.
fn best_of(
    initials: usize,
    check: &dyn Fn(usize) -> Result<(&'static str, SearchEnd), ShapeError>,
) -> Result<CheckedKey, ShapeError> {
    let rank = |checked: &CheckedKey| match checked.end {
        SearchEnd::Linearized(_) => (2, 0),
        SearchEnd::GaveUp { rank, .. } => (1, rank),
        SearchEnd::NoOrder { rank, .. } => (0, rank),
    };
    let mut best: Option<CheckedKey> = None;
    for initial in 0..initials {
        let (engine, end) = check(initial)?;
        let checked = CheckedKey { engine, end, initial };
        if best.as_ref().is_none_or(|best| rank(&checked) > rank(best)) {
            best = Some(checked);
        }
        if matches!(best, Some(CheckedKey { end: SearchEnd::Linearized(_), .. })) {
            break;
        }
    }
    Ok(best.expect("there is an initial value"))
}

fn check_one<M: Model>(
    keys: &Keys<'_>,
    number: usize,
    model: M,
    threads: usize,
    limits: &Limits<'_>,
) -> Result<(&'static str, SearchEnd), ShapeError> {
    if (limits.out_of_time)() {
        let reason = "the time limit was reached".to_owned();
        return Ok(("none", SearchEnd::GaveUp { reason, hint: "a higher `--time-limit`", rank: 0 }));
    }
    let key = Key::of(keys, number, model)?;
    let (engine, mut end) = match key.model.decide(&key.timed) {
        Some((engine, monitors::Decision::Linearizable(order))) => (engine, SearchEnd::Linearized(order)),
        Some((engine, monitors::Decision::Violation(core))) => {
            (engine, SearchEnd::NoOrder { rank: 0, order: Vec::new(), core: Some(core) })
        }
        None => {
            let bounds = Bounds {
                out_of_time: limits.out_of_time,
                memory_bytes: limits.memory_bytes.map_or(usize::MAX, |bytes| bytes / threads),
                steps: u64::MAX,
            };
            ("search", search::search_keeping(&key.model, &key.timed, limits.witness, &bounds).0)
        }
    };
    if let SearchEnd::Linearized(order) = &mut end {
        let places = order.iter().filter(|_| limits.witness).map(|&at| key.places[at as usize]);
        *order = places.collect();
    }
    Ok((engine, end))
}
