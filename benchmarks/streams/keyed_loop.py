"""The cases of ``keyed.py`` as plain Python loops: keyed_loop.py CASE INPUT FOLDER

They give the right answer of each case, and those without a join are also timed. They rely on the order of their
file, keep all keys in memory and write no checkpoint. This module must not import mrcore, whose start-up is not theirs.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

# A total is emitted when this divides it: for one row in twenty, however many keys there are.
TOTAL_DIVISOR = 20
# Rows have whole milliseconds, so with the odd half no timer is due at the very time of a row.
CART_TIMEOUT = timedelta(seconds=30, microseconds=500)

Row = dict[str, object]


def totals(folder: Path) -> Iterator[Row]:
    """Keeps a running total for each user."""
    user_totals: dict[str, int] = {}
    with (folder / "purchases.jsonl").open() as file:
        for row in map(json.loads, file):
            user = row["user"]
            total = user_totals.get(user, 0) + row["amount"]
            user_totals[user] = total
            if total % TOTAL_DIVISOR == 0:
                yield {"user": user, "total": total}


def table_join(folder: Path) -> Iterator[Row]:
    """Adds the user's columns to each purchase of a known user."""
    users = {user["user"]: user for user in _read_rows(folder / "users.jsonl")}
    for purchase in _read_rows(folder / "purchases.jsonl"):
        if user := users.get(purchase["user"]):
            yield purchase | user


def interval_join(folder: Path) -> Iterator[Row]:
    """Adds its payment to each paid order. All payments are within the bounds."""
    payments = {row["order"]: (row["ts"], row["method"]) for row in _read_rows(folder / "payments.jsonl")}
    for order in _read_rows(folder / "orders.jsonl"):
        if order["order"] in payments:
            paid_ms, method = payments[order["order"]]
            yield order | {"ts_right": paid_ms, "method": method}


def abandoned_carts(folder: Path) -> Iterator[Row]:
    """Yields the carts that were neither added to nor checked out in time, and those that are open at the end."""
    timeout_ms = CART_TIMEOUT / timedelta(milliseconds=1)
    carts: dict[str, tuple[int, float]] = {}
    for row in _read_rows(folder / "carts.jsonl"):
        total, deadline_ms = carts.pop(row["user"], (0, float("inf")))
        if deadline_ms < row["ts"]:
            yield {"user": row["user"], "total": total}
            total = 0
        if row["action"] == "add":
            carts[row["user"]] = (total + row["amount"], row["ts"] + timeout_ms)
    for user, (total, _) in carts.items():
        yield {"user": user, "total": total}


LOOPS = {
    "totals": totals,
    "table-join": table_join,
    "interval-join": interval_join,
    "timers": abandoned_carts,
}


def run_loop(case: str, source: Path, folder: Path) -> None:
    """Writes the rows of a case as JSON lines below ``folder / "out"``."""
    (folder / "out").mkdir()
    with (folder / "out" / "part-0.jsonl").open("w") as file:
        file.writelines(json.dumps(row) + "\n" for row in LOOPS[case](source))


def _read_rows(path: Path) -> Iterator[dict]:
    with path.open() as file:
        yield from map(json.loads, file)


if __name__ == "__main__":
    run_loop(sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3]))
