"""Kills a ZooKeeper server while it writes its only snapshot again.

It needs strace, and ZooKeeper's jars in CLASSPATH. The control kills it when that snapshot is complete.
"""

import contextlib
import os
import socket
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

ADDRESS = ("127.0.0.1", 22811)
JAVA = ["java", "-XX:-UsePerfData", "org.apache.zookeeper.server.ZooKeeperServerMain"]
# The delay stands for a follower that logs changes long before it may apply them.
CONFIG = """dataDir=data
clientPortAddress=127.0.0.1
clientPort=22811
admin.enableServer=false
snapCount=2
flushDelay=60000
"""
NEW_SESSION = struct.pack(">iiqiqi16s?", 45, 0, 0, 60_000, 0, 16, b"", False)


def serves() -> bool:
    with (
        contextlib.suppress(OSError),
        socket.create_connection(ADDRESS, timeout=30) as connection,
    ):
        connection.sendall(b"srvr")
        return b"Mode: standalone" in connection.recv(4096)
    return False


def wait_until(is_true: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not is_true():
        assert time.monotonic() < deadline, "no progress in 2 minutes"
        time.sleep(0.2)


@contextlib.contextmanager
def program(log: str, *words: str) -> Iterator[subprocess.Popen[bytes]]:
    with open(log, "w") as file:
        process = subprocess.Popen(words, stdout=file, stderr=file)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def trial(call: str) -> None:
    Path("zoo.cfg").write_text(CONFIG)
    with program("log", *JAVA, "zoo.cfg") as server, contextlib.ExitStack() as stack:
        wait_until(serves)
        words = f"-f -p {server.pid} -e inject={call}:error=EIO:signal=KILL".split()
        snapshot = os.path.abspath("data/version-2/snapshot.0")
        stack.enter_context(program("calls", "strace", "-P", snapshot, *words))
        wait_until(lambda: "attached" in Path("calls").read_text())
        # Each new session is a change.
        for _ in range(4):
            with contextlib.suppress(OSError):
                connection = stack.enter_context(socket.create_connection(ADDRESS))
                connection.sendall(NEW_SESSION)
        server.wait(timeout=50)
    with program("log", *JAVA, "zoo.cfg") as server:
        wait_until(lambda: server.poll() or serves())
        lines = Path("log").read_text().splitlines()
        errors = [line for line in lines if line.startswith("java.io.IOException")]
        print(f"killed at `{call}`:", errors if server.poll() else "it serves again")


if __name__ == "__main__":
    for name in ("close", "write"):
        with tempfile.TemporaryDirectory() as folder:
            os.chdir(folder)
            trial(name)
