"""A store in memory that speaks gRPC, with reflection. n1 always leads.

Its arguments are its name, its address, and perhaps a file with a key and a certificate.
"""

import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from grpc_reflection.v1alpha import reflection

types, services = grpc.protos_and_services("grpc_store.proto")
leads, address, values = sys.argv[1] == "n1", sys.argv[2], {}


class Store:
    def Get(self, pair, call):
        if not leads:
            return types.Pair(elsewhere=True)
        if pair.key not in values:
            call.abort(grpc.StatusCode.NOT_FOUND, "")
        return types.Pair(value=values[pair.key])

    def Put(self, pair, call):
        values[pair.key] = pair.value
        return types.PutReply(elsewhere=not leads)

    def Status(self, _, call):
        call.set_trailing_metadata([("term", "7")])
        return types.StatusReply(role="LEADER" if leads else "FOLLOWER")


server = grpc.server(ThreadPoolExecutor(4), compression=grpc.Compression.Gzip)
services.add_StoreServicer_to_server(Store(), server)
reflection.enable_server_reflection(["test.store.Store"], server)
if sys.argv[3:]:
    pem = Path(sys.argv[3]).read_bytes()
    server.add_secure_port(address, grpc.ssl_server_credentials([(pem, pem)]))
else:
    server.add_insecure_port(address)
server.start()
server.wait_for_termination()
