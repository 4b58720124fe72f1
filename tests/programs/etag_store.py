"""A store in memory with a compare-and-set by ETags. A read returns `{KEY: VALUE}`."""

import json
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

values = {}


class Store(BaseHTTPRequestHandler):
    def answer(self, code, body=""):
        self.send_response(code)
        self.send_header("ETag", self.tag())
        self.end_headers()
        self.wfile.write(body.encode())

    def tag(self):
        return f'"v{values.get(self.path)}"'

    def do_GET(self):
        self.answer(200, json.dumps({self.path[1:]: values.get(self.path)}))

    def do_PUT(self):
        value = int(self.rfile.read(int(self.headers["Content-Length"])))
        if self.headers.get("If-Match", self.tag()) != self.tag():
            return self.answer(412)
        values[self.path] = value
        return self.answer(204)


HTTPServer((sys.argv[1], int(sys.argv[2])), Store).serve_forever()
