"""Threads die of a KeyError, and a busy logger writes into their tracebacks."""

import asyncio
import logging
import sys
import threading
import time

from store import serve


def chatter():
    while True:
        logging.getLogger("peers").info("sent heartbeat to peer")
        time.sleep(0.0005)


def apply(key):
    return {}[key]


async def in_group(key):
    async def task():
        apply(key)

    async with asyncio.TaskGroup() as group:
        group.create_task(task())


async def in_timer(key):
    asyncio.get_running_loop().call_soon(apply, key)
    await asyncio.sleep(0)


logging.basicConfig(level=logging.INFO)
threading.Thread(target=chatter).start()
for number in range(20):
    threading.Timer(
        0.5 + number / 20, lambda key: apply(key), ["abcde"[number % 5] * 3]
    ).start()
serve(sys.argv[1], sys.argv[2])
