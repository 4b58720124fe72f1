"""A bug for any server: it ends as soon as the wall clock has moved by more than 2 s against the monotonic clock."""

import os
import sys
import threading
import time


def end_at_a_jump():
    def watch(offset):
        while abs(time.time() - time.monotonic() - offset) < 2:
            time.sleep(0.02)
        print("the wall clock jumped", file=sys.stderr, flush=True)
        os._exit(1)

    offset = time.time() - time.monotonic()
    threading.Thread(target=watch, args=[offset], daemon=True).start()
