"""Rewrites a resumed stream's expressions to behave as in the release that first started the stream.

Up to mrcore 0.10.0, durations with different units were plain numbers, casts did not check ranges, and nested values
became text after a batch function. The state and output of such a stream reflect those semantics, and the state
identifies the stream's steps by their text.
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
    from mrcore.streaming.program import Program

# Wrappers that releases up to 0.10.0 did not insert.
_ADDED = ("dt.days_as_seconds", "math.check_range", "math.in_range")
_SECONDS_A_DAY = Lit(86_400.0)


def with_legacy_expressions(end: End, stored_steps: str | None) -> End:
    """Returns the plan with its expressions as mrcore 0.10.0 or older planned them.

    Args:
        stored_steps: the text of the steps in the stream's state. None if an upgrade replaces the steps, so that only
            the column types must be preserved.

    Raises:
        UsageError: a later step needs the nested values of a batch function.
    """

    def change(node: Node) -> Node:
        if isinstance(node, RowBatches):
            return _with_nested_text(node)
        return node if stored_steps is None else _legacy_step(node, stored_steps)

    rows = rebuild(end.input, change)
    columns = columns_of(rows) or ()
    if isinstance(end, Write) and end.columns == columns_of(end.input):
        return replace(end, input=rows, columns=columns)
    return replace(end, input=rows)


def with_legacy_comparisons(end: End, stored_steps: str) -> End:
    """Returns a plan that compares times as text wherever the stored steps do, as mrcore did up to 0.11.0."""
    from mrcore.plan.text_times import as_compared_before

    def change(node: Node) -> Node:
        return _with_expressions(node, lambda expression, _: as_compared_before(expression, stored_steps))

    return replace(end, input=rebuild(end.input, change))


def with_legacy_periods(rows: Node) -> Node:
    """Returns a plan with the time arithmetic of mrcore 0.11.0: 24-hour days, and rounding in local wall-clock time."""

    def as_begun(expression: Expression, _: bool) -> Expression:
        return compact(fold(expression, lambda leaf: leaf, _legacy_time_shift))

    return rebuild(rows, lambda node: _with_expressions(node, as_begun))


def _legacy_time_shift(call: Call, arguments: list[Any]) -> Expression:
    """Rewrites one call that shifts or rounds times to the form that mrcore 0.11.0 used."""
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
    """Returns a plan that compares narrow floats with 64-bit literals, as mrcore did up to 0.11.0."""
    change = functools.partial(_with_expressions, change=lambda expression, _: as_written(expression))
    return replace(end, input=rebuild(end.input, change))


def _legacy_step(node: Node, stored_steps: str) -> Node:
    """Returns a plan node with its expressions as mrcore 0.10.0 planned them, given the stored steps' text."""

    def as_begun(expression: Expression, is_typed: bool) -> Expression:
        return compact(fold(expression, lambda leaf: leaf, functools.partial(_legacy_call, stored_steps, is_typed)))

    return _with_expressions(node, as_begun)


def _with_expressions(node: Node, change: Callable[[Expression, bool], Expression]) -> Node:
    """Returns a plan node with each expression replaced by ``change(expression, is_already_typed)``."""
    if isinstance(node, Select):
        return replace(node, columns=tuple([(name, change(value, False)) for name, value in node.columns]))
    if isinstance(node, Apply) and isinstance(code := node.code, FunctionColumns):
        columns = [(name, value if isinstance(value, Function) else change(value, True)) for name, value in code.made]
        if tuple(columns) != code.made:
            return replace(node, code=FunctionColumns(tuple(columns), code.keeps, code.columns, code.inner))
    return replace(node, condition=change(node.condition, False)) if isinstance(node, Where) else node


def _legacy_call(stored_steps: str, is_typed: bool, call: Call, arguments: list[Expression]) -> Expression:
    """Rewrites one call to its form in mrcore 0.10.0, unless the stored steps contain its current form."""

    def is_known(candidate: Call) -> bool:
        return show(candidate, SHOWN_WHOLE) in stored_steps

    rebuilt = Call(call.operation, tuple(arguments))
    first = call.arguments[0]
    is_default_cast = isinstance(first, Call) and first.operation == "math.in_range"  # see numbers.with_width()
    is_days_as_seconds = is_typed and call.operation == "multiply" and call.arguments[1] == _SECONDS_A_DAY
    if call.operation in _ADDED or is_default_cast or is_days_as_seconds:
        return rebuilt if is_known(rebuilt) else arguments[0]  # an upgrade may have added it
    if call.operation not in ("dt.total", "dt.total_of_seconds") or is_known(rebuilt):
        return rebuilt
    # In those releases the unit of a total depended on earlier steps, so look for each variant in the stored text.
    duration, *options = arguments
    if call.operation == "dt.total_of_seconds" and isinstance(duration, Call):  # unwrap the multiplication
        duration = duration.arguments[0]
    products = [Call("multiply", (duration, factor)) for factor in (_SECONDS_A_DAY, Lit(1.0))]
    totals = [Call("dt.total_of_seconds", (seconds, *options)) for seconds in products]
    return next(filter(is_known, [*totals, Call("dt.total", (duration, *options))]), rebuilt)


def extracts_natively(program: Program) -> bool:
    """Whether a program evaluates ``extract`` natively. Up to mrcore 0.9.0, only Python evaluated it."""
    return "Call(operation='extract'" in repr(program)


def extracting_in_python(node: Node) -> Node:
    """Returns a node whose ``extract`` calls run in ``re``, as in mrcore 0.9.0.

    Appending an empty comment to each pattern makes it fall back from the native engine.
    """

    def of_call(call: Call, arguments: list[Any]) -> Expression:
        if call.operation == "extract":
            pattern = arguments[1].value
            arguments[1] = Lit(pattern + ("\n" if re.compile(pattern).flags & re.VERBOSE else "") + "(?#)")
        return Call(call.operation, tuple(arguments))

    def changed(expression: Expression) -> Expression:
        return compact(fold(expression, lambda leaf: leaf, of_call))

    if isinstance(node, Select):
        return replace(node, columns=tuple([(name, changed(expression)) for name, expression in node.columns]))
    return replace(node, condition=changed(node.condition)) if isinstance(node, Where) else node


def _with_nested_text(node: RowBatches) -> RowBatches:
    """Returns a batch function whose nested columns stay text, as it returns them."""
    names = {column.name for column in node.code.kept if column.given.type == "json"}
    if not names or node.code.as_stored:
        return node
    output_columns = tuple(
        [Column(column.name, "string") if column.name in names else column for column in node.code.made]
    )
    kept = tuple([kept for kept in node.code.kept if kept.name not in names])
    return replace(node, code=node.code._replace(made=output_columns, kept=kept), inner=())
