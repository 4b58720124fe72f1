"""A store whose first node serves everything. The last argument is a habit that a test needs."""

import json
import os
import sys
import threading
import time

from store import listen

address, first, habit = sys.argv[1], sys.argv[2].split(",")[0], sys.argv[3]
lock = threading.Lock()
is_restarted = os.path.exists("journal")
journal = open("journal", "a+")  # noqa: SIM115
journal.seek(0)
data = dict(json.loads(line) for line in journal)
adds = []
ready_at = time.monotonic() + 0.7
print(ready_at, flush=True)


def administer(command):
    if command == "add":
        adds.append(time.monotonic())
        # Longer than one attempt to join.
        is_patient = habit == "adds-late" and adds[-1] - adds[0] > 13
        return (200, "added") if is_patient else (500, "unhealthy cluster")
    return 200, "done"


def answer(method, path, body):
    if is_restarted and habit == "locks":
        return 503, "locked"
    if path == "/status":
        role = "leader" if address == first else "follower"
        return 200, json.dumps({"role": role, "term": 1, "commit": 7})
    if path.startswith("/admin/"):
        return administer(path.split("/")[2])
    if address != first:
        return 421, f"ask {first}"
    is_early = time.monotonic() < ready_at
    if is_restarted and habit == "recovers" and method == "PUT" and is_early:
        # Like a proposal that is lost: only a fresh request can see the recovery.
        threading.Event().wait()
    with lock:
        if method == "GET":
            return (200, data[path]) if path in data else (404, "")
        journal.write(json.dumps([path, body]) + "\n")
        journal.flush()
        data[path] = body
    return 200, ""


listen(address, answer)
