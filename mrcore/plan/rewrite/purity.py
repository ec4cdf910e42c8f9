"""Proves that an expression is *pure*: no result depends on which rows it is evaluated on, or how often.

An expression is impure if it can fail, for example by integer overflow, or if it counts the values that it cannot
convert. Only a pure expression may be copied, or moved to a position where it sees more rows.

Types decide most cases. The others are settled by interval arithmetic, which starts from the statistics of Parquet
files. The bounds of a column ignore all filters, so a proof also holds further down in the plan.
"""

from __future__ import annotations

import datetime
import itertools
from typing import Any

from mrcore.base.findings import Findings
from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.conversions import may_fail_on
from mrcore.engine.expr.expression_types import type_of_leaf, typed_call
from mrcore.engine.expr.expressions import INT_MAX, TIME_PARTS, Call, Col, Lit, columns_in, fold, function_of, is_native
from mrcore.engine.operators.row_spec import TypesOf
from mrcore.engine.scan.pruning import operation_may_fail
from mrcore.errors import InputError, StoreUnavailableError
from mrcore.formats.row_form import Parquet
from mrcore.kernels.values.value import DECIMALS
from mrcore.plan import nodes
from mrcore.plan.properties import schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node

Bounds = tuple[Any, Any] | None
"""The minimum and maximum non-null value, or None if they are unknown."""

LOOKUPS_MAX = 50_000  # (node, column) pairs traced per rule, which bounds the time for wide and deep plans
COUNT_MAX = 1 << 48  # an upper bound on any row count or string length
TIME_PART_MAX = 10**9  # the largest part of a time: the nanoseconds in a second

_TYPE_BOUNDS: dict[str, Bounds] = {
    "bool": (False, True),
    "int": (-INT_MAX - 1, INT_MAX),
    "date": (datetime.date.min, datetime.date.max),
    "timestamp": (datetime.datetime.min, datetime.datetime.max),
    **dict.fromkeys(DECIMALS),
}
"""The types whose bounds are traced, with the bounds that the type alone guarantees."""

_ARITHMETIC = ("add", "subtract", "multiply", "floor", "remainder", "absolute", "round", "math.pow")
"""Operations that never fail on floats."""

_MONOTONE = (
    "add", "subtract", "multiply", "days_after", "days_between", "to_int", "to_date", "to_timestamp",
    "math.check_range", "math.in_range", "math.narrow",
)  # fmt: skip
"""Operations whose extreme results, and hence failures, occur where each argument is at one of its bounds."""

_MONOTONE_IN_FIRST = (
    "floor", "round", "dt.truncate", "dt.round", "dt.offset_by", "dt.month_start", "dt.month_end", "dt.epoch",
    "dt.from_epoch", "dt.to_local", "dt.to_string",
)  # fmt: skip
"""Operations that are monotone in their first argument, provided that all other arguments are constant."""


class PurityProver:
    """Tests the expressions of one plan for purity, and caches the column bounds that it traces."""

    def __init__(self) -> None:
        self._bounds: dict[tuple[Node, str], Bounds] = {}

    def is_pure(self, expression: Expression, rows: Node) -> bool:
        """Whether an expression is pure on a node's rows: it cannot fail, and counts no failed conversions.

        May read the footers of the Parquet files below the node.
        """
        schema = schema_of(rows)
        if isinstance(expression, Call) and expression.operation == "cells.objects":  # which only copies a column
            return True
        if schema is None or not is_native(expression):  # Python-only operations raise on unexpected values
            return False
        names = columns_in(expression)
        # A nested JSON field is type-checked when it is read, so it can fail. Parquet and Arrow fields, which are
        # marked optional, cannot.
        if any(field.name in names and not field.optional for field in schema.inner):
            return False
        types = TypesOf(schema)
        if _analyze(expression, types, {}).is_pure:
            return True
        bounds = {name: self._trace(rows, name) for name in names}
        return _analyze(expression, types, bounds).is_pure

    def _trace(self, rows: Node, name: str) -> Bounds:
        """Returns the bounds of a column. It does not recurse, because a plan may be thousands of steps deep."""
        stack = [(rows, name)]
        while stack and len(self._bounds) + len(stack) < LOOKUPS_MAX:
            node, column = stack[-1]
            if (node, column) in self._bounds:
                stack.pop()
                continue
            definitions = _definitions(node, column)
            operands = [(source, operand) for value, source in definitions for operand in columns_in(value)]
            if missing := [operand for operand in operands if operand not in self._bounds]:
                stack += missing
            elif isinstance(node, nodes.Table):
                self._bounds[node, column] = _bounds_in_files(node, column)
            else:
                self._bounds[node, column] = _hull([self._evaluate(value, source) for value, source in definitions])
        return self._bounds.get((rows, name))

    def _evaluate(self, expression: Expression, rows: Node) -> Bounds:
        """Returns the bounds of an expression whose columns have been traced."""
        bounds = {name: self._bounds[rows, name] for name in columns_in(expression)}
        return _analyze(expression, TypesOf(_schema(rows)), bounds).bounds


# ---- the bounds of columns


def _definitions(node: Node, name: str) -> list[tuple[Expression, Node]]:
    """Returns ``(expression, input)`` pairs whose combined bounds enclose column ``name``, or ``[]`` if unknown."""
    if _schema(node)[name].type not in _TYPE_BOUNDS or None in map(schema_of, node.inputs):
        return []
    definitions: list[tuple[Expression, Node]] = []
    if isinstance(node, nodes.Select):
        definitions = [(dict(node.columns).get(name, Col(name)), node.input)]
    elif isinstance(node, nodes.Where | nodes.Order | nodes.Best | nodes.Limit | nodes.Checkpoint | nodes.Union):
        definitions = [(Col(name), source) for source in node.inputs]
    elif isinstance(node, nodes.RowIndex) and name == node.name:
        definitions = [(Lit(node.offset), node.input), (Lit(node.offset + COUNT_MAX), node.input)]
    elif isinstance(node, nodes.RowIndex | nodes.Slice) or (
        isinstance(node, nodes.Explode) and name not in node.step.names
    ):
        definitions = [(Col(name), node.input)]
    elif isinstance(node, nodes.Over) and name in node.step.kept:
        definitions = [(Col(name), node.inputs[0])]
    elif isinstance(node, nodes.GroupBy):
        definitions = [(value, node.input) for value in _group_definitions(node, name)]
    elif isinstance(node, nodes.Join):
        definitions = _join_definitions(node, name)
    # A field of exploded objects is not a column of the input, and a field of a union may be missing from a branch.
    is_defined = all(column in _schema(rows) for value, rows in definitions for column in columns_in(value))
    return definitions if is_defined else []


def _group_definitions(groups: nodes.GroupBy, name: str) -> list[Expression]:
    """Returns expressions on an aggregation's input whose bounds enclose its output column ``name``, or ``[]``."""
    aggregate = next((aggregate for aggregate in groups.aggregates if aggregate.name == name), None)
    if aggregate is None:
        return [Col(name)]
    if aggregate.definition.returns == "int":
        return [Lit(0), Lit(COUNT_MAX)]
    return [Col(aggregate.column)] if aggregate.definition.returns == "value" else []


def _join_definitions(join: nodes.Join, name: str) -> list[tuple[Expression, Node]]:
    """Returns the input column and side from which a join copies column ``name``, or ``[]`` if it is ambiguous."""
    from mrcore.plan.joins import right_output_names

    left = _schema(join.left)
    if name in join.left_on and join.how in ("right", "outer"):  # either side may supply it, in a type of its own
        return []
    if name in left:
        return [(Col(name), join.left)]
    return [(Col(old), join.right) for new, old in right_output_names(join, left, _schema(join.right)) if new == name]


def _bounds_in_files(table: nodes.Table, name: str) -> Bounds:
    """Returns the bounds of a column by the statistics of all row groups. Cost: about 0.1 ms for each file."""
    column = _schema(table)[name]
    if not isinstance(table.form, Parquet) or table.steps or column.in_path or column.type not in _TYPE_BOUNDS:
        return None
    from mrcore.formats.discovery.inputs import find_inputs, sampled
    from mrcore.formats.parquet.parquet_footer import expect_footers, open_footer
    from mrcore.formats.schemas.column_ranges import Range
    from mrcore.storage.filesystem.files import reading
    from mrcore.storage.inputs.mapped import open_input

    ranges: list[Range] = []
    try:
        inputs = find_inputs(table.paths)
        # Planning fetches only a sample of many objects, and must not consume a pipe.
        if len(sampled(inputs)) < len(inputs) or any(source.is_stream for source in inputs):
            return None
        with expect_footers(inputs):
            for source in inputs:
                with open_input(source.path) as fd, reading(source.path):
                    footer = open_footer(fd, source.path, table.form)
                    ranges += [footer.ranges(group, [column]).get(name, Range()) for group in footer.row_groups]
    except StoreUnavailableError:
        raise
    except InputError:  # the job reports it, if it reads that file
        return None
    return _hull([None if span.least is None else (span.least, span.most) for span in ranges if span.has_values])


def _schema(rows: Node) -> Mapping[str, Column]:
    """Returns the schema of rows that are known to have one."""
    schema = schema_of(rows)
    assert schema is not None
    return schema


def _hull(intervals: Iterable[Bounds]) -> Bounds:
    """Returns the smallest interval that contains all ``intervals``, or None if any is unknown.

    The interval of a null literal, ``(None, None)``, is ignored.
    """
    ends = []
    for interval in intervals:
        if interval is None:
            return None
        ends += [end for end in interval if end is not None]
    return (min(ends), max(ends)) if ends else None


# ---- interval arithmetic


class _Facts(NamedTuple):
    """The type, value bounds and purity of an expression."""

    type: str
    bounds: Bounds
    is_pure: bool


def _analyze(expression: Expression, types: Mapping[str, str], bounds: Mapping[str, Bounds]) -> _Facts:
    """Returns the type, bounds and purity of a typed expression, given its columns' types and any known bounds."""

    def of_leaf(leaf: Col | Lit) -> _Facts:
        kind = type_of_leaf(leaf, types)
        if isinstance(leaf, Lit):
            return _Facts(kind, (leaf.object, leaf.object), is_pure=True)
        return _Facts(kind, bounds.get(leaf.name) or _TYPE_BOUNDS.get(kind), is_pure=True)

    return fold(expression, of_leaf, _analyze_call)


def _analyze_call(call: Call, arguments: list[_Facts]) -> _Facts:
    """Returns the type, bounds and purity of a call, given those of its arguments."""
    operation = call.operation
    types = [argument.type for argument in arguments]
    kind = typed_call(call, list(zip(call.arguments, types, strict=True)))[1]
    is_pure = all(argument.is_pure for argument in arguments)
    if bounds := _proven_bounds(call, kind, [argument.bounds for argument in arguments]):
        return _Facts(kind, bounds, is_pure)
    may_fail = operation_may_fail(operation) and not (kind == "float" and operation in _ARITHMETIC)
    counts_conversions = may_fail_on(operation, types[0])
    return _Facts(kind, _TYPE_BOUNDS.get(kind), is_pure and not may_fail and not counts_conversions)


def _proven_bounds(call: Call, kind: str, arguments: Sequence[Bounds]) -> Bounds:
    """Returns the bounds of a call's result if it is provably pure within its arguments' bounds, otherwise None."""
    operation = call.operation
    has_constant_operands = all(isinstance(argument, Lit) for argument in call.arguments[1:])
    if operation in _MONOTONE or (operation in _MONOTONE_IN_FIRST and has_constant_operands):
        return _bounds_at_corners(call, arguments)
    if operation in ("absolute", "math.pow") and has_constant_operands:  # their magnitude grows with the argument's
        return _symmetric(_bounds_at_corners(call, arguments))
    if operation == "remainder" and kind == "int":
        return _symmetric(arguments[1])
    if operation == "floor" and kind == "int" and (dividend := _symmetric(arguments[0])):
        return dividend if dividend[1] <= INT_MAX else None  # only -2**63 // -1 overflows
    if operation == "choose" and kind in _TYPE_BOUNDS:
        return _hull(arguments[1:])
    if operation == "length":
        return 0, COUNT_MAX
    is_time_part = operation in TIME_PARTS or (operation.startswith("dt.") and not operation_may_fail(operation))
    # Excludes text, which has no bounds and counts failed conversions.
    if is_time_part and kind == "int" and arguments[0] is not None:
        return 0, TIME_PART_MAX
    return None


def _bounds_at_corners(call: Call, arguments: Sequence[Bounds]) -> Bounds:
    """Evaluates a call on each combination of its arguments' bounds. Returns None if one fails, or gives null."""
    intervals = [interval for interval in arguments if interval is not None]
    if len(intervals) < len(arguments):
        return None
    # Literals stay in place, because an operation reads its options from the call.
    operands = [value if isinstance(value, Lit) else Col(str(index)) for index, value in enumerate(call.arguments)]
    evaluate = function_of(Call(call.operation, tuple(operands)), lambda corner, name: corner[int(name)])
    try:
        with Findings():  # discard warnings about these synthetic values
            results = [evaluate(corner) for corner in itertools.product(*map(set, intervals))]
    except ArithmeticError:
        return None
    return None if None in results else (min(results), max(results))


def _symmetric(bounds: Bounds) -> Bounds:
    """Returns the smallest interval ``(-m, m)`` that contains the bounds, or None if they are unknown."""
    if bounds is None or None in bounds:
        return None
    magnitude = max(map(abs, bounds))
    return -magnitude, magnitude
