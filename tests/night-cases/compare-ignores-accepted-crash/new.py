"""The thread for metrics still dies."""

from server import main

main("metrics")
