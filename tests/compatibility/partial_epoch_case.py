"""Streams of two workers that have ended between two transactions of one epoch."""

import contextlib
from pathlib import Path

import mrcore as mr
from tests.support.ordered_streams import FINAL, append_events, events, timed
from tests.support.sqlite_sink import SqliteSink, query

PROGRAMS = {"windows": FINAL["tumbling"], "ties": FINAL["fan-out in a chain"]}
PART_ROWS = 50


def drain(name, workers, hook=lambda event: None):
    rows = PROGRAMS[name](timed("in")).select(id=mr.col("v"), text=mr.col("user"))
    sink = SqliteSink("sink.db", hook, part_rows=PART_ROWS)
    rows.submit(sink, state="state", snapshot="1h", executor=mr.Local(workers=workers)).drain()


def crash(name):
    def hook(event):
        if event == "committed" and query("sink.db", "select rows from cursors") == [(2 * PART_ROWS,)]:
            raise RuntimeError("which leaves no checkpoint")

    append_events(Path("in"), events(600))
    with contextlib.suppress(mr.UserCodeError):
        drain(name, 2, hook)


def stored_rows():
    return list(map(list, query("sink.db", "select epoch, id, text from rows order by rowid")))
