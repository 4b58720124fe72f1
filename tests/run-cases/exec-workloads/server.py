"""A store in memory for many workloads. One JSON request and one answer on each line."""

import json
import os
import socketserver
import sys
import threading
import time
from collections import defaultdict
from typing import Any

Body = dict[str, Any]

QUIRK = os.environ.get("QUIRK")
REFUSED = {"type": "error", "code": 22}
values: dict[Any, Any] = {}
lists: dict[Any, list[int]] = defaultdict(list)
# The holder of each lock, its time to live, and its end.
locks: dict[int, tuple[int, float, float]] = {}
answers: dict[tuple[int, int], Body] = {}
guard = threading.Lock()


def step(f: str, key: int, value: int) -> list[Any]:
    if f != "r":
        values[key] = value if f == "w" else [*values.get(key, []), value]
    return [f, key, values.get(key) if f == "r" else value]


def enqueue(queue: list[int], element: int) -> None:
    if QUIRK == "redeliver":
        # Twice and late: for the last elements after the drain has begun.
        threading.Timer(2, lambda: queue.extend([element, element])).start()
    elif QUIRK != "lose" or element // 1000 != 3:
        queue.append(element)


def lock(ask: Body) -> Body:
    key, now = ask["key"], time.monotonic()
    holder, ttl, end = locks.get(key, (None, 0, 0))
    holds = holder == ask["client"] and now < end
    if ask["type"] == "acquire" and now >= end:
        ttl = ask.get("ttl", float("inf")) / 1000
        locks[key] = (ask["client"], ttl, now + ttl)
        return {"fence": time.monotonic_ns() // 1000}
    if ask["type"] == "keep-alive":
        if holds:
            locks[key] = (holder, ttl, now + ttl)
        return {"alive": holds}
    if ask["type"] == "release" and holds:
        del locks[key]
        return {}
    return REFUSED


def answer(ask: Body) -> Body:
    key = ask.get("key")
    match ask:
        case {"type": "read", "accounts": accounts}:
            return {"value": {account: values.get(account) for account in accounts}}
        case {"type": "read"}:
            return {"value": values.get(key)}
        case {"type": "write", "value": value}:
            values[key] = value
            lists[key].append(value)
        case {"type": "add", "element": element}:
            step("append", key, element)
        case {"type": "add", "delta": delta}:
            values[key] = values.get(key, 0) + delta
        case {"type": "transfer", "from": payer, "to": payee, "amount": amount}:
            values[payer] = values.get(payer, 0) - amount
            values[payee] = values.get(payee, 0) + amount
        case {"type": "txn", "txn": steps}:
            return {"txn": [step(*one) for one in steps]}
        case {"type": "txn-once", "session": session, "serial": serial}:
            if (session, serial) not in answers or QUIRK == "repeat":
                answers[session, serial] = answer(ask | {"type": "txn"})
            return answers[session, serial]
        case {"type": "enqueue", "value": value}:
            enqueue(lists[key], value)
        case {"type": "dequeue"}:
            return {"value": lists[key].pop(0) if lists[key] else None}
        case {"type": "send", "msg": message}:
            lists[key].append(message)
            return {"offset": len(lists[key]) - 1}
        case {"type": "poll", "offsets": offsets}:
            return {
                "msgs": {
                    log: [*enumerate(lists[log])][at:] for log, at in offsets.items()
                }
            }
        case {"type": "watch", "after": after}:
            return {"revision": len(lists[key]), "log": lists[key][after:]}
        case {"type": "acquire" | "keep-alive" | "release"}:
            return lock(ask)
    return {}


class Lines(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for ask in map(json.loads, self.rfile):
            with guard:
                reply = {
                    "type": ask["type"] + "_ok",
                    "in_reply_to": ask["msg_id"],
                } | answer(ask)
            self.wfile.write(json.dumps(reply).encode() + b"\n")


socketserver.TCPServer.request_queue_size = 64
socketserver.ThreadingTCPServer((sys.argv[1], int(sys.argv[2])), Lines).serve_forever()
