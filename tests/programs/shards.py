"""Groups with fixed leaders. A leader has the only copy of its keys, and the other nodes pass their requests on to it.

Usage: shards.py ADDRESS HOLDERS GROUPS HABIT. HOLDERS are the addresses of the nodes that have groups. The habits:
  none            it is correct, as long as nobody expects a group to serve without its leader
  pairs           each group has two members, and its leader refuses requests unless it reaches most of the leaders
  second-leader   after 3 s, all nodes lead group 57
  stops           after 3 s, group 57 refuses all requests, also after a restart
  vanishes        after 3 s, group 57 is gone, and a new group has appeared
"""

import json
import os
import sys
import threading
import time

from web import Data, ask, listen

address, holders, count, habit = (
    sys.argv[1],
    sys.argv[2].split(","),
    int(sys.argv[3]),
    sys.argv[4],
)
data, guard = Data(), threading.Lock()
if not os.path.exists("born"):
    open("born", "w").close()
born = os.path.getmtime("born")


def leader(group):
    return holders[group % len(holders)]


def status(is_late):
    groups = {}
    for group in range(count):
        if habit != "pairs" or address in holders[group::count]:
            groups[group] = {
                "term": 1,
                "leads": leader(group) == address,
                "isr": [leader(group)],
                "standbys": [],
            }
    if is_late and habit == "second-leader":
        groups[57]["leads"] = True
    if is_late and habit == "vanishes":
        groups[count] = groups.pop(57)
    return json.dumps({"groups": groups})


def has_most_leaders():
    return (
        2 * sum(ask(other, "GET", "/ready")[0] == 200 for other in holders[:count])
        > count
    )


def route(method, path, body):
    is_late = time.time() - born > 3
    if path == "/ready":
        return 200, ""
    if path == "/status":
        return 200, status(is_late)
    group = int("".join(filter(str.isdigit, path))) % count
    if group == 57 and is_late and habit in ("stops", "vanishes"):
        return 503, ""
    if leader(group) != address:
        return ask(leader(group), method, path, body)
    if habit == "pairs" and not has_most_leaders():
        return 503, ""
    with guard:
        return data.execute(method, path, body)


listen(address, route)
