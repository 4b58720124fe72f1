"""PySyncObj in the simulator.

The library is unchanged. It gets another transport, and its module gets another clock, random source and poller. It keeps its own journal
and dump, in real files. It never syncs them, so it is made for the crash of a process and not for a power loss.
"""

import logging
import os
import shutil
from typing import Any

import pysyncobj.syncobj as library
from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated
from pysyncobj.node import Node as Peer
from pysyncobj.transport import Transport
from pysyncobj.version import VERSION
from rafture_adaptor import Json, Step, serve

FOLDER = os.path.join(os.environ["RAFTURE_SCRATCH"], "nodes")
ROLES = ["follower", "candidate", "leader"]
# The other reasons leave open whether the command takes effect.
REFUSALS = {
    FAIL_REASON.QUEUE_FULL,
    FAIL_REASON.MISSING_LEADER,
    FAIL_REASON.NOT_LEADER,
    FAIL_REASON.DISCARDED,
}
# The library's `autoTickPeriod`, in seconds.
TICK = 0.05

DESCRIPTION = {
    "name": f"pysyncobj {VERSION}",
    "election_timeout": 800_000,
    "network": "connections",
    "features": [
        "read",
        "snapshot",
        "change",
        *(["transfer"] if hasattr(SyncObj, "transferLeadership") else []),
    ],
    "calls": ["set-code-version"],
    "without": ["power-loss", "slow-disk"],
    # These are the names of `SyncObjConf`, with its defaults first.
    "settings": {
        "appendEntriesUseBatch": [True, False],
        "appendEntriesBatchSizeBytes": [65536, 65536, 30, 30, 8],
        "commandsWaitLeader": [True, False],
        "dynamicMembershipChange": [False, True],
        "leaderFallbackTimeout": [30, 1],
        "logCompactionBatchSize": [65536, 100],
        "logCompactionMinEntries": [5000, 5000, 6],
    },
    "exceptions": [{"when": {"dynamicMembershipChange": False}, "without": ["change"]}],
}


class Surroundings:
    """What the library takes from its process: the clock, random numbers, and the wait for sockets."""

    def __init__(self) -> None:
        self.now, self.readings, self.chance = 0.0, 0, 0.0
        # The running nodes, and all messages of the run. Only the number of a message travels.
        self.nodes: dict[int, Node] = {}
        self.messages: list[Json] = []

    def clock(self) -> float:
        # Some loops end only when their time is up.
        self.readings += 1
        if self.readings > 300:
            self.now += 0.02
        return self.now

    def random(self) -> float:
        return self.chance

    def poll(self, timeout: float) -> None:
        """The simulator delivers the messages, so there is nothing to wait for."""

    def reset(self) -> None:
        self.messages.clear()
        shutil.rmtree(FOLDER, ignore_errors=True)
        os.mkdir(FOLDER)


AROUND = Surroundings()


class Commands(SyncObj):
    """The replicated list. A read is replicated too, because the library has no other linearizable read."""

    def __init__(
        self, me: Peer, others: list[Peer], conf: SyncObjConf, transport: Transport
    ) -> None:
        super().__init__(me, others, conf, nodeClass=Peer, transport=transport)
        self.commands: list[int] = []

    @replicated
    def append(self, command: int) -> int:
        self.commands.append(command)
        return len(self.commands)

    @replicated
    def length(self) -> int:
        return len(self.commands)

    @replicated(ver=1)
    def unused(self) -> None:
        """With this method, the code has a second version to switch to."""


def kind_of(message: Json) -> str:
    if "serialized" in message:
        return "snapshot"
    return "append_part" if "transmission" in message else message["type"]


class Node(Transport):
    """One node. It is its own transport, which connects only nodes that know each other, as TCPTransport does."""

    def __init__(self, start: Json, step: Step) -> None:
        self.me, self.is_verbose, self.now = step.node, start["verbose"], 0.0
        self.known = {
            node for node in start["joins"] or start["voters"] if node != self.me
        }
        self.reachable: set[int] = set()
        self.connected: set[int] = set()
        self.begin(step)
        others = [Peer(str(node)) for node in sorted(self.known)]
        super().__init__(None, Peer(str(self.me)), others)
        files = os.path.join(FOLDER, str(self.me))
        conf = SyncObjConf(
            autoTick=False,
            useFork=False,
            raftMinTimeout=0.5,
            raftMaxTimeout=0.8,
            appendEntriesPeriod=0.16,
            journalFile=f"{files}.journal",
            fullDumpFile=f"{files}.dump",
            **start["settings"],
        )
        self.list = Commands(Peer(str(self.me)), others, conf, self)
        # The library has no public way to its log, its vote and its timers.
        self.inner: Json = self.list.__dict__
        self.reported, self.length = self.list.commands, 0
        AROUND.nodes[self.me] = self
        self.list.doTick()
        self.is_busy = True
        self.finish(step)

    def crash(self) -> None:
        del AROUND.nodes[self.me]
        self.list.destroy()

    def addNode(self, node: Peer) -> None:
        self.known.add(int(node.id))

    def dropNode(self, node: Peer) -> None:
        self.known.discard(int(node.id))

    def send(self, node: Peer, message: Json) -> bool:
        if int(node.id) not in self.connected:
            return False
        more = {"term": message.get("term")}
        if self.is_verbose:
            # A dump has the time of day in it.
            part = message.get("serialized")
            more["text"] = str(
                {**message, "serialized": (len(part[0]), *part[1:])}
                if part
                else message
            )
        self.current.send(int(node.id), len(AROUND.messages), kind_of(message), **more)
        AROUND.messages.append(message)
        return True

    def begin(self, step: Step) -> None:
        self.current = step
        AROUND.now, AROUND.readings, AROUND.chance = (
            max(self.now, step.now / 1e6),
            0,
            step.random / 2**32,
        )

    def update_connections(self) -> None:
        peers = {
            peer
            for peer in self.reachable & self.known
            if peer not in AROUND.nodes or self.me in AROUND.nodes[peer].known
        }
        for peer in sorted(peers ^ self.connected):
            (self._onNodeConnected if peer in peers else self._onNodeDisconnected)(
                Peer(str(peer))
            )
        self.connected = peers

    def step(self, request: Json, step: Step) -> None:
        self.begin(step)
        kind = request["type"]
        if kind == "connected":
            self.reachable.add(request["peer"])
        elif kind == "disconnected":
            self.reachable.discard(request["peer"])
        if self.list._getConf().dynamicMembershipChange or kind.endswith("connected"):
            self.update_connections()
        is_idle = kind.endswith("connected")
        if kind == "message" and request["from"] in self.connected:
            message = AROUND.messages[request["message"]]
            self._onMessageReceived(Peer(str(request["from"])), message)
            is_idle = self.leaves_nothing_to_do(message)
        elif kind not in ("tick", "message", "connected", "disconnected"):
            self.call(request)
        # The library's loop makes a tick after each wait, and one wait may bring several messages.
        has_ticked = kind == "tick" or step.random % 8 > (6 if is_idle else 0)
        if has_ticked:
            self.list.doTick()
        self.is_busy = not has_ticked and (self.is_busy or not is_idle)
        self.finish(step)

    def leaves_nothing_to_do(self, message: Json) -> bool:
        """Most ticks after a heartbeat and its answer are left out, because they take a third of the time."""
        applied = self.list.raftLastApplied
        if message["type"] == "next_node_idx":
            return message["next_node_idx"] <= applied + 1
        return message.get("entries") == [] and message["commit_index"] <= applied

    def call(self, request: Json) -> None:
        def answer(length: int, reason: int) -> None:
            if reason == FAIL_REASON.SUCCESS:
                self.current.ok(request["request"], length)
            elif reason in REFUSALS:
                self.current.fail(request["request"])
            else:
                self.current.unknown(request["request"])

        kind = request["type"]
        if kind == "propose":
            self.list.append(request["command"], callback=answer)
        elif kind == "read":
            self.list.length(callback=answer)
        elif kind == "snapshot":
            self.list.forceLogCompaction()
        elif kind == "transfer":
            self.list.transferLeadership(Peer(str(request["to"])))
        elif kind == "change":
            for node in request["add"]:
                self.list.addNodeToCluster(Peer(str(node)))
            for node in request["remove"]:
                self.list.removeNodeFromCluster(Peer(str(node)))
        elif kind == "call":
            self.list.setCodeVersion(1)

    def finish(self, step: Step) -> None:
        commands, inner = self.list.commands, self.inner
        if commands is self.reported:
            for command in commands[self.length :]:
                step.apply(command)
        else:
            step.restore(commands)
        self.reported, self.length, self.now = commands, len(commands), AROUND.now
        is_leader = inner["_SyncObj__raftState"] == ROLES.index("leader")
        due = inner[
            "_SyncObj__newAppendEntriesTime"
            if is_leader
            else "_SyncObj__raftElectionDeadline"
        ]
        if self.is_busy or inner["_SyncObj__serializer"]._Serializer__pid:
            due = self.now + TICK * AROUND.chance
        elif due <= self.now:
            due = self.now + 4 * TICK
        step.deadline = int(due * 1e6) + 2

    def status(self) -> Json:
        inner = self.inner
        log, role = inner["_SyncObj__raftLog"][:], ROLES[inner["_SyncObj__raftState"]]
        vote, leader = inner["_SyncObj__votedForNodeId"], inner["_SyncObj__raftLeader"]
        status: dict[str, Any] = {
            "role": role,
            "term": inner["_SyncObj__raftCurrentTerm"],
            "vote": vote and int(vote),
            "leader": leader and int(leader.id),
            "last": self.list._SyncObj__getCurrentLogIndex(),
            "terms": [entry[2] for entry in log],
            "commit": inner["_SyncObj__raftCommitIndex"],
            "applied": inner["_SyncObj__raftLastApplied"],
            "voters": [self.me, *self.known],
        }
        if role == "leader":
            matched, following = (
                inner["_SyncObj__raftMatchIndex"],
                inner["_SyncObj__raftNextIndex"],
            )
            status["followers"] = [
                {
                    "node": int(peer.id),
                    "matched": matched[peer],
                    "next": following[peer],
                }
                for peer in inner["_SyncObj__otherNodes"]
            ]
        return status


if __name__ == "__main__":
    logging.disable()
    library.monotonicTime, library.random = AROUND.clock, AROUND
    library.createPoller, library.PIPE_NOTIFIER_ENABLED = (lambda _: AROUND), False
    serve(DESCRIPTION, Node, AROUND.reset)
