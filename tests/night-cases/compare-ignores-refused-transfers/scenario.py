"""Tests a fix that refuses most writes."""

from steps import failed_run, rafture

run = failed_run("--system store.toml")
code, output = rafture(f"compare {run} --new ./new.py --jobs 2 --time-budget 40s")
assert code in (1, 2) and "`transfer` operations" in output, output[-300:]
