#!/usr/bin/env python3
"""The check of kafka-transactions.toml. A read returns the numbers in each of two partitions."""

import json
import sys
from typing import Any

history = [json.loads(line) for line in sys.stdin]
violations: list[dict[str, Any]] = []
for read in (one for one in history if one["final"] and one["outcome"] == "ok"):
    first, second = map(set, read["result"])
    for sent in (one for one in history if one["key"] == read["key"] and one["value"]):
        seen = (sent["value"] in first) + (sent["value"] in second)
        if seen and (sent["f"] == "abort" or sent["outcome"] == "fail"):
            name = "aborted read"
        elif seen == 1:
            name = "torn transaction"
        elif seen == 0 and (sent["f"], sent["outcome"]) == ("commit", "ok"):
            name = "lost transaction"
        else:
            continue
        text = f"after `{sent['f']} {sent['value']}`, {seen} of its 2 records are read"
        shown = [sent["index"], read["index"]]
        violations.append({"name": name, "text": text, "operations": shown})
print(json.dumps({"violations": violations}))
