"""The thread for metrics dies, and writes are dropped."""

from server import main

main("metrics lost-write=1")
