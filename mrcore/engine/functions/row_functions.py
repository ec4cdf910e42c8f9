"""Python equivalents of the row kernels; see :mod:`mrcore.engine.functions`."""

from __future__ import annotations

import datetime
import functools
import itertools
import pickle
from decimal import Decimal
from typing import Any

from mrcore.base.shell import quote_option
from mrcore.engine.aggregates import Several
from mrcore.engine.aggregates.value_aggregates import plain
from mrcore.engine.expr.expressions import INT_MAX, Expression, function_of
from mrcore.engine.expr.wide_values import key_of
from mrcore.engine.python.literals import literal
from mrcore.engine.value_pickles import dumps, loads
from mrcore.errors import ErrorCode, UsageError, with_code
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

# Maximum rows per aggregate state when an aggregate stores its values, which bounds the size of a state.
ROWS_PER_STATE = 8192
SHOWN_MAX = 60  # bytes of a value in a message


class KeyOfRow:
    """Returns the normalized key of a row's ``by`` columns, as the kernels encode it (``csrc/values/mr_ordered.h``).

    With ``apart``, the last column is terminated like the others, as when the values of holistic aggregates follow the
    key (``csrc/aggregates/mr_series.h``). Python and native keys must match, because the key selects the partition.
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
    value: Any = row
    for key in name.split("."):
        if type(value) is tuple and len(value) == 2:  # an entry of a map
            value = {"key": value[0], "value": value[1]}
        value = value.get(key) if isinstance(value, dict) else None
    if isinstance(value, datetime.datetime):  # from a Parquet struct; columns store UTC, without nanoseconds
        value = value if value.tzinfo is None else value.astimezone(datetime.UTC)
        return datetime.datetime.combine(value.date(), value.time())
    return value


class ColumnOf:
    """Yields the value of a column, unless it is null."""

    def __init__(self, name: str) -> None:
        self.name = name

    def __call__(self, row: dict[str, Any]) -> tuple[Any, ...]:
        value = value_of_column(row, self.name)
        return () if value is None else (value,)


class PairOf:
    """Yields the pair of a row's values in the columns ``name`` and ``number``."""

    def __init__(self, name: str, number: str) -> None:
        self.name = name
        self.number = number

    def __call__(self, row: dict[str, Any]) -> tuple[tuple[Any, Any]]:
        return ((row[self.name], row[self.number]),)


class Condition:
    """Tests whether an expression is true for a row. Null counts as false."""

    def __init__(self, expression: Expression) -> None:
        self.expression = expression
        self._compute = function_of(expression, value_of_column)

    def __call__(self, row: dict[str, Any]) -> bool:
        return self._compute(row) is True

    def __reduce__(self) -> tuple[Any, ...]:
        return Condition, (self.expression,)


class Computed:
    """Computes columns from expressions. With ``keeps``, they are appended to the row's existing columns."""

    def __init__(self, columns: tuple[tuple[str, Expression], ...], keeps: bool) -> None:
        self.columns = columns
        self.keeps = keeps
        self._computes = [(name, function_of(expression, value_of_column)) for name, expression in columns]

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        new_columns = {name: compute(row) for name, compute in self._computes}
        return {**row, **new_columns} if self.keeps else new_columns

    def __reduce__(self) -> tuple[Any, ...]:
        return Computed, (self.columns, self.keeps)


class Packed:
    """Converts between a row and the tuple of its values, which is faster to serialize than a dict.

    A row whose columns differ from ``names`` stays a dict.
    """

    def __init__(self, names: tuple[str, ...]) -> None:
        self.names = names

    def pack(self, row: dict[str, Any]) -> Any:
        """Returns the row's values as a tuple, or the row itself if its columns differ from ``names``."""
        return tuple(row.values()) if tuple(row) == self.names else row

    def unpack(self, packed: Any) -> dict[str, Any]:
        """Returns the row for a result of :meth:`pack`."""
        return dict(zip(self.names, packed, strict=True)) if type(packed) is tuple else packed


class PickleRow:
    """Returns a row whose only column has the pickle of the row, so that a column file can hold any row."""

    def __init__(self, column: str) -> None:
        self.column = column

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        return {self.column: pickle.dumps(row, 5)}


class UnpickleRow:
    """Undoes :class:`PickleRow`. A row index that was added in the column ``index`` becomes the first column."""

    def __init__(self, column: str, index: str) -> None:
        self.column = column
        self.index = index

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        original = pickle.loads(row[self.column])
        if not self.index:
            return original  # type: ignore[no-any-return]
        if self.index in original:  # a JSON key that schema inference did not see
            raise UsageError(f"with_row_index(): row {row[self.index]} has the key {self.index!r}: pass another name")
        return {self.index: row[self.index], **original}


class CsvLine:
    """Returns a row as a line of CSV, as native code writes it (``csrc/values/mr_lines.h``)."""

    def __init__(self, names: tuple[str, ...], delimiter: bytes = b",") -> None:
        self.names = names
        self.delimiter = delimiter

    def __call__(self, row: dict[str, Any]) -> bytes:
        if len(row) > len(self.names):
            extra_key = next(key for key in row if key not in self.names)
            remedy = f"state its type when the files are read, as in {quote_option('--type', f'{extra_key}=string')}"
            error = ValueError(f"a row has a key that is not a column: {extra_key!r}: {remedy}")
            raise with_code(error, ErrorCode.NEW_KEY)
        return encode_below_header([row[name] for name in self.names], self.names, self.delimiter)


class TableLine(CsvLine):
    """Returns a row as a line for a writer of Parquet or Arrow; see :mod:`mrcore.formats.arrow.stored_arrays`."""

    def __init__(self, columns: tuple[Column, ...]) -> None:
        super().__init__(tuple([column.name for column in columns]))
        self.texts = [column.name for column in columns if column.arrow == TEXT]
        self.pickled = [
            column.name for column in columns if column.type not in PLAIN_TYPES and not is_text_in_output(column)
        ]

    def __call__(self, row: dict[str, Any]) -> bytes:
        encoded = {name: pickle.dumps(row[name]) for name in self.pickled if row[name] is not None}
        encoded |= {name: exact_text(row[name]).encode() for name in self.texts if row[name] is not None}
        return super().__call__(row | encoded if encoded else row)


def line_of(form: str, columns: tuple[Column, ...]) -> Callable[[Any], bytes]:
    """Returns the function that formats an element as a line in the format ``form``.

    ``columns`` is the schema of the rows, if it is known. The formats ``elements`` and ``pairs`` are those in
    :data:`mrcore.streaming.program.OF_OBJECTS`.
    """
    if form in ("elements", "pairs"):
        return _line_of_pair if form == "pairs" else _line_of_object
    if form in COLUMNAR and any(column.type not in PLAIN_TYPES for column in columns):
        return TableLine(columns)
    if form != "jsonl":
        return CsvLine(tuple([column.name for column in columns]), b"\t" if form == "tabs" else b",")
    return json_row if columns else json_line


def wide_names(columns: Iterable[Column]) -> tuple[str, ...]:
    """Returns the names of the columns that hold numbers beyond int64 or UUIDs."""
    return tuple([column.name for column in columns if column.type in WIDE_TYPES])


def _line_of_pair(pair: tuple[Any, Any]) -> bytes:
    return b"\t".join([escape(part) if type(part) is bytes else literal(part, True) for part in pair]) + b"\n"


def _line_of_object(element: Any) -> bytes:
    return _line_of_pair((element, 0))


def json_line(element: Any) -> bytes:
    """Formats an element as a JSON line. NaN and infinities become null, and bytes are decoded as UTF-8."""
    if type(element) is tuple and element and type(element[-1]) is Values:  # a group's single-use iterator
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


def _text_of(bytes_to_text: Callable[[bytes], str], value: Any) -> str:
    """Converts bytes or a UUID to a string for the JSON encoder, and rejects other unsupported values."""
    if isinstance(value, bytes):
        return bytes_to_text(value)
    if type(value).__name__ == "UUID":
        return str(value)
    raise TypeError(f"JSON cannot hold {type(value).__name__}: {value!r}: convert it to a str or a number")


_json_text, _row_text = [
    json_encoder(functools.partial(_text_of, bytes_to_text)) for bytes_to_text in (_decoded, text_in_json)
]


def _merged(aggregate: Any, stored: list[Any]) -> list[Any]:
    """Merges an aggregate's stored states, and returns the values that store the merged state."""
    return decode_values(aggregate.encode(aggregate.decode(encode_values(stored, dumps))), loads) if stored else stored


class RowOfGroup(Several):
    """Aggregates a group into one row: its key columns, followed by the results of the aggregates.

    Nulls are ignored, except when rows are counted.

    Args:
        shown: the key columns to output; empty for all of ``by``.
        wide: the columns whose sums may exceed 64 bits.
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
        self._makers = [aggregate.definition.in_python(aggregate.argument) for aggregate in aggregates]
        self._keeps_values = any(
            aggregate.needs_series for aggregate in aggregates if "approx" not in aggregate.definition.options
        )
        self._takes_pairs = [len(aggregate.columns) == 2 for aggregate in aggregates]

    def __reduce__(self) -> tuple[type[RowOfGroup], tuple[Any, ...]]:
        return RowOfGroup, (self.by, self.aggregates, self.shown, *([self.wide] if self.wide else []))

    def fold(self, rows: Iterable[dict[str, Any]]) -> Iterator[tuple[Any, ...]]:
        """Yields the states of a group's rows. Each has the key values and the stored values of every aggregate.

        There is one state, unless an aggregate keeps its input values. Then there are several of bounded size.
        """
        remaining = iter(rows)
        batch_size = ROWS_PER_STATE if self._keeps_values else None
        while batch := list(itertools.islice(remaining, batch_size)):
            yield self._state_of(batch)

    def _state_of(self, rows: list[dict[str, Any]]) -> tuple[Any, ...]:
        """Returns the state of a batch of one group's rows: the key values, then one tuple per aggregate."""
        states = []
        for aggregate, aggregator, takes_pairs in zip(self.aggregates, self._makers, self._takes_pairs, strict=True):
            values: list[Any] = (
                [value_of_column(row, aggregate.column) for row in rows] if aggregate.column else [1] * len(rows)
            )
            if takes_pairs:
                second_values = [value_of_column(row, aggregate.argument) for row in rows]
                values = [None if None in pair else pair for pair in zip(values, second_values, strict=True)]
            values = [value for value in values if value is not None]
            states.append(tuple(aggregator.fold(values)) if values else ())
        return (tuple([value_of_column(rows[0], name) for name in self.by]), *states)

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Merges the states into one, or only concatenates them if an aggregate keeps its input values."""
        states = [*state, *later]
        if len(states) < 2 or self._keeps_values:
            return states
        stored = [
            [value for partial in states for value in partial[index]] for index in range(1, len(self._makers) + 1)
        ]
        merged = [tuple(_merged(aggregator, values)) for aggregator, values in zip(self._makers, stored, strict=True)]
        return [(states[0][0], *merged)]

    def result(self, states: Iterable[tuple[Any, ...]]) -> dict[str, Any]:
        """Returns the output row of a group, given all its states."""
        partials = list(states)
        key = dict(zip(self.by, map(plain, partials[0][0]), strict=True))
        row = {name: key[name] for name in self.shown or self.by}
        for index, (aggregate, aggregator) in enumerate(zip(self.aggregates, self._makers, strict=True), 1):
            stored = [value for state in partials for value in state[index]]
            result = aggregator.result(stored) if stored else aggregate.definition.empty_result()
            row[aggregate.name] = result
            overflows = (type(result) is int and not -INT_MAX - 1 <= result <= INT_MAX) or (
                type(result) is Decimal and not counted(result)
            )
            if overflows and aggregate.column not in self.wide:
                raise OverflowError(f"a sum overflowed int64: {aggregate.name}: read its column as floats")
        return row

    def __repr__(self) -> str:
        return ", ".join(map(str, self.aggregates))
