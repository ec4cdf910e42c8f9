"""Converts stream state of versions 1 to 5, which mrcore wrote up to 0.10.0.

Such a state has one of seven kinds of program instead of an operator graph, and its runs do not name their operators.
Both are converted in memory whenever they are read, and each conversion is idempotent. The stream's ordinary atomic
writes can therefore replace the files one at a time, and a crash between any two of them is harmless.
"""

from __future__ import annotations

import collections
import itertools
import os
import pickle
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.operators.row_spec import Grouping, Pieces, RowStep, Select, Windows, selection_of
from mrcore.engine.python.user_code import UserCode
from mrcore.engine.spec import KeyExtraction, RowSource
from mrcore.errors import CorruptionError
from mrcore.formats.row_form import Column, TableForm
from mrcore.formats.text.text_options import TextOptions
from mrcore.kernels.python.chain import Chain
from mrcore.storage.epochs.epoch_records import Snapshot
from mrcore.storage.intermediate.runfile import RunReader
from mrcore.streaming import program as graph
from mrcore.streaming.operators.base import ROW_BITS
from mrcore.streaming.operators.row_windows import FixedWindows, SessionWindows
from mrcore.streaming.program import PANES, Input, functions_name, sink_name
from mrcore.streaming.state.state_file import read_state
from mrcore.streaming.step_text import stateful_calls
from mrcore.windowing.times import EVENT_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.storage.epochs.epoch_records import Record, StateRun
    from mrcore.streaming.operators.functions import SourceFunctionRows
    from mrcore.streaming.operators.graph import OperatorGraph
    from mrcore.windowing.lattice import Layout
    from mrcore.windowing.panes import Place
    from mrcore.windowing.seen_ids import SeenIds
    from mrcore.windowing.windows import Window

_SOURCE = graph.source_name(0)
_WINDOW = "window"
_CHANGES = "changes"
_FEEDER = functions_name(_WINDOW)

# ---- program.json


class _Output(msgspec.Struct, frozen=True):
    """The legacy form of :class:`mrcore.streaming.program.Output`. ``beside`` is the program of the last outputs."""

    columns: tuple[Column, ...]
    form: str
    head: bytes
    table: TableForm | None = None
    others: tuple[_Output, ...] = ()
    beside: _Rows | None = None
    added: tuple[int, ...] = ()
    has_rows: bool = True
    text: TextOptions | None = None

    def converted(self) -> graph.Output:
        others = tuple([other.converted() for other in self.others])
        return graph.Output(
            self.columns, self.form, self.head, self.table, others, self.added, self.has_rows, self.text
        )


class _Program(msgspec.Struct, frozen=True, kw_only=True):
    output: _Output
    source: RowSource | None = None
    raw: bool = False
    functions: str = ""


class _Rows(_Program, frozen=True, tag="rows"):
    pass


class _Groups(_Program, frozen=True, tag="groups"):
    grouping: Grouping
    after: tuple[RowStep, ...]


class _Windows(_Groups, frozen=True, tag="native"):
    pass


class _Sessions(_Groups, frozen=True, tag="sessions"):
    grace: int = 0
    panes: tuple[Column, ...] = ()


class _Count(_Program, frozen=True, tag="count"):
    keys: KeyExtraction
    least: int


class _Pairs(_Program, frozen=True, tag="pairs"):
    pass


class _Python(_Program, frozen=True, tag="python"):
    native: _Windows | _Sessions | None = None


class _Identity(msgspec.Struct, frozen=True):
    steps: str
    program: _Rows | _Groups | _Windows | _Sessions | _Count | _Pairs | _Python


def converted_identity(text: bytes) -> bytes:
    """Converts a legacy ``program.json`` to the current fields. Its version changes only when the stream resumes.

    Raises:
        msgspec.MsgspecError: the file is corrupt.
    """
    fields: dict[str, Any] = msgspec.json.decode(text, type=dict[str, msgspec.Raw])
    old = msgspec.json.decode(text, type=_Identity)
    source = {"number": 0, "places": fields.pop("places", ()), "schema": fields.pop("schema", None)}
    program = graph.Program(tuple(_operators_of(old.program, old.steps)), old.program.functions)
    return msgspec.json.encode(fields | {"program": program, "sources": [source]})


def _operators_of(old: _Program, steps: str) -> Iterator[Any]:
    """Yields the operators of the graph that is equivalent to a legacy program, from source to sinks."""
    yield graph.Source(name=_SOURCE, rows=old.source and replace(old.source, steps=()), raw=old.raw)
    upstream = Input(_SOURCE, () if old.source is None else old.source.steps)
    calls = stateful_calls(steps)
    operators: list[graph.OperatorSpec] = []
    if isinstance(old, _Groups):
        upstream = _add_aggregate(operators, old, _SOURCE)
    elif isinstance(old, _Python) and old.native is not None:
        assert old.native.source is not None
        operators.append(graph.Functions(name=_FEEDER, inputs=(upstream,), columns=old.native.source.columns))
        upstream = _add_aggregate(operators, old.native, _FEEDER)
    elif not isinstance(old, _Rows):
        operators.append(_reader_of(old, upstream, calls))
        upstream = Input(operators[-1].name)
    yield from operators
    yield graph.Sink(name=sink_name(0), inputs=(upstream,), output=old.output.converted())
    if (side_program := old.output.beside) is not None and side_program.source is not None:
        yield graph.Sink(
            name=sink_name(1),
            inputs=(Input(_SOURCE, side_program.source.steps),),
            output=side_program.output.converted(),
        )


def _add_aggregate(operators: list[graph.OperatorSpec], old: _Groups, origin: str) -> Input:
    """Appends the operators of a legacy native aggregation to ``operators``, and returns the input for its sink."""
    assert old.source is not None
    steps = old.source.steps
    after = old.after
    grouping = old.grouping
    aggregate = graph.Aggregate(name=_CHANGES, by=grouping.by, aggregates=grouping.aggregates, shown=grouping.shown)
    if isinstance(old, _Sessions) and isinstance(steps[-1], Pieces):
        aggregate = replace(aggregate, name=_WINDOW, windows=steps[-1], grace=old.grace, panes=old.panes)
    elif isinstance(old, _Windows) and isinstance(steps[-1], Windows):
        panes = PANES[:1] if steps[-1].grace or steps[-1].early else ()
        aggregate = replace(aggregate, name=_WINDOW, windows=steps[-1], panes=panes)
        pane_columns = selection_of(panes).columns
        after = tuple(
            [Select((*step.columns, *pane_columns), step.keeps) if isinstance(step, Select) else step for step in after]
        )
    operators.append(replace(aggregate, inputs=(Input(origin, steps if aggregate.windows is None else steps[:-1]),)))
    is_encoded = any(column.name == f"{HIDDEN}is kept" for column in old.source.columns)
    if not old.functions and not is_encoded:
        return Input(aggregate.name, after)
    operators.append(graph.Functions(name=functions_name(sink_name(0)), inputs=(Input(aggregate.name),)))
    return Input(operators[-1].name)


def _reader_of(old: _Program, source_input: Input, calls: tuple[str, ...]) -> graph.OperatorSpec:
    """Returns the operator that turns a legacy program's input directly into output lines.

    For a program of Python functions, only the text of its stateful ``calls`` determines the kind of operator.
    """
    if isinstance(old, _Count):
        return graph.Count(name=_CHANGES, inputs=(source_input,), keys=old.keys, least=old.least)
    if isinstance(old, _Pairs) or "changes()" in calls:
        kind = "pairs" if isinstance(old, _Pairs) else "groups"
        return graph.PythonAggregate(name=_CHANGES, inputs=(source_input,), kind=kind, calls=calls)
    if "late()" in calls:
        return graph.PythonAggregate(name="late sessions", inputs=(source_input,), kind="late sessions", calls=calls)
    if any(call.startswith("window(") for call in calls):
        return graph.PythonAggregate(name=_WINDOW, inputs=(source_input,), kind=graph.PYTHON_WINDOWS, calls=calls)
    return graph.Functions(name=functions_name(sink_name(0)), inputs=(source_input,))


# ---- the journal


def converted_record(record: Record, program: graph.Program, folder: bytes) -> Record:
    """Converts a legacy checkpoint record, so that each of its state files (runs) names its operator.

    A file that holds pickled Python windows is marked with segment -1. Other records are returned unchanged.

    Args:
        folder: the directory of the runs.
    """
    if not isinstance(record, Snapshot):
        return record

    def converted(run: StateRun) -> StateRun:
        if run.file.endswith((".surplus", ".ids")):
            return replace(run, operator=_FEEDER if run.file.endswith(".surplus") else "distinct")
        name = program.stateful[0].name
        is_pickle = name == _WINDOW and program.has_functions and _is_pickle(os.path.join(folder, run.file.encode()))
        return replace(run, operator=name, watermark=record.watermark, segment=-1 if is_pickle else run.segment)

    return replace(record, runs=tuple([run if run.operator else converted(run) for run in record.runs]))


def _is_pickle(path: bytes) -> bool:
    try:
        RunReader(path).close()
    except CorruptionError:
        return True
    return False


# ---- windows kept in Python, up to mrcore 0.9.0
#
# Their checkpoint has the rows of all open windows, but not their event times. Each row is fed to the native operator
# with a time and a watermark that put it back in its window. The private attributes read here are the checkpoint
# format.

SEEN, UNSEEN, WAITING = range(3)
"""The phases in which legacy rows are fed.

``SEEN`` rows were already emitted early, and are followed by an early firing. ``UNSEEN`` rows are followed by closing
the windows that were already closed. ``WAITING`` rows come last. The output of the firing and the closing is discarded.
"""


def restore_python_windows(
    operators: OperatorGraph, name: str, path: bytes, watermark: int, *, takes_rows: bool
) -> None:
    """Loads a legacy checkpoint of Python windows into the native aggregate ``name``.

    Every worker needs the checkpoint's row count, but only the worker with ``takes_rows`` loads the rows.
    """
    windows, seen = pickle.loads(read_state(path))  # safe: the stream wrote this file
    fed = operators.fed[functions_name(name)]
    aggregate = operators.stateful[name]
    encoder = fed.encoder
    assert encoder is not None
    rows = rows_of(windows)
    fed.surplus = len(rows)
    if not takes_rows:
        rows = []
    for partition, ids in seen.items():
        operators.entries[0].switch_partition(partition)
        numbered_ids = enumerate(ids_of(ids))
        _feed(
            operators,
            fed,
            (
                (number, TIME_MIN, encoder.encode_timed(*timed_id, None, 0), timed_id[0])
                for number, timed_id in numbered_ids
            ),
        )
    for phase in (SEEN, UNSEEN, WAITING):
        numbered = [((row.partition << ROW_BITS) + row.number, row) for row in rows if row.phase == phase]
        encoded = (
            (number, row.watermark, encoder.encode_timed(row.time, None, row.row, number), row.time)
            for number, row in numbered
        )
        _feed(operators, fed, encoded)
        if phase == UNSEEN or (phase == SEEN and numbered):
            closed = aggregate.close(TIME_MIN if phase == SEEN else watermark, is_early=phase == SEEN)
            collections.deque(aggregate.rows([[strand] for strand in closed]), maxlen=0)
    # Discard the counts of the restored rows.
    operators.counters()


def _feed(
    operators: OperatorGraph, fed: SourceFunctionRows, rows: Iterable[tuple[int, int, tuple[Any, ...], int]]
) -> None:
    """Feeds legacy rows, each given as (number, watermark, values, event time), to the native operator.

    Rows share a batch while their times ascend, because then none of them makes the next one late.
    """
    sink = fed.feed.sink
    chain = Chain((), sink)
    last = (-2, TIME_MIN, TIME_MIN)
    with UserCode(lambda: "a row in the checkpoint of an earlier release"):
        for number, watermark, values, time in rows:
            if (number - 1, watermark) != last[:2] or time < last[2]:
                fed.feed.finish()
                operators.entries[0].times = (TIME_MIN, TIME_MIN, watermark)
                fed.base = number - sink.rows
            chain.push(values)
            last = number, watermark, time
    fed.feed.finish()


class OldRow(NamedTuple):
    """A row of a legacy checkpoint, with the phase, watermark and event time with which to feed it."""

    partition: int
    number: int
    phase: int
    watermark: int
    time: int
    row: Any


def rows_of(windows: FixedWindows | SessionWindows) -> list[OldRow]:
    """Returns the rows of legacy windows in input order, numbered without gaps in each partition."""
    unordered_rows = _fixed(windows) if isinstance(windows, FixedWindows) else _of_sessions(windows)
    partitions = itertools.groupby(sorted(unordered_rows, key=lambda row: row[:2]), lambda row: row.partition)
    return [row._replace(number=number) for _, rows in partitions for number, row in enumerate(rows)]


def ids_of(seen: SeenIds) -> list[tuple[int, bytes]]:
    """Returns the sorted (event time, id) pairs that a partition has seen."""
    return sorted([(time, event_id) for event_id, time in seen._times.items()])


def _fixed(windows: FixedWindows) -> Iterator[OldRow]:
    """Yields the rows of legacy fixed windows, each with a time and watermark that put it back in its pane."""
    layout = windows._layout
    panes = windows._panes
    fresh = {place for places in panes._fresh.values() for place in places}
    for place, groups in windows._rows.items():
        phase = SEEN if panes._early and place not in fresh else UNSEEN
        # Use the pane's last time and the lowest watermark, so that distinct(within=) does not drop the row as too old.
        time = place.pane + layout.pane_size if hasattr(layout, "pane_size") else layout.first_end(place.pane)
        time = min(time - 1, EVENT_MAX)
        watermark = _watermark_of(place, layout, windows._grace)
        for (partition, number), row in itertools.chain.from_iterable(groups.values()):
            yield OldRow(int(partition), number, phase, watermark, time, row)


def _watermark_of(place: Place, layout: Layout, grace: int) -> int:
    """Reconstructs the lowest watermark at which the rows in the state bucket ``place`` could have arrived.

    The rows belong to one slice of event time, ``place.pane``, which several windows may cover. When they arrived, the
    watermark had passed every such window that ends before ``place.timely``. For windows that end before
    ``place.kept``, it had also passed the allowed lateness, ``grace``. This inverts
    :func:`mrcore.windowing.panes.place_of`.
    """
    end = layout.first_end(place.pane)
    watermark = TIME_MIN
    while end < place.timely:
        watermark = max(watermark, end - 1 + (grace if end < place.kept else 0))
        end = layout.end_after(end)
    return watermark


def _of_sessions(windows: SessionWindows) -> Iterator[OldRow]:
    """Yields the rows of legacy sessions with synthetic times that rebuild the sessions, then the queued rows."""
    sessions = windows._sessions
    for (key, session), rows in windows._rows.items():
        times = _times_of(session, sessions._shown.get((key, session), ()), sessions._gap)
        default_timing = (UNSEEN if (key, session) in sessions._changed else SEEN), session.start
        for (partition, number), row in rows:
            phase, time = times.popleft() if times else default_timing
            yield OldRow(int(partition), number, phase, TIME_MIN, time, row)
    for waiting in windows._queue._waiting:
        _, time, row = waiting.event
        yield OldRow(int(waiting.partition), waiting.position, WAITING, waiting.watermark, time, row)


def _times_of(session: Window, emitted: tuple[Window, ...], gap: int) -> collections.deque[tuple[int, int]]:
    """Returns (phase, event time) for the fewest rows that rebuild a session from a legacy checkpoint.

    The rows in phase ``SEEN`` rebuild ``emitted``, the parts that were already emitted early. Those in phase ``UNSEEN``
    fill the gaps, which merges the parts into ``session``.
    """
    times = collections.deque[tuple[int, int]]()
    next_time = session.start  # the latest time of the next row that leaves no gap
    for window in emitted:
        times += [(UNSEEN, time) for time in range(next_time, window.start, gap)]
        times += [(SEEN, time) for time in (*range(window.start, window.end - gap, gap), window.end - gap)]
        next_time = window.end
    if not emitted or next_time < session.end:
        times += [(UNSEEN, time) for time in (*range(next_time, session.end - gap, gap), session.end - gap)]
    return times
