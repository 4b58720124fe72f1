//! The curves of Figure 16 and their simulation (Ongaro and Ousterhout 2014, section 9.3).
//!
//! In the paper, a leader of five servers crashes between two heartbeats. The logs of two of the other four are too short to win an election. The
//! paper says about its servers only that a broadcast took about 15 ms. The delays here were inferred: with them ten of the eleven curves fit.

use rafture_reports::tune::{self, Source, Timing, Trial};
use rafture_simulated_node::elections::{Delay, LeaderFault, LinkSpec, Setup};
use rafture_tune::{record, seed, simulate};

pub(super) const NODES: usize = 5;
pub(super) const PERCENTILES: [f64; 6] = [5.0, 25.0, 50.0, 75.0, 90.0, 99.0];
/// Without randomness each trial takes minutes of virtual time.
const TRIALS_WITHOUT_RANDOMNESS: u64 = 300;

/// Delay of a packet.
pub(super) const LINK: Delay = Delay { base_ns: 297_000, tail_ns: 389_000 };
/// Duration of a disk sync.
pub(super) const SYNC: Delay = Delay { base_ns: 310_000, tail_ns: 2_580_000 };
/// LogCabin, the paper's implementation, syncs the first entry of a leader before it sends it.
const BEFORE_FIRST: Delay = Delay { base_ns: 3_300_000, tail_ns: 1_200_000 };

pub(super) struct Curve {
    /// 0: the upper panel, 1: the lower one.
    pub(super) panel: usize,
    /// The range of election timeouts in milliseconds.
    pub(super) range: [u64; 2],
    /// The published percentiles in milliseconds, read from the figure's vector graphics.
    pub(super) ms: [Option<f64>; 6],
}

const fn curve(panel: usize, range: [u64; 2], [a, b, c, d, e, f]: [f64; 6]) -> Curve {
    Curve { panel, range, ms: [Some(a), Some(b), Some(c), Some(d), Some(e), Some(f)] }
}

pub(super) const CURVES: [Curve; 11] = [
    // The paper has only 100 trials of this curve, too few for the 99th percentile.
    Curve {
        panel: 0,
        range: [150, 150],
        ms: [Some(17404.0), Some(28498.0), Some(41112.0), Some(60677.0), Some(84953.0), None],
    },
    curve(0, [150, 151], [287.0, 737.0, 1198.0, 1939.0, 3132.0, 5982.0]),
    curve(0, [150, 155], [106.0, 155.0, 287.0, 435.0, 606.0, 1224.0]),
    curve(0, [150, 175], [102.0, 121.0, 141.0, 164.0, 291.0, 463.0]),
    curve(0, [150, 200], [104.0, 125.0, 146.0, 167.0, 193.0, 345.0]),
    curve(0, [150, 300], [115.0, 144.0, 171.0, 208.0, 244.0, 405.0]),
    curve(1, [12, 24], [19.0, 24.0, 30.0, 42.0, 52.0, 87.0]),
    curve(1, [25, 50], [29.0, 35.0, 43.0, 52.0, 73.0, 118.0]),
    curve(1, [50, 100], [44.0, 56.0, 67.0, 79.0, 96.0, 168.0]),
    curve(1, [100, 200], [78.0, 100.0, 120.0, 145.0, 166.0, 273.0]),
    curve(1, [150, 300], [115.0, 144.0, 171.0, 208.0, 244.0, 405.0]),
];

impl Curve {
    pub(super) fn name(&self) -> String {
        format!("{}–{} ms", self.range[0], self.range[1])
    }

    pub(super) fn is_random(&self) -> bool {
        self.range[0] < self.range[1]
    }

    /// The heartbeat is half of the shortest timeout.
    pub(super) fn timing(&self) -> Timing {
        let [low, high] = self.range.map(|ms| ms as f64);
        Timing { heartbeat_ms: low / 2.0, election_timeout_ms: [low, high] }
    }

    /// Simulates up to `trials` crashes. `index` is that of this curve.
    pub(super) fn simulate(&self, index: usize, base_seed: u64, trials: u64) -> Vec<Trial> {
        let [low, high] = self.range.map(|ms| ms * 1_000_000);
        let link = LinkSpec { delay: LINK, loss: 0.0 };
        let setup = Setup {
            pre_vote: false,
            short_logs: 2,
            sync: SYNC,
            before_first: BEFORE_FIRST,
            ..Setup::uniform(NODES, (low, high), low / 2, link)
        };
        let trials = if self.is_random() { trials } else { trials.min(TRIALS_WITHOUT_RANDOMNESS) };
        let found = simulate(&setup, LeaderFault::Kill, seed(base_seed, index, 16), trials);
        let record =
            |(number, trial)| Some(record(trial?, Source::Simulated, index, tune::FailureKind::Kill, number));
        (0..).zip(found).filter_map(record).collect()
    }
}

#[cfg(test)]
mod tests {
    use rafture_reports::tune::statistics::quantile;

    use super::*;
    use crate::tuning::experiment::SIMULATED_TRIALS;

    /// The curve without randomness does not fit: only the jitter of links and disks ends its split votes, and that is unknown.
    #[test]
    #[ignore = "second tier: a long search"]
    fn simulated_percentiles_are_within_10_percent_or_10_ms_of_the_published_ones() {
        for (index, curve) in CURVES.iter().enumerate().filter(|(_, curve)| curve.is_random()) {
            let times = super::super::sorted_ms(&curve.simulate(index, 1, SIMULATED_TRIALS));
            for (percentile, published) in PERCENTILES.into_iter().zip(curve.ms) {
                let published = published.expect("only the first curve has a gap");
                let simulated = quantile(&times, percentile / 100.0).expect("trials");
                println!("{} p{percentile}: published {published}, simulated {simulated:.1}", curve.name());
                let difference = (simulated - published).abs();
                assert!(
                    difference <= 10.0 || difference <= 0.1 * published,
                    "{} p{percentile}",
                    curve.name()
                );
            }
        }
    }
    /// Compares the constants with the curves that were read from the figure, where that file is available.
    #[test]
    #[ignore = "second tier: public data"]
    fn the_published_percentiles_are_those_of_the_figure() {
        let Some(file) = skipped_tests::public_data("fig16_cdf.csv") else { return };
        let points = std::fs::read_to_string(file).expect("a table");
        for curve in &CURVES {
            let panel = ["randomness", "scale"][curve.panel];
            let range = format!("{}-{}", curve.range[0], curve.range[1]);
            for (percentile, published) in PERCENTILES.into_iter().zip(curve.ms) {
                let Some(published) = published else { continue };
                let near = points.lines().filter_map(|line| {
                    let fields: Vec<&str> = line.split(',').collect();
                    let share: f64 = fields[2].parse().ok()?;
                    let is_near = (share - percentile / 100.0).abs() < 0.0101;
                    (fields[0] == panel && fields[1] == range && is_near).then(|| fields[3].parse().ok())?
                });
                let (low, high) =
                    near.fold((f64::MAX, 0.0), |(low, high), ms: f64| (ms.min(low), ms.max(high)));
                // The constants are whole milliseconds.
                assert!(
                    low * 0.99 - 1.0 <= published && published <= high * 1.01 + 1.0,
                    "{panel} {range} p{percentile}: {published}, {low} to {high}"
                );
            }
        }
    }
}
