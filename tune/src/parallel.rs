//! The thread pool for real clusters and for simulations.
//!
//! Real trials mostly wait, so there can be more clusters than CPUs. But with short timeouts a busy machine distorts the results. So the pool
//! has slots, and a task can take several of them.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{OnceLock, mpsc};
use std::thread;

use tokio::sync::watch;

use crate::error::{Error, stopped};

/// Asks a task to end: the user has stopped the command, or another task has failed.
#[derive(Debug, Clone)]
pub(super) struct Halt {
    stop: watch::Receiver<bool>,
    failed: watch::Receiver<bool>,
}

impl Halt {
    fn is_requested(&self) -> bool {
        *self.stop.borrow() || *self.failed.borrow()
    }

    /// Waits until the task must end.
    pub(super) async fn requested(mut self) {
        tokio::select! {
            () = becomes_true(&mut self.stop) => {}
            () = becomes_true(&mut self.failed) => {}
        }
    }
}

/// Waits forever if the sender is gone.
async fn becomes_true(flag: &mut watch::Receiver<bool>) {
    if flag.wait_for(|flag| *flag).await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// Runs all tasks and returns their results in order. A task starts when as many slots are free as `needs` says. Tasks start in their order, so
/// that one that needs all slots does not wait forever. Each has its own thread, because hosts move a thread into another namespace.
pub(super) fn map<T: Sync, R: Send>(
    tasks: &[T],
    slots: usize,
    needs: impl Fn(&T) -> usize,
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let needs = |number: usize| needs(&tasks[number]).min(slots);
    let (sender, finished) = mpsc::channel();
    // A task that panics must free its slots too, or the next one would wait forever.
    let run = |number: usize| sender.send((number, catch_unwind(AssertUnwindSafe(|| work(&tasks[number])))));
    let (mut free, mut results) = (slots, BTreeMap::new());
    thread::scope(|scope| {
        for next in 0..tasks.len() {
            while free < needs(next) {
                let (number, result) = finished.recv().expect("the sender outlives the tasks");
                free += needs(number);
                results.insert(number, result);
            }
            free -= needs(next);
            scope.spawn(move || run(next));
        }
    });
    results.extend(finished.try_iter());
    results.into_values().map(|result| result.unwrap_or_else(|panic| resume_unwind(panic))).collect()
}

/// Like [`map`], for tasks that can fail or be stopped.
///
/// # Errors
/// The first error of any task. The running tasks are then asked to end, and no other starts.
pub(super) fn try_map<T: Sync, R: Send>(
    tasks: &[T],
    slots: usize,
    needs: impl Fn(&T) -> usize,
    stop: &watch::Receiver<bool>,
    work: impl Fn(&T, Halt) -> Result<R, Error> + Sync,
) -> Result<Vec<R>, Error> {
    let (fail, failed) = watch::channel(false);
    let halt = Halt { stop: stop.clone(), failed };
    let first_error = OnceLock::new();
    let attempt = |task: &T| {
        let result = if halt.is_requested() { Err(stopped()) } else { work(task, halt.clone()) };
        // The cause is stored before the others are halted, so that their errors cannot hide it.
        result.map_err(|error| first_error.set(error)).ok()
    };
    let results = map(tasks, slots, needs, |task| {
        let result = catch_unwind(AssertUnwindSafe(|| attempt(task)));
        if !matches!(result, Ok(Some(_))) {
            fail.send_replace(true);
        }
        result.unwrap_or_else(|panic| resume_unwind(panic))
    });
    first_error.into_inner().map_or_else(|| Ok(results.into_iter().flatten().collect()), Err)
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use super::*;

    #[test]
    fn results_are_in_the_order_of_the_tasks_and_the_first_error_ends_all() {
        let (_keep, stop) = watch::channel(false);
        let squares = try_map(&[3, 1, 2], 2, |_| 1, &stop, |task, _| Ok(task * task));
        assert_eq!(squares.expect("nothing fails"), [9, 1, 4]);
        let failed = try_map(
            &[1, 2, 3],
            2,
            |_| 2,
            &stop,
            |&task, _| match task {
                2 => Err(Error::Cluster("two".into())),
                3 => panic!("this task must not start"),
                _ => Ok(task),
            },
        );
        assert!(failed.is_err_and(|error| error.to_string() == "two"));
    }

    #[test]
    #[should_panic(expected = "task 1")]
    fn a_panic_frees_its_slot_and_reaches_the_caller() {
        map(&[1, 2], 1, |_| 1, |&task| assert_eq!(task, 2, "task {task}"));
    }

    #[test]
    fn a_stopped_command_has_no_results() {
        let (_keep, stop) = watch::channel(true);
        let nothing = try_map(&[1], 1, |_| 1, &stop, |&task, _| Ok(task));
        assert_eq!(nothing.expect_err("it was stopped").to_string(), stopped().to_string());
    }

    #[test]
    fn tasks_start_in_order_and_never_take_more_slots_than_there_are() {
        let (_keep, stop) = watch::channel(false);
        let (taken, most) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let started = Mutex::new(Vec::new());
        let tasks = Vec::from_iter([1, 4, 2, 2, 1, 9].into_iter().enumerate());
        let done = try_map(
            &tasks,
            4,
            |task| task.1,
            &stop,
            |&(number, slots), _| {
                started.lock().expect("no panic").push(number);
                let now = taken.fetch_add(slots.min(4), Ordering::SeqCst) + slots.min(4);
                most.fetch_max(now, Ordering::SeqCst);
                thread::sleep(Duration::from_millis(2));
                taken.fetch_sub(slots.min(4), Ordering::SeqCst);
                Ok(())
            },
        );
        assert_eq!((done.expect("nothing fails").len(), most.into_inner()), (6, 4));
        let started = started.into_inner().expect("no panic");
        let position = |number| started.iter().position(|&other| other == number).expect("it has started");
        // Tasks that start together may come in any order.
        assert!(position(0) == 0 && position(1) == 1, "{started:?}");
        assert!(position(4) > position(1) && position(5) == 5, "{started:?}");
    }
}
