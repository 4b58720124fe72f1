"""Pauses a follower of Consul again and again, and looks whether its term falls.

It needs only the program `consul`. The three servers listen on loopback addresses, and keep their data in a temporary folder.
The exit code is 1 if a term has fallen.
"""

import json
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

HOSTS = ["127.0.83.1", "127.0.83.2", "127.0.83.3"]
CONFIG = f"""
bootstrap_expect = 3
retry_join = {json.dumps(HOSTS)}
retry_interval = "200ms"
ports {{ serf_wan = -1, dns = -1, grpc = -1 }}
performance {{ raft_multiplier = 1 }}
autopilot {{ cleanup_dead_servers = false }}
disable_update_check = true
disable_anonymous_signature = true
"""
PAUSES = 100
# A follower looks every one to two seconds whether its leader has been silent.
PAUSE_SECONDS = 2.1
WATCH_SECONDS = 0.3
PATIENCE_SECONDS = 60


def start(folder: Path, host: str) -> subprocess.Popen[bytes]:
    """Starts one server."""
    command = ["consul", "agent", "-server", "-node", host.replace(".", "-")]
    command += ["-data-dir", str(folder / host), "-bind", host, "-client", host]
    return subprocess.Popen([*command, "-hcl", CONFIG], stdout=subprocess.DEVNULL)


def status(host: str) -> tuple[str, int]:
    """The role and the term of a server."""
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(f"http://{host}:8500/v1/agent/self", timeout=10) as answer:
        raft = json.load(answer)["Stats"]["raft"]
    return raft["state"], int(raft["term"])


def await_follower() -> int:
    """Returns the number of a follower, as soon as all servers are in the leader's term."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        try:
            roles, terms = zip(*map(status, HOSTS), strict=True)
            if (
                sorted(roles) == ["Follower", "Follower", "Leader"]
                and len(set(terms)) == 1
            ):
                return roles.index("Follower")
        except OSError:
            pass  # A server does not listen yet.
        time.sleep(0.1)
    raise TimeoutError("the servers elect no leader")


def main(servers: list[subprocess.Popen[bytes]]) -> int:
    """Returns the exit code."""
    for pause in range(1, PAUSES + 1):
        follower = await_follower()
        servers[follower].send_signal(signal.SIGSTOP)
        time.sleep(PAUSE_SECONDS)
        servers[follower].send_signal(signal.SIGCONT)
        highest, end = 0, time.monotonic() + WATCH_SECONDS
        while time.monotonic() < end:
            _, term = status(HOSTS[follower])
            if term < highest:
                print(f"after pause {pause}, the term fell from {highest} to {term}")
                return 1
            highest = term
    print(f"no term fell in {PAUSES} pauses")
    return 0


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        started = [start(Path(temporary), host) for host in HOSTS]
        try:
            sys.exit(main(started))
        finally:
            for process in started:
                process.kill()
                process.wait()
