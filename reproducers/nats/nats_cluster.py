"""Three NATS servers on loopback, with one stream. Their routes go through relays, which can hold data back."""

import asyncio
import base64
import contextlib
import json
import re
import sys
import tempfile
import uuid
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any
from urllib.request import urlopen

NAMES = ("n1", "n2", "n3")
HOST = "127.0.0.1"
CONTROL = "--control" in sys.argv
# Each pair of servers whose routes carry no data now.
stalled: list[set[str]] = []
# A test gets the metadata leader and the two other servers, and returns the exit code.
Test = Callable[[str, str, str], Awaitable[int]]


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
                while ends in stalled:
                    await asyncio.sleep(0.01)
                sink.write(data)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        ends: set[str] = set()
        with (
            contextlib.closing(writer),
            contextlib.suppress(OSError, asyncio.CancelledError),
        ):
            back, forth = await asyncio.open_connection(HOST, port)
            await asyncio.gather(copy(reader, forth, ends), copy(back, writer, ends))

    return await asyncio.start_server(serve, HOST, 0)


async def request(server: str, subject: str, payload: str, header: str = "") -> Any:
    """Sends one request on a new connection, and returns the answer."""
    reader, writer = await asyncio.open_connection(HOST, CLIENTS[server])
    with contextlib.closing(writer):
        inbox = f"inbox.{uuid.uuid4()}"
        lines = ['CONNECT {"verbose":false,"headers":true}', f"SUB {inbox} 1"]
        if header:
            head = f"NATS/1.0\r\n{header}\r\n\r\n"
            payload = head + payload
            lines.append(f"HPUB {subject} {inbox} {len(head)} {len(payload)}")
        else:
            lines.append(f"PUB {subject} {inbox} {len(payload)}")
        writer.write("\r\n".join([*lines, payload, ""]).encode())
        while not (await reader.readuntil(b"\r\n")).startswith(b"MSG"):
            pass
        return json.loads(await reader.readline())


async def ask(server: str, subject: str, payload: str = "") -> Any:
    """Repeats a request until it succeeds, for 100 tries at most."""
    for _ in range(100):
        with contextlib.suppress(OSError, asyncio.TimeoutError):
            answer = await asyncio.wait_for(request(server, subject, payload), 0.5)
            if "error" not in answer:
                return answer
        await asyncio.sleep(0.1)
    raise TimeoutError(f"no server carried out {subject}")


async def last_message(server: str) -> str:
    """Asks the leader of the stream for the subject `key`."""
    answer = await ask(server, "$JS.API.STREAM.MSG.GET.s", '{"last_by_subj":"key"}')
    return base64.b64decode(answer["message"]["data"]).decode()


def metadata_leader() -> str:
    """The leader of the Raft group that manages all streams."""
    with urlopen(f"http://{HOST}:{MONITORS['n1']}/jsz", timeout=30) as answer:
        return str(json.load(answer)["meta_cluster"]["leader"])


async def transfer_to(server: str, needs_all: bool = False) -> None:
    """Waits until this server leads the stream. With `needs_all`, both followers must be current."""
    for _ in range(300):
        group = (await ask(server, "$JS.API.STREAM.INFO.s"))["cluster"]
        if not needs_all or all(one["current"] for one in group["replicas"]):
            if group.get("leader") == server:
                return
            target = json.dumps({"placement": {"preferred": server}})
            with contextlib.suppress(asyncio.TimeoutError):
                subject = "$JS.API.STREAM.LEADER.STEPDOWN.s"
                await asyncio.wait_for(request(server, subject, target), 1)
        await asyncio.sleep(0.3)
    raise TimeoutError(f"{server} does not become the leader")


async def main(program: str, folder: Path, test: Test) -> int:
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
        stream = {"name": "s", "subjects": ["key", "ping"], "num_replicas": 3}
        await ask("n1", "$JS.API.STREAM.CREATE.s", json.dumps(stream))
        for name in NAMES:
            await ask(name, "ping")
        leader = metadata_leader()
        return await test(leader, *(name for name in NAMES if name != leader))
    finally:
        for server in servers:
            server.kill()
            await server.wait()


def run(test: Test) -> None:
    """Exits with the result of the test. An argument can name the program of the server."""
    program = next((one for one in sys.argv[1:] if one != "--control"), "nats-server")
    with tempfile.TemporaryDirectory() as folder:
        sys.exit(asyncio.run(main(program, Path(folder), test)))
