"""Operators of streams without files: a test gives them rows, closes windows and restarts them in any order."""
# mypy: ignore-errors

import json

import pytest
from row_batches import json_batches

import mrcore as mr
from mrcore.streaming.operators.operator_choice import operator_of
from mrcore.streaming.planner import stream_programs
from mrcore.windowing.times import TIME_MAX, TIME_MIN

COLUMNS = {"ts": "int", "user": "string", "v": "int"}
AGGREGATES = {
    "numbers": {"n": mr.count(), "s": mr.sum("v"), "least": mr.min("v")},
    "ends": {"f": mr.first("v"), "l": mr.last("v")},
    "lists": {"n": mr.count("v"), "all": mr.collect("v"), "m": mr.median("v"), "q": mr.quantile("v", 0.8, approx=True)},
    "functions": {"n": mr.count(), "m": mr.mean("v"), "most": mr.top_k("v", 2)},
}
WINDOWS = {
    "tumbling": mr.Tumbling("10ms"),
    "sliding": mr.Sliding("12ms", every="5ms"),
    "sessions": mr.Sessions("6ms"),
}


class Played:
    """An operator, whose partitions a test reads in any order."""

    def __init__(self, sink, folder, *, native):
        with pytest.MonkeyPatch.context() as patch:
            if not native:
                patch.setattr(stream_programs, "native_program", lambda *_, **__: None)
            self.code = stream_programs.stream_code(sink.end)
        assert (getattr(self.code.program, "native", True) is not None) == native
        self.folder, self.number, self.late = folder, 0, 0
        folder.mkdir()
        self.operator = self.make()
        self.times = {}

    def make(self):
        return operator_of(self.code.program, self.code.functions, 1 << 25, bytes(self.folder))

    def take(self, rows, partition, first):
        """Returns the watermark of the partition behind the rows."""
        self.operator.source = str(partition)
        self.operator.times = self.times.get(partition, (TIME_MIN,) * 3)
        for batch in json_batches(rows, tuple(COLUMNS.values())):
            self.operator.take(batch, partition, first)
        self.times[partition] = self.operator.times
        return self.operator.watermark

    def close(self, watermark, *, early=False):
        rows = self.operator.rows([[strand] for strand in self.operator.close(watermark, is_early=early)])
        text = b"".join([bytes(text) for _, text in rows])
        self.late += self.operator.counters().get("rows_late", 0)
        return list(map(json.loads, text.splitlines()))

    def restart(self, watermark):
        """Goes on from a snapshot, with the program that it has by then."""
        self.number += 1
        path = bytes(self.folder / f"{self.number:012}-0.run")
        runs = [run for run in self.operator.write(path) if run is not None]
        self.operator = self.make()
        for run in runs:
            self.operator.restore(bytes(self.folder / run.file), run.segment, watermark)


def story(draw):
    """Rows of partitions, in the order in which they are read, each time some of one; and closings in between."""
    left = {}
    for partition in range(draw.randrange(1, 4)):
        now, rows = draw.randrange(20), []
        for _ in range(draw.randrange(60)):
            now += draw.choice((0, 0, 1, 1, 2, 9))
            behind = draw.choice((0, 0, 0, 1, 3, 8, 30))
            rows.append((max(0, now - behind), draw.choice("abc"), draw.choice((None, 1, 2, 3, 4, 5))))
        left[partition] = rows
    read, steps = dict.fromkeys(left, 0), []
    while left:
        partition = draw.choice(sorted(left))
        size = draw.randrange(1, 12)
        steps.append((partition, left[partition][:size], read[partition]))
        read[partition] += size
        left[partition] = left[partition][size:]
        if not left[partition]:
            del left[partition]
            steps.append((partition, None, 0))
        steps += [draw.choice((None, "restart"))] * (draw.random() < 0.5)
    return steps


def play(operator, steps, closings, *, early=False):
    """Yields the rows of each closing."""
    marks = {step[0]: TIME_MIN for step in steps if isinstance(step, tuple)}
    combined = TIME_MIN
    for step, closes in zip(steps, closings, strict=True):
        if step == "restart":
            yield operator.close(combined)
            operator.restart(combined)
        elif isinstance(step, tuple):
            partition, rows, first = step
            marks[partition] = TIME_MAX if rows is None else operator.take(rows, partition, first)
            combined = min(marks.values())
            if closes:
                yield operator.close(combined, early=early and closes == 2)
    yield operator.close(TIME_MAX)


def by_text(rows):
    return sorted(map(json.dumps, rows))
