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

    _Cases = tuple["_Cases", "Expr", "Expr"] | None  # the cases before the last one, its condition, and its value

VALUES_MAX, VALUES_BYTES_MAX = 1_000_000, 32 << 20  # of is_in(); each task gets them all
_DIGITS = "a decimal has 18 digits at most, and no exponent: to compare with a wider one, write it as text"


class Expr:
    """Computes a value for each row. :func:`col`, :func:`lit` and :func:`when` make one.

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
        remedy = "write & | ~ for and or not"
        raise UsageError(f"{show(self._calls)} is neither true nor false before the job runs: {remedy}")

    def __add__(self, other: Any) -> Expr:
        return _call("add", self, other)

    def __radd__(self, other: Any) -> Expr:
        return _call("add", other, self)

    def __sub__(self, other: Any) -> Expr:
        return _call("subtract", self, other)

    def __rsub__(self, other: Any) -> Expr:
        return _call("subtract", other, self)

    def __mul__(self, other: Any) -> Expr:
        return _call("multiply", self, other)

    def __rmul__(self, other: Any) -> Expr:
        return _call("multiply", other, self)

    def __truediv__(self, other: Any) -> Expr:
        return _call("divide", self, other)

    def __rtruediv__(self, other: Any) -> Expr:
        return _call("divide", other, self)

    def __floordiv__(self, other: Any) -> Expr:
        return _call("floor", self, other)

    def __rfloordiv__(self, other: Any) -> Expr:
        return _call("floor", other, self)

    def __mod__(self, other: Any) -> Expr:
        return _call("remainder", self, other)

    def __rmod__(self, other: Any) -> Expr:
        return _call("remainder", other, self)

    def __neg__(self) -> Expr:
        return _call("multiply", self, -1)

    def __abs__(self) -> Expr:
        return _call("absolute", self)

    def __eq__(self, other: object) -> Expr:  # type: ignore[override]
        return _call("equal", self, other)

    def __ne__(self, other: object) -> Expr:  # type: ignore[override]
        return ~_call("equal", self, other)

    def __lt__(self, other: Any) -> Expr:
        return _call("less", self, other)

    def __gt__(self, other: Any) -> Expr:
        return _call("less", other, self)

    def __le__(self, other: Any) -> Expr:
        return ~_call("less", other, self)

    def __ge__(self, other: Any) -> Expr:
        return ~_call("less", self, other)

    def __and__(self, other: Any) -> Expr:
        return _call("and", self, other)

    def __rand__(self, other: Any) -> Expr:
        return _call("and", other, self)

    def __or__(self, other: Any) -> Expr:
        return _call("or", self, other)

    def __ror__(self, other: Any) -> Expr:
        return _call("or", other, self)

    def __invert__(self) -> Expr:
        return _call("not", self)

    def abs(self) -> Expr:
        """The number without its sign."""
        return _call("absolute", self)

    def is_null(self) -> Expr:
        """Whether there is no value."""
        return _call("is_null", self)

    def is_in(self, values: Iterable[Any]) -> Expr:
        """Whether the value is one of these. As in SQL, it is null instead of false if one of them is None.

        Raises:
            UsageError: there are more than 1,000,000, or they take more than 32 MiB.
        """
        taken = list(itertools.islice(values, VALUES_MAX + 1))
        remedy = "read them as rows, and write join(those, on=..., how='semi')"
        if len(taken) > VALUES_MAX:
            raise UsageError(f"is_in() has more than {VALUES_MAX:,} values: {remedy}")
        if len(taken) < 2 or isinstance(self._calls, Lit) or Expr in map(type, taken):
            return functools.reduce(operator.or_, [self == one for one in taken]) if taken else lit(False)
        made = set_of([one if type(one) is str else _entry_of(one) for one in taken])
        if len(str(made.value)) > VALUES_BYTES_MAX:
            raise UsageError(f"the values of is_in() take more than {VALUES_BYTES_MAX >> 20} MiB: {remedy}")
        return Expr(Call(IS_IN, (self._calls, made)))

    def between(self, least: Any, most: Any) -> Expr:
        """Whether the value is neither less than ``least`` nor larger than ``most``."""
        return _call("and", self >= least, self <= most)

    def contains(self, text: Any) -> Expr:
        """Whether a text is in this one."""
        return _call("contains", self, text)

    def starts_with(self, text: Any) -> Expr:
        """Whether this text begins with another."""
        return _call("starts_with", self, text)

    def ends_with(self, text: Any) -> Expr:
        """Whether this text ends with another."""
        return _call("ends_with", self, text)

    def like(self, pattern: Any) -> Expr:
        """Whether the text matches: ``%`` stands for any text, and ``_`` for one character."""
        return _call("like", self, pattern)

    def date(self, format: str | None = None) -> Expr:  # noqa: A002 - the name that Polars and pandas have
        """The day of a timestamp, or of a text such as ``2026-01-31``; ``format`` is as for :meth:`timestamp`."""
        return _call("to_date", self) if format is None else _call("parse_date", self, checked_format(format))

    def timestamp(self, format: str | None = None) -> Expr:  # noqa: A002
        """The timestamp in a text such as ``2026-01-31T12:30:00Z``, in UTC; null of other text. A date begins then.

        Args:
            format: as ``strptime`` takes it, such as ``"%d/%m/%Y %H:%M"``; or ``"DMY"`` or ``"MDY"`` for the order of
                day and month. None: a common spelling, and the order that the first values of a file's column show.
        """
        return _call("to_timestamp", self) if format is None else _call("parse_timestamp", self, checked_format(format))

    def year(self) -> Expr:
        """The year of a date or timestamp."""
        return _call("year", self)

    def month(self) -> Expr:
        """The month of a date or timestamp, from 1 on."""
        return _call("month", self)

    def day(self) -> Expr:
        """The day of the month, from 1 on."""
        return _call("day", self)

    def hour(self) -> Expr:
        """The hour of a timestamp; 0 of a date."""
        return _call("hour", self)

    def minute(self) -> Expr:
        """The minute of a timestamp; 0 of a date."""
        return _call("minute", self)

    def second(self) -> Expr:
        """The second of a timestamp, without its fraction; 0 of a date."""
        return _call("second", self)

    def length(self) -> Expr:
        """The number of characters of a text, or of bytes in a binary column."""
        return _call("length", self)

    def substr(self, start: Any, length: Any = INT_MAX) -> Expr:
        """A part of a text, from character ``start`` on, counted from 1 as in SQL."""
        return _call("part", self, start, length)

    def split_part(self, delimiter: Any, number: Any) -> Expr:
        """A part of a text between delimiters, counted from 1, or from the end by -1; empty if there are fewer."""
        return _call("split_part", self, delimiter, number)

    def strip(self) -> Expr:
        """A text without the blanks, tabs and line ends at both ends."""
        return _call("strip", self)

    def lower(self) -> Expr:
        """A text in lower case."""
        return _call("lower", self)

    def upper(self) -> Expr:
        """A text in upper case, of as many letters."""
        return _call("upper", self)

    def replace(self, old: Any, new: Any) -> Expr:
        """A text with ``new`` in place of each ``old``."""
        return _call("replace", self, old, new)

    def round(self, places: int = 0) -> Expr:
        """The number rounded to so many places behind the point, or before it if that is negative; ties to even."""
        if type(places) is not int or not -PLACES_MAX <= places <= PLACES_MAX:
            raise UsageError(f"round({places!r}): write a whole number from -{PLACES_MAX} to {PLACES_MAX}")
        return _call("round", self, places)

    def cast(self, kind: type | str) -> Expr:
        """The value as an ``int``, which has no fraction, a ``float``, a ``str``, or of text ``bytes``.

        It is null of text that is no number, and of bytes that are no UTF-8.
        """
        if kind not in _CASTS:
            remedy = "write int, float, str or bytes; date() and timestamp() make times"
            raise UsageError(f"cast({getattr(kind, '__name__', kind)}): {remedy}")
        return _call(_CASTS[kind], self)

    def extract(self, pattern: str, group: int | str | None = None) -> Expr:
        """What a regular expression finds in a text, or null: by default its first group, or all of a match.

        Python computes it, so it takes more time than other expressions.

        Raises:
            UsageError: the pattern does not parse, or has no such group.
        """
        from mrcore.plan.functions.row_makers import compiled_pattern

        found = compiled_pattern(pattern)
        number = min(1, found.groups) if group is None else found.groupindex.get(group, group)  # type: ignore[arg-type]
        if type(number) is not int or not 0 <= number <= found.groups:
            raise UsageError(f"extract({pattern!r}, {group!r}): the pattern has no such group")
        return _call("extract", self, pattern, number)


_CASTS: dict[Any, str] = {
    int: "to_int", "int": "to_int", float: "to_float", "float": "to_float", str: "to_text", "string": "to_text",
    bytes: "to_binary", "binary": "to_binary",
}  # fmt: skip


def col(name: str) -> Expr:
    """Returns the value of a column. In JSON, ``user.name`` names a value inside an object."""
    if not isinstance(name, str):
        raise UsageError(f"col({name!r}): the name of a column is a str")
    return Expr(Col(name))


def lit(value: bool | int | float | str | bytes | datetime.date | Decimal | None) -> Expr:
    """Returns the same value for each row. Next to an expression, plain values need no ``lit``.

    A ``datetime`` with a zone becomes that of UTC.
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
        raise UsageError(f"an int beyond int64 in an expression: {value}: write it as a float, or for uint64 as text")
    return Lit(value)


def _entry_of(value: Any) -> Any:
    """Returns a value as a set holds it; see :data:`mrcore.engine.expr.expressions.SET`."""
    if type(value) is float or (type(value) is int and abs(value) <= INT_MAX):
        return value
    made = _literal(value)
    return (made.value, made.kind) if made.kind else made.value


def coalesce(*values: Any) -> Expr:
    """Returns the first of these that is not null."""
    if not values:
        raise UsageError("coalesce() of nothing: name columns or values")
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
        """Says the value where the condition is true."""
        return Then((self._cases, self._condition, expression_of(value)))


class Then:
    """Such an expression as far as its last ``then``."""

    __slots__ = ("_cases",)

    def __init__(self, cases: _Cases) -> None:
        self._cases = cases

    def when(self, condition: Any) -> When:
        """Says another condition, for rows where none before it is true."""
        return When(self._cases, condition)

    def otherwise(self, value: Any) -> Expr:
        """Says the value for all other rows, and returns the expression."""
        made, cases = expression_of(value), self._cases
        while cases:
            cases, condition, then = cases
            made = _call("choose", condition, then, made)
        return made


def when(condition: Any) -> When:
    """Begins an expression that chooses: ``mr.when(mr.col("n") > 9).then("many").otherwise("few")``."""
    return When(None, condition)


def expression_of(value: Any) -> Expr:
    """Returns a value as an expression, unless it is one."""
    return value if isinstance(value, Expr) else lit(value)


def _call(operation: str, *arguments: Any) -> Expr:
    return Expr(Call(operation, tuple([expression_of(one)._calls for one in arguments])))
