"""Stops an ovsdb-server while it joins a cluster, and starts it again.

It needs only the programs of Open vSwitch. The servers use Unix sockets in a temporary folder.
The exit code is 1 if the server does not start again.
"""

import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

SCHEMA = {
    "name": "kv",
    "version": "1.0.0",
    "tables": {"kv": {"columns": {"value": {"type": "integer"}}}},
}
# The new server needs some time for so many entries, as in a cluster that is in use.
ENTRIES = 90
PATIENCE_SECONDS = 30


def run(folder: Path, *command: str) -> None:
    """Runs a program that must succeed."""
    subprocess.run(command, cwd=folder, check=True, stdout=subprocess.DEVNULL)


def start(folder: Path, name: str) -> subprocess.Popen[str]:
    """Starts the server of the file NAME.db."""
    command = [
        "ovsdb-server",
        "-vconsole:err",
        "-vsyslog:off",
        f"--remote=punix:{folder}/{name}.client",
        f"--unixctl={folder}/{name}.control",
        f"{name}.db",
    ]
    return subprocess.Popen(command, cwd=folder, stderr=subprocess.PIPE, text=True)


def stop_while_joining(folder: Path, server: subprocess.Popen[str], inode: int) -> None:
    """Sends SIGTERM as soon as the leader's snapshot has replaced the server's file."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while (folder / "b.db").stat().st_ino == inode:
        if time.monotonic() > deadline:
            raise TimeoutError("the new server got no snapshot")
        time.sleep(0.001)
    server.terminate()
    server.wait()


def main(folder: Path, servers: list[subprocess.Popen[str]]) -> int:
    """Returns the exit code. It adds each server that it starts to `servers`."""
    a, b, client = (f"unix:{folder}/{name}" for name in ("a", "b", "a.client"))
    (folder / "kv.schema").write_text(json.dumps(SCHEMA))
    run(folder, "ovsdb-tool", "create-cluster", "a.db", "kv.schema", a)
    servers.append(start(folder, "a"))
    wait = ["wait", client, "kv", "connected"]
    run(folder, "ovsdb-client", "-voff", f"--timeout={PATIENCE_SECONDS}", *wait)
    for value in range(ENTRIES):
        insert = {"op": "insert", "table": "kv", "row": {"value": value}}
        run(folder, "ovsdb-client", "transact", client, json.dumps(["kv", insert]))

    run(folder, "ovsdb-tool", "join-cluster", "b.db", "kv", b, a)
    inode = (folder / "b.db").stat().st_ino
    servers.append(start(folder, "b"))
    stop_while_joining(folder, servers[-1], inode)

    for _ in range(3):
        servers.append(start(folder, "b"))
        try:
            _, message = servers[-1].communicate(timeout=3)
        except subprocess.TimeoutExpired:
            print("the server runs again")
            return 0
        print(f"exit code {servers[-1].returncode}: {message.strip()}")
    return 1


if __name__ == "__main__":
    started: list[subprocess.Popen[str]] = []
    with tempfile.TemporaryDirectory() as temporary:
        try:
            sys.exit(main(Path(temporary), started))
        finally:
            for process in started:
                process.kill()
                process.wait()
