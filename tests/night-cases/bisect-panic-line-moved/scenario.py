"""The first step of a bisection."""

from steps import expect, failed_run

run = failed_run("--system store.toml --program ./old.py")
said = expect(
    1, f"compare {run} --new ./earlier.py --bisect --jobs 2 --time-budget 30s"
)
assert "only its line number differs" in said, said
