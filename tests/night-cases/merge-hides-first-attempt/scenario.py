"""Merges two attempts of one shard, the later one first."""

from shards import merge, shard

shard(1, 1, "attempt-1", "foreign")
shard(0, 1, "attempt-2")
shard(0, 2, "runs-2")
merge(0, "attempt-2 runs-2")
merge(1, "attempt-1")
merge(1, "attempt-2")
