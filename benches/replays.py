#!/usr/bin/env python3
"""Measures whether an adaptor is deterministic (benches/adaptors.md).

Usage: benches/replays.py RAFTURE ADAPTOR CASES

It records the lines of a search. A new process then gets the same runs in reverse order, and must reply with the same bytes.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path


def main() -> None:
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    rafture, adaptor, cases = sys.argv[1:]
    with tempfile.TemporaryDirectory() as folder:
        recorder = f"tee {folder}/requests | {adaptor} | tee {folder}/replies"
        flags = ["--seeds", cases, "--jobs=1", "--look-for=^$", "--store", folder]
        subprocess.run([rafture, "sim", "--adaptor", recorder, *flags], check=False)
        requests = Path(folder, "requests").read_bytes().splitlines(keepends=True)
        replies = Path(folder, "replies").read_bytes().splitlines()
        starts = [i for i, line in enumerate(requests) if b'"type":"reset"' in line]
        # The last run is left out, because `tee` may be killed before it has saved all of it.
        runs = list(map(slice, starts, starts[1:]))[::-1]
        again = subprocess.run(
            adaptor,
            shell=True,
            input=requests[0] + b"".join(b"".join(requests[run]) for run in runs),
            stdout=subprocess.PIPE,
            env=os.environ | {"GOGC": "25", "RAFTURE_SCRATCH": folder},
            check=True,
        )
    lines = iter(again.stdout.splitlines()[1:])
    same = sum([next(lines) for _ in replies[run]] == replies[run] for run in runs)
    print(f"{same} of {len(runs)} runs are the same")
    sys.exit(not runs or same < len(runs))


if __name__ == "__main__":
    main()
