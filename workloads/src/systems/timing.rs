//! Election timeouts and heartbeats as systems configure them.
//!
//! Each system that can be tested has its own [`super::System::timing_config`]. [`others`] is for systems that
//! `rafture tune` can only advise.

use std::time::Duration;

/// A heartbeat and a range of election timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The range of election timeouts.
    pub election_timeout: (Duration, Duration),
    /// Time between heartbeats.
    pub heartbeat: Duration,
}

/// How a system is configured to have a timing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimingConfig {
    /// Flags, environment variables or lines of a file. Each line is enough by itself, unless the note says otherwise.
    pub lines: Vec<String>,
    /// How the system differs from the requested timing, in whole sentences.
    pub note: Option<String>,
    /// The timing that the system really has.
    pub effective: Timing,
}

/// The timings of a system whose operator sets one number.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct TimingLimits {
    /// The lowest and the highest value of its shortest election timeout.
    pub shortest: (Duration, Duration),
    /// Its leader steps down if no majority has answered for this share of the shortest timeout.
    pub lease_share: Option<f64>,
    /// It is built on hashicorp/raft, whose elections take longer than those of other libraries.
    pub elects_like_hashicorp: bool,
    /// Whether it uses PreVote.
    pub pre_vote: bool,
}

/// The configuration of systems that this suite cannot run: name and result.
pub fn others(timing: &Timing) -> Vec<(&'static str, Result<TimingConfig, String>)> {
    vec![
        ("hashicorp/raft", hashicorp(timing)),
        ("openraft", openraft(timing)),
        ("TiKV", tikv(timing)),
        ("Vault", vault(timing)),
    ]
}

/// `Config` of hashicorp/raft. It rejects timeouts below 5 ms.
fn hashicorp(timing: &Timing) -> Result<TimingConfig, String> {
    let timeout_ms = whole_milliseconds(timing.election_timeout.0);
    if timeout_ms < 5 {
        return Err("hashicorp/raft does not support timeouts below 5ms".into());
    }
    let timeout = Duration::from_millis(timeout_ms);
    let lease_ms = (timeout_ms / 2).max(5);
    let line = format!(
        "HeartbeatTimeout: {timeout_ms}*time.Millisecond, ElectionTimeout: {timeout_ms}*time.Millisecond, LeaderLeaseTimeout: {lease_ms}*time.Millisecond"
    );
    let note = format!(
        "The heartbeat is {} to {}, a tenth to a fifth of the timeout, and cannot be configured. A follower checks after one to two timeouts whether it has heard from the leader within the last one, so an election starts after one to three timeouts.",
        format_duration(timeout / 10),
        format_duration(timeout / 5)
    );
    let effective = Timing { election_timeout: (timeout, 3 * timeout), heartbeat: timeout / 5 };
    Ok(TimingConfig { lines: vec![line], note: Some(note), effective })
}

/// The integrated storage of Vault. Its multiplier scales the defaults of hashicorp/raft: timeouts of 1 s, and a lease of 500 ms.
fn vault(timing: &Timing) -> Result<TimingConfig, String> {
    let shortest = timing.election_timeout.0;
    if !(Duration::from_secs(1)..=Duration::from_secs(10)).contains(&shortest) {
        return Err("Vault supports shortest election timeouts of 1s to 10s".into());
    }
    let multiplier = shortest.as_secs_f64().ceil() as u64;
    let timeout = Duration::from_secs(multiplier);
    let effective = Timing { election_timeout: (timeout, 3 * timeout), heartbeat: timeout / 5 };
    Ok(rounded(timing, effective, format!("performance_multiplier = {multiplier}")))
}

/// `Config` of openraft, in milliseconds.
fn openraft(timing: &Timing) -> Result<TimingConfig, String> {
    let (low, high) = timing.election_timeout;
    let [heartbeat_ms, low_ms, high_ms] = [timing.heartbeat, low, high].map(whole_milliseconds);
    if !(1..low_ms).contains(&heartbeat_ms) || high_ms <= low_ms {
        return Err("openraft needs whole milliseconds, and heartbeat < shortest < longest timeout".into());
    }
    let line = format!(
        "heartbeat_interval: {heartbeat_ms}, election_timeout_min: {low_ms}, election_timeout_max: {high_ms}"
    );
    let [heartbeat, low, high] = [heartbeat_ms, low_ms, high_ms].map(Duration::from_millis);
    Ok(rounded(timing, Timing { election_timeout: (low, high), heartbeat }, line))
}

/// `raftstore` in TiKV's configuration file. A heartbeat is one tick, and timeouts are whole ticks.
fn tikv(timing: &Timing) -> Result<TimingConfig, String> {
    let (low, high) = timing.election_timeout;
    let tick_ms = whole_milliseconds(timing.heartbeat);
    if tick_ms == 0 {
        return Err("TiKV needs a heartbeat of whole milliseconds".into());
    }
    let tick = Duration::from_millis(tick_ms);
    let ticks = |time: Duration| (time.as_secs_f64() / tick.as_secs_f64()).round() as u32;
    let (least, most) = (ticks(low).max(2), ticks(high).max(3));
    // The upper end is exclusive, so a range needs two ticks.
    let most = most.max(least + 1);
    // TiKV does not start if a lease is longer than the election timeout less one tick (`validate` in its `store/config.rs`).
    let lease_ms = u64::from(least - 1) * tick_ms;
    let line = format!(
        "raftstore: {{ raft-base-tick-interval: \"{tick_ms}ms\", raft-heartbeat-ticks: 1, raft-election-timeout-ticks: {least}, raft-min-election-timeout-ticks: {least}, raft-max-election-timeout-ticks: {most}, raft-store-max-leader-lease: \"{lease_ms}ms\" }}"
    );
    Ok(rounded(timing, Timing { election_timeout: (least * tick, most * tick), heartbeat: tick }, line))
}

/// The configuration `line` of a system that rounds. The note says so if that changes anything.
fn rounded(requested: &Timing, effective: Timing, line: String) -> TimingConfig {
    let (low, high) = effective.election_timeout;
    let note = (*requested != effective).then(|| {
        let (range, heartbeat) = (format_range(low, high), format_duration(effective.heartbeat));
        format!("The nearest possible timing is {range} with a heartbeat of {heartbeat}.")
    });
    TimingConfig { lines: vec![line], note, effective }
}

/// The nearest whole milliseconds.
fn whole_milliseconds(time: Duration) -> u64 {
    (time.as_secs_f64() * 1e3).round() as u64
}

/// A range of times: `150ms..300ms`.
pub(super) fn format_range(low: Duration, high: Duration) -> String {
    format!("{}..{}", format_duration(low), format_duration(high))
}

/// A time as flags take it: `150ms`, `1500us`.
pub(super) fn format_duration(time: Duration) -> String {
    match time.as_micros() {
        micros if micros % 1000 == 0 => format!("{}ms", micros / 1000),
        micros => format!("{micros}us"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::find;
    use super::*;

    fn timing(low_us: u64, high_us: u64, heartbeat_us: u64) -> Timing {
        let [low, high, heartbeat] = [low_us, high_us, heartbeat_us].map(Duration::from_micros);
        Timing { election_timeout: (low, high), heartbeat }
    }

    fn config(system: &str, timing: &Timing) -> Result<TimingConfig, String> {
        find(system).expect("a system").timing_config(timing)
    }

    #[test]
    fn our_nodes_support_any_timing_exactly() {
        let requested = timing(150_000, 300_000, 50_000);
        let exact = config("rafture", &requested).expect("a configuration");
        assert_eq!(exact.lines, ["--election-timeout 150ms..300ms --heartbeat 50ms"]);
        assert_eq!((exact.note, exact.effective), (None, requested));
        let odd = config("rafture", &timing(1500, 3000, 500)).expect("a configuration");
        assert_eq!(odd.lines, ["--election-timeout 1500us..3ms --heartbeat 500us"]);
    }

    #[test]
    fn a_heartbeat_that_is_too_long_is_refused() {
        for (low, high, heartbeat) in [(100_000, 200_000, 100_000), (100_000, 200_000, 0), (200, 100, 1)] {
            assert!(config("rafture", &timing(low, high, heartbeat)).is_err(), "{low} {high} {heartbeat}");
        }
    }

    /// Its timeouts are between once and twice the configured one, which must be at least five heartbeats.
    #[test]
    fn etcd_has_its_own_range() {
        let exact = config("etcd", &timing(150_000, 300_000, 30_000)).expect("a configuration");
        assert_eq!(
            exact.lines,
            [
                "--election-timeout 150 --heartbeat-interval 30",
                "ETCD_ELECTION_TIMEOUT=150 ETCD_HEARTBEAT_INTERVAL=30"
            ]
        );
        assert_eq!((exact.note, exact.effective), (None, timing(150_000, 300_000, 30_000)));
        let narrow = config("etcd", &timing(150_000, 155_000, 75_000)).expect("a configuration");
        assert_eq!(narrow.effective, timing(150_000, 300_000, 30_000));
        let note = narrow.note.expect("it is not exact");
        assert!(note.contains("150ms..300ms") && note.contains("30ms"), "{note}");
    }

    #[test]
    fn etcd_has_bounds() {
        assert!(config("etcd", &timing(4_000, 8_000, 1_000)).is_err_and(|error| error.contains("5ms")));
        assert!(
            config("etcd", &timing(51_000_000, 99_000_000, 1_000)).is_err_and(|error| error.contains("50s"))
        );
    }

    #[test]
    fn others_come_as_near_as_possible() {
        let lines = |requested: &Timing| -> Vec<(Vec<String>, Option<String>)> {
            let all = others(requested).into_iter();
            all.filter_map(|(_, config)| config.ok().map(|config| (config.lines, config.note))).collect()
        };
        let exact = lines(&timing(150_000, 300_000, 50_000));
        assert_eq!(exact.len(), 3);
        assert!(exact[0].0[0].starts_with("HeartbeatTimeout: 150*time.Millisecond"));
        assert!(exact[0].1.is_some(), "its heartbeat is fixed");
        assert_eq!(
            exact[1],
            (
                vec!["heartbeat_interval: 50, election_timeout_min: 150, election_timeout_max: 300".into()],
                None
            )
        );
        assert!(
            exact[2].0[0].contains("raft-min-election-timeout-ticks: 3, raft-max-election-timeout-ticks: 6")
        );
        assert!(
            exact[2].0[0].contains("raft-store-max-leader-lease: \"100ms\""),
            "one tick less than the timeout"
        );
        assert_eq!(exact[2].1, None);
        assert_eq!(lines(&timing(2_300_000, 4_600_000, 460_000))[3].0, ["performance_multiplier = 3"]);
        assert!(lines(&timing(150_000, 300_000, 40_000))[2].1.is_some(), "the timeouts are not whole ticks");
        assert_eq!(lines(&timing(900, 1_800, 100)).len(), 0, "none supports less than a millisecond");
    }
}
