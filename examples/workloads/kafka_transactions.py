"""The client process of kafka-transactions.toml. kit.py is the kit for Python."""

import time
import uuid
from typing import Any

import kit
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

TOPIC, PARTITIONS, TIMEOUT_S = "numbers", 3, 2.5
# With the defaults, the driver would add minutes to an outage of the cluster.
QUICK: dict[str, Any] = {
    "enable.metrics.push": False,
    "log_level": 2,
    "socket.timeout.ms": 2000,
    "socket.connection.setup.timeout.ms": 1000,
    "reconnect.backoff.max.ms": 500,
}


class Connection:
    """Each transaction has its own producer and its own `transactional.id`.

    librdkafka speaks the old protocol of transactions, whichever version the broker has.
    There, a late commit can end the next transaction of the same id (KAFKA-17754).
    """

    def connect(self, node: str, host: str, port: int) -> None:
        self.common = QUICK | {"bootstrap.servers": f"{host}:{port}"}
        self.producer: Any = None

    def operation(self, name: str, key: str, value: Any) -> Any:
        partitions = [(int(key[1:]) + step) % PARTITIONS for step in (0, 1)]
        if name == "read-all":
            return [self.numbers(key, partition) for partition in partitions]
        producer, self.producer = self.transactional(), None
        producer.begin_transaction()
        for partition in partitions:
            producer.produce(TOPIC, key=key, value=str(value), partition=partition)
        if name == "commit":
            return producer.commit_transaction(TIMEOUT_S)
        # Otherwise the driver would drop the records before a broker has them.
        producer.flush(TIMEOUT_S)
        return producer.abort_transaction(TIMEOUT_S)

    def transactional(self) -> Any:
        if self.producer is None:
            own = {"transactional.id": uuid.uuid4().hex, "transaction.timeout.ms": 5000}
            producer = Producer(self.common | own | {"linger.ms": 0})
            try:
                producer.init_transactions(TIMEOUT_S)
                producer.list_topics(TOPIC, TIMEOUT_S)
            except Exception as error:
                raise kit.Refused(str(error)) from error
            self.producer = producer
        return self.producer

    def numbers(self, key: str, partition: int) -> list[int]:
        """An open transaction hides all later records. So a read must get to the end."""
        alone = {"group.id": "unused", "enable.auto.commit": False}
        quick = {"enable.partition.eof": True, "fetch.wait.max.ms": 5}
        place, found = TopicPartition(TOPIC, partition, 0), list[int]()
        everything = Consumer(
            self.common | alone | {"isolation.level": "read_uncommitted"}
        )
        consumer = Consumer(self.common | alone | quick)
        try:
            _, end = everything.get_watermark_offsets(place, TIMEOUT_S)
            consumer.assign([place])
            deadline = time.monotonic() + TIMEOUT_S
            while (left := deadline - time.monotonic()) > 0:
                if (record := consumer.poll(left)) is None:
                    break
                error = record.error()
                is_at_end = error and error.code() == KafkaError._PARTITION_EOF
                if error is None and record.key() == key.encode():
                    found.append(int(record.value() or 0))
                elif is_at_end and (record.offset() or 0) >= end:
                    return found
            raise kit.Refused("the end of the partition was not reached in time")
        finally:
            everything.close()
            consumer.close()

    def request(self, kind: str, argument: str) -> dict[str, Any]:
        """Answers when all replicas are in sync. The first request creates the topics."""
        topic = self.transactional().list_topics(TOPIC, TIMEOUT_S).topics[TOPIC]
        sizes = [len(partition.isrs) for partition in topic.partitions.values()]
        if sizes != [3] * PARTITIONS:
            raise kit.Refused("some replicas are not in sync")
        return {}

    def close(self) -> None:
        self.producer = None


kit.main(Connection)
