//! What the advice would be if one input were worse. Few operators know how long their processes stall, or how many packets they lose.

use std::time::Duration;

use rafture_measured::Measurements;
use rafture_reports::tune::{LongerStalls, Timing, WhatIf, duration};

use crate::Error;
use crate::network::Network;
use crate::progress::Progress;
use crate::timing::milliseconds;
use crate::work::Work;

/// Stalls are varied by this factor.
pub(super) const LONGER_STALLS: f64 = 5.0;
const LOSS: f64 = 0.01;
/// The varied jitter is this share of the longest round trip, and at least so long.
const JITTER_SHARE: f64 = 0.25;
const JITTER_MS_MIN: f64 = 5.0;

/// The input that is worse.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Variation {
    Stalls,
    Loss,
    Jitter,
    /// Twice as long.
    RoundTrips,
    /// The measured ones are twice as long.
    Syncs,
    /// The durations in the last bucket of the measurements are longer.
    OpenBucket,
}

impl Network {
    pub(super) fn varied(&self, variation: Option<Variation>) -> Network {
        let mut varied = self.clone();
        match variation {
            Some(Variation::Loss) => varied.loss = LOSS,
            Some(Variation::Jitter) => {
                let ms = JITTER_MS_MIN.max(JITTER_SHARE * self.round_trip_ms_max());
                varied.jitter = Duration::from_millis(ms as u64);
            }
            Some(Variation::RoundTrips) => {
                varied.round_trip_ms.iter_mut().flatten().for_each(|ms| *ms *= 2.0);
                varied.jitter *= 2;
            }
            Some(Variation::Stalls | Variation::Syncs | Variation::OpenBucket) | None => {}
        }
        varied
    }
}

impl Work<'_> {
    /// The inputs to vary, each with the rest of a sentence that begins with `if`.
    fn variations(&self) -> Vec<(Variation, String)> {
        let (plan, arguments, files) = (&self.plan, self.arguments, self.plan.measurements.as_ref());
        let stall_ms = milliseconds(plan.stalls.mean);
        let stalls = format!(
            "processes stall for {} ms instead of {stall_ms} ms (`--stall`)",
            LONGER_STALLS * stall_ms
        );
        let jitter_ms = milliseconds(plan.network.varied(Some(Variation::Jitter)).jitter);
        // The links of an adaptor have a fixed delay.
        let has_links = self.library.is_none();
        let assumes_jitter = arguments.jitter.is_none() && plan.network.jitter.is_zero();
        let all = [
            (plan.stalls.per_hour > 0.0, Variation::Stalls, stalls),
            (
                has_links && arguments.loss.is_none() && plan.network.loss == 0.0,
                Variation::Loss,
                format!("{} % of the packets are lost (`--loss`)", 100.0 * LOSS),
            ),
            (
                has_links && assumes_jitter,
                Variation::Jitter,
                format!("the jitter is {} (`--jitter`)", duration(jitter_ms)),
            ),
            (true, Variation::RoundTrips, "round trips take twice as long".into()),
            (
                files.is_some_and(Measurements::stall_leader),
                Variation::Syncs,
                "syncs take twice as long".into(),
            ),
            (
                files.is_some_and(Measurements::has_open_bucket),
                Variation::OpenBucket,
                "the durations beyond the last bucket take up to ten times as long".into(),
            ),
        ];
        let wanted = all.into_iter().filter(|(is_wanted, ..)| *is_wanted && !arguments.real);
        wanted.map(|(_, variation, condition)| (variation, condition)).collect()
    }

    /// The variation that moves the advice farthest comes first.
    pub(super) fn what_if(&self, best: &Timing) -> Result<Vec<(Variation, WhatIf)>, Error> {
        let (mut all, variations) = (Vec::new(), self.variations());
        let (count, progress) =
            (variations.len() as u64, (!variations.is_empty()).then(|| Progress::start("worse inputs")));
        for (variation, condition) in variations {
            progress.iter().for_each(|progress| progress.show(all.len() as u64, count));
            let mut tried = Vec::new();
            let timing = self.walk(Some(best), Some(variation), &mut tried)?;
            let own = match tried.into_iter().find(|results| results.timing == *best) {
                Some(results) => self.setting(&results),
                None => self.setting(&self.simulate(best, Some(variation))?),
            };
            let (outage_p99_ms, false_elections_per_hour) = (own.outage_p99_ms, own.false_elections_per_hour);
            all.push((variation, WhatIf { condition, outage_p99_ms, false_elections_per_hour, timing }));
        }
        let weight = |(_, one): &(Variation, WhatIf)| {
            let ratio =
                |other: Timing| (other.election_timeout_ms[0] / best.election_timeout_ms[0]).ln().abs();
            [one.timing.map_or(f64::INFINITY, ratio), one.false_elections_per_hour]
        };
        all.sort_by(|one, other| weight(other).partial_cmp(&weight(one)).expect("no NaN"));
        Ok(all)
    }

    pub(super) fn longer_stalls(&self, found: &WhatIf) -> LongerStalls {
        let assumed_ms = milliseconds(self.plan.stalls.mean);
        LongerStalls {
            per_hour: self.plan.stalls.per_hour,
            assumed_ms,
            longer_ms: LONGER_STALLS * assumed_ms,
            false_elections_per_hour: found.false_elections_per_hour,
            timing: found.timing,
        }
    }
}
