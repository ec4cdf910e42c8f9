"""The programs that kafka_sink.py times: ``kafka_sink_programs.py CASE INPUT FOLDER PROGRAM BROKERS TOPIC_FILE``."""

from __future__ import annotations

import itertools
import sys
from pathlib import Path

TRANSACTION_ROWS = 100_000


def stream(source: Path, folder: Path, brokers: str, topic: str, *, is_keyed: bool) -> None:
    import mrcore as mr

    rows = mr.read_jsonl(source / "rows.jsonl", follow=True, schema={"id": "int", "user": "string", "amount": "int"})
    sink = rows.write_kafka(brokers, topic, key="user" if is_keyed else None, run=False)
    mr.submit([sink], state=folder / "state").drain()


def loop(source: Path, folder: Path, brokers: str, topic: str, *, is_keyed: bool) -> None:
    from confluent_kafka import Producer

    producer = Producer({
        "bootstrap.servers": brokers, "transactional.id": topic, "partitioner": "murmur2_random",
        "linger.ms": 100, "queue.buffering.max.messages": 2 * TRANSACTION_ROWS,
    })  # fmt: skip
    producer.init_transactions()
    produce = producer.produce
    with (source / "rows.jsonl").open("rb") as values, (source / "keys.txt").open("rb") as keys:
        while batch := b"".join(itertools.islice(values, TRANSACTION_ROWS)).splitlines():
            producer.begin_transaction()
            if is_keyed:
                for value, key in zip(batch, b"".join(itertools.islice(keys, len(batch))).splitlines(), strict=True):
                    produce(topic, value, key)
            else:
                for value in batch:
                    produce(topic, value)
            producer.commit_transaction()


if __name__ == "__main__":
    case, source, folder, program, brokers, topic_file = sys.argv[1:]
    run = {"stream": stream, "loop": loop}[program]
    run(Path(source), Path(folder), brokers, Path(topic_file).read_text(), is_keyed=case == "keyed")
