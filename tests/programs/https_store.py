"""A one-node store over HTTPS. A client needs a certificate, and a token that changes at each start."""

import json
import secrets
import ssl
import sys
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer

HOST, PORT, CA, KEY = sys.argv[1:]
TOKEN = secrets.token_hex()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        file = Path(Path(self.path).name)
        if self.path == "/login":
            name = self.connection.getpeercert()["subject"][0][0][1]
            self.reply(200, json.dumps({name: TOKEN}))
        elif self.headers["Token"] != TOKEN:
            self.reply(401)
        elif file.is_file():
            self.reply(200, file.read_text())
        else:
            self.reply(404)

    def do_PUT(self) -> None:
        value = int(self.rfile.read(int(self.headers["Content-Length"])))
        if self.headers["Token"] != TOKEN:
            self.reply(401)
            return
        new = Path(secrets.token_hex())
        new.write_text(str(value))
        new.rename(Path(self.path).name)
        self.reply(204)

    def reply(self, code: int, body: str = "") -> None:
        """The response has no length, and no `close_notify` follows it. It is one write, which a kill cannot cut."""
        self.wfile.write(f"HTTP/1.0 {code} -\r\n\r\n{body}".encode())


context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=CA)
context.verify_mode = ssl.CERT_REQUIRED
context.load_cert_chain(KEY)
ThreadingTCPServer.allow_reuse_address = True
ThreadingTCPServer.request_queue_size = 128
server = ThreadingTCPServer((HOST, int(PORT)), Handler)
server.socket = context.wrap_socket(
    server.socket, server_side=True, do_handshake_on_connect=False
)
server.serve_forever()
