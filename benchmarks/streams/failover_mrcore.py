"""The stream of ``failover.py``: failover_mrcore.py windows|process FOLDER STATE KEYS CHECKPOINT_S run|drain

It has two sinks. ``counts`` gets the results of the state. ``probes`` gets one event in a thousand at once, which shows
how far the stream has read.
"""

from __future__ import annotations

import sys
import time
from pathlib import Path
from typing import NamedTuple

import mrcore as mr

BATCH = 10_000
PROBE_SPACING = 1000


class Events(mr.StreamSource, mr.SourceReader):
    """Has as many events as the file ``end`` has bytes. The keys take turns, and a batch is a second of event time."""

    name = "events"

    def __init__(self, folder: Path, keys: int) -> None:
        self.folder = folder
        self.keys = keys

    def partitions(self):
        return [mr.SourcePartition("0", 0, (self.folder / "end").stat().st_size)]

    def open_reader(self, memory):
        self.texts = {}
        return self

    def assign(self, partition, offset):
        self.offset = offset

    def read(self, partition):
        first = self.offset
        second, start = divmod(first, BATCH)
        self.offset = min(self.partitions()[0].end, (second + 1) * BATCH)
        if self.offset == first:
            return self.AT_END
        key = second * BATCH % self.keys
        if key not in self.texts:
            self.texts[key] = b"\n".join([b'{"ts":T,"key":%d}' % ((key + step) % self.keys) for step in range(BATCH)])
        values = self.texts[key].replace(b"T", b"%d" % second).split(b"\n")[start : start + self.offset - first]
        return mr.Messages(values, range(first, self.offset), self.offset)


class Count(mr.KeyedProcess):
    """Counts the events of each key, and emits each new count of one key in a thousand."""

    def on_row(self, key, row, ctx):
        ctx.state = (ctx.state or 0) + 1
        return [{"n": ctx.state}] if key % PROBE_SPACING == 0 else ()


class Commit(NamedTuple):
    """An epoch that a :class:`Tally` has got. ``total`` is the sum of the column ``n``, or the number of rows."""

    epoch: int
    checksum: str
    time_s: float
    total: int


def commits_in(path: Path) -> list[Commit]:
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    return [
        Commit(int(epoch), checksum, float(time_s), int(total))
        for epoch, checksum, time_s, total in map(str.split, lines)
    ]


class Tally(mr.StreamSink):
    """Appends a line for each epoch to a file."""

    def __init__(self, path: Path) -> None:
        self.name = path.name
        self.path = path

    def open(self, stream_id):
        commits = commits_in(self.path)
        return mr.SinkCursor(commits[-1].epoch, commits[-1].checksum) if commits else None

    def commit(self, epoch, previous, rows):
        commit = Commit(epoch, rows.checksum, time.time(), sum(row.get("n", 1) for row in rows))
        with self.path.open("a") as file:
            file.write(" ".join(map(str, commit)) + "\n")


def main(kind: str, folder: str, state: str, keys: str, checkpoint_s: str, mode: str) -> None:
    events = mr.read_source(Events(Path(folder), int(keys)), schema={"ts": int, "key": int}, follow=True)
    timed = events.with_time("ts", unit="s")
    if kind == "windows":
        counts = timed.window(mr.Tumbling("1d")).group_by("key").agg(n=mr.count())
    else:
        counts = timed.group_by("key").process(Count(), schema={"n": int})
    probes = events.filter(mr.col("key") % PROBE_SPACING == 0)
    sinks = [
        counts.submit(Tally(Path(folder, "counts")), run=False),
        probes.submit(Tally(Path(folder, "probes")), run=False),
    ]
    stream = mr.submit(sinks, state=state, epoch="1s", snapshot=f"{checkpoint_s}s", standby=True)
    if mode == "drain":
        stream.drain()
    else:
        stream.wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
