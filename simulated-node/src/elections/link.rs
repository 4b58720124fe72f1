//! One link: when messages arrive, and what happens to lost ones.
//!
//! Nodes use TCP, so a lost packet delays all later ones. The delay is modelled on Linux. A packet is sent again after a
//! timeout: two round trips and 200 ms, doubled each time. It is sent again earlier if the acknowledgement of a later packet shows that it is
//! missing: a quarter of a round trip after that acknowledgement (RFC 8985).
//! Without TCP a lost packet never arrives.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// The shortest retransmission timeout of Linux.
pub(super) const RETRANSMIT_MIN: u64 = 200_000_000;
/// The longest one.
const RETRANSMIT_MAX: u64 = 120_000_000_000;

/// A random duration: a minimum, plus a part with an exponential distribution.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Delay {
    /// The minimum, in nanoseconds.
    pub base_ns: u64,
    /// The mean of the random part, in nanoseconds.
    pub tail_ns: u64,
}

/// One direction between two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct LinkSpec {
    /// The delay of a packet.
    pub delay: Delay,
    /// Share of packets that are lost.
    pub loss: f64,
}

#[derive(Debug, Clone, Default)]
pub(super) struct LinkState {
    /// When the latest message arrives; later ones do not overtake it.
    latest: u64,
    /// A lost packet and the messages that wait for it.
    lost: Option<Lost>,
}

#[derive(Debug, Clone)]
struct Lost {
    /// When it is sent again.
    again: u64,
    /// The next timeout.
    backoff: u64,
    /// Slots of the lost message and of those that wait.
    waiting: Vec<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    /// It arrives at this time.
    Arrives(u64),
    /// It is lost, or waits for a lost one, which is sent again at this time.
    Waits(u64),
    Gone,
}

impl Delay {
    pub(super) fn draw(self, random: &mut ChaCha8Rng) -> u64 {
        match self.tail_ns {
            0 => self.base_ns,
            tail => self.base_ns + exponential(random, tail as f64) as u64,
        }
    }

    /// The mean, in nanoseconds.
    pub fn mean_ns(self) -> u64 {
        self.base_ns + self.tail_ns
    }
}

impl LinkSpec {
    /// An upper bound for the share of packets that are late by more than `ns`, if one is sent in each `interval`.
    pub(super) fn share_later_than(self, ns: f64, interval: f64) -> f64 {
        // Within this time, a later packet shows a gap and the lost one is sent again, unless one of the two is lost.
        let repair = interval + 2.5 * self.delay.mean_ns() as f64;
        let bound = |repairs: i32| {
            let rest = ns - f64::from(repairs) * repair;
            self.loss * (2.0 * self.loss).powi(repairs) + (-rest / (self.delay.tail_ns as f64).max(1.0)).exp()
        };
        (0..=(ns / repair).min(50.0) as i32).map(bound).fold(1.0, f64::min)
    }
}

pub(super) fn exponential(random: &mut ChaCha8Rng, mean: f64) -> f64 {
    // 1 - u is never 0.
    -mean * (1.0 - random.random::<f64>()).ln()
}

impl LinkState {
    pub(super) fn clear(&mut self) {
        self.latest = 0;
        self.lost = None;
    }

    /// Sends the message in this slot. `round_trip` is the mean one; without `retransmits`, lost messages are gone.
    pub(super) fn send(
        &mut self,
        slot: u32,
        spec: LinkSpec,
        (now, round_trip, retransmits): (u64, u64, bool),
        random: &mut ChaCha8Rng,
    ) -> Fate {
        let is_lost = spec.loss > 0.0 && random.random_bool(spec.loss);
        match &mut self.lost {
            _ if !retransmits && is_lost => Fate::Gone,
            Some(lost) => {
                lost.waiting.push(slot);
                if !is_lost {
                    // Its acknowledgement will show the gap.
                    lost.again = lost.again.min(now + round_trip + round_trip / 4);
                }
                Fate::Waits(lost.again)
            }
            None if is_lost => {
                let again = now + 2 * round_trip + RETRANSMIT_MIN;
                self.lost = Some(Lost { again, backoff: round_trip + RETRANSMIT_MIN, waiting: vec![slot] });
                Fate::Waits(again)
            }
            None => Fate::Arrives(self.arrival(now, spec, random)),
        }
    }

    /// Sends a lost packet again if it is due. Returns the messages that arrive then and when, or the time of the next attempt.
    pub(super) fn retry(
        &mut self,
        spec: LinkSpec,
        now: u64,
        random: &mut ChaCha8Rng,
    ) -> Option<Result<(Vec<u32>, u64), u64>> {
        let lost = self.lost.as_mut().filter(|lost| lost.again <= now)?;
        if random.random_bool(spec.loss) {
            lost.again = now + lost.backoff;
            lost.backoff = (2 * lost.backoff).min(RETRANSMIT_MAX);
            return Some(Err(lost.again));
        }
        let waiting = self.lost.take().expect("a packet is lost").waiting;
        Some(Ok((waiting, self.arrival(now, spec, random))))
    }

    fn arrival(&mut self, now: u64, spec: LinkSpec, random: &mut ChaCha8Rng) -> u64 {
        self.latest = self.latest.max(now + spec.delay.draw(random));
        self.latest
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    const MS: u64 = 1_000_000;

    fn spec(loss: f64) -> LinkSpec {
        LinkSpec { delay: Delay { base_ns: 5 * MS, tail_ns: 0 }, loss }
    }

    #[test]
    fn a_lost_packet_delays_later_ones() {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        let mut link = LinkState::default();
        assert_eq!(link.send(0, spec(1.0), (0, 10 * MS, true), &mut random), Fate::Waits(220 * MS));
        let earlier = 50 * MS + 12 * MS + MS / 2;
        assert_eq!(link.send(1, spec(0.0), (50 * MS, 10 * MS, true), &mut random), Fate::Waits(earlier));
        assert_eq!(link.retry(spec(0.0), earlier - 1, &mut random), None);
        assert_eq!(link.retry(spec(1.0), earlier, &mut random), Some(Err(earlier + 210 * MS)));
        let again = earlier + 210 * MS;
        assert_eq!(link.retry(spec(0.0), again, &mut random), Some(Ok((vec![0, 1], again + 5 * MS))));
        assert_eq!(
            link.send(2, spec(0.0), (again, 10 * MS, true), &mut random),
            Fate::Arrives(again + 5 * MS)
        );
    }

    #[test]
    fn without_tcp_a_lost_packet_is_gone_and_nothing_waits() {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        let mut link = LinkState::default();
        assert_eq!(link.send(0, spec(1.0), (0, 10 * MS, false), &mut random), Fate::Gone);
        assert_eq!(link.send(1, spec(0.0), (1, 10 * MS, false), &mut random), Fate::Arrives(5 * MS + 1));
    }

    #[test]
    fn delays_have_the_given_mean() {
        let mut random = ChaCha8Rng::seed_from_u64(3);
        let delay = Delay { base_ns: 1000, tail_ns: 500 };
        let sum: u64 = (0..20_000).map(|_| delay.draw(&mut random)).sum();
        assert!((sum as f64 / 20_000.0 - delay.mean_ns() as f64).abs() < 15.0);
    }
}
