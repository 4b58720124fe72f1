"""Reads from a leader of a NATS stream that is cut off: `python3 THIS_FILE [--control] [nats-server]`.

It needs `nats_cluster.py`. The exit code is 1 if the read is stale. The control reads at a server of the majority.
"""

from nats_cluster import CONTROL, ask, last_message, run, stalled, transfer_to


async def test(leader: str, other: str, third: str) -> int:
    await ask(leader, "key", "old")
    # Any other server would refuse reads as soon as it misses the metadata leader.
    await transfer_to(leader, needs_all=True)
    stalled.extend([{leader, other}, {leader, third}])
    print(f"the leader {leader} is cut off")
    print(f"{other} acknowledges `new`:", await ask(other, "key", "new"))
    reader = other if CONTROL else leader
    value = await last_message(reader)
    print(f"after that, {reader} says that the last message is `{value}`")
    return int(value != "new")


run(test)
