"""The cases of ``kafka_source.py`` in Quix Streams, with its defaults: at least once, RocksDB and changelog topics.

The key of a message is its user, so no ``group_by`` is needed, which would write each message to another topic.
"""

from __future__ import annotations

import json
import sys
import uuid
from pathlib import Path

from kafka_source_job import TOTAL_DIVISOR, WINDOW_MS, Topic, output_file
from quixstreams import Application
from quixstreams.dataframe.windows import Count

IDLE_S = 3
"""It ends after so long without a message, which start-up includes too."""


def counts(purchases):
    windows = purchases.tumbling_window(WINDOW_MS).agg(n=Count()).final()
    return windows.apply(
        lambda window, user, *_: {"window_start": window["start"], "user": user.decode(), "n": window["n"]},
        metadata=True,
    )


def totals(purchases):
    def add(row, state):
        total = state.get("total", 0) + row["amount"]
        state.set("total", total)
        return {"user": row["user"], "total": total}

    return purchases.apply(add, stateful=True).filter(lambda row: row["total"] % TOTAL_DIVISOR == 0)


def main() -> None:
    """Runs an application until all messages are read."""
    case, source, folder = sys.argv[1:]
    topic = Topic.read(source)
    application = Application(
        topic.brokers, consumer_group=uuid.uuid4().hex, auto_offset_reset="earliest", state_dir=Path(folder, "state")
    )
    purchases = application.dataframe(application.topic(topic.name, timestamp_extractor=lambda row, *_: row["ts"]))
    with output_file(folder).open("w") as out:
        rows = totals(purchases) if case == "totals" else counts(purchases)
        rows.update(lambda row: print(json.dumps(row), file=out))
        application.run(timeout=IDLE_S, collect=False)


if __name__ == "__main__":
    main()
