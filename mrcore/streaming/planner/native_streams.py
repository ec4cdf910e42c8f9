"""Finds the program of a stream whose steps native code can all take, in the stages of a batch job."""

from __future__ import annotations

import msgspec

from mrcore.engine.column_names import BOUNDS, NUMBER
from mrcore.engine.expr.expressions import Col
from mrcore.engine.row_spec import Explode, Pieces, Select, Windows
from mrcore.engine.spec import RowSource
from mrcore.formats.row_form import Column
from mrcore.plan.physical.fusion import native_map
from mrcore.plan.physical.lower import graph_of
from mrcore.plan.physical.scans import LeftRows, Rows
from mrcore.streaming.program import NativeProgram, SessionProgram

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.expr.expressions import Expression
    from mrcore.engine.row_spec import Grouping, RowStep
    from mrcore.plan.nodes import Write
    from mrcore.plan.physical.stages import Stage
    from mrcore.streaming.program import Output


def native_program(
    end: Write, output: Output, skips: int, panes: tuple[Column, ...], *, raw: bool = False
) -> NativeProgram | SessionProgram | None:
    """Returns the program of the stages of a batch job, if these are native; else None.

    Args:
        skips: how many faulty rows are left out.
        panes: columns that rows have besides, if they may change.
        raw: as of :class:`mrcore.streaming.program.NativeProgram`.
    """
    graph = graph_of(end)
    first, last = graph.stages[0], graph.stages[-1]
    read = first.sources[0].read
    before = first.sources[0].leading_steps
    if first.grouping is None or not isinstance(read, Rows) or not before or last.lines is None:
        return None
    if needs_more_numbers(before, *[stage.grouping for stage in graph.stages]):
        return None
    step, others = before[-1], graph.stages
    kept: tuple[tuple[str, Expression], ...] = ()
    if isinstance(step, Pieces):  # the second stage groups by sessions
        others = others[1:]
        kept = tuple([(column.name, Col(column.name)) for column in panes])
    groups, after = others[0], steps_after(others[0], last, kept) if len(others) <= 2 else None
    if after is None or groups.grouping is None:
        return None
    source = RowSource((), read.form, read.columns, certain=True, skips=skips, steps=before)
    if isinstance(step, Pieces):  # rows are late by the watermark alone: a stream knows the grace itself
        steps = (*before[:-1], Pieces(step.gap, close_delay=step.close_delay))
        source = msgspec.structs.replace(source, steps=steps)
        return SessionProgram(source, first.grouping, groups.grouping, after, output, step.grace, panes, raw)
    if not isinstance(step, Windows) or groups.grouping.by[:2] != BOUNDS:
        return None
    return NativeProgram(source, _with_numbers(groups.grouping), after, output, raw)


def needs_more_numbers(steps: tuple[RowStep, ...], *groupings: Grouping | None) -> bool:
    """Whether groups depend on the order of exploded rows. Native code knows it by one number for each row read."""
    aggregates = [one for grouping in groupings if grouping is not None for one in grouping.aggregates]
    is_ordered = any(one.definition.is_order_sensitive for one in aggregates)
    return is_ordered and any(isinstance(step, Explode) for step in steps)


def _with_numbers(grouping: Grouping) -> Grouping:
    """Returns a grouping that knows the order of rows, although those of several files are read by turns."""
    if not any(one.definition.is_order_sensitive for one in grouping.aggregates):
        return grouping
    columns = (*grouping.columns[:-2], Column(NUMBER, "int"), *grouping.columns[-2:])
    return msgspec.structs.replace(grouping, columns=columns)


def steps_after(
    groups: Stage, last: Stage, kept: tuple[tuple[str, Expression], ...] = ()
) -> tuple[RowStep, ...] | None:  # fmt: skip
    """Returns the steps on the rows of groups, which keep some columns; None: native code cannot take them."""
    if last is groups:
        return ()
    source = last.sources[0]
    writing = native_map(last, source) if isinstance(source.read, LeftRows) and last.exchange is None else None
    if writing is None:
        return None
    steps = writing.steps
    return tuple([Select((*one.columns, *kept), one.keeps) if isinstance(one, Select) else one for one in steps])
