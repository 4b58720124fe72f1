"""It has lost money."""

import sys
import threading

from store import listen

guard = threading.Lock()
TOTAL = 99


def route(method, path, body):
    if path == "/ready":
        return 200, ""
    with guard:
        return 200, str(TOTAL)


listen(sys.argv[1], route)
