#!/usr/bin/env python3
"""A node for the workloads of the Gossip Glomers challenges. It is correct, unless an argument names a bug.

`hub` is no bug: all gossip goes through n0, which only Maelstrom's names of nodes have.
"""

import asyncio
import itertools
import json
import os
import sys

from clock import end_at_a_jump

bug = sys.argv[1] if len(sys.argv) > 1 else None
ids, own_ids, waiting, tasks = itertools.count(1), itertools.count(1), {}, set()
node, nodes, neighbours = None, [], []
messages, from_clients = set(), set()
known, registers, logs, committed = {}, {}, {}, {}


def send(dest, body):
    end = "" if bug == "no-newline" else "\n"
    print(json.dumps({"src": node, "dest": dest, "body": body}), end=end, flush=True)


def spawn(coroutine):
    task = asyncio.create_task(coroutine)
    tasks.add(task)
    task.add_done_callback(tasks.discard)


async def call(dest, **body):
    number = next(ids)
    waiting[number] = asyncio.get_running_loop().create_future()
    send(dest, body | {"msg_id": number})
    return await waiting[number]


async def gossip():
    async def tell(other, news):
        await call(other, type="gossip", messages=sorted(news))
        known[other] |= news

    while True:
        await asyncio.sleep(0.3)
        for other in neighbours:
            passed_on = from_clients if bug == "one-hop" else messages
            if news := passed_on - known.setdefault(other, set()):
                spawn(tell(other, news))


async def counter(delta):
    while True:
        # After a write of its own, a node sees all earlier writes.
        if bug != "trusts-one-read":
            await call("seq-kv", type="write", key=node, value=next(ids))
        old = (await call("seq-kv", type="read", key="sum")).get("value", 0)
        if delta is None:
            return {"value": old}
        swap = {
            "key": "sum",
            "from": old,
            "to": old + delta,
            "create_if_not_exists": True,
        }
        if (await call("seq-kv", type="cas", **swap))["type"] == "cas_ok":
            return {}


def log_request(kind, body):
    if kind == "send":
        # As in Maelstrom, the name of a log is a number.
        log = logs.setdefault(int(body["key"]), [])
        log.append(body["msg"])
        return {"offset": len(log) - 1}
    if kind == "poll":
        found = {}
        for key, start in body["offsets"].items():
            log = list(enumerate(logs.get(int(key), [])))
            found[key] = (log[:-1] if bug == "hides-last" else log)[
                start : start + 2
            ] or None
        return {"msgs": found}
    if kind == "commit_offsets":
        committed.update(body["offsets"])
        return {}
    ahead = 5 if bug == "commits-ahead" else 0
    return {
        "offsets": {
            key: committed[key] + ahead for key in body["keys"] if key in committed
        }
    }


def transaction(steps):
    for step in steps:
        if step[0] == "w":
            registers[step[1]] = step[2]
        step[2] = registers.get(step[1])
    return {key: registers[key] for f, key, _ in steps if f == "w"}


async def handle(source, kind, body):
    global node, nodes, neighbours
    if kind == "init":
        node, nodes = body["node_id"], body["node_ids"]
        # A service is there from the start.
        await call("lin-kv", type="write", key=node, value=0)
    elif bug == "exits":
        os._exit(7)
    elif bug == "refuses" and node == "n0":
        return {"type": "error", "code": 11, "text": "ask another node"}
    elif kind == "echo":
        return {"echo": body["echo"]}
    elif kind == "generate":
        return {"id": next(own_ids) if bug == "ids-per-node" else [node, next(ids)]}
    elif kind == "topology":
        neighbours = body["topology"][node]
        if bug == "hub":
            neighbours = nodes[1:] if node == "n0" else ["n0"]
        known[node] = set()
        spawn(gossip())
    elif kind in ("broadcast", "gossip"):
        news = set(body.get("messages", [body.get("message")]))
        messages.update(news)
        from_clients.update(news if kind == "broadcast" else [])
        known.setdefault(source, set()).update(news)
    elif kind == "read" and node in known:
        return {"messages": sorted(messages)}
    elif kind in ("add", "read"):
        return await counter(body.get("delta"))
    elif kind == "txn" and bug == "calls-reads-appends":
        return {"txn": [["append", key, value or []] for _, key, value in body["txn"]]}
    elif kind == "txn":
        writes = transaction(body["txn"])
        for other in nodes:
            if writes and other != node:
                send(other, {"type": "replicate", "writes": list(writes.items())})
        return {"txn": body["txn"][:1] if bug == "answers-one-step" else body["txn"]}
    elif kind == "replicate":
        registers.update(body["writes"])
    elif node == "n0":
        return log_request(kind, body)
    else:
        return await call("n0", **body)
    return {}


async def answer(source, body):
    reply = await handle(source, body["type"], body)
    if "msg_id" in body:
        send(
            source,
            {"type": body["type"] + "_ok"} | reply | {"in_reply_to": body["msg_id"]},
        )


async def main():
    reader = asyncio.StreamReader(limit=1 << 24)
    await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(reader), sys.stdin
    )
    async for line in reader:
        message = json.loads(line)
        if message["body"]["type"] in ("init", "topology"):
            print(line.decode(), file=sys.stderr, flush=True)
        if "in_reply_to" in message["body"]:
            waiting.pop(message["body"]["in_reply_to"]).set_result(message["body"])
        else:
            spawn(answer(message["src"], message["body"]))


if bug == "clock":
    end_at_a_jump()
asyncio.run(main())
