"""Coerces the operations on durations; see :mod:`mrcore.plan.coercion`.

A duration has one of three units (:class:`mrcore.plan.schemas.LogicalType`). Operands with different units become
seconds. Timedeltas are Python objects, on which no operation computes, so they become ints of microseconds, and the
result a timedelta again.

Their sums are then exact. Differences of times stay numbers, because released programs get these. A factor of 24 for
days, or a divisor of 60 for seconds, ends the conversion of units: a program that converts by arithmetic is right, and
a second conversion would make it wrong.
"""

from __future__ import annotations

from mrcore.base.notes import note
from mrcore.engine.expr.expressions import TIMES, Call, Lit, mistyped, show
from mrcore.plan.logical_types import ALIKE_OPERATIONS, SCALING_OPERATIONS, annotated, apply, evaluate, literal_in
from mrcore.plan.schemas import DAYS, NO_COLUMNS, SECONDS, TIMEDELTA, LogicalType
from mrcore.windowing.times import DAY, Period, show_period

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.logical_types import Value

SECONDS_A_DAY = 86_400
_COMPARISONS = ("less", "equal")
_ARITHMETIC = (*ALIKE_OPERATIONS, *SCALING_OPERATIONS, *_COMPARISONS, "absolute", "math.addend")


def fit_durations(operation: str, arguments: Sequence[Value]) -> Value | None:
    """Returns what replaces a call with a duration among its arguments; None if the call is right as it is."""
    if operation == "dt.total":
        return _total(*arguments)
    if operation in ("add", "subtract") and (moved := _moved_time(operation, *arguments)) is not None:
        return moved
    if operation not in _ARITHMETIC:
        return None
    conditions = arguments[:1] if operation == "choose" else []
    operands = arguments[len(conditions) :]
    if operation != "multiply":
        operands = in_common_unit(operands)
    if operation not in SCALING_OPERATIONS and any(operand.logical.unit == TIMEDELTA for operand in operands):
        operands = in_common_unit([_as_duration(operand) for operand in operands])  # no plain number goes with it
    if any(operand.logical.unit == TIMEDELTA for operand in operands):
        return _of_timedeltas(operation, conditions, operands)
    return apply(operation, *conditions, *operands)


def in_common_unit(values: Sequence[Value]) -> Sequence[Value]:
    """Returns values whose durations have one unit: seconds, if they had several.

    Raises:
        UsageError: they are lists of durations with different units.
    """
    if any(value.logical.unit == DAYS for value in values):
        values = [_whole_days(value) or value for value in values]
    units = [value.logical.unit for value in values if value.logical.unit and value.logical.scale == 1]
    values = [_as_multiple(value, units) for value in values]
    if len({_unit_of(value) for value in values} - {""}) < 2:
        return values
    return [_in_seconds(value) for value in values]


def _as_multiple(value: Value, units: Sequence[str]) -> Value:
    """Takes a factor for no conversion after all, if it does not reach the unit of an unscaled value that it meets.

    ``days * 86400 + seconds`` converts days to seconds. ``days * 24 + seconds`` can only mean 24 times as long.
    """
    logical = value.logical
    meets_other_unit = any(unit != logical.unit for unit in units)
    return _as_duration(value) if meets_other_unit and logical.scale % SECONDS_A_DAY else value


def _as_duration(value: Value) -> Value:
    """Returns a scaled duration whose factors count as no conversion. A power stays a number."""
    return value._replace(logical=value.logical._replace(is_rescaled=False)) if value.logical.scale else value


def _unit_of(value: Value) -> str:
    """Returns the unit of a duration; empty for other values, and if the program has converted it itself."""
    return "" if value.logical.is_rescaled else value.logical.unit


def _literal_microseconds(value: Value) -> int | None:
    """Returns the length of a literal timedelta; None for other expressions."""
    call = value.expression
    if not isinstance(call, Call) or call.operation != "dt.from_microseconds":
        return None
    (count,) = call.arguments
    return count.value if isinstance(count, Lit) and isinstance(count.value, int) else None


def _literal(count: float, unit: str) -> Value:
    return evaluate(NO_COLUMNS, annotated(Lit(count), LogicalType(unit)))


def _whole_days(value: Value) -> Value | None:
    """Returns a literal timedelta of whole days as their number, so that ``days + timedelta(7)`` stays days."""
    microseconds = _literal_microseconds(value)
    return None if microseconds is None or microseconds % DAY else _literal(microseconds // DAY, DAYS)


def _in_seconds(value: Value) -> Value:
    if (microseconds := _literal_microseconds(value)) is not None:  # which keeps the expression native
        return _literal(microseconds / 1e6, SECONDS)
    if _unit_of(value) == TIMEDELTA:
        return apply("dt.seconds", value)
    if _unit_of(value) == DAYS and value.type == "json":
        raise mistyped(value.expression, "has lists of days, which meet seconds: explode() both first")
    return apply("dt.days_as_seconds", value) if _unit_of(value) == DAYS else value


def _total(duration: Value, unit: Value | str, fractional: Value | bool) -> Value:
    """Returns ``dt.total``, whose kernel takes an int as days and a float as seconds, whatever the unit is."""
    if duration.logical.unit == DAYS and duration.type != "int":  # such as a mean
        return apply("dt.total_of_seconds", apply("multiply", duration, float(SECONDS_A_DAY)), unit, fractional)
    if duration.logical.unit == SECONDS and duration.type != "float":
        return apply("dt.total_of_seconds", apply("multiply", duration, 1.0), unit, fractional)
    return apply("dt.total", duration, unit, fractional)


def _microseconds(duration: Value) -> Value | int:
    if (microseconds := _literal_microseconds(duration)) is not None:
        return microseconds
    if duration.logical.unit == TIMEDELTA:
        return apply("dt.to_microseconds", duration)
    return _total(duration, "us", False)


def _moved_time(operation: str, left: Value, right: Value) -> Value | None:
    """Returns the sum or difference of a time and a duration; None if the operands are others."""
    time, duration = (right, left) if operation == "add" and left.logical.unit else (left, right)
    # Only a date and an int add up as plain numbers, as in day + (seconds / 86400).cast(int). Otherwise the program
    # cannot have converted the unit.
    if time.type in TIMES and (time.type, duration.type) != ("date", "int"):
        duration = _as_duration(duration)
    if time.logical.unit or not _unit_of(duration):
        return None
    if duration.logical.is_mixed and duration.logical.scale != 1:
        note(
            f"{show(duration.expression)} combines scaled days and seconds as plain numbers, and beside a time it "
            f"counts {duration.logical.unit}: add each duration to the time on its own"
        )
    # A duration is a fixed length, so the clocks of the zone do not matter.
    moment = apply("to_timestamp", time) if time.logical.zone and not time.logical.is_zone_ignored else time
    literal = _literal_microseconds(duration)
    if literal is not None:
        period = Period(0, literal if operation == "add" else -literal)
        moved = apply("dt.offset_by", moment, show_period(period.with_whole_days()))
    elif time.type == "date" and (duration.logical.unit, duration.type) == (DAYS, "int"):
        return None  # the engine adds ints to dates
    elif time.type in TIMES or (time.type == "string" and duration.logical.unit == TIMEDELTA):
        microseconds = apply(operation, apply("dt.epoch", moment, "us"), _microseconds(duration))
        moved = apply("dt.from_epoch", microseconds, "us")
        moved = apply("to_date", moved) if time.type == "date" else moved
    else:
        return None
    if moved.logical == time.logical:
        return moved
    return moved._replace(expression=annotated(moved.expression, time.logical), logical=time.logical)


def _of_timedeltas(operation: str, conditions: Sequence[Value], operands: Sequence[Value]) -> Value:
    """Returns an operation of which an operand is a timedelta.

    Raises:
        UsageError: the others do not go with it.
    """
    are_timedeltas = [operand.logical.unit == TIMEDELTA for operand in operands]
    others = [operand for operand in operands if operand.logical.unit != TIMEDELTA]
    if operation in SCALING_OPERATIONS:
        is_valid = len(others) == 1 if operation == "multiply" else are_timedeltas[0]
        is_valid = is_valid and not any(other.logical.unit or other.type in (*TIMES, "json") for other in others)
    else:  # Zero has any unit. The API fills nulls with it, or with the empty text that is its zero of type json.
        is_valid = all(isinstance(other.expression, Lit) and not literal_in(other) for other in others)
    if not is_valid:
        call = Call(operation, tuple([value.expression for value in (*conditions, *operands)]))
        raise mistyped(
            call,
            "a timedelta goes with other durations and with times, or is scaled by a number: write a "
            "datetime.timedelta for the other operand, or make a number of it with dt.total_seconds()",
        )
    counts = [
        _microseconds(operand) if is_timedelta else 0 if literal_in(operand) == "" else operand
        for operand, is_timedelta in zip(operands, are_timedeltas, strict=True)
    ]
    result = apply(operation, *conditions, *counts)
    is_number = operation in _COMPARISONS or (operation in SCALING_OPERATIONS and not others)
    return result if is_number else apply("dt.from_microseconds", result)
