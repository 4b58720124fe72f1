//! What follows a fork with a violation: the proof that the image is its cause, the tests of its neighbours, and its files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rafture_nemesis::disk::images::{Form, Side};
use rafture_reports::results::images::{DiskOperation, FOLDER, FailedImage};
use rafture_reports::results::violations::{Kind, Violation};
use rafture_workloads::systems::described::Secrets;

use super::fork::{Fork, Scratch, Site};
use super::queue::Item;
use super::search::{Outcome, Search};
use super::source::Candidate;
use super::start::{self, IMAGE};
use crate::command_line::quoted;
use crate::duration::Span;
use crate::error::Error;
use crate::run::verdict::CRASHES;
use crate::run::{Arguments, RunPlan, process, retention};

/// So many further forks of a failed image show how often it fails.
const REPEATS: u32 = 2;
/// The nights of one build look that closely at so many examples of a failure.
const EXAMPLES: u16 = 2;

/// The words of the signatures that a fork has even on the quiet image. No crash point is their cause.
pub(super) type Control = BTreeSet<String>;

impl Search<'_> {
    /// Stores the fork if it has a new violation. Returns whether the image is to blame for any of its violations.
    pub(super) fn look_into(&self, item: &Item, failed: (Fork, Scratch), has_crashed_alone: bool) -> bool {
        let mut found = failed.0.violations(&self.inherited);
        // A wrong answer always counts. A node that does not come back may also lack something that no image holds.
        let needs_control = |one: &Violation| matches!(one.kind, Kind::Crash | Kind::Liveness);
        // A fork with a stuck node takes minutes, and so does each further one.
        let length = failed.0.age();
        let has_time = || Instant::now() + length < self.overtime && !*self.site.stop.borrow();
        let may_control = has_time() || found.iter().all(needs_control);
        found.retain(|one| !needs_control(one) || may_control && !self.control().contains(&one.words()));
        let signatures = BTreeSet::from_iter(found.iter().map(Violation::most_exact));
        {
            let claimed = &mut self.state().claimed;
            if signatures.is_subset(claimed) {
                return !signatures.is_empty();
            }
            claimed.extend(signatures.iter().cloned());
        }
        let has_same = |outcome: Outcome| match outcome {
            Outcome::Failed(other) => {
                let all = other.0.violations(&self.inherited);
                all.iter().any(|one| signatures.contains(&one.most_exact())).then_some(*other)
            }
            _ => None,
        };
        // The report must not speak of a power loss if a kill is enough.
        let killed = Item { form: Form::Kill, ..item.clone() };
        let as_kill =
            (item.form != Form::Kill && has_time()).then(|| has_same(self.fork(&killed, false))).flatten();
        let (item, (fork, scratch)) = as_kill.map_or((item, failed), |failed| (&killed, failed));

        // A frequent failure must not take the time of a night. Only a missed time limit needs its repeats as a proof.
        let is_outage = found.iter().all(|one| one.kind == Kind::Liveness);
        let is_known = process::is_drawn() && signatures.iter().all(|one| self.memory.tries(one) >= EXAMPLES);
        signatures.iter().for_each(|one| self.memory.note_try(one));
        let sides = if is_known { Default::default() } else { self.neighbours(item) };
        let repeats = if is_outage || !is_known && has_time() { REPEATS } else { 0 };
        // On each side, the first image that passes is the edge of the dangerous window.
        let until_pass = |side: &Vec<Item>| {
            let mut results = Vec::new();
            for other in side.iter().take_while(|_| has_time()) {
                let outcome = match has_crashed_alone {
                    true => self.quick(other).unwrap_or(Outcome::Unknown),
                    false => self.fork(other, false),
                };
                let (image, has_failed) =
                    (&other.candidate.image, matches!(outcome, Outcome::Failed(_) | Outcome::Crashed(_)));
                results.extend((!matches!(outcome, Outcome::Unknown)).then_some((
                    image.number,
                    image.side,
                    !has_failed,
                )));
                if !has_failed {
                    break;
                }
            }
            results
        };
        let (repeats, mut results) = std::thread::scope(|scope| {
            let repeats = Vec::from_iter((0..repeats).map(|_| scope.spawn(|| self.fork(item, false))));
            let results = sides.each_ref().map(|side| scope.spawn(|| until_pass(side)));
            (Vec::from_iter(repeats.into_iter().map(joined)), results.map(joined).concat())
        });
        let tries = 1 + repeats.iter().filter(|outcome| !matches!(outcome, Outcome::Unknown)).count() as u32;
        let failed = 1 + repeats.into_iter().filter_map(has_same).count() as u32;
        // Many tests share the machine, so one missed time limit proves nothing.
        if is_outage && failed <= REPEATS {
            self.state().claimed.retain(|signature| !signatures.contains(signature));
            return false;
        }
        results.push((item.candidate.image.number, item.candidate.image.side, false));
        let start = fork.evidence.record.start.as_ref().expect("it is a fork");
        let image = FailedImage {
            form: start.form.to_string(),
            crash: start.crash.clone(),
            time_ns: start.time_ns,
            failed,
            tries,
            operations: operations(item, &results),
            ..FailedImage::default()
        };
        let is_wanted = |one: &Violation| signatures.contains(&one.most_exact());
        self.unless_trouble(|| self.keep(Some(item), (fork, scratch), image, self.site.plan, &is_wanted))
            .is_some()
    }

    /// Repeats a quick test whose fork has not failed. A node may exit without its peers, but it must not panic.
    pub(super) fn panics_again(&self, item: &Item, panics: &[Violation]) -> bool {
        let repeated = (!panics.is_empty()).then(|| self.quick(item)).flatten();
        let Some(Outcome::Crashed(mut again)) = repeated else { return false };
        again.retain(|one| panics.iter().any(|first| first.words() == one.words()));
        let state = &mut *self.state();
        for one in again.iter().filter(|one| state.claimed.insert(one.most_exact())) {
            let (form, moment) = (item.form, &item.candidate.image.moment);
            let evidence =
                format!("on a crash image ({form} {moment}), and only without its peers, {}", one.evidence);
            state.tested.found.push(Violation { evidence, time_ns: None, ..one.clone() });
        }
        !again.is_empty()
    }

    /// The earlier and the later images of the same node, the nearest first, and in the same form.
    fn neighbours(&self, item: &Item) -> [Vec<Item>; 2] {
        let (own, numbers) = (&item.candidate, item.candidate.image.operations());
        // The image just after an operation has the same data as that just before the next one.
        let place = |one: &Candidate| one.image.number + u64::from(one.image.side == Side::After);
        let is_near = |other: &&Arc<Candidate>| {
            Arc::ptr_eq(&other.source, &own.source)
                && other.image.node == own.image.node
                && numbers.iter().any(|(number, _)| *number == other.image.number)
        };
        let as_item = |candidate: &Arc<Candidate>| Item { candidate: Arc::clone(candidate), form: item.form };
        let all = BTreeMap::from_iter(
            self.state().candidates.iter().filter(is_near).map(|one| (place(one), as_item(one))),
        );
        let items = |(_, item): (_, &Item)| item.clone();
        [all.range(..place(own)).rev().map(items).collect(), all.range(place(own) + 1..).map(items).collect()]
    }

    /// Makes a fork of the quiet image, once. If that fails too, a real restart says whether the server or the image is the cause.
    pub(super) fn control(&self) -> &Control {
        self.control.get_or_init(|| {
            let quiet = self.unless_trouble(|| {
                let scratch = self.scratch()?;
                let start =
                    self.source.write(&self.quiet, Form::Kill, (0, "at a quiet moment"), scratch.path())?;
                Ok(self.site.run(scratch.path(), Some(&start), false)?.violations(&self.inherited))
            });
            // Its history has the last reads of the run before further writes, so its answers cannot be judged.
            let fatal = quiet.iter().flatten().filter(|one| matches!(one.kind, Kind::Crash | Kind::Liveness));
            let words = Control::from_iter(fatal.map(Violation::words));
            if !words.is_empty() {
                self.unless_trouble(|| self.restart_really(&words));
            }
            words
        })
    }

    fn restart_really(&self, words: &Control) -> Result<(), Error> {
        let second = Duration::from_secs(1);
        let plan = &RunPlan::new(&Arguments {
            faults: Some("kill=100ms@all".into()),
            interval: Span(second),
            time_limit: Some(Span(2 * second)),
            schedule_file: None,
            upgrade_to: None,
            crash_images: None,
            fail_fast: true,
            ..self.site.plan.arguments.clone()
        })?;
        let scratch = self.scratch()?;
        let run = Site { plan, ..self.site }.run(scratch.path(), None, false)?;
        let is_wanted = |one: &Violation| words.contains(&one.words());
        if run.violations(&self.inherited).iter().any(is_wanted) {
            let crash =
                "no crash point is needed: all nodes were killed, and started again on their own disks"
                    .into();
            let image = FailedImage {
                form: Form::Kill.to_string(),
                crash,
                failed: 1,
                tries: 1,
                ..FailedImage::default()
            };
            return self.keep(None, (run, scratch), image, plan, &is_wanted);
        }
        let all = Vec::from_iter(words.iter().map(String::as_str)).join("`, `");
        self.state().tested.figures.obstacle = Some(format!(
            "the nodes survive a restart, but not one on a copy of their files: that gives `{all}`"
        ));
        Ok(())
    }

    /// Writes the reports and the image of a failed run, and gives its wanted violations to the parent.
    fn keep(
        &self,
        item: Option<&Item>,
        (mut fork, scratch): (Fork, Scratch),
        mut image: FailedImage,
        plan: &RunPlan,
        is_wanted: &dyn Fn(&Violation) -> bool,
    ) -> Result<(), Error> {
        let (folder, mut plan) = (scratch.path(), plan.clone());
        image.folder = format!("{FOLDER}/{}", folder.file_name().unwrap_or_default().display());
        match item {
            // To mask a password would spoil the checksums of the data.
            Some(_) if !Secrets::known().is_empty() => {}
            Some(item) => {
                let kept = folder.join(IMAGE);
                let written = fs::create_dir(&kept)
                    .and_then(|()| item.candidate.write(item.form, &kept))
                    .and_then(|start| fs::write(kept.join(start::FILE), serde_json::to_vec(&start)?));
                written.map_err(|source| Error::UnwritableFile(kept, source))?;
                plan.command = format!("rafture replay {}", quoted(&folder.to_string_lossy()));
                image.replay = Some(plan.command.clone());
            }
            None => image.replay = Some(plan.command.clone()),
        }
        fork.checks.entry(CRASHES.into()).and_modify(|check| check.figures.image = Some(image.clone()));
        let results = fork.store(&plan)?;
        retention::make_sparse(&folder.join("nodes"));
        scratch.keep();
        let in_image = |one: Violation| {
            // The sentence of a crash at a restart has the crash point already.
            let evidence = match one.kind {
                Kind::Crash => format!("in a crash image, {}", one.evidence),
                _ => format!("{}. That is in a crash image: {}", one.evidence, image.crash),
            };
            Violation { evidence, check: String::new(), follows: None, could_lead: false, ..one }
        };
        let tested = &mut self.state().tested;
        tested.found.extend(results.violations().into_iter().filter(is_wanted).map(in_image));
        tested.figures.failed.push(image);
        Ok(())
    }
}

fn joined<T>(thread: std::thread::ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| resume_unwind(panic))
}

/// The operations around an image. `results` say for the number and the side of an operation whether its image has passed.
fn operations(item: &Item, results: &[(u64, Side, bool)]) -> Vec<DiskOperation> {
    let image = &item.candidate.image;
    let shown = |(number, text): (u64, String)| {
        let passed = |side| results.iter().find(|one| (one.0, one.1) == (number, side)).map(|one| one.2);
        DiskOperation {
            text,
            is_point: number == image.number,
            passed_before: passed(Side::Before),
            passed_after: passed(Side::After),
        }
    };
    image.operations().into_iter().map(shown).collect()
}
