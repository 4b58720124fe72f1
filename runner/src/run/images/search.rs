//! Tests the images of one run: quick tests in the first half of the time, and forks in the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use rafture_nemesis::disk::images::{Cut, Form, Power, Side};
use rafture_nemesis::machine::Reserve;
use rafture_reports::counted;
use rafture_reports::results::StoredChecks;
use rafture_reports::results::images::{FOLDER, Images};
use rafture_reports::results::violations::Violation;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::failure::Control;
use super::fork::{Fork, Scratch, Site};
use super::memory::Memory;
use super::queue::{Item, Queue, Test};
use super::quick::{self, Startup};
use super::source::{Candidate, Source, Taken};
use super::{fairness, pace};
use crate::error::Error;
use crate::run::build::Build;
use crate::run::process;
use crate::run::verdict::{self, Evidence};
use crate::workers::NO_PANIC;

/// In a night, each of the two tests gets this share of the CPU time of the run.
const NIGHT_SHARE: f64 = 1.0 / 3.0;
/// While rare points are untried, the quick tests get up to this share, and at least this time. The forks get a third of that.
const URGENT_SHARE: f64 = 1.0;
const URGENT_MIN: Duration = Duration::from_secs(14);
/// The time beyond the limit for the tests that explain a failure.
const OVERTIME: Duration = Duration::from_secs(30);
/// So many forks of a run take images of their own recovery.
const IMAGING_FORKS: u64 = 1;

/// What the images of a run have shown.
#[derive(Default)]
pub(in crate::run) struct Tested {
    pub(in crate::run) figures: Images,
    /// Those of the forks. The run has none of their signatures itself.
    pub(in crate::run) found: Vec<Violation>,
    /// Why tests had no result, if the reason is known.
    pub(in crate::run) trouble: Option<String>,
}

/// How one test has ended.
pub(super) enum Outcome {
    Passed,
    Failed(Box<(Fork, Scratch)>),
    /// The node of a quick test has died. These are its panics; a plain exit has none.
    Crashed(Vec<Violation>),
    /// The node has not got far enough, the machine was too busy, or the suite has failed.
    Unknown,
}

pub(super) struct Search<'a> {
    pub(super) site: Site<'a>,
    /// The folder of the run.
    pub(super) folder: &'a Path,
    pub(super) source: Arc<Source>,
    pub(super) quiet: Cut,
    pub(super) memory: &'a Memory,
    power: Power,
    /// The signatures of the run itself. A fork has the same history, and so the same violations.
    pub(super) inherited: BTreeSet<String>,
    /// How far each node gets on the quiet image. `None` if that is no baseline.
    baselines: Vec<OnceLock<Option<Startup>>>,
    pub(super) control: OnceLock<Control>,
    /// No test that only explains a failure may last beyond this.
    pub(super) overtime: Instant,
    tests: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) tested: Tested,
    pub(super) candidates: Vec<Arc<Candidate>>,
    /// The signatures that a fork has had, or that another thread looks into.
    pub(super) claimed: BTreeSet<String>,
    /// Whether the quick test has passed, by the node and the state of its data. Many images have the same state.
    by_state: BTreeMap<(usize, (Form, u64, u64)), bool>,
    forks_begun: u64,
}

/// Tests the images that a run has `taken`. `checks` are the other results of that run.
pub(in crate::run) fn test(
    site: Site<'_>,
    taken: Taken,
    evidence: &Evidence,
    checks: &StoredChecks,
) -> Tested {
    let Taken { images, points, quiet, known } = taken;
    let (run_cpu_s, points) =
        (pace::cpu_time().as_secs_f64(), points.into_iter().map(verdict::stored_point).collect());
    let mut tested =
        Tested { figures: Images { run_cpu_s, points, ..Images::default() }, ..Tested::default() };
    let prepare = || -> Result<_, Error> {
        let (arguments, mut build) = (&site.plan.arguments, Build::default());
        build.add_run(arguments, site.rafture)?;
        let build = format!("{} {}", build.checksum(), arguments.system.version().unwrap_or_default());
        let power =
            fairness::power(arguments, &*arguments.configured_system()?).expect("the plan was checked");
        let source = Source::of(evidence, known, (site.fixed.number(), power))?;
        Ok((Memory::open(evidence.folder.parent().unwrap_or(&evidence.folder), &build)?, source, power))
    };
    match (quiet, prepare()) {
        (Some(Err(obstacle)), _) => tested.figures.obstacle = Some(obstacle),
        (_, Err(error)) => tested.trouble = Some(error.to_string()),
        _ if !evidence.record.deaths.found.is_empty() => {
            tested.trouble = Some("the run has had a crash itself".into());
        }
        (None, _) => {}
        (Some(Ok(quiet)), Ok((memory, source, power))) => {
            let candidates = source.candidates(images);
            tested.figures.taken = candidates.len() as u64;
            let search = Search {
                site,
                folder: &evidence.folder,
                source,
                quiet,
                memory: &memory,
                power,
                inherited: checks
                    .values()
                    .flat_map(|check| &check.found)
                    .map(Violation::most_exact)
                    .collect(),
                baselines: (0..evidence.arguments.nodes).map(|_| OnceLock::new()).collect(),
                control: OnceLock::new(),
                overtime: Instant::now() + site.limit() + OVERTIME,
                tests: 0.into(),
                state: Mutex::new(State { tested, candidates, ..State::default() }),
            };
            return search.run();
        }
    }
    tested
}

impl Search<'_> {
    fn run(self) -> Tested {
        let (began, limit) = (Instant::now(), self.site.limit());
        let taken = self.state().tested.figures.taken;
        tracing::info!("testing {} for up to {:.0} s", counted(taken, "crash image"), limit.as_secs_f64());
        let quick = self.phase(Test::Quick, began + limit / 2);
        let forks = self.phase(Test::Fork, (began + limit).max(Instant::now() + limit / 4));
        // It is empty unless a fork has failed.
        let _ = std::fs::remove_dir(self.folder.join(FOLDER));
        let mut tested = self.state.into_inner().expect(NO_PANIC).tested;
        (tested.figures.quick_cpu_s, tested.figures.fork_cpu_s) = (quick.as_secs_f64(), forks.as_secs_f64());
        tested
    }

    /// Returns the CPU time that the tests have taken. No test begins after the `deadline`.
    fn phase(&self, test: Test, deadline: Instant) -> Duration {
        let (before, random) = (pace::cpu_time(), ChaCha8Rng::seed_from_u64(self.site.plan.arguments.seed));
        let of_run = Duration::from_secs_f64(self.state().tested.figures.run_cpu_s);
        let (queue, mut queued) = (Mutex::new(Queue::new(test, self.memory, random)), 0);
        // In a night, a frequent failure would hide the others.
        let ends_at_failure = !self.site.plan.arguments.keeps_going() && !process::is_drawn();
        let next = || {
            let (mut queue, state) = (queue.lock().expect(NO_PANIC), self.state());
            queue.add(&state.candidates[std::mem::replace(&mut queued, state.candidates.len())..]);
            let share = match (queue.has_urgent(), test) {
                (true, Test::Quick) => of_run.mul_f64(URGENT_SHARE).max(URGENT_MIN),
                (true, Test::Fork) => of_run.mul_f64(URGENT_SHARE).max(URGENT_MIN) / 3,
                (false, _) => of_run.mul_f64(NIGHT_SHARE),
            };
            // The tests that explain a failure must not use up the share of the quick ones.
            let share = share * if state.tested.found.is_empty() || test == Test::Fork { 1 } else { 2 };
            let is_over = Instant::now() > deadline
                || process::is_drawn() && pace::cpu_time() - before > share
                || ends_at_failure && !state.tested.found.is_empty()
                || *self.site.stop.borrow()
                || state.tested.figures.obstacle.is_some()
                || Reserve::TO_START.shortage(self.folder).is_some();
            (!is_over).then(|| queue.next()).flatten()
        };
        pace::each(next, |item| {
            if self.test(test, &item) {
                queue.lock().expect(NO_PANIC).drop_class(&item);
            }
        });
        pace::cpu_time() - before
    }

    /// Returns whether the image has failed.
    fn test(&self, test: Test, item: &Item) -> bool {
        let image = &item.candidate.image;
        let key = (image.node, image.state(item.form));
        let known = self.state().by_state.get(&key).copied().filter(|_| test == Test::Quick);
        let (outcome, has_crashed_alone) = match (known, test) {
            (Some(has_passed), _) => return self.count(item, test, has_passed),
            (None, Test::Fork) => (self.fork(item, true), false),
            (None, Test::Quick) => match self.quick(item) {
                Some(Outcome::Passed) => (Outcome::Passed, false),
                Some(Outcome::Crashed(panics)) => match self.fork(item, false) {
                    failed @ Outcome::Failed(_) => (failed, true),
                    _ => (Outcome::Crashed(panics), true),
                },
                // The node may have lacked only its peers.
                Some(_) => (self.fork(item, false), false),
                None => (Outcome::Unknown, false),
            },
        };
        let has_passed = match outcome {
            Outcome::Passed => true,
            Outcome::Crashed(panics) if self.panics_again(item, &panics) => false,
            Outcome::Failed(fork) => {
                if !self.look_into(item, *fork, has_crashed_alone) {
                    return false;
                }
                false
            }
            Outcome::Crashed(_) | Outcome::Unknown => return false,
        };
        let mut state = self.state();
        match test {
            Test::Quick => {
                state.by_state.insert(key, has_passed);
                state.tested.figures.quick_tests += 1;
            }
            Test::Fork => state.tested.figures.forks += 1,
        }
        drop(state);
        self.count(item, test, has_passed)
    }

    /// Notes a result at its crash point, and returns whether it is a failure.
    fn count(&self, item: &Item, test: Test, has_passed: bool) -> bool {
        let (image, mut state) = (&item.candidate.image, self.state());
        self.memory.note_result(&item.name(test), has_passed);
        let mut points = state.tested.figures.points.iter_mut();
        if let Some(point) =
            points.find(|one| (&one.operation, &one.follows) == (&image.point.0, &image.point.1))
        {
            *(if image.side == Side::Before { &mut point.images_before } else { &mut point.images_after }) +=
                1;
        }
        !has_passed
    }

    /// `None` if the node gets no quick tests, because its start on the quiet image shows too little.
    pub(super) fn quick(&self, item: &Item) -> Option<Outcome> {
        let (image, daemons) = (&item.candidate.image, self.source.daemons());
        let startup = |cut, form, baseline| {
            let start = quick::Start { cut, form, node: image.node, daemons };
            self.unless_trouble(|| quick::test(&self.site, &start, baseline, self.scratch()?.path()))
        };
        let baseline = self.baselines[image.node].get_or_init(|| {
            let quiet = startup(&self.quiet, Form::Kill, None)?;
            if quiet.has_panic() {
                self.control();
            }
            Some(quiet).filter(Startup::is_baseline)
        });
        let baseline = baseline.as_ref()?;
        let startup = startup(&image.cut, item.form, Some(baseline))?;
        let crashes = startup.crashes(baseline);
        Some(match crashes.is_empty() {
            true if startup.equals(baseline) => Outcome::Passed,
            true => Outcome::Unknown,
            false => Outcome::Crashed(if startup.has_panic() { crashes } else { Vec::new() }),
        })
    }

    /// With `may_take_images`, those of its recovery become candidates.
    pub(super) fn fork(&self, item: &Item, may_take_images: bool) -> Outcome {
        let takes_images = may_take_images && {
            let begun = &mut self.state().forks_begun;
            std::mem::replace(begun, *begun + 1) < IMAGING_FORKS
        };
        let made = self.unless_trouble(|| {
            let scratch = self.scratch()?;
            let start = item.candidate.write(item.form, scratch.path())?;
            Ok((self.site.run(scratch.path(), Some(&start), takes_images)?, scratch))
        });
        let Some((mut fork, scratch)) = made else { return Outcome::Unknown };
        let taken = fork.evidence.record.taken.take();
        if !fork.violations(&self.inherited).is_empty() {
            return Outcome::Failed(Box::new((fork, scratch)));
        } else if !fork.has_recovered() {
            self.state().tested.trouble = verdict::reasons(&fork.checks).into_iter().next();
            return Outcome::Unknown;
        }
        if let Some(Taken { images, known, .. }) = taken
            && let Ok(source) = Source::of(&fork.evidence, known, (self.site.fixed.number(), self.power))
        {
            let (further, mut state) = (source.candidates(images), self.state());
            state.tested.figures.taken += further.len() as u64;
            state.candidates.extend(further);
        }
        Outcome::Passed
    }

    /// A new folder for a test.
    pub(super) fn scratch(&self) -> Result<Scratch, Error> {
        let path: PathBuf = self.folder.join(FOLDER).join((1 + self.tests.fetch_add(1, Relaxed)).to_string());
        Scratch::create(path.clone()).map_err(|source| Error::UnwritableFile(path, source))
    }

    /// An error of the suite costs one test. The run says so if no test has a result.
    pub(super) fn unless_trouble<T>(&self, work: impl FnOnce() -> Result<T, Error>) -> Option<T> {
        work().inspect_err(|error| self.state().tested.trouble = Some(error.to_string())).ok()
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect(NO_PANIC)
    }
}
