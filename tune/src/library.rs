//! Trials with the Raft of the user, through its adaptor.
//!
//! An adaptor has one election timeout. A setting with another one is the same library with all its timers scaled. On virtual time that equals
//! the library as it is, with the network, the disks and the stalls scaled the other way.

use rafture_adaptor::host::Nodes;
use rafture_reports::tune::{Configuration, FailureKind, Timing};
use rafture_simulated_node::elections::{Failover, Setup, Silence, Stalls};
use rafture_simulator::elections::{self, Cluster, Stall};
use rafture_simulator::{ProtocolError, Subject};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::{Error, Plan};

/// The failures of a leader from which the shortest timeout is estimated.
const PROBES: u32 = 60;
/// That estimate is too high, so only this share of it counts as harmless.
pub(super) const HARMLESS_SHARE: f64 = 0.7;

/// A running adaptor, and its timing.
pub struct Library {
    adaptor: Box<dyn Nodes>,
    subject: Subject,
    /// Its own timing. Only its longest timeout is declared, and the rest is measured.
    pub(super) timing: Timing,
}

fn harness(error: ProtocolError) -> Error {
    Error::Cluster(error.message)
}

impl Library {
    /// Measures the timing of the library in a cluster of the planned size.
    pub fn new(mut subject: Subject, mut adaptor: Box<dyn Nodes>, plan: &Plan) -> Result<Library, Error> {
        let nodes = plan.network.nodes();
        subject.fix_nodes(nodes).map_err(Error::Argument)?;
        let mut cluster = Cluster { adaptor: &mut *adaptor, subject: &subject, nodes, latency: 1, sync: 1 };
        let (mut heartbeat, mut detected) = (None, u64::MAX);
        for seed in 0..PROBES {
            heartbeat =
                if heartbeat.is_some() { heartbeat } else { cluster.heartbeat(seed).map_err(harness)? };
            let outage = cluster.fail(elections::LeaderFault::Kill, seed).map_err(harness)?;
            detected = outage.and_then(|outage| outage.detected).map_or(detected, |time| time.min(detected));
        }
        let idle = || {
            Error::Cluster(format!(
                "{} elects no leader that writes (hint: `rafture doctor --adaptor`)",
                subject.name()
            ))
        };
        let [heartbeat_ms, detected_ms, high] =
            [heartbeat.ok_or_else(idle)?, detected, cluster.timeout()].map(|us| us as f64 / 1e3);
        let timing =
            Timing { heartbeat_ms, election_timeout_ms: [(detected_ms + heartbeat_ms).min(high), high] };
        Ok(Library { adaptor, subject, timing })
    }

    pub(super) fn name(&self) -> &str {
        self.subject.name()
    }

    /// Its timing with the longest timeout of another one.
    pub(super) fn scaled(&self, other: &Timing) -> Timing {
        let factor = other.election_timeout_ms[1] / self.timing.election_timeout_ms[1];
        let [heartbeat_ms, low] =
            [self.timing.heartbeat_ms, self.timing.election_timeout_ms[0]].map(|ms| ms * factor);
        Timing { heartbeat_ms, election_timeout_ms: [low, other.election_timeout_ms[1]] }
    }

    pub(super) fn configuration(&self, timing: &Timing) -> Configuration {
        let factor = timing.election_timeout_ms[1] / self.timing.election_timeout_ms[1];
        let note = format!(
            "Multiply all timers of the adaptor by {factor:.3}, such as the length of a tick. Its heartbeat and its shortest timeout are \
             estimated from the trials."
        );
        Configuration { system: self.name().to_owned(), lines: Vec::new(), note: Some(note) }
    }

    /// The cluster for a setup, and the nanoseconds of the setup that are one microsecond of the library.
    fn cluster(&mut self, setup: &Setup) -> (Cluster<'_>, f64) {
        let scale = setup.timeouts_ns[0].1 as f64 / (self.timing.election_timeout_ms[1] * 1e3);
        let [latency, sync] =
            [setup.links[0][1].delay, setup.sync].map(|delay| (delay.mean_ns() as f64 / scale) as u64);
        let adaptor = &mut *self.adaptor;
        (Cluster { adaptor, subject: &self.subject, nodes: setup.nodes(), latency, sync }, scale)
    }

    /// A trial is `None` if no leader was stable.
    pub(super) fn fail(
        &mut self,
        setup: &Setup,
        failure: FailureKind,
        seed: u64,
        count: u64,
    ) -> Result<Vec<Option<Failover>>, Error> {
        let failure = match failure {
            FailureKind::Kill => elections::LeaderFault::Kill,
            FailureKind::Pause => elections::LeaderFault::Pause,
            FailureKind::CutOff => elections::LeaderFault::CutOff,
            FailureKind::Slow => elections::LeaderFault::Slow,
        };
        let (mut cluster, scale) = self.cluster(setup);
        let ns = |us: Option<u64>| us.map(|us| (us as f64 * scale) as u64);
        let trial = |outage: elections::Outage| Failover {
            detected_ns: ns(outage.detected),
            heartbeat_ns: ns(outage.followed),
            write_ns: ns(outage.written),
            elections: outage.terms as u32,
            split_votes: outage.terms.saturating_sub(outage.written.is_some().into()) as u32,
        };
        let outages = (0..count).map(|number| cluster.fail(failure, seed.wrapping_add(number) as u32));
        outages.map(|outage| Ok(outage.map_err(harness)?.map(trial))).collect()
    }

    /// The stalls beyond `harmless_ns`.
    pub(super) fn stalls(
        &mut self,
        setup: &Setup,
        (cause, harmless_ns): (Silence<'_>, f64),
        seed: u64,
        trials: u64,
    ) -> Result<Stalls, Error> {
        let ((mut cluster, scale), mut random) = (self.cluster(setup), ChaCha8Rng::seed_from_u64(seed));
        let stall = if matches!(cause, Silence::Sync(_)) { Stall::Disk } else { Stall::Process };
        let mut stalls = Stalls { trials, elections: 0, harmful_share: cause.share_above(harmless_ns) };
        for number in 0..if stalls.harmful_share > 0.0 { trials } else { 0 } {
            let Some(lasts) = cause.draw_above(harmless_ns, &mut random) else { continue };
            let has_election = cluster.stall(stall, (lasts / scale) as u64, seed.wrapping_add(number) as u32);
            stalls.elections += u64::from(has_election.map_err(harness)?.unwrap_or(true));
        }
        Ok(stalls)
    }
}
