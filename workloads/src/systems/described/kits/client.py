"""A client process for rafture. Change `Connection`; the rest is the protocol.

Each connection has its own thread. An exception leaves the outcome of a request
unknown, and ends the connection. Only `Refused` and `Failed` are definite errors.
A function returns only when the server has answered. It may be an `async def`.
"""

from __future__ import annotations

import asyncio
import inspect
import json
import os
import socket
import sys
import threading
import warnings
from concurrent.futures import Future
from queue import SimpleQueue
from typing import Any

# Seconds. Give it to each call of your driver, unless that uses Python's sockets.
TIMEOUT = 10.0


class Connection:
    """One client at one node. It must never send a write twice."""

    def connect(self, node: str, host: str, port: int) -> None:
        """Connects to a node, such as `n1`. It must change no data."""
        self.stream = socket.create_connection((host, port)).makefile("rwb")

    def read(self, key: str) -> int | None:
        """Returns `None` if the key has no value."""
        return None if self.call(f"GET {key}") == "$-1" else int(self.line())

    def write(self, key: str, value: int) -> None:
        self.call(f"SET {key} {value}")

    def cas(self, key: str, old: int, new: int) -> bool:
        """Writes `new` if the key has `old`. Returns whether it did."""
        return self.call(f"SET {key} {new} IFEQ {old}") == "+OK"

    def operation(self, name: str, key: str, value: Any) -> Any:
        """Optional: carries out an operation of `[workloads]`, and returns its result."""
        if name == "take":
            return int(self.call(f"INCRBY {key} {value}").lstrip(":"))
        return self.read(key)

    def request(self, kind: str, argument: str) -> dict[str, Any]:
        """Optional: answers a `message` of the description, such as `status`."""
        raise Failed(f"the client does not know `{kind}`")

    def close(self) -> None:
        self.stream.close()

    def call(self, command: str) -> str:
        self.stream.write(f"{command}\r\n".encode())
        self.stream.flush()
        reply = self.line()
        if reply.startswith(("-MOVED", "-NOLEADER")):
            raise Refused(reply)
        if reply.startswith("-"):
            raise OSError(reply)
        return reply

    def line(self) -> str:
        line = self.stream.readline().decode()
        if not line.endswith("\n"):
            raise EOFError("the node has closed the connection")
        return line.strip()


# ---- The kit. Nothing below needs a change. ----


class Refused(Exception):
    """The request certainly had no effect, and another node may carry it out."""


class Failed(Exception):
    """The request certainly had no effect."""


Message = dict[str, Any]
output_lock = threading.Lock()
# What the driver prints goes to the log, and not between the responses.
output = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
# The event loop of a connection's thread, and the `await` that its call has forgotten.
local = threading.local()


def reply(message: Message, fields: Message) -> None:
    asked = message["body"]
    body = {"type": asked["type"] + "_ok", **fields, "in_reply_to": asked["msg_id"]}
    line = json.dumps({"body": body}, default=str) + "\n"
    with output_lock:
        output.write(line)
        output.flush()


def note_forgotten(event: Any) -> None:
    """Python reports a coroutine that never ran at once, in the thread that drops it."""
    if isinstance(event.exc_value, RuntimeWarning):
        local.forgotten = str(event.exc_value)
    sys.__unraisablehook__(event)


async def awaited(result: Any, is_request: bool) -> Any:
    tasks, turns = asyncio.all_tasks(), list[None]()
    asyncio.get_running_loop().call_soon(turns.append, None)
    result = await result
    # The loop has not turned, so a new task cannot have sent anything.
    if is_request and not turns and asyncio.all_tasks() - tasks:
        local.forgotten = "a task was never awaited"
    return result


def settled(result: Any, is_request: bool = True) -> Any:
    """Waits for coroutines and futures, and raises an error that was returned."""
    while inspect.isawaitable(result) or isinstance(result, Future):
        if isinstance(result, Future):
            result = result.result(TIMEOUT)
            continue
        if not hasattr(local, "loop"):
            local.loop = asyncio.new_event_loop()
        waiting = asyncio.wait_for(awaited(result, is_request), TIMEOUT)
        result = local.loop.run_until_complete(waiting)
    if forgotten := vars(local).pop("forgotten", None):
        raise RuntimeError(forgotten)
    if isinstance(result, BaseException):
        raise result
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise TypeError(f"`{result.__name__}` has not run, because it has a `yield`")
    return result


def expect(fits: bool, kind: str, result: Any, expected: str) -> None:
    """Another result may be an error, or a request that the driver has not sent yet."""
    if not fits:
        raise TypeError(f"`{kind}` must return {expected}, not {result!r}")


def carry_out(connection: Any, node: str, body: Message) -> Message:
    kind, key = body["type"], f"k{body.get('key')}"
    if kind == "connect":
        host, port = body["address"].rsplit(":", 1)
        settled(connection.connect(node, host, int(port)), is_request=False)
    elif kind == "read":
        value = settled(connection.read(key))
        # A text can be damaged data, which a checker must see.
        is_value = isinstance(value, (int, float, str, bytes, list))
        fits = value is None or (is_value and not isinstance(value, bool))
        expect(fits, kind, value, "an integer or None")
        return {"value": value}
    elif kind == "write":
        done = settled(connection.write(key, body["value"]))
        fits = done is None or done is True or done in ("OK", "+OK", b"OK")
        expect(fits, kind, done, "None")
    elif kind == "cas":
        is_written = settled(connection.cas(key, body["from"], body["to"]))
        # A forgotten `return` must not pass for a definite failure.
        expect(is_written in (True, False), kind, is_written, "True or False")
        if not is_written:
            return {"type": "error", "code": 22, "text": "the key has another value"}
    elif kind == "operation":
        result = settled(connection.operation(body["f"], key, body["value"]))
        # An object of the driver may be an error, or a request that is not sent yet.
        return {"value": json.loads(json.dumps(result, allow_nan=False))}
    else:
        fields = settled(connection.request(kind, body.get("argument", "")))
        expect(isinstance(fields, dict), "request", fields, "a dict")
        return {name: settled(field) for name, field in fields.items()}
    return {}


def serve(connection: Any, inbox: SimpleQueue[Message]) -> None:
    is_open = False
    while (message := inbox.get())["body"]["type"] != "close":
        try:
            reply(message, carry_out(connection, message["dest"], message["body"]))
            is_open = True
        except BaseException as error:  # noqa: BLE001
            code = 14 if isinstance(error, Failed) else 13
            code = 11 if isinstance(error, Refused) else code
            text = f"{type(error).__name__}: {error}"
            reply(message, {"type": "error", "code": code, "text": text})
    if is_open:
        settled(connection.close(), is_request=False)
    if hasattr(local, "loop"):
        local.loop.close()


def main(connection_class: Any = None) -> None:
    socket.setdefaulttimeout(TIMEOUT)
    warnings.filterwarnings("error", "coroutine .* was never awaited")
    sys.unraisablehook = note_forgotten
    inboxes: dict[str, SimpleQueue[Message]] = {}
    for message in map(json.loads, sys.stdin):
        kind, name = message["body"]["type"], message["src"]
        if kind == "init":
            reply(message, {})
            continue
        if kind == "connect":
            inboxes[name] = SimpleQueue()
            arguments = ((connection_class or Connection)(), inboxes[name])
            threading.Thread(target=serve, args=arguments, daemon=True).start()
        (inboxes.pop(name) if kind == "close" else inboxes[name]).put(message)
    # The threads of a driver must not outlive the run.
    os._exit(0)


if __name__ == "__main__":
    main()
