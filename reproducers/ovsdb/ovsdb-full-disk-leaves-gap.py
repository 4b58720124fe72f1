"""Lets one write of an ovsdb-server fail, as a full disk does, and restarts the server later.

It needs only the programs of Open vSwitch. The servers use Unix sockets in a temporary folder.
The exit code is 1 if the server does not start again.
"""

import json
import resource
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

SCHEMA = {"name": "kv", "tables": {"kv": {"columns": {"text": {"type": "string"}}}}}
PATIENCE_SECONDS = 30


def run(folder: Path, *command: str) -> None:
    """Runs a program that must succeed."""
    subprocess.run(command, cwd=folder, check=True, stdout=subprocess.DEVNULL)


def start(folder: Path, name: str) -> subprocess.Popen[str]:
    """Starts the server of the file NAME.db."""
    command = ["ovsdb-server", "-vconsole:err", "-vsyslog:off", f"{name}.db"]
    command += [f"--remote=punix:{folder}/{name}.client"]
    command += [f"--unixctl={folder}/{name}.control"]
    return subprocess.Popen(
        command,
        cwd=folder,
        stderr=subprocess.PIPE,
        text=True,
        restore_signals=False,
    )


def await_fact(fact: Callable[[], bool]) -> None:
    """Returns when the fact is true."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not fact():
        if time.monotonic() > deadline:
            raise TimeoutError("the follower does not get the entry")
        time.sleep(0.01)


def main(folder: Path, servers: list[subprocess.Popen[str]]) -> int:
    """Returns the exit code. It adds each server that it starts to `servers`."""
    (folder / "schema").write_text(json.dumps(SCHEMA))
    first = f"unix:{folder}/a"
    for name in "abc":
        if name == "a":
            run(folder, "ovsdb-tool", "create-cluster", "a.db", "schema", first)
        else:
            own = f"unix:{folder}/{name}"
            run(folder, "ovsdb-tool", "join-cluster", f"{name}.db", "kv", own, first)
        servers.append(start(folder, name))
        wait = ["wait", f"unix:{folder}/{name}.client", "kv", "connected"]
        run(folder, "ovsdb-client", "-voff", f"--timeout={PATIENCE_SECONDS}", *wait)
    follower, file = servers[-1], folder / "c.db"

    def write(text: str) -> None:
        request = ["kv", {"op": "insert", "table": "kv", "row": {"text": text}}]
        run(folder, "ovsdb-client", "transact", f"{first}.client", json.dumps(request))

    def limit(size: int) -> None:
        limits = (size, resource.RLIM_INFINITY)
        resource.prlimit(follower.pid, resource.RLIMIT_FSIZE, limits)

    write("before")
    await_fact(lambda: "before" in file.read_text())
    # There is room for a short record, but not for this entry.
    limit(file.stat().st_size + 1000)
    write("x" * 2000)
    assert follower.stderr is not None
    print(next(line for line in follower.stderr if "write failed" in line).strip())
    limit(resource.RLIM_INFINITY)
    write("after")
    await_fact(lambda: "after" in file.read_text())

    follower.terminate()
    follower.wait()
    servers.append(start(folder, "c"))
    try:
        _, message = servers[-1].communicate(timeout=3)
    except subprocess.TimeoutExpired:
        print("the server runs again")
        return 0
    print(f"exit code {servers[-1].returncode}: {message.strip()}")
    return 1


if __name__ == "__main__":
    # The servers inherit this. So a write beyond the limit fails, and does not kill them.
    signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    started: list[subprocess.Popen[str]] = []
    with tempfile.TemporaryDirectory() as temporary:
        try:
            sys.exit(main(Path(temporary), started))
        finally:
            for process in started:
                process.kill()
                process.wait()
