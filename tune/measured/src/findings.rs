//! What a maintainer would see in the files at once, and what they cannot show.

use rafture_reports::tune::duration;

use super::report::quantile;
use super::{Kind, Measurements, OPEN_FACTORS, Reading, SPIKE_FACTOR};

/// The FAQ of etcd asks for a p99 of syncs below this. The metrics of other systems include more than the sync, so they get a wider limit.
const ETCD_P99_MS: f64 = 10.0;
const OTHER_P99_MS: f64 = 50.0;
/// The limit for the mean, which is all that a summary knows of the whole time.
const MEAN_MS: f64 = 25.0;
/// A sync or a round trip that takes longer is a stall.
const STALL_MS: f64 = 250.0;
/// A peer with a longer round trip is in another region.
const FAR_MS: f64 = 20.0;
/// Only so many disks are named, and so many links.
const NAMED_MAX: usize = 5;

/// The estimated duration that this share of a reading exceed.
fn estimate_ms(reading: &Reading, share: f64) -> f64 {
    reading.timer.modelled().distribution(OPEN_FACTORS[0]).map_or(0.0, |all| all.exceeded_by(share) / 1e6)
}

fn disk(reading: &Reading, limit_ms: f64) -> Option<String> {
    let (name, durations) = (reading.name(), &reading.timer.durations);
    let [low, high] = durations.bounds_ms(0.01);
    let mean_ms = 1e3 * reading.timer.sum.unwrap_or(0.0) / reading.count();
    let p99 = quantile(durations, 0.01);
    if low > limit_ms {
        Some(format!("The disk of `{name}` is too slow: the p99 of its syncs is {p99}."))
    } else if mean_ms > limit_ms.min(MEAN_MS) {
        Some(format!("The disk of `{name}` is too slow: its syncs take {} on average.", duration(mean_ms)))
    } else if durations.bounds_ms(0.0)[0] > STALL_MS {
        Some(format!(
            "The disk of `{name}` stalls: its longest sync took {}, and the p99 is {p99}.",
            quantile(durations, 0.0)
        ))
    } else {
        (high > limit_ms && estimate_ms(reading, 0.01) > limit_ms)
            .then(|| format!("The disk of `{name}` may be too slow: the p99 of its syncs is {p99}."))
    }
}

fn link(reading: &Reading) -> Option<String> {
    let durations = &reading.timer.durations;
    let [median, longest] = [0.5, 0.0].map(|share| durations.bounds_ms(share)[0]);
    let far = (median > FAR_MS).then(|| {
        format!("goes to a peer that is far away (median round trip: {})", quantile(durations, 0.5))
    });
    let spikes = (longest > STALL_MS.max(4.0 * median))
        .then(|| format!("has spikes (longest round trip: {})", quantile(durations, 0.0)));
    let loss = reading
        .loss
        .filter(|loss| *loss >= 0.001)
        .map(|loss| format!("loses {:.1} % of the pings", 100.0 * loss));
    let all: Vec<String> = [far, spikes, loss].into_iter().flatten().collect();
    (!all.is_empty()).then(|| format!("The link `{}` {}.", reading.name(), all.join(", and ")))
}

impl Measurements {
    /// The disks and links that stand out, the worst first.
    pub fn findings(&self) -> Vec<String> {
        let worst = |kind: Kind, judge: &dyn Fn(&Reading) -> Option<String>| {
            let mut all: Vec<_> = self
                .of(kind)
                .filter_map(|one| Some((judge(one)?, one.timer.durations.bounds_ms(0.01)[0])))
                .collect();
            all.sort_by(|one, other| other.1.total_cmp(&one.1));
            let more = (all.len() > NAMED_MAX)
                .then(|| format!("{} more have such {}.", all.len() - NAMED_MAX, kind.name()));
            all.into_iter().take(NAMED_MAX).map(|(text, _)| text).chain(more).collect::<Vec<_>>()
        };
        let is_etcd = matches!(self.system(), None | Some("etcd"));
        let mut found =
            worst(Kind::Syncs, &|one| disk(one, if is_etcd { ETCD_P99_MS } else { OTHER_P99_MS }));
        if !found.is_empty() {
            let limit = if is_etcd { " The FAQ of etcd asks for a p99 below 10 ms." } else { "" };
            found.push(format!("A longer timeout only hides this, and writes stay slow. First give the log a faster disk, or one of its own.{limit}"));
        }
        found.extend(worst(Kind::RoundTrips, &link));
        let mut silent =
            self.readings.iter().filter(|one| one.kind != Kind::LeaderChanges && one.count() == 0.0);
        if let Some(first) = silent.next() {
            let more = match silent.count() {
                0 => String::new(),
                count => format!(", and {count} more rows are empty"),
            };
            found.push(format!("`{}` has no {} in the files{more}. A node may be down or idle, or the files cover too little time.", first.name(), first.kind.name()));
        }
        found
    }

    /// What the simulation assumes where the files say nothing.
    pub fn assumptions(&self, nodes: usize) -> Vec<String> {
        let (disks, has_syncs) = (self.disks.len(), self.syncs.count() > 0.0);
        let other_size = format!(
            "The simulation has {nodes} nodes (`--nodes`), and the files have the syncs of {disks}. All disks are taken to be like those."
        );
        let smoothed = format!(
            "The round trips are averages, and failed probes are missing. So spikes are taken to be {SPIKE_FACTOR} times as high as they show. \
             A file of `ping` measures them."
        );
        let all = [
            (has_syncs && disks != nodes, other_size.as_str()),
            (disks > 1, "Each node is taken to lead equally often."),
            (self.stall_leader(), "The leader is taken to send nothing while it waits for a sync."),
            (
                has_syncs && !self.stall_leader(),
                "This system sends heartbeats while it waits for a sync. So slow syncs make elections longer, but cause none.",
            ),
            (
                self.system() == Some("tikv"),
                "That needs a `store-io-pool-size` above 0, the default since TiKV 8.0.",
            ),
            (
                self.of(Kind::RoundTrips).nth(1).is_some(),
                "Each link is taken to be as slow as the slowest one in the files.",
            ),
            (self.has_only_averages(), smoothed.as_str()),
        ];
        all.into_iter().filter(|(holds, _)| *holds).map(|(_, text)| text.to_owned()).collect()
    }
}
