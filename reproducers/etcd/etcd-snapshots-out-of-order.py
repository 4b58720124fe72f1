#!/usr/bin/env python3
"""A follower of etcd records its own snapshot after a newer one from the leader, and cannot restart.

The exit code is 1 if that happens. With `--control`, no sync is slow.
The script needs `etcd` 3.7.4 in PATH, and `strace` for one slow sync.
"""

import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path

# Three for clients, and three for peers.
URLS = [f"127.0.0.1:{port}" for port in range(22791, 22797)]
FOLLOWER = 2


def ask(node: int, request: str, times: int = 1) -> bool:
    with (
        suppress(OSError, HTTPException),
        closing(HTTPConnection(URLS[node], timeout=5)) as link,
    ):
        for _ in range(times):
            link.request("POST", f"/v3/kv/{request}", '{"key": "aw=="}')
            response = link.getresponse()
            response.read()
        return response.status == 200
    return False


def wait_for(what: str, fact: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not fact():
        assert time.monotonic() < deadline, f"no {what} within two minutes"
        time.sleep(0.05)


def start(node: int, folder: Path, *wrapper: str) -> "subprocess.Popen[bytes]":
    peers = [f"{one}=http://{URLS[3 + one]}" for one in range(3)]
    flags = {
        "name": node,
        "listen-client-urls": f"http://{URLS[node]}",
        "advertise-client-urls": f"http://{URLS[node]}",
        "listen-peer-urls": f"http://{URLS[3 + node]}",
        "initial-advertise-peer-urls": f"http://{URLS[3 + node]}",
        "initial-cluster": ",".join(peers),
        # After its pause, the follower applies 512 entries. A snapshot of those can cause the bug in the control too.
        "snapshot-count": 600 if node == FOLLOWER else 100,
        "snapshot-catchup-entries": 10,
        # The follower must never lead.
        "election-timeout": 50000 if node == FOLLOWER else 1000,
        "initial-election-tick-advance": "false",
        # The other nodes must take 1,000 writes within the slow sync, also on a slow disk.
        "unsafe-no-fsync": "false" if node == FOLLOWER else "true",
    }
    command = ["etcd", *(f"--{name}={value}" for name, value in flags.items())]
    with (folder / f"{node}.log").open("w") as log:
        return subprocess.Popen([*wrapper, *command], cwd=folder, stderr=log)


def slow_first_snapshot(snapshots: Path) -> list[str]:
    """With `-D`, etcd stays our child. The name of a snapshot has its term and its index."""
    names = [f"{term:016x}-{n:016x}.snap" for term in (2, 3) for n in range(601, 611)]
    words = "strace -D -f -o /dev/null -e fsync -e inject=fsync:delay_enter=30s"
    return [*words.split(), *(f"-P{snapshots / name}" for name in names)]


def main() -> None:
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory())).resolve()
        snapshots, log = folder / "2.etcd/member/snap", folder / "2.log"
        slow = [] if "--control" in sys.argv else slow_first_snapshot(snapshots)
        for node in range(3):
            server = start(node, folder, *(slow if node == FOLLOWER else []))
            stack.enter_context(server)
            stack.callback(server.kill)
        wait_for("cluster", lambda: ask(FOLLOWER, "put"))
        assert ask(FOLLOWER, "put", 550)
        wait_for("snapshot", lambda: ask(0, "put") and any(snapshots.glob("*.snap")))
        # The leader stops after 512 unanswered appends, and compacts the entries after them.
        server.send_signal(signal.SIGSTOP)
        assert ask(0, "put", 1000)
        server.send_signal(signal.SIGCONT)
        # An earlier write can bring a second, newer snapshot, whose record would be the last.
        wait_for("installation", lambda: "restored auth store" in log.read_text())
        wait_for("catch-up", lambda: ask(FOLLOWER, "put"))
        server.terminate()
        server.wait()
        server = stack.enter_context(start(FOLLOWER, folder))
        stack.callback(server.kill)
        wait_for("restart", lambda: server.poll() or ask(FOLLOWER, "range"))
        if server.poll():
            sys.exit(log.read_text().splitlines()[-1])
    print("the follower has restarted")


if __name__ == "__main__":
    main()
