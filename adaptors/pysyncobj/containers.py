"""The library's `batteries`, as further state beside the list. All nodes must have the same contents at the same index.

`ReplLockManager` is left out, because it has its own thread and reads the real clock.
"""

import zlib
from random import Random

from pysyncobj import batteries


class Containers:
    """One of each kind. `use` is a value of the setting `batteries`."""

    def __init__(self, use: str) -> None:
        self.use = use
        self.counter, self.list = batteries.ReplCounter(), batteries.ReplList()
        self.dict, self.set = batteries.ReplDict(), batteries.ReplSet()
        self.queue, self.heap = batteries.ReplQueue(2), batteries.ReplPriorityQueue(2)
        self.all = [self.counter, self.list, self.dict, self.set, self.queue, self.heap]

    def change(self, seed: int) -> None:
        """Changes one container, without a callback."""
        random = Random(seed)
        key, value = random.randrange(4), random.randrange(100)
        if self.use == "set-pop":
            self.set.update([key, value, value + 100])
            self.set.pop()
            return
        if self.use == "raising":
            self.list.remove(value)
            return
        method, *arguments = random.choice(
            [
                (self.counter.set, value),
                (self.counter.add, value),
                (self.counter.sub, value),
                (self.counter.inc,),
                (self.list.reset, [value]),
                (self.list.append, value),
                (self.list.extend, [key, value]),
                (self.list.insert, key, value),
                (self.list.sort, key < 2),
                (self.dict.reset, {key: value}),
                (self.dict.set, key, value),
                (self.dict.setdefault, key, value),
                (self.dict.update, {key: value}),
                (self.dict.pop, key),
                (self.dict.clear,),
                (self.set.reset, {key}),
                (self.set.add, key),
                (self.set.discard, key),
                (self.set.clear,),
                (self.queue.put, value),
                (self.queue.get,),
                (self.heap.put, value),
                (self.heap.get,),
            ]
        )
        method(*arguments)

    def hash(self) -> int:
        """A hash of what a client can read without a change."""
        contents = (
            self.counter.get(),
            self.list.rawData(),
            sorted(self.dict.items()),
            sorted(self.set.rawData()),
            self.queue.qsize(),
            self.heap.qsize(),
        )
        return zlib.crc32(repr(contents).encode())
