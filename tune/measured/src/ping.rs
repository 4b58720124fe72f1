//! The output of `ping` on Linux, BusyBox, macOS, BSD and Windows, and that of `fping`. Each peer stays apart.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::lists::SECONDS_MAX;
use super::{Kind, Problem, Reading, text};

/// So many lost pings in a row are an outage of the link.
const OUTAGE: u16 = 3;

/// The pings of one command to one peer.
#[derive(Default)]
struct Run {
    times: Vec<f64>,
    /// The highest sequence number so far.
    highest: Option<u16>,
    lost: u64,
    longest_gap: u16,
    /// The share of lost pings and the seconds, as the summary has them.
    loss: Option<f64>,
    seconds: Option<f64>,
}

/// The round trip of a reply, in seconds. The words depend on the language, and a reply of Windows over IPv6 has no TTL.
fn round_trip(line: &str) -> Option<f64> {
    let (before, _) = line.rsplit_once("ms").or_else(|| line.rsplit_once("мс"))?;
    let is_reply =
        line.contains("ttl=") || line.contains("seq=") || before.contains(": ") && !before.contains(" = ");
    let (_, number) =
        before.rsplit_once(['=', '<']).or_else(|| before.rsplit_once("bytes,")).filter(|_| is_reply)?;
    let ms: f64 = number.trim().replace(',', ".").parse().ok()?;
    Some(ms / 1e3).filter(|seconds| (0.0..=SECONDS_MAX).contains(seconds))
}

fn peer(line: &str) -> &str {
    let words = || line.split([' ', '(', ')', ',', '%']).map(|word| word.strip_suffix(':').unwrap_or(word));
    let name = || line.split(": ").next()?.split_whitespace().next_back();
    words().find(|word| word.parse::<IpAddr>().is_ok()).or_else(name).unwrap_or_default()
}

fn number_after(line: &str, word: &str) -> Option<u64> {
    line.split_once(word)?.1.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}

fn stated_loss(line: &str) -> Option<f64> {
    let percent: f64 =
        line.split_once('%')?.0.trim_end().rsplit([' ', '(']).next()?.replace(',', ".").parse().ok()?;
    (0.0..=100.0).contains(&percent).then_some(percent / 100.0)
}

impl Run {
    /// Windows has no sequence numbers. It prints a line for each lost ping, and `other_lines` counts those since the last reply.
    fn add(&mut self, seconds: f64, sequence: Option<u16>, other_lines: u16) {
        self.times.push(seconds);
        let gap = match sequence.zip(self.highest) {
            Some((own, highest)) => own.wrapping_sub(highest).wrapping_sub(1),
            None if self.times.len() > 1 => other_lines,
            None => 0,
        };
        if gap > u16::MAX / 2 {
            // A late reply, which was counted as lost.
            self.lost = self.lost.saturating_sub(1);
            return;
        }
        self.lost += u64::from(gap);
        (self.highest, self.longest_gap) = (sequence, self.longest_gap.max(gap));
    }

    fn reading(self, peer: String) -> Reading {
        let counted = self.lost as f64 / (self.lost as f64 + self.times.len() as f64);
        let loss = self.loss.unwrap_or(counted);
        let note = (self.longest_gap >= OUTAGE && loss > 0.0).then(|| {
            format!("{} pings in a row were lost. The simulation loses only single packets, so it misses such an outage.", self.longest_gap)
        });
        let reading = Reading::of_values(Kind::RoundTrips, self.times);
        Reading {
            series: peer,
            loss: Some(loss),
            seconds: self.seconds,
            is_timed: true,
            notes: Vec::from_iter(note),
            ..reading
        }
    }
}

/// Whether a text has a reply or a summary.
pub(super) fn is_ping(text: &str) -> bool {
    let is_own =
        |line: &str| line.contains("packets transmitted") || round_trip(&line.to_lowercase()).is_some();
    text.lines().filter(|line| line.contains(':') || line.contains('=') || line.contains('%')).any(is_own)
}

pub(super) fn read(text: &str) -> Result<Vec<Reading>, Problem> {
    let (mut ended, mut runs, mut other_lines) = (Vec::new(), BTreeMap::<String, Run>::new(), 0_u16);
    for (number, line) in text::lines(text).filter(|(_, line)| !line.contains("DUP!")) {
        let line = line.trim().to_lowercase();
        let is_heading = line.starts_with("ping") && line.contains("bytes");
        if let Some(seconds) = round_trip(&line) {
            // The numbers begin again after 65,535.
            let sequence = ["seq=", "req=", ": ["]
                .iter()
                .find_map(|word| number_after(&line, word))
                .map(|number| number as u16);
            runs.entry(peer(&line).to_owned()).or_default().add(
                seconds,
                sequence,
                std::mem::take(&mut other_lines),
            );
        } else if is_heading {
            ended.extend(std::mem::take(&mut runs));
        } else if line.contains("timed out") && line.contains(": [") {
            // fping names a peer that never replies only in such lines.
            runs.entry(peer(&line).to_owned()).or_default();
        } else if let Some(loss) = stated_loss(&line) {
            if runs.is_empty() {
                return Err((
                    number,
                    "this summary of `ping` follows no reply (hint: ping a peer that answers, without -q)"
                        .into(),
                ));
            }
            let seconds = number_after(&line, ", time ").map(|ms| ms as f64 / 1e3);
            ended.extend(
                std::mem::take(&mut runs)
                    .into_iter()
                    .map(|(peer, run)| (peer, Run { loss: Some(loss), seconds, ..run })),
            );
        } else {
            other_lines = other_lines.saturating_add(1);
        }
    }
    ended.extend(runs);
    if let Some((peer, _)) = ended.iter().find(|(_, run)| run.times.is_empty()) {
        return Err((
            1,
            format!("`{}` never replied (hint: ping only peers that answer)", text::start(peer)),
        ));
    }
    Ok(ended.into_iter().map(|(peer, run)| run.reading(peer)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_peer_has_its_replies_and_its_loss() {
        for (text, expected) in [
            (
                "PING a\n64 bytes from a: icmp_seq=1 ttl=64 time=2.5 ms\n64 bytes from a: icmp_seq=1 ttl=64 time=9 ms (DUP!)\n\
              2 packets transmitted, 1 received, 50% packet loss, time 1001ms\nrtt min/avg/max/mdev = 2.5/2.5/2.5/0.0 ms",
                "a 1 0.50",
            ),
            (
                "Antwort von a: Bytes=32 Zeit<1ms TTL=128\n    (0% Verlust),\nMinimum = 1ms, Mittelwert = 1ms",
                "a 1 0.00",
            ),
            ("Reply from ::1: time=4ms\nRequest timed out.\nReply from ::1: time<1ms", "::1 2 0.33"),
            (
                "16 bytes from ::1, icmp_seq=65535 hlim=64 time=1 ms\n16 bytes from ::1, icmp_seq=2 hlim=64 time=1 ms",
                "::1 2 0.50",
            ),
            (
                "from a: seq=0 ttl=1 time=1 ms\nfrom a: seq=2 ttl=1 time=1 ms\nfrom a: seq=1 ttl=1 time=1500 ms",
                "a 3 0.00",
            ),
            (
                "a : [0], 64 bytes, 1 ms (1 avg, 0% loss)\nb : [0], 64 bytes, 90 ms (90 avg, 0% loss)",
                "a 1 0.00, b 1 0.00",
            ),
        ] {
            let shown =
                |one: &Reading| format!("{} {} {:.2}", one.series, one.count(), one.loss.expect("a loss"));
            assert_eq!(read(text).expect(text).iter().map(shown).collect::<Vec<_>>().join(", "), expected);
        }
        assert!(!is_ping("3ms\n4ms") && read("3 packets transmitted, 0 received, 100% packet loss").is_err());
    }
}
