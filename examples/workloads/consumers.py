#!/usr/bin/env python3
"""The check of nats-consumers.toml: a consumer exists until somebody deletes it or its stream.

A server that is cut off may list old consumers. So only the final reads are judged.
"""

import json
import sys
from typing import Any

Operation = dict[str, Any]
history = [one for one in map(json.loads, sys.stdin) if one["outcome"] != "fail"]
done = [one for one in history if one["outcome"] == "ok"]
deletions = [one for one in history if one["f"].startswith("delete-")]


def may_be_deleted(created: Operation) -> bool:
    """A deletion with an unknown outcome has no end."""
    return any(
        one["key"] == created["key"]
        and one["value"] in (None, created["value"])
        and (one["completed_ns"] or sys.maxsize) > created["invoked_ns"]
        for one in deletions
    )


violations = []
last_reads = {one["key"]: one for one in done if one["final"]}
for created in (one for one in done if one["f"] == "create-consumer"):
    read = last_reads.get(created["key"])
    if read and created["value"] not in read["result"] and not may_be_deleted(created):
        text = f"{created['key']} lacks the consumer {created['value']} in the end"
        shown = [created["index"], read["index"]]
        violations.append({"name": "lost consumer", "text": text, "operations": shown})
print(json.dumps({"violations": violations}))
