#!/usr/bin/env python3
"""Times ``write_kafka`` in a stream beside a bare transactional loop of confluent-kafka that sends the same messages.

``keyless``: each message is a JSON object of 46 bytes. ``keyed``: it also has one of 1,000 users as its key. The topic
has four partitions. The stream follows a file of JSON lines, and has its default options. The loop reads finished
messages and keys from files, and commits every 100,000; it parses nothing and stores no cursor.

A consumer with ``read_committed`` must get the same messages from each run, and keyed ones in the same partitions.
``paired_runs.py`` has the method; the broker's processor time does not count. A ratio above 1 means that the stream is
faster. Without ``--brokers``, the script starts the broker that ``tests/stores/install`` has installed.

Run: benchmarks/streams/kafka_sink.py --rows 3000000 --pairs 3
"""

from __future__ import annotations

import argparse
import contextlib
import functools
import sys
import tempfile
import uuid
from collections.abc import Iterator
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from paired_runs import HERE, Program, RunSettings, Workload, report, time_programs

CASES = ("keyless", "keyed")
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
        self._admin = AdminClient({"bootstrap.servers": brokers})
        self._partitions: dict[bytes, int] = {}  # by key, as the first run has chosen them
        self._create()

    def _create(self) -> None:
        self._name = f"benchmark-{uuid.uuid4().hex[:12]}"
        self._admin.create_topics([NewTopic(self._name, PARTITIONS)])[self._name].result(WAIT_S)
        self._name_file.write_text(self._name)

    def close(self) -> None:
        self._admin.delete_topics([self._name])[self._name].result(WAIT_S)

    def difference(self, case: str, row_count: int, out: Path) -> str | None:
        """Says how the topic differs from the input, and replaces it."""
        expected = sum(hash((key if case == "keyed" else None, value)) for key, value in messages(row_count))
        found = 0
        count = 0
        for key, value, partition in self._committed():
            if key is not None and self._partitions.setdefault(key, partition) != partition:
                return f"key {key!r} is in partitions {self._partitions[key]} and {partition}"
            found += hash((key, value))
            count += 1
        self.close()
        self._create()
        return None if (count, found) == (row_count, expected) else f"{count:,} messages are not the {row_count:,} rows"

    def _committed(self) -> Iterator[tuple[bytes | None, bytes, int]]:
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
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=CASES)
    parser.add_argument("--rows", type=int, default=3_000_000)
    parser.add_argument("--pairs", type=int, default=3)
    parser.add_argument("--cores", type=int, default=2)
    parser.add_argument("--brokers", help="a running cluster, in which topics named benchmark-* are made and deleted")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kafka-sink-")))
        brokers = options.brokers
        if brokers is None:
            sys.path.append(str(HERE.parents[1]))
            from tests.stores.kafka_server import kafka

            brokers = stack.enter_context(kafka()).brokers
        topic = stack.enter_context(contextlib.closing(Topic(brokers, scratch / "topic")))
        sizes = {scratch / "full": options.rows, scratch / "almost-empty": STARTUP_ROWS}
        for folder, row_count in sizes.items():
            write_input(folder, row_count)
        for case in options.cases:
            programs = [
                Program(name, sys.executable, "kafka_sink_programs.py", case, (name, brokers, str(scratch / "topic")))
                for name in ("stream", "loop")
            ]
            full, almost_empty = [
                Workload(folder, functools.partial(topic.difference, case, size)) for folder, size in sizes.items()
            ]
            timings = time_programs(programs, full, almost_empty, RunSettings(scratch, options.cores, options.pairs))
            report(case, options.rows, timings)


if __name__ == "__main__":
    main()
