"""The kit with a driver that returns 0 for a missing key."""

import client

read = client.Connection.read
client.Connection.read = lambda self, key: read(self, key) or 0
client.main()
