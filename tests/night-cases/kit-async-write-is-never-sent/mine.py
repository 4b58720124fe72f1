"""The kit with an asynchronous `write`."""

import client

send = client.Connection.write


async def write(self, key, value):
    send(self, key, value)


client.Connection.write = write
client.main()
