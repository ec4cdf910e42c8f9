"""Lets the kernels aggregate values of undeclared types, which may differ from row to row.

Each aggregate gets several hidden columns of fixed types, and each value is stored in the columns that can hold it. The
kernels aggregate every hidden column, and the result of a group is derived from those results. It equals the result of
:class:`mrcore.engine.functions.row_functions.RowOfGroup` for the same rows. Values that fit no column, such as decimals
in a sum, are pickled and collected.

The columns and their encodings appear in stream checkpoints, so they are a stored format.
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
_SIZE_BYTES = 4  # the width of the pickle's length, which ends each entry
_STRING = encode_key([""])


class UntypedGroups:
    """Translates a grouping of untyped rows to a native grouping of hidden, typed columns.

    Args:
        wide: the columns whose numbers may exceed 64 bits.

    Attributes:
        columns: the hidden columns, in the order in which :meth:`encode` returns their values.
        by, aggregates: the key and the aggregates of the native grouping.
    """

    def __init__(self, by: tuple[str, ...], aggregates: tuple[RowAggregate, ...], wide: tuple[str, ...]) -> None:
        self._by = by
        self._single = by[0] if len(by) == 1 else KEY
        self._parts = [
            _ENCODINGS[aggregate.definition.untyped](aggregate, str(index), wide)
            for index, aggregate in enumerate(aggregates)
        ]
        self.by = (KEY,) if by else ()
        # Keys such as 1 and True have the same bytes. A group shows the key of its first row.
        keys = [Column(KEY, "binary"), Column(f"{KEY} values", "binary")] if by else []
        self.columns = (*keys, *[column for part in self._parts for column in part.columns])
        first = [RowAggregate(_FIRST, "first", f"{KEY} values")] if by else []
        self.aggregates = (*first, *[aggregate for part in self._parts for aggregate in part.aggregates])
        self._encoders = [part.encode for part in self._parts if part.columns]

    def encode(self, row: Row, number: int, cells: tuple[Any, ...]) -> tuple[Any, ...]:
        """Returns the tuple ``cells`` extended by a row's key and values, encoded for the grouping kernel.

        ``number`` is the row's sequence number, which increases in input order.
        """
        # A single string, the most common key, can be decoded from its bytes and needs no pickle.
        if type(text := row.get(self._single)) is str:
            cells += _STRING + text.encode(), None
        elif self._by:
            key = [value_of_column(row, name) for name in self._by]
            cells += key_of(key), dumps_by_name(key)
        for encode in self._encoders:
            cells += encode(row, number)
        return cells

    def decode(self, group: Row) -> Row:
        """Returns the key and the results of a group, from the native results."""
        row = {}
        if pickled := group.get(_FIRST):
            row = dict(zip(self._by, map(plain, loads(pickled)), strict=True))
        elif self._by:
            row = {self._single: group[KEY][len(_STRING) :].decode()}
        for part in self._parts:
            row[part.wanted.name] = part.result(*[group[aggregate.name] for aggregate in part.aggregates])
        return row


class _Part:
    """Encodes the input of one aggregate as hidden columns, and decodes its result. This base class handles ``count``.

    Attributes:
        TYPES: the types of the hidden columns.
        FUNCTIONS: the native aggregates, each with the index of its column. An empty name means the user's aggregate.
    """

    TYPES: tuple[str, ...] = ("bool",)
    FUNCTIONS: tuple[tuple[str, int], ...] = (("", 0),)

    def __init__(self, wanted: RowAggregate, name: str, wide: tuple[str, ...]) -> None:
        self.wanted = wanted
        self._is_wide = wanted.column in wide
        self._python = RowOfGroup((), (wanted,), wide=wide)
        types = self.TYPES if wanted.column else ()
        self.columns = [Column(f"{HIDDEN}value {name}.{index}", kind) for index, kind in enumerate(types)]
        self._nulls = (None,) * len(types)
        self._inputs = wanted.columns
        self._descends = wanted.definition.untyped == "descending"
        argument = self.columns[1].name if wanted.definition.takes_two_columns else wanted.argument
        self.aggregates = [
            RowAggregate(
                f"{HIDDEN}result {name}.{index}",
                function or wanted.function,
                self.columns[column].name if types else "",
                "" if function else argument,
            )
            for index, (function, column) in enumerate(self.FUNCTIONS)
        ]

    def encode(self, row: Row, number: int) -> tuple[Any, ...]:
        """Returns a row's values for the hidden columns. ``number`` increases in input order."""
        name = self.wanted.column
        value = row[name] if name in row else value_of_column(row, name)
        return self._nulls if value is None else self._encode_value(value, number)

    def _encode_value(self, value: Any, number: int) -> tuple[Any, ...]:
        """Returns the hidden column values for one non-null input value."""
        return (True,)

    def result(self, *results: Any) -> Any:
        """Returns the aggregate's result, given the native result of each entry of ``FUNCTIONS``."""
        return results[0]

    def _in_python(self, values: Iterable[Any]) -> Any:
        """Aggregates the values with the Python implementation."""
        rows = ({self.wanted.column: value} for value in values)
        return self._python.result(self._python.fold(rows))[self.wanted.name]

    def _float(self, value: Any) -> float:
        if not hasattr(value, "as_integer_ratio") and not hasattr(value, "__index__"):
            raise TypeError(f"{self.wanted} needs numbers, got {type(value).__name__}: {shown_value(value)}")
        return float(value)


class _Pickled(_Part):
    """The encoding for ``first``, ``last`` and ``collect``, which never inspect a value: its pickle."""

    TYPES = ("binary",)

    def _encode_value(self, value: Any, number: int) -> tuple[Any, ...]:
        return (dumps_by_name(value),)

    def result(self, *results: Any) -> Any:
        (pickled,) = results
        return _unpickle_collected(pickled) if type(pickled) is list else pickled and loads(pickled)


class _Floats(_Part):
    """The encoding for ``corr`` and approximate quantiles: each input as a float."""

    TYPES = ("float", "float")

    def encode(self, row: Row, number: int) -> tuple[Any, ...]:
        values = [value_of_column(row, name) for name in self._inputs]
        return (*[None if value is None else self._float(value) for value in values], None)[:2]


class _Numbers(_Part):
    """The encoding for sums, moments and interpolated quantiles.

    The columns hold the ints, all numbers as floats, and pickles of the numbers that are neither int64 nor float.
    """

    TYPES = ("int", "float", "binary")
    FUNCTIONS = (("", 0), ("count", 0), ("", 1), ("count", 1), ("collect", 2))

    def _encode_value(self, value: Any, number: int) -> tuple[Any, ...]:
        if type(value) is int and -INT_MAX <= value <= INT_MAX and not self._is_wide:
            return value, float(value), None
        if isinstance(value, float):
            return None, float(value), None
        as_float = self._float(value)
        if hasattr(value, "__index__") and abs(as_int := operator.index(value)) <= INT_MAX and not self._is_wide:
            return as_int, as_float, None
        return None, as_float, dumps_by_name(value)

    def result(self, *results: Any) -> Any:
        """Returns the exact result if the mix of input types allows one, and otherwise the result over floats."""
        int_result, int_count, float_result, count, pickles = results
        if int_count == count:
            return int_result
        if len(pickles) == count:
            return self._in_python(_unpickle_collected(pickles))
        if self.wanted.function == "sum" and int_count + len(pickles) == count:
            return self._in_python([*_unpickle_collected(pickles), int_result])
        return float_result


class _Ordered(_Part):
    """The encoding for ``min``, ``max``, ``top`` and exact quantiles: a normalized key, followed by the pickle.

    Values without a normalized key are collected in the second column, and compared in Python.
    """

    TYPES = ("binary", "binary")
    FUNCTIONS = (("", 0), ("collect", 1))

    def _encode_value(self, value: Any, number: int) -> tuple[Any, ...]:
        key = _sort_key(value)
        pickled = dumps_by_name(value)
        if key is None:
            return None, pickled
        # Among equals such as 1 and 1.0, the first wins.
        tie_breaker = encode_key([-number if self._descends else number])
        return key + tie_breaker + pickled + len(pickled).to_bytes(_SIZE_BYTES), None

    def result(self, *results: Any) -> Any:
        native_result, pickles = results
        encoded: Iterable[bytes]
        if type(native_result) is list:
            encoded = map(base64.b64decode, native_result)
        elif native_result:
            encoded = [native_result]
        else:
            encoded = []
        # Each entry ends with its pickle and the pickle's length.
        values = [plain(loads(entry[-_SIZE_BYTES - int.from_bytes(entry[-_SIZE_BYTES:]) :])) for entry in encoded]
        if pickles:
            return self._in_python([*values, *_unpickle_collected(pickles)])
        return values if type(native_result) is list else next(iter(values), None)


class _Distinct(_Part):
    """The encoding for exact distinct counts: a normalized key, or else a pickle to be counted in Python."""

    TYPES = ("binary", "binary")
    FUNCTIONS = (("", 0), ("collect", 1))

    def _encode_value(self, value: Any, number: int) -> tuple[Any, ...]:
        key = _sort_key(value)
        if key is None:
            dict.fromkeys([value])  # fail on an unhashable value now, rather than when the window closes
        return key, None if key else dumps_by_name(value)

    def result(self, *results: Any) -> Any:
        count, pickles = results
        return count + self._in_python(_unpickle_collected(pickles)) if pickles else count


class _Sketches(_Part):
    """The encoding for approximate distinct counts: one sketch per type, since native hashing depends on the type."""

    TYPES = ("string", "int", "float", "binary")
    FUNCTIONS = (("", 0), ("", 1), ("", 2), ("", 3))

    def _encode_value(self, value: Any, number: int) -> tuple[Any, ...]:
        kind = type(value)
        if kind is str or kind is float:
            return (value, None, None, None) if kind is str else (None, None, value, None)
        if kind in (int, bool) and abs(value) <= INT_MAX:
            return None, int(value), None, None
        if type_and_units := counted(value):
            return None, type_and_units[1], None, None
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


def _unpickle_collected(collected: list[str]) -> list[Any]:
    """Unpickles a list collected by the kernels, whose binary elements are base64-encoded."""
    return [loads(base64.b64decode(text)) for text in collected]  # safe to unpickle: mrcore wrote this state


def _sort_key(value: Any) -> bytes | None:
    """Returns a normalized key that compares as the value does, or None if its type has no such encoding."""
    if isinstance(value, str | bytes):
        return encode_key([str.__str__(value) if isinstance(value, str) else bytes(value), None])
    # A number is its nearest float plus the integer and fractional rounding error, so that all numeric types compare.
    if isinstance(value, float) or (type(value) is int and abs(value) < 1 << 53):
        return encode_key([float(value), 0, 0.0])
    if hasattr(value, "__index__") or isinstance(value, Decimal | Fraction):
        exact = operator.index(value) if hasattr(value, "__index__") else value
        nearest = float(exact)
        rounding_error = Fraction(exact) - Fraction(nearest) if math.isfinite(nearest) else 0
        return key_of([nearest, int(rounding_error), float(rounding_error - int(rounding_error))])
    if type(value) is datetime.datetime and value.tzinfo is not None:
        value = value.astimezone(datetime.UTC).replace(tzinfo=None)
    type_and_units = counted(value)
    return None if type_and_units is None else encode_key([None, *type_and_units])
