//! Names each operation of a node on its disk, and ends the node exactly before or after one.
//!
//! The thread that serves the call sends SIGKILL to all processes of the node, and answers only then. So the program never returns from
//! the call. The controller notices the end later, and then loses the unsynced data if the power was cut.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use fuser::{Errno, INodeNo};
use nix::sys::signal::Signal;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::catalog::{Attempt, Catalog, Operation, Point, Verb, Wait};
use super::effects::Reply;
use super::files::Files;
use super::images::Side;
use super::undo::Loss;
use super::{locked, pick};
use crate::counters::{self, Counters};
use crate::family::Family;

/// A start, a snapshot or a new file of the log takes about so many operations.
const SPREAD: u32 = 20;

/// The processes that a crash point ends, and their counters of line coverage.
pub(crate) type Victim = (Family, Option<Arc<dyn Counters>>);

/// A call of a program that changes its disk.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    /// The thread that makes it; 0 if the kernel does.
    pub(super) thread: u32,
    pub(super) verb: Verb,
    pub(super) place: Place<'a>,
    /// The new name of a rename.
    pub(super) to: Option<Place<'a>>,
}

/// A file or folder, or a name in that folder.
pub(super) type Place<'a> = (INodeNo, Option<&'a OsStr>);

/// The crash points of one disk.
#[derive(Debug, Default)]
pub(super) struct CrashPoints {
    /// Until it is set, operations are not named.
    pub(super) catalog: OnceLock<Arc<Mutex<Catalog>>>,
    /// The processes of the node, while it runs.
    pub(super) family: Arc<Mutex<Option<Victim>>>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The last operation on each pattern. The last one on the whole disk would depend on the timing of unrelated threads.
    last_of_file: BTreeMap<String, Operation>,
    /// The last operation that changed or synced names.
    last_of_names: Option<Operation>,
    trap: Option<Trap>,
    is_suspended: bool,
    hit: Option<Hit>,
}

/// A fault that waits for a point.
#[derive(Debug)]
pub(crate) struct Trap {
    loss: Option<Loss>,
    lasts: Duration,
    /// Its beginning, or its last hit.
    since: Instant,
    random: ChaCha8Rng,
    /// A short fault that takes the first rare point would take the same few in each run. This one takes any operation soon after it.
    is_spread: bool,
    /// The operations that it still lets pass, from the first rare point on.
    countdown: Option<u32>,
}

impl Trap {
    /// The node loses this at a point. `lasts` is the duration of the fault.
    pub(crate) fn new(loss: Option<Loss>, lasts: Duration, is_spread: bool, seed: u64) -> Trap {
        let random = ChaCha8Rng::seed_from_u64(seed);
        Trap { loss, lasts, since: Instant::now(), random, is_spread, countdown: None }
    }

    /// On which side of this point the node is to end, if on any.
    fn choose(&mut self, catalog: &Catalog, point: &Point) -> Option<Attempt> {
        let mut sides = [Attempt::Before, Attempt::After];
        sides.rotate_left(self.random.random_range(0..2));
        if self.is_spread && self.countdown.is_none() && catalog.has_rare(point) {
            self.countdown = Some(self.random.random_range(0..SPREAD));
        }
        match self.countdown {
            None => catalog.choose(point, &sides, Wait { waited: self.since.elapsed(), lasts: self.lasts }),
            Some(left) => {
                self.countdown = Some(left.saturating_sub(1));
                (left == 0).then_some(sides[0])
            }
        }
    }
}

/// The node was killed at a point, and the controller has not dealt with that yet.
#[derive(Debug)]
pub(super) struct Hit {
    /// `just after …`
    pub(super) moment: String,
    /// What is still to be lost, if the power was cut.
    pub(super) loss: Option<Loss>,
}

impl CrashPoints {
    /// From now on, the node ends at points.
    pub(super) fn arm(&self, trap: Trap) {
        let mut state = locked(&self.state);
        state.trap = Some(trap);
        state.is_suspended = false;
    }

    pub(super) fn disarm(&self) {
        locked(&self.state).trap = None;
    }

    pub(super) fn suspend(&self, is_suspended: bool) {
        locked(&self.state).is_suspended = is_suspended;
    }

    pub(super) fn is_hit(&self) -> bool {
        locked(&self.state).hit.is_some()
    }

    /// All processes of the node have ended. Returns the point if that is the reason.
    pub(super) fn end(&self) -> Option<Hit> {
        let mut state = locked(&self.state);
        *locked(&self.family) = None;
        state.last_of_file.clear();
        state.last_of_names = None;
        state.hit.take()
    }

    /// Names an operation, and counts it.
    fn note(&self, catalog: &Mutex<Catalog>, verb: Verb, path: &Path, to: Option<&Path>) -> Point {
        let mut state = locked(&self.state);
        let mut catalog = locked(catalog);
        let (file, to) = (catalog.patterns.of(path), to.map(|to| catalog.patterns.of(to)));
        let operation = Operation { file, verb, to };
        let of_file = state.last_of_file.insert(operation.file.clone(), operation.clone());
        state.last_of_file.extend(operation.to.clone().map(|to| (to, operation.clone())));
        let follows = match verb {
            Verb::Allocate | Verb::Write | Verb::Truncate | Verb::Sync => of_file,
            Verb::Rename => of_file.or(state.last_of_names.replace(operation.clone())),
            Verb::Create | Verb::Remove | Verb::SyncFolder => state.last_of_names.replace(operation.clone()),
        };
        let point = Point { operation, follows };
        catalog.note_seen(&point);
        point
    }

    fn choose(&self, catalog: &Mutex<Catalog>, point: &Point) -> Option<Attempt> {
        locked(&self.state).trap.as_mut()?.choose(&locked(catalog), point)
    }
}

impl Files {
    /// Carries out a call with `act`, unless a fault ends the node before it. A fault may also let it hang first, or end the node after it.
    /// It may get a crash image on each side.
    pub(super) fn watched<T>(&self, call: Call<'_>, act: impl FnOnce() -> Reply<T>) -> Reply<T> {
        let is_sync = matches!(call.verb, Verb::Sync | Verb::SyncFolder);
        let act = || {
            // The kernel writes pages whose mapping has ended. An image that began before them would find them nowhere.
            let _change = self.begin(if is_sync { &self.syncs } else { &self.changes }, call.thread == 0);
            act()
        };
        let may_hang = is_sync && self.hangs.is_armed();
        let catalog = self.points.catalog.get();
        let is_watched = (catalog.is_some() || may_hang) && is_of_program(call.thread);
        let Some(path) = is_watched
            .then(|| self.path_of(call.place))
            .flatten()
            .filter(|path| !crate::core_dumps::is_written(call.thread, path))
        else {
            return act();
        };
        let to = call.to.and_then(|to| self.path_of(to));
        let named =
            catalog.map(|catalog| (catalog, self.points.note(catalog, call.verb, &path, to.as_deref())));
        let mut shot = self.camera.get().zip(named.as_ref()).and_then(|((camera, node), (_, point))| {
            let name = |path: &Path| Some(path.display().to_string()).filter(|name| !name.is_empty());
            let file = name(&path).unwrap_or_else(|| ".".into());
            camera.note(
                *node,
                point,
                Operation { file, verb: call.verb, to: to.as_deref().and_then(name) }.to_string(),
            )
        });
        let act = || {
            shot.iter_mut().for_each(|shot| shot.take(Side::Before));
            act().inspect(|_| shot.iter_mut().for_each(|shot| shot.take(Side::After)))
        };
        let named = named.filter(|_| {
            let effects = locked(&self.faults.effects);
            [&path].into_iter().chain(&to).any(|path| pick::matches(&effects.pattern, path))
        });
        if may_hang {
            let shown = if path.as_os_str().is_empty() { Path::new(".") } else { &path };
            self.hangs.wait(&format!("a sync of `{}`", shown.display()), |wait| {
                named.as_ref().is_some_and(|(catalog, point)| {
                    let mut catalog = locked(catalog);
                    let chosen = catalog.choose(point, &[Attempt::Hang], wait);
                    chosen.map(|attempt| catalog.note_tried(point, attempt)).is_some()
                })
            });
        }
        let Some((catalog, point)) = named else {
            return act();
        };
        let side = self.points.choose(catalog, &point);
        if side == Some(Attempt::Before) && self.strike(catalog, &point, Attempt::Before, call.thread) {
            if let (Verb::Write, Ok(inode)) = (call.verb, self.inode(call.place.0)) {
                inode.has_failed_write.store(true, Ordering::Relaxed);
            }
            return Err(Errno::EIO);
        }
        let result = act();
        if side == Some(Attempt::After) && result.is_ok() {
            self.strike(catalog, &point, Attempt::After, call.thread);
        }
        result
    }

    /// Kills the node, unless the fault is over or the thread is not one of the node. Returns whether it did.
    fn strike(&self, catalog: &Mutex<Catalog>, point: &Point, side: Attempt, thread: u32) -> bool {
        // The lock is held throughout: whoever sees the end of the node also sees the hit.
        let mut state = locked(&self.points.state);
        let State { trap: Some(trap), is_suspended: false, hit: hit @ None, .. } = &mut *state else {
            return false;
        };
        if !locked(&self.points.family).as_mut().is_some_and(|node| kill_with_thread(node, thread)) {
            return false;
        }
        // After the signal, so that no program sees the error of a sync.
        self.faults.is_off.fetch_or(trap.loss.is_some(), Ordering::Relaxed);
        self.hangs.spare(true);
        locked(catalog).note_tried(point, side);
        (trap.since, trap.countdown) = (Instant::now(), None);
        let side = if side == Attempt::Before { "before" } else { "after" };
        *hit = Some(Hit { moment: format!("just {side} {point}"), loss: trap.loss });
        true
    }

    /// The path relative to the data folder. `None` for a file of the controller.
    pub(super) fn path_of(&self, (number, name): Place<'_>) -> Option<PathBuf> {
        let mut path = self.inode(number).ok()?.name().ok()?;
        path.extend(name);
        Some(path.strip_prefix(&self.backing).ok()?.to_owned()).filter(|path| !pick::is_own(path))
    }
}

/// Sends SIGKILL to a node if this thread belongs to it. Returns whether it did.
fn kill_with_thread((family, counters): &mut Victim, thread: u32) -> bool {
    let is_member = family.has_thread(thread);
    if is_member {
        counters::save(counters.iter().map(|counters| (&*family, counters)), Signal::SIGKILL);
        // If one signal is refused, the others are still sent.
        let _ = family.signal(Signal::SIGKILL);
    }
    is_member
}

/// Whether a thread belongs neither to the kernel nor to the controller.
fn is_of_program(thread: u32) -> bool {
    thread != 0 && !Path::new(&format!("/proc/self/task/{thread}")).exists()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn in_a_situation_each_operation_soon_after_a_rare_one_gets_its_turn() {
        let point =
            |verb| Point { operation: Operation { file: "log".into(), verb, to: None }, follows: None };
        let (write, rename, mut catalog) = (point(Verb::Write), point(Verb::Rename), Catalog::default());
        (0..1000).for_each(|_| catalog.note_seen(&write));
        catalog.note_seen(&rename);
        let taken = |is_spread| {
            BTreeSet::from_iter((0..300).map(|seed| {
                let mut trap = Trap::new(None, Duration::from_secs(3600), is_spread, seed);
                (0..100).find(|&number| {
                    trap.choose(&catalog, if number == 5 { &rename } else { &write }).is_some()
                })
            }))
        };
        assert_eq!(taken(false), [Some(5)].into());
        assert_eq!(taken(true), (5..5 + SPREAD).map(Some).collect());
    }
}
