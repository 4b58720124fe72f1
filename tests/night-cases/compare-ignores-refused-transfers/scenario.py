"""Tests a fix that refuses most writes."""

from steps import expect, failed_run

run = failed_run("--system store.toml")
expect(1, f"compare {run} --new ./new.py --jobs 2 --time-budget 60s")
