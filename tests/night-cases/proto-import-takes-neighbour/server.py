"""A correct store."""

import sys
import threading

from wire import serve

data, guard = {}, threading.Lock()


def handle(request):
    key = request[1]
    with guard:
        if 2 not in request:
            return 0, {1: 1, 2: data[key]} if key in data else {}, {}
        data[key] = request[2]
    return 0, {}, {}


serve(sys.argv[1], handle)
