"""A commit that does not start."""

import sys

sys.exit("unknown setting: members")
