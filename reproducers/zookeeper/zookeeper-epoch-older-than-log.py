"""Kills a ZooKeeper follower after it has saved the leader's changes, and before it saves their epoch.

It needs strace, and ZooKeeper's jars in CLASSPATH. The control kills the follower before it has the changes.
"""

import contextlib
import os
import signal
import socket
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

JAVA = ["java", "-XX:-UsePerfData", "org.apache.zookeeper.server.quorum.QuorumPeerMain"]
MEMBERS = "".join(
    f"server.{n}=127.0.0.1:2282{n}:2283{n};127.0.0.1:2281{n}\n" for n in (1, 2, 3)
)
NEW_SESSION = struct.pack(">iiqiqi16s?", 45, 0, 0, 60_000, 0, 16, b"", False)


def ask(node: int, request: bytes) -> bytes:
    with (
        contextlib.suppress(OSError),
        socket.create_connection(("127.0.0.1", 22810 + node), timeout=30) as connection,
    ):
        connection.sendall(request)
        return connection.recv(4096)
    return b""


def wait_until(is_true: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not is_true():
        assert time.monotonic() < deadline, "no progress in 2 minutes"
        time.sleep(0.2)


@contextlib.contextmanager
def server(node: int, *wrapper: str) -> Iterator[subprocess.Popen[bytes]]:
    data = Path(f"n{node}").absolute()
    data.mkdir(exist_ok=True)
    (data / "myid").write_text(str(node))
    (data / "zoo.cfg").write_text(
        f"dataDir={data}\ninitLimit=20\nsyncLimit=10\nadmin.enableServer=false\n{MEMBERS}"
    )
    with (data / "log").open("w") as log:
        process = subprocess.Popen(
            [*wrapper, *JAVA, data / "zoo.cfg"],
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def trial(file: str) -> None:
    # The first start writes epoch 0 into both files.
    with server(3):
        wait_until(Path("n3/version-2/acceptedEpoch").exists)
    with server(1), server(2):
        # A new session is a change in epoch 1.
        wait_until(lambda: ask(1, NEW_SESSION))
        path = os.path.abspath(f"n3/version-2/{file}.tmp")
        with server(
            3, "strace", "-f", "-P", path, "-e", "inject=openat:error=EIO:signal=KILL"
        ) as follower:
            follower.wait(timeout=120)
        with server(3) as follower:
            wait_until(lambda: follower.poll() or b"Mode: follower" in ask(3, b"srvr"))
            causes = [
                line
                for line in Path("n3/log").read_text().splitlines()
                if line.startswith("Caused by")
            ]
            print(
                f"killed before it writes {file}:",
                causes if follower.poll() else "it follows again",
            )


if __name__ == "__main__":
    for name in ("acceptedEpoch", "currentEpoch"):
        with tempfile.TemporaryDirectory() as folder:
            os.chdir(folder)
            trial(name)
