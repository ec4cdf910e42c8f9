"""The cases of ``keyed.py`` in mrcore: keyed_mrcore.py CASE INPUT FOLDER stream|batch

Each has one worker, and writes JSON lines to FOLDER/out. Streams keep their defaults: they put rows in order within
five seconds, and checkpoint every ten.
"""

from __future__ import annotations

import sys
from pathlib import Path

from keyed_inputs import PAYMENT_DELAY_S_MAX
from keyed_loop import CART_TIMEOUT, TOTAL_DIVISOR

import mrcore as mr

MEMORY = "256MiB"
SCHEMAS = {
    "purchases": "ts int, user string, amount int",
    "users": "user string, country string, age int",
    "orders": "ts int, order int, user string, amount int",
    "payments": "ts int, order int, method string",
    "carts": "ts int, user string, action string, amount int",
}


class RunningTotal(mr.KeyedProcess):
    """Keeps the sum of a user's amounts, and emits it now and then."""

    def on_row(self, key, row, ctx):
        total = (ctx.state or 0) + row["amount"]
        ctx.state = total
        if total % TOTAL_DIVISOR == 0:
            yield {"user": key, "total": total}


class AbandonedCart(mr.KeyedProcess):
    """Emits a cart that was neither added to nor checked out in time."""

    def on_row(self, key, row, ctx):
        if row["action"] == "checkout":
            ctx.state = None
        else:
            ctx.state = (ctx.state or 0) + row["amount"]
            ctx.set_timer("abandoned", ctx.time + CART_TIMEOUT)

    def on_timer(self, key, name, ctx):
        if ctx.state is not None:
            yield {"user": key, "total": ctx.state}
            ctx.state = None


def totals(source: Path, is_stream: bool) -> mr.Dataset:
    users = _timed(_read(source, "purchases", follow=is_stream)).group_by("user")
    return users.process(RunningTotal(), schema="user string, total int", name="totals")


def table_join(source: Path, is_stream: bool) -> mr.Dataset:
    purchases = _read(source, "purchases", follow=is_stream)
    users = _read(source, "users", follow=False)
    return purchases.join(users, on="user").select("ts", "user", "amount", "country", "age")


def interval_join(source: Path, is_stream: bool) -> mr.Dataset:
    """Returns an interval join of two streams, or the ordinary equi-join of the same files."""
    orders = _read(source, "orders", follow=is_stream)
    payments = _read(source, "payments", follow=is_stream)
    if is_stream:
        paid = _timed(orders).join(_timed(payments), on="order", before="0s", after=f"{PAYMENT_DELAY_S_MAX}s")
    else:
        paid = orders.join(payments, on="order")
    return paid.select("ts", "order", "user", "amount", "ts_right", "method")


def abandoned_carts(source: Path, is_stream: bool) -> mr.Dataset:
    users = _timed(_read(source, "carts", follow=is_stream)).group_by("user")
    return users.process(AbandonedCart(), schema="user string, total int", name="carts")


DATASETS = {
    "totals": totals,
    "table-join": table_join,
    "interval-join": interval_join,
    "timers": abandoned_carts,
}


def run_case(case: str, source: Path, folder: Path, mode: str) -> None:
    """Runs a case as a ``"stream"`` or a ``"batch"`` job, until all rows are read."""
    is_stream = mode == "stream"
    rows = DATASETS[case](source, is_stream)
    executor = mr.Local(workers=1, memory=MEMORY)
    if is_stream:
        mr.submit([rows.write_jsonl(folder / "out", run=False)], state=folder / "state", executor=executor).drain()
    else:
        rows.write_jsonl(folder / "out", executor=executor)


def _read(source: Path, table: str, *, follow: bool) -> mr.Dataset:
    # A batch job is fastest if it looks at its files, because it then knows which side of a join to broadcast.
    return mr.read_jsonl(source / f"{table}.jsonl", schema=SCHEMAS[table] if follow else None, follow=follow)


def _timed(rows: mr.Dataset) -> mr.Dataset:
    return rows.with_time("ts", unit="ms")


if __name__ == "__main__":
    run_case(sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3]), sys.argv[4])
