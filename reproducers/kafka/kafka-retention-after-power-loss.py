"""Shows without rafture that Kafka deletes synced records after a power loss.

    sudo CLASSPATH='kafka/libs/*' python3 kafka-retention-after-power-loss.py [--control]

It needs confluent-kafka. One broker writes to ext4 on a loop device. A copy of the device's image
has what a disk would have after a power loss. The control syncs the file system before the copy.
"""

import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import chdir, contextmanager
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition

CLIENT = {"bootstrap.servers": "127.0.0.1:19092", "log_level": 0}
PROPERTIES = """
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:19093
listeners=PLAINTEXT://127.0.0.1:19092,CONTROLLER://127.0.0.1:19093
controller.listener.names=CONTROLLER
log.dirs=disk/kafka
log.flush.interval.messages=1
# These only shorten the waiting.
log.roll.ms=1000
log.flush.offset.checkpoint.interval.ms=500
log.initial.task.delay.ms=0
log.retention.check.interval.ms=100
broker.session.timeout.ms=4000
"""


def run(line: str) -> None:
    subprocess.run(line.split(), check=True, capture_output=True)


def happens(fact: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + 10
    while not fact() and time.monotonic() < deadline:
        time.sleep(0.1)
    return fact()


@contextmanager
def broker(image: str) -> Iterator["subprocess.Popen[bytes]"]:
    run(f"mount -o loop {image} disk")
    try:
        run("java kafka.tools.StorageTool format -g -t cmV0ZW50aW9uLXRlc3QtMQ -c conf")
        run("sync -f disk")
        command = ["java", "kafka.Kafka", "conf"]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
            try:
                yield process
            finally:
                process.kill()
    finally:
        run("umount disk")


def send(age_s: int) -> None:
    producer = Producer(CLIENT | {"acks": "all"})
    producer.produce("t", "record", timestamp=int(1000 * (time.time() - age_s)))
    assert producer.flush(120) == 0


with tempfile.TemporaryDirectory() as folder, chdir(folder):
    Path("conf").write_text(PROPERTIES)
    Path("disk").mkdir()
    run("mkfs.ext4 -b 4096 before 200M")
    with broker("before") as server:
        # The second record begins a new segment.
        send(age_s=2)
        send(age_s=0)
        checkpoint = Path("disk/kafka/recovery-point-offset-checkpoint")
        assert happens(lambda: "t 0 2" in checkpoint.read_text())
        send(age_s=0)
        marks = Path("disk/kafka/replication-offset-checkpoint")
        assert happens(lambda: "t 0 3" in marks.read_text())
        server.send_signal(signal.SIGSTOP)
        if "--control" in sys.argv:
            run("sync -f disk")
        run("cp before after")
    with broker("after"):
        send(age_s=0)
        consumer = Consumer(CLIENT | {"group.id": "unused"})
        partition = TopicPartition("t", 0)
        is_lost = happens(lambda: consumer.get_watermark_offsets(partition, 30)[0] > 0)
        consumer.close()
print("the first record is lost" if is_lost else "no record is lost")
sys.exit(is_lost)
