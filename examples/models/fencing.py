#!/usr/bin/env python3
"""A model of a store with fencing tokens.

`acquire` returns a token that is higher than all earlier ones. `store [token, value]` is
accepted unless a higher token has stored something. `load` returns the value.
"""

import json
import sys
from typing import Any


def step(state: list[Any], f: str, value: Any, result: Any) -> list[list[Any]]:
    issued, highest, stored = state
    if f == "acquire":
        # Nobody has learned the token of an operation with an unknown outcome.
        if result is None:
            return [state]
        return [[result, highest, stored]] if result > issued else []
    if f == "store":
        token, new = value
        return [[issued, token, new]] if token >= highest else []
    if f == "load":
        return [state] if result == stored else []
    return [state]


for asked in map(json.loads, sys.stdin):
    answer: dict[str, Any]
    if asked["ask"] == "init":
        reads = ["load", "release"]
        answer = {"state": [0, 0, None], "partition": "key", "reads": reads}
    else:
        states = step(asked["state"], asked["f"], asked["value"], asked["result"])
        answer = {"states": states}
    print(json.dumps(answer), flush=True)
