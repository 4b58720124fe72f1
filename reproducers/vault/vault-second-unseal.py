"""Shows without rafture that a node of Vault stays active after it has lost the leadership.

    python3 vault-second-unseal.py [--control]

It needs `vault` in PATH. Each node that joins gets the unseal key until it is unsealed.
The control sends the key once, and waits.
"""

import json
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

CONFIGURATION = """
api_addr = "http://127.0.0.1:1820N", cluster_addr = "https://127.0.0.1:1821N", disable_mlock = true
listener "tcp" { address = "127.0.0.1:1820N", cluster_address = "127.0.0.1:1821N", tls_disable = true }
storage "raft" {
  path = ".", node_id = "N", performance_multiplier = 1
  retry_join { leader_api_addr = "http://127.0.0.1:18200" }
}
"""
headers: dict[str, str] = {}


def call(node: int, path: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = Request(f"http://127.0.0.1:1820{node}/v1/{path}", data, headers)
    with urlopen(request, timeout=30) as response:
        return json.loads(response.read() or "true")


def until(fact: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with suppress(OSError):
            if result := fact():
                return result
        time.sleep(0.1)
    raise TimeoutError


def unseal(node: int, key: str) -> None:
    send_key = partial(call, node, "sys/unseal", {"key": key})
    until(send_key)
    poll = (
        partial(call, node, "sys/seal-status") if "--control" in sys.argv else send_key
    )
    until(lambda: not poll()["sealed"])


def active(nodes: set[int]) -> list[int]:
    return [node for node in nodes if call(node, "sys/leader")["is_self"]]


def voters() -> int:
    members = call(0, "sys/storage/raft/configuration")["data"]["config"]["servers"]
    return sum(member["voter"] for member in members)


with ExitStack() as stack:
    servers = []
    for number in "012":
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        Path(folder, "conf").write_text(CONFIGURATION.replace("N", number))
        command, quiet = ["vault", "server", "-config", "conf"], subprocess.DEVNULL
        server = subprocess.Popen(command, cwd=folder, stdout=quiet, stderr=quiet)
        servers.append(stack.enter_context(server))
        stack.callback(server.kill)
    shares = {"secret_shares": 1, "secret_threshold": 1}
    secrets = until(lambda: call(0, "sys/init", shares))
    headers["X-Vault-Token"] = secrets["root_token"]
    for member in range(3):
        unseal(member, secrets["keys"][0])
    until(lambda: call(0, "sys/mounts/kv", {"type": "kv"}))
    until(lambda: voters() == 3)
    call(0, "sys/step-down", {})
    [old] = until(lambda: active({1, 2}))
    until(lambda: call(old, "kv/x", {"value": "old"}))
    servers[old].send_signal(signal.SIGSTOP)
    [new] = until(lambda: active({0, 1, 2} - {old}))
    until(lambda: call(new, "kv/x", {"value": "new"}))
    servers[old].send_signal(signal.SIGCONT)
    try:
        until(lambda: call(old, "kv/x")["data"]["value"] == "new")
    except TimeoutError:
        value, nodes = call(old, "kv/x")["data"], active({0, 1, 2})
        sys.exit(f"a minute later, node {old} reads {value}, and {nodes} are active")
print("the old leader reads the new value")
