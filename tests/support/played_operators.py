"""Operators of streams without files: a test gives them rows, closes windows and restarts them in any order."""
# mypy: ignore-errors

import json

from python_windows import PythonWindows
from row_batches import json_batches

import mrcore as mr
from mrcore.kernels.values.columns import LineWriter
from mrcore.plan import nodes
from mrcore.streaming.conversion import restore_python_windows
from mrcore.streaming.operators.graph import OperatorGraph
from mrcore.streaming.planner.stream_code import plan_stream
from mrcore.streaming.program import sink_name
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


def code_of(sink):
    """Plans the stream of a sink whose rows come from a ``stream_source()``."""

    def followed(node):
        return nodes.FollowedTable(node.paths, node.form, node.columns) if isinstance(node, nodes.Table) else node

    return plan_stream([nodes.rebuild(sink.end, followed)])


def give(entry, program, rows, partition, first):
    """Gives the entry of a program's source those of :data:`COLUMNS` that it reads."""
    names = [column.name for column in program.sources[0].rows.columns]
    places = [list(COLUMNS).index(name) for name in names]
    entry.switch_partition(str(partition))
    for batch in json_batches([[row[at] for at in places] for row in rows], tuple(map(COLUMNS.get, names))):
        entry.take(batch, partition, first)
        first += batch.rows


class Lines:
    """A sink that keeps its text."""

    def __init__(self, output):
        self.text = []
        self._output = output

    def input(self, number, *, is_read):
        def take(batch, partition, first):
            if isinstance(batch, tuple):
                self.text.append(bytes(batch[1]))
                return
            lines = LineWriter("jsonl", [column.name for column in self._output.columns])
            self.text += [*map(bytes, lines.write(batch)), *map(bytes, lines.finish())]

        return take


class Played:
    """The operators of a sink, whose partitions a test reads in any order.

    Attributes:
        late: how many rows were late so far.
    """

    def __init__(self, sink, folder):
        self.code = code_of(sink)
        self.folder = folder
        self.epoch = 0
        self.late = 0
        self.times = {}
        folder.mkdir()
        self.begin()

    def begin(self):
        self.lines = Lines(self.code.program.sinks[0].output)
        sinks = {sink_name(0): self.lines}
        self.graph = OperatorGraph(self.code.program, self.code.functions, sinks, 1 << 26, bytes(self.folder))

    def entry_of(self, partition):
        return self.graph.entries[0]

    @property
    def due(self):
        return self.graph.due

    def take(self, rows, partition, first):
        """Returns the watermark of the partition behind the rows."""
        entry = self.entry_of(partition)
        entry.times = self.times.get(partition, (TIME_MIN,) * 3)
        give(entry, self.code.program, rows, partition, first)
        self.times[partition] = entry.times
        return entry.watermark

    def close(self, watermark, *, early=False):
        self.epoch += 1
        self.graph.end_reading(watermark, {})
        for name in self.graph.stateful:
            self.graph.emit(name, [[one] for one in self.graph.close(name, watermark, is_early=early)], self.epoch)
        self.late += self.graph.counters().get("rows_late", 0)
        text = b"".join(self.lines.text)
        self.lines.text.clear()
        return list(map(json.loads, text.splitlines()))

    def restart(self, watermark):
        """Goes on from a snapshot."""
        self.epoch += 1
        runs = []
        for number, (name, state) in enumerate(self.graph.states.items()):
            path = bytes(self.folder / f"{self.epoch:012}-0-s{number}.run")
            runs += [(name, run) for run in state.write(path) if run is not None]
        self.begin()
        for name, run in runs:
            self.graph.restore(name, bytes(self.folder / run.file), run.segment, watermark)


class PlayedInPython:
    """The same with the reference, :class:`python_windows.PythonWindows`."""

    def __init__(self, sink, folder):
        self.sink = sink
        self.path = bytes(folder / "python.run")
        self.windows = PythonWindows(sink.end)
        self.late = 0
        self.times = {}
        folder.mkdir()

    @property
    def due(self):
        return self.windows.due

    def take(self, rows, partition, first):
        clock = self.windows.clock
        clock.state = self.times.get(partition, (TIME_MIN,) * 3)
        self.windows.take(rows, partition, first)
        self.times[partition] = clock.state
        return clock.watermark

    def close(self, watermark, *, early=False):
        rows, late = self.windows.close(watermark, early=early)
        self.late += late
        return rows

    def restart(self, watermark):
        """Does nothing, so that the rows cannot depend on a snapshot."""


class Converted:
    """Python's windows, until a restart at which :attr:`converts` is set moves their snapshot into native ones."""

    def __init__(self, sink, folder):
        self.played = PlayedInPython(sink, folder)
        self.converts = False
        self._native = Played(sink, folder / "native")

    def __getattr__(self, name):
        return getattr(self.played, name)

    def restart(self, watermark):
        old = self.played
        if old is self._native or not self.converts:
            old.restart(watermark)
            return
        old.windows.write(old.path)
        restore_python_windows(self._native.graph, "window", old.path, watermark, takes_rows=True)
        self._native.times = old.times
        self._native.late = old.late
        self.played = self._native


def both_played(sink, folder, name=""):
    """Returns the native operators of a sink, and the reference."""
    return Played(sink, folder / f"{name}-native"), PlayedInPython(sink, folder / f"{name}-python")


def story(draw):
    """Rows of partitions, in the order in which they are read, each time some of one; and closings in between."""
    left = {}
    for partition in range(draw.randrange(1, 4)):
        now = draw.randrange(20)
        rows = []
        for _ in range(draw.randrange(60)):
            now += draw.choice((0, 0, 1, 1, 2, 9))
            behind = draw.choice((0, 0, 0, 1, 3, 8, 30))
            rows.append((max(0, now - behind), draw.choice("abc"), draw.choice((None, 1, 2, 3, 4, 5))))
        left[partition] = rows
    read = dict.fromkeys(left, 0)
    steps = []
    while left:
        partition = draw.choice(sorted(left))
        size = draw.randrange(1, 12)
        steps.append((partition, left[partition][:size], read[partition]))
        read[partition] += size
        left[partition] = left[partition][size:]
        if not left[partition]:
            del left[partition]
            steps.append((partition, None, 0))
        if draw.random() < 0.5:
            steps.append(draw.choice((None, "restart")))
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
