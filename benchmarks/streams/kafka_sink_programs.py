"""The programs that kafka_sink.py times: ``kafka_sink_programs.py stream|loop INPUT FOLDER BROKERS TOPIC_FILE``."""

from __future__ import annotations

import itertools
import sys
from pathlib import Path

TRANSACTION_ROWS = 100_000


def stream(source: Path, folder: Path, brokers: str, topic: str) -> None:
    import mrcore as mr

    rows = mr.read_jsonl(source / "rows.jsonl", follow=True, schema={"id": "int", "user": "string", "amount": "int"})
    sink = rows.write_kafka(brokers, topic, key="user", run=False)
    mr.submit([sink], state=folder / "state").drain()


def loop(source: Path, folder: Path, brokers: str, topic: str) -> None:
    from confluent_kafka import Producer

    producer = Producer(
        {
            "bootstrap.servers": brokers,
            "transactional.id": topic,
            "partitioner": "murmur2_random",
            "linger.ms": 100,
            "queue.buffering.max.messages": 2 * TRANSACTION_ROWS,
        }
    )
    producer.init_transactions()
    produce = producer.produce
    with (source / "rows.jsonl").open("rb") as values, (source / "keys.txt").open("rb") as keys:
        while batch := b"".join(itertools.islice(values, TRANSACTION_ROWS)).splitlines():
            producer.begin_transaction()
            for value, key in zip(batch, b"".join(itertools.islice(keys, len(batch))).splitlines(), strict=True):
                produce(topic, value, key)
            producer.commit_transaction()


if __name__ == "__main__":
    program, source, folder, brokers, topic_file = sys.argv[1:]
    run = {"stream": stream, "loop": loop}[program]
    run(Path(source), Path(folder), brokers, Path(topic_file).read_text())
