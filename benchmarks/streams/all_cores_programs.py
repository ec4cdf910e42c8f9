"""The streams of ``all_cores.py``: ``python all_cores_programs.py CASE SETTINGS``, with the settings as JSON.

They use only what mrcore 0.11.0 has, too. The program prints the processor seconds of its own process, which is the
coordinator if there are several workers.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import mrcore as mr

Row = dict[str, Any]
SCHEMA = "ts int, user string, amount int"
SCORE_S = 100e-6


def scored(row: Row) -> Row:
    """Stands for a model: it uses 100 microseconds of processor time on any machine."""
    end_s = time.thread_time() + SCORE_S
    while time.thread_time() < end_s:
        sum(range(200))
    return row | {"amount": 2 * row["amount"]}


class RunningTotal(mr.KeyedProcess):
    def on_row(self, key: str, row: Row, ctx: Any) -> Iterator[Row]:
        ctx.state = (ctx.state or 0) + row["amount"]
        yield row | {"amount": ctx.state}


class SleepingSink(mr.StreamSink):
    """Writes each epoch to a file, and then sleeps for ``row_s`` for each row."""

    name = "sleeping"
    format = "jsonl"
    cursor_kind = "none"

    def __init__(self, row_s: float) -> None:
        self._row_s = row_s

    def open(self, stream_id: str) -> None:
        Path("out").mkdir(exist_ok=True)

    def commit(self, epoch: int, previous: int, rows: mr.EpochRows) -> None:
        with open(f"out/part-{epoch}", "wb") as file:
            file.writelines(rows.json_lines())
        time.sleep(self._row_s * len(rows))


def sinks_of(case: str, settings: dict[str, Any]) -> list[Any]:
    rows = mr.read_jsonl(settings["input"], schema=SCHEMA, follow=True)
    timed = rows.with_time("ts", unit="ms", disorder="0s")
    if case == "map":
        return [rows.map(scored).write_jsonl("out", run=False)]
    if case == "sleeping-map":
        return [rows.map(scored).submit(SleepingSink(settings["row_s"]), run=False)]
    if case == "map-window":
        timed = rows.map(scored).with_time("ts", unit="ms", disorder="0s")
        sums = timed.window(mr.Tumbling("10s")).group_by("user").agg(amount=mr.sum("amount"))
        return [sums.write_jsonl("out", run=False)]
    totals = timed.group_by("user").process(RunningTotal(), schema=SCHEMA)
    if case == "files":
        return [totals.write_jsonl("out", run=False)]
    if case == "sleeping-sink":
        return [totals.submit(SleepingSink(settings["row_s"]), run=False)]
    sinks = [totals.write_kafka(settings["brokers"], settings["topic"], key="user", run=False)]
    if case == "distant-servers":
        sinks.append(totals.write_postgres(settings["dsn"], settings["topic"], key="user", create=True, run=False))
    return sinks


def main() -> None:
    case = sys.argv[1]
    settings = json.loads(sys.argv[2])
    options: dict[str, Any] = {"epoch": "250ms"} if case == "distant-servers" else {}
    began_s = time.process_time()
    mr.submit(sinks_of(case, settings), state="state", executor=mr.Local(settings["workers"]), **options).drain()
    print(time.process_time() - began_s)


if __name__ == "__main__":
    main()
