"""Makes a former leader of Nomad take a snapshot under entries that were never committed.

Three agents run on loopback, only as servers. `nomad` must be in PATH.
The exit code is 1 if the former leader does not catch up.
"""

import contextlib
import json
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

HOST = "127.0.0.1"
TRAILING_LOGS = 5
UNCOMMITTED = 20
PATIENCE_SECONDS = 30
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def free_port() -> int:
    """A port on which nothing listens now."""
    with socket.create_server((HOST, 0)) as listener:
        return int(listener.getsockname()[1])


class Server:
    """One agent, with its folder and its ports."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.ports = {name: free_port() for name in ("http", "rpc", "serf")}
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, cluster: list["Server"]) -> None:
        """Starts it, without any contact beyond the cluster."""
        members = [f"{HOST}:{server.ports['serf']}" for server in cluster]
        settings = {
            "name": self.folder.name,
            "data_dir": str(self.folder),
            "bind_addr": HOST,
            "ports": self.ports,
            "advertise": {name: f"{HOST}:{port}" for name, port in self.ports.items()},
            "server": {
                "enabled": True,
                "bootstrap_expect": len(cluster),
                "num_schedulers": 1,
                "raft_trailing_logs": TRAILING_LOGS,
                "server_join": {"retry_join": members, "retry_interval": "200ms"},
            },
            "client": {"enabled": False},
            "autopilot": {"cleanup_dead_servers": False},
            "consul": {
                "auto_advertise": False,
                "server_auto_join": False,
                "client_auto_join": False,
            },
            "disable_update_check": True,
        }
        file = self.folder.with_suffix(".json")
        file.write_text(json.dumps(settings))
        command = ["nomad", "agent", "-config", str(file)]
        self.process = subprocess.Popen(
            command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )

    def send(self, number: signal.Signals) -> None:
        """Sends a signal, and waits for the end after SIGKILL."""
        if self.process:
            self.process.send_signal(number)
            if number == signal.SIGKILL:
                self.process.wait()

    def ask(self, path: str, body: bytes | None = None) -> bytes:
        """The answer to a GET, or to a PUT of `body`. It is empty after any error."""
        url = f"http://{HOST}:{self.ports['http']}/v1/{path}"
        request = urllib.request.Request(url, body, method="PUT" if body else "GET")
        with contextlib.suppress(OSError), OPENER.open(request, timeout=3) as answer:
            return bytes(answer.read())
        return b""

    def write(self, key: int = 0) -> bool:
        """Whether the write of a variable succeeded."""
        return bool(self.ask(f"var/k{key}", b'{"Items": {"v": "%f"}}' % time.time()))

    def raft(self, field: str) -> Any:
        """A field of its Raft status."""
        return json.loads(self.ask("agent/self"))["stats"]["raft"][field]


def happens(condition: Callable[[], bool]) -> bool:
    """Whether the condition becomes true in time."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.5)
    return True


def main(cluster: list[Server]) -> int:
    """Returns the exit code."""
    for server in cluster:
        server.start(cluster)
    if not all(happens(server.write) for server in cluster):
        raise TimeoutError("the cluster does not serve")
    old = next(server for server in cluster if server.raft("state") == "Leader")
    others = [server for server in cluster if server is not old]

    for server in others:
        server.send(signal.SIGKILL)
    with ThreadPoolExecutor(UNCOMMITTED) as pool:
        list(pool.map(old.write, range(UNCOMMITTED)))
    old.ask("operator/snapshot?stale")
    snapshot, last = old.raft("last_snapshot_index"), old.raft("last_log_index")
    print(f"the former leader has a snapshot at {snapshot}, and entries up to {last}")

    old.send(signal.SIGSTOP)
    for server in others:
        server.start(cluster)
    if not happens(others[0].write):
        raise TimeoutError("the other two do not serve")
    old.send(signal.SIGCONT)

    goal = int(others[0].raft("commit_index"))
    if happens(lambda: int(old.raft("commit_index")) >= goal):
        print("it has caught up")
        return 0
    stuck = old.raft("commit_index")
    print(f"after {PATIENCE_SECONDS} s it has committed {stuck} of {goal} entries")
    return 1


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        servers = [Server(Path(temporary) / name) for name in ("n1", "n2", "n3")]
        try:
            sys.exit(main(servers))
        finally:
            for each in servers:
                each.send(signal.SIGKILL)
