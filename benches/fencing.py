"""CPU time of `rafture check` with the fencing model in Python, which counts too.

    python3 benches/fencing.py target/debug/rafture [OPERATIONS...]

Ten clients use 100 keys of a correct store, with unique values. One outcome in 100 is
unknown, and half of those operations take effect. Each size gets three fresh histories.
"""

import json
import random
import resource
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

MODEL = Path(__file__).resolve().parent.parent / "examples/models/fencing.py"
CLIENTS, KEYS, UNKNOWN_SHARE, SAMPLES = 10, 100, 0.01, 3
Event = dict[str, Any]


def carry_out(state: list[Any], f: str, value: Any) -> tuple[str, Any]:
    if f == "acquire":
        state[0] += 1
        return "ok", state[0]
    if f == "store" and value[0] < state[1]:
        return "fail", value
    if f == "store":
        state[1:] = value
    return "ok", state[2] if f == "load" else None


def client(number: int, states: list[list[Any]]) -> Iterator[Event | None]:
    """Other clients get their turn before and after each effect."""
    tokens: dict[int, int] = {}
    process, unique = number, number
    while True:
        key, unique = random.randrange(KEYS), unique + CLIENTS
        further = ["store"] * 3 + ["release"] if key in tokens else []
        f = random.choice(["acquire", "load", *further])
        token = tokens.get(key)
        value = {"acquire": number, "store": [token, unique], "release": token}.get(f)
        event = {"process": process, "f": f, "key": f"k{key}", "value": value}
        yield event | {"type": "invoke"}
        is_unknown = random.random() < UNKNOWN_SHARE
        if not is_unknown or random.random() < 0.5:
            outcome, result = carry_out(states[key], f, value)
        yield None
        if is_unknown:
            yield event | {"type": "info"}
            process += CLIENTS
            continue
        if f == "acquire":
            tokens[key] = result
        elif f == "release" or outcome == "fail":
            del tokens[key]
        yield event | {"type": outcome, "value": result}


def write(file: Path, operations: int) -> None:
    states: list[list[Any]] = [[0, 0, None] for _ in range(KEYS)]
    clients, time = [client(number, states) for number in range(CLIENTS)], 0
    with file.open("w") as lines:
        while operations:
            if event := next(random.choice(clients)):
                time, operations = time + 1000, operations - (event["type"] == "invoke")
                print(json.dumps(event | {"time": time}), file=lines)


def cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


with tempfile.TemporaryDirectory() as folder:
    history = Path(folder, "history.jsonl")
    for size in map(int, sys.argv[2:] or ["100000", "1000000"]):
        for _ in range(SAMPLES):
            write(history, size)
            before = cpu_s()
            command = [sys.argv[1], "check", str(history), "--model", str(MODEL)]
            flags = ["--time-limit", "10m", "--json"]
            ended = subprocess.run(command + flags, capture_output=True, check=False)
            verdict = json.loads(ended.stdout)["verdict"]
            print(f"{size} operations: {verdict}, {cpu_s() - before:.1f} s", flush=True)
