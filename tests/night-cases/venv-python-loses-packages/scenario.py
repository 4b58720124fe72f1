"""Makes a kit whose driver is in a virtual environment."""

import pathlib
import re
import venv

from steps import expect

expect(0, "init --client python mine")
venv.create("mine/.venv", symlinks=True)
(
    next(pathlib.Path("mine/.venv").glob("lib/*/site-packages")) / "kvdriver.py"
).write_text("")
pathlib.Path("mine/start.py").write_text(
    "import kvdriver\nimport client\nclient.main()\n"
)
description = pathlib.Path("mine/store.toml")
description.write_text(
    re.sub(
        r"(?m)^exec = .*",
        'exec = [".venv/bin/python", "start.py"]',
        description.read_text(),
    )
)
expect(
    0,
    "run --system mine/store.toml --nodes 1 --rate 20 --faults none --time-limit 1s --recovery-time 200ms --store inner",
)
