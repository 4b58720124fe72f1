"""The server logs in local time, and loses its data after 1.5 s."""

import logging
import sys
import time

from store import Store, listen

logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")
store, began = Store(), time.time()


def route(method, path, body):
    if path == "/ready":
        return 200, ""
    if method == "GET" and time.time() > began + 1.5:
        logging.getLogger("store").error("the cache is corrupt")
        return 404, ""
    return store.route(method, path, body)


listen(sys.argv[1], route)
