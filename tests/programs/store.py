"""A one-node store for the tests of faults. It speaks RESP. Words after its host and port choose how it behaves."""

import asyncio
import ctypes
import itertools
import os
import sys
import time

from clock import end_at_a_jump

HABITS = sys.argv[3:]
values: dict[str, str] = {}
writes = itertools.count(1)


def load() -> None:
    is_restart = os.path.exists("values")
    if is_restart and "slow-restart" in HABITS:
        time.sleep(4)
    if is_restart and "no-restart" in HABITS:
        raise KeyError("the entry after the snapshot")
    with open("values", "a+") as file:
        file.seek(0)
        values.update(line.split() for line in file)


def sync(file: int) -> None:
    if "syncfs" in HABITS:
        assert ctypes.CDLL(None).syncfs(file) == 0
    else:
        os.fsync(file)


def save() -> None:
    """Replaces the file. With `no-data-sync`, it relies on ext4 to write the data before the rename."""
    with open("new", "w") as file:
        file.writelines(f"{key} {value}\n" for key, value in values.items())
        file.flush()
        if "no-data-sync" not in HABITS:
            sync(file.fileno())
    os.rename("new", "values")
    folder = os.open(".", os.O_RDONLY)
    sync(folder)
    os.close(folder)


async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while head := await reader.readline():
        words = []
        for _ in range(int(head[1:])):
            await reader.readline()
            words.append((await reader.readline()).strip().decode())
        reply = "+OK"
        if words[0] == "SET":
            values[words[1]] = words[2]
            save()
            if "timeout" in HABITS:
                print(*words, file=sys.stderr, flush=True)
                if next(writes) % 5 == 0:
                    reply = "-TIMEOUT no reply from the replicas yet"
                    await asyncio.sleep(0.1)
        elif words[0] == "GET":
            value = values.get(words[1])
            reply = "$-1" if value is None else f"${len(value)}\r\n{value}"
        elif words[0] == "PING":
            reply = "+PONG"
        writer.write(reply.encode() + b"\r\n")


async def main() -> None:
    server = await asyncio.start_server(serve, sys.argv[1], int(sys.argv[2]))
    await server.serve_forever()


if "clock" in HABITS:
    end_at_a_jump()
load()
asyncio.run(main())
