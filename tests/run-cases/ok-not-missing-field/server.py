"""A correct store whose first node serves everything. It is locked until the second POST /unlock."""

import json
import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

address, head = sys.argv[1], sys.argv[2].split(",")[0]
host, port = address.split(":")
leads, born, guard = address == head, time.time(), threading.Lock()
restarted = os.path.exists("journal")
journal = open("journal", "a+")  # noqa: SIM115 - it stays open as long as the server runs
journal.seek(0)
data = dict(json.loads(row) for row in journal)
tries = []


def status():
    return {"role": "leader" if leads else "follower", "term": 1}


def route(method, path, body):
    if path == "/unlock":
        tries.append(1)
        print("unlock", len(tries), flush=True)
        return (
            (400, '{"errors": ["too early"]}')
            if len(tries) == 1
            else (200, '{"locked": false}')
        )
    if len(tries) < 2:
        return 503, "locked"
    if path == "/status":
        return 200, json.dumps(status())
    if not leads:
        return 421, "ask " + head
    with guard:
        if method == "GET":
            return (200, data[path]) if path in data else (404, "")
        journal.write(json.dumps([path, body]) + "\n")
        journal.flush()
        data[path] = body
    return 200, ""


class Web(BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def serve(self):
        code, text = route(
            self.command,
            self.path,
            self.rfile.read(int(self.headers.get("Content-Length", 0))).decode(),
        )
        self.send_response(code)
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_PUT = do_POST = serve

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 200

    def handle_error(self, *_):
        pass


Server((host, int(port)), Web).serve_forever()
