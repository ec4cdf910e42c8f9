"""Coerces operations on durations; see :mod:`mrcore.plan.coercion`.

A duration has one of three units (:class:`mrcore.plan.schemas.LogicalType`). Operands with different units are
converted to seconds. Timedeltas are Python objects, which no operation supports directly, so they are converted to
integer microseconds and the result is converted back. This keeps their sums exact.

The difference of two times remains a number, because programs written for earlier releases expect one. Multiplying days
by 24, or dividing seconds by 60, turns off automatic unit conversion: a program that converts units by arithmetic is
already correct, and a second conversion would break it.
"""

from __future__ import annotations

from mrcore.base.notes import note
from mrcore.engine.expr.expressions import TIMES, Call, Lit, mistyped, show
from mrcore.plan.logical_types import SAME_UNIT_OPERATIONS, SCALING_OPERATIONS, annotated, apply, evaluate, literal_in
from mrcore.plan.schemas import DAYS, NO_COLUMNS, SECONDS, TIMEDELTA, LogicalType
from mrcore.windowing.times import DAY, Period, show_period

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.logical_types import Value

SECONDS_A_DAY = 86_400
_COMPARISONS = ("less", "equal")
_ARITHMETIC = (*SAME_UNIT_OPERATIONS, *SCALING_OPERATIONS, *_COMPARISONS, "absolute", "math.addend")


def fit_durations(operation: str, arguments: Sequence[Value]) -> Value | None:
    """Returns the replacement for a call that has a duration argument, or None if the call needs no change."""
    if operation == "dt.total":
        return _total(*arguments)
    if operation in ("add", "subtract") and (shifted_time := _shift_time(operation, *arguments)) is not None:
        return shifted_time
    if operation not in _ARITHMETIC:
        return None
    conditions = arguments[:1] if operation == "choose" else []
    operands = arguments[len(conditions) :]
    if operation != "multiply":
        operands = in_common_unit(operands)
    if operation not in SCALING_OPERATIONS and any(operand.logical.unit == TIMEDELTA for operand in operands):
        # A timedelta cannot be mixed with a plain number.
        operands = in_common_unit([_as_duration(operand) for operand in operands])
    if any(operand.logical.unit == TIMEDELTA for operand in operands):
        return _apply_to_timedeltas(operation, conditions, operands)
    return apply(operation, *conditions, *operands)


def in_common_unit(values: Sequence[Value]) -> Sequence[Value]:
    """Returns the values with all durations in one unit. Mixed units are converted to seconds.

    Raises:
        UsageError: the values are lists of durations with different units.
    """
    if any(value.logical.unit == DAYS for value in values):
        values = [_whole_days(value) or value for value in values]
    units = [value.logical.unit for value in values if value.logical.unit and value.logical.scale == 1]
    values = [_as_multiple(value, units) for value in values]
    if len({_unit_of(value) for value in values} - {""}) < 2:
        return values
    return [_in_seconds(value) for value in values]


def _as_multiple(value: Value, units: Sequence[str]) -> Value:
    """Decides whether a duration's constant factor is a unit conversion, and returns the value marked accordingly.

    In ``days * 86400 + seconds`` the factor converts days to seconds, so the value is returned unchanged. In ``days *
    24 + seconds`` it can only mean 24 times as long, so the value is marked as still being in days.

    Args:
        units: the units of the unscaled operands that ``value`` is combined with.
    """
    logical = value.logical
    has_other_unit = any(unit != logical.unit for unit in units)
    return _as_duration(value) if has_other_unit and logical.scale % SECONDS_A_DAY else value


def _as_duration(value: Value) -> Value:
    """Returns the duration marked as still having its original unit: ``days * 24`` is then days, not hours.

    A power of a duration, whose scale is 0, remains a plain number.
    """
    return value._replace(logical=value.logical._replace(is_rescaled=False)) if value.logical.scale else value


def _unit_of(value: Value) -> str:
    """Returns a duration's unit, or "" if the value is not a duration or the program has converted it itself."""
    return "" if value.logical.is_rescaled else value.logical.unit


def _literal_microseconds(value: Value) -> int | None:
    """Returns a literal timedelta in microseconds, or None for any other expression."""
    call = value.expression
    if not isinstance(call, Call) or call.operation != "dt.from_microseconds":
        return None
    (count,) = call.arguments
    return count.value if isinstance(count, Lit) and isinstance(count.value, int) else None


def _literal(count: float, unit: str) -> Value:
    """Returns a literal duration of ``count`` in the given unit."""
    return evaluate(NO_COLUMNS, annotated(Lit(count), LogicalType(unit)))


def _whole_days(value: Value) -> Value | None:
    """Returns a literal timedelta as a number of whole days, or None if the value is anything else.

    This keeps ``days + timedelta(7)`` in days.
    """
    microseconds = _literal_microseconds(value)
    return None if microseconds is None or microseconds % DAY else _literal(microseconds // DAY, DAYS)


def _in_seconds(value: Value) -> Value:
    """Returns a duration converted to seconds. Other values are returned unchanged."""
    if (microseconds := _literal_microseconds(value)) is not None:  # folding the literal keeps the expression native
        return _literal(microseconds / 1e6, SECONDS)
    if _unit_of(value) == TIMEDELTA:
        return apply("dt.seconds", value)
    if _unit_of(value) == DAYS and value.type == "json":
        raise mistyped(value.expression, "cannot combine lists of days with seconds: explode() both first")
    return apply("dt.days_as_seconds", value) if _unit_of(value) == DAYS else value


def _total(duration: Value, unit: Value | str, fractional: Value | bool) -> Value:
    """Returns the call that expresses a duration as a number of ``unit``.

    The ``dt.total`` kernel treats every int as days and every float as seconds, so other combinations of type and unit
    are converted to float seconds first.
    """
    if duration.logical.unit == DAYS and duration.type != "int":  # such as a mean
        return apply("dt.total_of_seconds", apply("multiply", duration, float(SECONDS_A_DAY)), unit, fractional)
    if duration.logical.unit == SECONDS and duration.type != "float":
        return apply("dt.total_of_seconds", apply("multiply", duration, 1.0), unit, fractional)
    return apply("dt.total", duration, unit, fractional)


def _microseconds(duration: Value) -> Value | int:
    """Returns a duration in microseconds: an int for a literal, otherwise an expression."""
    if (microseconds := _literal_microseconds(duration)) is not None:
        return microseconds
    if duration.logical.unit == TIMEDELTA:
        return apply("dt.to_microseconds", duration)
    return _total(duration, "us", False)


def _shift_time(operation: str, left: Value, right: Value) -> Value | None:
    """Returns the expression for a time plus or minus a duration, or None if no such rewrite applies."""
    time, duration = (right, left) if operation == "add" and left.logical.unit else (left, right)
    # Only a date and an int can be added as plain numbers, as in day + (seconds / 86400).cast(int). In all other cases
    # a factor cannot have been meant as a unit conversion.
    if time.type in TIMES and (time.type, duration.type) != ("date", "int"):
        duration = _as_duration(duration)
    if time.logical.unit or not _unit_of(duration):
        return None
    if duration.logical.is_mixed and duration.logical.scale != 1:
        note(
            f"{show(duration.expression)} combines scaled days and seconds as plain numbers, and the result is "
            f"treated as {duration.logical.unit} when it is added to a time: add each duration to the time separately"
        )
    # A duration has a fixed length, so clock changes in the time zone do not affect it.
    moment = apply("to_timestamp", time) if time.logical.zone and not time.logical.is_zone_ignored else time
    literal = _literal_microseconds(duration)
    if literal is not None:
        period = Period(0, literal if operation == "add" else -literal)
        shifted_time = apply("dt.offset_by", moment, show_period(period.with_whole_days()))
    elif time.type == "date" and (duration.logical.unit, duration.type) == (DAYS, "int"):
        return None  # the engine adds ints to dates
    elif time.type in TIMES or (time.type == "string" and duration.logical.unit == TIMEDELTA):
        microseconds = apply(operation, apply("dt.epoch", moment, "us"), _microseconds(duration))
        shifted_time = apply("dt.from_epoch", microseconds, "us")
        shifted_time = apply("to_date", shifted_time) if time.type == "date" else shifted_time
    else:
        return None
    if shifted_time.logical == time.logical:
        return shifted_time
    return shifted_time._replace(expression=annotated(shifted_time.expression, time.logical), logical=time.logical)


def _apply_to_timedeltas(operation: str, conditions: Sequence[Value], operands: Sequence[Value]) -> Value:
    """Returns an operation on timedeltas, rewritten to compute on integer microseconds.

    Args:
        conditions: the condition of a ``choose``; empty for other operations.

    Raises:
        UsageError: another operand cannot be combined with a timedelta.
    """
    are_timedeltas = [operand.logical.unit == TIMEDELTA for operand in operands]
    others = [operand for operand in operands if operand.logical.unit != TIMEDELTA]
    if operation in SCALING_OPERATIONS:
        is_valid = len(others) == 1 if operation == "multiply" else are_timedeltas[0]
        is_valid = is_valid and not any(other.logical.unit or other.type in (*TIMES, "json") for other in others)
    else:  # Zero is valid in any unit. The API fills nulls with 0, or with "" in a column of type json.
        is_valid = all(isinstance(other.expression, Lit) and not literal_in(other) for other in others)
    if not is_valid:
        call = Call(operation, tuple([value.expression for value in (*conditions, *operands)]))
        raise mistyped(
            call,
            "a timedelta can only be combined with a duration or a time, or scaled by a number: write a "
            "datetime.timedelta for the other operand, or convert the timedelta to a number with dt.total_seconds()",
        )
    counts: list[Value | int] = []
    for operand, is_timedelta in zip(operands, are_timedeltas, strict=True):
        if is_timedelta:
            counts.append(_microseconds(operand))
        else:
            counts.append(0 if literal_in(operand) == "" else operand)
    result = apply(operation, *conditions, *counts)
    is_number = operation in _COMPARISONS or (operation in SCALING_OPERATIONS and not others)
    return result if is_number else apply("dt.from_microseconds", result)
