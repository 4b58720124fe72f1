"""Has two bugs that have nothing to do with each other. Both begin after one second."""

import sys
import time

from store import listen

started = time.monotonic()


def route(method, path, body):
    if time.monotonic() - started < 1:
        return 200, "2"
    return 200, "987654" if path.startswith("/count") else "3"


listen(sys.argv[1], route)
