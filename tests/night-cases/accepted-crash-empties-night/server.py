"""The node gives up soon after its start."""

import os
import sys
import threading

from store import serve


def give_up():
    print("FATAL snapshot index is ahead of the log", file=sys.stderr, flush=True)
    os._exit(1)


threading.Timer(0.3, give_up).start()
serve(sys.argv[1], sys.argv[2])
