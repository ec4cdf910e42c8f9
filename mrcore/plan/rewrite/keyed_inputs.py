"""Gives the keyed operators of a batch job what a stream has by itself: nested values, and the last event's time."""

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
    """Returns a plan in which each ``process()`` with timers has a further input for each clock: its greatest time."""

    def change(node: Node) -> Node:
        if not isinstance(node, nodes.Keyed) or getattr(type(node.code), "on_timer", None) in (
            None,
            KeyedProcess.on_timer,
        ):
            return node
        clocks = [below for below in nodes.walk(node) if isinstance(below, nodes.Clocked)]
        first = [one for one in clocks if not any(isinstance(below, nodes.Clocked) for below in nodes.walk(one.input))]
        plain = dict.fromkeys(
            [replace(one, step=Clock(one.step.time, one.step.multiply, one.step.divide)) for one in first]
        )
        latest = [nodes.GroupBy(rows, (), (RowAggregate(LATEST.name, "max", TIMES[0]),)) for rows in plain]
        return replace(node, branches=(*node.branches, *latest))

    return nodes.rebuild(plan, change)


def with_native_columns(node: nodes.Keyed) -> Node:
    """Returns the same rows, of which the kernels get pickles in place of the values that only Python has."""
    step = node.step
    inputs = list(node.branches)
    for number, columns in enumerate(node.columns[: len(step.input_sides)]):
        if encodings := _encodings(columns):
            inputs[number] = nodes.Operate(inputs[number], Builtin("map", "EncodeValues", (encodings,)))
    decodings = _encodings(step.results)
    if inputs == list(node.branches) and not decodings:
        return node
    code = node.code
    native = replace(step, sides=tuple([replace(side, columns=_pickled(side.columns)) for side in step.sides]))
    if isinstance(native, Process):
        given = [name for name, *_ in _encodings(step.sides[0].columns)]
        code = WithPickledColumns(code, tuple(given), tuple([name for name, *_ in decodings]), step.sides[0].key)
        native = replace(native, schema=_pickled(native.schema))
    keyed = replace(node, branches=tuple(inputs), step=native, code=code, columns=tuple(map(_pickled, node.columns)))
    return nodes.Operate(keyed, Builtin("map", "DecodeValues", (decodings,))) if decodings else keyed


def _encodings(columns: Iterable[Column]) -> tuple[tuple[str, str, str, str], ...]:
    return tuple([(one.name, one.name, one.type, "pickle") for one in columns if one.type not in PLAIN_TYPES])


def _pickled(columns: Iterable[Column]) -> tuple[Column, ...]:
    return tuple([column if column.type in PLAIN_TYPES else Column(column.name, "binary") for column in columns])
