"""Runs the Python kit with one changed function against the built-in node."""

import pathlib
import shutil
import sys

from steps import expect, rafture

expect(0, "init --client python kit")
shutil.copy("mine.py", "kit")
description = pathlib.Path("kit/store.toml")
description.write_text(description.read_text().replace('"client.py"', '"mine.py"'))
code, output = rafture(
    "run --system kit/store.toml --nodes 1 --rate 50 --seed 1 --faults none --time-limit 2s --recovery-time 200ms --store inner"
)
if code not in (0, 4) or "`decode`" in output:
    sys.exit(f"exit code {code}: {' '.join(output.split())[-450:]}")
