"""A correct one-node store. As in Consul, a compare-and-set answers 200 with the body `true` or `false`."""

import json
import sys
import threading

from store import listen

values, lock = {}, threading.Lock()


def route(method, path, body):
    if method == "GET":
        return 200 if path in values else 404, json.dumps(values.get(path))
    asked = json.loads(body)
    with lock:
        fits = "old" not in asked or values.get(path) == asked["old"]
        if fits:
            values[path] = asked["new"]
    return 200, json.dumps(fits)


listen(":".join(sys.argv[1:]), route)
