"""Gives keyed operators in a batch job two things that a stream provides: nested values, and the last event time."""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.column_names import TIMES
from mrcore.engine.functions.builtins import Builtin
from mrcore.engine.keyed.keyed_process import KeyedProcess
from mrcore.engine.keyed.steps import LATEST, Process
from mrcore.engine.keyed.user_calls import WithPickledColumns
from mrcore.engine.operators.row_spec import Clock, RowAggregate
from mrcore.formats.row_form import PLAIN_TYPES, Column
from mrcore.plan import nodes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.plan.nodes import Node


def with_last_events(plan: Node) -> Node:
    """Returns a plan that gives each ``process()`` with timers the maximum event time of its sources.

    Each ``with_time()`` on a source contributes one extra input, which holds that maximum.
    """

    def change(node: Node) -> Node:
        if not isinstance(node, nodes.Keyed) or getattr(type(node.code), "on_timer", None) in (
            None,
            KeyedProcess.on_timer,
        ):
            return node
        clocks = [below for below in nodes.walk(node) if isinstance(below, nodes.Clocked)]
        source_clocks = [
            clock for clock in clocks if not any(isinstance(below, nodes.Clocked) for below in nodes.walk(clock.input))
        ]
        plain_clocks = dict.fromkeys(
            [
                replace(clock, step=Clock(clock.step.time, clock.step.multiply, clock.step.divide))
                for clock in source_clocks
            ]
        )
        max_times = [nodes.GroupBy(rows, (), (RowAggregate(LATEST.name, "max", TIMES[0]),)) for rows in plain_clocks]
        return replace(node, branches=(*node.branches, *max_times))

    return nodes.rebuild(plan, change)


def with_native_columns(node: nodes.Keyed) -> Node:
    """Returns the keyed operator with nested and wide columns pickled on input and unpickled on output.

    This lets the kernels move values that only Python can represent.
    """
    step = node.step
    inputs = list(node.branches)
    for number, columns in enumerate(node.columns[: len(step.input_sides)]):
        if encodings := _encodings(columns):
            inputs[number] = nodes.Operate(inputs[number], Builtin("map", "EncodeValues", (encodings,)))
    decodings = _encodings(step.results)
    if inputs == list(node.branches) and not decodings:
        return node
    code = node.code
    native_step = replace(step, sides=tuple([replace(side, columns=_pickled(side.columns)) for side in step.sides]))
    if isinstance(native_step, Process):
        pickled_names = [name for name, *_ in _encodings(step.sides[0].columns)]
        code = WithPickledColumns(
            code, tuple(pickled_names), tuple([name for name, *_ in decodings]), step.sides[0].key
        )
        native_step = replace(native_step, schema=_pickled(native_step.schema))
    keyed = replace(
        node, branches=tuple(inputs), step=native_step, code=code, columns=tuple(map(_pickled, node.columns))
    )
    return nodes.Operate(keyed, Builtin("map", "DecodeValues", (decodings,))) if decodings else keyed


def _encodings(columns: Iterable[Column]) -> tuple[tuple[str, str, str, str], ...]:
    """Returns ``(name, source, type, "pickle")`` for each column that does not have a plain type."""
    return tuple(
        [(column.name, column.name, column.type, "pickle") for column in columns if column.type not in PLAIN_TYPES]
    )


def _pickled(columns: Iterable[Column]) -> tuple[Column, ...]:
    """Returns the columns with each non-plain type replaced by ``binary``."""
    return tuple([column if column.type in PLAIN_TYPES else Column(column.name, "binary") for column in columns])
