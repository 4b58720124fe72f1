//! From files to readings: each node, peer and moment stays apart, or the files are refused.

use clap::Parser;
use serde_json::json;

use super::*;

const SYNCS: &str = "etcd_disk_wal_fsync_duration_seconds_bucket";

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    measured: MeasuredArguments,
}

/// In `flags`, `@0` is the first file.
fn read(flags: &str, files: &[&str]) -> Result<Measurements, String> {
    let folder = tempfile::tempdir().expect("a folder");
    for (number, text) in files.iter().enumerate() {
        std::fs::write(folder.path().join(number.to_string()), text).expect("a file");
    }
    let words = ["tune"]
        .into_iter()
        .chain(flags.split(' '))
        .map(|word| word.replace('@', &format!("{}/", folder.path().display())));
    Flags::parse_from(words)
        .measured
        .read()
        .map(|all| all.expect("there are files"))
        .map_err(|error| error.to_string())
}

/// The name, the count, the time and the p99 of each row.
#[track_caller]
fn check(flags: &str, files: &[&str], expected: &[&str]) {
    let (section, _) = report::readings(&read(flags, files).expect("measurements"));
    let rows: Vec<String> = section.table[1..]
        .iter()
        .map(|row| [0, 1, 3, 5].map(|column| row[column].as_str()).join(", "))
        .collect();
    assert_eq!(rows, expected);
}

/// Quick syncs take up to 2 ms, and slow ones 1 to 2 s.
fn syncs(quick: u32, slow: u32, time: &str) -> String {
    [("0.002", quick), ("1", quick), ("2", quick + slow), ("+Inf", quick + slow)]
        .map(|(bound, count)| format!("{SYNCS}{{le=\"{bound}\"}} {count} {time}\n"))
        .concat()
}

#[test]
fn names_decide_whether_files_are_subtracted() {
    let (early, late) = (syncs(100, 9, ""), syncs(300, 9, ""));
    check("--metrics a=@1 a=@0 --interval 1h", &[&early, &late], &["a, 200, 1.0 h, ≤ 2.00 ms"]);
    check(
        "--metrics a=@0 b=@1 --interval 1h",
        &[&early, &late],
        &["a, 109, 1.0 h, 1.00–2.00 s", "b, 309, 1.0 h, 1.00–2.00 s"],
    );
}

#[test]
fn a_long_time_of_a_healthy_node_does_not_hide_a_slow_one() {
    let range = |quick, slow, hours: u32| {
        syncs(0, 0, "3600") + &syncs(quick, slow, &(3600 * (hours + 1)).to_string())
    };
    let all =
        read("--metrics a=@0 b=@1", &[&range(100_000, 0, 1000), &range(90, 10, 1)]).expect("measurements");
    let share = all.models[0].syncs.as_ref().expect("syncs").share_above(5e8);
    assert_eq!(all.syncs_per_hour.map(|per_hour| (per_hour * share).round()), Some(5.0));
    assert!(all.findings()[0].starts_with("The disk of `b` is too slow"));
}

#[test]
fn a_range_of_prometheus_or_grafana_is_counted_across_a_restart() {
    let values = [(0, "50"), (60, "60"), (120, "70"), (180, "5"), (240, "8")]
        .map(|(time, count)| (1_790_000_000 + time, count));
    let series = ["0.002", "+Inf"]
        .map(|le| json!({ "metric": { "__name__": SYNCS, "instance": "a", "le": le }, "values": values }));
    let answer = format!("$ curl …\n{:#}\n$ ", json!({ "data": { "result": series } }));
    let headings =
        ["0.002", "+Inf"].map(|le| format!(r#","{SYNCS}{{instance=""a"", le=""{le}""}}""#)).concat();
    let table = format!(
        "Time{headings}\n{}",
        values.map(|(time, count)| format!("{time}000,{count},{count}\n")).concat()
    );
    for file in [&answer, &table] {
        check("--metrics @0", &[file], &["a, 28, 4.0 min, ≤ 2.00 ms"]);
    }
    assert!(
        read("--metrics @0", &[&answer.replace("__name__", "job")])
            .is_err_and(|why| why.contains("has no name"))
    );
}

#[test]
fn each_series_of_a_panel_is_a_node() {
    let wide =
        "sep=,\n\"Time\",\"a\",\"b\"\n2026-01-31 12:00:00,900 µs,2 ms\n2026-01-31 12:01:00,2 ms,2 ms\n";
    let long = "Series;Time;Value (ms)\na;2026-01-31T12:00:00Z;0,9\na;2026-01-31T12:01:00Z;2\nb;1790000000;2\nb;1790000060;2\n";
    for file in [wide, long] {
        check("--syncs @0", &[file], &["a, 2, 2.0 min, 1.99 ms", "b, 2, 2.0 min, 1.99 ms"]);
    }
    assert!(
        read("--syncs @0", &["Time,us-east\n1790000000,3\n"]).is_err_and(|why| why.contains("no known unit"))
    );
}

#[test]
fn fio_has_its_own_time() {
    let syncs = json!({ "max": 9e6, "N": 500, "percentile": { "50.000000": 1e6, "99.000000": 4e6, "99.990000": 9.1e6 } });
    let file = json!({ "jobs": [{ "sync": { "lat_ns": syncs }, "write": { "runtime": 2000 } }] }).to_string();
    check("--syncs a=@0 --interval 1d", &[&file], &["a, 500, 2.0 s, 4.00 ms"]);
}

#[test]
fn an_idle_consul_has_its_mean_its_version_and_its_log_store() {
    let summary = ["{quantile=\"0.5\"} NaN", "_sum 800", "_count 10"]
        .map(|line| format!("consul_raft_leader_dispatchLog{line}\n"))
        .concat();
    let file =
        summary + "consul_version 0\nconsul_version{version=\"1.21.0\"} 1\nconsul_raft_wal_log_appends 3\n";
    check("--metrics a=@0", &[&file], &["a, 10, unknown, unknown"]);
    let all = read("--metrics @0", &[&file]).expect("measurements");
    assert_eq!((all.version.as_deref(), all.syncs_each()), (Some("1.21.0"), 1.0));
    assert!(all.findings()[0].ends_with("80.0 ms on average."));
}

/// A spike of 1.5 s shows as 189 ms in the moving average.
#[test]
fn the_spikes_behind_the_averages_of_etcd_are_restored() {
    let buckets = [("0.0032", 199), ("0.1024", 199), ("0.2048", 200), ("+Inf", 200)];
    let file = buckets
        .map(|(le, count)| format!("{}_bucket{{le=\"{le}\"}} {count}\n", products::ETCD_ROUND_TRIPS))
        .concat();
    let spikes = read("--metrics @0", &[&file]).expect("measurements").models[0].spikes.clone();
    assert!((1500e6..1700e6).contains(&spikes.expect("spikes").exceeded_by(0.0)));
}

#[test]
fn a_column_of_notes_is_left_out_and_a_broken_duration_is_not() {
    for text in [
        "Time,a (ms),Note\n2026-03-04 10:00:10,40,checked\n2026-03-04 10:00:11,40,",
        "Who;Time;a (ms)\nme;2026-03-04 10:00:10;40,0\n\"2nd; try\";2026-03-04 10:00:11;40,0",
        "Time,a (ms),Comments\n2026-03-04 10:00:10,40,\n2026-03-04 10:00:11,40,3",
        "a (ms),Place\n40,\"London, 1,5 km\"\n40,home",
    ] {
        let readings = read("--round-trips @0", &[text]).expect(text).readings;
        let found = Vec::from_iter(readings.iter().map(|one| (one.node.as_str(), one.count())));
        assert_eq!(found, [("a (ms)", 2.0)], "{text}");
        assert!(readings[0].notes.iter().any(|note| note.ends_with("was left out.")), "{text}");
    }
    for text in ["Time,a,b\n2026-03-04 10:00:10,4ms,lost\n2026-03-04 10:00:11,4ms,5ms", "a (ms),Note\nlost,x"]
    {
        assert!(read("--round-trips @0", &[text]).is_err_and(|error| error.contains("`lost`")), "{text}");
    }
}
