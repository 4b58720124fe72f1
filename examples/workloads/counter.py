#!/usr/bin/env python3
"""The model of etcd-lock.toml: each store adds 1 to a counter. Otherwise an update is lost."""

import json
import sys
from typing import Any


def step(count: int, f: str, value: Any, result: Any, is_ok: bool) -> list[int]:
    if f in ("get", "load"):
        return [count] if result == count or not is_ok else []
    if f in ("store", "fenced-store"):
        return [count + 1] if value["count"] == count + 1 else []
    return [count]


for asked in map(json.loads, sys.stdin):
    reads = ["get", "load", "grant", "lock", "unlock"]
    answer: dict[str, Any] = {"state": 0, "partition": "key", "reads": reads}
    if asked["ask"] == "step":
        fields = [asked[name] for name in ("state", "f", "value", "result")]
        state, f, value, result = fields
        answer = {"states": step(state, f, value, result, asked["outcome"] == "ok")}
    print(json.dumps(answer), flush=True)
