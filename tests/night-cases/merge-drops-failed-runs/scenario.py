"""Merges two attempts of one shard."""

from shards import merge, shard

shard(0, 1, "first")
shard(0, 2, "second")
shard(1, 2, "again", "foreign")
merge(1, "first second again")
