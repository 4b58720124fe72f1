"""It refuses most transfers."""

import random
import sys
import threading

from store import listen

guard = threading.Lock()
TOTAL = 100


def route(method, path, body):
    if path == "/ready":
        return 200, ""
    _, f, _ = path.split("/")
    with guard:
        if f == "transfer" and random.random() < 0.8:
            return 429, "too many requests"
        return 200, str(TOTAL)


listen(sys.argv[1], route)
