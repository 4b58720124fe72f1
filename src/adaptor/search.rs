//! A search within a budget. Each thread has an instance of the adaptor, and takes its cases from one [`Search`].

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use rafture_checker::verdict::Verdict;
use rafture_reports::counted;
use rafture_reports::text_drawing::plain;
use rafture_simulator::{Finding, Search, Trouble, play, shrink};
use regex::Regex;
use tokio::sync::watch;

use super::findings::{Printer, Seen, Shown};
use super::program::Instance;
use crate::error::Error;
use crate::workers::NO_PANIC;

/// A new finding gets so many runs at once to become smaller. The search then knows roughly what to avoid.
const FIRST_SHRINK_RUNS: u32 = 16;
/// The most runs that make one finding smaller at the end.
const SHRINK_RUNS: u32 = 20_000;
/// The time for that, for each finding. The sum is kept between a third of the time of the search and all of it.
const SHRINK_TIME: Duration = Duration::from_secs(6);
/// The least time for all findings together, also after a short search.
const SHRINK_TIME_MIN: Duration = Duration::from_secs(15);
/// A case is run so many times until it counts as one that does not repeat.
const REPLAYS: usize = 3;

/// When a search ends.
pub(super) struct Limits {
    pub(super) budget: Option<Duration>,
    pub(super) processor_time: Option<Duration>,
    pub(super) runs: Option<u64>,
    pub(super) threads: usize,
    pub(super) keeps_going: bool,
    pub(super) stop: watch::Receiver<bool>,
}

struct Work<'a> {
    printer: &'a Printer<'a>,
    limits: &'a Limits,
    began: Instant,
    search: Mutex<Search>,
    runs: AtomicU64,
    /// The microseconds in which threads have made cases smaller. The steps of that are not counted.
    shrinking: AtomicU64,
    /// The microseconds of processor time of all threads and their programs.
    processor_time: AtomicU64,
    is_over: AtomicBool,
    seen: Mutex<BTreeMap<String, Seen>>,
    /// The files with the first case of each new finding. They are removed when the findings are printed.
    drafts: Mutex<Vec<PathBuf>>,
}

/// Searches, and prints the findings.
pub(super) fn search(
    mut first: Instance,
    printer: &Printer<'_>,
    search: Search,
    limits: &Limits,
) -> Result<Verdict, Error> {
    let work = Work {
        printer,
        limits,
        began: Instant::now(),
        search: Mutex::new(search),
        runs: AtomicU64::new(0),
        shrinking: AtomicU64::new(0),
        processor_time: AtomicU64::new(0),
        is_over: AtomicBool::new(false),
        seen: Mutex::default(),
        drafts: Mutex::default(),
    };
    let searched = thread::scope(|scope| {
        let more = || {
            let mut instance = printer.adaptor.start(false)?;
            instance.subject().and_then(|_| work.make_runs(&mut instance))
        };
        let others: Vec<_> = (1..limits.threads).map(|_| scope.spawn(more)).collect();
        let own = work.make_runs(&mut first);
        others.into_iter().map(|other| other.join().expect(NO_PANIC)).fold(own, Result::and)
    });
    let shrinking = work.shrinking.load(Relaxed) as f64 / 1e6 / limits.threads as f64;
    let seconds = work.began.elapsed().as_secs_f64() - shrinking;
    // What was found before the adaptor broke is not lost.
    if searched.is_err() && work.search().findings().next().is_some() {
        first = printer.adaptor.start(false)?;
        first.subject()?;
    }
    let (new, known) = work.print_findings(first)?;
    work.drafts.lock().expect(NO_PANIC).drain(..).for_each(|draft| _ = fs::remove_file(draft));
    if let Err(error) = searched {
        // A search for several signatures that ends early says nothing about those that it has not found.
        if new == 0 || !printer.sought.is_empty() {
            return Err(error);
        }
        tracing::warn!("rafture: {error}");
    }
    let totals = work.search().totals();
    let (verdict, result) = match new {
        1.. => (Verdict::Invalid, counted(new, "new finding")),
        0 if *limits.stop.borrow() => (Verdict::Unknown, "interrupted".into()),
        0 if totals.acknowledged == 0 => {
            (Verdict::Vacuous, "no request was ever done (hint: `rafture doctor --adaptor`)".into())
        }
        0 => (Verdict::Valid, "no new finding".into()),
    };
    let known = if known > 0 { format!(" and {known} known") } else { String::new() };
    printer.say(&format!(
        "{verdict}: {result}{known} in {} of {}; {} steps in {seconds:.1} s, {:.0} a second",
        counted(totals.runs, "run"),
        printer.subject.name(),
        totals.steps,
        totals.steps as f64 / seconds.max(1e-9),
    ));
    Ok(verdict)
}

impl Work<'_> {
    fn search(&self) -> MutexGuard<'_, Search> {
        self.search.lock().expect(NO_PANIC)
    }

    fn processor_time(&self) -> Duration {
        Duration::from_micros(self.processor_time.load(Relaxed))
    }

    fn is_known(&self, found: &Finding) -> bool {
        self.printer.is_known(&found.violation, found.may_be_consequence())
    }

    fn goes_on(&self) -> bool {
        let Limits { budget, processor_time, runs, stop, .. } = self.limits;
        let number = self.runs.fetch_add(1, Relaxed);
        let has_time = budget.is_none_or(|budget| self.began.elapsed() < budget)
            && processor_time.is_none_or(|time| self.processor_time() < time);
        let has_runs = runs.is_none_or(|runs| number < runs);
        (number == 0 || has_time) && has_runs && !self.is_over.load(Relaxed) && !*stop.borrow()
    }

    fn make_runs(&self, instance: &mut Instance) -> Result<(), Error> {
        let mut counted = instance.processor_time();
        while self.goes_on() {
            self.make_run(instance).map_err(|trouble| {
                self.is_over.store(true, Relaxed);
                self.printer.broken(&trouble)
            })?;
            let before = std::mem::replace(&mut counted, instance.processor_time());
            self.processor_time.fetch_add(counted.saturating_sub(before).as_micros() as u64, Relaxed);
            self.note_findings();
        }
        Ok(())
    }

    fn make_run(&self, instance: &mut Instance) -> Result<(), Trouble> {
        let (nodes, subject) = (&mut *instance.nodes, self.printer.subject);
        let case = self.search().next_case();
        let outcome = play(nodes, subject, &case, false)?;
        let Some(found) = self.search().add(case, &outcome) else { return Ok(()) };
        let (seconds, signature) = (self.began.elapsed().as_secs_f64(), found.violation.signature());
        let is_known = self.is_known(&found);
        tracing::info!(
            "after {seconds:.1} s: {}{}",
            plain(signature),
            if is_known { " (known)" } else { "" }
        );
        if !is_known {
            self.drafts.lock().expect(NO_PANIC).extend(self.printer.save_draft(signature, &found.case));
        }
        self.seen.lock().expect(NO_PANIC).insert(signature.to_owned(), Seen { seconds, alone: None });
        let (began, mut left) = (Instant::now(), 0..FIRST_SHRINK_RUNS);
        let smaller = shrink(nodes, subject, found, &mut || left.next().is_some())?;
        self.shrinking.fetch_add(began.elapsed().as_micros() as u64, Relaxed);
        self.search().improve(smaller);
        Ok(())
    }

    /// Notes the time of each finding that needs no other one. Ends the search if it has what it wants.
    fn note_findings(&self) {
        let (mut seen, search) = (self.seen.lock().expect(NO_PANIC), self.search());
        for found in search.findings().filter(|found| !found.may_be_consequence()) {
            if let Some(seen) = seen.get_mut(found.violation.signature()) {
                seen.alone.get_or_insert(self.processor_time().as_secs_f64());
            }
        }
        let new = || search.findings().filter(|found| !self.is_known(found));
        let has = |pattern: &Regex| new().any(|found| pattern.is_match(found.violation.signature()));
        let is_done =
            !self.limits.keeps_going && new().next().is_some() && self.printer.sought.iter().all(has);
        self.is_over.fetch_or(is_done, Relaxed);
    }

    /// Makes each finding smaller, and prints it. Returns how many are new, and how many are known.
    fn print_findings(&self, mut instance: Instance) -> Result<(u64, u64), Error> {
        let (printer, seen) = (self.printer, self.seen.lock().expect(NO_PANIC));
        let seen = |found: &Finding| seen.get(found.violation.signature()).copied().unwrap_or_default();
        let seconds = |found: &Finding| seen(found).seconds;
        let mut findings: Vec<Finding> = self.search().findings().cloned().collect();
        findings.sort_by(|one, other| seconds(one).total_cmp(&seconds(other)));
        let (known, mut new): (Vec<_>, Vec<_>) = findings.into_iter().partition(|found| self.is_known(found));
        // Another thread may have found a second one meanwhile.
        new.truncate(if self.limits.keeps_going || !printer.sought.is_empty() { usize::MAX } else { 1 });
        let (counts, searched) = ((new.len() as u64, known.len() as u64), self.began.elapsed());
        // Small cases need less than their share, and leave the rest to the large ones.
        new.sort_by_key(|found| found.case.size());
        let time = (SHRINK_TIME * new.len() as u32).clamp(searched / 3, searched).max(SHRINK_TIME_MIN);
        if time > SHRINK_TIME_MIN && !new.is_empty() && !*self.limits.stop.borrow() {
            let (findings, seconds) = (counted(counts.0, "finding"), time.as_secs());
            tracing::info!("making {findings} smaller, for at most {seconds} s; Ctrl-C ends that early");
        }
        let end = Instant::now() + time;
        let (mut all, mut new_left) = (Vec::new(), new.len() as u32);
        for found in known.into_iter().chain(new) {
            let (nodes, is_known) = (&mut *instance.nodes, self.is_known(&found));
            let share = if is_known {
                Duration::ZERO
            } else {
                end.saturating_duration_since(Instant::now()) / new_left
            };
            new_left -= u32::from(!is_known);
            let (deadline, mut left) = (Instant::now() + share, 0..SHRINK_RUNS);
            let mut has_time =
                || left.next().is_some() && Instant::now() < deadline && !*self.limits.stop.borrow();
            // A smaller case may break the adaptor. Then the larger one is printed, without its run.
            let found = shrink(nodes, printer.subject, found.clone(), &mut has_time).unwrap_or(found);
            let mut replays =
                (0..REPLAYS).map_while(|_| play(nodes, printer.subject, &found.case, true).ok());
            let signature = found.violation.signature();
            let outcome = replays.find(|outcome| {
                outcome.violation.as_ref().is_some_and(|again| again.signature() == signature)
            });
            all.push((found, outcome));
        }
        // A closed output ends this process at once, so the program must be gone before that.
        drop(instance);
        all.sort_by(|(one, _), (other, _)| seconds(one).total_cmp(&seconds(other)));
        for (found, outcome) in &all {
            let violation =
                outcome.as_ref().and_then(|outcome| outcome.violation.as_ref()).unwrap_or(&found.violation);
            printer.print(&Shown {
                violation,
                case: &found.case,
                outcome: outcome.as_ref(),
                runs: found.runs,
                seen: seen(found),
            })?;
        }
        Ok(counts)
    }
}
