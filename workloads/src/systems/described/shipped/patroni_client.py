"""The client process of patroni.toml. It uses psycopg2, and never retries."""

import json
from http.client import HTTPConnection, HTTPException
from typing import Any

import kit
import psycopg2

TABLE = "create table if not exists kv (name text primary key, value bigint)"
# It writes the row in any case, so its commit waits for the synchronous replica.
CHANGE = (
    "insert into kv values (%(key)s, %(first)s) on conflict (name) do update "
    "set value = {} returning value"
)
SWAP = "update kv set value = %(new)s where name = %(key)s and value = %(old)s returning value"


class Connection:
    """One client at one node. A node that is not the primary has no session."""

    def connect(self, node: str, host: str, port: int) -> None:
        self.address = {"host": host, "port": port}
        self.session: Any = None

    def read(self, key: str) -> int | None:
        return self.execute(CHANGE.format("kv.value"), key=key, first=None)

    def write(self, key: str, value: int) -> None:
        self.execute(CHANGE.format("%(first)s"), key=key, first=value)

    def cas(self, key: str, old: int, new: int) -> bool:
        if self.execute(SWAP, key=key, old=old, new=new) is not None:
            return True
        # A deposed primary may have an old value, so the failure needs a confirmed read.
        if self.read(key) == old:
            raise kit.Failed("the value has changed meanwhile")
        return False

    def execute(self, statement: str, **values: Any) -> int | None:
        with self.primary().cursor() as cursor:
            try:
                cursor.execute(statement, values)
            except psycopg2.errors.ReadOnlySqlTransaction as error:
                raise kit.Refused(error) from error
            # If the wait for the replica is cancelled, the commit returns with a warning.
            if self.session.notices:
                raise OSError(self.session.notices.pop())
            return cursor.fetchone()[0] if cursor.rowcount else None

    def primary(self) -> Any:
        if self.session is None:
            try:
                session = psycopg2.connect(
                    **self.address,
                    user="postgres",
                    connect_timeout=2,
                    tcp_user_timeout=3000,
                    target_session_attrs="read-write",
                )
            except psycopg2.OperationalError as error:
                raise kit.Refused(str(error).strip()) from error
            session.autocommit = True
            self.session = session
        return self.session

    def request(self, kind: str, argument: str) -> dict[str, Any]:
        if kind == "create-table":
            self.primary().cursor().execute(TABLE)
            return {}
        status = page(argument, "/patroni", 2)
        leads = status["state"] == "running" and status["role"] == "primary"
        return {
            "timeline": status.get("timeline"),
            "leads": leads,
            "standbys": standbys(argument, status) if leads else [],
        }

    def close(self) -> None:
        if self.session is not None:
            self.session.close()


def page(address: str, path: str, timeout_s: float) -> Any:
    connection = HTTPConnection(address, timeout=timeout_s)
    try:
        connection.request("GET", path)
        return json.load(connection.getresponse())
    finally:
        connection.close()


def standbys(address: str, status: Any) -> list[str]:
    """The replicas that may take over: PostgreSQL waits for them, and etcd has their names."""
    replicas = status.get("replication", [])
    names = [one["application_name"] for one in replicas if one["sync_state"] == "sync"]
    try:
        members = page(address, "/cluster", 0.3)["members"] if names else []
    except (OSError, ValueError, HTTPException):
        return []
    known = [one["name"] for one in members if one["role"] == "sync_standby"]
    return [name for name in names if name in known]


kit.main(Connection)
