"""Runs one shard before and after a change of the server."""

from shards import change, merge, shard

shard(0, 1, "inner", night="")
shard(0, 1, "named")
assert "0 of 1 runs to make" in shard(0, 1, "named")
change("server.py", "# Another build.")
shard(1, 1, "inner", "foreign", night="")
assert "another build" in shard(254, 1, "named")
shard(0, 2, "second")
assert "2 different builds" in merge(4, "named second")
