//! What a run owes must have evidence.

use super::check;

const VALID: (&str, &str, &str) = ("case.txt", "\n3\n", "\n0\n");
const INVALID: (&str, &str, &str) = ("case.txt", "\n3\n", "\n1\n");
const SILENT: (&str, &str, &str) = ("case.txt", "must:", "never:");
const WITH_TERM: (&str, &str, &str) = ("store.toml", "[status]", "[status]\nterm = 'answer.term'");

cases! {
    misspelled_log_hides_fatal,
        [("store.toml", "event.txt", "events.txt"), INVALID, SILENT],
        // Some log files exist only after a crash.
        [("store.toml", "\"event.txt", "'hs_err*', \"events.txt"), ("server.py", "FATAL", "INFO"), VALID, SILENT];
    #[ignore = "second tier: waits for a cluster"]
    promise_is_never_checked,
        [WITH_TERM, VALID, SILENT],
        [("case.txt", "--seed", "--observer off --seed"), VALID, SILENT],
        [WITH_TERM, ("store.toml", "pre-vote", "transfer"), ("case.txt", "`pre-vote`", "`leadership-transfer`")],
        [WITH_TERM, ("store.toml", "pre-vote", "catch-up"), ("case.txt", "`pre-vote`", "`catch-up`")];
    #[ignore = "second tier: needs FUSE"]
    power_loss_misses_the_data,
        [("case.txt", "--faults power-loss", "--faults slow-disk=5ms")],
        [("server.py", "../journal", "journal"), VALID, SILENT];
    #[ignore = "second tier: waits for a cluster"]
    nothing_succeeds_during_faults,
        [("server.py", "is_cold = ", "is_cold = method == 'PUT' and ")],
        [
            ("store.toml", "[node]", "start.timeout = '2s'\n[node]"),
            ("case.txt", "3s\n0\n", "10s\n3\n"),
            ("case.txt", "never: far less than it planned", "must: schedule did not begin"),
        ];
    #[ignore = "second tier: waits for a cluster"]
    broken_check_blames_server,
        [("checks/finally_sum.py", "__import__(\"a_driver\")", "assert 7 == 8"), ("case.txt", "\n4\n", "\n1\n"), SILENT],
        [("checks/finally_sum.py", "a_driver", "os"), ("case.txt", "\n4\n", "\n0\n"), SILENT];
    #[ignore = "second tier: needs network namespaces"]
    client_partition_without_clients,
        [("case.txt", "all:controller", "n1")],
        [("case.txt", "partition:clients@all:controller", "delay:clients@leader:controllers")],
        [("case.txt", "all:controller", "one"), ("case.txt", "\n254\n", "\n0\n"), SILENT];
    #[ignore = "second tier: a long run"]
    load_keeps_member_out,
        [
            ("server.py", "is_busy = ", "is_busy = True or "),
            ("case.txt", "3s\n0\n", "3s\n1\n"),
            ("case.txt", "never: could not join", "must: could not join.*too busy for a member"),
        ];
}

/// Runs the store with one voter and two learners, while these nodes are paused for longer than the limit.
fn with_learners(faults: &str, further: &[(&str, &str, &str)]) {
    let flags = format!("--faults {faults} --interval 500ms --time-limit 5s --serve-within 2s");
    let changes = [WITH_TERM, ("case.txt", "--faults none --time-limit 1s", &flags), SILENT];
    check("promise_is_never_checked", &[&changes, further].concat());
}

#[test]
#[ignore = "second tier: waits for a cluster"]
fn only_voters_count_for_a_majority() {
    with_learners("pause@n1+500ms..4500ms", &[VALID]);
    with_learners("pause@n1+500ms..4500ms", &[("server.py", "learner", "follower"), INVALID]);
    // The voter must serve without its learners.
    let stops =
        "    if 1 < __import__('time').monotonic() - began < 5:\n        return 503, ''\n    return store";
    let stops = [
        ("server.py", "    return store", stops),
        ("server.py", "def route", "began = __import__('time').monotonic()\ndef route"),
    ];
    with_learners("pause@n2+0s..4500ms,pause@n3+0s..4500ms", &[stops[0], stops[1], INVALID]);
}

#[test]
#[ignore = "second tier: waits for a cluster"]
fn a_condition_for_service_that_never_holds_checks_no_outage() {
    let flags = ("case.txt", "partition:clients@all:controller", "none");
    let never = [("store.toml", "up.store == 1", "up.store == 2"), ("case.txt", "\n254\n", "\n3\n")];
    check(
        "client_partition_without_clients",
        &[flags, never[0], never[1], ("case.txt", "no client goes to its target", "`serves` must be true")],
    );
}

#[test]
#[ignore = "second tier: waits for a cluster"]
fn doctor_reports_a_late_first_write() {
    let doctor = (
        "case.txt",
        "run --system store.toml --nodes 1 --rate 40 --seed 1 --faults pause=200ms --interval 1s --time-limit 2s --recovery-time 200ms --serve-within 3s",
        "doctor store.toml",
    );
    let late = ("case.txt", "never: far less than it planned", "must: first write .*after-cluster");
    check(
        "nothing_succeeds_during_faults",
        &[doctor, late, ("store.toml", "[node]", "flags = '--nodes 1'\n[node]"), ("server.py", "+ 4", "+ 6")],
    );
}
