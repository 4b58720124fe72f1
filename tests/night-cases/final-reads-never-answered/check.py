"""The final read of a key must have all that was added before it."""

import json
import sys

done = [one for one in map(json.loads, sys.stdin) if one["outcome"] == "ok"]
violations = []
for last in (one for one in done if one["final"]):
    added = {
        one["value"] for one in done if one["f"] == "add" and one["key"] == last["key"]
    }
    if lost := added - set(last["result"]):
        violations.append(
            {"name": "lost element", "text": f"{len(lost)} on {last['key']}"}
        )
print(json.dumps({"violations": violations}))
