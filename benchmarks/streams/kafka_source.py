#!/usr/bin/env python3
"""Times streams that read Kafka, against a bare consumer, Bytewax and Quix Streams. It starts one broker.

``count``: a one-minute tumbling count by user. ``totals``: a running total by user, against the peers alone.
``avro``: the count from Avro messages, against a loop that also decodes each with fastavro. The peers are left out.

Messages are 46 bytes of JSON, a millisecond apart, of 1,000 users in four partitions. A user stays in one partition.
The loop calls ``consume(1000)``, checks each message's error and takes its value. Its settings of librdkafka are
recorded from the stream's consumer. The peers have their defaults, so Bytewax keeps no recovery state, and they read
fewer messages. Every answer is checked; that of the loop is its number of messages.

``million_cpu_s`` is the processor time for a million messages, without start-up and without the broker's.
``paired_runs.py`` has the method.

Run: tests/stores/install DIR, and set MRCORE_TEST_SERVERS=DIR
     benchmarks/streams/kafka_source.py --bytewax PYTHON --quix PYTHON

Each PYTHON is of an environment with ``bytewax[kafka]`` or ``quixstreams``. Without it, that peer is left out.
"""

from __future__ import annotations

import argparse
import collections
import io
import json
import random
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import fastavro
from kafka_source_job import AVRO_SCHEMA, TOTAL_DIVISOR, WINDOW_MS, Topic
from paired_runs import HERE, Program, Workload, entrant, part_files, time_without_startup

from benchmarks.timing import Run, absolute, benchmark, option_parser, positive
from tests.stores.kafka_server import Kafka, kafka
from tests.stores.schema_registry import SchemaRegistry

CASES = ("count", "totals", "avro")
USERS = 1000
PARTITIONS = 4
STARTUP_MESSAGES = 2 * USERS
FIRST_MS = 1_767_225_600_000
LAST_MS = FIRST_MS + 86_400_000
"""Each user's last message has this time. Quix Streams closes a key's window only at a later message of that key."""


class Topics:
    """Fills a topic for each format and number of messages, once."""

    def __init__(self, broker: Kafka, registry: SchemaRegistry, scratch: Path) -> None:
        self._registry = registry
        self._broker = broker
        self._scratch = scratch
        self._workloads: dict[tuple[str, int], Workload] = {}

    def workload(self, case: str, message_count: int) -> Workload:
        """Returns the input of a program, with the check of its answer."""
        if (case, message_count) not in self._workloads:
            is_avro = case.endswith("avro")
            folder = self._scratch / f"{'avro' if is_avro else 'json'}-{message_count}"
            if not folder.exists():
                folder.mkdir()
                name = self._fill(message_count, is_avro)
                Topic(self._broker.brokers, name, PARTITIONS, message_count, self._registry.url).write(folder)
            answer = collections.Counter(_answer(case, message_count))
            self._workloads[case, message_count] = Workload(folder, partial(_difference, answer))
        return self._workloads[case, message_count]

    def _fill(self, message_count: int, is_avro: bool) -> str:
        name = self._broker.new_topic(PARTITIONS)
        producer = self._broker.producer({"linger.ms": 50})
        encode = _avro_encoder(self._registry.register(f"{name}-value", AVRO_SCHEMA)) if is_avro else _as_json
        for index, (time_ms, user, amount) in enumerate(_events(message_count)):
            producer.produce(name, encode(time_ms, user, amount), b"u%03d" % user, user % PARTITIONS)
            if index % 50_000 == 0:
                producer.flush()
        producer.flush()
        if sum(self._broker.end_offsets(name)) != message_count:
            raise SystemExit("the broker has not taken all messages")
        return name


def _as_json(time_ms: int, user: int, amount: int) -> bytes:
    return b'{"ts":%d,"user":"u%03d","amount":%d}' % (time_ms, user, amount)


def _avro_encoder(schema_id: int) -> Callable[[int, int, int], bytes]:
    schema = fastavro.parse_schema(AVRO_SCHEMA)

    def encode(time_ms: int, user: int, amount: int) -> bytes:
        body = io.BytesIO()
        fastavro.schemaless_writer(body, schema, {"ts": time_ms, "user": f"u{user:03}", "amount": amount})
        return b"\0" + schema_id.to_bytes(4) + body.getvalue()

    return encode


def _events(count: int) -> Iterator[tuple[int, int, int]]:
    """Yields the time, the user and the amount of each message."""
    draw = random.Random(1).random
    for index in range(count - USERS):
        yield FIRST_MS + index, int(USERS * draw()), 10 + int(90 * draw())
    for user in range(USERS):
        yield LAST_MS, user, 10


def _answer(case: str, message_count: int) -> Iterable[tuple[object, ...]]:
    """Returns the values of the rows that a case must write."""
    if case.startswith("loop"):
        return [(message_count,)]
    if case == "totals":
        return _totals(message_count)
    events = _events(message_count)
    counts = collections.Counter((time_ms - time_ms % WINDOW_MS, user) for time_ms, user, _ in events)
    return [(start_ms, f"u{user:03}", count) for (start_ms, user), count in counts.items() if start_ms != LAST_MS]


def _totals(message_count: int) -> Iterator[tuple[str, int]]:
    totals = [0] * USERS
    for _, user, amount in _events(message_count):
        totals[user] += amount
        if totals[user] % TOTAL_DIVISOR == 0:
            yield f"u{user:03}", totals[user]


def _difference(answer: collections.Counter[tuple[object, ...]], out: Path) -> str | None:
    rows = [json.loads(line) for path in part_files(out) for line in path.read_bytes().splitlines()]
    values = [_values_of(row) for row in rows]
    found = collections.Counter(one for one in values if one[0] != LAST_MS)
    if found == answer:
        return None
    return f"it lacks rows such as {[*(answer - found)][:3]}, and has others such as {[*(found - answer)][:3]}"


def _values_of(row: dict[str, object]) -> tuple[object, ...]:
    if "window_start" not in row:
        return tuple(row.values())
    start = row["window_start"]
    if isinstance(start, str):
        start = round(1000 * datetime.fromisoformat(start).replace(tzinfo=UTC).timestamp())
    return start, row["user"], row["n"]


def time_case(case: str, options: argparse.Namespace, topics: Topics, scratch: Path) -> dict[str, list[Run]]:
    """Returns the runs of each program."""
    programs = {"mrcore": Program(sys.executable, "kafka_source_mrcore.py", case)}
    if options.before:
        programs["before"] = Program(options.before, "kafka_source_mrcore.py", case)
    if case != "totals":
        name, loop_case = ("a bare loop with fastavro", "loop-avro") if case == "avro" else ("a bare loop", "loop")
        settings = _consumer_settings(topics, scratch / f"settings-{case}")
        programs[name] = Program(sys.executable, "kafka_source_loop.py", loop_case, (settings,))
    message_counts = dict.fromkeys(programs, options.avro_messages if case == "avro" else options.messages)
    for name, python, script in (
        ("Bytewax", options.bytewax, "kafka_source_bytewax.py"),
        ("Quix Streams", options.quix, "kafka_source_quix.py"),
    ):
        if python and case != "avro":
            programs[name] = Program(python, script, case)
            message_counts[name] = options.peer_messages
    entrants = {}
    for name, program in programs.items():
        full = topics.workload(program.case, message_counts[name])
        entrants[name] = entrant(program, full, topics.workload(program.case, STARTUP_MESSAGES), scratch)
    runs = time_without_startup(entrants, options.rounds)
    for name, message_count in message_counts.items():
        for run in runs[name]:
            run["million_cpu_s"] = 1e6 * run["net_cpu_s"] / (message_count - STARTUP_MESSAGES)
    return runs


def _consumer_settings(topics: Topics, folder: Path) -> str:
    """Returns the settings of a stream's consumer, as JSON."""
    source = topics.workload("count", STARTUP_MESSAGES).folder
    command = [sys.executable, HERE / "kafka_source_mrcore.py", "settings", source, folder]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def main() -> None:
    parser = option_parser(__doc__, CASES)
    parser.add_argument("--messages", type=positive, default=3_000_000, help="for mrcore and the loop")
    parser.add_argument("--avro-messages", type=positive, default=600_000)
    parser.add_argument("--peer-messages", type=positive, default=200_000, help="for Bytewax and Quix Streams")
    parser.add_argument("--bytewax", type=absolute, metavar="PYTHON", help="an interpreter that has bytewax[kafka]")
    parser.add_argument("--quix", type=absolute, metavar="PYTHON", help="an interpreter that has quixstreams")
    parser.add_argument("--before", type=absolute, metavar="PYTHON", help="with another release of mrcore")
    options = parser.parse_args()
    if min(options.messages, options.avro_messages, options.peer_messages) <= STARTUP_MESSAGES:
        parser.error(f"start-up is timed on {STARTUP_MESSAGES} messages: ask for more than that")
    with benchmark(options) as (scratch, report), kafka() as broker, SchemaRegistry() as registry:
        topics = Topics(broker, registry, scratch)
        for case in options.cases:
            report.add_peers(case, time_case(case, options, topics, scratch))


if __name__ == "__main__":
    main()
