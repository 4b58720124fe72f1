"""Publishes a message once, and NATS stores it twice: `python3 THIS_FILE [--control] [nats-server]`.

It needs `nats_cluster.py`. The exit code is 1 if an overwritten value comes back. The control sends a message id.
"""

import asyncio

from nats_cluster import CONTROL, ask, last_message, request, run, stalled, transfer_to


async def test(second: str, first: str, entry: str) -> int:
    await transfer_to(first, needs_all=True)
    # Each ping shows that `entry` has the subscriptions of the current leader.
    await ask(entry, "ping")
    stalled.append({first, entry})
    await transfer_to(second)
    await ask(entry, "ping")
    for server, value in [(entry, "old"), (second, "new")]:
        header = f"Nats-Msg-Id: {value}" if CONTROL else ""
        answer = await asyncio.wait_for(request(server, "key", value, header), 30)
        assert "error" not in answer, answer
        print(f"`{value}` is sent once, and acknowledged:", answer)
    await transfer_to(first)
    await ask(first, "ping")
    stalled.clear()
    # This ping follows all data that was held back.
    await ask(entry, "ping")
    value = await last_message(first)
    print(f"after that, the last message is `{value}`")
    return int(value != "new")


run(test)
