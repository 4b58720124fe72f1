"""Most writes are refused."""

from server import main

main("unwilling")
