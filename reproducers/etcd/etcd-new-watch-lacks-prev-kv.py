#!/usr/bin/env python3
"""A watch of etcd that asks for `prev_kv` can get its first events without it.

The exit code is 1 if that happens. With `--control`, each client looks only at a write
that it sends after etcd has confirmed its watch. The script needs `etcd` in PATH.
"""

import base64
import json
import socket
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPResponse
from typing import Any

CONTROL = "--control" in sys.argv
DEADLINE = time.monotonic() + (20 if CONTROL else 600)
KEY = {"key": base64.b64encode(b"k").decode()}
right: list[Any] = []
wrong: list[Any] = []


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


PORT = free_port()


def connect() -> "closing[HTTPConnection]":
    return closing(HTTPConnection("127.0.0.1", PORT, timeout=30))


def post(connection: HTTPConnection, path: str, request: object) -> HTTPResponse:
    connection.request("POST", f"/v3/{path}", json.dumps(request).encode())
    return connection.getresponse()


def put(connection: HTTPConnection) -> int:
    return int(json.load(post(connection, "kv/put", KEY))["header"]["revision"])


def goes_on() -> bool:
    return not wrong and time.monotonic() < DEADLINE


def write() -> None:
    with connect() as connection:
        while goes_on():
            put(connection)


def watch() -> None:
    request = {"create_request": KEY | {"prev_kv": True}}
    with connect() as writer:
        while goes_on():
            with connect() as watcher, post(watcher, "watch", request) as lines:
                results = (json.loads(line)["result"] for line in lines)
                assert next(results)["created"]
                own = put(writer)
                events = (one for result in results for one in result["events"])
                event = next(events)
                while CONTROL and int(event["kv"]["mod_revision"]) < own:
                    event = next(events)
                (right if "prev_kv" in event else wrong).append(event)


def main() -> None:
    client, peer = f"http://127.0.0.1:{PORT}", f"http://127.0.0.1:{free_port()}"
    command = ["etcd", "--unsafe-no-fsync", "--listen-peer-urls", peer]
    command += ["--listen-client-urls", client, "--advertise-client-urls", client]
    with (
        tempfile.TemporaryDirectory() as folder,
        subprocess.Popen(command, cwd=folder, stderr=subprocess.DEVNULL) as server,
    ):
        try:
            # The key exists before the first watch, and nothing is compacted.
            while goes_on() and server.poll() is None:
                with suppress(ConnectionError, KeyError), connect() as connection:
                    put(connection)
                    break
                time.sleep(0.1)
            pool = ThreadPoolExecutor(16)
            for task in [pool.submit(one) for one in [write, watch] * 8]:
                task.result()
        finally:
            server.kill()
    print(f"{len(right)} watches got prev_kv")
    if wrong:
        sys.exit(f"this event has no prev_kv: {wrong[0]}")
    assert right, "no watch got an event"


if __name__ == "__main__":
    main()
