"""A correct store over HTTP. The first member serves, and the others redirect to it."""

import json
import os
import threading
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer


class Server(ThreadingTCPServer):
    request_queue_size, allow_reuse_address, daemon_threads = 200, True, True

    def handle_error(self, *_):
        pass


class Web(BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        code, text = self.server.route(self.command, self.path, body)
        self.send_response(code)
        if code in (303, 307):
            host = text or self.headers["Host"]
            self.send_header("Location", f"http://{host}{self.path}")
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_PUT = do_POST = answer

    def log_message(self, *_):
        pass


class Store:
    """Registers in a journal. The body of a compare-and-set is `OLD NEW`."""

    def __init__(self, journal="journal"):
        self.lock, self.log = threading.RLock(), open(journal, "a+")  # noqa: SIM115
        self.log.seek(0)
        self.rows = [json.loads(row) for row in self.log if row.endswith("\n")]
        self.values = dict(self.rows)

    def route(self, method, key, body):
        with self.lock:
            if method == "GET":
                return (200, self.values[key]) if key in self.values else (404, "")
            *old, new = body.split()
            if old and old != [self.values.get(key)]:
                return 409, ""
            self.append(key, new)
        return 200, ""

    def append(self, key, new):
        print(json.dumps([key, new]), file=self.log, flush=True)
        os.fsync(self.log.fileno())
        self.values[key] = new


def listen(address, route, bind=None):
    """`route` gets the method, the path and the body. It returns a status and a body, which for a redirect is an address."""
    host, port = address.split(":")
    server = Server((bind or host, int(port)), Web)
    server.route = route
    server.serve_forever()


def serve(address, members, journal="journal", bind=None):
    head, store = members.split(",")[0], Store(journal)

    def route(method, path, body):
        if path == "/ready":
            return 200, ""
        return store.route(method, path, body) if address == head else (307, head)

    listen(address, route, bind)
