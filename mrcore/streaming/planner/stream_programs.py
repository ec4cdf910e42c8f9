"""Makes the program of a stream out of the plan of a dataset.

If native code can take all steps, the program is that of the first stage of a batch job, so both compute the same.
Functions behind the groups get their rows, and those before the windows feed them
(:mod:`mrcore.streaming.planner.fed_streams`). Python keeps the windows only for streams that began that way.
"""

from __future__ import annotations

import functools
from typing import Any, NamedTuple

import msgspec

from mrcore.engine.column_names import BOUNDS, TIMES
from mrcore.engine.functions.row_functions import KeyOfRow, RowOfGroup, line_of, value_of_column, wide_names
from mrcore.engine.functions.window_functions import bounds_of, id_of, layout_of, time_of
from mrcore.engine.udf.fingerprint import fingerprint_of
from mrcore.errors import UsageError
from mrcore.formats.csv.csv_header import head_of
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import Column, TableForm
from mrcore.plan.nodes import Explode, GroupBy, InSessions, Table, Write, walk
from mrcore.plan.properties import ROW_FORMATS, columns_of
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.streaming.operators.fed_rows import FedFunctions
from mrcore.streaming.operators.group_functions import FunctionsBehind
from mrcore.streaming.operators.operator_choice import is_shared
from mrcore.streaming.operators.python_windows import RowFunctions
from mrcore.streaming.operators.row_windows import FixedWindows, SessionWindows
from mrcore.streaming.planner.fed_streams import UntypedRows, feeding_of, has_plain_columns, typed_end
from mrcore.streaming.planner.native_streams import native_program
from mrcore.streaming.planner.row_streams import RowSteps, row_steps, run_steps
from mrcore.streaming.planner.stream_reading import (
    calls_functions,
    check_source,
    listener_of,
    reading_of,
    skips_of,
    source_of,
)
from mrcore.streaming.program import OF_OBJECTS, PANES, Output, PythonProgram

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.connectors.listen.listener import Listener
    from mrcore.plan.nodes import Node
    from mrcore.streaming.operators.element_input import Reading
    from mrcore.streaming.operators.operator_choice import Functions
    from mrcore.streaming.operators.row_windows import Due
    from mrcore.streaming.program import FedProgram, StreamProgram
    from mrcore.streaming.worker.partition_time import StreamClock

FORMS = (*ROW_FORMATS, *OF_OBJECTS)


class StreamCode(NamedTuple):
    """What a stream does.

    Attributes:
        paths: that it reads.
        idle_us: how long a partition is silent before it is idle; None: it never is.
        early: how often there are rows although no window has ended, in microseconds; 0: never.
        functions: of the user, and those that do what native code cannot; None: it does all.
        listener: where the rows come from, if others send them.
        clock: None: no step needs the times of its rows.
    """

    paths: tuple[str | bytes, ...]
    program: StreamProgram
    idle_us: int | None
    early: int
    functions: Functions | None
    listener: Listener | None = None
    clock: StreamClock | None = None

    @property
    def is_shared(self) -> bool:
        """Whether several workers can do it; else one reads all partitions."""
        return self.listener is None and is_shared(self.program)


def stream_code(end: Node) -> StreamCode:
    """Returns what a stream does.

    Raises:
        UsageError: it has a step that streams do not have.
    """
    end, source = check_end(end), source_of(end)
    stated = state_columns(end)
    steps = row_steps(stated.inputs[0])
    windows = steps.windows
    early = (windows if isinstance(windows, InSessions) else windows.step).early
    idle, panes = None if steps.clock.step.idle < 0 else steps.clock.step.idle, _panes_of(steps)
    output, program, listener = output_of(end, panes), None, listener_of(source)
    if isinstance(source, Table):
        check_source(source.form, source.columns)
        groups = next(node for node in walk(end) if isinstance(node, GroupBy))
        if not calls_functions(groups):
            native = _write_groups(end, groups) if calls_functions(end) else end
            program = native_program(native, output, skips_of(source), panes, raw=source.raw)
    if program is not None and not steps.functions:
        return StreamCode(source.paths, program, idle, early, None, listener)
    if program is not None:
        program = msgspec.structs.replace(program, functions=fingerprint_of(tuple(steps.functions)))
        behind = FunctionsBehind(functools.partial(run_steps, steps.after), line_for(output))
        return StreamCode(source.paths, program, idle, early, behind, listener)
    if any(isinstance(node, Explode) for node in walk(windows)[len(walk(steps.clock)) :]):
        raise UsageError("explode() behind with_time() needs a native stream: move it before with_time()")
    reading = reading_of(steps.before)
    digest = fingerprint_of((reading.program.steps, reading.program.batches, *steps.functions))
    untyped = native_program(UntypedRows(steps).end, output, 0, panes)
    python = PythonProgram(reading.source, output, digest, source.raw, _typed(stated, steps, output) or untyped)
    feeding = functools.partial(feeding_of, steps, reading, line_for(output))
    functions = FedFunctions(feeding, _functions_of(steps, reading, output), untyped)
    return StreamCode(source.paths, python, idle, early, functions, listener)


def _typed(stated: Node, steps: RowSteps, output: Output) -> FedProgram | None:
    """Returns the native program for the rows of functions, if the types of the columns that it reads are known."""
    end = typed_end(stated, steps)
    if end is None:
        return None
    groups, panes = next(node for node in walk(end) if isinstance(node, GroupBy)), _panes_of(steps)
    program = None if steps.functions else native_program(end, output, 0, panes)
    if program is None and (program := native_program(_write_groups(end, groups), output, 0, panes)):
        program = msgspec.structs.replace(program, functions=fingerprint_of(tuple(steps.functions)))
    return program if program is not None and has_plain_columns(program, steps) else None


def _write_groups(end: Write, groups: GroupBy) -> Write:
    """Returns the end of a batch job with the rows that functions get."""
    return msgspec.structs.replace(end, input=groups, format="jsonl", columns=columns_of(groups) or ())


def check_end(end: Node) -> Write:
    """Checks that streams can write the rows of an end, and returns it."""
    if not isinstance(end, Write) or end.single or end.folders or end.partitions or end.format not in FORMS:
        raise UsageError(
            "a stream must be written with write_csv(), write_tsv(), write_jsonl(), write_parquet() or write_ipc(), to "
            "a folder without partition_by"
        )
    return end


def output_of(end: Write, panes: tuple[Column, ...] = ()) -> Output:
    """Returns the files of an end, whose rows may have further columns."""
    columns = (*end.columns, *panes)
    if end.format in COLUMNAR:
        return Output(columns, "csv", b"", TableForm(end.format, columns))
    return Output(columns, end.format, head_of(end.format, columns))


def element_output_of(end: Write) -> Output:
    """Returns the files of an end whose elements are made by functions. Their lines may need no columns."""
    return Output((), end.format, b"") if end.format in ("tsv", "text", "jsonl", *OF_OBJECTS) else output_of(end)


def line_for(output: Output) -> Callable[[Any], bytes]:
    """Returns the function that makes a line of a row, for some files."""
    return line_of(output.form if output.table is None else output.table.form, output.columns)


# ---- Python functions ---------------------------------------------------------------------------


def _panes_of(steps: RowSteps) -> tuple[Column, ...]:
    windows = steps.windows
    if isinstance(windows, InSessions):
        return PANES if windows.grace or windows.early else ()
    return PANES[:1] if windows.step.grace or windows.step.early else ()


def _functions_of(steps: RowSteps, reading: Reading, output: Output) -> RowFunctions:
    step, windows = steps.clock.step, steps.windows
    by = tuple([name for name in steps.groups.by if name not in BOUNDS])
    groups = RowOfGroup(by, steps.groups.aggregates, wide=wide_names(steps.groups.columns))
    panes = [column.name for column in _panes_of(steps)]

    def make() -> FixedWindows | SessionWindows:
        if isinstance(windows, InSessions):
            return SessionWindows(windows.gap, windows.grace, windows.close_delay)
        return FixedWindows(layout_of(windows.step), windows.step.grace, early=windows.step.early > 0)

    def result(due: Due) -> list[Any]:
        row = {**bounds_of(due.window), **groups.result(groups.fold(due.rows))}
        special = dict(zip(panes, (due.kind, [list(bounds_of(one).values()) for one in due.replaces]), strict=False))
        return [{**made, **special} if special else made for made in run_steps(steps.after, row)]

    disorder, future = [None if one < 0 else one for one in (step.disorder, step.future)]
    return RowFunctions(
        reading, lambda row: time_of(value_of_column(row, step.time), step),
        disorder, future, TIMES, functools.partial(run_steps, steps.between), KeyOfRow(by), make, result,
        line_for(output), (lambda row: id_of(row, step)) if step.ids else None, step.within,
    )  # fmt: skip
