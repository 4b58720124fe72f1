#!/usr/bin/env python3
"""With authentication, a follower of etcd can panic at a read while it installs a snapshot.

The exit code is 1 if that happens. With `--control`, authentication is off.
The script needs `etcd` 3.7.4 in PATH, and `strace` for a slow disk.
"""

import base64
import json
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

CONTROL = "--control" in sys.argv
FOLLOWER = 2
KEY = {"key": base64.b64encode(b"k").decode()}
headers: dict[str, str] = {}
done = threading.Event()


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        listeners = (socket.create_server(("127.0.0.1", 0)) for _ in range(count))
        return [stack.enter_context(one).getsockname()[1] for one in listeners]


# Three for clients, and three for peers.
PORTS = free_ports(6)
URLS = [f"http://127.0.0.1:{port}" for port in PORTS]


def call(node: int, path: str, request: object, times: int = 1) -> Any:
    """The last answer, or an empty one after an error."""
    with (
        suppress(OSError, HTTPException),
        closing(HTTPConnection("127.0.0.1", PORTS[node], timeout=60)) as link,
    ):
        for _ in range(times):
            link.request("POST", f"/v3/{path}", json.dumps(request).encode(), headers)
            response = link.getresponse()
            body = response.read()
            if response.status != 200:
                return {}
        return json.loads(body)
    return {}


def wait_for(what: str, fact: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not fact():
        assert time.monotonic() < deadline, f"no {what} within a minute"
        time.sleep(0.05)


def start(node: int, folder: Path) -> "subprocess.Popen[bytes]":
    flags = {
        "name": node,
        "listen-client-urls": URLS[node],
        "advertise-client-urls": URLS[node],
        "listen-peer-urls": URLS[3 + node],
        "initial-advertise-peer-urls": URLS[3 + node],
        "initial-cluster": ",".join(f"{one}={URLS[3 + one]}" for one in range(3)),
        "snapshot-count": 100,
        "snapshot-catchup-entries": 10,
    }
    command = ["etcd", *(f"--{name}={value}" for name, value in flags.items())]
    if node == FOLLOWER:
        # With `-D`, etcd stays our child. With its long election timeout, this node never leads.
        slow = "strace -D -f --seccomp-bpf -o /dev/null -e fdatasync -e inject=fdatasync:delay_enter=200ms"
        command = [*slow.split(), *command, "--election-timeout=50000"]
        command.append("--initial-election-tick-advance=false")
    with (folder / f"{node}.log").open("w") as log:
        return subprocess.Popen(command, cwd=folder, stderr=log)


def enable_authentication() -> None:
    root = {"name": "root", "password": "root"}
    assert call(0, "auth/user/add", root)
    assert call(0, "auth/user/grant", {"user": "root", "role": "root"})
    assert call(0, "auth/enable", {})
    headers["Authorization"] = call(0, "auth/authenticate", root)["token"]


def read() -> None:
    """An open loop: a read must begin during the installation, while earlier reads wait."""
    request = [FOLLOWER, "kv/range", KEY | {"serializable": True}]
    reads = []
    while not done.wait(0.02):
        reads.append(threading.Thread(target=call, args=request, daemon=True))
        reads[-1].start()
    for one in reads:
        one.join()


def send_snapshot(follower: "subprocess.Popen[bytes]") -> None:
    def has_caught_up_or_exited() -> bool:
        # A write would get no answer if the snapshot contains it.
        return bool(call(FOLLOWER, "kv/range", KEY)) or follower.poll() is not None

    # A snapshot has no tokens, so the follower must get the token before the pause.
    wait_for("read at the follower", has_caught_up_or_exited)
    follower.send_signal(signal.SIGSTOP)
    # The leader stops after 512 unanswered appends, and compacts the entries after them.
    assert call(0, "kv/put", KEY, 1000)
    reader = threading.Thread(target=read, daemon=True)
    reader.start()
    follower.send_signal(signal.SIGCONT)
    wait_for("catch-up", has_caught_up_or_exited)
    done.set()
    # A read waits for the last commit of the old backend, so its panic can come after the catch-up.
    reader.join()


def main() -> None:
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        servers = []
        for node in range(3):
            servers.append(stack.enter_context(start(node, folder)))
            stack.callback(servers[-1].kill)
        wait_for("cluster", lambda: call(0, "kv/put", KEY))
        wait_for("follower", lambda: call(FOLLOWER, "kv/range", KEY))
        if not CONTROL:
            enable_authentication()
        send_snapshot(servers[FOLLOWER])
        log = (folder / f"{FOLLOWER}.log").read_text()
        if "panic:" in log:
            sys.exit(log[log.index("panic:") :])
        assert servers[FOLLOWER].poll() is None, log
    assert "restored auth store" in log, "the follower got no snapshot"
    print("the follower survived the snapshot")


if __name__ == "__main__":
    main()
