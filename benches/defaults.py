#!/usr/bin/env python3
"""Measures which published bugs the simulator finds with default flags (benches/published-bugs.md).

Usage: benches/defaults.py RAFTURE FOLDER FIRST_SEED [BUG ...]

A bug counts if two of three seeds find it, so a third search is made only after a tie. The same command resumes.
`cargo xtask record` ties a signature to its bug by a clean search of the good version, at times with masks.
No search has them here. But unless the signature is a panic, the case must lack all that they mask.
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
Table = dict[str, Any]


def search(system: Table, bug: Table, seed: int, end: str) -> list[Table]:
    """The findings with the bug's signature. The flag `end` only says when the search ends."""
    store = Path(sys.argv[2], f"{bug['id']}.{seed}{end.partition('=')[0]}").resolve()
    result = store / "findings.jsonl"
    if not result.exists():
        adaptor = f"VERSION={bug['bad']} adaptors/{system['adaptor']}/run"
        command = [str(Path(sys.argv[1]).resolve()), "sim", f"--adaptor={adaptor}", end]
        command += [
            "--json",
            "--cpu-time=5m",
            "--jobs=1",
            f"--seed={seed}",
            f"--store={store}",
        ]
        ended = subprocess.run(
            command, cwd=ROOT, capture_output=True, text=True, check=False
        )
        if ended.returncode not in (0, 1):
            sys.exit(ended.stderr)
        store.mkdir(parents=True, exist_ok=True)
        (store / "log").write_text(ended.stderr)
        result.write_text(ended.stdout)
    findings = map(json.loads, result.read_text().splitlines())
    return [one for one in findings if re.search(bug["signature"], one["signature"])]


def is_within_masks(system: Table, bug: Table, finding: Table, file: str) -> bool:
    case, words = json.loads(Path(file).read_text()), system.get("flags", "").split()
    flags = dict(zip(words[::2], words[1::2], strict=True))
    if any(
        one.split("/")[0] not in bug.get("without", "").split(",")
        for one in case["passes"]
    ):
        return False
    if finding["check"] == "failure":
        return True
    settings = [f"{name}={value}" for name, value in case["settings"].items()]
    masked = flags.get("--without", "").split(",")
    return (
        int(flags.get("--nodes", case["nodes"])) == case["nodes"]
        and flags.get("--option") in [None, *settings]
        and not any(f'"{name}"' in json.dumps(case["steps"]) for name in masked if name)
    )


def attempt(system: Table, bug: Table, seed: int) -> str:
    """The CPU time until the bug, or nothing. After another bug with the signature, only a whole search can tell."""
    for end in [f"--look-for={bug['signature']}", "--keep-going"]:
        findings = search(system, bug, seed, end)
        for one in findings:
            if any(
                is_within_masks(system, bug, one, case["case"])
                for case in [one, *one["others"]]
            ):
                seconds = None if end == "--keep-going" else one["processor_seconds"]
                time = "in the whole search" if seconds is None else f"{seconds:.1f} s"
                return time + " (warning)" * bool(one["stricter_than_safety"])
        if not findings:
            break
    return ""


def main() -> None:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    for file in sorted(ROOT.glob("xtask/src/record/bugs/*.toml")):
        system = tomllib.loads(file.read_text())
        for bug in system["bug"] if "adaptor" in system else []:
            is_wanted = not sys.argv[4:] or bug["id"] in sys.argv[4:]
            if is_wanted and "good" in bug and "missed" not in bug:
                times = [
                    attempt(system, bug, int(sys.argv[3]) + more) for more in (0, 1)
                ]
                if any(times) and not all(times):
                    times.append(attempt(system, bug, int(sys.argv[3]) + 2))
                outcome = "found" if times.count("") < 2 else "missed"
                print(
                    bug["id"],
                    outcome,
                    *(time or "-" for time in times),
                    sep=" | ",
                    flush=True,
                )


if __name__ == "__main__":
    main()
