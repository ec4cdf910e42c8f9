"""Converts the state of a stream that an earlier release began: versions 1 to 5, up to mrcore 0.10.0.

Such a state has one of seven kinds of program in place of a graph, and its runs do not name their operators. Both are
converted in memory whenever they are read, and each conversion leaves alone what is converted already. So the files are
replaced one at a time by the stream's ordinary atomic writes, and a kill between any two of them does no harm.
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
    from mrcore.streaming.operators.functions import FedRows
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
    """A :class:`mrcore.streaming.program.Output`. The last ends got the rows of ``beside``."""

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
    """Returns a ``program.json`` with today's fields. Its version stays, until the stream goes on.

    Raises:
        msgspec.MsgspecError: it is damaged.
    """
    fields: dict[str, Any] = msgspec.json.decode(text, type=dict[str, msgspec.Raw])
    old = msgspec.json.decode(text, type=_Identity)
    source = {"number": 0, "places": fields.pop("places", ()), "schema": fields.pop("schema", None)}
    program = graph.Program(tuple(_operators_of(old.program, old.steps)), old.program.functions)
    return msgspec.json.encode(fields | {"program": program, "sources": [source]})


def _operators_of(old: _Program, steps: str) -> Iterator[Any]:
    yield graph.Source(name=_SOURCE, rows=old.source and replace(old.source, steps=()), raw=old.raw)
    given = Input(_SOURCE, () if old.source is None else old.source.steps)
    calls = stateful_calls(steps)
    made: list[graph.OperatorSpec] = []
    if isinstance(old, _Groups):
        given = _add_aggregate(made, old, _SOURCE)
    elif isinstance(old, _Python) and old.native is not None:
        assert old.native.source is not None
        made.append(graph.Functions(name=_FEEDER, inputs=(given,), columns=old.native.source.columns))
        given = _add_aggregate(made, old.native, _FEEDER)
    elif not isinstance(old, _Rows):
        made.append(_reader_of(old, given, calls))
        given = Input(made[-1].name)
    yield from made
    yield graph.Sink(name=sink_name(0), inputs=(given,), output=old.output.converted())
    if (beside := old.output.beside) is not None and beside.source is not None:
        yield graph.Sink(
            name=sink_name(1), inputs=(Input(_SOURCE, beside.source.steps),), output=beside.output.converted()
        )


def _add_aggregate(made: list[graph.OperatorSpec], old: _Groups, origin: str) -> Input:
    """Adds the operators of native groups, and returns the input of their sink."""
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
        kept = selection_of(panes).columns
        after = tuple([Select((*one.columns, *kept), one.keeps) if isinstance(one, Select) else one for one in after])
    made.append(replace(aggregate, inputs=(Input(origin, steps if aggregate.windows is None else steps[:-1]),)))
    is_encoded = any(column.name == f"{HIDDEN}is kept" for column in old.source.columns)
    if not old.functions and not is_encoded:
        return Input(aggregate.name, after)
    made.append(graph.Functions(name=functions_name(sink_name(0)), inputs=(Input(aggregate.name),)))
    return Input(made[-1].name)


def _reader_of(old: _Program, given: Input, calls: tuple[str, ...]) -> graph.OperatorSpec:
    """Returns the operator that makes lines of what is read. Only its steps say what a program of functions did."""
    if isinstance(old, _Count):
        return graph.Count(name=_CHANGES, inputs=(given,), keys=old.keys, least=old.least)
    if isinstance(old, _Pairs) or "changes()" in calls:
        kind = "pairs" if isinstance(old, _Pairs) else "groups"
        return graph.PythonAggregate(name=_CHANGES, inputs=(given,), kind=kind, calls=calls)
    if "late()" in calls:
        return graph.PythonAggregate(name="late sessions", inputs=(given,), kind="late sessions", calls=calls)
    if any(call.startswith("window(") for call in calls):
        return graph.PythonAggregate(name=_WINDOW, inputs=(given,), kind=graph.PYTHON_WINDOWS, calls=calls)
    return graph.Functions(name=functions_name(sink_name(0)), inputs=(given,))


# ---- the journal


def converted_record(record: Record, program: graph.Program, folder: bytes) -> Record:
    """Returns a record whose runs name their operators. A pickle of Python windows gets the segment -1.

    Args:
        folder: of the runs.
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


# ---- the windows that Python kept, up to mrcore 0.9.0
#
# Their checkpoint has the rows of all open windows, but not their times. Each row is fed to the native operator, with a
# time and a watermark that put it where it was. The private attributes that are read here are the checkpoint's format.

SEEN, UNSEEN, WAITING = range(3)
"""The phases of that: the rows that readers have seen early, before an early look at them; the others, before the
closing of the windows that had closed; and those behind it. The rows that the look and the closing give are dropped."""


def restore_python_windows(
    operators: OperatorGraph, name: str, path: bytes, watermark: int, *, takes_rows: bool
) -> None:
    """Moves such a checkpoint into the aggregate of a name. All workers need its row count; one takes the rows."""
    windows, seen = pickle.loads(read_state(path))  # the file is ours
    fed = operators.fed[functions_name(name)]
    aggregate = operators.stateful[name]
    encoder = fed.encoder
    assert encoder is not None
    rows = rows_of(windows)
    fed.surplus = len(rows)
    if not takes_rows:
        rows = []
    for partition, ids in seen.items():
        operators.entries[0].turn(partition)
        known = enumerate(ids_of(ids))
        _feed(operators, fed, ((at, TIME_MIN, encoder.encode_timed(*one, None, 0), one[0]) for at, one in known))
    for phase in (SEEN, UNSEEN, WAITING):
        numbered = [((one.partition << ROW_BITS) + one.number, one) for one in rows if one.phase == phase]
        encoded = (
            (at, one.watermark, encoder.encode_timed(one.time, None, one.row, at), one.time) for at, one in numbered
        )
        _feed(operators, fed, encoded)
        if phase == UNSEEN or (phase == SEEN and numbered):
            closed = aggregate.close(TIME_MIN if phase == SEEN else watermark, is_early=phase == SEEN)
            collections.deque(aggregate.rows([[strand] for strand in closed]), maxlen=0)
    operators.counters()


def _feed(operators: OperatorGraph, fed: FedRows, rows: Iterable[tuple[int, int, tuple[Any, ...], int]]) -> None:
    """Takes the number, the watermark, the values and the time of each row.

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
    """A row of a snapshot, and how it is fed."""

    partition: int
    number: int
    phase: int
    watermark: int
    time: int
    row: Any


def rows_of(windows: FixedWindows | SessionWindows) -> list[OldRow]:
    """Returns the rows in the order of the input, numbered without gaps in each partition."""
    found = _fixed(windows) if isinstance(windows, FixedWindows) else _of_sessions(windows)
    partitions = itertools.groupby(sorted(found, key=lambda one: one[:2]), lambda one: one.partition)
    return [one._replace(number=number) for _, rows in partitions for number, one in enumerate(rows)]


def ids_of(seen: SeenIds) -> list[tuple[int, bytes]]:
    """Returns the times and ids that a partition remembers, sorted."""
    return sorted([(time, found) for found, time in seen._times.items()])


def _fixed(windows: FixedWindows) -> Iterator[OldRow]:
    layout = windows._layout
    panes = windows._panes
    fresh = {place for places in panes._fresh.values() for place in places}
    for place, groups in windows._rows.items():
        phase = SEEN if panes._early and place not in fresh else UNSEEN
        # The last time of the pane and the least watermark, so that distinct(within=) does not find the row too old.
        time = place.pane + layout.pane_size if hasattr(layout, "pane_size") else layout.first_end(place.pane)
        time = min(time - 1, EVENT_MAX)
        watermark = _watermark_of(place, layout, windows._grace)
        for (partition, number), row in itertools.chain.from_iterable(groups.values()):
            yield OldRow(int(partition), number, phase, watermark, time, row)


def _watermark_of(place: Place, layout: Layout, grace: int) -> int:
    """Returns the least watermark for which :func:`mrcore.windowing.panes.place_of` gives a place."""
    end = layout.first_end(place.pane)
    watermark = TIME_MIN
    while end < place.timely:
        watermark = max(watermark, end - 1 + (grace if end < place.kept else 0))
        end = layout.end_after(end)
    return watermark


def _of_sessions(windows: SessionWindows) -> Iterator[OldRow]:
    sessions = windows._sessions
    for (key, session), rows in windows._rows.items():
        times = _times_of(session, sessions._shown.get((key, session), ()), sessions._gap)
        others = (UNSEEN if (key, session) in sessions._changed else SEEN), session.start
        for (partition, number), row in rows:
            phase, time = times.popleft() if times else others
            yield OldRow(int(partition), number, phase, TIME_MIN, time, row)
    for waiting in windows._queue._waiting:
        _, time, row = waiting.event
        yield OldRow(int(waiting.partition), waiting.position, WAITING, waiting.watermark, time, row)


def _times_of(session: Window, shown: tuple[Window, ...], gap: int) -> collections.deque[tuple[int, int]]:
    """Returns the phases and times of the fewest rows that make the sessions that readers have seen, and then this."""
    times = collections.deque[tuple[int, int]]()
    at = session.start  # the latest time of the next row that leaves no gap
    for window in shown:
        times += [(UNSEEN, time) for time in range(at, window.start, gap)]
        times += [(SEEN, time) for time in (*range(window.start, window.end - gap, gap), window.end - gap)]
        at = window.end
    if not shown or at < session.end:
        times += [(UNSEEN, time) for time in (*range(at, session.end - gap, gap), session.end - gap)]
    return times
