#!/usr/bin/env python3
"""Measures what a night finds by itself (docs/track-record.md). All nights take about 12 hours.

Usage: benches/nights.py RAFTURE FOLDER [SYSTEM ...]

Each night gets only a system, a budget and an empty store below FOLDER. The same command resumes.
A night for bugs ends as soon as it has shown all of them, because more time cannot change its row.
"""

from __future__ import annotations

import json
import re
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, NamedTuple

Run = dict[str, Any]


class Bug(NamedTuple):
    """A row of the track record. The night never sees it."""

    name: str
    system: str
    # A pattern for the sentence of a failure.
    sentence: str
    # Other bugs of the version can have the same sentence. These features of the run tell them apart.
    needs: str = ""
    lacks: str = ""


BEHIND = "^(write at a lower revision|revision went back|lost write|stale read|hash mismatch)"
CUT_OFF = "partition pause hold loss"
BUGS = [
    Bug("etcd-future-watch-panics", "etcd@3.2.20", "revision should not exceed"),
    Bug(
        "etcd-state-saved-before-snapshot",
        "etcd@3.4.7",
        r"state\.commit \d+ is out of range",
    ),
    Bug(
        "etcd-single-node-loses-write",
        "etcd@3.4.16",
        BEHIND,
        "nodes=1 kill",
        "workload=revisions workload=kubernetes",
    ),
    Bug(
        "etcd-applied-index-without-entry",
        "etcd@3.5.0",
        BEHIND,
        "kill",
        "nodes=1 workload=revisions",
    ),
    Bug("etcd-permissions-after-snapshot", "etcd@3.5.5", "^wrong permission"),
    Bug(
        "etcd-defragmentation-repeats-entries",
        "etcd@3.5.5",
        "^write at a higher revision",
        "kill",
    ),
    Bug("etcd-progress-overtakes-events", "etcd@3.5.7", "^watch not bookmarkable"),
    Bug(
        "etcd-watch-goes-back",
        "etcd@3.5.7",
        "^watch not (unique|ordered)",
        lacks="nodes=1",
    ),
    Bug(
        "etcd-slow-watch-loses-events",
        "etcd@3.5.11",
        "^watch not reliable below a compaction",
    ),
    Bug("etcd-revision-falls-after-compaction", "etcd@3.5.11", BEHIND, "nodes=1 kill"),
    Bug(
        "etcd-watch-misses-compacted-delete",
        "etcd@3.5.15",
        "^watch not reliable at a compaction",
    ),
    Bug(
        "etcd-watch-misses-delete-after-crash",
        "etcd@3.5.16",
        "^watch not reliable at a compaction",
        "kill",
    ),
    Bug(
        "etcd-future-watch-gets-progress",
        "etcd@3.5.21",
        "^watch progress before the start",
    ),
    Bug(
        "etcd-future-watch-gets-events", "etcd@3.5.21", "^watch event before the start"
    ),
    Bug(
        "etcd-defragmentation-replaces-snapshot",
        "etcd@3.5.21",
        "failed to recover v3 backend|snapshot file doesn",
    ),
    Bug(
        "etcd-stale-read-after-pause",
        "etcd@3.6.8",
        "^stale read",
        lacks="workload=revisions",
    ),
    Bug(
        "etcd-rejected-transaction-writes", "etcd@3.6.14", "^rejected write took effect"
    ),
    Bug(
        "nats-transfer-erases-vote",
        "nats@2.12.3",
        r"lost its vote for `\w+` in term \d+$",
        "transfer",
    ),
    Bug(
        "nats-new-leader-stale-read",
        "nats@2.10.26",
        "^(stale read|lost write)",
        "workload=register",
        CUT_OFF,
    ),
    Bug(
        "nomad-transfer-blocks-writes",
        "nomad@1.11.3",
        "^no .*operation succeeded",
        "transfer",
    ),
    Bug(
        "nomad-endless-snapshots",
        "nomad@1.11.3",
        "stays at entry|stayed different",
        "snapshot",
    ),
]
# Each failure of the long nights must be traced: it is a false positive, or a new bug.
BUDGETS = {
    **{bug.system: "20m" for bug in BUGS},
    **dict.fromkeys(
        ["etcd@3.7.4", "nats@2.15.1", "zookeeper@3.9.6", "kafka@4.4.0", "vault@2.0.1"],
        "1h",
    ),
    "examples/rafture.toml": "2h",
}


def runs_in(store: Path) -> list[Run]:
    """The finished runs, in the order of their ends."""
    runs = [
        json.loads(file.read_text()) for file in store.glob("*/nights/*/cells/*.json")
    ]
    return sorted(
        (run | run.get("facts", {}) for run in runs),
        key=lambda run: run.get("after_s", 0),
    )


def first_with(bug: Bug, runs: list[Run]) -> Run | None:
    for run in runs:
        if any(
            re.search(bug.sentence, one["sentence"], re.IGNORECASE)
            for one in run.get("symptoms", [])
        ):
            features = set(run["example"]["features"])
            if features.issuperset(bug.needs.split()) and features.isdisjoint(
                bug.lacks.split()
            ):
                return run
    return None


def hit_points(runs: list[Run]) -> set[str]:
    return {
        point
        for run in runs
        for points in run.get("reached", {}).get("crash_points", {}).values()
        for point, hits in points.items()
        if hits
    }


def crash_points(runs: list[Run]) -> str:
    """What the runs that aim at a file add, and what the last drawn runs have added in as much time."""
    aimed = [run for run in runs if " --files " in run["command"]]
    drawn = [run for run in runs if " --files " not in run["command"]]
    hit, aimed_s = hit_points(drawn), sum(run["seconds"] for run in aimed)
    left_s = aimed_s
    while drawn and left_s > 0:
        left_s -= drawn.pop()["seconds"]
    late, added = hit - hit_points(drawn), hit_points(aimed) - hit
    return f"{len(hit)} by drawn runs, {len(late)} of them in their last {aimed_s:.0f} s; {len(added)} more by aimed runs in as much time"


def search(rafture: str, system: str, store: Path, bugs: list[Bug]) -> None:
    """Makes the night, or the rest of it. `memory.txt` gets the peak memory of its main process."""
    store.mkdir(parents=True, exist_ok=True)
    command = [
        rafture,
        "campaign",
        "--system",
        system,
        "--time-budget",
        BUDGETS[system],
        "--store",
        str(store),
    ]
    with (
        (store / "log").open("a") as log,
        (store / "memory.txt").open("a") as memory,
        subprocess.Popen(command, stdout=log, stderr=log) as night,
    ):
        while night.poll() is None:
            print(
                *re.findall(
                    r"VmHWM:\s*(.*)", Path(f"/proc/{night.pid}/status").read_text()
                ),
                file=memory,
                flush=True,
            )
            runs = runs_in(store) if bugs else []
            if runs and all(first_with(bug, runs) for bug in bugs):
                night.send_signal(signal.SIGINT)
                break
            time.sleep(5)
    # After a signal or a failure of the set-up, the next start goes on with this night.
    if 0 <= night.returncode < 4:
        (store / "done").touch()


def main() -> None:
    if len(sys.argv) < 3 or not set(sys.argv[3:]) <= set(BUDGETS):
        sys.exit(f"{__doc__}\nSystems: {' '.join(BUDGETS)}")
    for system in sys.argv[3:] or BUDGETS:
        store, bugs = (
            Path(sys.argv[2], Path(system).name),
            [bug for bug in BUGS if bug.system == system],
        )
        if not (store / "done").exists():
            search(sys.argv[1], system, store, bugs)
        runs = runs_in(store)
        unclear = sum(run["verdict"] not in ("valid", "invalid") for run in runs)
        megabytes = sum(file.lstat().st_blocks for file in store.rglob("*")) * 512 / 1e6
        state = (
            "" if (store / "done").exists() else f"; not finished, see {store / 'log'}"
        )
        print(
            f"{system}: {len(runs)} runs, {unclear} without a verdict, {megabytes:.0f} MB{state}"
        )
        print(
            "  failures:",
            *sorted(
                {one["signature"] for run in runs for one in run.get("symptoms", [])}
            ),
        )
        print("  crash points:", crash_points(runs))
        for bug in bugs:
            run = first_with(bug, runs)
            print(
                f"  {bug.name}:",
                f"after {run['after_s']:.0f} s: {run['command']}" if run else "missed",
            )
        sys.stdout.flush()


if __name__ == "__main__":
    main()
