//! `check` claims only what it has checked.

use super::{VALID, check};

const LOG: &str = "store/lin-kv/20260304T100000.000Z/jepsen.log";
const HISTORY: &str = "store/lin-kv/20260304T100000.000Z/history.edn";
const NOT_CUT: (&str, &str, &str) = ("case.txt", "must:", "never:");

cases! {
    check_names_level_that_is_broken;
    long_history_hides_cycle,
        [("case.txt", ".gz", ".gz --consistency snapshot-isolation")];
    check_valid_without_a_read,
        [("case.txt", ".jsonl", ".jsonl --consistency sequential")];
    maelstrom_missing_key_reads_zero,
        [(LOG, "Command line:", "")],
        [(HISTORY, "[0 0]", "[0 nil]"), VALID],
        [(LOG, "-w lin-kv", "-w register"), VALID];
    check_last_line_may_be_cut,
        [("h.csv", "read,2", "read,2\n"), NOT_CUT],
        [("h.csv", "read,2", "read,2\n0,invoke,write,7\n0,ok,write,7"), NOT_CUT];
    #[ignore = "second tier: waits for a cluster"]
    cas_refused_although_equal,
        [("server.py", "next(count) % 2", "False"), VALID],
        [("store.toml", "mismatch = [409]", ""), VALID];
}
