"""A counter in memory."""

import collections
import sys
import threading

from store import listen

assert sys.argv[2] == "3"
sums, lock = collections.Counter(), threading.Lock()


def route(method, key, body):
    with lock:
        sums[key] += int(body) if method == "PUT" else 0
        return 200, str(sums[key])


listen(sys.argv[1], route)
