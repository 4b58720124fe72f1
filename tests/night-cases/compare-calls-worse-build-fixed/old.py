"""Writes are dropped."""

from server import main

main("lost-write=2")
