"""A pipeline from Kafka through a join and a window into Kafka and PostgreSQL, with its state in a store.

The same stream applies the changes and deletions in a compacted topic to the table ``stock``, which refuses some rows.

``python -m paid_orders SETTINGS`` runs it as a standby, given the arguments of :func:`submit` as JSON. It appends its
process ID to the file ``progress`` whenever it has published rows. SIGUSR1 drains it.
"""

import contextlib
import json
import os
import signal
import sys

import mrcore as mr
from mrcore.storage.stores import lease

PAID_WITHIN_MS = 5000
WINDOW_MS = 1000


def submit(brokers, orders, payments, totals, stock, dsn, state, workers):
    def timed(topic, schema):
        return mr.read_kafka(brokers, topic, schema=schema, follow=True).with_time("ts", unit="ms", disorder="0s")

    ordered = timed(orders, {"ts": int, "order": int, "shop": str})
    paid = ordered.join(
        timed(payments, {"ts": int, "order": int, "cents": int}), on="order", after=f"{PAID_WITHIN_MS}ms"
    )
    sums = paid.window(mr.Tumbling(f"{WINDOW_MS}ms")).group_by("shop").agg(n=mr.count(), cents=mr.sum("cents"))
    changes = mr.read_kafka(brokers, stock, schema="units int", key_schema="item int", tombstones="gone", follow=True)
    sinks = [
        changes.write_postgres(dsn, "stock", key="item", delete="gone", run=False),
        sums.write_kafka(brokers, totals, key="shop", run=False),
        sums.write_postgres(dsn, "totals", create=True, run=False),
    ]
    return mr.submit(
        sinks, state=state, standby=True, epoch="200ms", snapshot="2s", skip_bad=10_000, executor=mr.Local(workers)
    )


if __name__ == "__main__":
    lease.PERMANENT_RENEW_S = 0.5  # so that a hundred takeovers fit into ten minutes
    lease.PERMANENT_EXPIRY_S = 2.5
    stream = submit(**json.loads(sys.argv[1]))
    signal.signal(signal.SIGUSR1, lambda *_: stream.ask_to_end(drains=True))
    published = 0
    while True:
        with contextlib.suppress(TimeoutError):
            sys.exit(not stream.wait(0.1).is_drained)
        status = stream.describe()
        if status is not None and status.epochs not in (0, published):
            published = status.epochs
            with open("progress", "a") as file:
                file.write(f"{os.getpid()}\n")
