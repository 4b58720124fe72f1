"""Locks. Some tokens repeat."""

import random
import sys
import threading

from store import listen

guard = threading.Lock()
held, tokens = set(), {}


def route(method, path, body):
    if path == "/ready":
        return 200, ""
    _, f, key = path.split("/")
    with guard:
        if f == "acquire":
            if key in held:
                return 409, "held"
            held.add(key)
            tokens[key] = tokens.get(key, 0) + (random.random() < 0.7)
            return 200, str(tokens[key])
        held.discard(key)
        return 200, "1"


listen(sys.argv[1], route)
