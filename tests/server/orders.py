"""A store with snapshots, and five classic mistakes in the order of its writes.

Each switch is the mistake. With the number 0, it is a correct twin that uses the same files.
No mistake shows without a crash in a short window.
"""

import contextlib
import json
import os
import threading
from pathlib import Path

from store import Store

ORDERS = ["journal-first", "in-place", "pointer-first", "half-record", "answer-first"]
# A snapshot comes after so many records.
RECORDS = 40


def save(name, text):
    with open(name, "w") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())


def replace(name, text):
    save(f"{name}.tmp", text)
    os.replace(f"{name}.tmp", name)
    folder = os.open(".", os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


def read(name, default):
    return Path(name).read_text() if os.path.exists(name) else default


class Snapshots(Store):
    """Its journal has the records since its snapshot. To apply them twice does no harm."""

    def __init__(self, order, is_wrong):
        self.order, self.is_wrong, self.count = order, is_wrong, 0
        self.lock = threading.RLock()
        self.values = self.load()
        rows = read("journal", "").splitlines(keepends=True)
        # A crash can leave a record without its end, or with a hole.
        if (order, is_wrong) != ("half-record", True):
            while rows and not self.is_whole(rows[-1]):
                rows.pop()
        self.values.update(json.loads(row) for row in rows)
        self.log = open("journal", "ab", buffering=0)  # noqa: SIM115
        self.log.truncate(sum(map(len, rows)))

    @staticmethod
    def is_whole(row):
        return row.endswith("\n") and "\0" not in row

    def load(self):
        if self.order == "pointer-first":
            name = read("current", None)
            return json.loads(Path(name).read_text()) if name else {}
        if self.order == "in-place" and not self.is_wrong:
            with contextlib.suppress(ValueError):
                return json.loads(read("snapshot", "{}"))
            return json.loads(read("spare", None))
        return json.loads(read("snapshot", "{}"))

    def snapshot(self):
        text = json.dumps(self.values)
        if self.order == "pointer-first":
            old = read("current", None)
            new = f"snapshot-{1 + int(old.split('-')[1]) if old else 1}"
            steps = [(replace, new, text), (replace, "current", new)]
            for step, *arguments in reversed(steps) if self.is_wrong else steps:
                step(*arguments)
            if old:
                os.remove(old)
        elif self.order == "in-place":
            if not self.is_wrong:
                replace("spare", text)
            save("snapshot", text)
        else:
            if (self.order, self.is_wrong) == ("journal-first", True):
                self.log.truncate(0)
            replace("snapshot", text)
        self.log.truncate(0)
        os.fsync(self.log.fileno())

    def sync(self):
        with self.lock:
            os.fsync(self.log.fileno())

    def append(self, key, new):
        record = (json.dumps([key, new]) + "\n").encode()
        cut = 4 if self.order == "half-record" else 0
        for part in filter(None, [record[:cut], record[cut:]]):
            self.log.write(part)
        self.values[key], self.count = new, self.count + 1
        if self.order != "answer-first":
            self.sync()
        elif self.is_wrong:
            threading.Timer(0.002, self.sync).start()
        else:
            syncing = threading.Timer(0.002, os.fsync, [self.log.fileno()])
            syncing.start()
            syncing.join()
        if self.count % RECORDS == 0:
            self.snapshot()
