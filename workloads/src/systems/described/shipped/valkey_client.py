"""The client process of valkey-cluster.toml. It speaks RESP, and needs no driver."""

import socket
import sys
from contextlib import ExitStack, closing
from typing import Any

import kit

# The command that waits for the replica, and its answer if that has the write.
WAITS = {"synced": ("WAITAOF 1 1 900", [1, 1]), "received": ("WAIT 1 900", 1)}
WAIT = WAITS.get(sys.argv[1])
# A hash tag puts a key into a slot. These three are in the shards 0, 1 and 2.
TAGS = "bca"
# A slot of each shard that never moves.
FIRST_SLOTS = ("0", "5461", "10923")
# With these errors, a node refuses a command before it runs it.
REFUSALS = ("MOVED", "ASK", "CLUSTERDOWN", "LOADING", "TRYAGAIN", "MASTERDOWN")


class Node:
    """A connection to one node."""

    def __init__(self, address: str, timeout_s: float | None = None) -> None:
        self.host, self.port = address.rsplit(":", 1)
        connection = socket.create_connection((self.host, int(self.port)), timeout_s)
        self.stream = connection.makefile("rwb")
        self.is_importing = False

    def call(self, command: str) -> Any:
        self.stream.write(b"ASKING\r\n" * self.is_importing + f"{command}\r\n".encode())
        self.stream.flush()
        if self.is_importing:
            self.reply()
        return self.reply()

    def reply(self) -> Any:
        line = self.stream.readline().decode()
        if not line.endswith("\n"):
            raise EOFError("the node has closed the connection")
        kind, text = line[0], line[1:].strip()
        if kind == "-":
            raise (kit.Refused if text.startswith(REFUSALS) else OSError)(text)
        if kind == "*":
            return [self.reply() for _ in range(int(text))]
        if kind == "$":
            size = int(text)
            return None if size < 0 else self.stream.read(size + 2)[:-2].decode()
        return int(text) if kind == ":" else text

    def await_replica(self) -> None:
        """The write is done on this node, so no error is a refusal."""
        try:
            if WAIT and self.call(WAIT[0]) != WAIT[1]:
                raise OSError("the replica does not have the write yet")
        except kit.Refused as error:
            raise OSError(error) from error

    def close(self) -> None:
        self.stream.close()


class Connection:
    """One client at one node."""

    def connect(self, node: str, host: str, port: int) -> None:
        self.node = Node(f"{host}:{port}")
        self.node.call("PING")

    def read(self, key: str) -> int | None:
        # The value may be one that the replica lacks, and that a failover removes.
        confirmation = f"SET {tagged(key)}-read 0" if WAIT else ""
        value = self.execute(f"GET {tagged(key)}", confirmation)
        return None if value is None else int(value)

    def write(self, key: str, value: int) -> None:
        self.execute(f"SET {tagged(key)} {value}")

    def execute(self, command: str, confirmation: str = "") -> Any:
        """While a slot moves, its keys may be on another node."""
        with ExitStack() as stack:
            node = self.node
            try:
                reply = node.call(command)
            except kit.Refused as error:
                if not str(error).startswith("ASK "):
                    raise
                node = stack.enter_context(closing(Node(str(error).split()[2], 2)))
                node.is_importing = True
                reply = node.call(command)
            if confirmation:
                node.call(confirmation)
            node.await_replica()
            return reply

    def request(self, kind: str, argument: str) -> dict[str, Any]:
        """`move` leaves a slot half moved to the next shard, and `move-back` ends that."""
        shard, table = int(argument), self.node.call("CLUSTER NODES")
        slot = self.node.call(f"CLUSTER KEYSLOT {TAGS[shard]}")
        with (
            closing(primary(table, shard)) as home,
            closing(primary(table, (shard + 1) % len(TAGS))) as other,
        ):
            if kind == "move":
                move_keys(slot, home, other)
                return {}
            for source, target in ((home, other), (other, home)):
                if has_slot(source, slot):
                    move_keys(slot, source, target)
                    owner = target.call("CLUSTER MYID")
                    for node in (target, source):
                        node.call(f"CLUSTER SETSLOT {slot} NODE {owner}")
        return {}

    def close(self) -> None:
        self.node.close()


def tagged(key: str) -> str:
    return f"{{{TAGS[int(key[1:]) % len(TAGS)]}}}{key}"


def primary(table: str, shard: int) -> Node:
    for words in (line.split() for line in table.splitlines()):
        if any(slots.split("-")[0] == FIRST_SLOTS[shard] for slots in words[8:]):
            return Node(words[1].split("@")[0], 5)
    raise kit.Refused(f"shard {shard} has no primary")


def has_slot(node: Node, slot: int) -> bool:
    own = node.call("CLUSTER MYID")
    ranges = node.call("CLUSTER SLOTS")
    return any(
        low <= slot <= high and owner[2] == own for low, high, owner, *_ in ranges
    )


def move_keys(slot: int, source: Node, target: Node) -> None:
    target.call(f"CLUSTER SETSLOT {slot} IMPORTING {source.call('CLUSTER MYID')}")
    source.call(f"CLUSTER SETSLOT {slot} MIGRATING {target.call('CLUSTER MYID')}")
    while keys := source.call(f"CLUSTER GETKEYSINSLOT {slot} 100"):
        to = f'{target.host} {target.port} "" 0 2000'
        source.call(f"MIGRATE {to} REPLACE KEYS {' '.join(keys)}")


kit.main(Connection)
