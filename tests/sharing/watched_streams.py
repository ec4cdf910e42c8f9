"""Streams of counts over logs that a test appends to, step by step."""

import time

import pytest
from killed_streams import lines_of

import mrcore as mr
from mrcore.runtime.streams.loop import StreamLoop

SCHEMA = {"ts": int, "user": str}


def append(path, *rows):
    """Appends pairs of seconds and a user, in one write."""
    head = "" if path.exists() else "ts,user\n"
    with open(path, "a") as file:
        file.write(head + "".join([f"{at},{user}\n" for at, user in rows]))


def counts(timed, windows=None):
    return timed.window(windows or mr.Tumbling("10s")).group_by("user").agg(n=mr.count())


def start(rows, folder, **how):
    return mr.submit([rows.write_csv(folder / "out", run=False)], state=folder / "state", sync="none", **how)


def until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.005)


def cut_behind(stream, rows):
    """Returns a cut when the stream has read so many rows."""
    until(lambda: stream.cut() and sum([one.rows for one in stream.describe().partitions]) >= rows)
    return stream.cut()


def totals(folder):
    """The sum of the published counts of each user."""
    found = {}
    for line in lines_of(folder / "out"):
        user, count = line.split(",")[2:4]
        found[user] = found.get(user, 0) + int(count)
    return found


class Crash(Exception):
    """Ends a stream without a snapshot, so that the next run reads its journal again."""


def crash(stream):
    def fail(loop):
        raise Crash

    with pytest.MonkeyPatch.context() as patch, pytest.raises(Crash):
        patch.setattr(StreamLoop, "_wait", fail)
        stream.wait()
