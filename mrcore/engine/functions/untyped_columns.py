"""Lets native code aggregate values whose types nobody has declared, and which may differ from row to row.

Each aggregate gets hidden columns of fixed types, and a value goes into those that fit it. Native code aggregates each
hidden column, and the result of a group is chosen from theirs. It is what
:class:`mrcore.engine.functions.row_functions.RowOfGroup` makes of the same rows. Values that fit no column, such as
decimals in a sum, are pickled and collected.

The columns and their encodings are in the snapshots of streams, so they are a stored format.
"""

from __future__ import annotations

import base64
import datetime
import math
import operator
from decimal import Decimal
from fractions import Fraction
from typing import Any

from mrcore.engine.aggregates.value_aggregates import plain
from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expressions import INT_MAX
from mrcore.engine.expr.wide_values import key_of
from mrcore.engine.functions.row_functions import RowOfGroup, value_of_column
from mrcore.engine.operators.row_spec import RowAggregate
from mrcore.engine.python.user_code import shown_value
from mrcore.engine.value_pickles import dumps_by_name, loads
from mrcore.formats.row_form import Column
from mrcore.kernels.values.columns import encode_key
from mrcore.kernels.values.value import counted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    Row = dict[str, Any]

KEY = f"{HIDDEN}key"
_FIRST = f"{KEY} first"
_SIZE_BYTES = 4
_STRING = encode_key([""])


class UntypedGroups:
    """The hidden columns of a grouping.

    Args:
        wide: columns of numbers that may have more than 64 bits.

    Attributes:
        columns: in the order of :meth:`encode`.
        by, aggregates: of these columns.
    """

    def __init__(self, by: tuple[str, ...], aggregates: tuple[RowAggregate, ...], wide: tuple[str, ...]) -> None:
        self._by = by
        self._single = by[0] if len(by) == 1 else KEY
        self._parts = [_ENCODINGS[one.definition.untyped](one, str(at), wide) for at, one in enumerate(aggregates)]
        self.by = (KEY,) if by else ()
        # Keys such as 1 and True have the same bytes. A group shows the key of its first row.
        keys = [Column(KEY, "binary"), Column(f"{KEY} values", "binary")] if by else []
        self.columns = (*keys, *[column for part in self._parts for column in part.columns])
        first = [RowAggregate(_FIRST, "first", f"{KEY} values")] if by else []
        self.aggregates = (*first, *[one for part in self._parts for one in part.aggregates])
        self._encoders = [part.encode for part in self._parts if part.columns]

    def encode(self, row: Row, number: int, cells: tuple[Any, ...]) -> tuple[Any, ...]:
        """Returns the values of the hidden columns, behind some others. ``number`` rises in the order of the input."""
        if type(text := row.get(self._single)) is str:  # the commonest key needs no pickle: its bytes have it
            cells += _STRING + text.encode(), None
        elif self._by:
            key = [value_of_column(row, name) for name in self._by]
            cells += key_of(key), dumps_by_name(key)
        for encode in self._encoders:
            cells += encode(row, number)
        return cells

    def decode(self, group: Row) -> Row:
        """Returns the key and the results of a group, from the native results."""
        made = {}
        if pickled := group.get(_FIRST):
            made = dict(zip(self._by, map(plain, loads(pickled)), strict=True))
        elif self._by:
            made = {self._single: group[KEY][len(_STRING) :].decode()}
        for part in self._parts:
            made[part.wanted.name] = part.result(*[group[one.name] for one in part.aggregates])
        return made


class _Part:
    """The hidden columns of one aggregate. This base class does ``count``.

    Attributes:
        TYPES: of the columns.
        FUNCTIONS: the native aggregates, each with the index of its column; an empty name is the wanted function.
    """

    TYPES: tuple[str, ...] = ("bool",)
    FUNCTIONS: tuple[tuple[str, int], ...] = (("", 0),)

    def __init__(self, wanted: RowAggregate, name: str, wide: tuple[str, ...]) -> None:
        self.wanted = wanted
        self._is_wide = wanted.column in wide
        self._python = RowOfGroup((), (wanted,), wide=wide)
        types = self.TYPES if wanted.column else ()
        self.columns = [Column(f"{HIDDEN}value {name}.{at}", kind) for at, kind in enumerate(types)]
        self._nulls = (None,) * len(types)
        self._inputs = wanted.columns
        self._descends = wanted.definition.untyped == "descending"
        argument = self.columns[1].name if wanted.definition.takes_two_columns else wanted.argument
        self.aggregates = [
            RowAggregate(
                f"{HIDDEN}result {name}.{at}",
                function or wanted.function,
                self.columns[column].name if types else "",
                "" if function else argument,
            )
            for at, (function, column) in enumerate(self.FUNCTIONS)
        ]

    def encode(self, row: Row, number: int) -> tuple[Any, ...]:
        name = self.wanted.column
        value = row[name] if name in row else value_of_column(row, name)
        return self._nulls if value is None else self._cells(value, number)

    def _cells(self, value: Any, number: int) -> tuple[Any, ...]:
        return (True,)

    def result(self, *results: Any) -> Any:
        return results[0]

    def _in_python(self, values: Iterable[Any]) -> Any:
        rows = ({self.wanted.column: value} for value in values)
        return self._python.result(self._python.fold(rows))[self.wanted.name]

    def _float(self, value: Any) -> float:
        if not hasattr(value, "as_integer_ratio") and not hasattr(value, "__index__"):
            raise TypeError(f"{self.wanted} needs numbers, got {type(value).__name__}: {shown_value(value)}")
        return float(value)


class _Pickled(_Part):
    """``first``, ``last`` and ``collect``, which never look at a value."""

    TYPES = ("binary",)

    def _cells(self, value: Any, number: int) -> tuple[Any, ...]:
        return (dumps_by_name(value),)

    def result(self, *results: Any) -> Any:
        (found,) = results
        return _loaded(found) if type(found) is list else found and loads(found)


class _Floats(_Part):
    """``corr`` and approximate quantiles."""

    TYPES = ("float", "float")

    def encode(self, row: Row, number: int) -> tuple[Any, ...]:
        values = [value_of_column(row, name) for name in self._inputs]
        return (*[None if one is None else self._float(one) for one in values], None)[:2]


class _Numbers(_Part):
    """Sums, moments and interpolated quantiles: of the ints, of all numbers as floats, and of other numbers."""

    TYPES = ("int", "float", "binary")
    FUNCTIONS = (("", 0), ("count", 0), ("", 1), ("count", 1), ("collect", 2))

    def _cells(self, value: Any, number: int) -> tuple[Any, ...]:
        if type(value) is int and -INT_MAX <= value <= INT_MAX and not self._is_wide:
            return value, float(value), None
        if isinstance(value, float):
            return None, float(value), None
        real = self._float(value)
        if hasattr(value, "__index__") and abs(whole := operator.index(value)) <= INT_MAX and not self._is_wide:
            return whole, real, None
        return None, real, dumps_by_name(value)

    def result(self, *results: Any) -> Any:
        of_ints, ints, of_all, count, others = results
        if ints == count:
            return of_ints
        if len(others) == count:
            return self._in_python(_loaded(others))
        if self.wanted.function == "sum" and ints + len(others) == count:
            return self._in_python([*_loaded(others), of_ints])
        return of_all


class _Ordered(_Part):
    """``min``, ``max``, ``top`` and exact quantiles: of bytes that sort as the values do, followed by their pickles."""

    TYPES = ("binary", "binary")
    FUNCTIONS = (("", 0), ("collect", 1))

    def _cells(self, value: Any, number: int) -> tuple[Any, ...]:
        key = _sort_key(value)
        pickled = dumps_by_name(value)
        if key is None:
            return None, pickled
        place = encode_key([-number if self._descends else number])  # 1 or 1.0: the first one
        return key + place + pickled + len(pickled).to_bytes(_SIZE_BYTES), None

    def result(self, *results: Any) -> Any:
        found, others = results
        encoded = map(base64.b64decode, found) if type(found) is list else [found] if found else []
        values = [plain(loads(one[-_SIZE_BYTES - int.from_bytes(one[-_SIZE_BYTES:]) :])) for one in encoded]
        if others:
            return self._in_python([*values, *_loaded(others)])
        return values if type(found) is list else next(iter(values), None)


class _Distinct(_Part):
    """The exact number of different values."""

    TYPES = ("binary", "binary")
    FUNCTIONS = (("", 0), ("collect", 1))

    def _cells(self, value: Any, number: int) -> tuple[Any, ...]:
        key = _sort_key(value)
        if key is None:
            dict.fromkeys([value])  # a list fails at its row, and not when the window closes
        return key, None if key else dumps_by_name(value)

    def result(self, *results: Any) -> Any:
        count, others = results
        return count + self._in_python(_loaded(others)) if others else count


class _Sketches(_Part):
    """The approximate number: native code hashes a value with its type, so each type has a sketch."""

    TYPES = ("string", "int", "float", "binary")
    FUNCTIONS = (("", 0), ("", 1), ("", 2), ("", 3))

    def _cells(self, value: Any, number: int) -> tuple[Any, ...]:
        kind = type(value)
        if kind is str or kind is float:
            return (value, None, None, None) if kind is str else (None, None, value, None)
        if kind in (int, bool) and abs(value) <= INT_MAX:
            return None, int(value), None, None
        if found := counted(value):
            return None, found[1], None, None
        return None, None, None, value if kind is bytes else _sort_key(value) or repr(value).encode()

    def result(self, *results: Any) -> Any:
        return sum(results)


_ENCODINGS: dict[str, type[_Part]] = {
    "presence": _Part,
    "pickled": _Pickled,
    "floats": _Floats,
    "numbers": _Numbers,
    "ascending": _Ordered,
    "descending": _Ordered,
    "distinct": _Distinct,
    "sketches": _Sketches,
}


def _loaded(collected: list[str]) -> list[Any]:
    """Returns the values of collected pickles, which a list of native code has in base64."""
    return [loads(base64.b64decode(one)) for one in collected]  # the state is ours


def _sort_key(value: Any) -> bytes | None:
    """Returns bytes that sort as the value does, and are equal for equal values; None: its type has no such bytes."""
    if isinstance(value, str | bytes):
        return encode_key([str.__str__(value) if isinstance(value, str) else bytes(value), None])
    if isinstance(value, float) or (type(value) is int and abs(value) < 1 << 53):
        return encode_key([float(value), 0, 0.0])
    if hasattr(value, "__index__") or isinstance(value, Decimal | Fraction):
        exact = operator.index(value) if hasattr(value, "__index__") else value
        nearest = float(exact)
        rest = Fraction(exact) - Fraction(nearest) if math.isfinite(nearest) else 0
        return key_of([nearest, int(rest), float(rest - int(rest))])
    if type(value) is datetime.datetime and value.tzinfo is not None:
        value = value.astimezone(datetime.UTC).replace(tzinfo=None)
    found = counted(value)
    return None if found is None else encode_key([None, *found])
