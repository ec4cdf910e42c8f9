"""The cases of ``kafka_source.py`` in mrcore, with all defaults. ``settings`` prints those of the stream's consumer."""

from __future__ import annotations

import json
import sys
from pathlib import Path

from kafka_source_job import TOTAL_DIVISOR, Topic

import mrcore as mr


class RunningTotal(mr.KeyedProcess):
    """Keeps the sum of a user's amounts, and emits it now and then."""

    def on_row(self, key, row, ctx):
        total = (ctx.state or 0) + row["amount"]
        ctx.state = total
        if total % TOTAL_DIVISOR == 0:
            yield {"user": key, "total": total}


def run_case(case: str, topic: Topic, folder: Path) -> None:
    """Runs a stream until all messages are read."""
    if case == "avro":
        purchases = mr.read_kafka(topic.brokers, topic.name, format="avro", registry=topic.registry, follow=True)
    else:
        purchases = mr.read_kafka(topic.brokers, topic.name, schema="ts int, user string, amount int", follow=True)
    timed = purchases.with_time("ts", unit="ms")
    if case == "totals":
        rows = timed.group_by("user").process(RunningTotal(), schema="user string, total int")
    else:
        rows = timed.window(mr.Tumbling("1m")).group_by("user").agg(n=mr.count())
    mr.submit([rows.write_jsonl(folder / "out", run=False)], state=folder / "state").drain()


def print_settings(topic: Topic, folder: Path) -> None:
    """Runs the count, and prints what it has passed to ``Consumer``."""
    from unittest import mock

    import confluent_kafka

    with mock.patch.object(confluent_kafka, "Consumer", wraps=confluent_kafka.Consumer) as consumer:
        run_case("count", topic, folder)
    print(json.dumps({name: value for name, value in consumer.call_args.args[0].items() if not callable(value)}))


if __name__ == "__main__":
    if sys.argv[1] == "settings":
        print_settings(Topic.read(sys.argv[2]), Path(sys.argv[3]))
    else:
        run_case(sys.argv[1], Topic.read(sys.argv[2]), Path(sys.argv[3]))
