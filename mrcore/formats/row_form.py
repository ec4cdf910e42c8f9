"""What is said of files with rows: their columns, and how they hold them."""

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
"""The types whose values every format has."""
WIDE_DECIMALS = tuple([f"decimal(38,{scale})" for scale in range(39)])
"""Decimals of Parquet and Arrow that may need more than 64 bits, by their number of places."""
WIDE_TYPES = frozenset([*WIDE_DECIMALS, "uint64", "uuid"])
"""Types of Parquet and Arrow whose values need more than 64 bits; the kernels have them as cells."""


def is_native_type(kind: str) -> bool:
    """Whether the kernels carry the values of a type without loss: plain ones, and cells."""
    return kind in PLAIN_TYPES or is_cell(kind)


def check_type(kind: str, *, is_json: bool = False) -> None:
    """Checks the type that a user states for a column.

    Raises:
        UsageError: there is none of this name.
    """
    if kind not in (TYPES if is_json else PLAIN_TYPES):
        names = f"int, float, string, bool, date, timestamp, binary{', json' if is_json else ''}"
        raise UsageError(f"unknown type {kind!r}: write {names}, decimal(2) for two places, or date(%d/%m/%Y)")


class StoredType(msgspec.Struct, frozen=True, array_like=True):
    """What the input says of a column's values, or of values inside them, beyond their type in output.

    Attributes:
        path: leads to these values. It has the names of fields, and None for the elements of a list or a map.
        kind: ``float32``, ``float16``, ``ordered`` for categories, or the column type of values that exceed 64 bits.
    """

    path: tuple[str | None, ...]
    kind: str


class Column(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True):
    """A column of rows.

    Attributes:
        type: one of :data:`mrcore.kernels.values.value.TYPES`; of type ``json`` are values that may be anything, as
            objects and arrays.
        guessed: the type was chosen by a look at the first rows, and not by the user. Text of Parquet and Arrow counts
            as that too, because it may stand for times or truth values as in CSV.
        unseen: the sample had no value of it, and there may be some behind it.
        path: in files of JSON, the keys that lead to the value; empty if it is the name alone.
        in_path: its values are the names of the files' folders (:mod:`mrcore.formats.discovery.folders`).
        format: of a date or timestamp in a schema. Readers find it in the ``formats`` of their form.
        arrow: its type in Parquet and Arrow output, if ``type`` does not say all of it; else empty.
        numbers: ``int`` or ``float`` if it is text whose values are such numbers, or one of the ``markers``.
        markers: texts among these numbers that stand for a missing value, such as ``NA``. Of other text that looks
            like numbers, values that are none. Of floats, one that a copy writes otherwise, such as ``3.10``.
        optional: a file of Parquet or Arrow may lack it, and has nulls there.
        separators: of ``numbers``, the decimal separator and that of thousands, unless they are plain.
        is_empty: all its values are null, so that it fits any type.
        is_sampled: its type was guessed by a part of the rows.
        is_unified: files have its nested values in different types, and ``arrow`` is the one that holds them all.
        output_type: of text with ``numbers``, its type in typed outputs such as Parquet: that of the numbers if only
            the markers make it text, and ``string`` if parsing would lose something. It is empty in the schema of a
            stream that began before mrcore 0.12.0, where markers are null only in steps that need numbers.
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
    """Returns a column with the type that users see, if it has cells (:mod:`mrcore.kernels.values.cell_types`)."""
    return msgspec.structs.replace(column, type=logical_type(column.type)) if is_cell(column.type) else column


ROW_NUMBER = Column("\0row number", "int")
"""The last column of a scan of column files may be this one. No file has it: the reader counts the rows."""

POSITION_PATH = ("\0position",)
"""The path of a column that ascends with the order of input files and of their rows. Its values depend on the splits.

No file has it, so it is ``in_path``, and is added together with the columns of folders.
"""
POSITION_BITS = 40  # of such a value are for the place in the file, and the others for the number of the file


CARRIED_KEYS = Column("\0other keys", "string")
"""In column files, the keys of JSON that no other column has. Only Python reads a batch in which it has a value."""


class Csv(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True, tag="csv"):
    """How CSV files hold rows.

    Attributes:
        delimiter: one byte.
        quote: one byte, or empty if no byte quotes.
        names: of all fields, if the files have no header line; None: they have one.
        nulls: texts that stand for null if they are not quoted, besides the empty one.
        encoding: of the files, as Python names it; empty: UTF-8.
        is_left: unused; stored streams have the fields by their positions.
        fills: a row may have fewer fields than the others; those that it lacks are null.
        skip_lines: how many lines at the beginning of each file say nothing of its rows.
        escape, comment, lazy_quotes, skip_spaces, decimal, thousands, drop_empty_rows: see :func:`mrcore.read_csv`.
        leading, trailing: so many columns at the edges may have no name and no values, and are left out.
        header: the names that the header line had at planning. It is looked for below titles and comments. If ``names``
            were detected, it is the first row.
        title_lines: how many of these lines the file had that was looked at.
        repeats_header: a line that equals the header is no row.
        is_tolerant: a first line ``sep=;`` is left out, names that occur twice are numbered, and ``NA`` is null in a
            column that was guessed to have numbers.
        row_names: the header lacks the name of the first column, which is the empty one.
        detected: the names of the fields that were detected, and differ from what options and file names say.
        formats: the names of dates and timestamps that have one of :mod:`mrcore.formats.schemas.time_formats`, each
            with it.
        keeps_complete_rows: a line that begins with ``comment`` is a row if it has all fields.
        separators: by the names of columns, those of their numbers, as :class:`Column` has them. ``decimal`` and
            ``thousands`` hold for all other columns.
        implied_header: that of a log, with the lines above it. It holds for a file that names none of its columns.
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
        """Returns the decimal separator of each column's numbers, followed by that of thousands if there is one."""
        own = dict(self.separators)
        return [own.get(name, self.decimal + self.thousands) for name in names]

    @property
    def is_irregular(self) -> bool:
        """Whether the number of quotes before a byte does not say if it is inside quotes."""
        return bool(self.escape or self.comment or self.lazy_quotes)


class JsonLines(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True, tag="jsonl"):
    """Each line of a file is an object of JSON.

    Attributes:
        is_closed: keys that no column has are left out.
        keeps_last: of a key that an object has twice, the last value counts; else it is a fault.
        nulls: texts that stand for null, as strings or as numbers.
        has_documents: some files have an array of rows, or objects over several lines; tasks get these as lines.
        formats: as of :class:`Csv`.
    """

    is_closed: bool = False
    keeps_last: bool = False
    nulls: tuple[str, ...] = ()
    has_documents: bool = False
    formats: tuple[tuple[str, str], ...] = ()
    quote: ClassVar[str] = ""  # no byte quotes a line end

    @property
    def encoding(self) -> str:
        """``json`` if the text has to be turned into lines; else empty."""
        return "json" if self.has_documents else ""


IS_MATCHED = "\0matched"
"""The hidden column of :class:`TextLines` that says whether a line matches the pattern."""


class TextLines(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True, tag="text"):
    """Each line of a file is a row. Only :mod:`mrcore.plan.rewrite.line_tables` makes tables of this form.

    Attributes:
        pattern: of ``re``, whose named groups are the columns; empty: the only column is the line.
        types: of the groups that are not text, with the formats of times.
        decoding: of lines that are not UTF-8, as of :func:`mrcore.formats.text.encodings.decoding_of`; empty: none.
        is_binary: lines may have any bytes.
    """

    pattern: str = ""
    types: tuple[tuple[str, str], ...] = ()
    decoding: str = ""
    is_binary: bool = False
    encoding: ClassVar[str] = ""
    quote: ClassVar[str] = ""


def show_extract(pattern: str) -> str:
    """Returns the call that makes rows of lines with a pattern, as messages and the states of streams have it."""
    return f"extract({pattern[:60]!r})"


class Columnar(msgspec.Struct, frozen=True, array_like=True):
    """The files hold columns, which pyarrow reads."""

    encoding: ClassVar[str] = ""
    quote: ClassVar[str] = ""


class Parquet(Columnar, frozen=True, array_like=True, omit_defaults=True, tag="parquet"):
    """The files are Parquet. The attributes are arguments of :func:`mrcore.read_parquet`."""

    pandas_index: bool = True
    clip_dates: bool = False
    use_statistics: bool = True
    rebase_dates: str = "auto"


class Arrow(Columnar, frozen=True, array_like=True, omit_defaults=True, tag="arrow"):
    """The files have Apache Arrow's IPC format, or are streams of it. The attributes are as of :class:`Parquet`."""

    pandas_index: bool = True
    clip_dates: bool = False


class NamedColumnar(Columnar, frozen=True, array_like=True, tag="columnar"):
    """The files have another format of :data:`mrcore.formats.registry.COLUMNAR`."""

    name: str


class TableFile(msgspec.Struct, frozen=True, array_like=True, tag="table"):
    """The file has the table of a broadcast hash join (:mod:`mrcore.storage.intermediate.table_file`).

    Attributes:
        sharers: the number of processes that map it on a host. Each counts its share of the memory.
    """

    sharers: int = 1
    encoding: ClassVar[str] = ""
    quote: ClassVar[str] = ""


class ColumnFiles(msgspec.Struct, frozen=True, array_like=True, tag="columns"):
    """The files are those that a stage left (:mod:`mrcore.storage.intermediate.column_file`)."""

    encoding: ClassVar[str] = ""
    quote: ClassVar[str] = ""


ColumnarForm = Parquet | Arrow | NamedColumnar
RowForm = Csv | JsonLines | ColumnarForm | TableFile | ColumnFiles | TextLines


def columnar_form(
    name: str,
    *,
    pandas_index: bool = True,
    clip_dates: bool = False,
    use_statistics: bool = True,
    rebase_dates: str = "auto",
) -> ColumnarForm:
    """Returns the form of a columnar format, with the options that it has.

    Two formats have classes of their own, whose names are stored.

    Raises:
        UsageError: ``rebase_dates`` is invalid.
    """
    if rebase_dates not in ("auto", "utc", "off"):
        raise UsageError(f"rebase_dates={rebase_dates!r}: write 'auto', 'utc' or 'off'")
    if name == "parquet":
        return Parquet(bool(pandas_index), bool(clip_dates), bool(use_statistics), rebase_dates)
    return Arrow(bool(pandas_index), bool(clip_dates)) if name == "arrow" else NamedColumnar(name)


def open_columnar(form: RowForm, fd: int, path: bytes) -> pyarrow_reader.TableFile:
    """Returns a reader of an open file, with the options of a form. A damaged file is an ``InputError``."""
    if isinstance(form, Parquet | Arrow):
        return file_format(form).open(fd, path, form)
    return file_format(form).open(fd, path)


def file_format(form: RowForm) -> FileFormat:
    """Returns the format of the form of a job's input."""
    if isinstance(form, TextLines):
        return FileFormat("text", "text", (), "text")
    return FORMATS[form.name if isinstance(form, NamedColumnar) else str(form.__struct_config__.tag)]


class TableForm(msgspec.Struct, frozen=True, array_like=True):
    """A file of rows that pyarrow writes.

    Attributes:
        form: the name of its format.
    """

    form: str
    columns: tuple[Column, ...]
