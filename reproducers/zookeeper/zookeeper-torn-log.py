"""Kills one ZooKeeper before it syncs a large write, and then takes back one page of that write.

It needs strace, and ZooKeeper's jars in CLASSPATH.
"""

import contextlib
import os
import runpy
import socket
import struct
import subprocess
import tempfile
from pathlib import Path

SHARED = runpy.run_path(
    str(Path(__file__).with_name("zookeeper-kill-then-power-loss.py"))
)
PAGE = 4096


def sized(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def write(value: bytes) -> bool:
    """Opens a session, which is the first sync, and sets the value of the root."""
    with socket.create_connection(SHARED["ADDRESS"], timeout=30) as connection:
        connection.sendall(sized(struct.pack(">iqiqi16s", 0, 0, 60_000, 0, 16, b"")))
        assert connection.recv(PAGE)
        set_data, any_version = struct.pack(">ii", 1, 5), struct.pack(">i", -1)
        connection.sendall(sized(set_data + sized(b"/") + sized(value) + any_version))
        with contextlib.suppress(ConnectionError):
            return bool(connection.recv(PAGE))
    return False


def crash(lost_pages: range) -> None:
    Path("zoo.cfg").write_text(SHARED["CONFIG"])
    with SHARED["server"]("-e", "inject=fdatasync:error=EIO:signal=KILL:when=2"):
        assert not write(b"x" * 3 * PAGE), "the server was not killed at the sync"
    with Path("data/version-2/log.1").open("r+b") as log:
        log.seek(lost_pages.start * PAGE)
        log.write(bytes(len(lost_pages) * PAGE))


def main(folder: str) -> None:
    os.chdir(tempfile.mkdtemp(dir=folder))
    crash(lost_pages=range(1, 4))
    with SHARED["server"]():
        print("without the end of the record, the server starts")
    os.chdir(tempfile.mkdtemp(dir=folder))
    crash(lost_pages=range(1, 2))
    ended = subprocess.run(
        SHARED["SERVER"], capture_output=True, text=True, timeout=120, check=False
    )
    print("without one page in its middle: exit code", ended.returncode)
    print(*(line for line in ended.stdout.splitlines() if "CRC" in line))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(temporary)
