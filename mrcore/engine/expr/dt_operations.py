"""The operations of the namespace ``dt``: their types, and what :mod:`mrcore.kernels.expr.dt_functions` computes for
each.

Each has one argument that is a column, and options as the user wrote them. Python functions call the kernel, too.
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
_TRUNCATED = Kind("times_cut", "nanoseconds of durations are truncated", "only copies keep them")
_ISO = {"iso": "%F %T%.6f", "iso:strict": "%FT%T%.6f"}
_WANTED = {
    "time": "it takes dates and timestamps: mr.from_epoch() makes them of numbers, and str.to_datetime() of text",
    "text": "it takes text: convert the value with cast(str)",
    "number": "it takes numbers: convert the value with cast(int)",
    "difference": "it takes the difference of two dates or timestamps: parse texts with str.to_datetime() first",
}


class _Recipe(NamedTuple):
    """The arguments of a :class:`TimeFunction`, the type of its result, and what an error says of a value."""

    kind: str
    gives: str
    numbers: tuple[int, ...] = ()
    text: bytes = b""
    problem: str = ""


def _part(name: str, given: str) -> _Recipe:
    return _Recipe("part", "bool" if name == "is_leap_year" else "int", (PARTS.index(name),))


def _truncate(rounds: bool, given: str, every: str) -> _Recipe:
    period = parse_period(every, "every")
    half = (period.months * 28 * DAY + period.length) // 2  # Polars takes the shortest month, too
    origin = MONDAY if period.are_weeks else 0
    return _Recipe("floor_to", given, (period.months, period.length, origin, half if rounds else 0))


def _offset_by(given: str, by: str) -> _Recipe:
    period = parse_period(by, "by")
    return _Recipe("move", given, (period.months, 0, period.length))


def _move_in_zone(given: str, zone: str, operation: str, period_text: str) -> _Recipe:
    """Returns the recipe of another operation, on the clocks of a zone. The period is empty if it takes none."""
    method = operation.removeprefix("dt.")
    recipe_of = _RECIPES[method][2]
    recipe = recipe_of(given, period_text) if period_text else recipe_of(given)
    if method == "offset_by":
        period = parse_period(period_text, "by")
        if not period.months and not period.days:
            return recipe
        recipe = recipe._replace(numbers=(period.months, 0, period.days * DAY, period.microseconds))
    problem = f"UTC has its {method}() at a time that clocks in {zone} skip: apply dt.date() first"
    return recipe._replace(text=zone.encode(), problem=problem)


def _scaled(gives: str, old: str, new: str) -> _Recipe:
    a, b = [1 if unit == "ns" else 1000 * UNITS[unit] for unit in (old, new)]
    return _Recipe("scale", gives, (max(1, a // b), max(1, b // a)))


def _from_epoch(given: str, unit: str) -> _Recipe:
    return _scaled("date", "d", "d") if unit == "d" else _scaled("timestamp", unit, "us")


def _total(given: str, unit: str, fractional: bool) -> _Recipe:
    return _Recipe("total", "float" if fractional else "int", (UNITS[unit],))


def _parse(kind: str, given: str, form: str, strict: bool) -> _Recipe:
    what = f"in the format {form!r}: correct the format" if form else "in a common spelling: give its format"
    example = "" if form else ", as in format='%d/%m/%Y %H:%M'"
    problem = f"is not a {kind} {what}{example}, or write strict=False to make such values null"
    return _Recipe("parse", kind, (strict,), (form and reading_format(form, kind)).encode(errors="replace"), problem)


def _of_digits(given: str, kind: str) -> _Recipe:
    form = "%Y%m%d" if kind == "date" else "%Y%m%d%H%M%S%.6f"
    return _parse(kind, given, form, True)._replace(problem=f"is no {kind} of the calendar: filter such rows out first")


def _to_string(given: str, form: str) -> _Recipe:
    whole = form if form not in _ISO else "%F" if given == "date" else _ISO[form]
    return _Recipe("format", "string", text=writing_pattern(whole))


def _to_utc(given: str, zone: str, twice: str, never: str) -> _Recipe:
    problem = (
        f"is a time that clocks in {zone} show twice or never: for the first, write ambiguous='earliest', 'latest' or "
        "'null'; for the second, replace_time_zone(..., non_existent='null')"
    )
    return _Recipe("convert", "timestamp", (1, CHOICES.index(twice), CHOICES.index(never)), zone.encode(), problem)


def _converted(takes: str, kind: str) -> str:
    """Returns the type as which an operation takes values of a type; empty if it does not take them."""
    if takes in ("time", "timestamp"):
        return kind if kind in TIMES and takes == "time" else ("timestamp" if kind in (*TIMES, "string") else "")
    if takes == "text":
        return "string" if kind in ("string", "int") else ""  # such as 20260131
    return kind if kind in ("int", "float") else ("float" if kind in DECIMALS and takes == "number" else "")


def _operation(name: str, takes: str, options: int, recipe_of: Callable[..., _Recipe]) -> Operation:
    """Returns an operation.

    Args:
        takes: ``timestamp``, or a key of :data:`_WANTED`.
        recipe_of: gets the type of the values, and the options.
    """
    wanted = _WANTED.get(takes, _WANTED["time"])

    def function(given: str, *values: Any) -> TimeFunction:
        recipe = recipe_of(given, *values)

        def explain(value: Any, is_range: bool) -> str:
            shown = "a time" if value is None else repr(value[:SHOWN_MAX]) if isinstance(value, str) else str(value)
            return f"{shown} {_OUT_OF_RANGE if is_range else recipe.problem}"

        return TimeFunction(recipe.kind, given, recipe.gives, recipe.numbers, recipe.text, explain)

    def typed(call: Call, made: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
        (value, kind) = made[0]
        literals = call.arguments[1:]
        is_null = kind == "null"
        is_read = takes == "text" and kind in TIMES
        if takes == "difference" and kind == "json":  # a duration of Parquet or Arrow
            value = Call("dt.seconds", (value,))
            kind = "float"
        given = "timestamp" if is_null or is_read else _converted(takes, kind)
        if not given:
            raise mistyped(call, f"not defined for {kind}: {wanted}")
        gives = recipe_of(given, *_values_of(call)).gives
        if is_null or is_read:
            return Lit(None) if is_null else value if kind == gives else Call(f"to_{gives}", (value,)), gives
        if given != kind:
            value = to_float(value) if given == "float" else Call(f"to_{given.replace('string', 'text')}", (value,))
        return Call(call.operation, (value, *literals)), gives

    kept = functools.lru_cache(16)(function)

    def compute(value: Any, *values: Any) -> Any:
        kind = _TYPES.get(type(value))
        if kind is None or getattr(value, "tzinfo", None) or getattr(value, "fold", 0):
            kind = _TYPES.get(type(value := _plain(value)), type(value).__name__)
        if takes == "text" and kind in TIMES:
            return expressions.OPERATIONS[f"to_{recipe_of(kind, *values).gives}"].compute(value)
        if not (given := _converted(takes, kind)):
            raise UsageError(f"dt.{name}: not defined for {value!r:.{SHOWN_MAX}}: {wanted}")
        if given != kind:
            value = str(value) if given == "string" else expressions.OPERATIONS["to_timestamp"].compute(value)
        return None if value is None else kept(given, *values).of(value)

    def bind(call: Call, types: Sequence[str]) -> TimeFunction:
        return function(types[0], *_values_of(call))

    types = ("number" if takes == "number" else "any", *["any"] * options)
    return Operation(types, "any", compute, options=options, may_fail=name not in PARTS, typed=typed, bind=bind)


def _values_of(call: Call) -> list[Any]:
    return [one.object for one in call.arguments[1:] if isinstance(one, Lit)]


def _plain(value: Any) -> Any:
    """Returns a value that a function made as one that columns hold, if there is one."""
    if isinstance(value, datetime.datetime):
        value = value.astimezone(datetime.UTC) if value.tzinfo else value
        return datetime.datetime.combine(value.date(), value.time().replace(fold=0))
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    return float(value) if isinstance(value, Decimal) else value


def _seconds(value: Any) -> float:
    if not isinstance(value, datetime.timedelta):
        raise UsageError(f"not a duration: {value!r:.{SHOWN_MAX}}: dt.total_seconds() and the like take only these")
    return value.total_seconds()


def _to_microseconds(duration: datetime.timedelta) -> int:
    if getattr(duration, "nanoseconds", 0):  # only those of pandas have some
        report(_TRUNCATED, 0, str(duration))
    return duration // _MICROSECOND


def _from_microseconds(count: Any) -> Any:
    """Returns the timedelta of a number, or those of a list that an aggregate has collected."""
    if isinstance(count, list):
        return list(map(_from_microseconds, count))
    if not abs(count) <= INT_MAX:  # which also holds for NaN
        raise OverflowError(f"{count} microseconds are no duration of at most 292,000 years: filter such rows out")
    return datetime.timedelta(microseconds=count if isinstance(count, int) else float(count))


def _typed_in_zone(call: Call, given: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
    """The zone belongs to the logical type, so only the timestamps are left."""
    times, kind = given[0]
    if kind not in ("null", "string", *TIMES):
        raise mistyped(call, f"not defined for {kind}: {_WANTED['time']}")
    return given[0] if kind == "timestamp" else typed_call(Call("to_timestamp", (times,)), given[:1])


def _typed_days_as_seconds(call: Call, given: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
    seconds_a_day = Lit(86_400.0)
    return typed_call(Call("multiply", (given[0][0], seconds_a_day)), [given[0], (seconds_a_day, "float")])


_RECIPES: dict[str, tuple[str, int, Callable[..., _Recipe]]] = {
    **{name: ("time", 0, functools.partial(_part, name)) for name in PARTS},
    "truncate": ("time", 1, functools.partial(_truncate, False)),
    "round": ("time", 1, functools.partial(_truncate, True)),
    "offset_by": ("time", 1, _offset_by),
    "month_start": ("time", 0, lambda given: _Recipe("move", given, (0, 1, 0))),
    "month_end": ("time", 0, lambda given: _Recipe("move", given, (0, 31, 0))),
    "to_string": ("time", 1, _to_string),
    "epoch": ("time", 1, lambda given, unit: _scaled("int", "d" if given == "date" else "us", unit)),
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
OPERATIONS = {name: _operation(name, *about) for name, about in _RECIPES.items()}
OPERATIONS |= {
    # Only Python has timedeltas.
    "seconds": Operation(("any",), "float", _seconds, native=False),
    "to_microseconds": Operation(("any",), "int", _to_microseconds, native=False),
    "from_microseconds": Operation(("any",), "json", _from_microseconds, native=False, may_fail=True),
    # With known types, these become other operations; see mrcore.plan.logical_types.
    "in_zone": Operation(
        ("any", "any"),
        "timestamp",
        lambda time, _: expressions.OPERATIONS["to_timestamp"].compute(_plain(time)),
        options=1,
        typed=_typed_in_zone,
    ),
    "days_as_seconds": Operation(("number",), "float", lambda days: days * 86_400.0, typed=_typed_days_as_seconds),
    "annotate": Operation(("any",) * 5, "any", lambda value, *_: value, options=4, typed=lambda _, given: given[0]),
    # mrcore.plan.time_zones replaces this one, which is replace_time_zone(None).
    "local_time": Operation(("any",), "timestamp", lambda time: time),
}
