"""Samples the text columns of files, to detect whether they hold times or booleans.

Files are sampled when a step first needs this for a column, so other jobs read nothing extra. The
:class:`~mrcore.plan.text_types.TextType` of a value names the columns to sample.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import re

from mrcore.errors import InputError, StoreUnavailableError, suppress_unless_outage
from mrcore.formats.discovery.growing import without_incomplete_lines
from mrcore.formats.discovery.inputs import find_inputs, sampled
from mrcore.formats.discovery.paths import options_of
from mrcore.formats.row_form import Columnar, Csv, JsonLines
from mrcore.formats.schemas.time_formats import ORDERS, TimeSample, type_option
from mrcore.kernels.formats.csv import is_missing
from mrcore.kernels.values.value import read_time
from mrcore.plan.message_samples import inputs_to_sample
from mrcore.plan.nodes import Table, cached_in_nodes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Generator, Iterable, Iterator, Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.row_form import Column, ColumnarForm
    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import Node

    FileForm = Csv | JsonLines | ColumnarForm

# The sample size per file and the number of files, the same as for schema inference.
SAMPLE_BYTES = 1 << 20
FILES_MAX = 64
SEARCH_BYTES = 64 << 20  # read over all files while no value is found or the day/month order is ambiguous
VALUES_ENOUGH = 1000  # enough values to decide whether a column holds times
FIRST_VALUES = 8  # a column of times must have a time among this many first values
FIRST_BYTES = 16 << 10  # bytes read to find those first values
SPELLING_FILES_MAX = 8  # the number of files whose samples are searched for different spellings
_DIGITS_AS_ZEROS = str.maketrans("123456789", "0" * 9)
_END_OF_TIME = r"(?i)[-+]?infinity|(9999-12-31|0001-01-01).+:\d\d[\d.]* ?[-+][\d:]+"


def first_text(value: Value, form: type = object) -> str:
    """Returns one of the first values of text whose type was inferred, or "" if there is none.

    Args:
        form: consider only files whose format is an instance of this class.
    """
    table, column = next(iter(sources_of(value)), (None, None))
    if table is None or column is None or not column.guessed or not isinstance(table.form, form):
        return ""
    if column.in_path and form is not object:  # the files have no such column
        return ""
    return first_text_in(table, column) or ""


def sources_of(value: Value) -> list[tuple[Table, Column]]:
    """Returns the ``(table, column)`` pairs from which text was read."""
    return value.logical.text.file_columns if value.type == "string" and value.logical.text else []


class ColumnSample(TimeSample):
    """A sample of one or more text columns, analyzed for times.

    Attributes:
        has_ends: some value is an end of time, such as ``infinity``.
        told: the notes already printed about this sample.
        spellings: see :func:`spellings_in`; None until a step asks for them.
    """

    def __init__(self, origins: Sequence[tuple[Table, Column]] = ()) -> None:
        super().__init__()
        self.has_ends = False
        self.told: list[str] = []
        self.spellings: set[str] | None = None
        self._name = origins[0][1].name if origins else ""
        self._is_columnar = any(isinstance(table.form, Columnar) and not column.in_path for table, column in origins)
        self._table = origins[0][0] if origins else None
        self._count = 0
        self._has_rows = False

    @property
    def is_iso(self) -> bool:
        """Whether the times start with the year and are purely numeric, as in ISO 8601."""
        return not self.numeric and sorts_as_text(self.first)

    @property
    def kind(self) -> str:
        """The type of the times."""
        return "timestamp" if self.has_clock else "date"

    def option(self, kind: str, order: str = "") -> str:
        """Returns a hint on giving the column type ``kind``: a reader option, or an expression for columnar files."""
        if not self._is_columnar:
            return type_option(self._name, kind, order)
        if kind == "string":
            return "stating its type in --schema (schema=)"
        arguments = f"format={order!r}" if order else ""
        return f"col({self._name!r}).{kind}({arguments})"

    @property
    def is_enough(self) -> bool:
        """Whether enough values were sampled that only new dates can add information."""
        return self._count >= VALUES_ENOUGH

    @property
    def needs_more(self) -> bool:
        """Whether the sampled rows have had no value yet, or leave the day/month order ambiguous."""
        return self.is_order_unresolved or (self._has_rows and not self._count)

    def take(self, texts: list[str]) -> None:
        """Adds the distinct, non-missing values of a batch to the sample."""
        self._has_rows = True
        prefix_length = len("25/12/2025") if self.is_enough else None
        distinct_texts = {text[:prefix_length]: text for text in texts}.values()
        values = [*filter(_is_value, map(str.strip, distinct_texts))]
        ends = {*filter(functools.partial(_is_end_of_time, self._table), values)}
        self.has_ends |= bool(ends)
        if values := [text for text in values if text not in ends]:
            self._count += len(texts)
            self.add(values)


@cached_in_nodes(lambda node: ())
def _samples_of(table: Node) -> dict[object, ColumnSample]:
    """Returns the table's mutable cache of column samples."""
    return {}


def sample_of(origins: Sequence[tuple[Table, Column]]) -> ColumnSample:
    """Returns the cached sample of the columns, reading past their first values while these are inconclusive."""
    if not origins:
        return ColumnSample()
    cache = _samples_of(origins[0][0])
    key = tuple([(table.digest, column.name) for table, column in origins])
    if key not in cache:
        sample = ColumnSample(origins)
        cache[key] = sample
        with suppress_unless_outage(InputError):  # the job reports the error, unless the files exist by then
            for batches in _batches_by_file(origins, sample):
                for (texts,) in batches:
                    sample.take(texts)
                    if not sample.orders or (sample.is_enough and not sample.numeric):
                        return sample
                    if sample.is_enough and not sample.is_order_unresolved:
                        break  # another file may use a different day/month order
            if not sample.first and not sample.other:  # the statistics of Parquet may still have a value
                sample.take([first_text_in(*origins[0]) or ""])
    return cache[key]


def spellings_in(value: Value) -> set[str]:
    """Returns the digit patterns (:func:`spelling_of`) in a text column's sample, with "" for markers like ``NA``."""
    origins = sources_of(value)
    sample = sample_of(origins)
    if sample.spellings is None:
        masked = set[str]()
        with suppress_unless_outage(InputError):
            for batches in itertools.islice(_batches_by_file(origins, ColumnSample()), SPELLING_FILES_MAX):
                for (texts,) in batches:
                    masked.update(spelling_of("\n".join(texts)).split("\n") if texts else ())
        sample.spellings = {spelling if _is_value(spelling) else "" for spelling in masked}
    return sample.spellings


def are_all_spellings_known(value: Value) -> bool:
    """Whether :func:`spellings_in` has seen all values: those of partition columns, or of a few small text files."""
    tables = [table for table, column in sources_of(value) if not column.in_path]
    for table in tables:
        options = options_of(table.paths)
        if not isinstance(table.form, Csv | JsonLines) or options.is_sampled or options.infers_all:
            return False
    return sum(len(_files_of(table)) for table in tables) <= SPELLING_FILES_MAX


def spelling_of(text: str) -> str:
    """Returns the digit pattern of a time: the text with every digit replaced by 0."""
    return text.translate(_DIGITS_AS_ZEROS)


def are_uniform(spellings: Collection[str]) -> bool:
    """Whether ISO 8601 times with these digit patterns sort correctly as text: one pattern, and no UTC offset."""
    return len(spellings) < 2 and all(text.endswith("Z") or not offset_of(text) for text in sorted(spellings))


def first_texts_of_files(table: Table, column: Column) -> Iterator[str]:
    """Yields the first non-missing values of a text column from each sampled file."""
    with suppress_unless_outage(InputError):
        for batches in _batches_by_file([(table, column)], ColumnSample()):
            for (texts,) in itertools.islice(batches, 1):
                yield from filter(_is_value, map(str.strip, dict.fromkeys(texts)))


def _batches_by_file(
    origins: Sequence[tuple[Table, Column]], sample: ColumnSample
) -> Iterator[Iterator[list[list[str]]]]:
    """Yields one iterator per file over batches of the values at the start of that file.

    While ``sample`` is still inconclusive, the files are then yielded again with a larger read limit.
    """
    for table, column in origins:
        if column.in_path:
            yield iter([[_folder_texts(table, column.name)]])
    files = [(*file, [column]) for table, column in origins if not column.in_path for file in _files_of(table)]
    for file in files[:FILES_MAX]:
        yield _texts_of(*file, SAMPLE_BYTES)
    bytes_left = SEARCH_BYTES
    for source, form, columns in files:
        if sample.needs_more and bytes_left > 0 and not source.is_stream:
            yield _texts_of(source, form, columns, bytes_left)
            bytes_left -= max(source.bytes, SEARCH_BYTES // 4096)


def _texts_of(source: Input, form: FileForm, columns: Sequence[Column], max_bytes: int) -> Generator[list[list[str]]]:
    """Yields batches, with one list of strings per column, from about the first ``max_bytes`` of a file."""
    if isinstance(form, Csv | JsonLines):
        from mrcore.formats.schemas import column_sample

        return column_sample.texts_of(source, form, columns, max_bytes)
    from mrcore.plan import columnar_samples

    return columnar_samples.texts_of(source, form, columns, max_bytes)


def _files_of(table: Table) -> list[tuple[Input, FileForm]]:
    """Returns the files of a table that can be sampled, sorted by path. They are allowed to grow meanwhile."""
    if not isinstance(table.form, Csv | JsonLines | Columnar):
        return []
    inputs = sampled(inputs_to_sample(table), from_start=True)
    if not isinstance(table.form, Columnar):
        inputs = without_incomplete_lines(inputs)
    return [(source._replace(state=None), table.form) for source in sorted(inputs, key=lambda source: source.path)]


def _folder_texts(table: Table, name: str) -> list[str]:
    """Returns the distinct values of a partition column, as text."""
    from mrcore.plan.folder_columns import folder_texts

    cache = _folder_texts_of(table)
    if name not in cache:
        try:
            cache[name] = folder_texts(find_inputs(table.paths, raw=True), name)
        except StoreUnavailableError:
            raise
        except InputError:  # the job reports the error, unless the files exist by then
            cache[name] = []
    return cache[name]


@cached_in_nodes(lambda node: ())
def _folder_texts_of(table: Node) -> dict[str, list[str]]:
    """Returns the table's mutable cache of partition values, by column name."""
    return {}


def first_text_in(table: Table, column: Column) -> str | None:
    """Returns one of the first values of a table's text column, preferring a time, or None if there is none."""
    if column.in_path:
        return next(filter(_is_value, map(str.strip, _folder_texts(table, column.name))), None)
    if not isinstance(table.form, Columnar):
        return _first_texts(table).get(column.name)
    cache = _first_columnar_texts(table)
    if column.name not in cache:
        cache[column.name] = _first_columnar_text(table, column)
    return cache[column.name]


@cached_in_nodes(lambda node: ())
def _first_columnar_texts(table: Node) -> dict[str, str | None]:
    """Returns the table's mutable cache of :func:`_first_columnar_text` results."""
    return {}


def _first_columnar_text(table: Table, column: Column) -> str | None:
    """Returns an example value of a Parquet or Arrow text column, preferring a time, or None if there is none.

    Parquet statistics suffice for most columns, so that planning reads none of their pages.
    """
    from mrcore.plan.columnar_samples import extremes_of

    with suppress_unless_outage(InputError):
        for source, form in _files_of(table)[:1]:
            assert isinstance(form, Columnar)
            texts = extremes_of(source, form, column)
            if not any(map(is_time, texts)) and not any(_telling_values(table, texts[:1])):
                with contextlib.closing(_texts_of(source, form, [column], FIRST_BYTES)) as batches:
                    (texts,) = next(batches, [[]])
            return _likely_time(table, texts)
    return None


def _likely_time(table: Table, texts: Iterable[str]) -> str | None:
    """Returns the first time among the first values, or else the first value."""
    values = list(itertools.islice(_telling_values(table, texts), FIRST_VALUES))
    return next(filter(is_time, values), values[0]) if values else None


@cached_in_nodes(lambda node: ())
def _first_texts(table: Node) -> dict[str, str]:
    """Returns one of the first values of every text column, preferring a time.

    A single read thus rules out most columns, however many there are.
    """
    assert isinstance(table, Table)
    columns = [column for column in (*table.columns, *table.inner) if column.type == "string" and not column.in_path]
    with suppress_unless_outage(InputError):
        for source, form in _files_of(table)[:1]:
            for batch in _texts_of(source, form, columns, FIRST_BYTES):
                firsts = zip(columns, [_likely_time(table, texts) for texts in batch], strict=True)
                return {column.name: first for column, first in firsts if first is not None}
    return {}


def _telling_values(table: Table, texts: Iterable[str]) -> Iterator[str]:
    """Yields the values that show whether a column holds times: neither missing values, nor the ends of time."""
    return (text for text in map(str.strip, texts) if _is_value(text) and not _is_end_of_time(table, text))


def _is_end_of_time(table: Table | None, text: str) -> bool:
    """Whether a value is ``infinity`` or the like. A stream does not parse such values, so there they count as text."""
    if not text.endswith(("y", "Y")) and not text.startswith(("9999", "0001")):
        return False
    return table is not None and table.is_bounded and not table.cut and re.fullmatch(_END_OF_TIME, text) is not None


def _is_value(text: str) -> bool:
    """Whether a string is neither empty nor a missing-value marker such as ``NA``."""
    return bool(text) and not is_missing(text.encode())


def is_time(text: str) -> bool:
    """Whether a string is a date or a timestamp, in any day/month order."""
    return any(read_time("day", text.encode(errors="replace"), order.encode()) for order in ORDERS)


def offset_of(text: str) -> str:
    """Returns the UTC offset at the end of a time, such as ``+0100``, or "" if it has none."""
    offset = re.search(r":\d\d[\d.,]* ?(Z|[-+][\d:]+)$", text)
    return "" if offset is None else offset[1].replace(":", "").replace("Z", "+00").ljust(5, "0")


def sorts_as_text(text: str) -> bool:
    """Whether a time starts with the year and is purely numeric, so that text order matches time order."""
    return re.match(r"\d{4}[-/.]?\d\d[-/.]?\d\d|\d+$|\d{4}-(W\d\d|\d\d\d|\d\d$)", text) is not None
