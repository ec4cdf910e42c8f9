"""Derives the logical type and lineage of an expression's result; see :mod:`mrcore.plan.schemas`.

:func:`apply` holds the rules for a single operation. Schema inference folds it over an expression, and
:mod:`mrcore.plan.coercion` builds its replacements with it, so the two always agree.
"""

from __future__ import annotations

import contextlib
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expression_types import type_of_leaf, typed_call
from mrcore.engine.expr.expressions import ANNOTATE, TIMES, Call, Col, Lit, fold
from mrcore.errors import UsageError
from mrcore.formats.row_form import PLAIN_TYPES, Column
from mrcore.plan import text_types
from mrcore.plan.narrow_floats import narrow_lineage
from mrcore.plan.schemas import (
    DAYS,
    ELEMENTS,
    PLAIN,
    SECONDS,
    TIMEDELTA,
    Lineage,
    LogicalType,
    Origin,
    computed_lineage,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.schemas import Schema

SAME_UNIT_OPERATIONS = ("add", "subtract", "remainder", "choose", "math.least", "math.greatest", "math.clip")
"""Operations whose operands and result are the same kind of quantity, such as durations."""
SCALING_OPERATIONS = ("multiply", "divide", "floor")
_KEEPING_OPERATIONS = (
    "absolute", "round", "to_int", "to_float", "math.floor", "math.ceil", "math.required", "math.addend",
    "math.float32", "math.check_range", "math.narrow", "math.in_range", "list.sum", "list.mean", "list.cast",
    "dt.truncate", "dt.round", "dt.offset_by", "dt.month_start", "dt.month_end", "dt.to_datetime",
)  # fmt: skip
"""Operations whose result has the logical type of their first argument."""
_UNITS = {"dt.seconds": SECONDS, "dt.days_as_seconds": SECONDS, "dt.from_microseconds": TIMEDELTA}
_UTC_NAMES = ("utc", "etc/utc", "gmt", "etc/gmt", "z", "+00:00", "-00:00")

TIMEDELTA_LINEAGE = Lineage(Origin(Column("", "json", arrow="duration[us]")))
"""The lineage of computed timedeltas, which are written to Parquet and Arrow as durations."""


class Value(NamedTuple):
    """An expression with its physical type, logical type and lineage.

    Attributes:
        type: as returned by :func:`mrcore.engine.expr.expression_types.type_of`. Empty if the input columns are unknown
            or the operand types are invalid; a later coercion may then parse a text operand or report the error.
    """

    expression: Expression
    type: str
    logical: LogicalType
    lineage: Lineage


def evaluate(schema: Schema, expression: Expression, rule: Callable[..., Value] | None = None) -> Value:
    """Returns an expression with its types and lineage, derived from the input schema.

    Args:
        rule: called instead of :func:`apply` for each call, which it may rewrite.
    """

    def of_call(call: Call, arguments: list[Value]) -> Value:
        return (rule or apply)(call.operation, *arguments)

    return fold(expression, lambda leaf: value_of(schema, leaf), of_call)


def value_of(schema: Schema, leaf: Col | Lit) -> Value:
    """Returns a column reference or literal with its types and lineage."""
    if isinstance(leaf, Lit):
        return _of_literal(leaf)
    if leaf.name not in schema:
        return Value(leaf, "", PLAIN, computed_lineage("json"))
    field = schema.field(leaf.name)
    return Value(leaf, field.column.type, field.logical, field.lineage)


def apply(operation: str, *operands: Value | bool | float | str) -> Value:
    """Builds a call and derives its types and lineage. An operand that is not a :class:`Value` becomes a literal."""
    arguments = [argument if isinstance(argument, Value) else _of_literal(Lit(argument)) for argument in operands]
    call = Call(operation, tuple([argument.expression for argument in arguments]))
    kind = _type_of(call, arguments)
    if operation.startswith("list.") and (value := _value_of_list_call(call, kind, arguments)) is not None:
        return value
    # These types have no unit or zone: for example, a date plus some days is not a duration.
    logical = PLAIN if kind in ("date", "bool", "string") else _logical_type_of(operation, arguments)
    lineage = _lineage_of(operation, kind, logical, arguments)
    return Value(call, kind, logical.with_text(text_types.of_call(operation, arguments)), lineage)


def part_of(
    logical: LogicalType, lineage: Lineage, kind: str, path: Sequence[str | None]
) -> tuple[LogicalType, Lineage]:
    """Returns the logical type and lineage of the nested values at ``path``, whose physical type is ``kind``.

    ``logical`` and ``lineage`` describe the enclosing values.
    """
    for key in path:
        lineage = lineage.part(key)
        logical = logical.with_text(text_types.derived(logical.text, -1) if key is ELEMENTS else None)
    # Only these can contain a duration or a time zone.
    has_arrow_type = lineage.first.column.arrow.startswith(("ipc:", "duration"))
    if logical.is_plain and kind in ("json", "timestamp") and has_arrow_type:
        from mrcore.formats.arrow.arrow_types import name_of
        from mrcore.plan.nested_types import arrow_type_of

        arrow_name = name_of(arrow_type_of(Lineage(lineage.first), {}), kind)
        logical = logical_type_of_column(Column("", kind, arrow=arrow_name))
    is_computed = any(key is not ELEMENTS for key in path) and logical.unit != TIMEDELTA
    return logical, lineage.as_computed() if is_computed and not _keeps_arrow_type(kind, logical, lineage) else lineage


def _keeps_arrow_type(kind: str, logical: LogicalType, lineage: Lineage) -> bool:
    """Whether a nested value must keep its stored Arrow type in output, instead of getting a plain type."""
    return (kind not in PLAIN_TYPES or logical.is_zone_ignored) and lineage.first.column.arrow.startswith("ipc:")


def annotated(expression: Expression, logical: LogicalType) -> Expression:
    """Returns the expression annotated with a logical type that :func:`apply` could not derive on its own."""
    attributes: Iterable[Any] = logical[:-2]  # without is_mixed and text, which the stored steps of streams lack
    return expression if logical.is_plain else Call(ANNOTATE, (expression, *map(Lit, attributes)))


def literal_in(value: Value) -> bool | int | float | str | None:
    """Returns the value of a literal; None for any other expression."""
    return value.expression.value if isinstance(value.expression, Lit) else None


def logical_type_of_column(column: Column) -> LogicalType:
    """Returns the logical type implied by the Arrow type that a file or user function gave the column."""
    if column.arrow.startswith("duration"):
        return LogicalType(unit=TIMEDELTA)
    if column.type != "timestamp" or not column.arrow:
        return PLAIN
    from mrcore.formats.parquet.parquet_schema import zone_in

    zone = zone_in(column.arrow)
    return LogicalType(zone=zone, is_zone_ignored=True) if zone and zone.lower() not in _UTC_NAMES else PLAIN


def common_logical_type(logical_types: Iterable[LogicalType]) -> LogicalType:
    """Returns the logical type that results from combining values, after coercion to a common unit.

    Plain values adopt the other type, as in ``days.fill_null(0)``. So do rescaled values: ``days * 86400 + seconds`` is
    in seconds.
    """
    non_plain = [logical for logical in logical_types if not logical.is_plain]
    if len({logical.zone for logical in non_plain} - {""}) > 1:  # the zones differ: use UTC, with a note
        return next(logical for logical in non_plain if logical.zone)._replace(is_zone_ignored=True)
    common = min(non_plain, key=lambda logical: logical.is_rescaled, default=PLAIN)
    has_third_unit = any(logical.is_rescaled and logical.scale % 86_400 for logical in non_plain)
    is_mixed = has_third_unit and {DAYS, SECONDS} <= {logical.unit for logical in non_plain}
    return common._replace(is_mixed=True) if is_mixed else common


def power_of(duration: LogicalType) -> LogicalType:
    """Returns the logical type of a square or a root of a duration, which is never converted."""
    return duration._replace(is_rescaled=True, scale=0.0)


def _of_literal(literal: Lit) -> Value:
    kind = type_of_leaf(literal, {})
    if kind == "float" and literal.value is None:  # as in a diagonal concat; compatible with floats of any width
        return Value(literal, kind, PLAIN, Lineage(Origin(Column("", kind, is_empty=True)), is_computed=True))
    return Value(literal, kind, PLAIN.with_text(text_types.of_literal(literal)), computed_lineage(kind))


def _value_of_list_call(call: Call, kind: str, arguments: Sequence[Value]) -> Value | None:
    """Returns the :class:`Value` of a call that builds lists or extracts from them, or None for other list calls."""
    from mrcore.engine.expr.list_operations import GIVE_ELEMENT, GIVE_FIELD, KEEP_ELEMENTS, type_of_elements

    lists = arguments[0]
    if call.operation == "list.with_nulls":
        return Value(call, kind, lists.logical.with_text(text_types.of_call(call.operation, arguments)), lists.lineage)
    if call.operation in (*KEEP_ELEMENTS, "list.if_present"):
        return Value(call, kind, lists.logical, lists.lineage)
    if call.operation in GIVE_ELEMENT:
        logical, lineage = part_of(lists.logical, lists.lineage, kind, [ELEMENTS])
        keeps_type = kind == "json" or _keeps_arrow_type(kind, logical, lineage)
        return Value(call, kind, logical, lineage if keeps_type else lineage.as_computed())
    if call.operation in GIVE_FIELD:
        key = str(literal_in(arguments[1]))
        logical, lineage = part_of(lists.logical, lists.lineage, kind, [key])
        keeps_type = call.operation == "list.struct_field" and kind == "json"
        return Value(call, kind, logical, lists.lineage.part(key) if keeps_type else lineage)
    if elements := type_of_elements(call):
        return Value(call, kind, lists.logical.with_text(None), computed_lineage(elements).collected())
    return None


def _type_of(call: Call, arguments: Sequence[Value]) -> str:
    """Returns the physical type of a call, or "" if its argument types are unknown or invalid."""
    kinds = [argument.type for argument in arguments]
    if all(kinds):
        with contextlib.suppress(UsageError):
            return typed_call(call, [(argument.expression, argument.type) for argument in arguments])[1]
    # The result is still a time if a text operand (a condition or a number of days) has yet to be parsed.
    return next((kind for kind in kinds if kind in TIMES), "") if call.operation in ("choose", "add") else ""


def _logical_type_of(operation: str, arguments: Sequence[Value]) -> LogicalType:
    """Returns the logical type (duration unit or time zone) of an operation's result."""
    first = arguments[0].logical
    if operation == ANNOTATE:
        return LogicalType._make(map(literal_in, arguments[1:]))
    if operation == "dt.in_zone":
        return LogicalType(zone=str(literal_in(arguments[1])))
    if operation in _UNITS:
        return LogicalType(unit=_UNITS[operation])
    if operation == "subtract" and all(argument.type in TIMES for argument in arguments):
        return LogicalType(unit=DAYS if arguments[0].type == arguments[1].type == "date" else SECONDS)
    if operation in SAME_UNIT_OPERATIONS:
        return common_logical_type([argument.logical for argument in arguments])
    if operation in SCALING_OPERATIONS:
        return _scaled(operation, *arguments)
    if operation in ("math.pow", "math.sqrt") and first.unit:  # as in a root mean square
        return power_of(first)
    return first if operation in _KEEPING_OPERATIONS else PLAIN


def _scaled(operation: str, left: Value, right: Value) -> LogicalType:
    """Returns the logical type of a product or a quotient.

    Durations are numbers, so programs convert them by arithmetic, and ``days * 24 + seconds / 3600`` must stay a number
    of hours. Multiplying days by a multiple of 24, or dividing seconds by a multiple of 60, therefore counts as a unit
    conversion.
    """
    duration, number = (right, left) if operation == "multiply" and right.logical.unit else (left, right)
    if not duration.logical.unit or number.logical.unit:
        return PLAIN
    factor = literal_in(number)
    if not isinstance(factor, int | float) or not factor or duration.logical.unit == TIMEDELTA:
        return duration.logical
    is_days = duration.logical.unit == DAYS
    ratio = factor if (operation == "multiply") == is_days else 1 / factor
    is_conversion = ratio >= 1 and round(ratio, 6) % (24 if is_days else 60) == 0
    scale = round(duration.logical.scale * ratio, 6)
    return duration.logical._replace(is_rescaled=duration.logical.is_rescaled or is_conversion, scale=scale)


def _lineage_of(operation: str, kind: str, logical: LogicalType, arguments: Sequence[Value]) -> Lineage:
    """Returns the lineage of a call whose result has the physical type ``kind`` and the given logical type."""
    if logical.unit == TIMEDELTA:
        return TIMEDELTA_LINEAGE
    if kind == "float" and (narrow := narrow_lineage(operation, arguments)) is not None:
        return narrow
    if operation == "choose" and "ordered" in arguments[1].lineage.first.stored_kinds:  # as in fill_null()
        return arguments[1].lineage.as_computed()
    if operation == "math.float32":
        return Lineage(Origin(Column("", "float", arrow="float")))
    if operation == "math.narrow":
        minimum, maximum = [int(literal_in(bound) or 0) for bound in arguments[1:]]
        bits = 1 << ((maximum - minimum).bit_length() - 1).bit_length()  # rounds the 63 bits of uint64 up
        return Lineage(Origin(Column("", "int", arrow=f"int{bits}" if minimum else f"uint{bits}")))
    return computed_lineage(kind or "json")
