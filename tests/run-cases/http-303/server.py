"""A correct one-node store. Every PUT is carried out; that of a round value is answered with 303 See Other, which points at the stored value."""

import sys

from store import listen

values = {}


def route(method, path, value):
    if method == "GET":
        return (200, values[path]) if path in values else (404, "")
    values[path] = value
    print("PUT", path, value, file=sys.stderr, flush=True)
    return 303 if int(value) % 10 == 0 else 200, ""


listen(":".join(sys.argv[1:]), route)
