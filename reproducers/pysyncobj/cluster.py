"""A cluster in one thread, in which a test decides when time passes and messages arrive.

The nodes use the library's journal and dump files. A connection behaves like TCP: it
keeps the order, and loses messages only when it breaks. Only the library's clock is
patched. Each node has its own, so that a test can choose whose timer expires.
"""

import itertools
import pickle
import tempfile
import unittest
import warnings
from collections import deque
from typing import Any
from unittest import mock

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated
from pysyncobj.node import Node
from pysyncobj.transport import Transport

# In seconds, just above the defaults of `appendEntriesPeriod` and `raftMaxTimeout`.
HEARTBEAT, ELECTION_TIMEOUT = 0.11, 1.41


class Store(SyncObj):
    """A replicated list."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.values: list[str] = []

    @replicated
    def append(self, value: str, padding: str = "") -> list[str]:
        self.values.append(value)
        return list(self.values)


class Wire(Transport):
    """Puts the messages of one node into the queues of its connections."""

    def __init__(self, me: int, queues: dict[tuple[int, int], deque[bytes]]) -> None:
        super().__init__(None, None, [])
        self.me, self.queues = me, queues

    def send(self, node: Node, message: Any) -> bool:
        queue = self.queues.get((self.me, int(node.id)))
        if queue is not None:
            queue.append(pickle.dumps(message))
        return queue is not None


class Cluster:
    """The nodes 1 to `size`. At first all are connected, and node 1 leads."""

    def __init__(
        self, test: unittest.TestCase, size: int, store: Any = Store, **options: Any
    ) -> None:
        self.ids, self.store, self.options = range(1, size + 1), store, options
        self.nodes: dict[int, Any] = {}
        self.wires: dict[int, Wire] = {}
        self.queues: dict[tuple[int, int], deque[bytes]] = {}
        self.clocks, self.running = dict.fromkeys(self.ids, 0.0), 1
        #: The result of each write that was answered with SUCCESS, by its value.
        self.acknowledged: dict[str, list[str]] = {}
        # The library leaves files open.
        warnings.simplefilter("ignore", ResourceWarning)
        folder = tempfile.TemporaryDirectory()
        test.addCleanup(folder.cleanup)
        self.folder = folder.name
        clock = mock.patch(
            "pysyncobj.syncobj.monotonicTime", lambda: self.clocks[self.running]
        )
        clock.start()
        test.addCleanup(clock.stop)
        for node in self.ids:
            self.start(node)
            test.addCleanup(self.stop, node)
        self.connect(*self.ids)
        self.elect(*self.ids)
        self.replicate(*self.ids)

    def start(self, node: int) -> None:
        files = {
            "journalFile": f"{self.folder}/{node}.journal",
            "fullDumpFile": f"{self.folder}/{node}.dump",
        }
        conf = SyncObjConf(autoTick=False, useFork=False, **(files | self.options))
        others = [str(other) for other in self.ids if other != node]
        self.running, self.wires[node] = node, Wire(node, self.queues)
        self.nodes[node] = self.store(
            str(node), others, conf, nodeClass=Node, transport=self.wires[node]
        )
        self.tick(node)

    def stop(self, node: int) -> None:
        self.cut(node, *self.ids)
        self.nodes[node].destroy()

    def restart(self, node: int) -> None:
        """The node comes back with its files, and without connections."""
        self.stop(node)
        self.start(node)

    def connect(self, *nodes: int) -> None:
        """Connects each of these nodes with each other one."""
        for a, b in itertools.permutations(nodes, 2):
            if (a, b) not in self.queues:
                self.queues[a, b] = deque()
                self.wires[a]._onNodeConnected(Node(str(b)))

    def cut(self, node: int, *others: int) -> None:
        """Breaks the connections between `node` and each of the `others`."""
        for other in others:
            for a, b in (node, other), (other, node):
                if self.queues.pop((a, b), None) is not None:
                    self.wires[a]._onNodeDisconnected(Node(str(b)))

    def tick(self, node: int, seconds: float = 0) -> None:
        self.running = node
        self.clocks[node] += seconds
        self.nodes[node].doTick()

    def deliver(self, sender: int, receiver: int, count: int | None = None) -> None:
        """The receiver reads `count` messages, or all that wait, and then ticks."""
        queue, self.running = self.queues[sender, receiver], receiver
        for _ in range(len(queue) if count is None else count):
            message = pickle.loads(queue.popleft())
            self.wires[receiver]._onMessageReceived(Node(str(sender)), message)
        self.tick(receiver)

    def round_trip(self, node: int, *others: int, seconds: float = HEARTBEAT) -> None:
        """Time passes at `node`. The others get its messages, and it gets the replies."""
        self.tick(node, seconds)
        for other in others:
            self.deliver(node, other)
        for other in others:
            self.deliver(other, node)

    def replicate(self, leader: int, *followers: int) -> None:
        """Enough heartbeats for the followers to catch up and to apply everything."""
        for _ in range(10):
            self.round_trip(leader, *followers)

    def campaign(self, node: int, *voters: int) -> bool:
        """The election timer of `node` expires. Returns whether it wins."""
        self.round_trip(node, *voters, seconds=ELECTION_TIMEOUT)
        return self.nodes[node].getStatus()["leader"] == Node(str(node))

    def elect(self, *nodes: int) -> int:
        """These nodes campaign in turn until one wins. Returns the winner."""
        for node in nodes * 3:
            if self.campaign(node, *(other for other in nodes if other != node)):
                return node
        raise AssertionError(f"the nodes {nodes} elect no leader")

    def write(self, node: int, value: str, size: int = 0) -> None:
        """A client appends `value`, with a command of at least `size` bytes."""

        def answer(result: list[str], reason: int) -> None:
            if reason == FAIL_REASON.SUCCESS:
                self.acknowledged[value] = result

        self.nodes[node].append(value, " " * size, callback=answer)
        self.tick(node)

    def compact(self, node: int) -> None:
        """One tick writes the dump, and the next one cuts the journal."""
        self.nodes[node].forceLogCompaction()
        self.tick(node)
        self.tick(node)

    def assert_no_write_is_lost(self, leader: int) -> None:
        """A last write must find all acknowledged ones in the list."""
        self.write(leader, "last")
        self.replicate(leader, *(b for a, b in self.queues if a == leader))
        values = self.acknowledged["last"]
        lost = [value for value in self.acknowledged if value not in values]
        assert not lost, f"BUG: {lost} got SUCCESS, but the list is {values}"
