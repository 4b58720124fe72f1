"""PySyncObj in the simulator.

The library is unchanged. It gets another transport, and the `surroundings` of its modules are replaced. It keeps its own journal
and dump, in real files. It never syncs them, so it is made for the crash of a process and not for a power loss.

Encryption is left out. It belongs to the library's TCP connections, which the simulator replaces.
"""

import logging
from typing import Any

import surroundings
from application import Application
from pysyncobj import FAIL_REASON, SyncObj
from pysyncobj.node import Node as Peer
from pysyncobj.transport import Transport
from pysyncobj.version import VERSION
from rafture_adaptor import Json, Step, serve
from surroundings import AROUND, FORKS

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
TRANSFERS = hasattr(SyncObj, "transferLeadership")

DESCRIPTION = {
    "name": f"pysyncobj {VERSION}",
    "election_timeout": 800_000,
    "network": "connections",
    "nodes": [3, 5, 3, 4, 3, 2, 3, 1],
    "features": [
        "read",
        "snapshot",
        "change",
        "single-voter",
        *(["transfer"] if TRANSFERS else []),
    ],
    "calls": ["set-code-version", *(["transfer-to-any"] if TRANSFERS else [])],
    "without": ["power-loss", "slow-disk"],
    "settings": {
        # These are the names of `SyncObjConf`, with its defaults first.
        "appendEntriesUseBatch": [True, False],
        "appendEntriesBatchSizeBytes": [65536, 65536, 30, 30, 8],
        "commandsQueueSize": [100000, 100000, 100000, 0, 2, 1],
        "commandsWaitLeader": [True, False],
        "dynamicMembershipChange": [False, True],
        "leaderFallbackTimeout": [30, 1],
        "logCompactionBatchSize": [65536, 100],
        "logCompactionMinEntries": [5000, 5000, 5000, 5000, 6, 2],
        "logCompactionMinTime": [300, 300, 300, 2],
        "logCompactionSplit": [False, False, False, True],
        # Whether the list is a `SyncObjConsumer`.
        "consumer": [False, True],
        # Who writes a dump: the node, a fork of it, or a `serializer` of the user. That one may fail at times, or have a
        # `serializeChecker`. Or one of the files is missing, or both.
        "dumps": [
            "node",
            "node",
            "node",
            "fork",
            "serializer",
            "failing",
            "checker",
            "memory",
            "node",
            "no-journal",
            "only-journal",
        ],
        # Whether the last of the first nodes is read-only.
        "read_only_node": [False, False, False, False, True],
        "timeouts": ["usual", "usual", "wide", "narrow"],
        # Whether a command is a keyword argument.
        "keywords": [False, False, True],
        # Whether `onReady` and `onCodeVersionChanged` call a replicated method.
        "callbacks": [False, False, True],
        # What each write also does to the `containers`.
        "batteries": [*["none"] * 12, "plain", "plain", "set-pop", "raising"],
    },
    "exceptions": [
        {"when": {"dynamicMembershipChange": False}, "without": ["change"]},
        # A node without a journal must never start again, and a change can restart a removed one.
        {"when": {"dumps": "memory"}, "without": ["kill", "change"]},
        {"when": {"dumps": "no-journal"}, "without": ["kill", "change"]},
        # The simulator would count that node for a majority, and ask to make it a voter.
        {
            "when": {"read_only_node": True},
            "without": ["change", "durable", "majority"],
        },
    ],
}
#: The running nodes.
NODES: dict[int, "Node"] = {}


def kind_of(message: Json) -> str:
    if "serialized" in message:
        return "snapshot"
    return "append_part" if "transmission" in message else message["type"]


class Node(Transport):
    """One node. It is its own transport, which connects only nodes that know each other, as TCPTransport does."""

    def __init__(self, start: Json, step: Step) -> None:
        self.me, self.is_verbose, self.now = step.node, start["verbose"], 0.0
        settings = dict(start["settings"])
        self.readers = (
            start["voters"][1:][-1:] if settings.pop("read_only_node") else []
        )
        voters = start["joins"] or start["voters"]
        self.known = set(voters) - {self.me, *self.readers}
        self.reachable: set[int] = set()
        # What the library calls each connected node. A read-only node has another name in each connection.
        self.connected: dict[int, Peer] = {}
        self.connections = 0
        self.begin(step)
        me = None if self.me in self.readers else Peer(str(self.me))
        others = [Peer(str(node)) for node in sorted(self.known)]
        super().__init__(None, me, others)
        self.application = Application(me, others, settings, self)
        self.raft, self.list = self.application.raft, self.application.list
        # The library has no public way to its log, its vote and its timers.
        self.inner: Json = self.raft.__dict__
        self.reported, self.length = self.list.commands, 0
        NODES[self.me] = self
        self.raft.doTick()
        # Such a node applies nothing more, which would show under many signatures.
        if (
            settings["dumps"] == "only-journal"
            and self.inner["_SyncObj__raftLog"][0][1]
            > self.inner["_SyncObj__raftLastApplied"] + 1
        ):
            raise AssertionError("compacted entries are lost")
        self.is_busy = True
        self.finish(step)

    def crash(self) -> None:
        del NODES[self.me]
        FORKS.crash(self.me)
        self.raft.destroy()

    def addNode(self, node: Peer) -> None:
        self.known.add(int(node.id))

    def dropNode(self, node: Peer) -> None:
        self.known.discard(int(node.id))

    def send(self, node: Peer, message: Json) -> bool:
        receiver = int(node.id[0])
        if self.connected.get(receiver) != node:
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
        self.current.send(receiver, len(AROUND.messages), kind_of(message), **more)
        AROUND.messages.append(message)
        return True

    def begin(self, step: Step) -> None:
        self.current, AROUND.node = step, self.me
        AROUND.now, AROUND.readings, AROUND.chance = (
            max(self.now, step.now / 1e6),
            0,
            step.random / 2**32,
        )

    def accepts(self, peer: int) -> bool:
        return peer in self.known or peer in self.readers

    def update_connections(self) -> None:
        peers = {
            peer
            for peer in self.reachable
            if self.accepts(peer)
            and (peer not in NODES or NODES[peer].accepts(self.me))
        }
        for peer in sorted(peers.symmetric_difference(self.connected)):
            if peer in peers and peer in self.readers:
                self.connections += 1
                self.connected[peer] = Peer(f"{peer}/{self.connections}")
                self._onReadonlyNodeConnected(self.connected[peer])
            elif peer in peers:
                self.connected[peer] = Peer(str(peer))
                self._onNodeConnected(self.connected[peer])
            elif peer in self.readers:
                self._onReadonlyNodeDisconnected(self.connected.pop(peer))
            else:
                self._onNodeDisconnected(self.connected.pop(peer))

    def step(self, request: Json, step: Step) -> None:
        self.begin(step)
        kind = request["type"]
        if kind == "connected":
            self.reachable.add(request["peer"])
        elif kind == "disconnected":
            self.reachable.discard(request["peer"])
        if self.raft._getConf().dynamicMembershipChange or kind.endswith("connected"):
            self.update_connections()
        is_idle = kind.endswith("connected")
        if kind == "message" and request["from"] in self.connected:
            message = AROUND.messages[request["message"]]
            self._onMessageReceived(self.connected[request["from"]], message)
            is_idle = self.leaves_nothing_to_do(message)
        elif kind not in ("tick", "message", "connected", "disconnected"):
            self.call(request)
        # The library's loop makes a tick after each wait, and one wait may bring several messages.
        has_ticked = kind == "tick" or step.random % 8 > (6 if is_idle else 0)
        if has_ticked:
            self.raft.doTick()
        self.is_busy = not has_ticked and (self.is_busy or not is_idle)
        self.finish(step)

    def leaves_nothing_to_do(self, message: Json) -> bool:
        """Most ticks after a heartbeat and its answer are left out, because they take a third of the time."""
        applied = self.inner["_SyncObj__raftLastApplied"]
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
            self.application.append(request["command"], answer)
            if self.application.containers:
                self.application.containers.change(self.current.random)
        elif kind == "read":
            self.list.length(callback=answer)
        elif kind == "snapshot":
            self.raft.forceLogCompaction()
        elif kind == "transfer":
            self.raft.transferLeadership(Peer(str(request["to"])))
        elif kind == "change":
            for node in request["add"]:
                self.raft.addNodeToCluster(Peer(str(node)))
            for node in request["remove"]:
                self.raft.removeNodeFromCluster(Peer(str(node)))
        elif request["name"] == "set-code-version":
            self.application.upgrade()
        else:
            self.raft.transferLeadership()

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
        log, role = inner["_SyncObj__raftLog"][:], ROLES[self.application.state]
        vote, leader = inner["_SyncObj__votedForNodeId"], inner["_SyncObj__raftLeader"]
        status: dict[str, Any] = {
            "role": role,
            "term": inner["_SyncObj__raftCurrentTerm"],
            "vote": vote and int(vote),
            "leader": leader and int(leader.id),
            "last": self.raft._SyncObj__getCurrentLogIndex(),
            "terms": [entry[2] for entry in log],
            "commit": inner["_SyncObj__raftCommitIndex"],
            "applied": inner["_SyncObj__raftLastApplied"],
            "voters": sorted({self.me, *self.known}.difference(self.readers)),
            "learners": self.readers,
        }
        if self.application.containers:
            status["hash"] = self.application.containers.hash()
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
    surroundings.install()
    serve(DESCRIPTION, Node, surroundings.reset)
