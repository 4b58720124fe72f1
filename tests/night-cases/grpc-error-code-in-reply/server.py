"""A correct store. It declines every eighth write, and says so."""

import itertools
import sys
import threading

from wire import serve

data, guard, count = {}, threading.Lock(), itertools.count(1)


def handle(request):
    key = request[1]
    with guard:
        if 2 not in request:
            return 0, {1: 1, 2: data[key]} if key in data else {}, {}
        if next(count) % 8 == 0:
            return 0, {1: 12, 2: "proposal dropped"}, {}
        data[key] = request[2]
    return 0, {}, {}


serve(sys.argv[1], handle)
