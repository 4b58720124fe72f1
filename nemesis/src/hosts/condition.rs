//! What a link does to packets, if it is neither normal nor cut.

use std::fmt;
use std::time::Duration;

/// The condition of a link. By default, it is normal.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Condition {
    /// The shortest time that a packet takes.
    pub delay: Duration,
    /// The mean of an additional random delay. It changes all the time, with an exponential distribution: usually it is short, and sometimes
    /// long. Packets of a link stay in order.
    pub jitter: Duration,
    /// Share of packets that are lost, 0 to 1.
    pub loss: f64,
    /// Share of packets that arrive twice.
    pub duplicates: f64,
    /// Share of packets that are held back, so that later ones overtake them.
    pub reordered: f64,
    /// How long those are held back.
    pub held_back: Duration,
    /// Share of packets in which one byte is changed. Checksums of the network do not reveal it.
    pub corrupted: f64,
    /// Bytes per second. Other packets wait in a queue of one second; if it is full, they are lost.
    pub bandwidth: Option<u64>,
}

impl Condition {
    /// Both at once: the sum of the delays, the larger shares, and the smaller bandwidth.
    #[must_use]
    pub fn and(self, other: Condition) -> Condition {
        Condition {
            delay: self.delay + other.delay,
            jitter: self.jitter + other.jitter,
            loss: self.loss.max(other.loss),
            duplicates: self.duplicates.max(other.duplicates),
            reordered: self.reordered.max(other.reordered),
            held_back: self.held_back.max(other.held_back),
            corrupted: self.corrupted.max(other.corrupted),
            bandwidth: self.bandwidth.into_iter().chain(other.bandwidth).min(),
        }
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = |time: Duration, effect: &str| {
            (!time.is_zero()).then(|| format!("{} ms {effect}", time.as_millis()))
        };
        let share = |share: f64, effect: &str| {
            (share > 0.0).then(|| format!("{} % {effect}", (100.0 * share).round()))
        };
        let parts = [
            time(self.delay, "delay"),
            time(self.jitter, "random delay on average"),
            share(self.loss, "lost"),
            share(self.duplicates, "duplicated"),
            share(self.reordered, &format!("held back for {} ms", self.held_back.as_millis())),
            share(self.corrupted, "corrupted"),
            self.bandwidth.map(|bandwidth| format!("{} kB/s", bandwidth / 1000)),
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        if parts.is_empty() { f.write_str("normal") } else { f.write_str(&parts.join(", ")) }
    }
}
