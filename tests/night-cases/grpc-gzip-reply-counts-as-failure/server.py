"""A correct store. It compresses its replies to writes."""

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
        data[key] = request[2]
        return 0, {1: next(count)}, {"grpc-encoding": "gzip"}


serve(sys.argv[1], handle)
