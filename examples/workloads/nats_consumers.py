"""The client process of nats-consumers.toml. kit.py is the kit for Python."""

import json
from typing import Any

import kit
import nats

# The stream or the consumer does not exist.
NOT_FOUND = (10059, 10014)


class Connection:
    """One client at one server."""

    async def connect(self, node: str, host: str, port: int) -> None:
        self.url = f"nats://{host}:{port}"
        self.client = await connected(self.url)

    async def operation(self, name: str, key: str, value: Any) -> Any:
        stream = {"name": key, "subjects": [key], "num_replicas": 3}
        consumer = {"durable_name": f"c{value}", "ack_policy": "explicit"}
        to, body = {
            "create-stream": (f"STREAM.INFO.{key}", {}),
            "update-stream": (f"STREAM.UPDATE.{key}", stream | {"max_msgs": value}),
            "delete-stream": (f"STREAM.DELETE.{key}", None),
            "create-consumer": (
                f"CONSUMER.CREATE.{key}.c{value}",
                {"stream_name": key, "config": consumer},
            ),
            "delete-consumer": (f"CONSUMER.DELETE.{key}.c{value}", None),
            "list-consumers": (f"CONSUMER.NAMES.{key}", {}),
        }[name]
        answer = await call(self.client, to, body)
        is_missing = answer.get("error", {}).get("err_code") in NOT_FOUND
        if is_missing and name == "list-consumers":
            return []
        if is_missing and name != "delete-consumer" and name != "delete-stream":
            # Another client may have deleted the stream.
            answer = await call(self.client, f"STREAM.CREATE.{key}", stream)
            if name != "create-stream" and "error" not in answer:
                answer = await call(self.client, to, body)
            is_missing = False
        if "error" in answer and not is_missing:
            raise OSError(answer["error"]["description"])
        if name == "list-consumers":
            return sorted(int(one[1:]) for one in answer["consumers"] or [])
        return None

    async def request(self, kind: str, server: str) -> dict[str, Any]:
        """Transfers the leadership of the meta group."""
        system = await connected(self.url, user="system", password="system")
        try:
            body = {"placement": {"preferred": server}}
            answer = await call(system, "META.LEADER.STEPDOWN", body)
        finally:
            await system.close()
        if "error" in answer:
            raise OSError(answer["error"]["description"])
        return {}

    async def close(self) -> None:
        await self.client.close()


async def connected(url: str, **login: Any) -> Any:
    """With the defaults, the driver would try other servers."""
    once = {"allow_reconnect": False, "max_reconnect_attempts": 1}
    return await nats.connect(url, reconnect_time_wait=0, **once, **login)


async def call(client: Any, to: str, body: Any) -> Any:
    data = b"" if body is None else json.dumps(body).encode()
    return json.loads((await client.request(f"$JS.API.{to}", data, timeout=2.5)).data)


kit.main(Connection)
