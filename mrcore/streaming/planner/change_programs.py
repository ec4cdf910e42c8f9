"""Makes the program of a stream whose groups have no windows: ``changes()`` gives those that have changed."""

from __future__ import annotations

import functools
from typing import Any

import msgspec

from mrcore.engine.column_names import NUMBER
from mrcore.engine.functions.row_functions import KeyOfRow, RowOfGroup, value_of_column, wide_names
from mrcore.engine.row_spec import Clock, Explode, Select, Where, columns_used
from mrcore.engine.rows.group_layout import has_series
from mrcore.engine.spec import RowSource
from mrcore.engine.udf.fingerprint import fingerprint_of
from mrcore.errors import UsageError
from mrcore.formats.row_form import PLAIN_TYPES, Column, Columnar
from mrcore.plan.clocks import leave_out_repeats
from mrcore.plan.nodes import (
    LINES,
    Changes,
    Clocked,
    Counting,
    Distinct,
    EventTime,
    FollowedScan,
    Group,
    GroupBy,
    Node,
    Table,
    Tokens,
    Write,
    walk,
)
from mrcore.plan.physical.lower import decoded_keys, graph_of
from mrcore.plan.physical.scans import Rows
from mrcore.plan.properties import is_native
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.streaming.operators.python_groups import GroupFunctions
from mrcore.streaming.operators.running_pairs import PairFunctions
from mrcore.streaming.planner.native_streams import needs_more_numbers, steps_after
from mrcore.streaming.planner.passing_programs import idle_of, native_rows
from mrcore.streaming.planner.row_streams import run_steps, steps_behind
from mrcore.streaming.planner.stream_programs import StreamCode, check_end, element_output_of, line_for, output_of
from mrcore.streaming.planner.stream_reading import as_lines, check_source, listener_of, reading_of, skips_of, source_of
from mrcore.streaming.program import OF_OBJECTS, TYPED, CountProgram, GroupProgram, Output, PairProgram, PythonProgram

_REMEDY = (
    "changes() must directly follow count(), distinct(), reduce_by_key() or agg(): move other transformations before "
    "them, or after it"
)


def changes_code(end: Node) -> StreamCode:
    """Returns what a stream with ``changes()`` does.

    Raises:
        UsageError: it has a step that such streams do not have.
    """
    behind = next(node for node in walk(end) if isinstance(node, Changes))
    if isinstance(behind.input, Group | Distinct) and isinstance(end, Write) and not end.single:
        return _counts(end, behind) or _pairs(end, behind)
    end = check_end(end)
    if not isinstance(behind.input, GroupBy):
        raise UsageError(_REMEDY)
    if any(isinstance(node, EventTime) and node.clock.ids for node in walk(end)):
        return _groups_of_new(check_end(leave_out_repeats(end)))
    return _groups(end, behind, behind.input) or _pairs(end, behind)


def _groups(end: Write, changes: Changes, groups: GroupBy) -> StreamCode | None:
    """Returns what groups rows, if native code does all of it."""
    source = next((node for node in walk(end) if isinstance(node, Table)), None)
    if source is None or has_series(groups.aggregates):
        return None
    check_source(source.form, source.columns)
    program = _native_program(end, source)
    if program is None:
        return None
    return StreamCode(source.paths, program, None, changes.every, None, listener_of(source))


def _groups_of_new(end: Write) -> StreamCode:
    """Returns what groups rows whose clock leaves out events that come again."""
    functions: list[Any] = []
    after, changes = steps_behind(state_columns(end).inputs[0], Changes, functions)
    assert isinstance(changes, Changes)
    groups = changes.input
    assert isinstance(groups, GroupBy)
    before, rows = steps_behind(groups.input, Clocked, functions)
    source, read = native_rows(rows)
    listener = listener_of(source)
    program = None if functions or has_series(groups.aggregates) else _native_program(end, source)
    idle = idle_of(read.steps)
    if program is not None:
        return StreamCode(source.paths, program, idle, changes.every, None, listener)
    objects = [column.name for column in read.columns if column.type not in PLAIN_TYPES]
    if objects and isinstance(read.form, Columnar):  # functions would get them as text
        remedy = "leave it out with schema=, which names the columns that you need"
        raise UsageError(f"distinct(within=...) of a stream cannot pass column {objects[0]!r} to functions: {remedy}")
    output = output_of(end)
    made = GroupFunctions(
        functools.partial(run_steps, before), KeyOfRow(groups.by), _Kept(groups),
        RowOfGroup(groups.by, groups.aggregates, groups.shown, wide_names(groups.columns)),
        functools.partial(run_steps, after), line_for(output),
    )  # fmt: skip
    digest = fingerprint_of(tuple(functions)) if functions else ""
    found = PythonProgram(read, output, digest, source.raw)
    return StreamCode(source.paths, found, idle, changes.every, made, listener)


def _counts(end: Write, changes: Changes) -> StreamCode | None:
    """Returns what counts the keys of text, if native code does all of it."""
    group = changes.input
    if end.input is not changes or not isinstance(group, Group) or not isinstance(group.aggregate, Counting):
        return None
    scan = group.input.input if isinstance(group.input, Tokens) else group.input
    if not isinstance(scan, FollowedScan) or not is_native(group) or end.format not in ("tsv", "pairs") or end.single:
        return None
    keys = group.input.keys if isinstance(group.input, Tokens) else LINES
    program = CountProgram(decoded_keys(keys, scan.paths), group.aggregate.least, Output((), "tsv", b""), scan.raw)
    return StreamCode(scan.paths, program, None, changes.every, None, scan.listener)


def _pairs(end: Write, changes: Changes) -> StreamCode:
    """Returns what gives the changes of elements or pairs by functions: the only stage of a batch job, repeated."""
    source = source_of(end)
    reading = reading_of(as_lines(end), has_keys=True)
    stage = reading.program
    digest = fingerprint_of((stage.steps, stage.batches, stage.shuffle, stage.after, stage.encoding))
    program = PairProgram(reading.source, element_output_of(end), digest, source.raw)
    functions = PairFunctions(reading, isinstance(changes.input, Distinct), TYPED if end.format in OF_OBJECTS else ())
    return StreamCode(source.paths, program, None, changes.every, functions, listener_of(source))


def _native_program(end: Write, source: Table) -> GroupProgram | None:
    """Returns the program of the stages of a batch job that has the same groups, if these are native."""
    graph = graph_of(end)
    first, last = graph.stages[0], graph.stages[-1]
    read, grouping = first.sources[0].read, first.grouping
    before = first.sources[0].leading_steps
    if grouping is None or not isinstance(read, Rows) or len(graph.stages) > 2 or last.lines is None:
        return None
    if not all(isinstance(step, Clock | Explode | Select | Where) for step in before):
        return None
    if needs_more_numbers(before, grouping):
        return None
    if any(one.definition.is_order_sensitive for one in grouping.aggregates):  # several files are read by turns
        grouping = msgspec.structs.replace(grouping, columns=(*grouping.columns, Column(NUMBER, "int")))
    steps = steps_after(first, last)
    if steps is None:
        return None
    found = RowSource((), read.form, read.columns, certain=True, skips=skips_of(source), steps=before)
    return GroupProgram(found, grouping, steps, output_of(end), source.raw)


class _Kept:
    """Returns those columns of a row that its group needs."""

    def __init__(self, groups: GroupBy) -> None:
        self._names = tuple(columns_used(groups.by, groups.aggregates))

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        return {name: value_of_column(row, name) for name in self._names}
