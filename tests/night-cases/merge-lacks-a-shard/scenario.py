"""Merges one of two shards, and then the other."""

from shards import merge, shard

shard(0, 1, "first")
assert "Shard 2/2 is missing" in merge(2, "first")
shard(0, 2, "second")
merge(0, "second")
