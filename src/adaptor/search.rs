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
use rafture_simulator::{Finding, ProtocolError, Search, play, shrink};
use regex::Regex;
use tokio::sync::watch;

use super::findings::{Printer, Seen, Shown, Standing};
use super::program::Instance;
use crate::error::Error;
use crate::workers::NO_PANIC;

/// A new finding is shrunk at once, with this many runs. The search then knows roughly what to avoid.
const FIRST_SHRINK_RUNS: u32 = 16;
/// The most runs that shrink one finding at the end.
const SHRINK_RUNS: u32 = 20_000;
/// The same for a warning.
const WARNING_SHRINK_RUNS: u32 = 200;
/// The time for that, for each finding. The sum is kept between a third of the time of the search and all of it.
const SHRINK_TIME: Duration = Duration::from_secs(6);
/// The least time for all findings together, also after a short search.
const SHRINK_TIME_MIN: Duration = Duration::from_secs(15);
/// Shrinking ends with the budget. But a late finding gets at least this time.
const GRACE_TIME: Duration = Duration::from_secs(5);
/// A search that keeps going leaves at most this share of its budget for shrinking.
const RESERVED_SHARE: f64 = 0.25;
/// So many further runs of a signature are shrunk, because they may have other causes.
const OTHER_CAUSES: usize = 3;
/// A case is run this many times until it counts as one that does not repeat.
const REPLAYS: usize = 3;

/// When a search ends.
pub(super) struct Limits {
    pub(super) budget: Option<Duration>,
    pub(super) cpu_time: Option<Duration>,
    pub(super) runs: Option<u64>,
    pub(super) threads: usize,
    pub(super) keeps_going: bool,
    /// A solution of the first part of the lab only elects, and its scenarios have shown that it does.
    pub(super) expects_answers: bool,
    pub(super) stop: watch::Receiver<bool>,
}

struct Work<'a> {
    printer: &'a Printer<'a>,
    limits: &'a Limits,
    began: Instant,
    search: Mutex<Search>,
    runs: AtomicU64,
    /// The microseconds in which threads have shrunk cases. The steps of that are not counted.
    shrinking: AtomicU64,
    /// The microseconds of CPU time of all threads and their programs.
    cpu_time: AtomicU64,
    /// The part of that in which they have shrunk cases.
    shrinking_cpu_time: AtomicU64,
    is_over: AtomicBool,
    /// The findings that will be shrunk after a search that keeps going.
    unshrunk: AtomicU64,
    seen: Mutex<BTreeMap<(String, bool), Seen>>,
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
        search: Mutex::new(search.hasty()),
        runs: AtomicU64::new(0),
        shrinking: AtomicU64::new(0),
        cpu_time: AtomicU64::new(0),
        shrinking_cpu_time: AtomicU64::new(0),
        is_over: AtomicBool::new(false),
        unshrunk: AtomicU64::new(0),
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
    if searched.is_err() && all_of(&work.search()).next().is_some() {
        first = printer.adaptor.start(false)?;
        first.subject()?;
    }
    let standings = work.print_findings(first)?;
    let [new, unsought, warnings, accepted] =
        [Standing::New, Standing::Unsought, Standing::Warning, Standing::Accepted]
            .map(|kind| standings.iter().filter(|&&standing| standing == kind).count() as u64);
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
        0 if unsought > 0 => (
            Verdict::Invalid,
            format!("nothing that --look-for asks for, but {}", counted(unsought, "other finding")),
        ),
        0 if totals.acknowledged == 0 && limits.expects_answers => {
            (Verdict::Vacuous, "no request was ever done (hint: `rafture doctor --adaptor`)".into())
        }
        0 => (Verdict::Valid, "no new finding".into()),
    };
    let known = if new > 0 { accepted + unsought } else { accepted };
    let known = if known > 0 { format!(" and {known} known") } else { String::new() };
    let warnings =
        if warnings > 0 { format!(", with {},", counted(warnings, "warning")) } else { String::new() };
    printer.say(&format!(
        "{verdict}: {result}{known}{warnings} in {} of {}; {} steps in {seconds:.1} s, {:.0} a second",
        counted(totals.runs, "run"),
        printer.subject.name(),
        totals.steps,
        totals.steps as f64 / seconds.max(1e-9),
    ));
    Ok(verdict)
}

fn all_of(search: &Search) -> impl Iterator<Item = &Finding> {
    search.findings().chain(search.warnings())
}

/// A warning and a violation can have the same signature.
fn key(found: &Finding) -> (String, bool) {
    (found.violation.signature().to_owned(), found.is_warning())
}

impl Work<'_> {
    fn search(&self) -> MutexGuard<'_, Search> {
        self.search.lock().expect(NO_PANIC)
    }

    fn cpu_time(&self) -> Duration {
        Duration::from_micros(self.cpu_time.load(Relaxed))
    }

    fn standing(&self, found: &Finding) -> Standing {
        self.printer.standing(&found.violation, &found.case, found.may_be_consequence(), found.is_warning())
    }

    /// What is left of the time limits, if up to `reserved` is set aside. `None` without such a limit.
    fn time_left(&self, reserved: Duration) -> Option<Duration> {
        let limits = [(self.limits.budget, self.began.elapsed()), (self.limits.cpu_time, self.cpu_time())];
        let left = |limit: Duration, used: Duration| {
            limit.saturating_sub(used + reserved.min(limit.mul_f64(RESERVED_SHARE)))
        };
        limits.into_iter().filter_map(|(limit, used)| Some(left(limit?, used))).min()
    }

    fn goes_on(&self) -> bool {
        let Limits { runs, stop, .. } = self.limits;
        let number = self.runs.fetch_add(1, Relaxed);
        let reserved = SHRINK_TIME_MIN * self.unshrunk.load(Relaxed) as u32;
        let has_time = self.time_left(reserved) != Some(Duration::ZERO);
        let has_runs = runs.is_none_or(|runs| number < runs);
        (number == 0 || has_time) && has_runs && !self.is_over.load(Relaxed) && !*stop.borrow()
    }

    fn make_runs(&self, instance: &mut Instance) -> Result<(), Error> {
        let mut counted = instance.cpu_time();
        let mut count = |instance: &mut Instance| {
            let before = std::mem::replace(&mut counted, instance.cpu_time());
            let used = counted.saturating_sub(before).as_micros() as u64;
            self.cpu_time.fetch_add(used, Relaxed);
            used
        };
        let broken = |error: ProtocolError| {
            self.is_over.store(true, Relaxed);
            self.printer.broken(&error)
        };
        while self.goes_on() {
            let found = self.make_run(instance).map_err(broken)?;
            count(instance);
            self.note_findings();
            if let Some(found) = found {
                self.shrink_a_little(instance, found).map_err(broken)?;
                self.shrinking_cpu_time.fetch_add(count(instance), Relaxed);
                self.note_findings();
            }
        }
        Ok(())
    }

    /// Returns the finding of the run if it is news.
    fn make_run(&self, instance: &mut Instance) -> Result<Option<Finding>, ProtocolError> {
        let case = self.search().next_case();
        let outcome = play(&mut *instance.nodes, self.printer.subject, &case, false)?;
        let Some(found) = self.search().add(case, &outcome) else { return Ok(None) };
        let (seconds, signature) = (self.began.elapsed().as_secs_f64(), found.violation.signature());
        let standing = self.standing(&found);
        let remark = match standing {
            Standing::Accepted => " (known)",
            Standing::Unsought => " (not looked for)",
            Standing::New | Standing::Warning => "",
        };
        tracing::info!("after {seconds:.1} s: {}{remark}", plain(signature));
        if standing == Standing::New {
            self.drafts.lock().expect(NO_PANIC).extend(self.printer.save_draft(signature, &found.case));
        }
        self.seen.lock().expect(NO_PANIC).insert(key(&found), Seen { seconds, alone: None });
        Ok(Some(found))
    }

    fn shrink_a_little(&self, instance: &mut Instance, found: Finding) -> Result<(), ProtocolError> {
        let (began, mut left) = (Instant::now(), 0..FIRST_SHRINK_RUNS);
        let time = self.time_left(Duration::ZERO).map_or(Duration::MAX, |left| left.mul_f64(RESERVED_SHARE));
        let mut has_time = || left.next().is_some() && began.elapsed() < time && !*self.limits.stop.borrow();
        let smaller = shrink(&mut *instance.nodes, self.printer.subject, found, &mut has_time)?;
        self.shrinking.fetch_add(began.elapsed().as_micros() as u64, Relaxed);
        self.search().improve(smaller);
        Ok(())
    }

    /// Notes the time of each finding that needs no other one. Ends the search if it has what it wants.
    fn note_findings(&self) {
        let (mut seen, search) = (self.seen.lock().expect(NO_PANIC), self.search());
        let shrinking = Duration::from_micros(self.shrinking_cpu_time.load(Relaxed));
        for found in all_of(&search) {
            let first = Seen { seconds: self.began.elapsed().as_secs_f64(), alone: None };
            let seen = seen.entry(key(found)).or_insert(first);
            if !found.may_be_consequence() {
                seen.alone.get_or_insert(self.cpu_time().saturating_sub(shrinking).as_secs_f64());
            }
        }
        let new = || all_of(&search).filter(|found| self.standing(found) == Standing::New);
        let has = |pattern: &Regex| new().any(|found| pattern.is_match(found.violation.signature()));
        let is_done =
            !self.limits.keeps_going && new().next().is_some() && self.printer.sought.iter().all(has);
        self.is_over.fetch_or(is_done, Relaxed);
        self.unshrunk.store(if self.limits.keeps_going { new().count() as u64 } else { 0 }, Relaxed);
    }

    /// A smaller case may break the adaptor, or be one that is accepted. Then the larger one stays.
    fn shrunk(&self, instance: &mut Instance, found: Finding, runs: u32, time: Duration) -> Finding {
        let (began, mut left) = (Instant::now(), 0..runs);
        let mut has_time = || left.next().is_some() && began.elapsed() < time && !*self.limits.stop.borrow();
        let smaller = shrink(&mut *instance.nodes, self.printer.subject, found.clone(), &mut has_time).ok();
        smaller.filter(|smaller| self.standing(smaller) == self.standing(&found)).unwrap_or(found)
    }

    /// Shrunk cases with the signature of `found`. Each lacks something that `found` and the others need.
    fn other_causes(&self, instance: &mut Instance, found: &Finding, time: Duration) -> Vec<Finding> {
        let (end, mut causes) = (Instant::now() + time, vec![found.clone()]);
        let ingredients = |one: &Finding| one.ingredients(self.printer.subject);
        for left in (1..=OTHER_CAUSES as u32).rev() {
            let Some(spare) = self.search().take_unexplained(&causes) else { break };
            let other = self.shrunk(
                instance,
                spare,
                SHRINK_RUNS,
                end.saturating_duration_since(Instant::now()) / left,
            );
            causes.extract_if(1.., |cause| ingredients(&other).is_subset(&ingredients(cause))).for_each(drop);
            causes.push(other);
        }
        causes.split_off(1)
    }

    /// Shrinks each finding, and prints it. Returns the standing of each.
    fn print_findings(&self, mut instance: Instance) -> Result<Vec<Standing>, Error> {
        let (printer, seen) = (self.printer, self.seen.lock().expect(NO_PANIC));
        let seen = |found: &Finding| seen.get(&key(found)).copied().unwrap_or_default();
        let seconds = |found: &Finding| seen(found).seconds;
        let mut findings: Vec<Finding> = all_of(&self.search()).cloned().collect();
        findings.sort_by(|one, other| seconds(one).total_cmp(&seconds(other)));
        let (mut new, others): (Vec<_>, Vec<_>) =
            findings.into_iter().partition(|found| self.standing(found) == Standing::New);
        // Another thread may have found a second one meanwhile.
        new.truncate(if self.limits.keeps_going || !printer.sought.is_empty() { usize::MAX } else { 1 });
        let (count, searched) = (new.len() as u32, self.began.elapsed());
        // Small cases need less than their share, and leave the rest to the large ones.
        new.sort_by_key(|found| found.case.size());
        let time = (SHRINK_TIME * count).clamp(searched / 3, searched).max(SHRINK_TIME_MIN);
        let time = self.time_left(Duration::ZERO).map_or(time, |left| time.min(left.max(GRACE_TIME)));
        if time > SHRINK_TIME_MIN && count > 0 && !*self.limits.stop.borrow() {
            let (findings, seconds) = (counted(u64::from(count), "finding"), time.as_secs());
            tracing::info!("shrinking {findings} for at most {seconds} s; Ctrl-C ends that early");
        }
        let end = Instant::now() + time;
        let warnings = others.iter().filter(|found| self.standing(found) == Standing::Warning).count();
        let (mut all, mut shares) = (Vec::new(), count + warnings as u32);
        for found in others.into_iter().chain(new) {
            let standing = self.standing(&found);
            let runs = match standing {
                Standing::New => SHRINK_RUNS,
                Standing::Warning => WARNING_SHRINK_RUNS,
                Standing::Unsought | Standing::Accepted => 0,
            };
            let share = end.saturating_duration_since(Instant::now()) / shares.max(1);
            shares -= u32::from(runs > 0);
            let (began, has_others) =
                (Instant::now(), self.limits.keeps_going && standing == Standing::New && found.runs > 1);
            let found =
                self.shrunk(&mut instance, found, runs, if has_others { share * 2 / 3 } else { share });
            let others = has_others
                .then(|| self.other_causes(&mut instance, &found, share.saturating_sub(began.elapsed())));
            let nodes = &mut *instance.nodes;
            let mut replays =
                (0..REPLAYS).map_while(|_| play(nodes, printer.subject, &found.case, true).ok());
            let signature = found.violation.signature();
            let outcome = replays.find(|outcome| {
                outcome.violation.as_ref().is_some_and(|again| again.signature() == signature)
            });
            all.push((found, outcome, others.unwrap_or_default()));
        }
        // A closed output ends this process at once, so the program must be gone before that.
        drop(instance);
        all.sort_by(|(one, ..), (other, ..)| seconds(one).total_cmp(&seconds(other)));
        for (found, outcome, others) in &all {
            let violation =
                outcome.as_ref().and_then(|outcome| outcome.violation.as_ref()).unwrap_or(&found.violation);
            let standing = self.standing(found);
            printer.print(&Shown {
                violation,
                case: &found.case,
                outcome: outcome.as_ref(),
                standing,
                is_known: standing == Standing::Accepted || standing == Standing::Unsought && count > 0,
                needs: found.shared_settings(),
                others: Vec::from_iter(others.iter().map(|other| {
                    (&other.case, &found.ingredients(printer.subject) - &other.ingredients(printer.subject))
                })),
                runs: found.runs,
                seen: seen(found),
            })?;
        }
        Ok(all.iter().map(|(found, ..)| self.standing(found)).collect())
    }
}
