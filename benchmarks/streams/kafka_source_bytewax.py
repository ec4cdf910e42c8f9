"""The cases of ``kafka_source.py`` in Bytewax, with one worker and without recovery."""

from __future__ import annotations

import json
import sys
from datetime import UTC, datetime, timedelta

import bytewax.operators as op
from bytewax.connectors.files import FileSink
from bytewax.connectors.kafka import KafkaSource
from bytewax.dataflow import Dataflow
from bytewax.operators.windowing import EventClock, TumblingWindower, count_window
from bytewax.run import cli_main
from kafka_source_job import TOTAL_DIVISOR, WINDOW_MS, Topic, output_file


def counts(purchases):
    # The watermark also advances with the wall clock, so a shorter wait would lose rows on a busy machine.
    clock = EventClock(lambda row: datetime.fromtimestamp(row["ts"] / 1000, UTC), timedelta(seconds=30))
    windower = TumblingWindower(timedelta(milliseconds=WINDOW_MS), align_to=datetime.fromtimestamp(0, UTC))
    windows = count_window("count", purchases, clock, windower, lambda row: row["user"])

    def line_of(item):
        user, (window, count) = item
        return user, json.dumps({"window_start": window * WINDOW_MS, "user": user, "n": count})

    return op.map("format", windows.down, line_of)


def totals(purchases):
    def add(total, row):
        total = (total or 0) + row["amount"]
        return total, total

    def line_of(item):
        user, total = item
        return (user, json.dumps({"user": user, "total": total})) if total % TOTAL_DIVISOR == 0 else None

    by_user = op.key_on("user", purchases, lambda row: row["user"])
    return op.filter_map("format", op.stateful_map("total", by_user, add), line_of)


def main() -> None:
    """Runs a dataflow until all messages are read."""
    case, source, folder = sys.argv[1:]
    topic = Topic.read(source)
    flow = Dataflow(case)
    messages = op.input("read", flow, KafkaSource([topic.brokers], [topic.name], tail=False))
    purchases = op.map("parse", messages, lambda message: json.loads(message.value))
    op.output("write", totals(purchases) if case == "totals" else counts(purchases), FileSink(output_file(folder)))
    cli_main(flow)


if __name__ == "__main__":
    main()
