"""A store on one node, with two bugs. The file `third-bug` beside it adds another.

With the file `stall` beside it, the next server stalls once, after a few writes.
"""

import itertools
import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

address, index = sys.argv[1:]
has_third_bug = Path(__file__).with_name("third-bug").exists()
log = os.open("changes.log", os.O_CREAT | os.O_APPEND | os.O_WRONLY)
lines = [line.split() for line in Path("changes.log").read_text().split("\n")[:-1]]
values = dict(line for line in lines if len(line) == 2 and "\0" not in "".join(line))
stall = Path(__file__).with_name("stall")
first_values = {}
reads = itertools.count()
lock = threading.Lock()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self, status, body=""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def do_GET(self):
        with lock:
            if os.fstat(log).st_size > 200 and stall.exists():
                stall.unlink()
                time.sleep(3)
        # The third bug: every third read is stale. The newer value is still there.
        old = first_values.get(self.path) if next(reads) % 3 == 0 else None
        value = old or values.get(self.path)
        self.answer(200 if value else 404, value or "")

    def do_PUT(self):
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        with lock:
            # The first bug: no sync.
            os.write(log, f"{self.path} {value}\n".encode())
            values[self.path] = value
            if index == "small" and len(values) > 2:
                print(f"the index is full at value {value}", file=sys.stderr)
                os._exit(1)
            if has_third_bug:
                first_values.setdefault(self.path, value)
        self.answer(200)

    def log_message(self, *_):
        pass


host, port = address.split(":")
server = ThreadingHTTPServer((host, int(port)), Handler)
server.handle_error = lambda *_: None
server.serve_forever()
