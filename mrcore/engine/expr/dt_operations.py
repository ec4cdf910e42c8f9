"""The ``dt`` namespace: type rules for date and time operations, and their mapping to kernels.

Each operation takes one column, followed by options as the user wrote them. The Python evaluator calls the same kernel
(:mod:`mrcore.kernels.expr.dt_functions`) as the native one.
"""

from __future__ import annotations

import datetime
import functools
from decimal import Decimal
from typing import Any

from mrcore.base.findings import Kind, report
from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr import expressions
from mrcore.engine.expr.expression_types import to_float, typed_call
from mrcore.engine.expr.expressions import INT_MAX, SHOWN_MAX, TIMES, Call, Expression, Lit, Operation, mistyped
from mrcore.errors import UsageError
from mrcore.formats.schemas.polars_formats import reading_format, writing_pattern
from mrcore.kernels.expr.dt_functions import CHOICES, PARTS, TimeFunction
from mrcore.kernels.values.value import DECIMALS
from mrcore.windowing.times import DAY, MONDAY, UNITS, parse_period

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_OUT_OF_RANGE = "is out of range, or its result: times have the years 1 to 9999, and ints 64 bits: filter such rows out"
_TYPES: dict[type, str] = {
    datetime.datetime: "timestamp",
    datetime.date: "date",
    str: "string",
    int: "int",
    float: "float",
}
_MICROSECOND = datetime.timedelta(microseconds=1)
_TRUNCATED = Kind(
    "times_cut", "nanoseconds of durations are truncated", "nanoseconds are kept only when a column is copied unchanged"
)
_ISO = {"iso": "%F %T%.6f", "iso:strict": "%FT%T%.6f"}
_TYPE_HINTS = {
    "time": "it takes dates and timestamps: mr.from_epoch() makes them of numbers, and str.to_datetime() of text",
    "text": "it takes text: convert the value with cast(str)",
    "number": "it takes numbers: convert the value with cast(int)",
    "difference": "it takes the difference of two dates or timestamps: parse texts with str.to_datetime() first",
}


class _Recipe(NamedTuple):
    """The parameters of a :class:`TimeFunction` kernel.

    Attributes:
        kind: the name of the kernel.
        gives: the result type.
        numbers, text: the kernel's numeric and text parameters.
        problem: the error text that follows a value on which the kernel fails.
    """

    kind: str
    gives: str
    numbers: tuple[int, ...] = ()
    text: bytes = b""
    problem: str = ""


def _part(name: str, input_type: str) -> _Recipe:
    """Returns the kernel parameters that extract a calendar field from a time."""
    return _Recipe("part", "bool" if name == "is_leap_year" else "int", (PARTS.index(name),))


def _truncate(rounds: bool, input_type: str, every: str) -> _Recipe:
    """Returns the kernel parameters that truncate or round a time to a multiple of the period ``every``."""
    period = parse_period(every, "every")
    half = (period.months * 28 * DAY + period.length) // 2  # as in Polars, a month counts as 28 days here
    origin = MONDAY if period.are_weeks else 0
    return _Recipe("floor_to", input_type, (period.months, period.length, origin, half if rounds else 0))


def _offset_by(input_type: str, by: str) -> _Recipe:
    """Returns the kernel parameters that add the period ``by`` to a time."""
    period = parse_period(by, "by")
    return _Recipe("move", input_type, (period.months, 0, period.length))


def _move_in_zone(input_type: str, zone: str, operation: str, period_text: str) -> _Recipe:
    """Returns the kernel parameters that apply another ``dt`` operation in the local time of a zone.

    ``period_text`` is empty if that operation takes no period.
    """
    method = operation.removeprefix("dt.")
    recipe_of = _RECIPES[method][2]
    recipe = recipe_of(input_type, period_text) if period_text else recipe_of(input_type)
    if method == "offset_by":
        period = parse_period(period_text, "by")
        if not period.months and not period.days:
            return recipe
        recipe = recipe._replace(numbers=(period.months, 0, period.days * DAY, period.microseconds))
    return recipe._replace(text=zone.encode())


def _scaled(result_type: str, old_unit: str, new_unit: str) -> _Recipe:
    """Returns the kernel parameters that convert a count from one time unit to another."""
    old_ns, new_ns = [1 if unit == "ns" else 1000 * UNITS[unit] for unit in (old_unit, new_unit)]
    return _Recipe("scale", result_type, (max(1, old_ns // new_ns), max(1, new_ns // old_ns)))


def _from_epoch(input_type: str, unit: str) -> _Recipe:
    """Returns the kernel parameters that convert a count since the Unix epoch to a date or timestamp."""
    return _scaled("date", "d", "d") if unit == "d" else _scaled("timestamp", unit, "us")


def _total(input_type: str, unit: str, fractional: bool) -> _Recipe:
    """Returns the kernel parameters that express a duration in ``unit``."""
    return _Recipe("total", "float" if fractional else "int", (UNITS[unit],))


def _parse(kind: str, input_type: str, time_format: str, strict: bool) -> _Recipe:
    """Returns the kernel parameters that parse text as a date or timestamp. An empty format accepts common ones."""
    format_hint = (
        f"in the format {time_format!r}: correct the format" if time_format else "in a common spelling: give its format"
    )
    example = "" if time_format else ", as in format='%d/%m/%Y %H:%M'"
    problem = f"is not a {kind} {format_hint}{example}, or write strict=False to make such values null"
    return _Recipe(
        "parse", kind, (strict,), (time_format and reading_format(time_format, kind)).encode(errors="replace"), problem
    )


def _of_digits(input_type: str, kind: str) -> _Recipe:
    """Returns the kernel parameters that strictly parse digits such as 20260131 as a date or timestamp."""
    time_format = "%Y%m%d" if kind == "date" else "%Y%m%d%H%M%S%.6f"
    return _parse(kind, input_type, time_format, True)._replace(
        problem=f"is no {kind} of the calendar: filter such rows out first"
    )


def _to_string(input_type: str, time_format: str) -> _Recipe:
    """Returns the kernel parameters that format a time as text."""
    if time_format in _ISO:
        time_format = "%F" if input_type == "date" else _ISO[time_format]
    return _Recipe("format", "string", text=writing_pattern(time_format))


def _to_utc(input_type: str, zone: str, ambiguous: str, non_existent: str) -> _Recipe:
    """Returns the kernel parameters that convert local time in ``zone`` to UTC."""
    problem = (
        f"is a time that clocks in {zone} show twice or never: for the first, write ambiguous='earliest', 'latest' or "
        "'null'; for the second, replace_time_zone(..., non_existent='null')"
    )
    return _Recipe(
        "convert", "timestamp", (1, CHOICES.index(ambiguous), CHOICES.index(non_existent)), zone.encode(), problem
    )


def _coerced_type(takes: str, kind: str) -> str:
    """Returns the type to which a date or time operation converts an argument of type ``kind``; "" if it cannot.

    ``takes`` is the class of types that the operation accepts, such as ``time``, ``text`` or ``number``.
    """
    if takes == "time" and kind in TIMES:
        return kind
    if takes in ("time", "timestamp"):
        return "timestamp" if kind in (*TIMES, "string") else ""
    if takes == "text":
        return "string" if kind in ("string", "int") else ""  # an int such as 20260131
    if kind in ("int", "float"):
        return kind
    return "float" if kind in DECIMALS and takes == "number" else ""


def _operation(name: str, takes: str, options: int, recipe_of: Callable[..., _Recipe]) -> Operation:
    """Builds a ``dt`` operation, with its type rule, Python implementation and kernel binding.

    Args:
        takes: the class of input types: ``timestamp``, or a key of :data:`_TYPE_HINTS`.
        options: the number of literal options.
        recipe_of: returns the kernel parameters, given the input type and the options.
    """
    type_hint = _TYPE_HINTS.get(takes, _TYPE_HINTS["time"])

    def function(input_type: str, *values: Any) -> TimeFunction:
        recipe = recipe_of(input_type, *values)

        def explain(value: Any, is_range: bool) -> str:
            if value is None:
                value_text = "a time"
            elif isinstance(value, str):
                value_text = repr(value[:SHOWN_MAX])
            else:
                value_text = str(value)
            return f"{value_text} {_OUT_OF_RANGE if is_range else recipe.problem}"

        return TimeFunction(recipe.kind, input_type, recipe.gives, recipe.numbers, recipe.text, explain)

    def typed(call: Call, typed_arguments: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
        (value, kind) = typed_arguments[0]
        literals = call.arguments[1:]
        is_null = kind == "null"
        is_already_parsed = takes == "text" and kind in TIMES
        if takes == "difference" and kind == "json":  # a Parquet or Arrow duration
            value = Call("dt.seconds", (value,))
            kind = "float"
        input_type = "timestamp" if is_null or is_already_parsed else _coerced_type(takes, kind)
        if not input_type:
            raise mistyped(call, f"not defined for {kind}: {type_hint}")
        result_type = recipe_of(input_type, *_option_values(call)).gives
        if is_null:
            return Lit(None), result_type
        if is_already_parsed:
            return value if kind == result_type else Call(f"to_{result_type}", (value,)), result_type
        if input_type != kind:
            value = (
                to_float(value)
                if input_type == "float"
                else Call(f"to_{input_type.replace('string', 'text')}", (value,))
            )
        return Call(call.operation, (value, *literals)), result_type

    cached_kernel = functools.lru_cache(16)(function)

    def compute(value: Any, *values: Any) -> Any:
        kind = _TYPES.get(type(value))
        if kind is None or getattr(value, "tzinfo", None) or getattr(value, "fold", 0):
            kind = _TYPES.get(type(value := _to_column_value(value)), type(value).__name__)
        if takes == "text" and kind in TIMES:
            return expressions.OPERATIONS[f"to_{recipe_of(kind, *values).gives}"].compute(value)
        if not (input_type := _coerced_type(takes, kind)):
            raise UsageError(f"dt.{name}: not defined for {value!r:.{SHOWN_MAX}}: {type_hint}")
        if input_type != kind:
            value = str(value) if input_type == "string" else expressions.OPERATIONS["to_timestamp"].compute(value)
        return None if value is None else cached_kernel(input_type, *values).of(value)

    def bind(call: Call, types: Sequence[str]) -> TimeFunction:
        return function(types[0], *_option_values(call))

    types = ("number" if takes == "number" else "any", *["any"] * options)
    return Operation(types, "any", compute, options=options, may_fail=name not in PARTS, typed=typed, bind=bind)


def _option_values(call: Call) -> list[Any]:
    """Returns the values of the literal options that follow a call's first argument."""
    return [argument.object for argument in call.arguments[1:] if isinstance(argument, Lit)]


def _to_column_value(value: Any) -> Any:
    """Normalizes a value from a user function: a datetime to naive UTC, a timedelta or decimal to a float."""
    if isinstance(value, datetime.datetime):
        value = value.astimezone(datetime.UTC) if value.tzinfo else value
        return datetime.datetime.combine(value.date(), value.time().replace(fold=0))
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    return float(value) if isinstance(value, Decimal) else value


def _seconds(value: Any) -> float:
    if not isinstance(value, datetime.timedelta):
        raise UsageError(
            f"not a duration: {value!r:.{SHOWN_MAX}}: dt.total_seconds() and similar methods need a duration"
        )
    return value.total_seconds()


def _to_microseconds(duration: datetime.timedelta) -> int:
    if getattr(duration, "nanoseconds", 0):  # only pandas timedeltas have nanoseconds
        report(_TRUNCATED, 0, str(duration))
    return duration // _MICROSECOND


def _from_microseconds(count: Any) -> Any:
    """Converts microseconds to a timedelta. A list, as collected by an aggregate, is converted element-wise."""
    if isinstance(count, list):
        return list(map(_from_microseconds, count))
    if not abs(count) <= INT_MAX:  # also rejects NaN
        raise OverflowError(f"{count} microseconds are no duration of at most 292,000 years: filter such rows out")
    return datetime.timedelta(microseconds=count if isinstance(count, int) else float(count))


def _typed_in_zone(call: Call, typed_arguments: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
    """Types ``dt.in_zone`` as a conversion to timestamp. The zone is dropped: it is part of the logical type."""
    times, kind = typed_arguments[0]
    if kind not in ("null", "string", *TIMES):
        raise mistyped(call, f"not defined for {kind}: {_TYPE_HINTS['time']}")
    return (
        typed_arguments[0] if kind == "timestamp" else typed_call(Call("to_timestamp", (times,)), typed_arguments[:1])
    )


def _typed_days_as_seconds(call: Call, typed_arguments: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
    """Types ``dt.days_as_seconds`` as a multiplication by 86,400."""
    seconds_per_day = Lit(86_400.0)
    return typed_call(
        Call("multiply", (typed_arguments[0][0], seconds_per_day)), [typed_arguments[0], (seconds_per_day, "float")]
    )


# For each operation: the class of its input types, the number of its options, and its recipe function.
_RECIPES: dict[str, tuple[str, int, Callable[..., _Recipe]]] = {
    **{name: ("time", 0, functools.partial(_part, name)) for name in PARTS},
    "truncate": ("time", 1, functools.partial(_truncate, False)),
    "round": ("time", 1, functools.partial(_truncate, True)),
    "offset_by": ("time", 1, _offset_by),
    "month_start": ("time", 0, lambda input_type: _Recipe("move", input_type, (0, 1, 0))),
    "month_end": ("time", 0, lambda input_type: _Recipe("move", input_type, (0, 31, 0))),
    "to_string": ("time", 1, _to_string),
    "epoch": ("time", 1, lambda input_type, unit: _scaled("int", "d" if input_type == "date" else "us", unit)),
    "from_epoch": ("number", 1, _from_epoch),
    "total": ("difference", 2, _total),
    "total_of_seconds": ("difference", 2, _total),  # see mrcore.plan.durations
    "to_datetime": ("text", 2, functools.partial(_parse, "timestamp")),
    "to_date": ("text", 2, functools.partial(_parse, "date")),
    "of_digits": ("text", 1, _of_digits),
    "to_local": ("timestamp", 1, lambda _, zone: _Recipe("convert", "timestamp", (0,), zone.encode())),
    "to_utc": ("timestamp", 3, _to_utc),
    "move_in_zone": ("timestamp", 3, _move_in_zone),
}
OPERATIONS = {name: _operation(name, *definition) for name, definition in _RECIPES.items()}
OPERATIONS |= {
    # Only Python has timedeltas.
    "seconds": Operation(("any",), "float", _seconds, native=False),
    "to_microseconds": Operation(("any",), "int", _to_microseconds, native=False),
    "from_microseconds": Operation(("any",), "json", _from_microseconds, native=False, may_fail=True),
    # With known types, these become other operations; see mrcore.plan.logical_types.
    "in_zone": Operation(
        ("any", "any"),
        "timestamp",
        lambda time, _: expressions.OPERATIONS["to_timestamp"].compute(_to_column_value(time)),
        options=1,
        typed=_typed_in_zone,
    ),
    "days_as_seconds": Operation(("number",), "float", lambda days: days * 86_400.0, typed=_typed_days_as_seconds),
    "annotate": Operation(
        ("any",) * 5, "any", lambda value, *_: value, options=4, typed=lambda _, typed_arguments: typed_arguments[0]
    ),
    # Represents replace_time_zone(None) until mrcore.plan.time_zones rewrites it.
    "local_time": Operation(("any",), "timestamp", lambda time: time),
}
