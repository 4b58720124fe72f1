"""Writes are dropped, and reads are late."""

from server import main

main("lost-write=2 stale")
