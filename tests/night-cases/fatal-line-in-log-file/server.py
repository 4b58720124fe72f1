"""The server logs only to a file."""

import logging
import sys
import threading

from store import serve

logging.basicConfig(filename="server.log", format="%(asctime)s %(message)s")
threading.Timer(0.6, logging.error, ["FATAL the state machine has stopped"]).start()
serve(sys.argv[1], sys.argv[2])
