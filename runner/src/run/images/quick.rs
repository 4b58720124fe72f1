//! The quick test of an image: one node starts on it, without its peers.
//!
//! Many correct servers are not ready without their peers, or even exit. So the node must only get as far as it does on the image of a
//! quiet moment. If it does not, a fork decides. Only a panic that repeats counts without a fork.

use std::collections::BTreeMap;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rafture_nemesis::clock::RunClock;
use rafture_nemesis::cluster::{Cluster, NodeState};
use rafture_nemesis::disk::images::{Cut, Form};
use rafture_reports::results::violations::Violation;

use super::Site;
use crate::error::Error;
use crate::run::cluster::TestCluster;
use crate::run::deaths::Deaths;

const LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// A node is at rest if it has not used its disk, and has run for less than this share of the time,
const BUSY_SHARE: f64 = 0.25;
/// for this long, or for this share of its start if that is longer.
const REST_MIN: Duration = Duration::from_millis(55);
const REST_SHARE: f64 = 0.2;
/// A starved node runs little too. So no thread may have wanted a CPU at so many looks in that time.
const IDLE_LOOKS: u32 = 3;
/// On the quiet image, a node that rests without listening for clients gets this long to go on.
const PATIENCE: Duration = Duration::from_secs(1);
/// On another image, a node may run or rest this many times as long as its start on the quiet one took. Its waits for a CPU do not count.
const TIMES_MAX: u32 = 3;

/// How far a node has got.
#[derive(Debug, Clone, Default)]
pub(super) struct Startup {
    has_read: bool,
    listens: bool,
    is_at_rest: bool,
    /// Its exit, its dead threads and its fatal lines, by the words of their signatures.
    deaths: BTreeMap<String, Violation>,
    has_panic: bool,
    took: Duration,
}

impl Startup {
    /// Whether other images can be compared with this quiet one.
    pub(super) fn is_baseline(&self) -> bool {
        self.has_read && !self.has_panic && (self.is_at_rest || !self.deaths.is_empty())
    }

    pub(super) fn has_panic(&self) -> bool {
        self.has_panic
    }

    /// The ways in which the node has died, unless it does so on the `quiet` image too.
    pub(super) fn crashes(&self, quiet: &Startup) -> Vec<Violation> {
        self.deaths
            .iter()
            .filter(|(words, _)| !quiet.deaths.contains_key(*words))
            .map(|(_, one)| one.clone())
            .collect()
    }

    /// Whether it has got as far as on the `quiet` image.
    pub(super) fn equals(&self, quiet: &Startup) -> bool {
        self.has_read
            && self.deaths.keys().eq(quiet.deaths.keys())
            && self.listens >= quiet.listens
            && self.is_at_rest >= quiet.is_at_rest
    }
}

/// One node, and what it starts on.
pub(super) struct Start<'a> {
    pub(super) cut: &'a Cut,
    pub(super) form: Form,
    pub(super) node: usize,
    pub(super) daemons: &'a [usize],
}

/// `quiet` says how far the node has got on the quiet image, unless this is that image. The node has its files in `folder`.
pub(super) fn test(
    site: &Site<'_>,
    start: &Start<'_>,
    quiet: Option<&Startup>,
    folder: &Path,
) -> Result<Startup, Error> {
    start.cut.write(&folder.join("nodes"), start.form, Some(start.node))?;
    site.apart(|hosts| {
        site.fixed.show(&folder.join("nodes"))?;
        let system = site.plan.arguments.configured_system()?;
        let start_timeout = system.profile().start_timeout;
        // Nothing is asked of the node, so the runtime needs no thread.
        let control = tokio::runtime::Builder::new_current_thread().build()?;
        let (place, program) = ((folder, Some(site.fixed)), site.rafture.to_owned());
        let mut test =
            TestCluster::new(site.plan, place, hosts, system.into(), program, control.handle().clone())?;
        test.cluster.continue_from(0, start.daemons, None);
        test.cluster.start(start.node)?;
        let startup = follow(site, &mut test.cluster, start.node, quiet, start_timeout);
        let Deaths { found, has_panic, .. } = Deaths::of(&mut test, RunClock::start(), None)?;
        Ok(Startup {
            deaths: found.into_iter().map(|one| (one.words(), one)).collect(),
            has_panic,
            ..startup
        })
    })
}

/// Waits until the node is at rest or gone.
fn follow(
    site: &Site<'_>,
    cluster: &mut Cluster,
    node: usize,
    quiet: Option<&Startup>,
    limit: Duration,
) -> Startup {
    let (began, mut startup, mut idle_looks, mut all_idle_looks) = (Instant::now(), Startup::default(), 0, 0);
    let (mut resting_since, mut last) = (began, (began, Duration::ZERO, (0, 0)));
    while began.elapsed() < limit && !*site.stop.borrow() {
        sleep(LOOK_INTERVAL);
        cluster.notice_crashes();
        let activity = cluster.disks.as_ref().map(|disks| disks.activity(node)).unwrap_or_default();
        let ran: Duration = cluster.cpu_times().of_nodes()[node].values().map(|time| time.ran).sum();
        let (now, is_idle) = (Instant::now(), u32::from(!cluster.wants_cpu(node)));
        (idle_looks, all_idle_looks) = (idle_looks + is_idle, all_idle_looks + is_idle);
        if ran.abs_diff(last.1) > (now - last.0).mul_f64(BUSY_SHARE) || activity != last.2 {
            (resting_since, idle_looks) = (now, 0);
        }
        (last, startup.has_read) = ((now, ran, activity), activity.0 > 0);
        if cluster.state(node) == NodeState::Down {
            startup.is_at_rest = false;
            break;
        }
        let rest = now - resting_since;
        let is_still =
            idle_looks >= IDLE_LOOKS && rest >= REST_MIN.max((resting_since - began).mul_f64(REST_SHARE));
        // Work in the background, such as a slow compaction, can use the disk for minutes.
        let idle = LOOK_INTERVAL * all_idle_looks;
        startup.is_at_rest =
            startup.has_read && (is_still || quiet.is_some_and(|quiet| idle > TIMES_MAX * quiet.took));
        if startup.is_at_rest {
            // The kernel can need milliseconds for a list of sockets.
            startup.listens = quiet.is_none_or(|quiet| quiet.listens) && cluster.listens(node);
            // A node that exits on the quiet image may do so later on this one too.
            let goes_on = quiet.map_or(rest < PATIENCE, |quiet| {
                !quiet.deaths.is_empty() || quiet.listens && !startup.listens
            });
            if !goes_on || startup.listens && quiet.is_none() {
                break;
            }
        }
        if quiet.is_some_and(|quiet| ran.max(idle) > TIMES_MAX * quiet.took.max(PATIENCE)) {
            break;
        }
    }
    Startup { took: began.elapsed(), ..startup }
}
