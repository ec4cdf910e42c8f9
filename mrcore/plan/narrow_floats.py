"""Compares float32 and float16 values with literals at their own width.

Readers widen these values to float64, so a stored 0.7 becomes 0.699999988, which is less than the literal 0.7. A
comparison therefore treats both the literal and its rounded value as equal to the literal. For stored values, this is
the same as rounding the literal. It also works after ``fill_null(0.7)``, which adds the unrounded literal to the
column.
"""

from __future__ import annotations

import struct
from typing import Any

from msgspec.structs import replace

from mrcore.engine.expr.expressions import AT_WIDTH, IS_IN, SAME_WIDTH, Call, Lit, compact, entries_of, fold, set_of
from mrcore.formats.row_form import Column, StoredType
from mrcore.plan.schemas import ELEMENTS, Lineage, Origin

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.logical_types import Value

_WIDTHS = {"float": "float32", "halffloat": "float16"}  # keyed by Arrow type name
_STRUCT_FORMATS = {"float32": "<f", "float16": "<e"}


def fit_comparison(operation: str, arguments: Sequence[Value]) -> Expression | None:
    """Rewrites a comparison of float32 or float16 values with literals to allow for rounding.

    Returns the replacement, or None if the call needs no change.
    """
    if operation not in ("less", "equal", IS_IN, "list.contains"):
        return None
    if operation in ("less", "equal") and (branch_comparison := _fit_branches(operation, arguments)) is not None:
        return branch_comparison
    is_swapped = _number_in(arguments[0].expression) is not None
    values, literal = (arguments[1], arguments[0]) if is_swapped else arguments[:2]
    width = float_width(values.lineage.part(ELEMENTS) if operation == "list.contains" else values.lineage)
    if not width or (values.type != "float" and operation != "list.contains"):
        return None
    numbers = entries_of(literal.expression) if operation == IS_IN else [_number_in(literal.expression)]
    rounded = [nearest for number in numbers if (nearest := _rounded(number, width)) is not None]
    if not rounded:
        return None
    original = Call(operation, tuple([argument.expression for argument in arguments]))
    if operation == "less" and is_swapped:
        replacement = Call("less", (Lit(max(*numbers, *rounded)), values.expression))
    elif operation == "less":
        replacement = Call("less", (values.expression, Lit(min(*numbers, *rounded))))
    elif operation == IS_IN:
        replacement = Call(IS_IN, (values.expression, set_of([*numbers, *rounded])))
    else:
        replacement = Call(
            "or", (original, Call(operation, (values.expression, Lit(rounded[0]), *original.arguments[2:])))
        )
    return Call(AT_WIDTH, (original, replacement))


def _fit_branches(operation: str, arguments: Sequence[Value]) -> Expression | None:
    """Rewrites a comparison of float32 values with a ``when()`` that chooses among literals.

    Returns a comparison that rounds both sides to float32, or None if the call has another form.
    """
    operands = [argument.expression for argument in arguments]
    for threshold, values in (arguments, arguments[::-1]):
        if not isinstance(threshold.expression, Call) or not threshold.type == values.type == "float":
            continue
        is_narrow = float_width(values.lineage) == "float32"
        if is_narrow and fold(threshold.expression, lambda leaf: isinstance(leaf, Lit), _chooses_literals):
            rounded_operands = [Call("math.float32", (operand,)) for operand in operands]
            return Call(AT_WIDTH, (Call(operation, tuple(operands)), Call(operation, tuple(rounded_operands))))
    return None


def _chooses_literals(call: Call, are_literals: list[bool]) -> bool:
    """Whether a call is a ``when()`` whose branches are all literals. ``are_literals`` has one flag per argument."""
    return call.operation == "choose" and all(are_literals[1:])


def as_written(expression: Expression) -> Expression:
    """Returns the expression as the user wrote it, undoing :func:`fit_comparison`."""

    def of_call(call: Call, arguments: list[Expression]) -> Expression:
        return arguments[0] if call.operation == AT_WIDTH else Call(call.operation, tuple(arguments))

    return compact(fold(expression, lambda leaf: leaf, of_call))


def float_width(lineage: Lineage) -> str:
    """Returns ``float32`` or ``float16`` if all origins in the lineage have at most that width, otherwise ""."""
    # Fast path: avoid listing the origins, which may be many.
    if not _width_of(lineage.first) and not lineage.first.column.is_empty:
        return ""
    widths = {_width_of(origin) for origin in lineage.origins if not origin.column.is_empty}
    return "" if "" in widths else max(widths, default="")


def with_width_of(lineage: Lineage, column: Column, path: tuple[str | None, ...] = ()) -> Column:
    """Returns the column with the float width of ``lineage`` recorded at ``path``. Its output type is unchanged."""
    width = float_width(lineage)
    return replace(column, stored_types=(StoredType(path, width),)) if width else column


def narrow_lineage(operation: str, arguments: Sequence[Value]) -> Lineage | None:
    """Returns the lineage (source columns) of a call that preserves float32 or float16 precision, otherwise None.

    Such a call only chooses among these floats and literals, or changes their sign.
    """
    is_negation = operation == "multiply" and arguments[1].expression == Lit(-1)
    if operation in ("choose", SAME_WIDTH):
        arguments = arguments[1:]
    elif not is_negation and operation not in ("absolute", "math.clip", "math.least", "math.greatest"):
        return None
    lineages = [argument.lineage for argument in arguments if not isinstance(argument.expression, Lit)]
    if not lineages or not all(map(float_width, lineages)):
        return None
    return max(lineages, key=float_width).as_computed()


def _width_of(origin: Origin) -> str:
    """Returns ``float32`` or ``float16`` if the origin is stored with that width, otherwise ""."""
    arrow_name = origin.column.arrow
    if origin.list_depth or origin.column.type not in ("float", "json"):
        return ""
    if arrow_name.startswith("ipc:") and (origin.path or origin.column.type == "float"):
        from mrcore.plan.nested_types import arrow_type_of

        arrow_name = str(arrow_type_of(Lineage(origin), {}))
    return next((kind for kind in origin.stored_kinds if kind in _STRUCT_FORMATS), _WIDTHS.get(arrow_name, ""))


def _number_in(expression: Expression) -> Any:
    """Returns the value of a literal int or float, which may be negated or cast to Float32; else None."""
    match expression:
        case Call(operation=operation, arguments=(_, Lit() as literal)) if operation == SAME_WIDTH:
            return _number_in(literal)
        case Call(
            operation="multiply", arguments=(Lit(value=int() | float() as number, kind=""), Lit(value=-1, kind=""))
        ):
            return -number
        case Lit(value=int() | float() as number, kind=""):
            return number
    return None


def _rounded(number: Any, width: str) -> float | None:
    """Returns a number rounded to a float of the given width, or None if it is already exact or out of range."""
    if type(number) not in (int, float):
        return None
    try:
        nearest: float = struct.unpack(_STRUCT_FORMATS[width], struct.pack(_STRUCT_FORMATS[width], float(number)))[0]
    except OverflowError:
        return None
    return None if nearest in (0, number) else nearest
