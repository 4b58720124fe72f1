"""The client process of nats-streams.toml. It speaks the protocol of NATS itself.

A key is a subject, and its latest message is its value. The key's number selects the stream.
"""

import base64
import json
import socket
import sys
import uuid
from http.client import HTTPConnection
from typing import Any

import kit

STREAMS = int(sys.argv[1])
# The error codes of JetStream.
NO_MESSAGE, WRONG_LAST_SEQUENCE = 10037, 10071
# A request that nobody answers must not block its client for long.
TIMEOUT_S = 2.0


class Connection:
    """One client at one server."""

    def connect(self, node: str, host: str, port: int, user: str = "") -> None:
        self.node, self.address = node, (host, port)
        self.inbox, self.count = f"_INBOX.{uuid.uuid4().hex}", 0
        self.stream = socket.create_connection(self.address, TIMEOUT_S).makefile("rwb")
        login = {"user": user, "pass": user} if user else {}
        options = {"verbose": False, "headers": True, "no_responders": True, **login}
        self.send(f"CONNECT {json.dumps(options)}\r\nSUB {self.inbox}.* 1\r\nPING\r\n")
        while self.line() != "PONG":
            pass

    def read(self, key: str) -> int | None:
        sequence, value = self.latest(key)
        self.confirm(key, sequence)
        return value

    def write(self, key: str, value: int) -> None:
        checked(self.call(subject(key), str(value)))

    def cas(self, key: str, old: int, new: int) -> bool:
        sequence, value = self.latest(key)
        if value != old:
            self.confirm(key, sequence)
            return False
        header = f"Nats-Expected-Last-Subject-Sequence: {sequence}"
        checked(self.call(subject(key), str(new), header))
        return True

    def latest(self, key: str) -> tuple[int, int | None]:
        stream = f"s{int(key[1:]) % STREAMS}"
        body = json.dumps({"last_by_subj": subject(key)})
        answer = self.call(f"$JS.API.STREAM.MSG.GET.{stream}", body)
        if "message" in answer:
            message = answer["message"]
            return message["seq"], int(base64.b64decode(message["data"]))
        if answer["error"]["err_code"] != NO_MESSAGE:
            raise kit.Refused(answer["error"]["description"])
        return 0, None

    def confirm(self, key: str, sequence: int) -> None:
        """The stream stores this message only if the key has not changed since."""
        condition = "Nats-Expected-Last-Subject-Sequence"
        headers = f"{condition}: {sequence}\r\n{condition}-Subject: {subject(key)}"
        answer = self.call(f"{subject(key)}.read", "", headers)
        if "error" in answer:
            raise kit.Refused(answer["error"]["description"])

    def request(self, kind: str, argument: str) -> dict[str, Any]:
        if kind == "streams":
            return {"streams": replicas(argument, self.node)}
        if kind == "create-streams":
            for name in (f"s{number}" for number in range(STREAMS)):
                stream = {"name": name, "subjects": [f"{name}.>"], "num_replicas": 3}
                body = json.dumps(stream | {"max_msgs_per_subject": 1})
                checked(self.call(f"$JS.API.STREAM.CREATE.{name}", body))
            return {}
        number, server = argument.split()
        if kind == "move":
            to = f"ACCOUNT.STREAM.MOVE.$G.s{number}"
            body = json.dumps({"server": server})
        else:
            to = "META.LEADER.STEPDOWN"
            body = json.dumps({"placement": {"preferred": server}})
            if number != "meta":
                checked(self.call(f"$JS.API.STREAM.LEADER.STEPDOWN.s{number}", body))
                return {}
        system = Connection()
        system.connect(server, *self.address, "system")
        try:
            checked(system.call(f"$JS.API.{to}", body))
        finally:
            system.close()
        return {}

    def close(self) -> None:
        self.stream.close()

    def call(self, to: str, body: str, headers: str = "") -> Any:
        self.count += 1
        reply, head = f"{self.inbox}.{self.count}", f"NATS/1.0\r\n{headers}\r\n\r\n"
        if headers:
            sizes = f"{len(head)} {len(head) + len(body)}"
            self.send(f"HPUB {to} {reply} {sizes}\r\n{head}{body}\r\n")
        else:
            self.send(f"PUB {to} {reply} {len(body)}\r\n{body}\r\n")
        while True:
            words = self.line().split()
            if words[0] not in ("MSG", "HMSG"):
                continue
            message = self.stream.read(int(words[-1]) + 2)
            if words[1] != reply:
                continue
            # No server has got the message.
            if message.startswith(b"NATS/1.0 503"):
                raise kit.Refused("the stream has no leader")
            return json.loads(message[int(words[-2]) if words[0] == "HMSG" else 0 :])

    def send(self, text: str) -> None:
        self.stream.write(text.encode())
        self.stream.flush()

    def line(self) -> str:
        line = self.stream.readline().decode()
        if not line.endswith("\n") or line.startswith("-ERR"):
            raise EOFError(f"the server has closed the connection {line}")
        if line.startswith("PING"):
            self.send("PONG\r\n")
        return line.strip()


def subject(key: str) -> str:
    return f"s{int(key[1:]) % STREAMS}.{key}"


def checked(answer: Any) -> None:
    """Most errors can come from one replica, after the others have stored the message."""
    if error := answer.get("error"):
        is_definite = error["err_code"] == WRONG_LAST_SEQUENCE
        raise (kit.Failed if is_definite else OSError)(error["description"])


def page(address: str, path: str) -> Any:
    connection = HTTPConnection(address, timeout=TIMEOUT_S)
    try:
        connection.request("GET", path)
        return json.load(connection.getresponse())
    finally:
        connection.close()


def replicas(address: str, server: str) -> dict[str, Any]:
    """One page has the Raft groups by their random names, and another has their streams."""
    accounts = page(address, "/jsz?streams=1&raft=1").get("account_details", [])
    groups = page(address, "/raftz?acc=%24G").get("$G", {})
    found = {}
    for stream in (one for own in accounts for one in own.get("stream_detail", [])):
        group = groups.get(stream.get("stream_raft_group"))
        if group and group["state"] != "CLOSED":
            # A peer that this server has not met yet has no name.
            peers = [peer.get("name", "") for peer in group.get("peers", {}).values()]
            found[stream["name"][1:]] = {
                "term": group["term"],
                "state": group["state"],
                "messages": stream["state"]["last_seq"],
                "members": [server, *peers] if all(peers) else None,
            }
    return found


kit.main(Connection)
