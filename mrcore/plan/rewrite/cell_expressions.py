"""Rewrites typed expressions to work on cell columns; see :mod:`mrcore.plan.rewrite.cells`."""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.cells_operations import result_type
from mrcore.engine.expr.expression_types import type_of_leaf, typed_call
from mrcore.engine.expr.expressions import LET, ON_CELLS, Call, Col, Lit, compact, fold, is_native
from mrcore.formats.row_form import PLAIN_TYPES, WIDE_TYPES
from mrcore.kernels.values.cell_types import JSON_TEXT, is_cell, logical_type

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.row_form import Column

_CONVERSIONS = ("json_", "dt.seconds", "dt.to_microseconds", "dt.from_microseconds", "list.if_present")
"""Prefixes of operations that have no kernel, but whose Python function the kernels can call for each value."""
_ARGUMENTS_MAX = 3  # the number of column arguments that such a call supports


class _NativeSupport(NamedTuple):
    """How the kernels evaluate an expression.

    Attributes:
        type: the type of their result; empty if they cannot compute it.
        has_cells: the expression reads or produces cells, or calls a Python function for each value.
    """

    type: str
    has_cells: bool


def on_cells(expression: Expression, types: Mapping[str, str], *, makes_cells: bool) -> Expression:
    """Rewrites an expression for input columns that may hold cells (natively encoded nested or wide values).

    If the kernels cannot evaluate it, the cell columns are converted back to Python objects.

    Args:
        makes_cells: also output cells when the kernels compute JSON from plain columns.
    """
    if not isinstance(expression, Call):
        return expression
    if expression.operation == "and":  # rewrite each term separately, so that a scan can still use those without cells
        return compact(Call("and", tuple([on_cells(term, types, makes_cells=False) for term in expression.arguments])))
    facts = fold(expression, lambda leaf: _facts_of_leaf(leaf, types), _facts_of_call)
    if not facts.has_cells and not (makes_cells and facts.type == "json"):
        return expression
    # Values that Python computes, or that the kernels derive from the text of Python objects, are not cells.
    wrapped = compact(Call(ON_CELLS, (expression, Lit(JSON_TEXT if facts.type == "json" else facts.type))))
    if facts.type and (not isinstance(wrapped, Call) or wrapped.operation != LET):
        return wrapped
    objects = {name: as_objects(name, kind) for name, kind in _cells_in(expression, types).items()}
    return with_columns_replaced(expression, objects)


def as_objects(name: str, kind: str) -> Expression:
    """Returns the expression that decodes a column of cells (encoded nested or wide values) to Python objects."""
    if kind == JSON_TEXT:  # the kernels already represent all JSON in this form
        return Call(ON_CELLS, (Col(name), Lit("json")))
    return Call("cells.objects", (Col(name), Lit(logical_type(kind))))


def field_of(column: Column) -> Expression:
    """Returns the expression that extracts a nested field from the struct column that contains it."""
    value: Expression = Col(column.path[0])
    for depth, key in enumerate(column.path[1:], 2):
        kind = column.type if depth == len(column.path) else "json"
        value = Call("list.field", (value, Lit(key), Lit(False), Lit(kind)))
    return value


def with_columns_replaced(expression: Expression, replacements: Mapping[str, Expression]) -> Expression:
    """Returns the expression with column references substituted from ``replacements``."""

    def of_leaf(leaf: Col | Lit) -> Expression:
        return replacements.get(leaf.name, leaf) if isinstance(leaf, Col) else leaf

    if not replacements:
        return expression
    return compact(fold(expression, of_leaf, lambda call, arguments: Call(call.operation, tuple(arguments))))


def _cells_in(expression: Expression, types: Mapping[str, str]) -> dict[str, str]:
    """Returns the types, by name, of the cell (encoded nested or wide) columns that an expression reads."""
    from mrcore.engine.expr.expressions import columns_in

    return {name: types[name] for name in columns_in(expression) if is_cell(types[name])}


def _facts_of_leaf(leaf: Col | Lit, types: Mapping[str, str]) -> _NativeSupport:
    """Returns how the kernels evaluate a column or literal. They cannot read columns of Python objects."""
    kind = type_of_leaf(leaf, types)
    has_objects = isinstance(leaf, Col) and kind not in PLAIN_TYPES and not is_cell(kind)
    return _NativeSupport("" if has_objects else kind, is_cell(kind))


def _facts_of_call(call: Call, arguments: list[_NativeSupport]) -> _NativeSupport:
    """Returns how the kernels evaluate a call, given how they evaluate its arguments."""
    argument_types = [argument.type for argument in arguments]
    has_cells = any(argument.has_cells for argument in arguments)
    if not all(argument_types):
        return _NativeSupport("", has_cells)
    logical = typed_call(call, list(zip(call.arguments, argument_types, strict=True)))[1]
    kind = result_type(call, argument_types, logical)
    literals = tuple([argument if isinstance(argument, Lit) else Col("") for argument in call.arguments])
    if is_native(Call(call.operation, literals)):
        return _NativeSupport(kind, has_cells)
    is_wide = logical in WIDE_TYPES or any(logical_type(argument) in WIDE_TYPES for argument in argument_types)
    calls_python = (is_wide or call.operation.startswith(_CONVERSIONS)) and len(argument_types) <= _ARGUMENTS_MAX
    return _NativeSupport(kind if calls_python else "", has_cells or calls_python)
