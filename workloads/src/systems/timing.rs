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
pub struct TimingLimits {
    /// The lowest and the highest value of its shortest election timeout.
    pub shortest: (Duration, Duration),
    /// Its leader steps down if no majority has answered for this share of the shortest timeout.
    pub lease_share: Option<f64>,
    /// The library that it is built on.
    pub election: Option<Election>,
    /// How long a new leader needs before it serves clients.
    pub takeover: Duration,
    /// Whether it uses PreVote.
    pub pre_vote: bool,
}

/// A library whose election has a model of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Election {
    /// hashicorp/raft.
    Hashicorp,
    /// etcd-io/raft.
    Etcd,
}

/// The configuration of systems that this suite cannot run: name and result.
/// A follower can take `reply` to answer an append. A timing with which a system cannot work there is raised.
pub fn others(timing: &Timing, reply: Duration) -> Vec<(&'static str, Result<TimingConfig, String>)> {
    // The lease of hashicorp/raft is half a timeout, and a heartbeat takes a fifth. The rest must hold two replies.
    let with_lease = timing.election_timeout.0.max(7 * reply);
    vec![
        ("hashicorp/raft", hashicorp(with_lease)),
        ("openraft", openraft(timing, reply)),
        ("TiKV", tikv(timing)),
        ("Vault", vault(with_lease)),
    ]
}

/// `Config` of hashicorp/raft. It rejects timeouts below 5 ms.
fn hashicorp(shortest: Duration) -> Result<TimingConfig, String> {
    let timeout_ms = whole_milliseconds(shortest);
    if timeout_ms < 5 {
        return Err("hashicorp/raft does not support timeouts below 5ms".into());
    }
    let timeout = Duration::from_millis(timeout_ms);
    let lease_ms = (timeout_ms / 2).max(5);
    let line = format!(
        "HeartbeatTimeout: {timeout_ms}*time.Millisecond, ElectionTimeout: {timeout_ms}*time.Millisecond, LeaderLeaseTimeout: {lease_ms}*time.Millisecond"
    );
    let note = "Take the other fields from `DefaultConfig()`. A follower notices a failure after one to three timeouts.".to_owned();
    let effective = Timing { election_timeout: (timeout, 3 * timeout), heartbeat: timeout / 5 };
    Ok(TimingConfig { lines: vec![line], note: Some(note), effective })
}

/// The integrated storage of Vault. Its multiplier scales the defaults of hashicorp/raft: timeouts of 1 s, and a lease of 500 ms.
fn vault(shortest: Duration) -> Result<TimingConfig, String> {
    if !(Duration::from_secs(1)..=Duration::from_secs(10)).contains(&shortest) {
        return Err("Vault supports shortest election timeouts of 1s to 10s".into());
    }
    let multiplier = shortest.as_secs_f64().ceil() as u64;
    let timeout = Duration::from_secs(multiplier);
    let effective = Timing { election_timeout: (timeout, 3 * timeout), heartbeat: timeout / 5 };
    let note = "The line belongs into the block `storage \"raft\"`.";
    Ok(TimingConfig {
        lines: vec![format!("performance_multiplier = {multiplier}")],
        note: Some(note.into()),
        effective,
    })
}

/// `Config` of openraft in milliseconds, with the proportions of its defaults.
fn openraft(timing: &Timing, reply: Duration) -> Result<TimingConfig, String> {
    // It gives up an append after one heartbeat, and an append may wait for the one before it.
    let heartbeat_ms =
        (timing.election_timeout.0.as_millis() as u64).div_ceil(9).max(whole_milliseconds(2 * reply));
    if heartbeat_ms == 0 {
        return Err("openraft needs whole milliseconds".into());
    }
    let (min_ms, max_ms, snapshot_ms) = (3 * heartbeat_ms, 6 * heartbeat_ms, 4 * heartbeat_ms.max(50));
    let line = format!(
        "heartbeat_interval: {heartbeat_ms}, election_timeout_min: {min_ms}, election_timeout_max: {max_ms}, install_snapshot_timeout: {snapshot_ms}"
    );
    let note = "A follower waits for `election_timeout_max` and then for its random timeout. An append must end within one heartbeat.";
    let [heartbeat, low, high] = [heartbeat_ms, max_ms + min_ms, 2 * max_ms].map(Duration::from_millis);
    Ok(TimingConfig {
        lines: vec![line],
        note: Some(note.into()),
        effective: Timing { election_timeout: (low, high), heartbeat },
    })
}

/// TiKV's configuration file. A heartbeat is two ticks, as by default, and timeouts are whole ticks.
fn tikv(timing: &Timing) -> Result<TimingConfig, String> {
    let (low, high) = timing.election_timeout;
    let tick_ms = whole_milliseconds(timing.heartbeat / 2);
    if tick_ms == 0 {
        return Err("TiKV needs a heartbeat of whole milliseconds".into());
    }
    let tick = Duration::from_millis(tick_ms);
    let ticks = |time: Duration| (time.as_secs_f64() / tick.as_secs_f64()).round() as u32;
    let (least, most) = (ticks(low).max(3), ticks(high));
    // The upper end is exclusive, so a range needs two ticks.
    let most = most.max(least + 1);
    // TiKV does not start if a lease is longer than the election timeout less one tick (`validate` in its `store/config.rs`).
    let lease_ms = u64::from(least - 1) * tick_ms;
    let mut lines = vec![
        "[raftstore]".into(),
        format!("raft-base-tick-interval = \"{tick_ms}ms\""),
        "raft-heartbeat-ticks = 2".into(),
        format!("raft-election-timeout-ticks = {least}"),
        format!("raft-store-max-leader-lease = \"{lease_ms}ms\""),
    ];
    lines.extend((most != 2 * least).then(|| format!("raft-max-election-timeout-ticks = {most}")));
    // It refuses a check for stale peers (by default 5 min) within two timeouts, and a keepalive (10 s) within two heartbeats.
    let stale_ms = 2 * u64::from(least) * tick_ms;
    if stale_ms > 300_000 {
        lines.extend(
            ["peer-stale-state-check-interval", "abnormal-leader-missing-duration"]
                .map(|key| format!("{key} = \"{stale_ms}ms\"")),
        );
    }
    if 4 * tick_ms > 10_000 {
        lines.extend(["[server]".into(), format!("grpc-keepalive-time = \"{}ms\"", 4 * tick_ms)]);
    }
    let effective = Timing { election_timeout: (least * tick, most * tick), heartbeat: 2 * tick };
    let mut note = "All lines belong together.".to_owned();
    if effective != *timing {
        note += &format!(" In whole ticks, the timeouts are {}.", format_range(least * tick, most * tick));
    }
    Ok(TimingConfig { lines, note: Some(note), effective })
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
    use super::super::named;
    use super::*;

    fn timing(low_us: u64, high_us: u64, heartbeat_us: u64) -> Timing {
        let [low, high, heartbeat] = [low_us, high_us, heartbeat_us].map(Duration::from_micros);
        Timing { election_timeout: (low, high), heartbeat }
    }

    fn config(system: &str, timing: &Timing) -> Result<TimingConfig, String> {
        named(system).expect("a system").timing_config(timing)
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
    fn others_are_raised_until_they_work_on_the_network() {
        let all = |requested: Timing, reply_ms| -> Vec<TimingConfig> {
            others(&requested, Duration::from_millis(reply_ms))
                .into_iter()
                .filter_map(|(_, config)| config.ok())
                .collect()
        };
        let [near, far] = [1, 80].map(|reply_ms| all(timing(450_000, 900_000, 90_000), reply_ms));
        assert!(
            near[1].lines[0]
                .starts_with("heartbeat_interval: 50, election_timeout_min: 150, election_timeout_max: 300,")
        );
        assert_eq!(
            (near[1].effective, far[1].effective),
            (timing(450_000, 600_000, 50_000), timing(1_440_000, 1_920_000, 160_000))
        );
        assert!(far[0].lines[0].ends_with("LeaderLeaseTimeout: 280*time.Millisecond"));
        assert_eq!(all(timing(2_300_000, 4_600_000, 460_000), 0)[3].lines, ["performance_multiplier = 3"]);
        assert_eq!(all(timing(900, 1_800, 100), 0), [], "none supports less than a millisecond");
    }

    #[test]
    fn the_lines_of_tikv_are_toml_with_the_keys_that_depend_on_the_tick() {
        let lines = tikv(&timing(30_000_000, 60_000_000, 6_000_000)).expect("a configuration").lines;
        let file: toml::Table = toml::from_str(&lines.join("\n")).expect("TOML");
        assert_eq!(file["raftstore"]["raft-store-max-leader-lease"].as_str(), Some("27000ms"));
        assert_eq!(file["server"]["grpc-keepalive-time"].as_str(), Some("12000ms"));
    }
}
