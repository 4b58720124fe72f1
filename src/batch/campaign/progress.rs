//! What a night shows while it works: a tally of its runs, and a line for each run that has something new.
//!
//! On a terminal, the tally is one line that changes. A log gets it at a steady pace, however short or long the runs are.
//! A log also gets a line for each run that a campaign file lists.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::failures::Accepted;
use rafture_reports::campaign::{Entry, is_conclusive};
use rafture_reports::results::violations::Violation;
use rafture_reports::text_drawing::plain;
use rafture_reports::{counted, shortened};

use crate::batch::triage::Triaged;
use crate::console::StatusLine;
use crate::duration::Span;
use crate::workers::NO_PANIC;

/// The characters of a line,
const WIDTH: usize = 100;
/// and those that the time or the number before it leaves.
const CHARACTERS_MAX: usize = 90;
/// How often the line on a terminal changes.
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);
/// A log gets the tally once in this time,
const LINE_INTERVAL: Duration = Duration::from_secs(15);
/// or less often, so that a night of many hours has at most this many of them.
const LINES_MAX: u32 = 200;

/// The display ends when this is dropped.
pub(super) struct Progress {
    tally: Arc<Mutex<Tally>>,
    /// When the night would have begun without its interruptions.
    began: Instant,
    is_terminal: bool,
    /// The thread that shows the tally. It ends when the sender is dropped.
    display: Option<(Sender<()>, JoinHandle<()>)>,
}

#[derive(Default)]
struct Tally {
    budget: Option<Duration>,
    /// The number of runs that a campaign file lists for this shard.
    total: Option<usize>,
    verdicts: BTreeMap<Verdict, u64>,
    /// The signatures and the labels that the user has seen.
    causes: BTreeSet<String>,
}

impl Progress {
    pub(super) fn start(spent: Duration, budget: Option<Duration>) -> Progress {
        let (began, line) =
            (Instant::now().checked_sub(spent).unwrap_or_else(Instant::now), StatusLine::open());
        let tally = Arc::new(Mutex::new(Tally { budget, ..Tally::default() }));
        let (is_terminal, shown, (stop, stopped)) = (line.is_some(), tally.clone(), mpsc::channel());
        let pace = LINE_INTERVAL.max(budget.unwrap_or_default() / LINES_MAX);
        let interval = if is_terminal { REFRESH_INTERVAL } else { pace };
        let thread = std::thread::spawn(move || {
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                let text = timed(began.elapsed(), &[shown.lock().expect(NO_PANIC).line(began.elapsed())]);
                match &line {
                    Some(line) => line.show(text),
                    None => tracing::info!("{text}"),
                }
            }
        });
        Progress { tally, began, is_terminal, display: Some((stop, thread)) }
    }

    /// Takes up the runs that the night has made before an interruption.
    pub(super) fn recall(&self, runs: &[Entry], total: Option<usize>) {
        let mut tally = self.tally.lock().expect(NO_PANIC);
        tally.total = total;
        runs.iter().for_each(|run| _ = tally.add(run));
    }

    pub(super) fn add(&self, run: &Entry, accepted: &[Accepted]) {
        let mut tally = self.tally.lock().expect(NO_PANIC);
        let is_news = tally.add(run);
        match tally.total.filter(|_| !self.is_terminal) {
            Some(total) => {
                tracing::info!("{}", after(&format!("{}/{total} ", tally.made()), &news(run, accepted)));
            }
            None if is_news => tracing::info!("{}", timed(self.began.elapsed(), &news(run, accepted))),
            None => {}
        }
    }

    /// What the night has learned beside its runs. The summary has that too, so a terminal does not show it.
    pub(super) fn note(&self, line: &str) {
        if !self.is_terminal {
            tracing::info!("{}", timed(self.began.elapsed(), &[line.into()]));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.display.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

impl Tally {
    /// Returns whether the run has a cause that no earlier one had.
    fn add(&mut self, run: &Entry) -> bool {
        *self.verdicts.entry(run.verdict).or_default() += 1;
        let (before, signatures) = (self.causes.len(), signatures(run));
        // A search has a few runs whose faults do not take effect. They are no news.
        let is_usual = run.verdict == Verdict::Valid || run.verdict == Verdict::Vacuous && run.facts.is_drawn;
        self.causes.extend((signatures.is_empty() && !is_usual).then(|| run.cause()));
        self.causes.extend(signatures);
        self.causes.len() > before
    }

    fn made(&self) -> u64 {
        self.verdicts.values().sum()
    }

    fn line(&self, spent: Duration) -> String {
        let made = self.made();
        let runs = match self.total {
            Some(total) => format!("{made} of {}", counted(total as u64, "run")),
            None => counted(made, "run"),
        };
        let counts = self.verdicts.iter().rev().map(|(verdict, count)| format!("{count} {verdict}"));
        let counts = counts.reduce(|all, next| format!("{all}, {next}")).map(|all| format!(": {all}"));
        let for_runs = self.total.filter(|_| made > 0).map(|total| spent.mul_f64(total as f64 / made as f64));
        let end = match self
            .budget
            .into_iter()
            .chain(for_runs)
            .min()
            .map(|end| end.saturating_sub(spent).as_secs())
        {
            None => String::new(),
            Some(0) => "; the last runs end".into(),
            Some(seconds @ ..120) => format!("; {seconds}s left"),
            Some(seconds) => format!("; {} left", Span(Duration::from_secs(seconds / 60 * 60))),
        };
        format!("{runs}{}{end}", counts.unwrap_or_default())
    }
}

fn signatures(run: &Entry) -> Vec<String> {
    run.facts.violations.iter().filter(|one| one.excuse.is_none()).map(Violation::signature).collect()
}

/// The lines about a run. A reason that does not fit gets a line of its own.
fn news(run: &Entry, accepted: &[Accepted]) -> Vec<String> {
    let Entry { verdict, title, label, sentence, .. } = run;
    // A label groups runs, so it has lost the numbers of its sentence.
    let other = if is_conclusive(*verdict) { label } else { sentence };
    let why = signatures(run).into_iter().reduce(|all, next| format!("{all}, {next}"));
    let (head, why) = (format!("{verdict} {title}"), why.unwrap_or_else(|| other.clone()));
    let whole = if *verdict == Verdict::Valid { head.clone() } else { format!("{head}: {why}") };
    let mut lines =
        if whole == head || whole.chars().count() <= CHARACTERS_MAX { vec![whole] } else { vec![head, why] };
    let rest = Triaged::alone(run, accepted).verdict();
    lines.extend((rest != *verdict).then(|| format!("{rest} without what is accepted")));
    lines
}

fn timed(spent: Duration, lines: &[String]) -> String {
    after(&format!("{:5} s  ", spent.as_secs()), lines)
}

/// The summary has the whole text of a line that is cut here.
fn after(start: &str, lines: &[String]) -> String {
    let margin = start.len();
    let lines =
        Vec::from_iter(lines.iter().map(|line| shortened(&plain(line), WIDTH - margin - 1).into_owned()));
    format!("{start}{}", lines.join(&format!("\n{:margin$}", "")))
}

#[cfg(test)]
mod tests {
    use rafture_reports::results::violations::Kind;

    use super::*;

    fn run(verdict: Verdict, crashes: &[&str]) -> Entry {
        let sentence = format!("n1 did not start: {}", "the port is in use; ".repeat(9));
        let title = "register · 3 nodes · kill".into();
        let mut run = Entry { verdict, ..Entry::broken(0, title, "mine.toml", sentence, String::new(), 5.0) };
        run.facts.violations = crashes.iter().map(|name| Violation::new(Kind::Crash, name, "")).collect();
        run
    }

    #[test]
    fn a_log_has_each_cause_once_and_no_line_above_100_characters() {
        let mut tally = Tally { budget: Some(Duration::from_secs(600)), ..Tally::default() };
        let mut log = Vec::new();
        let (invalid, harness) = (Verdict::Invalid, Verdict::Harness);
        let runs = [
            (Verdict::Valid, &[][..]),
            (invalid, &["a"]),
            (invalid, &["a"]),
            (invalid, &["a", "b"]),
            (harness, &[]),
            (harness, &[]),
        ];
        for (number, (verdict, crashes)) in (1..).zip(runs) {
            let run = run(verdict, crashes);
            log.extend(tally.add(&run).then(|| timed(Duration::from_secs(number), &news(&run, &[]))));
        }
        log.extend([15, 590, 601].map(Duration::from_secs).map(|spent| timed(spent, &[tally.line(spent)])));
        let expected = "    2 s  invalid register · 3 nodes · kill: crash/a
    4 s  invalid register · 3 nodes · kill: crash/a, crash/b
    5 s  harness register · 3 nodes · kill
         n1 did not start: the port is in use; the port is in use; the port is in use; the port is …
   15 s  6 runs: 3 invalid, 2 harness, 1 valid; 9m left
  590 s  6 runs: 3 invalid, 2 harness, 1 valid; 10s left
  601 s  6 runs: 3 invalid, 2 harness, 1 valid; the last runs end";
        assert_eq!(log.join("\n"), expected);
    }

    #[test]
    fn the_runs_of_a_file_so_far_tell_how_long_the_others_take() {
        let mut tally = Tally { total: Some(4), ..Tally::default() };
        assert_eq!(tally.line(Duration::from_secs(15)), "0 of 4 runs");
        tally.add(&run(Verdict::Valid, &[]));
        assert_eq!(tally.line(Duration::from_secs(30)), "1 of 4 runs: 1 valid; 90s left");
    }
}
