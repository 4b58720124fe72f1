"""Reads the summaries of a night without its first shard."""

import pathlib

from shards import merge, shard

shard(0, 2, "runs-2")
merge(2, "runs-2")
for file in ("junit.xml", "night.html", "summary.json", "summary.md"):
    text = pathlib.Path("all/nightly/nights/7", file).read_text()
    assert "Shard 1/2 is missing" in text, file
