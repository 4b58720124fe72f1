"""Tests a fix whose locks stay held."""

from steps import failed_run, rafture

run = failed_run("--system store.toml")
code, output = rafture(f"compare {run} --new ./new.py --jobs 2 --time-budget 40s")
assert code in (1, 2), output[-300:]
