"""Expressions of columns, as users write them: ``mr.col("price") * (1 - mr.col("discount"))``."""

from __future__ import annotations

import datetime
import functools
import itertools
import operator
from decimal import Decimal
from typing import Any, NoReturn

from mrcore.engine.expr.expressions import (
    INT_MAX,
    IS_IN,
    PLACES_MAX,
    Call,
    Col,
    Expression,
    Lit,
    compact,
    literal_of,
    set_of,
    show,
)
from mrcore.errors import UsageError
from mrcore.formats.time_formats import checked_format

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.dataflow.namespaces.lists import ListMethods
    from mrcore.dataflow.namespaces.strings import StringMethods
    from mrcore.dataflow.namespaces.times import TimeMethods

    _Cases = tuple["_Cases", "Expr", "Expr"] | None  # the cases before the last one, its condition, and its value

VALUES_MAX, VALUES_BYTES_MAX = 1_000_000, 32 << 20  # of is_in(); each task gets them all
_DIGITS = "a decimal literal has at most 18 digits and no exponent: to compare with a wider one, pass it as a str"


class Expr:
    """A column expression, evaluated for each row. Create one with :func:`col`, :func:`lit` or :func:`when`.

    It takes ``+ - * / // %``, comparisons, and ``& | ~`` for and, or and not, which need parentheses around
    comparisons. ``docs/reference/expressions.md`` says what each does with nulls, zeros and NaN.
    """

    __slots__ = ("_calls",)
    __hash__ = None  # type: ignore[assignment]  # because == makes an expression

    def __init__(self, made: Expression) -> None:
        self._calls = made

    @property
    def made(self) -> Expression:
        """The expression as a plan holds it."""
        return compact(self._calls)

    def __reduce__(self) -> tuple[type[Expr], tuple[Expression]]:
        return Expr, (self.made,)

    def __repr__(self) -> str:
        return f"<Expr {show(self._calls)}>"

    def __bool__(self) -> NoReturn:
        remedy = "use &, | and ~ instead of and, or and not"
        raise UsageError(f"{show(self._calls)} has no truth value before the job runs: {remedy}")

    def __add__(self, other: Any) -> Expr:
        return call("add", self, other)

    def __radd__(self, other: Any) -> Expr:
        return call("add", other, self)

    def __sub__(self, other: Any) -> Expr:
        return call("subtract", self, other)

    def __rsub__(self, other: Any) -> Expr:
        return call("subtract", other, self)

    def __mul__(self, other: Any) -> Expr:
        return call("multiply", self, other)

    def __rmul__(self, other: Any) -> Expr:
        return call("multiply", other, self)

    def __truediv__(self, other: Any) -> Expr:
        return call("divide", self, other)

    def __rtruediv__(self, other: Any) -> Expr:
        return call("divide", other, self)

    def __floordiv__(self, other: Any) -> Expr:
        return call("floor", self, other)

    def __rfloordiv__(self, other: Any) -> Expr:
        return call("floor", other, self)

    def __mod__(self, other: Any) -> Expr:
        return call("remainder", self, other)

    def __rmod__(self, other: Any) -> Expr:
        return call("remainder", other, self)

    def __neg__(self) -> Expr:
        return call("multiply", self, -1)

    def __abs__(self) -> Expr:
        return call("absolute", self)

    def __eq__(self, other: object) -> Expr:  # type: ignore[override]
        return call("equal", self, other)

    def __ne__(self, other: object) -> Expr:  # type: ignore[override]
        return ~call("equal", self, other)

    def __lt__(self, other: Any) -> Expr:
        return call("less", self, other)

    def __gt__(self, other: Any) -> Expr:
        return call("less", other, self)

    def __le__(self, other: Any) -> Expr:
        return ~call("less", other, self)

    def __ge__(self, other: Any) -> Expr:
        return ~call("less", self, other)

    def __and__(self, other: Any) -> Expr:
        return call("and", self, other)

    def __rand__(self, other: Any) -> Expr:
        return call("and", other, self)

    def __or__(self, other: Any) -> Expr:
        return call("or", self, other)

    def __ror__(self, other: Any) -> Expr:
        return call("or", other, self)

    def __invert__(self) -> Expr:
        return call("not", self)

    def abs(self) -> Expr:
        """The absolute value."""
        return call("absolute", self)

    def is_null(self) -> Expr:
        """Whether the value is null."""
        return call("is_null", self)

    def is_in(self, values: Iterable[Any]) -> Expr:
        """Whether the value is one of these. As in SQL, it is null instead of false if one of them is None.

        Raises:
            UsageError: there are more than 1,000,000, or they take more than 32 MiB.
        """
        taken = list(itertools.islice(values, VALUES_MAX + 1))
        remedy = "read them as rows, and use join(those, on=..., how='semi')"
        if len(taken) > VALUES_MAX:
            raise UsageError(f"is_in() has more than {VALUES_MAX:,} values: {remedy}")
        if len(taken) < 2 or isinstance(self._calls, Lit) or Expr in map(type, taken):
            return functools.reduce(operator.or_, [self == one for one in taken]) if taken else lit(False)
        made = set_of([one if type(one) is str else _entry_of(one) for one in taken])
        if len(str(made.value)) > VALUES_BYTES_MAX:
            raise UsageError(f"the values of is_in() take more than {VALUES_BYTES_MAX >> 20} MiB: {remedy}")
        return Expr(Call(IS_IN, (self._calls, made)))

    def between(self, least: Any, most: Any) -> Expr:
        """Whether the value is between ``least`` and ``most``, inclusive."""
        return call("and", self >= least, self <= most)

    def contains(self, text: Any) -> Expr:
        """Whether the string contains a substring."""
        return call("contains", self, text)

    def starts_with(self, text: Any) -> Expr:
        """Whether the string starts with a prefix."""
        return call("starts_with", self, text)

    def ends_with(self, text: Any) -> Expr:
        """Whether the string ends with a suffix."""
        return call("ends_with", self, text)

    def like(self, pattern: Any) -> Expr:
        """SQL ``LIKE``: ``%`` matches any text, and ``_`` one character."""
        return call("like", self, pattern)

    def date(self, format: str | None = None) -> Expr:  # noqa: A002 - the name that Polars and pandas have
        """The date of a timestamp, or of a string such as ``2026-01-31``; ``format`` is as for :meth:`timestamp`."""
        return call("to_date", self) if format is None else call("parse_date", self, checked_format(format))

    def timestamp(self, format: str | None = None) -> Expr:  # noqa: A002
        """Parses a string such as ``2026-01-31T12:30:00Z`` as a UTC timestamp, or gives null. A date gives midnight.

        Args:
            format: a ``strptime`` format, such as ``"%d/%m/%Y %H:%M"``; or ``"DMY"`` or ``"MDY"`` for the order of
                day and month. None: common formats, with the order inferred from the column's first values.
        """
        return call("to_timestamp", self) if format is None else call("parse_timestamp", self, checked_format(format))

    def year(self) -> Expr:
        """The year of a date or timestamp."""
        return call("year", self)

    def month(self) -> Expr:
        """The month of a date or timestamp, from 1 to 12."""
        return call("month", self)

    def day(self) -> Expr:
        """The day of the month, starting at 1."""
        return call("day", self)

    def hour(self) -> Expr:
        """The hour of a timestamp; 0 for a date."""
        return call("hour", self)

    def minute(self) -> Expr:
        """The minute of a timestamp; 0 for a date."""
        return call("minute", self)

    def second(self) -> Expr:
        """The second of a timestamp, without its fraction; 0 for a date."""
        return call("second", self)

    def length(self) -> Expr:
        """The length of a string in characters, or of a binary value in bytes."""
        return call("length", self)

    def substr(self, start: Any, length: Any = INT_MAX) -> Expr:
        """The substring that starts at character ``start``, counted from 1 as in SQL."""
        return call("part", self, start, length)

    def split_part(self, delimiter: Any, number: Any) -> Expr:
        """One field of a delimited string, counted from 1, or from -1 at the end; empty if out of range."""
        return call("split_part", self, delimiter, number)

    def strip(self) -> Expr:
        """The string without leading and trailing spaces, tabs and newlines."""
        return call("strip", self)

    def lower(self) -> Expr:
        """The string in lower case."""
        return call("lower", self)

    def upper(self) -> Expr:
        """The string in upper case, with the same number of characters."""
        return call("upper", self)

    def replace(self, old: Any, new: Any) -> Expr:
        """The string with each ``old`` replaced by ``new``."""
        return call("replace", self, old, new)

    def round(self, places: int = 0) -> Expr:
        """Rounds to ``places`` decimal places (to tens, hundreds and so on if negative); ties go to even."""
        if type(places) is not int or not -PLACES_MAX <= places <= PLACES_MAX:
            raise UsageError(f"round({places!r}): use an integer from -{PLACES_MAX} to {PLACES_MAX}")
        return call("round", self, places)

    def cast(self, kind: type | str) -> Expr:
        """Converts the value to ``int`` (dropping the fraction), ``float`` or ``str``, or a string to ``bytes``.

        The result is null for a string that is not a number, and for bytes that are not UTF-8.
        """
        if kind not in _CASTS:
            remedy = "use int, float, str or bytes; for times use date() or timestamp()"
            raise UsageError(f"cast({getattr(kind, '__name__', kind)}): {remedy}")
        return call(_CASTS[kind], self)

    def extract(self, pattern: str, group: int | str | None = None) -> Expr:
        """The match of a regular expression, or null: by default its first group, or else the whole match.

        It is evaluated in Python, so it is slower than other expressions.

        Raises:
            UsageError: the pattern does not parse, or has no such group.
        """
        from mrcore.plan.functions.row_makers import compiled_pattern

        found = compiled_pattern(pattern)
        number = min(1, found.groups) if group is None else found.groupindex.get(group, group)  # type: ignore[arg-type]
        if type(number) is not int or not 0 <= number <= found.groups:
            raise UsageError(f"extract({pattern!r}, {group!r}): the pattern has no such group")
        return call("extract", self, pattern, number)

    @property
    def dt(self) -> TimeMethods:
        """The methods of dates and timestamps, such as ``col("ts").dt.truncate("1h")``."""
        from mrcore.dataflow.namespaces.times import TimeMethods

        return TimeMethods(self)

    @property
    def list(self) -> ListMethods:
        """The methods of lists, such as ``col("tags").list.len()``."""
        from mrcore.dataflow.namespaces.lists import ListMethods

        return ListMethods(self)

    @property
    def str(self) -> StringMethods:
        """The methods of strings, such as ``col("name").str.to_lowercase()``."""
        from mrcore.dataflow.namespaces.strings import StringMethods

        return StringMethods(self)


_CASTS: dict[Any, str] = {
    int: "to_int", "int": "to_int", float: "to_float", "float": "to_float", str: "to_text", "string": "to_text",
    bytes: "to_binary", "binary": "to_binary",
}  # fmt: skip


def col(name: str) -> Expr:
    """Returns the value of a column. In JSON, ``user.name`` names a value inside an object."""
    if not isinstance(name, str):
        raise UsageError(f"col({name!r}): a column name must be a str")
    return Expr(Col(name))


def lit(value: bool | int | float | str | bytes | datetime.date | Decimal | None) -> Expr:
    """Returns a literal: the same value for each row. Next to an expression, plain values need no ``lit``.

    A ``datetime`` with a time zone is converted to UTC.
    """
    return Expr(_literal(value))


def _literal(value: Any) -> Lit:
    if isinstance(value, datetime.datetime) and value.tzinfo is not None:
        value = value.astimezone(datetime.UTC).replace(tzinfo=None)
    if type(value).__name__ == "UUID":
        return Lit(str(value))
    if isinstance(value, bytes | datetime.date | Decimal) or type(value) is float:
        found = literal_of(value)
        if found is None:
            raise UsageError(f"{value!r} in an expression: {_DIGITS}")
        return found
    if type(value) not in (bool, int, float, str, type(None)):
        raise UsageError(f"{value!r} in an expression: write a number, a str, bytes, a date, True, False or None")
    if type(value) is int and not -INT_MAX - 1 <= value <= INT_MAX:
        raise UsageError(f"int out of int64 range in an expression: {value}: use a float, or a str for uint64")
    return Lit(value)


def _entry_of(value: Any) -> Any:
    """Returns a value as a set holds it; see :data:`mrcore.engine.expr.expressions.SET`."""
    if type(value) is float or (type(value) is int and abs(value) <= INT_MAX):
        return value
    made = _literal(value)
    return (made.value, made.kind) if made.kind else made.value


def coalesce(*values: Any) -> Expr:
    """Returns the first non-null argument."""
    if not values:
        raise UsageError("coalesce() needs at least one column or value")
    made = expression_of(values[-1])
    for value in reversed(values[:-1]):
        made = when(~expression_of(value).is_null()).then(value).otherwise(made)
    return made


class When:
    """The beginning of ``mr.when(condition).then(value).otherwise(other)``."""

    __slots__ = ("_cases", "_condition")

    def __init__(self, cases: _Cases, condition: Any) -> None:
        self._cases, self._condition = cases, expression_of(condition)

    def then(self, value: Any) -> Then:
        """Sets the value for rows where the condition is true."""
        return Then((self._cases, self._condition, expression_of(value)))


class Then:
    """A conditional expression up to its last ``then``."""

    __slots__ = ("_cases",)

    def __init__(self, cases: _Cases) -> None:
        self._cases = cases

    def when(self, condition: Any) -> When:
        """Adds a condition, for rows where no earlier one is true."""
        return When(self._cases, condition)

    def otherwise(self, value: Any) -> Expr:
        """Sets the value for all other rows, and returns the expression."""
        made, cases = expression_of(value), self._cases
        while cases:
            cases, condition, then = cases
            made = call("choose", condition, then, made)
        return made


def when(condition: Any) -> When:
    """Starts a conditional expression: ``mr.when(mr.col("n") > 9).then("many").otherwise("few")``."""
    return When(None, condition)


def expression_of(value: Any) -> Expr:
    """Returns a value as an expression, unless it is one."""
    return value if isinstance(value, Expr) else lit(value)


def call(operation: str, *arguments: Any) -> Expr:
    """Returns the expression of an operation; see :data:`mrcore.engine.expr.expressions.OPERATIONS`."""
    return Expr(Call(operation, tuple([expression_of(one)._calls for one in arguments])))
