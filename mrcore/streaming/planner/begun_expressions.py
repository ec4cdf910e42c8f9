"""Gives the plan of a stream that goes on the expressions with which an earlier release began it.

Up to mrcore 0.10.0, durations with different units were plain numbers, casts checked no range, and nested values were
text after a batch function. The state and the output of such a stream have those results, and the state knows the
stream's steps by their text.
"""

from __future__ import annotations

import functools
import re
from typing import Any, TypeGuard

from msgspec.structs import replace

from mrcore.engine.expr.expressions import SHOWN_WHOLE, Call, Lit, compact, fold, show
from mrcore.engine.functions.function_columns import Function, FunctionColumns
from mrcore.formats.row_form import Column
from mrcore.plan.narrow_floats import as_written
from mrcore.plan.nodes import Apply, RowBatches, Select, Where, Write, rebuild
from mrcore.plan.properties import columns_of
from mrcore.windowing.times import parse_period, show_period

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import End, Node

_ADDED = ("dt.days_as_seconds", "math.check_range", "math.in_range")  # around what those releases used as it is
_SECONDS_A_DAY = Lit(86_400.0)


def with_begun_expressions(end: End, begun_steps: str | None) -> End:
    """Returns an end as an earlier release has planned it.

    Args:
        begun_steps: the text of the stream's steps. None: an upgrade replaces them, so only the types of columns stay.

    Raises:
        UsageError: a later step needs the nested values of a batch function.
    """

    def change(node: Node) -> Node:
        if isinstance(node, RowBatches):
            return _with_nested_text(node)
        return node if begun_steps is None else _begun_step(node, begun_steps)

    rows = rebuild(end.input, change)
    columns = columns_of(rows) or ()
    if isinstance(end, Write) and end.columns == columns_of(end.input):
        return replace(end, input=rows, columns=columns)
    return replace(end, input=rows)


def with_begun_comparisons(end: End, begun_steps: str) -> End:
    """Returns an end that compares times as text where the stream has done so, as all did up to mrcore 0.11.0."""
    from mrcore.plan.text_times import as_compared_before

    def change(node: Node) -> Node:
        return _with_expressions(node, lambda expression, _: as_compared_before(expression, begun_steps))

    return replace(end, input=rebuild(end.input, change))


def with_begun_periods(rows: Node) -> Node:
    """Returns a plan that moves times as mrcore 0.11.0 did, which took 24 hours for a day and rounded on the clock."""

    def as_begun(expression: Expression, _: bool) -> Expression:
        return compact(fold(expression, lambda leaf: leaf, _begun_move))

    return rebuild(rows, lambda node: _with_expressions(node, as_begun))


def _begun_move(call: Call, arguments: list[Any]) -> Expression:
    times, *options = arguments
    if call.operation == "dt.offset_by":
        period = parse_period(options[0].value, "by").with_whole_days()
        return Call(call.operation, (times, Lit(show_period(period))))
    if call.operation == "dt.in_zone" and _is_call(times, "dt.offset_by"):
        inner = call.arguments[0]
        if _is_call(inner, "dt.move_in_zone") and inner.arguments[1] == options[0]:  # it became a fixed offset below
            return times
    if call.operation != "dt.move_in_zone":
        return Call(call.operation, tuple(arguments))
    zone, operation, period_text = options
    if operation.value == "dt.offset_by":
        period = parse_period(period_text.value, "by").with_whole_days()
        period_text = Lit(show_period(period))
        if period.microseconds and not period.months:
            return Call("dt.offset_by", (times, period_text))
    local = Call("dt.to_local", (times.arguments[0] if _is_call(times, "dt.in_zone") else times, zone))
    moved = Call(operation.value, (local, period_text) if period_text.value else (local,))
    earliest = Call("dt.to_utc", (moved, zone, Lit("earliest"), Lit("raise")))
    latest = Call("dt.to_utc", (moved, zone, Lit("latest"), Lit("raise")))
    return Call("choose", (Call("less", (times, latest)), earliest, latest))


def _is_call(expression: Expression, operation: str) -> TypeGuard[Call]:
    return isinstance(expression, Call) and expression.operation == operation


def with_unrounded_literals(end: End) -> End:
    """Returns an end that compares narrow floats with literals of 64 bits, as all did up to mrcore 0.11.0."""
    change = functools.partial(_with_expressions, change=lambda expression, _: as_written(expression))
    return replace(end, input=rebuild(end.input, change))


def _begun_step(node: Node, begun_steps: str) -> Node:
    def as_begun(expression: Expression, is_typed: bool) -> Expression:
        return compact(fold(expression, lambda leaf: leaf, functools.partial(_begun_call, begun_steps, is_typed)))

    return _with_expressions(node, as_begun)


def _with_expressions(node: Node, change: Callable[[Expression, bool], Expression]) -> Node:
    """Returns a step with other expressions. The function gets each one, and whether it has been typed already."""
    if isinstance(node, Select):
        return replace(node, columns=tuple([(name, change(value, False)) for name, value in node.columns]))
    if isinstance(node, Apply) and isinstance(code := node.code, FunctionColumns):
        made = [(name, one if isinstance(one, Function) else change(one, True)) for name, one in code.made]
        if tuple(made) != code.made:
            return replace(node, code=FunctionColumns(tuple(made), code.keeps, code.columns, code.inner))
    return replace(node, condition=change(node.condition, False)) if isinstance(node, Where) else node


def _begun_call(begun_steps: str, is_typed: bool, call: Call, arguments: list[Expression]) -> Expression:
    def is_known(candidate: Call) -> bool:
        return show(candidate, SHOWN_WHOLE) in begun_steps

    rebuilt = Call(call.operation, tuple(arguments))
    first = call.arguments[0]
    is_default_cast = isinstance(first, Call) and first.operation == "math.in_range"  # see numbers.with_width()
    is_days_as_seconds = is_typed and call.operation == "multiply" and call.arguments[1] == _SECONDS_A_DAY
    if call.operation in _ADDED or is_default_cast or is_days_as_seconds:
        return rebuilt if is_known(rebuilt) else arguments[0]  # an upgrade may have added it
    if call.operation not in ("dt.total", "dt.total_of_seconds") or is_known(rebuilt):
        return rebuilt
    # Which unit those releases took for a total depended on the steps before it, so the text must tell.
    duration, *options = arguments
    if call.operation == "dt.total_of_seconds" and isinstance(duration, Call):  # which is a product
        duration = duration.arguments[0]
    products = [Call("multiply", (duration, factor)) for factor in (_SECONDS_A_DAY, Lit(1.0))]
    totals = [Call("dt.total_of_seconds", (seconds, *options)) for seconds in products]
    return next(filter(is_known, [*totals, Call("dt.total", (duration, *options))]), rebuilt)


def extracting_in_python(node: Node) -> Node:
    """Returns a step whose patterns end with an empty comment, which leaves them to ``re``, as in mrcore 0.9.0."""

    def of_call(call: Call, arguments: list[Any]) -> Expression:
        if call.operation == "extract":
            pattern = arguments[1].value
            arguments[1] = Lit(pattern + ("\n" if re.compile(pattern).flags & re.VERBOSE else "") + "(?#)")
        return Call(call.operation, tuple(arguments))

    def changed(expression: Expression) -> Expression:
        return compact(fold(expression, lambda leaf: leaf, of_call))

    if isinstance(node, Select):
        return replace(node, columns=tuple([(name, changed(one)) for name, one in node.columns]))
    return replace(node, condition=changed(node.condition)) if isinstance(node, Where) else node


def _with_nested_text(node: RowBatches) -> RowBatches:
    """Returns a batch function whose nested columns stay text, as it returns them."""
    names = {kept.name for kept in node.code.kept if kept.given.type == "json"}
    if not names or node.code.as_stored:
        return node
    made = tuple([Column(column.name, "string") if column.name in names else column for column in node.code.made])
    kept = tuple([kept for kept in node.code.kept if kept.name not in names])
    return replace(node, code=node.code._replace(made=made, kept=kept), inner=())
