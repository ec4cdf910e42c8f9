"""Python functions that do what native code does for rows; see :mod:`mrcore.engine.functions`."""

from __future__ import annotations

import datetime
import functools
import itertools
import pickle
from decimal import Decimal
from typing import Any

from mrcore.engine.aggregates import Several
from mrcore.engine.aggregates.value_aggregates import plain
from mrcore.engine.expr.expressions import INT_MAX, Expression, function_of
from mrcore.engine.expr.wide_values import key_of
from mrcore.engine.python.literals import literal
from mrcore.engine.value_pickles import dumps, loads
from mrcore.errors import UsageError
from mrcore.formats.arrow.arrow_types import TEXT, is_text_in_output
from mrcore.formats.csv.csv_header import encode_below_header
from mrcore.formats.json.json_text import exact_text, json_encoder, text_in_json
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import PLAIN_TYPES, WIDE_TYPES
from mrcore.kernels.python.codec import decode_values, encode_values
from mrcore.kernels.python.groups import Values
from mrcore.kernels.python.output import escape
from mrcore.kernels.values.value import counted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.engine.operators.row_spec import RowAggregate
    from mrcore.formats.row_form import Column

ROWS_A_STATE = 8192
SHOWN_MAX = 60  # bytes of a value in a message


class KeyOfRow:
    """Returns the key of a row, as native code makes it of these columns (``csrc/values/mr_ordered.h``).

    With ``apart``, each column ends by itself, also the last one, as where series follow
    (``csrc/aggregates/mr_series.h``). Both tiers must have the same key, because it decides in which part a group is.
    """

    def __init__(self, by: tuple[str, ...], apart: bool = False) -> None:
        self.by = by
        self.apart = apart

    def __call__(self, row: dict[str, Any]) -> bytes:
        values = [value_of_column(row, name) for name in self.by]
        return key_of([*values, None])[:-1] if self.apart else key_of(values)


def value_of_column(row: dict[str, Any], name: str) -> Any:
    """Returns the value of a column, which may be a path into objects, such as ``user.name``."""
    if name in row or "." not in name:
        return row[name]
    found: Any = row
    for key in name.split("."):
        if type(found) is tuple and len(found) == 2:  # an entry of a map
            found = {"key": found[0], "value": found[1]}
        found = found.get(key) if isinstance(found, dict) else None
    if isinstance(found, datetime.datetime):  # in a struct of Parquet; a column has it in UTC, without nanoseconds
        found = found if found.tzinfo is None else found.astimezone(datetime.UTC)
        return datetime.datetime.combine(found.date(), found.time())
    return found


class ColumnOf:
    """Yields the value of a column, unless it is null."""

    def __init__(self, name: str) -> None:
        self.name = name

    def __call__(self, row: dict[str, Any]) -> tuple[Any, ...]:
        value = value_of_column(row, self.name)
        return () if value is None else (value,)


class PairOf:
    """Yields the pair of a column's value and its number."""

    def __init__(self, name: str, number: str) -> None:
        self.name = name
        self.number = number

    def __call__(self, row: dict[str, Any]) -> tuple[tuple[Any, Any]]:
        return ((row[self.name], row[self.number]),)


class Condition:
    """Tests a row."""

    def __init__(self, expression: Expression) -> None:
        self.expression = expression
        self._compute = function_of(expression, value_of_column)

    def __call__(self, row: dict[str, Any]) -> bool:
        return self._compute(row) is True

    def __reduce__(self) -> tuple[Any, ...]:
        return Condition, (self.expression,)


class Computed:
    """Returns a row of computed columns; with ``keeps``, behind those that it has."""

    def __init__(self, columns: tuple[tuple[str, Expression], ...], keeps: bool) -> None:
        self.columns = columns
        self.keeps = keeps
        self._computes = [(name, function_of(one, value_of_column)) for name, one in columns]

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        made = {name: compute(row) for name, compute in self._computes}
        return {**row, **made} if self.keeps else made

    def __reduce__(self) -> tuple[Any, ...]:
        return Computed, (self.columns, self.keeps)


class Packed:
    """Returns a row as the tuple of its values, which takes less time to write than a dict, and back.

    A row with other columns than ``names`` stays as it is.
    """

    def __init__(self, names: tuple[str, ...]) -> None:
        self.names = names

    def pack(self, row: dict[str, Any]) -> Any:
        """Returns the row's values."""
        return tuple(row.values()) if tuple(row) == self.names else row

    def unpack(self, packed: Any) -> dict[str, Any]:
        """Returns the row."""
        return dict(zip(self.names, packed, strict=True)) if type(packed) is tuple else packed


class PickleRow:
    """Returns a row whose only column has the pickle of the row, so that a column file can hold any row."""

    def __init__(self, column: str) -> None:
        self.column = column

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        return {self.column: pickle.dumps(row, 5)}


class UnpickleRow:
    """Undoes :class:`PickleRow`. If the row has got a column ``index`` meanwhile, that comes first."""

    def __init__(self, column: str, index: str) -> None:
        self.column = column
        self.index = index

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        own = pickle.loads(row[self.column])
        if not self.index:
            return own  # type: ignore[no-any-return]
        if self.index in own:  # a key of JSON that schema inference did not see
            raise UsageError(f"with_row_index(): row {row[self.index]} has the key {self.index!r}: pass another name")
        return {self.index: row[self.index], **own}


class CsvLine:
    """Returns a row as a line of CSV, as native code writes it (``csrc/values/mr_lines.h``)."""

    def __init__(self, names: tuple[str, ...], delimiter: bytes = b",") -> None:
        self.names = names
        self.delimiter = delimiter

    def __call__(self, row: dict[str, Any]) -> bytes:
        if len(row) > len(self.names):
            other = next(key for key in row if key not in self.names)
            remedy = f"state its type when the files are read, as in --type {other}=string"
            raise ValueError(f"a row has a key that is not a column: {other!r}: {remedy}")
        return encode_below_header([row[name] for name in self.names], self.names, self.delimiter)


class TableLine(CsvLine):
    """Returns a row as a line for a writer of Parquet or Arrow; see :mod:`mrcore.formats.arrow.stored_arrays`."""

    def __init__(self, columns: tuple[Column, ...]) -> None:
        super().__init__(tuple([column.name for column in columns]))
        self.texts = [column.name for column in columns if column.arrow == TEXT]
        self.pickled = [one.name for one in columns if one.type not in PLAIN_TYPES and not is_text_in_output(one)]

    def __call__(self, row: dict[str, Any]) -> bytes:
        cells = {name: pickle.dumps(row[name]) for name in self.pickled if row[name] is not None}
        cells |= {name: exact_text(row[name]).encode() for name in self.texts if row[name] is not None}
        return super().__call__(row | cells if cells else row)


def line_of(form: str, columns: tuple[Column, ...]) -> Callable[[Any], bytes]:
    """Returns the function that makes a line of an element; ``columns`` are those of rows, if they are known.

    ``elements`` and ``pairs`` are forms of :data:`mrcore.streaming.program.OF_OBJECTS`.
    """
    if form in ("elements", "pairs"):
        return _line_of_pair if form == "pairs" else _line_of_object
    if form in COLUMNAR and any(column.type not in PLAIN_TYPES for column in columns):
        return TableLine(columns)
    if form != "jsonl":
        return CsvLine(tuple([column.name for column in columns]), b"\t" if form == "tabs" else b",")
    return json_row if columns else json_line


def wide_names(columns: Iterable[Column]) -> tuple[str, ...]:
    """Returns the names of the columns of wide types, for :class:`RowOfGroup`."""
    return tuple([column.name for column in columns if column.type in WIDE_TYPES])


def _line_of_pair(pair: tuple[Any, Any]) -> bytes:
    return b"\t".join([escape(one) if type(one) is bytes else literal(one, True) for one in pair]) + b"\n"


def _line_of_object(element: Any) -> bytes:
    return _line_of_pair((element, 0))


def json_line(element: Any) -> bytes:
    """Returns an element as a line of JSON. NaN and infinities are null, and bytes are text, as lines of files are."""
    if type(element) is tuple and element and type(element[-1]) is Values:  # of a group, which can be read once
        element = (*element[:-1], [*element[-1]])
    return _json_text(element).encode() + b"\n"


def json_row(row: dict[str, Any]) -> bytes:
    """Returns a row of known columns as a line of JSON, as native code writes it: bytes are in base64."""
    return _row_text(row).encode() + b"\n"


def _decoded(value: bytes) -> str:
    try:
        return value.decode()
    except UnicodeDecodeError:
        remedy = "name the columns, as named(data=bytes), and they will be base64"
        raise TypeError(f"JSON cannot hold bytes that are not UTF-8: {value[:SHOWN_MAX]!r}: {remedy}") from None


def _text_of(of_bytes: Callable[[bytes], str], value: Any) -> str:
    if isinstance(value, bytes):
        return of_bytes(value)
    if type(value).__name__ == "UUID":
        return str(value)
    raise TypeError(f"JSON cannot hold {type(value).__name__}: {value!r}: convert it to a str or a number")


_json_text, _row_text = [json_encoder(functools.partial(_text_of, one)) for one in (_decoded, text_in_json)]


def _merged(aggregate: Any, stored: list[Any]) -> list[Any]:
    """Returns what an aggregate stores in the place of several stored values."""
    return decode_values(aggregate.encode(aggregate.decode(encode_values(stored, dumps))), loads) if stored else stored


class RowOfGroup(Several):
    """Makes a row of a group: the columns of its key, and the aggregates. Nulls count as rows and nothing else.

    Args:
        wide: the columns whose sums may have more than 64 bits.
    """

    def __init__(
        self,
        by: tuple[str, ...],
        aggregates: tuple[RowAggregate, ...],
        shown: tuple[str, ...] = (),
        wide: tuple[str, ...] = (),
    ) -> None:
        self.by = by
        self.aggregates = aggregates
        self.shown = shown
        self.wide = wide
        self._makers = [one.definition.in_python(one.argument) for one in aggregates]
        self._keeps_values = any(one.needs_series for one in aggregates if "approx" not in one.definition.options)
        self._takes_pairs = [len(one.columns) == 2 for one in aggregates]

    def __reduce__(self) -> tuple[type[RowOfGroup], tuple[Any, ...]]:
        return RowOfGroup, (self.by, self.aggregates, self.shown, *([self.wide] if self.wide else []))

    def fold(self, rows: Iterable[dict[str, Any]]) -> Iterator[tuple[Any, ...]]:
        """Yields states, each with the values of the key and what each aggregate stores.

        There is one state, unless an aggregate stores many values. Then there are several of limited size.
        """
        left = iter(rows)
        most = ROWS_A_STATE if self._keeps_values else None
        while held := list(itertools.islice(left, most)):
            yield self._state_of(held)

    def _state_of(self, held: list[dict[str, Any]]) -> tuple[Any, ...]:
        states = []
        for one, maker, takes_pairs in zip(self.aggregates, self._makers, self._takes_pairs, strict=True):
            values: list[Any] = [value_of_column(row, one.column) for row in held] if one.column else [1] * len(held)
            if takes_pairs:
                others = [value_of_column(row, one.argument) for row in held]
                values = [None if None in pair else pair for pair in zip(values, others, strict=True)]
            values = [value for value in values if value is not None]
            states.append(tuple(maker.fold(values)) if values else ())
        return (tuple([value_of_column(held[0], name) for name in self.by]), *states)

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Returns one state in the place of several, unless an aggregate stores many values."""
        held = [*state, *later]
        if len(held) < 2 or self._keeps_values:
            return held
        stored = [[value for one in held for value in one[index]] for index in range(1, len(self._makers) + 1)]
        merged = [tuple(_merged(maker, values)) for maker, values in zip(self._makers, stored, strict=True)]
        return [(held[0][0], *merged)]

    def result(self, states: Iterable[tuple[Any, ...]]) -> dict[str, Any]:
        """Returns the row of all states."""
        held = list(states)
        key = dict(zip(self.by, map(plain, held[0][0]), strict=True))
        made = {name: key[name] for name in self.shown or self.by}
        for index, (one, maker) in enumerate(zip(self.aggregates, self._makers, strict=True), 1):
            stored = [value for state in held for value in state[index]]
            found = maker.result(stored) if stored else one.definition.empty_result()
            made[one.name] = found
            is_large = (type(found) is int and abs(found) > INT_MAX) or (type(found) is Decimal and not counted(found))
            if is_large and one.column not in self.wide:
                raise OverflowError(f"a sum overflowed int64: {one.name}: read its column as floats")
        return made

    def __repr__(self) -> str:
        return ", ".join(map(str, self.aggregates))
