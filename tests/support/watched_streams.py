"""Streams of counts over logs that a test appends to, step by step."""

import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from killed_streams import lines_of

import mrcore as mr
from mrcore.connectors.files.cut import Cut
from mrcore.streaming.runner.handle import StreamHandle
from mrcore.streaming.runner.loop import StreamLoop

SCHEMA = {"ts": int, "user": str}


def append(path: Path, *rows: tuple[int | str, str]) -> None:
    """Appends pairs of seconds and a user, in one write."""
    head = "" if path.exists() else "ts,user\n"
    with open(path, "a") as file:
        file.write(head + "".join([f"{at},{user}\n" for at, user in rows]))


def counts(timed: mr.Dataset[Any], windows: mr.Sessions | None = None) -> mr.Dataset[Any]:
    return timed.window(windows or mr.Tumbling("10s")).group_by("user").agg(n=mr.count())


def start(rows: mr.Dataset[Any], folder: Path, **how: Any) -> Any:
    return mr.submit([rows.write_csv(folder / "out", run=False)], state=folder / "state", sync="none", **how)


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.005)


def cut_behind(stream: StreamHandle, rows: int) -> Cut:
    """Returns a cut when the stream has read so many rows."""
    until(lambda: stream.cut() and sum([one.rows_read for one in stream.stream.partitions]) >= rows)
    return stream.cut()


def totals(folder: Path) -> dict[str, int]:
    """The sum of the published counts of each user."""
    found = dict[str, int]()
    for line in lines_of(folder / "out"):
        user, count = line.split(",")[2:4]
        found[user] = found.get(user, 0) + int(count)
    return found


class Crash(Exception):
    """Ends a stream without a snapshot, so that the next run reads its journal again."""


def crash(stream: StreamHandle) -> None:
    def fail(loop: StreamLoop) -> None:
        raise Crash

    with pytest.MonkeyPatch.context() as patch, pytest.raises(Crash):
        patch.setattr(StreamLoop, "_wait", fail)
        stream.wait()
