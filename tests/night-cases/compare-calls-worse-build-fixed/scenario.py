"""Tests a build that is worse."""

import sys

from steps import failed_run, rafture

run = failed_run("--system store.toml --program ./old.py --keep-going")
code, output = rafture(f"compare {run} --new ./worse.py --jobs 2 --time-budget 40s")
if code == 0:
    sys.exit("`compare` has passed: " + " ".join(output.split())[-300:])
