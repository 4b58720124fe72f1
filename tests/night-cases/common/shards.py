"""The jobs of a night with two shards."""

import pathlib

from steps import expect


def shard(code, number, store, switches="", night="--night 7"):
    """The server has these switches only during this job."""
    pathlib.Path("switches").write_text(switches)
    job = f"campaign sharded.toml {night} --shard {number}/2 --store {store}"
    output = expect(code, job)
    pathlib.Path("switches").unlink()
    return output


def merge(code, stores):
    return expect(code, f"campaign merge {stores} --store all")


def change(file, line):
    path = pathlib.Path(file)
    path.write_text(f"{line}\n{path.read_text()}")
