"""Describes tabular files: their columns, and their *form*, which is a file format together with its read options."""

from __future__ import annotations

from typing import ClassVar

import msgspec

from mrcore.errors import UsageError
from mrcore.formats.registry import FORMATS, FileFormat
from mrcore.kernels.values.cell_types import is_cell, logical_type
from mrcore.kernels.values.value import TYPES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.parquet import pyarrow_reader

BOM = b"\xef\xbb\xbf"
NUMBERS = ("int", "float")
FOR_FRAME = "stored:frame:"  # replaces "stored:" in Column.arrow for a result whose file the user never sees
PLAIN_TYPES = tuple(kind for kind in TYPES if kind != "json")
"""The column types that every format supports."""
WIDE_DECIMALS = tuple([f"decimal(38,{scale})" for scale in range(39)])
"""Parquet and Arrow decimal types that may need more than 64 bits, indexed by scale."""
WIDE_TYPES = frozenset([*WIDE_DECIMALS, "uint64", "uuid"])
"""Parquet and Arrow types whose values need more than 64 bits. The kernels hold them as cells (encoded bytes)."""


def is_native_type(kind: str) -> bool:
    """Whether the kernels can carry values of this type without loss, either directly or as encoded bytes (cells)."""
    return kind in PLAIN_TYPES or is_cell(kind)


def check_type(kind: str, *, is_json: bool = False) -> None:
    """Validates a column type that the user declared.

    Raises:
        UsageError: the type is unknown.
    """
    if kind not in (TYPES if is_json else PLAIN_TYPES):
        names = f"int, float, string, bool, date, timestamp, binary{', json' if is_json else ''}"
        raise UsageError(f"unknown type {kind!r}: write {names}, decimal(2) for two places, or date(%d/%m/%Y)")


class StoredType(msgspec.Struct, frozen=True, array_like=True):
    """A detail of the input type of a column, or of values nested in it, that the output type does not record.

    Attributes:
        path: the path to the values: field names, with None for the elements of a list or a map.
        kind: ``float32``, ``float16``, ``ordered`` for categories, or the column type of values that exceed 64 bits.
    """

    path: tuple[str | None, ...]
    kind: str


class Column(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True):
    """A column of a schema: its name, its type, and what schema inference learned about it.

    Attributes:
        type: one of :data:`mrcore.kernels.values.value.TYPES`. The type ``json`` holds arbitrary values, such as
            objects and arrays.
        guessed: the type was inferred from the first rows, not declared by the user. Text columns of Parquet and Arrow
            also count as inferred, because they may hold times or booleans, as in CSV.
        unseen: the sample had no value for this column, but later rows may have one.
        path: in JSON files, the keys that lead to the value. Empty if the only key is the column name.
        in_path: the values come from the names of partition directories (:mod:`mrcore.formats.discovery.folders`).
        format: the date or timestamp format given in a schema. Readers take it from the ``formats`` of their form.
        arrow: the exact type in Parquet and Arrow output. Empty if ``type`` determines it.
        numbers: ``int`` or ``float`` for a text column in which every value is such a number or one of ``markers``.
        markers: if ``numbers`` is set, the strings that stand for a missing value, such as ``NA``. For other text that
            looks numeric, values that are not numbers. For floats, a value that a copy would spell differently, such as
            ``3.10``.
        optional: a Parquet or Arrow file may lack the column, which then reads as null.
        separators: the decimal separator and the thousands separator of ``numbers``. Empty for plain numbers.
        is_empty: all values are null, so the column is compatible with any type.
        is_sampled: the type was inferred from only some of the rows.
        is_unified: the nested type differs between files, and ``arrow`` is their common supertype.
        output_type: for text with ``numbers``, the type in typed outputs such as Parquet: the numeric type if only the
            markers make the column text, and ``string`` if parsing would lose information. It is empty in the schema of
            a stream that began before mrcore 0.12.0, where markers are null only in steps that need numbers.
    """

    name: str
    type: str
    guessed: bool = False
    unseen: bool = False
    path: tuple[str, ...] = ()
    in_path: bool = False
    format: str = ""
    arrow: str = ""
    numbers: str = ""
    markers: tuple[str, ...] = ()
    optional: bool = False
    separators: str = ""
    is_empty: bool = False
    is_sampled: bool = False
    is_unified: bool = False
    output_type: str = ""
    stored_types: tuple[StoredType, ...] = ()


def logical_column(column: Column) -> Column:
    """Returns the column with its user-visible type, if its type names the kernels' internal binary encoding.

    Other columns are returned unchanged. See :mod:`mrcore.kernels.values.cell_types`.
    """
    return msgspec.structs.replace(column, type=logical_type(column.type)) if is_cell(column.type) else column


ROW_NUMBER = Column("\0row number", "int")
"""An optional last column in a scan of column files. It is not stored: the reader counts the rows."""

POSITION_PATH = ("\0position",)
"""The path of a virtual column that increases in input order, by file and then by row.

Its values depend on the splits. No file stores it, so it is marked ``in_path`` and is added together with the partition
columns.
"""
POSITION_BITS = 40  # the low bits of a position locate the row in its file; the high bits are the file number


CARRIED_KEYS = Column("\0other keys", "string")
"""In column files, holds the JSON keys that have no column. A batch in which it has a value is read only by Python."""


class Csv(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True, tag="csv"):
    """The dialect and read options of CSV files.

    Attributes:
        delimiter: one byte.
        quote: one byte, or empty to disable quoting.
        names: the names of all fields if the files have no header line, or None if they have one.
        nulls: strings that mean null when unquoted, in addition to the empty string.
        encoding: Python's name for the encoding of the files. Empty means UTF-8.
        is_left: unused. It remains because stream states store these fields by position.
        fills: a row may have too few fields, and the missing fields are null.
        skip_lines: the number of lines to ignore at the start of each file.
        escape, comment, lazy_quotes, skip_spaces, decimal, thousands, drop_empty_rows: see :func:`mrcore.read_csv`.
        leading, trailing: how many columns at the left and right edge may be unnamed and empty. They are dropped.
        header: the names in the header line at planning time. Readers search for this line below titles and comments.
            If ``names`` were detected, this holds the first row.
        title_lines: the number of lines above the header in the sampled file.
        repeats_header: lines that equal the header are skipped.
        is_tolerant: a first line ``sep=;`` is skipped, duplicate names are numbered, and ``NA`` is null in a column
            that was inferred to be numeric.
        row_names: the header has no field for the first column, whose name is the empty string.
        detected: the attributes whose values were detected, and differ from what the options and file names imply.
        formats: pairs of the name of a date or timestamp column and its format
            (:mod:`mrcore.formats.schemas.time_formats`).
        keeps_complete_rows: a line that begins with ``comment`` is a row if it has all fields.
        separators: pairs of a column name and its number separators, as in :class:`Column`. ``decimal`` and
            ``thousands`` apply to all other columns.
        implied_header: the header line of a log, with the lines above it. It applies to a file that names none of these
            columns.
    """

    delimiter: str = ","
    quote: str = '"'
    names: tuple[str, ...] | None = None
    nulls: tuple[str, ...] = ()
    encoding: str = ""
    is_left: bool = False
    fills: bool = False
    skip_lines: int = 0
    escape: str = ""
    comment: str = ""
    lazy_quotes: bool = False
    skip_spaces: bool = False
    decimal: str = "."
    thousands: str = ""
    drop_empty_rows: bool = False
    leading: int = 0
    trailing: int = 0
    header: tuple[str, ...] = ()
    title_lines: int = 0
    repeats_header: bool = False
    is_tolerant: bool = False
    row_names: bool = False
    detected: tuple[str, ...] = ()
    formats: tuple[tuple[str, str], ...] = ()
    implied_header: bytes = b""
    keeps_complete_rows: bool = False
    separators: tuple[tuple[str, str], ...] = ()

    def separators_of(self, names: list[str]) -> list[str]:
        """Returns, for each named column, its decimal separator followed by its thousands separator, if any."""
        by_column = dict(self.separators)
        return [by_column.get(name, self.decimal + self.thousands) for name in names]

    @property
    def is_irregular(self) -> bool:
        """Whether counting the quotes before a byte is not enough to determine if the byte is in a quoted field."""
        return bool(self.escape or self.comment or self.lazy_quotes)


class PairLines(Csv, frozen=True, array_like=True, omit_defaults=True, tag="pairs"):
    """The dialect of the pairs, counts and indexes that mrcore writes: each line is a row, and nothing is quoted.

    Lines are split from the right, because the keys of counts may contain TABs.
    """


class JsonLines(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True, tag="jsonl"):
    """The read options of files with one JSON object per line.

    Attributes:
        is_closed: keys that match no column are dropped.
        keeps_last: if an object has a duplicate key, the last value wins. Otherwise a duplicate key is an error.
        nulls: texts that stand for null, as strings or as numbers.
        has_documents: some files hold an array of rows, or multi-line objects. They are converted to lines for tasks.
        formats: the date and timestamp formats, as in :class:`Csv`.
    """

    is_closed: bool = False
    keeps_last: bool = False
    nulls: tuple[str, ...] = ()
    has_documents: bool = False
    formats: tuple[tuple[str, str], ...] = ()
    quote: ClassVar[str] = ""  # a newline is never quoted

    @property
    def encoding(self) -> str:
        """``json`` if the input must first be converted to one object per line, otherwise empty."""
        return "json" if self.has_documents else ""


IS_MATCHED = "\0matched"
"""The hidden column of :class:`TextLines` that says whether a line matches the pattern."""


class TextLines(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True, tag="text"):
    """The read options of text files in which each line is a row.

    Only :mod:`mrcore.plan.rewrite.line_tables` creates tables of this form.

    Attributes:
        pattern: a ``re`` pattern whose named groups are the columns. If empty, the whole line is the only column.
        types: the types of the groups that are not text, including the formats of times.
        decoding: how to decode lines that are not UTF-8 (:func:`mrcore.formats.text.encodings.decoding_of`). Empty
            means no decoding.
        is_binary: lines may contain arbitrary bytes.
    """

    pattern: str = ""
    types: tuple[tuple[str, str], ...] = ()
    decoding: str = ""
    is_binary: bool = False
    encoding: ClassVar[str] = ""
    quote: ClassVar[str] = ""


def show_extract(pattern: str) -> str:
    """Formats the ``extract()`` call for a pattern, as it appears in messages and in stream states."""
    return f"extract({pattern[:60]!r})"


class Columnar(msgspec.Struct, frozen=True, array_like=True):
    """The base class for the read options of columnar formats, which pyarrow reads."""

    encoding: ClassVar[str] = ""
    quote: ClassVar[str] = ""


class Parquet(Columnar, frozen=True, array_like=True, omit_defaults=True, tag="parquet"):
    """The read options of Parquet files. The attributes are arguments of :func:`mrcore.read_parquet`."""

    pandas_index: bool = True
    clip_dates: bool = False
    use_statistics: bool = True
    rebase_dates: str = "auto"


class Arrow(Columnar, frozen=True, array_like=True, omit_defaults=True, tag="arrow"):
    """The read options of Arrow IPC files and streams. The attributes mean the same as in :class:`Parquet`."""

    pandas_index: bool = True
    clip_dates: bool = False


class NamedColumnar(Columnar, frozen=True, array_like=True, tag="columnar"):
    """Selects any other format of :data:`mrcore.formats.registry.COLUMNAR` by name."""

    name: str


class TableFile(msgspec.Struct, frozen=True, array_like=True, tag="table"):
    """Marks a file that holds the hash table of a broadcast join (:mod:`mrcore.storage.intermediate.table_file`).

    Attributes:
        sharers: the number of processes that map it on a host. Each counts its share of the memory.
    """

    sharers: int = 1
    encoding: ClassVar[str] = ""
    quote: ClassVar[str] = ""


class ColumnFiles(msgspec.Struct, frozen=True, array_like=True, tag="columns"):
    """Marks intermediate files that an earlier stage wrote (:mod:`mrcore.storage.intermediate.column_file`)."""

    encoding: ClassVar[str] = ""
    quote: ClassVar[str] = ""


ColumnarForm = Parquet | Arrow | NamedColumnar
RowForm = Csv | PairLines | JsonLines | ColumnarForm | TableFile | ColumnFiles | TextLines


def columnar_form(
    name: str,
    *,
    pandas_index: bool = True,
    clip_dates: bool = False,
    use_statistics: bool = True,
    rebase_dates: str = "auto",
) -> ColumnarForm:
    """Returns the read options for a columnar format, ignoring options that the format does not support.

    Parquet and Arrow have dedicated classes, whose names appear in stored data.

    Raises:
        UsageError: ``rebase_dates`` is invalid.
    """
    if rebase_dates not in ("auto", "utc", "off"):
        raise UsageError(f"rebase_dates={rebase_dates!r}: write 'auto', 'utc' or 'off'")
    if name == "parquet":
        return Parquet(bool(pandas_index), bool(clip_dates), bool(use_statistics), rebase_dates)
    return Arrow(bool(pandas_index), bool(clip_dates)) if name == "arrow" else NamedColumnar(name)


def open_columnar(form: RowForm, fd: int, path: bytes) -> pyarrow_reader.TableFile:
    """Returns a reader of an open file, using the options in ``form``. Raises ``InputError`` if it is corrupt."""
    if isinstance(form, Parquet | Arrow):
        return file_format(form).open(fd, path, form)
    return file_format(form).open(fd, path)


def file_format(form: RowForm) -> FileFormat:
    """Returns the file format that the read options of an input belong to."""
    if isinstance(form, TextLines):
        return FileFormat("text", "text", (), "text")
    if isinstance(form, PairLines):
        return FORMATS["csv"]
    return FORMATS[form.name if isinstance(form, NamedColumnar) else str(form.__struct_config__.tag)]


class TableForm(msgspec.Struct, frozen=True, array_like=True):
    """The format and the columns of an output file that pyarrow writes.

    Attributes:
        form: the name of its format.
    """

    form: str
    columns: tuple[Column, ...]
