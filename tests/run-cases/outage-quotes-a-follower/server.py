"""n1 leads all groups, and the others refuse clients. After a restart, n1 no longer serves one group."""

import json
import os
import sys

from store import Store, listen

address, number = sys.argv[1], int(sys.argv[2])
restarted, store = os.path.exists("journal"), Store()


def route(method, path, body):
    if path == "/ready":
        return 200, ""
    if path == "/topology":
        role = "leader" if number == 1 else "follower"
        groups = [{"id": n + 1, "role": role} for n in range(3)]
        return 200, json.dumps({"groups": groups})
    if number != 1:
        return 421, ""
    key = path.split("/")[-1]
    if restarted and key[1:].isdigit() and int(key[1:]) % 3 == 1:
        return 503, "the partition has no services"
    return store.route(method, path, body)


listen(address, route)
