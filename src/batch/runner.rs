//! Makes the tasks of a batch, several at a time, until all are made or a limit is reached.
//!
//! The runner does not know what a task is. A limit only keeps new tasks from starting, because half a run has no result.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::journal::Journal;
use crate::duration::Span;
use crate::error::Error;
use crate::run::process::RunProcess;
use crate::workers::{self, NO_PANIC};

/// One part of a batch, for one machine. The first part is number 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shard {
    number: usize,
    of: usize,
}

/// A command sets the limits that it has, and takes the rest from [`Runner::new`].
pub struct Runner {
    /// The number of tasks at the same time.
    pub(super) jobs: usize,
    /// Becomes `true` at Ctrl-C.
    pub(super) interrupt: Option<watch::Receiver<bool>>,
    pub(super) budget: Option<Duration>,
    pub(super) failures_max: Option<usize>,
    /// The failures so far. A resumed batch begins with those of its earlier starts.
    pub(super) failures: AtomicUsize,
    /// The part of the budget that earlier starts have used.
    pub(super) spent_before: Duration,
    pub(super) began: Instant,
}

/// The result of a task, and the line that tells the user about it.
pub type Done<R> = Result<(R, String), Error>;

impl Shard {
    pub(super) const WHOLE: Shard = Shard { number: 1, of: 1 };

    /// The tasks of this shard. The shards take turns, so that each gets long and short tasks.
    pub fn select<T>(self, tasks: impl IntoIterator<Item = T>) -> Vec<T> {
        tasks.into_iter().skip(self.number - 1).step_by(self.of).collect()
    }

    /// The position among all tasks of this shard's task number `own`, both from 0.
    pub(super) fn index(self, own: usize) -> usize {
        own * self.of + self.number - 1
    }

    /// Whether the task at this position is one of this shard.
    pub(super) fn has(self, index: usize) -> bool {
        index % self.of == self.number - 1
    }

    /// The shards with those of the first `tasks` that none of the `present` ones has. Shards can overlap, such as 1/2 and 1/4.
    pub(super) fn missing(present: &[Shard], tasks: usize) -> Vec<Shard> {
        let of = present.iter().map(|shard| shard.of).max().unwrap_or(1);
        let open = (0..tasks).filter(|&index| !present.iter().any(|shard| shard.has(index)));
        Vec::from_iter(BTreeSet::from_iter(open.map(|index| Shard { number: index % of + 1, of })))
    }
}

impl std::fmt::Display for Shard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.number, self.of)
    }
}

impl std::str::FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        match text.split_once('/').map(|(number, of)| (number.parse(), of.parse())) {
            Some((Ok(number), Ok(of))) if (1..=of).contains(&number) => Ok(Shard { number, of }),
            _ => Err(format!("invalid shard `{text}` (hint: `1/4` is the first of four)")),
        }
    }
}

impl Runner {
    /// A runner without limits.
    pub fn new(jobs: usize) -> Runner {
        let (interrupt, budget, failures_max, failures, spent_before) = Default::default();
        Runner { jobs, interrupt, budget, failures_max, failures, spent_before, began: Instant::now() }
    }

    /// Starts the tasks in their order, and returns the results in the order in which they came. No task starts after an error.
    pub fn run<T, R: Send>(
        &self,
        tasks: impl Iterator<Item = T> + Send,
        make: impl Fn(T) -> Done<R> + Sync,
    ) -> Result<Vec<R>, Error> {
        // An endless search has no total.
        let (began, total) = (Instant::now(), tasks.size_hint().1);
        let results = Mutex::new(Vec::new());
        self.for_each(tasks, |task| {
            let (result, line) = make(task)?;
            let mut results = results.lock().expect(NO_PANIC);
            results.push(result);
            tracing::info!("{}", progress(line, results.len(), total, began.elapsed()));
            Ok(())
        })?;
        Ok(results.into_inner().expect(NO_PANIC))
    }

    /// The same for tasks that report their results themselves.
    pub(super) fn for_each<T>(
        &self,
        tasks: impl Iterator<Item = T> + Send,
        make: impl Fn(T) -> Result<(), Error> + Sync,
    ) -> Result<(), Error> {
        let has_error = AtomicBool::new(false);
        let tasks = tasks.take_while(|_| !has_error.load(Relaxed) && self.reason_to_stop().is_none());
        workers::for_each(tasks, self.jobs, |task| make(task).inspect_err(|_| has_error.store(true, Relaxed)))
    }

    /// Makes the tasks whose keys the journal lacks. Each result is stored at once, so a kill loses only the current tasks.
    pub fn resume<T: Send, R: Clone + Send + Serialize + DeserializeOwned>(
        &self,
        journal: &Journal<R>,
        tasks: impl Iterator<Item = (String, T)>,
        make: impl Fn(T) -> Done<R> + Sync,
    ) -> Result<(), Error> {
        let missing: Vec<_> = tasks.filter(|(key, _)| journal.get(key).is_none()).collect();
        let make_and_store = |(key, task)| {
            let (result, line) = make(task)?;
            journal.put(key, result).map(|()| ((), line))
        };
        self.run(missing.into_iter(), make_and_store).map(drop)
    }

    /// Counts a task towards `failures_max` if it has failed. The command decides what a failure is.
    pub(super) fn count(&self, is_failure: bool) {
        self.failures.fetch_add(is_failure.into(), Relaxed);
    }

    pub(super) fn spent(&self) -> Duration {
        self.spent_before + self.began.elapsed()
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.interrupt.as_ref().is_some_and(|interrupt| *interrupt.borrow())
    }

    /// Why no more tasks may start, if so. The JSON of a night has these sentences.
    pub(super) fn reason_to_stop(&self) -> Option<String> {
        if self.is_interrupted() {
            return Some("It was interrupted; the next start continues it".into());
        }
        if let Some(budget) = self.budget.filter(|budget| self.spent() >= *budget) {
            return Some(format!("The time budget of {} is used up", Span(budget)));
        }
        let failures = self.failures.load(Relaxed);
        let limit = self.failures_max.filter(|limit| failures >= *limit)?;
        let have = if failures == 1 { "run has" } else { "runs have" };
        Some(format!("{failures} {have} failed, and the limit is {limit}"))
    }
}

/// A subcommand of this program as a child process.
pub fn child(subcommand: &'static str, arguments: Vec<String>, log: PathBuf) -> Result<RunProcess, Error> {
    let rafture = std::env::current_exe()?;
    if !rafture.exists() {
        return Err(Error::Cluster(
            "the program rafture was replaced or removed while it ran (hint: start it again)".into(),
        ));
    }
    Ok(RunProcess { rafture, subcommand, arguments, log, is_disposable: false, is_drawn: false })
}

fn progress(line: String, count: usize, total: Option<usize>, elapsed: Duration) -> String {
    let Some(total) = total else { return line };
    let left = elapsed / count as u32 * (total - count) as u32;
    format!("{count}/{total} {line}; {} left", Span(Duration::from_secs(left.as_secs())))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The tasks of 1 to 9 that are made. Even numbers fail.
    fn made(runner: &Runner) -> Vec<u32> {
        let make = |task: u32| {
            runner.count(task.is_multiple_of(2));
            Ok((task, String::new()))
        };
        runner.run(1..=9, make).expect("no error")
    }

    #[test]
    fn no_task_starts_after_a_limit_and_earlier_starts_count() {
        let (one, hour) = (|| Runner::new(1), Duration::from_secs(3600));
        assert_eq!(made(&Runner { failures_max: Some(2), ..one() }), [1, 2, 3, 4]);
        assert_eq!(made(&Runner { failures_max: Some(2), failures: 1.into(), ..one() }), [1, 2]);
        assert_eq!(made(&Runner { budget: Some(hour), ..one() }).len(), 9);
        assert!(made(&Runner { budget: Some(hour), spent_before: hour, ..one() }).is_empty());
        assert!(made(&Runner { interrupt: Some(watch::channel(true).1), ..one() }).is_empty());
    }

    #[test]
    fn an_error_ends_the_other_jobs_of_an_endless_search() {
        let runner = Runner { budget: Some(Duration::from_secs(60)), ..Runner::new(2) };
        let make = |task: u64| if task == 0 { Err(Error::Interrupted) } else { Ok(((), String::new())) };
        assert!(runner.run(0.., make).is_err());
        assert_eq!(runner.reason_to_stop(), None, "only the budget has ended it");
    }

    /// A stored night continues with the same cells in each shard.
    #[test]
    fn shards_take_turns() {
        let tasks = |shard: &str| shard.parse::<Shard>().expect(shard).select(0..5);
        assert_eq!(["1/3", "2/3", "3/3"].map(tasks), [vec![0, 3], vec![1, 4], vec![2]]);
        let second = Shard { number: 2, of: 3 };
        assert!(second.index(1) == 4 && second.has(4) && !second.has(3));
        assert!(["0/2", "3/2", "1/0", "1"].iter().all(|shard| shard.parse::<Shard>().is_err()));
    }
}
