"""Repeats a job in a store with what the cache of the documented workflow brings."""

import pathlib
import shutil

from shards import merge, shard

shard(4, 1, "runs-1", "start")
shard(0, 2, "runs-2")
merge(4, "runs-1 runs-2")
for file in pathlib.Path("all").glob("nightly/nights/*/*.json"):
    copy = "again" / file.relative_to("all")
    copy.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(file, copy)
again = "again"
assert "1 of 1 runs to make" in shard(0, 1, again)
merge(0, again)
