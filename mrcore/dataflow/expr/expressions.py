"""Expressions of columns, as users write them: ``mr.col("price") * (1 - mr.col("discount"))``."""

from __future__ import annotations

import datetime
import functools
import itertools
import operator
from decimal import Decimal
from typing import Any, NoReturn

import msgspec

from mrcore.dataflow.arguments import (
    explains_calls,
    explains_methods,
    flag_for_each,
    missing_name,
    refuse_uncalled,
    warn,
    whole_number,
)
from mrcore.dataflow.expr.numbers import NumberMethods, cast_operation
from mrcore.dataflow.expr.operands import Operand, call
from mrcore.dataflow.expr.placeholders import (
    EACH,
    ROW_IN_GROUP,
    Aggregated,
    Columns,
    Filtered,
    Ordered,
    OrderKey,
    Reshaped,
    WindowOptions,
    aggregated,
    is_one_value,
    is_pattern,
    misplaced,
    placeholders_in,
    with_all_leaves,
    with_leaves,
)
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

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence
    from os import PathLike

    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.namespaces.lists import ListMethods
    from mrcore.dataflow.namespaces.strings import StringMethods
    from mrcore.dataflow.namespaces.structs import StructMethods
    from mrcore.dataflow.namespaces.times import TimeMethods

    _Cases = tuple["_Cases", "Expr", Any] | None  # the cases before the last one, its condition, and its value

VALUES_MAX, VALUES_BYTES_MAX = 1_000_000, 32 << 20  # of is_in(); each task gets them all
_DIGITS = "a decimal literal has at most 18 digits and no exponent: to compare with a wider one, pass it as a str"
_COUNT_REPEATS = ("sum", "count", "len", "null_count", "std", "var", "implode")
"""The aggregates whose result changes if a value is repeated."""


@explains_methods
class Expr(NumberMethods, Operand):
    """A column expression, evaluated for each row. Create one with :func:`col`, :func:`lit` or :func:`when`.

    It takes ``+ - * / // % **``, comparisons, and ``& | ~`` for and, or and not, which need parentheses around
    comparisons. ``docs/reference/expressions.md`` says what each does with nulls, zeros and NaN. Methods such as
    :meth:`sum` aggregate it. Its column is named after its leftmost one, unless it has an :meth:`alias`.
    """

    __slots__ = ("_texts",)
    _rows: Dataset[Any] | None = None  # of a Series
    __hash__ = None  # type: ignore[assignment]  # because == makes an expression

    def __init__(self, made: Expression, name: str | None = None) -> None:
        self._calls = made
        self._texts: tuple[str, ...] = ()  # that then() and the like got, which Polars would take for columns
        while name is None and isinstance(made, Call):
            made = made.arguments[0]
        self._name = name if name is not None else made.name if isinstance(made, Col) else "literal"

    @property
    def made(self) -> Expression:
        """The expression as a plan holds it."""
        made = self.unresolved
        for found in placeholders_in(made):
            raise misplaced(found)
        return made

    @property
    def unresolved(self) -> Expression:
        """The same, but it may have the leaves of :mod:`mrcore.dataflow.expr.placeholders`."""
        return compact(self._calls)

    @property
    def output_name(self) -> str:
        """The name of the column that it makes."""
        return self._name

    def __reduce__(self) -> tuple[type[Expr], tuple[Expression, str]]:
        return Expr, (self.unresolved, self._name)

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            raise missing_name(self, "an expression", name)

    def __getitem__(self, index: Any) -> NoReturn:
        from mrcore.dataflow.diagnostics.guesses import CallError

        remedy = "use str.slice(), str.contains() or is_in(), or list.get() for an element of a list"
        remedy = remedy if self._rows is None else "to_list() returns the values, and first() the first one"
        raise CallError(f"{show(self._calls)} has no items before the job runs: {remedy}")

    def __repr__(self) -> str:
        return f"<Expr {show(self._calls)}>"

    def __bool__(self) -> NoReturn:
        remedy = "use &, | and ~ instead of and, or and not, with parentheses around each comparison"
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

    def __round__(self, places: int = 0) -> Expr:
        return self.round(places)

    def __eq__(self, other: object) -> Expr:  # type: ignore[override]
        if other is None:
            warn(f"{show(self._calls)} == None is null for every row: write is_null()")
        return call("equal", self, other)

    def __ne__(self, other: object) -> Expr:  # type: ignore[override]
        if other is None:
            warn(f"{show(self._calls)} != None is null for every row: write is_not_null()")
        return ~call("equal", self, other)

    def __lt__(self, other: Any) -> Expr:
        return call("less", self, other)

    def __gt__(self, other: Any) -> Expr:
        return call("less", other, self).alias(self._name)

    def __le__(self, other: Any) -> Expr:
        return ~self.__gt__(other)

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

    def alias(self, name: str) -> Expr:
        """Names the column that the expression makes."""
        if not isinstance(name, str):
            raise UsageError(f"alias({name!r}): a column name must be a str")
        return self._like(self._calls, name)

    @property
    def name(self) -> NameMethods:
        """Derives the name of each column from its own, as in ``mr.all().sum().name.suffix("_sum")``."""
        return NameMethods(self)

    def exclude(self, *columns: str | Iterable[str]) -> Expr:
        """Leaves some columns out of several, as in ``mr.all().exclude("id")``."""
        names = _names("exclude", columns)

        def change(leaf: Col | Lit) -> Expression:
            return Columns(leaf.name, leaf.wanted, leaf.unwanted + names) if isinstance(leaf, Columns) else leaf

        return Expr(with_leaves(self._calls, change), self._name)

    def abs(self) -> Expr:
        """The absolute value."""
        return call("absolute", self)

    def is_null(self) -> Expr:
        """Whether the value is null."""
        return call("is_null", self)

    def is_not_null(self) -> Expr:
        """Whether the value is not null."""
        return ~self.is_null()

    def not_(self) -> Expr:
        """The same as ``~``."""
        return ~self

    def fill_null(self, value: Any = None, strategy: str | None = None) -> Expr:
        """Replaces null with a value, or by a strategy: forward, backward, zero, one, min, max or mean."""
        if strategy in ("forward", "backward") and value is None:
            return self.forward_fill() if strategy == "forward" else self.backward_fill()
        if (value is None) == (strategy is None) or strategy not in (None, "zero", "one", "min", "max", "mean"):
            raise UsageError("fill_null() needs a value, or a strategy such as 'forward', 'zero' or 'mean'")
        if strategy is not None:
            value = int(strategy == "one") if strategy in ("zero", "one") else self._aggregate(strategy)
        return call("choose", self.is_not_null(), self, value)

    def is_in(self, values: Iterable[Any]) -> Expr:
        """Whether the value is one of these. As in SQL, it is null instead of false if one of them is None.

        Raises:
            UsageError: there are more than 1,000,000, or they take more than 32 MiB.
        """
        remedy = "read them as rows, and use join(those, on=..., how='semi')"
        if isinstance(values, Expr) and values._rows is not None:
            values = values._rows.select(values).unique()[values._name].to_list()
        if isinstance(values, Expr) or hasattr(values, "plan") or not hasattr(values, "__iter__"):
            raise UsageError(f"is_in() needs a list of values: for those of a column, {remedy}")
        taken = list(itertools.islice(values, VALUES_MAX + 1))
        if len(taken) > VALUES_MAX:
            raise UsageError(f"is_in() has more than {VALUES_MAX:,} values: {remedy}")
        if len(taken) < 2 or isinstance(self._calls, Lit) or Expr in map(type, taken) or _has_timedelta(taken):
            tests = [call("equal", self, one) for one in taken]
            return functools.reduce(operator.or_, tests) if tests else lit(False).alias(self._name)
        made = set_of([one if type(one) is str else _entry_of(one) for one in taken])
        if len(str(made.value)) > VALUES_BYTES_MAX:
            raise UsageError(f"the values of is_in() take more than {VALUES_BYTES_MAX >> 20} MiB: {remedy}")
        return self._like(Call(IS_IN, (self._calls, made)), self._name)

    def between(self, least: Any, most: Any) -> Expr:
        """Whether the value is between ``least`` and ``most``, inclusive."""
        return call("and", self >= least, self <= most)

    def is_between(self, lower_bound: Any, upper_bound: Any, closed: str = "both") -> Expr:
        """Whether the value is in an interval that has ``both`` bounds, the ``left``, the ``right`` or ``none``."""
        if closed not in ("both", "left", "right", "none"):
            raise UsageError(f"is_between(closed={closed!r}): use 'both', 'left', 'right' or 'none'")
        above = self >= lower_bound if closed in ("both", "left") else self > lower_bound
        return call("and", above, self <= upper_bound if closed in ("both", "right") else self < upper_bound)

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
        from mrcore.formats.schemas.time_formats import checked_format

        return call("to_date", self) if format is None else call("parse_date", self, checked_format(format))

    def timestamp(self, format: str | None = None) -> Expr:  # noqa: A002
        """Parses a string such as ``2026-01-31T12:30:00Z`` as a UTC timestamp, or gives null. A date gives midnight.

        Args:
            format: a ``strptime`` format, such as ``"%d/%m/%Y %H:%M"``; or ``"DMY"`` or ``"MDY"`` for the order of
                day and month. None: common formats, with the order inferred from the column's first values.
        """
        from mrcore.formats.schemas.time_formats import checked_format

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

    def tokens(self, tokenizer: str | PathLike[str]) -> Expr:
        """The number of a string's tokens, without truncation, padding or special tokens; needs the ``tokens`` extra.

        Args:
            tokenizer: a ``tokenizer.json`` or its folder, or the name of a model such as ``openai-community/gpt2``.
        """
        from mrcore.formats.text.token_counts import definition_of, digest_of, tokenizer_name

        return call("text.token_count", self, name := tokenizer_name(tokenizer), digest_of(definition_of(name)))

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

    def replace(self, old: Any, new: Any = ...) -> Expr:
        """The string with each ``old`` in it replaced by ``new``. A dict, numbers or lists map whole values."""
        if new is not ... and isinstance(old, list | int | float):
            olds = old if isinstance(old, list) else [old]
            news = new if isinstance(new, list) else [new] * len(olds)
            if len(olds) != len(news):
                raise UsageError(f"replace({old!r}, {new!r}) needs one new value, or one for each old value")
            old, new = dict(zip(olds, news, strict=True)), ...
        if isinstance(old, dict) and new is ...:
            made = self
            for key, value in old.items():
                made = call("choose", self.is_null() if key is None else self == key, value, made)
            return made
        if new is ...:
            raise UsageError(f"replace({old!r}, ...) needs two strings, or a dict of values such as {{1: 2}}")
        return call("replace", self, old, new)

    def round(self, places: int = 0) -> Expr:
        """Rounds to ``places`` decimal places (to tens, hundreds and so on if negative); ties go to even."""
        if type(places) is not int or not -PLACES_MAX <= places <= PLACES_MAX:
            raise UsageError(f"round({places!r}): use an integer from -{PLACES_MAX} to {PLACES_MAX}")
        return call("round", self, places)

    def extract(self, pattern: str, group: int | str | None = None) -> Expr:
        """The match of a regular expression, or null: by default its first group, or else the whole match.

        The pattern has the syntax of ``re``. With look-around or backreferences, Python evaluates it, which is slower.

        Raises:
            UsageError: the pattern does not parse, or has no such group.
        """
        from mrcore.engine.functions.row_makers import compiled_pattern

        found = compiled_pattern(pattern)
        number = min(1, found.groups) if group is None else found.groupindex.get(group, group)  # type: ignore[arg-type]
        if type(number) is not int or not 0 <= number <= found.groups:
            raise UsageError(f"extract({pattern!r}, {group!r}): the pattern has no such group")
        return call("extract", self, pattern, number)

    # ---- aggregates ------------------------------------------------------------------------------

    def len(self) -> Expr:
        """The number of values, with nulls."""
        return self._aggregate("len")

    def count(self) -> Expr:
        """The number of non-null values."""
        return self._aggregate("count")

    def null_count(self) -> Expr:
        """The number of nulls."""
        return self._aggregate("null_count")

    def n_unique(self) -> Expr:
        """The number of distinct values; null counts as one."""
        return self._aggregate("n_unique")

    def approx_n_unique(self) -> Expr:
        """An estimate of :meth:`n_unique` by a HyperLogLog sketch."""
        return self._aggregate("approx_n_unique")

    def sum(self) -> Expr:
        """The sum of the non-null values; 0 if there are none. True counts as 1."""
        return self._aggregate("sum")

    def mean(self) -> Expr:
        """The mean of the non-null values."""
        return self._aggregate("mean")

    def min(self) -> Expr:
        """The smallest non-null value; NaN only if there is no other."""
        return self._aggregate("min")

    def max(self) -> Expr:
        """The largest non-null value; NaN only if there is no other."""
        return self._aggregate("max")

    def median(self) -> Expr:
        """The median of the non-null values."""
        return self._aggregate("median")

    def quantile(self, quantile: float, interpolation: str = "nearest") -> Expr:
        """A quantile from 0 to 1, as a float: the ``nearest`` value, or a ``linear`` interpolation between two."""
        if interpolation not in _QUANTILES:
            remedy = "use 'nearest' or 'linear'; mr.quantile('column', 0.95) is SQL's percentile_disc"
            raise UsageError(f"quantile(interpolation={interpolation!r}): {remedy}")
        if type(quantile) not in (int, float) or not 0 <= quantile <= 1:
            raise UsageError(f"quantile({quantile!r}): write a number from 0 to 1, such as 0.95")
        return self._aggregate("quantile", (_QUANTILES[interpolation], repr(float(quantile))))

    def std(self, ddof: int = 1) -> Expr:
        """The standard deviation: of a sample, or with ``ddof=0`` of a population."""
        return self._aggregate("std", whole_number(ddof, 0, "ddof"))

    def var(self, ddof: int = 1) -> Expr:
        """The variance: of a sample, or with ``ddof=0`` of a population."""
        return self._aggregate("var", whole_number(ddof, 0, "ddof"))

    def first(self, *, ignore_nulls: bool = False) -> Expr:
        """The first value in input order."""
        return (self.drop_nulls() if ignore_nulls else self)._aggregate("first")

    def last(self, *, ignore_nulls: bool = False) -> Expr:
        """The last value in input order."""
        return (self.drop_nulls() if ignore_nulls else self)._aggregate("last")

    def implode(self) -> Expr:
        """The list of all values, with nulls. In ``agg()``, an expression without an aggregate stands for this."""
        return self._aggregate("implode")

    def any(self) -> Expr:
        """Whether any value is true."""
        return self._aggregate("any")

    def all(self) -> Expr:
        """Whether no value is false."""
        return self._aggregate("all")

    def filter(self, condition: Expr) -> Expr:
        """Restricts the values of the aggregate that follows, as in ``col("v").filter(col("v") > 0).mean()``."""
        values, *earlier = self._calls.arguments if isinstance(self._calls, Filtered) else (self.unresolved,)
        condition = functools.reduce(operator.and_, map(Expr, earlier), expression_of(condition))
        return self._like(Filtered(f"{show(values)}.filter()", "filter", (values, condition.unresolved)), self._name)

    def drop_nulls(self) -> Expr:
        """Leaves nulls out of the aggregate that follows."""
        if isinstance(self._calls, Reshaped):
            return self._reshaped("drop_nulls")
        values = self._calls.arguments[0] if isinstance(self._calls, Filtered) else self._calls
        return self.filter(Expr(values).is_not_null())

    def over(
        self, *partition_by: str | Expr | Iterable[str | Expr],
        order_by: str | Expr | Iterable[str | Expr] | None = None, descending: bool | Sequence[bool] = False,
        nulls_last: bool | Sequence[bool] = False,
    ) -> Expr:  # fmt: skip
        """Computes aggregates and window functions within each group, as in ``col("v").sum().over("k")``.

        The rows keep their order. An ``over()`` inside another one, or inside ``agg()``, divides the outer groups.

        Args:
            partition_by: names or expressions. Null is a key like any other.
            order_by: in which functions such as :meth:`shift` and :meth:`first` take the rows of a group. Ties keep
                their order.
            descending, nulls_last: as for :meth:`Dataset.sort`.
        """
        keys = _window_keys("over", [key for key in partition_by if key is not None], is_optional=order_by is not None)
        order: tuple[OrderKey, ...] = ()
        if order_by is not None:
            sort_keys = _window_keys("order_by", [order_by])
            descends = flag_for_each(descending, len(sort_keys), "descending")
            order = tuple(map(OrderKey, sort_keys, descends, flag_for_each(nulls_last, len(sort_keys), "nulls_last")))

        def change(leaf: Col | Lit) -> Expression:
            if isinstance(leaf, Reshaped):
                raise UsageError(f"{leaf.name} does not work within groups: first call {leaf.method}() on the dataset")
            if not isinstance(leaf, Aggregated):
                return leaf
            # A window that has keys of its own divides each group further, and sorts what is in the outer order.
            return msgspec.structs.replace(leaf, keys=(*keys, *leaf.keys), order=(*leaf.order, *order))

        return self._like(with_all_leaves(self._calls, change), self._name)

    def is_duplicated(self) -> Expr:
        """Whether another row has the same value in this column."""
        return self._among_equals("is_duplicated", "len") > 1

    def is_unique(self) -> Expr:
        """Whether no other row has the same value in this column."""
        return self._among_equals("is_unique", "len") == 1

    def is_first_distinct(self) -> Expr:
        """Whether no earlier row has the same value in this column."""
        return self._among_equals("is_first_distinct", "row_number") == 1

    def is_last_distinct(self) -> Expr:
        """Whether no later row has the same value in this column."""
        return self._among_equals("is_last_distinct", "row_number", is_reversed=True) == 1

    def _among_equals(self, shown: str, method: str, *, is_reversed: bool = False) -> Expr:
        """Returns a function that counts the rows with the same value."""
        name = f"{show(self._calls)}.{shown}()"
        keys = self._own_keys() or (self.unresolved,)
        return self._like(Ordered(name, method, (), WindowOptions(is_reversed), keys), self._name)

    # ---- in the order of rows --------------------------------------------------------------------

    def shift(self, n: int = 1, *, fill_value: Any = None) -> Expr:
        """The value ``n`` rows earlier, or later if ``n`` is negative; ``fill_value`` if there is no such row."""
        if fill_value is not None:
            has_row = self.is_null().shift(n).is_not_null()
            return self._like(call("choose", has_row, self.shift(n), fill_value)._calls, self._name)
        count = _row_count(abs(n) if type(n) is int else n, 0, "shift")
        return self._ordered("shift", WindowOptions(n < 0, count))

    def diff(self, n: int = 1) -> Expr:
        """The value minus that ``n`` rows earlier."""
        return self - self.shift(n)

    def pct_change(self, n: int = 1) -> Expr:
        """The change since ``n`` rows earlier, as a fraction of the value there; null if that is 0."""
        return self.diff(n) / self.shift(n)

    def forward_fill(self) -> Expr:
        """The last value so far that is not null."""
        return self._ordered("forward_fill", WindowOptions(), "fill")

    def backward_fill(self) -> Expr:
        """The next value that is not null."""
        return self._ordered("backward_fill", WindowOptions(is_reversed=True), "fill")

    def cum_sum(self, *, reverse: bool = False) -> Expr:
        """The sum of the values so far; null for a null."""
        return self._ordered("cum_sum", WindowOptions(bool(reverse)))

    def cum_min(self, *, reverse: bool = False) -> Expr:
        """The smallest value so far; null for a null."""
        return self._ordered("cum_min", WindowOptions(bool(reverse)))

    def cum_max(self, *, reverse: bool = False) -> Expr:
        """The largest value so far; null for a null."""
        return self._ordered("cum_max", WindowOptions(bool(reverse)))

    def cum_count(self, *, reverse: bool = False) -> Expr:
        """The number of non-null values so far."""
        return self._ordered("cum_count", WindowOptions(bool(reverse)))

    def rolling_sum(self, window_size: int, *, min_samples: int | None = None) -> Expr:
        """The sum of the last ``window_size`` rows; null unless all, or ``min_samples``, have a value."""
        return self._rolling("rolling_sum", window_size, min_samples)

    def rolling_mean(self, window_size: int, *, min_samples: int | None = None) -> Expr:
        """Their mean; see :meth:`rolling_sum`."""
        return self._rolling("rolling_mean", window_size, min_samples)

    def rolling_min(self, window_size: int, *, min_samples: int | None = None) -> Expr:
        """Their smallest value; see :meth:`rolling_sum`."""
        return self._rolling("rolling_min", window_size, min_samples)

    def rolling_max(self, window_size: int, *, min_samples: int | None = None) -> Expr:
        """Their largest value; see :meth:`rolling_sum`."""
        return self._rolling("rolling_max", window_size, min_samples)

    def rolling_sum_by(
        self, by: str | Expr, window_size: str | datetime.timedelta, *, min_samples: int = 0, closed: str = "right"
    ) -> Expr:
        """The sum of the rows whose time lies within ``window_size`` before that of this row.

        The rows need not be sorted, and those with equal times have the same result. It is null if the time is.

        Args:
            by: dates, timestamps, or ints.
            window_size: a duration such as ``"2h"`` or ``"1mo"``; for ints, a size such as ``"3i"``.
            min_samples: the result is null if fewer rows have a value.
            closed: which ends belong to the window: ``right``, ``left``, ``both`` or ``none``.
        """
        return self._rolling_by("rolling_sum", by, window_size, min_samples, closed)

    def rolling_mean_by(
        self, by: str | Expr, window_size: str | datetime.timedelta, *, min_samples: int = 1, closed: str = "right"
    ) -> Expr:
        """Their mean; see :meth:`rolling_sum_by`."""
        return self._rolling_by("rolling_mean", by, window_size, min_samples, closed)

    def rolling_min_by(
        self, by: str | Expr, window_size: str | datetime.timedelta, *, min_samples: int = 1, closed: str = "right"
    ) -> Expr:
        """Their smallest value; see :meth:`rolling_sum_by`."""
        return self._rolling_by("rolling_min", by, window_size, min_samples, closed)

    def rolling_max_by(
        self, by: str | Expr, window_size: str | datetime.timedelta, *, min_samples: int = 1, closed: str = "right"
    ) -> Expr:
        """Their largest value; see :meth:`rolling_sum_by`."""
        return self._rolling_by("rolling_max", by, window_size, min_samples, closed)

    def rank(self, method: str = "average", *, descending: bool = False) -> Expr:
        """The rank from 1. Ties get their ``average``, ``min`` or ``max``; or it is ``dense`` or ``ordinal``."""
        if method not in ("average", "min", "max", "dense", "ordinal"):
            raise UsageError(f"rank({method!r}): use 'average', 'min', 'max', 'dense' or 'ordinal'")
        return self._ordered("rank", WindowOptions(bool(descending)), f"rank_{method}")

    def _rolling(self, method: str, size: int, min_samples: int | None) -> Expr:
        size = _row_count(size, 1, method)
        min_count = size if min_samples is None else min(whole_number(min_samples, 1, "min_samples"), INT_MAX)
        return self._ordered(method, WindowOptions(size=size, min_count=min_count))

    def _rolling_by(self, method: str, by: Any, window_size: Any, min_samples: int, closed: str) -> Expr:
        if closed not in ("right", "left", "both", "none"):
            raise UsageError(f"{method}_by(closed={closed!r}): use 'right', 'left', 'both' or 'none'")
        times = _window_keys(f"{method}_by", [by])
        if len(times) > 1:
            raise UsageError(f"{method}_by() needs one column of times, got {by!r}")
        min_count = min(whole_number(min_samples, 0, "min_samples"), INT_MAX)
        options = WindowOptions(min_count=min_count, period=_frame_length(window_size), closed=closed)
        name = f"{show(self._calls)}.{method}_by()"
        return self._like(Ordered(name, method, (self.unresolved, *times), options, self._own_keys()), self._name)

    def _ordered(self, shown: str, options: WindowOptions, method: str = "") -> Expr:
        name = f"{show(self._calls)}.{shown}()"
        return self._like(Ordered(name, method or shown, (self.unresolved,), options, self._own_keys()), self._name)

    def _own_keys(self) -> tuple[Expression, ...]:
        """Returns the keys of a window of this. An aggregate is one value, so each of its repeats is a partition."""
        return (ROW_IN_GROUP,) if is_one_value(self._calls) else ()

    # ---- as the only column of select() ----------------------------------------------------------

    def unique(self, *, maintain_order: bool = False) -> Expr:
        """The distinct values."""
        return self._reshaped("unique", maintain_order=maintain_order)

    def sort(self, *, descending: bool = False, nulls_last: bool = False) -> Expr:
        """The values in order."""
        return self._reshaped("sort", by="*", descending=descending, nulls_last=nulls_last)

    def head(self, n: int = 10) -> Expr:
        """The first ``n`` values."""
        return self._reshaped("head", n=n)

    def _reshaped(self, method: str, **keywords: Any) -> Expr:
        made = Reshaped(f"{show(self._calls)}.{method}()", method, (self.unresolved,), tuple(keywords.items()))
        return self._like(made, self._name)

    def _like(self, made: Expression, name: str, parts: Sequence[Expr] = ()) -> Expr:
        """Returns an expression that is derived from this one, and from others."""
        found = Expr(made, name)
        found._texts = next((one._texts for one in (self, *parts) if one._texts), ())
        return found

    def _call(self, operation: str, arguments: tuple[Any, ...]) -> Expr:
        has_timedelta = _has_timedelta(arguments)
        if has_timedelta and operation in ("less", "equal", "divide", "floor"):
            from mrcore.dataflow.namespaces.times import compared_with_timedelta

            return compared_with_timedelta(operation, arguments)
        given = [Expr(one) if isinstance(one, Call | Col) else expression_of(one) for one in arguments]
        like = next((one for one in given if one._rows is not None), self)
        name = self._name if has_timedelta and operation == "add" else given[0]._name
        return like._like(Call(operation, tuple([one._calls for one in given])), name, given)

    def _aggregate(self, method: str, option: Any = None) -> Expr:
        values = self._calls
        if method in _COUNT_REPEATS and is_one_value(values):
            values = self.filter(Expr(ROW_IN_GROUP) == 1)._calls
        return Expr(aggregated(method, values, option), self._name)

    # ---- namespaces ------------------------------------------------------------------------------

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
    def struct(self) -> StructMethods:
        """The methods of structs, such as ``col("user").struct.field("name")``."""
        from mrcore.dataflow.namespaces.structs import StructMethods

        return StructMethods(self)

    @property
    def str(self) -> StringMethods:
        """The methods of strings, such as ``col("name").str.to_lowercase()``."""
        from mrcore.dataflow.namespaces.strings import StringMethods

        return StringMethods(self)


class NameMethods:
    """``col("a").name``: methods that derive the name of a column."""

    __slots__ = ("_values",)

    def __init__(self, values: Expr) -> None:
        self._values = values

    def prefix(self, prefix: str) -> Expr:
        """Puts a text before the name."""
        return self._values.alias(f"{prefix}{self._values.output_name}")

    def suffix(self, suffix: str) -> Expr:
        """Appends a text to the name."""
        return self._values.alias(f"{self._values.output_name}{suffix}")

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            raise missing_name(self, ".name", name)


_TYPES = {
    "to_int": "int", "to_float": "float", "to_text": "string", "to_binary": "binary", "math.to_bool": "bool",
    "to_date": "date", "to_timestamp": "timestamp",
}  # fmt: skip
_QUANTILES = {"nearest": "quantile_nearest", "linear": "quantile_cont"}


@explains_calls()
def col(name: Any, *more_names: Any) -> Expr:
    """Returns the value of a column. In JSON, ``user.name`` names a value inside an object.

    Several names, ``"*"``, a regular expression such as ``"^price_.*$"``, or a type such as ``mr.Int64`` repeat the
    expression for each column.
    """
    if isinstance(name, str) and not _is_type(name) and not more_names and not is_pattern(name):
        return Expr(Col(name))
    names = _names("col", (name, *more_names))
    return Expr(Columns(", ".join(names), names), EACH)


@explains_calls()
def all_columns() -> Expr:
    """``mr.all()``: each column, as in ``select(mr.all().n_unique())``; in ``agg()``, each but the keys."""
    return Expr(Columns("*", ("*",), is_named=False), EACH)


def exclude(*columns: str | Iterable[str]) -> Expr:
    """Returns each column but these."""
    return col("*").exclude(*columns)


@explains_calls()
def row_count() -> Expr:
    """``mr.len()``: the number of rows, as an aggregate whose column is named ``len``."""
    return Expr(aggregated("len", Lit(1)), "len")


def n_unique(*columns: str) -> Expr:
    """Returns ``col(*columns).n_unique()``."""
    return col(*columns).n_unique()


def _row_count(count: Any, least: int, method: str) -> int:
    """Returns the rows of a shift or a frame. No table has as many as the largest int, so more make no difference."""
    return min(whole_number(count, least, f"the number of rows of {method}()"), INT_MAX)


def _frame_length(window_size: Any) -> str | int:
    """Returns the length of a frame of time: a duration as text, or the number of a size such as ``3i``."""
    from mrcore.windowing.times import parse_period

    if isinstance(window_size, str) and window_size.endswith("i") and window_size[:-1].isdecimal():
        size = int(window_size[:-1])
        if not 0 < size <= INT_MAX:
            raise UsageError(f"window_size={window_size!r}: it must be more than 0, and fit an int64")
        return size
    period = parse_period(window_size, "window_size")
    if max(period.months, period.microseconds) <= 0:
        raise UsageError(f"window_size={window_size!r}: it must be more than 0")
    return window_size if isinstance(window_size, str) else f"{period.microseconds}us"


def _window_keys(method: str, given: Sequence[Any], *, is_optional: bool = False) -> tuple[Expression, ...]:
    """Returns the expressions among arguments, which may be names and lists."""
    keys: list[Expression] = []
    for key in [item for each in given for item in (each if isinstance(each, list | tuple | set) else [each])]:
        if not isinstance(key, str | Expr):
            raise UsageError(f"{method}() needs column names or expressions, got {key!r}")
        expression = Col(key) if isinstance(key, str) else key.unresolved
        if not isinstance(expression, Columns):
            keys.append(expression)
        elif expression.unwanted or any(is_pattern(name) or name.startswith(EACH) for name in expression.wanted):
            raise UsageError(f"{method}() cannot select columns by a pattern or a type: name each of them")
        else:
            keys += map(Col, expression.wanted)
    if not keys and not is_optional:
        raise UsageError(f"{method}() needs at least one column name or expression")
    return tuple(keys)


def _has_timedelta(values: Iterable[Any]) -> bool:
    return any(issubclass(kind, datetime.timedelta) for kind in dict.fromkeys(map(type, values)))


def _is_type(given: Any) -> bool:
    """Whether an argument is a type of Python, of Polars or of mrcore."""
    kind = type(given)
    return isinstance(given, type) or kind.__name__ == "DataType" or kind.__module__.startswith("polars.datatypes")


def _names(method: str, given: Iterable[Any]) -> tuple[str, ...]:
    """Returns the names among arguments, which may be lists and plain columns."""
    found = [each for one in given for each in (one if isinstance(one, list | tuple | set) else [one])]
    found = [one._calls.name if isinstance(one, Expr) and type(one._calls) is Col else one for one in found]
    if method in ("col", "exclude"):
        if nameless := [one for one in found if _is_type(one) and str(one).lower().startswith(("decimal", "json"))]:
            raise UsageError(f"{method}() cannot select the type {nameless[0]}: name the columns, which schema lists")
        found = [f"{EACH}{_TYPES[cast_operation(one)]}" if _is_type(one) else one for one in found]
    if not found or not all(isinstance(one, str) for one in found):
        raise UsageError(f"{method}({', '.join(map(repr, given))}): a column name must be a str")
    return tuple(found)


@explains_calls(dtype="write lit(value).cast(type)")
def lit(value: bool | int | float | str | bytes | datetime.date | datetime.timedelta | Decimal | None) -> Expr:
    """Returns a literal: the same value for each row. Next to an expression, plain values need no ``lit``.

    A ``datetime`` with a time zone is converted to UTC.
    """
    if isinstance(value, datetime.timedelta):
        return Expr(Call("dt.from_microseconds", (_literal(value // datetime.timedelta(microseconds=1)),)))
    return Expr(_literal(value))


def _literal(value: Any) -> Lit:
    if isinstance(value, datetime.datetime) and value.tzinfo is not None:
        value = value.astimezone(datetime.UTC).replace(tzinfo=None)
    if type(value).__name__ in ("UUID", "DataType"):
        return Lit(str(value))
    if isinstance(value, bytes | datetime.date | Decimal) or type(value) is float:
        found = literal_of(value)
        if found is None:
            raise UsageError(f"{value!r} in an expression: {_DIGITS}")
        return found
    if type(value).__module__ == "numpy" and getattr(value, "ndim", 1) == 0:
        return _literal(value.item())
    if type(value) not in (bool, int, float, str, type(None)):
        refuse_uncalled(value)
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
    if len(values) == 1 and isinstance(values[0], list | tuple):
        return coalesce(*[col(one) if isinstance(one, str) else one for one in values[0]])
    made = expression_of(values[-1])
    for value in reversed(values[:-1]):
        if isinstance(value, str):
            warn(f"coalesce({value!r}, ...) is always that text: write mr.col({value!r}) for the column")
        made = expression_of(value).fill_null(made)
    if type(values[-1]) is str:
        made._texts += (values[-1],)
    return made


@explains_methods
class When:
    """The beginning of ``mr.when(condition).then(value).otherwise(other)``."""

    __slots__ = ("_cases", "_condition")

    def __init__(self, cases: _Cases, condition: Any) -> None:
        self._cases, self._condition = cases, expression_of(condition)

    def then(self, value: Any) -> Then:
        """Sets the value for rows where the condition is true."""
        return Then((self._cases, self._condition, value if type(value) is str else expression_of(value)))

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            raise missing_name(self, "when()", name)


@explains_methods
class Then(Expr):
    """A conditional expression up to its last ``then``. Without :meth:`otherwise`, it is null for all other rows."""

    __slots__ = ("_cases",)

    def __init__(self, cases: _Cases) -> None:
        self._cases = cases

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            if name not in (*Operand.__slots__, *Expr.__slots__):
                return super().__getattr__(name)
            made = self.otherwise(None)  # only on use, so that a long chain takes linear time
            self._calls, self._name, self._texts = made._calls, made._name, made._texts
            return getattr(self, name)

    def __reduce__(self) -> tuple[Any, ...]:
        return Then, (self._cases,)

    def when(self, condition: Any = True, *more: Any, **constraints: Any) -> When:
        """Adds a condition, for rows where no earlier one is true."""
        return When(self._cases, all_of("when", (condition, *more), constraints))

    def otherwise(self, value: Any) -> Expr:
        """Sets the value for all other rows, and returns the expression."""
        made, cases, values = expression_of(value), self._cases, [value]
        while cases:
            cases, condition, then = cases
            made = call("choose", condition, then, made).alias(expression_of(then)._name)
            values.append(then)
        made._texts += tuple([one for one in values if type(one) is str])
        return made


def when(condition: Any = True, *more: Any, **constraints: Any) -> When:
    """Starts a conditional expression: ``mr.when(mr.col("n") > 9).then("many").otherwise("few")``.

    With several conditions, or with ``column=value``, all must hold.
    """
    return When(None, all_of("when", (condition, *more), constraints))


def all_of(method: str, conditions: Iterable[Any], constraints: Mapping[str, Any]) -> Expr:
    """Returns the conjunction of conditions, and of ``column == value`` for each constraint."""
    found = [each for one in conditions for each in (one if isinstance(one, list | tuple) else [one])]
    for text in [one for one in found if isinstance(one, str)]:
        remedy = ": a value goes to then()" * (method == "when")
        raise UsageError(f"{method}() needs an expression, such as mr.col('n') > 1, got {text!r}{remedy}")
    found += [Expr(Col(name)) == value for name, value in constraints.items()]
    return functools.reduce(operator.and_, map(expression_of, [one for one in found if one is not True] or [True]))


def expression_of(value: Any) -> Expr:
    """Returns a value or an object such as ``mr.sum("v")`` as an expression, unless it is one."""
    if isinstance(value, Expr):
        return value
    if not is_aggregate(value):
        return lit(value) if isinstance(value, datetime.timedelta) else Expr(_literal(value))
    given = [one for one in (getattr(value, name, None) for name in ("column", "other")) if one is not None]
    columns = [Expr(Col(one)) if isinstance(one, str) else expression_of(one) for one in given]
    made = Aggregated(repr(value), "of", tuple([one.unresolved for one in columns]), value)
    return Expr(made, columns[0]._name if columns else "count")


def is_aggregate(value: Any) -> bool:
    """Whether a value is an object such as ``mr.sum("v")``."""
    return hasattr(type(value), "fold") and not isinstance(value, datetime.datetime | datetime.time)
