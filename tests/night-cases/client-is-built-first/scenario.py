"""Tries the Python kit with a client that exists only after some seconds."""

import pathlib

from steps import expect

expect(0, "init --client python mine")
description = pathlib.Path("mine/store.toml")
build = f'["sh", "-c", "sleep 4; cp $0/*.py $1", "{description.parent.resolve()}", "{{cluster-folder}}"]'
text = description.read_text().replace('"client.py"', '"{cluster-folder}/client.py"')
step = f"[start]\nbefore-cluster = [{{ command = {build} }}]"
description.write_text(text.replace("[start]", step))
assert "before-cluster` still run" in expect(0, "doctor mine/store.toml")
