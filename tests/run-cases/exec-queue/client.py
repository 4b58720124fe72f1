import json
import socket
import sys

link = socket.create_connection((sys.argv[1], int(sys.argv[2]))).makefile("rw")
for message in map(json.loads, sys.stdin):
    print(json.dumps(message["body"]), file=link, flush=True)
    print(
        json.dumps(
            {
                "src": message["dest"],
                "dest": message["src"],
                "body": json.loads(link.readline()),
            }
        ),
        flush=True,
    )
