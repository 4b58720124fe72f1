"""Makes a run in one checkout, and compares it in another one."""

import os
import shutil

from steps import expect, failed_run

os.mkdir("runner")
for file in ("store.toml", "store.py", "server.py", "orders.py"):
    shutil.copy(file, "runner")
with open("runner/switches", "w") as switches:
    switches.write("rust")
run = failed_run(f"--system {os.path.abspath('runner/store.toml')}", "runner")
os.rename("runner", "laptop")
compare = f"compare {run} --new ./server.py --jobs 1 --time-budget 20s"
expect(1, compare, "laptop")
os.rename("laptop/store.toml", "laptop/renamed.toml")
said = expect(254, compare, "laptop")
assert "--system" in said and "rafture init" not in said, said
expect(1, f"{compare} --system renamed.toml", "laptop")
