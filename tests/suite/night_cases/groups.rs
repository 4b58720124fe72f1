//! The proof of service reaches each group and each own operation.

use super::check;

const OWN: (&str, &str, &str) = (
    "store.toml",
    "[http.read]",
    "[workloads.mine]\nmodel = 'register'\noperations.write.value = 'unique'\noperations.read.writes = false\n[http.read]",
);
const REFUSED: (&str, &str, &str) = ("case.txt", "\n0\n", "\n4\n");
const NAMES_LIMIT: (&str, &str, &str) = ("case.txt", "25 s.", "25 s.\nmust: which is the limit");

cases! {
    #[ignore = "second tier: waits for a cluster"]
    dead_group_leaves_status,
        // An own operation may have removed the group, so nobody is accused.
        [OWN, ("case.txt", "\n1 3\n", "\n3\n"), ("case.txt", "8s", "3s")],
        // Another group has taken over its keys.
        [("server.py", "age > 1.5", "False"), ("case.txt", "\n1 3\n", "\n0\n"), ("case.txt", "8s", "3s")];
    #[ignore = "second tier: waits for a cluster"]
    own_keys_miss_most_groups,
        [("server.py", "group == 7", "False"), ("case.txt", "\n1 3 254\n", "\n0\n"), ("case.txt", "4s", "1s")];
    #[ignore = "second tier: waits for a cluster"]
    group_never_starts;
    #[ignore = "second tier: waits for a cluster"]
    of_key_counts_from_zero,
        [("store.toml", "% 3", "% 3 + 1"), ("case.txt", "\n0 3 4\n", "\n0\n"), ("case.txt", "must:", "never:")];
    #[ignore = "second tier: waits for a cluster"]
    final_reads_never_answered;
    #[ignore = "second tier: waits for a cluster"]
    release_fails_for_good,
        // All locks stay held, but an unused key shows that a release works again.
        [("server.py", "time.monotonic() - started > 2", "1 < time.monotonic() - started < 3"), ("case.txt", "\n1 2 3\n", "\n0\n"), ("case.txt", "8s", "4s")];
    #[ignore = "second tier: waits for a cluster"]
    final_write_is_sent_three_times,
        // The drain is slow.
        [("server.py", "return 200, json", "__import__('time').sleep(1)\n        return 200, json"), ("case.txt", "--nodes 3", "--nodes 1")],
        // Its outcome is unknown. A second one would find the queue empty.
        [("server.py", "return 200, json", "return 500 if key in queues else 200, json"), ("case.txt", "\n0\n", "\n3 4\n")];
    #[ignore = "second tier: 2,000 groups"]
    serves_with_leaders_is_quadratic,
        [("server.py", "range(2000)", "range(2001)"), REFUSED, NAMES_LIMIT],
        [("server.py", "json.dumps({\"groups\": groups})", "'{\"groups\": [' + '{\"id\": 1},' * 10**6 + '{}]}'"), REFUSED, NAMES_LIMIT];
}
