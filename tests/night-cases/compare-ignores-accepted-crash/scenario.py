"""Accepts one failure of a run, and tests the fix of the other one."""

import re

from steps import expect, failed_run, rafture

run = failed_run("--system store.toml --program ./old.py --keep-going")
# The hint lists the signatures of the run.
_, hint = rafture(f"compare {run} --new ./new.py --signature none/none")
crash, anomaly = (
    re.search(kind + r"/[\w-]+", hint)[0] for kind in ("crash", "history")
)
expect(0, f"campaign accept {crash} --reason known")
expect(
    0, f"compare {run} --new ./new.py --signature {anomaly} --jobs 2 --time-budget 40s"
)
