"""Kills one ZooKeeper before a sync, restarts it, and then takes back what it has never synced.

It needs strace, and ZooKeeper's jars in CLASSPATH. Each new session is a write to the log.
"""

import contextlib
import os
import signal
import socket
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

ADDRESS = ("127.0.0.1", 21810)
SERVER = [
    "java",
    "-XX:-UsePerfData",
    "org.apache.zookeeper.server.ZooKeeperServerMain",
    "zoo.cfg",
]
CONFIG = f"""dataDir=data
clientPortAddress={ADDRESS[0]}
clientPort={ADDRESS[1]}
admin.enableServer=false
preAllocSize=64
"""


def ask(request: bytes) -> bytes:
    with (
        contextlib.suppress(OSError),
        socket.create_connection(ADDRESS, timeout=30) as connection,
    ):
        connection.sendall(request)
        return connection.recv(4096)
    return b""


def write() -> bool:
    return bool(ask(struct.pack(">iiqiqi16s?", 45, 0, 0, 60_000, 0, 16, b"", False)))


@contextlib.contextmanager
def server(*flags: str) -> Iterator[None]:
    strace = ["strace", "-fy", "-o", "syncs", "-e", "trace=/sync", *flags]
    process = subprocess.Popen(
        strace + SERVER, stdout=subprocess.DEVNULL, start_new_session=True
    )
    try:
        deadline = time.monotonic() + 120
        while b"Zookeeper version" not in ask(b"srvr"):
            assert process.poll() is None and time.monotonic() < deadline, (
                "the server does not start"
            )
            time.sleep(0.2)
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def main() -> None:
    Path("zoo.cfg").write_text(CONFIG)
    data = Path("data/version-2")
    with server("-e", "inject=fdatasync:error=EIO:signal=KILL:when=2"):
        assert write()
        on_disk = {file: file.read_bytes() for file in data.iterdir()}
        assert not write(), "the server was not killed at its second sync"
    with server():
        assert write()
    syncs = Path("syncs").read_text()
    print(*(line for line in syncs.splitlines() if "sync" in line), sep="\n")
    for file in sorted(data.iterdir()):
        if f"{file}>" not in syncs and file.read_bytes() != on_disk.get(file):
            print("the power loss takes the unsynced data of", file)
            file.write_bytes(on_disk.get(file, b""))
    ended = subprocess.run(
        SERVER, capture_output=True, text=True, timeout=120, check=False
    )
    print(
        *(
            line
            for line in ended.stdout.splitlines()
            if line.startswith("java.lang.Illegal")
        )
    )
    print("exit code", ended.returncode)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        main()
