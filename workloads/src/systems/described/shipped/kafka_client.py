"""The client process of kafka.toml and kafka-cluster.toml. It uses confluent-kafka, the Python binding of librdkafka.

The workload begins new logs all the time, and a new topic would need the controller. So all logs
share the partitions of one topic, and the key of a record names its log.
"""

import io
import json
import socket
import struct
import sys
import time
from functools import cache
from typing import Any

from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)

Body = dict[str, Any]

ADDRESS, ACKS = sys.argv[1:]
TOPIC = "logs"
PARTITIONS = 3
# rafture replaces a process that has not answered for 3 s.
TIMEOUT_S = 1.5
# Error codes: the request had no effect, and its outcome is unknown.
UNAVAILABLE, UNKNOWN = 11, 13
COMMON: dict[str, Any] = {
    "bootstrap.servers": ADDRESS,
    "enable.metrics.push": False,
    "log_level": 2,
    # With the defaults, the driver would add minutes to an outage of the cluster.
    "socket.timeout.ms": 1500,
    "socket.connection.setup.timeout.ms": 1000,
    "reconnect.backoff.max.ms": 500,
    "topic.metadata.refresh.interval.ms": 2000,
    "metadata.max.age.ms": 60000,
}


@cache
def producer() -> Producer:
    # Idempotence needs all replicas. Without it, a retry could add a record twice.
    safe = {"enable.idempotence": True} if ACKS == "all" else {"retries": 0}
    quick = {"linger.ms": 0, "delivery.timeout.ms": int(1000 * TIMEOUT_S)}
    return Producer(COMMON | {"acks": ACKS} | safe | quick)


@cache
def consumer() -> Consumer:
    # The driver demands a group, but the consumer never joins it.
    alone = {
        "group.id": "unused",
        "enable.auto.commit": False,
        "auto.offset.reset": "earliest",
    }
    quick = {
        "enable.partition.eof": True,
        "fetch.wait.max.ms": 5,
        "fetch.error.backoff.ms": 100,
    }
    return Consumer(COMMON | alone | quick)


def error(code: int, reason: object) -> Body:
    return {"type": "error", "code": code, "text": str(reason)}


def send(body: Body) -> Body:
    reports: list[Any] = []
    producer().produce(
        TOPIC,
        key=body["key"],
        value=str(body["msg"]),
        partition=int(body["key"]) % PARTITIONS,
        on_delivery=lambda _, record: reports.append(record),
    )
    while not reports:
        producer().poll(TIMEOUT_S)
    failure, offset = reports[0].error(), reports[0].offset()
    # The driver retries, and reports only its last error. An earlier attempt may have taken effect.
    if failure or offset is None or offset < 0:
        return error(UNKNOWN, failure or "the broker has not named the offset")
    return {"type": "send_ok", "offset": offset}


def poll(body: Body) -> Body:
    """Reads to the end of the partition, because an empty result says that the log has ended."""
    [(log, start)] = body["offsets"].items()
    messages: list[tuple[int, Any]] = []
    deadline = time.monotonic() + TIMEOUT_S
    consumer().assign([TopicPartition(TOPIC, int(log) % PARTITIONS, start)])
    try:
        while (
            record := consumer().poll(max(0, deadline - time.monotonic()))
        ) is not None:
            if failure := record.error():
                if failure.code() != KafkaError._PARTITION_EOF:
                    return error(UNAVAILABLE, failure)
                return {"type": "poll_ok", "msgs": {log: messages}}
            offset = record.offset() or 0
            # If the offset is out of range, the driver goes back to the first record.
            if record.key() == log.encode() and offset >= start:
                messages.append((offset, json.loads(record.value() or "null")))
        return error(UNAVAILABLE, "the end of the partition was not reached in time")
    finally:
        consumer().unassign()


def ready(_: Body) -> Body:
    """Whether all replicas are in sync. The first request creates the topic."""
    topic = producer().list_topics(TOPIC, TIMEOUT_S).topics[TOPIC]
    partitions = topic.partitions.values()
    if partitions and all(len(one.isrs) == len(one.replicas) for one in partitions):
        return {"type": "ready_ok"}
    return error(UNAVAILABLE, topic.error or "some replicas are not in sync")


def partitions(_: Body) -> Body:
    """What this broker knows of each partition. The driver returns neither leader epochs nor eligible replicas."""
    host, port = ADDRESS.rsplit(":", 1)
    # `DescribeTopicPartitions` in version 0, for one topic and without a cursor. The length of a list or a text
    # is stored plus one, and each structure ends with a zero for its tagged fields.
    head = struct.pack(">hhihB", 75, 0, 0, -1, 0)
    topics = bytes([2, len(TOPIC) + 1]) + TOPIC.encode() + b"\0"
    request = head + topics + struct.pack(">ibB", PARTITIONS, -1, 0)
    try:
        with socket.create_connection((host, int(port)), TIMEOUT_S) as connection:
            connection.sendall(struct.pack(">i", len(request)) + request)
            stream = connection.makefile("rb")
            response = io.BytesIO(stream.read(struct.unpack(">i", stream.read(4))[0]))
    except (OSError, struct.error) as failure:
        return error(UNAVAILABLE, failure)

    def number(size: int = 4) -> int:
        return int.from_bytes(response.read(size), signed=True)

    def length() -> int:
        """All lists and texts here are so short that one byte has their length."""
        return max(0, number(1) - 1)

    def numbers() -> list[int]:
        return [number() for _ in range(length())]

    # The head, the number of topics, and the error, name, id and kind of the only one.
    response.read(9 + 1 + 2)
    response.read(length() + 16 + 1)
    found = {}
    for _partition in range(length()):
        number(2)
        index, leader, epoch = number(), number(), number()
        replicas, isr, elr, _last_elr, _offline = (numbers() for _ in range(5))
        number(1)
        found[index] = {
            "leader": leader,
            "epoch": epoch,
            "replicas": replicas,
            "isr": isr,
            "elr": elr,
        }
    return {"type": "partitions_ok", "partitions": found}


def answer(body: Body) -> Body:
    if body["type"] == "init":
        return {"type": "init_ok"}
    try:
        kinds = {"send": send, "poll": poll, "ready": ready, "partitions": partitions}
        return kinds[body["type"]](body)
    except KafkaException as failure:
        # An idempotent producer is of no use after a fatal error.
        producer.cache_clear()
        return error(UNKNOWN, failure)


for line in sys.stdin:
    message = json.loads(line)
    reply = answer(message["body"]) | {"in_reply_to": message["body"]["msg_id"]}
    print(
        json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}),
        flush=True,
    )
