"""The server of the tests: a correct store, whose misbehaviours are switches.

    server.py ADDRESS MEMBERS [--SWITCH[=NUMBER]]...

The file `switches` beside it can name more of them. Each switch is one layer around the
store of `store.py`, so they combine. `tests/suite/misbehaviour/switches.rs` has their
signatures. The gaps of a rare bug are bounded, so even a short run shows it.

`store.toml` describes equal nodes. `parts.toml` has gateways, groups and an own workload.
"""

import collections
import contextlib
import http.client
import json
import os
import random
import re
import signal
import socket
import sys
import threading
import time
import traceback
import zlib
from pathlib import Path

from orders import ORDERS, Snapshots
from store import Store, listen

# Nothing goes wrong before this request, so that the start of the cluster succeeds.
DUE = 30
# What a runtime logs when one of its threads dies. The process lives on.
LINES = {
    "rust": "thread 'raft' panicked at src/node.rs:7:1:\nunexpected message",
    "metrics": "thread 'metrics' panicked at src/metrics.rs:5:1:\nno such counter",
    "java": 'Exception in thread "a" java.lang.IllegalStateException: no term\n\tat kv.Node.run(Node.java:3)',
    "go": "http: panic serving 127.0.0.1:1: lease is nil\ngoroutine 7 [running]:\nmain.renew()\n\t/src/lease.go:9 +0x4",
    "race": "WARNING: DATA RACE\nRead at 0x1 by goroutine 7:\n  main.tick()\n      /src/node.go:8 +0x4",
    "sanitizer": "WARNING: ThreadSanitizer: lock-order-inversion (pid=7)\n    #0 vote /src/node.cc:5 (kv)",
    "assertion": "kv: log.c:12: append: Assertion `index > last' failed.",
    "fatal": "WARN snapshot checksum mismatch",
}
# These end a process. Each takes another node, from the last one on.
ENDS = ["exit", "signal"]
# The other switches that are no layer.
HABITS = ["python", "start", "start-panic", "cache", "cache-on", "cache-off"]
HABITS += ["harmless", "tells", "sharded", "tmpfile", "unfinished-line", "outage-lasts"]
HABITS += ["store", "gateway", "groups"]
# The layers around the data, and those around all requests. The last one is outermost.
DATA_LAYERS, NODE_LAYERS = {}, {}
REFUSED = 503, ""

switches = {}


def layer(table, default=None):
    """Registers a function from a node, a route and the switch's number to a route."""

    def register(function):
        table[function.__name__.replace("_", "-")] = function, default
        return function

    return register


def every(period):
    """Returns a function that is true at about each `period`-th call with the same argument."""
    # Equal gaps could fall in step with a client, and hit only writes that it replaces.
    half, gaps = int(period) // 2, random.Random(1)
    # The first gap is short, so that a night of short runs gets its share too.
    left = collections.defaultdict(lambda: int(period) - half)

    def is_turn(kind=None):
        left[kind] -= 1
        if left[kind] > 0:
            return False
        left[kind] = int(period) + gaps.randint(-half, half)
        return True

    return is_turn


def began():
    """Tells the test that clients or logs have the evidence of a bug."""
    if "tells" in switches:
        Path(__file__).with_name("began").touch()


def drops(node, inner, period, hits):
    is_turn = every(period)

    def route(method, key, body):
        is_new = key not in node.store.values
        is_write = method == "PUT" and " " not in body
        if is_write and node.is_due() and hits(is_new) and is_turn(is_new):
            return 200, ""
        return inner(method, key, body)

    return route


@layer(DATA_LAYERS, 3)
def lost_write(node, inner, period):
    return drops(node, inner, period, lambda is_new: True)


@layer(DATA_LAYERS, 50)
def rare_lost_write(node, inner, period):
    return lost_write(node, inner, period)


@layer(DATA_LAYERS, 3)
def lost_overwrite(node, inner, period):
    """The first write of each key is safe."""
    return drops(node, inner, period, lambda is_new: not is_new)


def lags(node, inner, seconds, period):
    is_turn, earlier = every(period), {}

    def route(method, key, body):
        with node.store.lock:
            answer, until = earlier.get(key, (None, 0))
            is_late = time.monotonic() < until
            if method == "GET" and is_late and is_turn():
                return answer
            if method == "PUT" and not is_late and node.is_due():
                before = node.store.route("GET", key, "")
                earlier[key] = before, time.monotonic() + seconds
            return inner(method, key, body)

    return route


@layer(DATA_LAYERS, 0.3)
def stale(node, inner, seconds):
    """Reads see a write only after this time."""
    return lags(node, inner, seconds, 1)


@layer(DATA_LAYERS, 25)
def rare_stale(node, inner, period):
    return lags(node, inner, 0.3, period)


@layer(DATA_LAYERS, 0.5)
def stale_after_restart(node, inner, seconds):
    """A restarted node first answers reads from the first half of its journal."""
    rows = node.store.rows
    old = dict(rows[: len(rows) // 2])

    def route(method, key, body):
        # On a busy machine, a client gets only one answer in that time. The bug must not get rarer there.
        is_new = node.age() < seconds or node.requests < 200 * seconds
        if method == "GET" and rows and is_new:
            return (200, old[key]) if key in old else (404, "")
        return inner(method, key, body)

    return route


@layer(DATA_LAYERS, 5)
def foreign(node, inner, period):
    """A read returns the value of another key."""
    is_turn = every(period)

    def route(method, key, body):
        with node.store.lock:
            others = (value for one, value in node.store.values.items() if one != key)
            # A value below 1000 is not in the history, so rafture would blame the description.
            value = next((value for value in others if len(value) > 3), None)
        if method == "GET" and value and node.is_due() and is_turn():
            return 200, value
        return inner(method, key, body)

    return route


@layer(DATA_LAYERS, 3)
def denied_write(node, inner, period):
    """A write takes effect, and its answer says that it did not."""
    is_turn = every(period)

    def route(method, key, body):
        answer = inner(method, key, body)
        return (409, "") if method == "PUT" and node.is_due() and is_turn() else answer

    return route


@layer(DATA_LAYERS, 3)
def lost_update(node, inner, pairs):
    """Two compare-and-sets replace the same value. The first one waits for the second."""
    waiting, found = {}, []

    def route(method, key, body):
        old, second = body.split()[:-1], threading.Event()
        with node.store.lock:
            if key in waiting:
                # Any other answer would teach the clients a newer value.
                if old != waiting[key][0]:
                    return 409, ""
                node.store.values[key] = old[0]
                found.append(waiting.pop(key)[1].set())
                return inner(method, key, body)
            answer = inner(method, key, body)
            seeks = node.is_due() and len(found) < pairs
            if seeks:
                node.wrong_since = node.requests
            if not (seeks and old and answer[0] == 200 and len(waiting) < 2):
                return answer
            waiting[key] = old, second
        second.wait(0.25)
        with node.store.lock:
            if not second.is_set():
                del waiting[key]
        return answer

    return route


@layer(DATA_LAYERS, 3)
def unwilling(node, inner, period):
    """Each key takes only one write in `period`. No violation, but a worse build."""
    is_turn = every(period)

    def route(method, key, body):
        # If keys or kinds shared their turns, one of them could miss all, which is an outage.
        is_write = method == "PUT" and " " not in body
        is_taken = not (is_write and node.is_due()) or is_turn(key)
        return inner(method, key, body) if is_taken else (409, "")

    return route


def stops(node, inner, second, hits, answer=lambda: REFUSED):
    """From this second of the load on, the requests that `hits` chooses get no service."""
    end = second + (switches.get("outage-lasts") or float("inf"))

    def route(method, key, body):
        if hits(method, key) and second < node.age() < end:
            return answer()
        return inner(method, key, body)

    return route


def never():
    threading.Event().wait()


@layer(DATA_LAYERS, 1)
def dead_key(node, inner, second):
    return stops(node, inner, second, lambda _, key: key.endswith("1"))


@layer(DATA_LAYERS, 1)
def hanging_key(node, inner, second):
    return stops(node, inner, second, lambda _, key: key.endswith("2"), never)


@layer(DATA_LAYERS, 1)
def refused_writes(node, inner, second):
    return stops(node, inner, second, lambda method, _: method == "PUT")


@layer(DATA_LAYERS, 1)
def refused_reads(node, inner, second):
    return stops(node, inner, second, lambda method, _: method == "GET")


@layer(DATA_LAYERS, 1)
def hang(node, inner, second):
    def answer():
        # Only an outage that is longer than `--serve-within` is a violation.
        time.sleep(5)
        began()
        never()

    node.wrong_since = float("inf")
    return stops(node, inner, second, lambda *_: True, answer)


def group_of(key):
    return int(re.search(r"\d+", key)[0]) % int(switches["groups"])


def in_last_group(_, key):
    """With six groups or more, none of the first five keys is there."""
    return group_of(key) == switches["groups"] - 1


@layer(DATA_LAYERS)
def lossy_group(node, inner, _):
    def route(method, key, body):
        with node.store.lock:
            answer = inner(method, key, body)
            if in_last_group(method, key):
                node.store.values.pop(key, None)
        return answer

    return route


def unlists(node, inner, is_gone):
    """While `is_gone()`, the last group is in no status, and refuses all requests."""

    def route(method, path, body):
        if path == "/groups" and is_gone():
            return 200, json.dumps(dict(list(node.groups().items())[:-1]))
        is_refused = path.startswith("/k") and in_last_group(method, path) and is_gone()
        return REFUSED if is_refused else inner(method, path, body)

    return route


@layer(NODE_LAYERS, 2)
def dead_group(node, inner, second):
    """The last group stops so long after the start."""
    return unlists(node, inner, lambda: node.uptime() > second)


@layer(NODE_LAYERS)
def missing_group(node, inner, _):
    return unlists(node, inner, lambda: True)


@layer(NODE_LAYERS, 1)
def late_group(node, inner, second):
    """No bug: the last group begins so long after the start."""
    return unlists(node, inner, lambda: node.uptime() < second)


@layer(NODE_LAYERS)
def two_leaders(node, inner, _):
    def route(method, path, body):
        if path == "/groups" and node.uptime() > 1.5:
            return 200, json.dumps(node.groups() | {1: {"term": 1, "leads": True}})
        return inner(method, path, body)

    return route


@layer(NODE_LAYERS, 0.3)
def stale_gateway(node, inner, seconds):
    """A gateway keeps the answer to a read for this time."""
    cache = {}

    def route(method, path, body):
        if "gateway" not in switches or method != "GET":
            return inner(method, path, body)
        if cache.get(path, (None, 0))[1] < time.monotonic():
            cache[path] = inner(method, path, body), time.monotonic() + seconds
        return cache[path][0]

    return route


def locks(store):
    """Adds the own workload to a store. A lock is its latest token, with `+` while it is held."""

    def route(method, key, body):
        if method != "POST":
            return store.route(method, key, body)
        with store.lock:
            state, (f, *given) = store.values.get(key, "0"), body.split()
            token = int(state.rstrip("+"))
            if f == "acquire" and not state.endswith("+"):
                token += 1
                store.route("PUT", key, f"{token}+")
            elif f != "latest" and [state] != [f"{one}+" for one in given]:
                return 409, ""
            elif f == "release":
                store.route("PUT", key, str(token))
        return 200, str(token)

    return route


def answers(inner, f, answer):
    """The own operation `f` gets `answer()` instead of its result, unless that is `None`."""

    def route(method, key, body):
        return body.startswith(f) and answer() or inner(method, key, body)

    return route


@layer(DATA_LAYERS, 3)
def repeated_token(node, inner, period):
    is_turn = every(period)

    def route(method, key, body):
        with node.store.lock:
            answer = inner(method, key, body)
            if body.startswith("release") and answer[0] == 200 and is_turn():
                node.store.values[key] = str(int(answer[1]) - 1)
        return answer

    return route


@layer(DATA_LAYERS)
def forgotten_token(node, inner, _):
    return answers(inner, "latest", lambda: (200, "0"))


@layer(DATA_LAYERS, 1)
def failed_release(node, inner, second):
    return answers(inner, "release", lambda: node.age() > second and (500, ""))


@layer(DATA_LAYERS, 3)
def failed_final(node, inner, count):
    """Only so many final reads get an answer."""
    turns = iter(range(int(count)))
    return answers(inner, "latest", lambda: next(turns, None) is None and (500, ""))


@layer(NODE_LAYERS)
def never_back(node, inner, _):
    """A restarted node stays locked."""
    return (lambda *_: (503, "locked")) if node.is_restarted else inner


@layer(NODE_LAYERS, 2)
def status_dies(node, inner, second):
    def route(method, path, body):
        if path == "/status" and node.uptime() > second:
            return 403, "token expired"
        return inner(method, path, body)

    return route


@layer(NODE_LAYERS)
def locked(node, inner, _):
    """The node is locked until the second `/unlock`."""
    tries = []

    def route(method, path, body):
        if path != "/unlock":
            return inner(method, path, body) if len(tries) > 1 else (503, "locked")
        tries.append(path)
        if len(tries) == 1:
            return 400, '{"errors": ["too early"]}'
        return 200, '{"locked": false}'

    return route


@layer(NODE_LAYERS, 3)
def slow_init(node, inner, seconds):
    """`/init` takes this long, and works only once."""
    once = threading.Lock()

    def route(method, path, body):
        if path != "/init":
            return inner(method, path, body)
        if not once.acquire(blocking=False):
            return 400, "initialised already"
        time.sleep(seconds)
        return 200, "token"

    return route


def throw(error):
    raise error


def in_thread(error):
    thread = threading.Thread(target=throw, args=[error])
    thread.start()
    thread.join()


def end(how):
    began()
    if how == "exit":
        print("nothing left to do", file=sys.stderr)
        os._exit(0)
    os.kill(os.getpid(), signal.SIGFPE)


class Node:
    """Decides which member serves a request, and when the bugs begin."""

    def __init__(self, address, members):
        self.address, self.members = address, members
        self.is_restarted = os.path.exists("journal")
        order = next((name for name in ORDERS if name in switches), None)
        self.store = Snapshots(order, switches[order] != 0) if order else Store()
        self.started, self.first_request = time.monotonic(), None
        self.requests, self.wrong_since = 0, DUE
        self.data = self.wrapped(locks(self.store), DATA_LAYERS)

    def wrapped(self, route, layers):
        for name, (function, default) in layers.items():
            if name in switches:
                route = function(self, route, switches[name] or default)
        return route

    def is_due(self):
        return self.requests >= DUE

    def age(self):
        return time.monotonic() - self.first_request

    def uptime(self):
        return time.monotonic() - self.started

    def owner(self, key):
        """With `sharded`, each key is on only one member."""
        if "sharded" not in switches:
            return self.members[0]
        place = group_of(key) if "groups" in switches else zlib.crc32(key.encode())
        return self.members[place % len(self.members)]

    def groups(self):
        ids = range(int(switches["groups"]))
        return {
            n: {"term": 1, "leads": self.owner(f"k{n}") == self.address} for n in ids
        }

    def forward(self, method, path, body):
        """A gateway has no data. Without an answer of the store, the outcome is unknown."""
        connection = http.client.HTTPConnection(self.owner(path), timeout=5)
        try:
            connection.request(method, path, body)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException):
            return 504, ""
        finally:
            connection.close()

    def route(self, method, path, body):
        if path == "/ready":
            return 200, ""
        if path == "/status":
            role = "leader" if self.address == self.members[0] else "follower"
            return 200, json.dumps({"role": role, "term": 1, "commit": 7})
        if path in [f"/{how}" for how in ENDS]:
            end(path[1:])
        if path == "/groups":
            return 200, json.dumps(self.groups())
        if "gateway" in switches:
            return self.forward(method, path, body)
        if self.owner(path) != self.address:
            return 307, self.owner(path)
        with self.store.lock:
            self.first_request = self.first_request or time.monotonic()
            self.requests += 1
            if self.requests == DUE:
                self.crash()
            if self.requests == self.wrong_since + 170:
                # By now, clients have recorded many wrong answers.
                began()
        return self.data(method, path, body)

    def crash(self):
        # These two are no bugs, if the description says so of the first one.
        if "harmless" in switches:
            in_thread(BrokenPipeError())
        try:
            throw(ConnectionResetError())
        except OSError:
            traceback.print_exc()
        # Other lines keep the reports apart, and away from the end of a process.
        for report in ["", *(LINES[name] for name in LINES if name in switches)]:
            print(report + "\nINFO serving" * 30, file=sys.stderr)
        if "python" in switches:
            in_thread(KeyError("no snapshot"))
        if "unfinished-line" in switches:
            os.write(2, b"assertion failed: index 7 < 9")
        if switches.keys() & {"python", *LINES}:
            began()
        # In a cluster, only members without data end. So these switches hide no other one.
        ends = [how for how in ENDS if how in switches]
        for how, member in zip(ends, reversed(self.members)):
            if member == self.address:
                end(how)
            host, port = member.split(":")
            with (
                contextlib.suppress(OSError),
                socket.create_connection((host, int(port)), timeout=1) as connection,
            ):
                connection.sendall(f"GET /{how} HTTP/1.1\r\n\r\n".encode())


def main(more=""):
    """A build with `more` switches is a program that calls this function."""
    file = Path(__file__).with_name("switches")
    words = [word[2:] for word in sys.argv[3:] if word.startswith("--")]
    words += more.split() + (file.read_text().split() if file.exists() else [])
    for name, _, number in (word.partition("=") for word in words):
        if name not in [*LINES, *ENDS, *HABITS, *ORDERS, *DATA_LAYERS, *NODE_LAYERS]:
            sys.exit(f"unknown switch `{name}`")
        switches[name] = float(number) if number else None
    if "start" in switches or switches.keys() >= {"cache", "cache-on"}:
        sys.exit("cannot open the cache")
    assert "start-panic" not in switches, "no first entry"
    if "tmpfile" in switches:
        os.open(".", os.O_TMPFILE | os.O_RDWR)
    node = Node(sys.argv[1], sys.argv[2].split(","))
    listen(node.address, node.wrapped(node.route, NODE_LAYERS))


if __name__ == "__main__":
    main()
