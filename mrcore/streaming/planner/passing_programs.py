"""Makes the program of a stream whose rows come out as they are read, alone or beside windows of the same rows."""

from __future__ import annotations

import msgspec

from mrcore.engine import row_spec
from mrcore.engine.column_names import NUMBER
from mrcore.engine.expr.expressions import Col, is_native
from mrcore.engine.row_spec import RowStep, columns_after, is_native_step, prune
from mrcore.engine.spec import RowSource
from mrcore.engine.udf.fingerprint import fingerprint_of
from mrcore.errors import UsageError
from mrcore.formats.row_form import Csv
from mrcore.plan.clocks import leave_out_repeats
from mrcore.plan.nodes import (
    Apply,
    Batches,
    Clocked,
    EventTime,
    Explode,
    LateForDays,
    Node,
    RowBatches,
    Scan,
    Select,
    Table,
    Tokens,
    Where,
    Write,
    walk,
)
from mrcore.plan.physical.operator_choice import operator_of
from mrcore.plan.properties import can_be_left, has_all_columns
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.streaming.operators.passed_elements import PassedFunctions
from mrcore.streaming.planner.stream_programs import StreamCode, check_end, element_output_of, output_of
from mrcore.streaming.planner.stream_reading import (
    as_lines,
    calls_functions,
    check_source,
    listener_of,
    reading_of,
    skips_of,
    source_of,
)
from mrcore.streaming.program import OF_OBJECTS, TYPED, NativeProgram, PythonProgram, RowsProgram

_SINGLE = (
    Where | Select | Explode | Apply | Tokens | Batches | RowBatches | Clocked | EventTime | LateForDays | Table | Scan
)

_NATIVE = (
    "late() and distinct(within=...) can be followed only by where(), select() and with_columns() that run in native "
    "code: remove your functions, or move them into ForEachEpoch()"
)


def is_passing(end: Node) -> bool:
    """Whether the rows of an end are single rows of files, and no groups."""
    return all(isinstance(node, _SINGLE) for node in walk(end)[:-1])


def passing_code(end: Node) -> StreamCode:
    """Returns what a stream of single rows does.

    Raises:
        UsageError: it has a step that such streams do not have.
    """
    has_time = any(isinstance(node, Clocked) or (isinstance(node, EventTime) and node.clock.ids) for node in walk(end))
    is_written = isinstance(end, Write) and not end.single
    if not has_time and is_written and (calls_functions(end) or not _has_rows(end) or _has_objects(end)):
        assert isinstance(end, Write)
        return _python_code(end)
    end = check_end(leave_out_repeats(end))
    plan = state_columns(end).inputs[0]
    if any(isinstance(node, Apply) for node in walk(plan)):
        raise UsageError(_NATIVE)
    if any(not column.name for column in end.columns):
        raise UsageError("the stream has a column without a name: name it, as with rename({'': 'id'}), or drop('')")
    if not can_be_left(end.columns) or not (end.columns and has_all_columns(plan)):
        raise UsageError("the stream has columns that are unknown or hold objects: choose columns with select()")
    table, source = native_rows(plan, tuple([column.name for column in end.columns]))
    program = RowsProgram(source, output_of(end), table.raw)
    return StreamCode(table.paths, program, idle_of(source.steps), 0, None, listener_of(table))


def native_rows(plan: Node, names: tuple[str, ...] = ()) -> tuple[Table, RowSource]:
    """Returns what has the rows of a plan, and how native code makes them of it.

    Args:
        names: of the columns that are wanted; none: all.

    Raises:
        UsageError: it cannot, or streams cannot read that.
    """
    steps = list[RowStep]()
    while not isinstance(plan, Table):
        if not isinstance(plan, EventTime):
            steps.insert(0, _step_of(plan))
        plan = plan.inputs[0]
    check_source(plan.form, plan.columns)
    columns, taken = plan.columns, tuple(steps)
    if names:
        steps.append(row_spec.Select(tuple([(name, Col(name)) for name in names])))
        taken, needed = prune(tuple(steps), names)
        columns = tuple([column for column in (*plan.columns, *plan.inner) if column.name in needed])
    return plan, RowSource((), plan.form, columns, certain=True, skips=skips_of(plan), steps=taken)


def idle_of(steps: tuple[RowStep, ...]) -> int | None:
    """Returns how long a partition is silent before it is idle; None: it never is."""
    return next((step.idle for step in steps if isinstance(step, row_spec.Clock) and step.idle >= 0), None)


def _has_rows(end: Node) -> bool:
    return isinstance(source_of(end), Table)


def _has_objects(end: Node) -> bool:
    """Whether rows have values that only Python can write or compute with."""
    source = source_of(end)
    if not isinstance(source, Table) or not isinstance(end, Write):
        return False
    if isinstance(source.form, Csv):
        return any(column.type == "json" for column in end.columns)  # lists that steps have made
    if not has_all_columns(end.input):  # functions of a stream would not get the other keys of JSON
        return False
    steps = [node for node in walk(state_columns(end)) if isinstance(node, Where | Select)]
    made = [node.condition for node in steps if isinstance(node, Where)]
    made += [one for node in steps if isinstance(node, Select) for _, one in node.columns]
    return not can_be_left(end.columns) or not all(map(is_native, made))


def _python_code(end: Write) -> StreamCode:
    """Returns what a stream does if functions make its elements."""
    source, reading = source_of(end), reading_of(as_lines(end))
    output = element_output_of(end)
    digest = fingerprint_of((reading.program.steps, reading.program.batches, reading.program.encoding))
    functions = PassedFunctions(reading, TYPED if end.format in OF_OBJECTS else ())
    program = PythonProgram(reading.source, output, digest, source.raw)
    return StreamCode(source.paths, program, None, 0, functions, listener_of(source))


def _step_of(node: Node) -> RowStep:
    step = operator_of(node) if isinstance(node, Where | Select | Explode | Clocked | LateForDays) else None
    if not isinstance(step, RowStep) or not is_native_step(step):
        raise UsageError(_NATIVE)
    return step


def beside(main: StreamCode, ends: tuple[Node, Node], rows: StreamCode) -> StreamCode:
    """Returns a stream that does both, and reads once.

    Args:
        main: a stream with windows.
        ends: one of each.
        rows: a stream of single rows.

    Raises:
        UsageError: they read other files, or have other times.
    """
    tables, clocks = [
        {node.digest for end in ends for node in walk(end) if isinstance(node, kind)} for kind in (Table, Clocked)
    ]
    if len(tables) > 1 or len(clocks) > 1 or not isinstance(main.program, NativeProgram | PythonProgram):
        raise UsageError(
            "sinks of one stream must share their input files and with_time(): run the others as separate streams"
        )
    if not isinstance(rows.program, RowsProgram):
        raise UsageError("rows written beside windows cannot use Python functions: run them as a separate stream")
    read, passed = main.program.source, rows.program.source
    assert read is not None  # both have the same table
    names = [column.name for column in read.columns]
    columns = (*read.columns, *[column for column in passed.columns if column.name not in names])
    source = msgspec.structs.replace(read, columns=columns)
    passed = msgspec.structs.replace(passed, columns=columns)
    output = msgspec.structs.replace(main.program.output, beside=RowsProgram(passed, rows.program.output))
    program = msgspec.structs.replace(main.program, source=source, output=output)
    return main._replace(program=_grouped(program) if isinstance(program, NativeProgram) else program)


def _grouped(program: NativeProgram) -> NativeProgram:
    """Returns a program whose groups know all columns that are read now."""
    columns, grouping = columns_after(program.source.columns, program.source.steps), program.grouping
    numbers = tuple([column for column in grouping.columns if column.name == NUMBER])
    columns = (*columns[:-2], *numbers, *columns[-2:])  # before the bounds of the windows
    return msgspec.structs.replace(program, grouping=msgspec.structs.replace(grouping, columns=columns))
