"""The protocol between `rafture sim --adaptor` and an adaptor in Python. The manual describes it in docs/adaptor-protocol.md."""

import json
import os
import sys
import traceback
from collections.abc import Callable
from typing import Any, Protocol

Json = dict[str, Any]


class Step:
    """One step of one node: when it happens, and what the node does."""

    def __init__(self, request: Json) -> None:
        self.node: int = request["node"]
        self.now: int = request["now"]
        self.random: int = request["random"]
        self.outputs: list[Json] = []
        #: Set it to ask for a tick when the clock of the node shows this time.
        self.deadline: int | None = None

    def send(self, to: int, message: Any, kind: str = "message", **more: Any) -> None:
        """Sends any JSON value. `more` may have `term`, `text` and `receipt`."""
        self.outputs.append(
            {"type": "send", "to": to, "message": message, "kind": kind, **more}
        )

    def write(self, data: Any, sync: bool = False, replace: bool = False) -> None:
        """Writes any JSON value to the disk. Without `sync`, an input `written` follows."""
        self.outputs.append(
            {"type": "write", "data": data, "sync": sync, "replace": replace}
        )

    def apply(self, command: int) -> None:
        """The state machine has appended this command to its list."""
        self.outputs.append({"type": "apply", "command": command})

    def restore(self, commands: list[int]) -> None:
        """The state machine has taken this list from a snapshot."""
        self.outputs.append({"type": "restore", "commands": list(commands)})

    def ok(self, request: int, length: int) -> None:
        """A request is done, and the list had this length then."""
        self.outputs.append({"type": "ok", "request": request, "length": length})

    def fail(self, request: int) -> None:
        """A request certainly has no effect."""
        self.outputs.append({"type": "fail", "request": request})

    def unknown(self, request: int) -> None:
        """A request may still take effect."""
        self.outputs.append({"type": "unknown", "request": request})


class Node(Protocol):
    """A running node. If it has a method `crash()`, that is called before it is dropped."""

    def step(self, request: Json, step: Step) -> None:
        """Handles one input."""

    def status(self) -> Json:
        """Its status, as a new dictionary that shares no list with the node."""


def serve(
    description: Json,
    start: Callable[[Json, Step], Node],
    reset: Callable[[], None] | None = None,
) -> None:
    """Answers requests until the input ends. `start` makes a node, and `reset` is called before each run."""
    write, flush = sys.stdout.write, sys.stdout.flush
    # So `print` can be used for debugging.
    sys.stdout = sys.stderr
    encode, decode = (
        json.JSONEncoder(separators=(",", ":"), check_circular=False).encode,
        json.JSONDecoder().raw_decode,
    )
    nodes: dict[int, Node] = {}
    statuses: dict[int, Json] = {}

    def crash(number: int) -> None:
        statuses.pop(number, None)
        getattr(nodes.pop(number), "crash", lambda: None)()

    def answer(request: Json) -> Json:
        kind = request["type"]
        if kind == "describe":
            return {"protocol": 1, **description}
        if kind == "reset":
            for number in list(nodes):
                crash(number)
            if reset:
                reset()
            return {}
        if kind == "crash":
            crash(request["node"])
            return {}
        step = Step(request)
        if kind == "start":
            nodes[step.node] = start(request, step)
        else:
            nodes[step.node].step(request, step)
        reply: Json = {"outputs": step.outputs, "deadline": step.deadline}
        status = nodes[step.node].status()
        if status != statuses.get(step.node):
            reply["status"] = statuses[step.node] = status
        return reply

    for line in sys.stdin:
        try:
            reply = encode(answer(decode(line)[0]))
        except Exception as error:  # noqa: BLE001 - each exception is a finding
            place = traceback.extract_tb(error.__traceback__)[-1]
            text = f"{os.path.basename(place.filename)}:{place.lineno}: {type(error).__name__} in {place.name}: {error}"
            reply = encode({"error": text})
        write(reply + "\n")
        flush()
