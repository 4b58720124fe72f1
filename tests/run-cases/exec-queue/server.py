"""Correct queues in memory. One JSON request and one answer on each line."""

import collections
import json
import socketserver
import sys
import threading

queues, guard = collections.defaultdict(collections.deque), threading.Lock()


class Lines(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            ask = json.loads(line)
            reply = {"type": ask["type"] + "_ok", "in_reply_to": ask["msg_id"]}
            with guard:
                queue = queues[str(ask.get("key"))]
                if ask["type"] == "enqueue":
                    queue.append(ask["value"])
                if ask["type"] == "dequeue":
                    reply["value"] = queue.popleft() if queue else None
            self.wfile.write(json.dumps(reply).encode() + b"\n")


socketserver.ThreadingTCPServer((sys.argv[1], int(sys.argv[2])), Lines).serve_forever()
