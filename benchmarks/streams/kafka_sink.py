#!/usr/bin/env python3
"""Times ``write_kafka`` in a stream beside a bare transactional loop of confluent-kafka that sends the same messages.

Each message is a JSON object of 46 bytes, and has one of 1,000 users as its key. The topic has four partitions. The
stream follows a file of JSON lines, and has its default options. The loop reads finished messages and keys from files,
and commits every 100,000; it parses nothing and stores no cursor.

A consumer with ``read_committed`` must get the same messages from each run, in the same partitions. ``paired_runs.py``
has the method; the broker's processor time does not count.

Run: tests/stores/install DIR, and set MRCORE_TEST_SERVERS=DIR
     benchmarks/streams/kafka_sink.py --rows 1000000
"""

from __future__ import annotations

import contextlib
import functools
import sys
import uuid
from collections.abc import Iterator
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from paired_runs import Program, Workload, entrant, time_without_startup

from benchmarks.timing import benchmark, option_parser, positive
from tests.stores.kafka_server import kafka

PROGRAMS = {"mrcore": "stream", "a bare transactional loop": "loop"}
PARTITIONS = 4
USERS = 1000
STARTUP_ROWS = 100
WAIT_S = 60


def messages(row_count: int) -> Iterator[tuple[bytes, bytes]]:
    for number in range(row_count):
        user = b"u%03d" % (number * 7919 % USERS)
        yield user, b'{"id":%d,"user":"%s","amount":%d}' % (1_000_000_000 + number, user, 1000 + number % 9000)


class Topic:
    """The topic of the next run. Each check replaces it, so that no run pays for making one."""

    def __init__(self, brokers: str, name_file: Path) -> None:
        self._brokers = brokers
        self._name_file = name_file
        # The client cannot be closed, and would log that the broker has gone. Its requests still raise their errors.
        self._admin = AdminClient({"bootstrap.servers": brokers, "log_level": 0})
        self._partitions: dict[bytes, int] = {}  # by key, as the first run has chosen them
        self._create()

    def _create(self) -> None:
        self._name = f"benchmark-{uuid.uuid4().hex[:12]}"
        self._admin.create_topics([NewTopic(self._name, PARTITIONS)])[self._name].result(WAIT_S)
        self._name_file.write_text(self._name)

    def close(self) -> None:
        self._admin.delete_topics([self._name])[self._name].result(WAIT_S)

    def difference(self, row_count: int, out: Path) -> str | None:
        """Says how the topic differs from the input, and replaces it."""
        expected = sum(map(hash, messages(row_count)))
        found = 0
        count = 0
        for key, value, partition in self._committed():
            if self._partitions.setdefault(key, partition) != partition:
                return f"key {key!r} is in partitions {self._partitions[key]} and {partition}"
            found += hash((key, value))
            count += 1
        self.close()
        self._create()
        return None if (count, found) == (row_count, expected) else f"{count:,} messages are not the {row_count:,} rows"

    def _committed(self) -> Iterator[tuple[bytes, bytes, int]]:
        settings = {
            "bootstrap.servers": self._brokers,
            "group.id": "benchmark",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": "read_committed",
            "fetch.queue.backoff.ms": 10,
            "fetch.wait.max.ms": 100,
        }
        with contextlib.closing(Consumer(settings)) as consumer:
            consumer.assign([TopicPartition(self._name, number, OFFSET_BEGINNING) for number in range(PARTITIONS)])
            ended = set()
            while len(ended) < PARTITIONS:
                for message in consumer.consume(10_000, 0.1):
                    if message.error() is None:
                        yield message.key(), message.value(), message.partition()
                    elif message.error().name() == "_PARTITION_EOF":
                        ended.add(message.partition())


def write_input(folder: Path, row_count: int) -> None:
    folder.mkdir()
    with (folder / "keys.txt").open("wb") as keys, (folder / "rows.jsonl").open("wb") as values:
        for key, value in messages(row_count):
            keys.write(key + b"\n")
            values.write(value + b"\n")


def main() -> None:
    parser = option_parser(__doc__)
    parser.add_argument("--rows", type=positive, default=1_000_000)
    options = parser.parse_args()
    with (
        benchmark(options) as (scratch, report),
        kafka() as broker,
        contextlib.closing(Topic(broker.brokers, scratch / "topic")) as topic,
    ):
        workloads = []
        for folder, row_count in ((scratch / "full", options.rows), (scratch / "almost-empty", STARTUP_ROWS)):
            write_input(folder, row_count)
            workloads.append(Workload(folder, functools.partial(topic.difference, row_count)))
        target = (broker.brokers, str(scratch / "topic"))
        entrants = {
            name: entrant(Program(sys.executable, "kafka_sink_programs.py", kind, target), *workloads, scratch)
            for name, kind in PROGRAMS.items()
        }
        report.add_peers("keyed", time_without_startup(entrants, options.rounds))


if __name__ == "__main__":
    main()
