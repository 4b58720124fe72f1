//! What follows a fork with a violation: the proof that the image is its cause, the tests of its neighbours, and its files.

use std::collections::BTreeSet;
use std::fs;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use rafture_nemesis::disk::images::{Form, Side};
use rafture_reports::results::images::{DiskOperation, FOLDER, FailedImage};
use rafture_reports::results::violations::{Kind, Violation};
use rafture_workloads::systems::described::Secrets;

use super::fork::{Fork, Scratch, Site};
use super::queue::Item;
use super::search::{Outcome, Search};
use super::start::{self, IMAGE};
use crate::command_line::quoted;
use crate::duration::Span;
use crate::error::Error;
use crate::run::verdict::CRASHES;
use crate::run::{Arguments, RunPlan, retention};

/// So many further forks of a failed image show how often it fails.
const REPEATS: u32 = 2;
/// So many of the nearest images are tried.
const NEIGHBOURS: usize = 4;

/// The words of the signatures that a fork has even on the quiet image. No crash point is their cause.
pub(super) type Control = BTreeSet<String>;

impl Search<'_> {
    /// Stores the fork if it has a new violation. Returns whether the image is to blame for any of its violations.
    pub(super) fn look_into(&self, item: &Item, failed: (Fork, Scratch), has_crashed_alone: bool) -> bool {
        let mut found = failed.0.violations(&self.inherited);
        // A wrong answer always counts. A node that does not come back may also lack something that no image holds.
        let needs_control = |one: &Violation| matches!(one.kind, Kind::Crash | Kind::Liveness);
        found.retain(|one| !needs_control(one) || !self.control().contains(&one.words()));
        let signatures = BTreeSet::from_iter(found.iter().map(Violation::most_exact));
        {
            let claimed = &mut self.state().claimed;
            if signatures.is_subset(claimed) {
                return !signatures.is_empty();
            }
            claimed.extend(signatures.iter().cloned());
        }
        let has_same = |outcome: Outcome| match outcome {
            Outcome::Failed(Some(other)) => {
                let all = other.0.violations(&self.inherited);
                all.iter().any(|one| signatures.contains(&one.most_exact())).then_some(*other)
            }
            _ => None,
        };
        // The report must not speak of a power loss if a kill is enough.
        let killed = Item { form: Form::Kill, ..item.clone() };
        let as_kill = (item.form != Form::Kill).then(|| has_same(self.fork(&killed, false))).flatten();
        let (item, (fork, scratch)) = as_kill.map_or((item, failed), |failed| (&killed, failed));

        let neighbours = self.neighbours(item);
        let (repeats, results) = std::thread::scope(|scope| {
            let repeats = Vec::from_iter((0..REPEATS).map(|_| scope.spawn(|| self.fork(item, false))));
            let test = |other| match has_crashed_alone {
                true => self.quick(other).unwrap_or(Outcome::Unknown),
                false => self.fork(other, false),
            };
            let results = Vec::from_iter(neighbours.iter().map(|other| scope.spawn(move || test(other))));
            let joined = |all: Vec<std::thread::ScopedJoinHandle<'_, Outcome>>| {
                Vec::from_iter(
                    all.into_iter().map(|one| one.join().unwrap_or_else(|panic| resume_unwind(panic))),
                )
            };
            (joined(repeats), joined(results))
        });
        let tries = 1 + repeats.iter().filter(|outcome| !matches!(outcome, Outcome::Unknown)).count() as u32;
        let failed = 1 + repeats.into_iter().filter_map(has_same).count() as u32;
        // Many tests share the machine, so one missed time limit proves nothing.
        if found.iter().all(|one| one.kind == Kind::Liveness) && failed <= REPEATS {
            self.state().claimed.retain(|signature| !signatures.contains(signature));
            return false;
        }
        let passed = |(other, outcome): (&Item, Outcome)| {
            let image = &other.candidate.image;
            (!matches!(outcome, Outcome::Unknown)).then_some((
                image.number,
                image.side,
                matches!(outcome, Outcome::Passed),
            ))
        };
        let results = Vec::from_iter(
            neighbours.iter().zip(results).filter_map(passed).chain(passed((item, Outcome::Failed(None)))),
        );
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

    /// The nearest other images of the same node, in the same form.
    fn neighbours(&self, item: &Item) -> Vec<Item> {
        let (own, numbers) = (&item.candidate, item.candidate.image.operations());
        let place = |number: u64, side: Side| 2 * number + side as u64;
        let mut all = self.state().candidates.clone();
        all.retain(|other| {
            Arc::ptr_eq(&other.source, &own.source)
                && !Arc::ptr_eq(other, own)
                && other.image.node == own.image.node
                && numbers.iter().any(|(number, _)| *number == other.image.number)
        });
        // The image just before the next operation has the same data, so one side of each operation is enough.
        all.sort_by_key(|other| {
            (
                other.image.side != own.image.side,
                place(other.image.number, other.image.side).abs_diff(place(own.image.number, own.image.side)),
            )
        });
        all.into_iter().take(NEIGHBOURS).map(|candidate| Item { candidate, form: item.form }).collect()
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
