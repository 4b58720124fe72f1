"""Reads from a leader of a NATS stream that is cut off: `python3 THIS_FILE [--control] [nats-server]`.

Three servers run on loopback. Their routes go through relays, which can drop all data of one server.
The exit code is 1 if the read is stale. The control reads at a server of the majority.
"""

import asyncio
import base64
import contextlib
import json
import re
import sys
import tempfile
from pathlib import Path
from typing import Any
from urllib.request import urlopen

NAMES = ("n1", "n2", "n3")
HOST = "127.0.0.1"
cut_off: set[str] = set()


def ports_from(first: int) -> dict[str, int]:
    """One port for each server. They are below the ephemeral ports, which any connection may take."""
    return {name: first + place for place, name in enumerate(NAMES)}


CLIENTS, PEERS, MONITORS = map(ports_from, (14220, 14230, 14240))


async def relay_to(port: int) -> asyncio.Server:
    """A relay for routes. It learns both ends of a route from their greetings."""

    async def copy(
        source: asyncio.StreamReader, sink: asyncio.StreamWriter, ends: set[str]
    ) -> None:
        sender: list[str] = []
        with contextlib.closing(sink), contextlib.suppress(OSError):
            while data := await source.read(65536):
                if not sender:
                    # Only the first name is the sender. Gossip about the third server can follow at once.
                    text = data.decode(errors="replace")
                    sender = re.findall(r'name":"(n\d)"', text)[:1]
                    ends.update(sender)
                if not ends & cut_off:
                    sink.write(data)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        ends: set[str] = set()
        with contextlib.closing(writer), contextlib.suppress(OSError):
            back, forth = await asyncio.open_connection(HOST, port)
            await asyncio.gather(copy(reader, forth, ends), copy(back, writer, ends))

    return await asyncio.start_server(serve, HOST, 0)


async def request(port: int, subject: str, payload: str) -> Any:
    """Sends one request on a new connection, and returns the answer."""
    reader, writer = await asyncio.open_connection(HOST, port)
    with contextlib.closing(writer):
        inbox = f"inbox.{writer.get_extra_info('sockname')[1]}"
        lines = ['CONNECT {"verbose":false}', f"SUB {inbox} 1"]
        lines += [f"PUB {subject} {inbox} {len(payload)}", payload, ""]
        writer.write("\r\n".join(lines).encode())
        while not (await reader.readuntil(b"\r\n")).startswith(b"MSG"):
            pass
        return json.loads(await reader.readline())


async def ask(port: int, subject: str, payload: str = "") -> Any:
    """Repeats a request until it succeeds, for 100 tries at most."""
    for _ in range(100):
        with contextlib.suppress(OSError, asyncio.TimeoutError):
            answer = await asyncio.wait_for(request(port, subject, payload), 0.5)
            if "error" not in answer:
                return answer
        await asyncio.sleep(0.1)
    raise TimeoutError(f"no server carried out {subject}")


def metadata_leader() -> str:
    """The name is empty during an election."""
    with urlopen(f"http://{HOST}:{MONITORS['n1']}/jsz", timeout=30) as answer:
        return str(json.load(answer)["meta_cluster"].get("leader", ""))


async def leader_of_both() -> str:
    """Waits until the metadata leader also leads the stream, and both followers are current.

    Any other server would refuse reads as soon as it misses the metadata leader.
    """
    for _ in range(300):
        group = (await ask(CLIENTS["n1"], "$JS.API.STREAM.INFO.s"))["cluster"]
        leader = metadata_leader()
        if leader and all(one["current"] for one in group["replicas"]):
            if group.get("leader") == leader:
                return leader
            target = json.dumps({"placement": {"preferred": leader}})
            with contextlib.suppress(asyncio.TimeoutError):
                subject = "$JS.API.STREAM.LEADER.STEPDOWN.s"
                await asyncio.wait_for(request(CLIENTS["n1"], subject, target), 1)
        await asyncio.sleep(0.2)
    raise TimeoutError("no server leads both the metadata and the stream")


async def test() -> int:
    """Returns the exit code."""
    stream = {"name": "s", "subjects": ["key"], "num_replicas": 3}
    await ask(CLIENTS["n1"], "$JS.API.STREAM.CREATE.s", json.dumps(stream))
    await ask(CLIENTS["n1"], "key", "old")
    leader = await leader_of_both()
    other = next(name for name in NAMES if name != leader)
    cut_off.add(leader)
    print(f"the leader {leader} is cut off")
    print(f"{other} acknowledges `new`:", await ask(CLIENTS[other], "key", "new"))
    last = json.dumps({"last_by_subj": "key"})
    reader = other if "--control" in sys.argv else leader
    answer = await ask(CLIENTS[reader], "$JS.API.STREAM.MSG.GET.s", last)
    value = base64.b64decode(answer["message"]["data"]).decode()
    print(f"after that, {reader} says that the last message is `{value}`")
    return int(value != "new")


async def main(program: str, folder: Path) -> int:
    """Starts the cluster, tests it and stops it."""
    relays = {name: await relay_to(PEERS[name]) for name in NAMES}
    addresses = {
        name: f"{HOST}:{relays[name].sockets[0].getsockname()[1]}" for name in NAMES
    }
    servers = []
    try:
        for name in NAMES:
            cluster = {
                "name": "c",
                "listen": f"{HOST}:{PEERS[name]}",
                "advertise": addresses[name],
                "routes": [f"nats://{addresses[to]}" for to in NAMES if to != name],
            }
            settings = {
                "server_name": name,
                "listen": f"{HOST}:{CLIENTS[name]}",
                "http": f"{HOST}:{MONITORS[name]}",
                "log_file": str(folder / f"{name}.log"),
                "jetstream": {"store_dir": str(folder / name)},
                "cluster": cluster,
            }
            file = folder / f"{name}.conf"
            file.write_text(json.dumps(settings, indent=1))
            servers.append(await asyncio.create_subprocess_exec(program, "-c", file))
        return await test()
    finally:
        for server in servers:
            server.kill()
            await server.wait()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        chosen = next(
            (one for one in sys.argv[1:] if one != "--control"), "nats-server"
        )
        sys.exit(asyncio.run(main(chosen, Path(temporary))))
