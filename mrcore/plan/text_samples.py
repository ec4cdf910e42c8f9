"""Samples the text columns of files, for the steps that need to know whether these have times or truth values.

Files are sampled when a step first asks about a column, so jobs that ask nothing read nothing more. Only the columns of
files and of partition folders are sampled, and those that have them in their lineage.
"""

from __future__ import annotations

import contextlib
import itertools
import re

from mrcore.errors import InputError, StoreUnavailableError, suppress_unless_outage
from mrcore.formats.discovery.growing import without_incomplete_lines
from mrcore.formats.discovery.inputs import find_inputs, sampled
from mrcore.formats.row_form import Columnar, Csv, JsonLines
from mrcore.formats.schemas.time_formats import ORDERS, TimeSample, type_option
from mrcore.kernels.formats.csv import is_missing
from mrcore.kernels.values.value import read_time
from mrcore.plan.message_samples import inputs_to_sample
from mrcore.plan.nodes import Table, cached_in_nodes
from mrcore.plan.properties import schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Generator, Iterable, Iterator, Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.row_form import Column, ColumnarForm
    from mrcore.plan.nodes import Node
    from mrcore.plan.schemas import Origin

    FileForm = Csv | JsonLines | ColumnarForm

# of each file, as for the types of columns
SAMPLE_BYTES = 1 << 20
FILES_MAX = 64
SEARCH_BYTES = 64 << 20  # of all files together, while they have no value, or leave the order of day and month open
VALUES_ENOUGH = 1000  # say whether a column has times
FIRST_VALUES = 8  # among which one must be a time
FIRST_BYTES = 16 << 10  # in which they are looked for
SPELLING_FILES_MAX = 8  # whose whole samples are searched for different spellings
_DIGITS_AS_ZEROS = str.maketrans("123456789", "0" * 9)


def first_text(rows: Node, name: str, form: type = object) -> str:
    """Returns a first value of a text column whose type was guessed from files of a form; empty if there is none."""
    table, column = next(iter(origins_of(rows, name)), (None, None))
    if table is None or column is None or not column.guessed or not isinstance(table.form, form):
        return ""
    if column.in_path and form is not object:  # the files have no such column
        return ""
    return first_text_in(table, column) or ""


def origins_of(rows: Node, name: str) -> list[tuple[Table, Column]]:
    """Returns the columns of files whose texts a column has."""
    schema = schema_of(rows)
    if schema is None or name not in schema or schema[name].type != "string":
        return []
    return text_columns(schema.field(name).lineage.origins)


def text_columns(origins: Iterable[Origin]) -> list[tuple[Table, Column]]:
    """Returns those origins that are text columns of files, with their tables."""
    texts = [origin for origin in origins if origin.column.type == "string" and not origin.list_depth]
    return [(origin.source, origin.column) for origin in texts if isinstance(origin.source, Table)]


class ColumnSample(TimeSample):
    """A sample of some columns of files, and the notes that were printed about it.

    Attributes:
        spellings: see :func:`spellings_in`; None until a step asks for them.
    """

    def __init__(self, origins: Sequence[tuple[Table, Column]] = ()) -> None:
        super().__init__()
        self.told: list[str] = []
        self.spellings: set[str] | None = None
        self._name = origins[0][1].name if origins else ""
        self._is_columnar = any(isinstance(table.form, Columnar) and not column.in_path for table, column in origins)
        self._count = 0
        self._has_rows = False

    @property
    def is_iso(self) -> bool:
        """Whether the times begin with their year, and have only numbers."""
        return not self.numeric and sorts_as_text(self.first)

    @property
    def kind(self) -> str:
        """The type of the times."""
        return "timestamp" if self.has_clock else "date"

    def option(self, kind: str, order: str = "") -> str:
        """Returns how the user gives the column a type. The text of Parquet and Arrow takes only an expression."""
        if not self._is_columnar:
            return type_option(self._name, kind, order)
        if kind == "string":
            return "stating its type in --schema (schema=)"
        arguments = f"format={order!r}" if order else ""
        return f"col({self._name!r}).{kind}({arguments})"

    @property
    def is_enough(self) -> bool:
        """Whether so many values were taken that only new dates can say more."""
        return self._count >= VALUES_ENOUGH

    @property
    def needs_more(self) -> bool:
        """Whether the rows so far have no value, or leave the order of day and month open."""
        return self.is_open or (self._has_rows and not self._count)

    def take(self, texts: list[str]) -> None:
        """Looks at the different ones of some values."""
        self._has_rows = True
        size = len("25/12/2025") if self.is_enough else None
        different = {text[:size]: text for text in texts}.values()
        if values := [*filter(_is_value, map(str.strip, different))]:
            self._count += len(texts)
            self.add(values)


@cached_in_nodes(lambda node: ())
def _samples_of(table: Node) -> dict[object, ColumnSample]:
    """Returns the samples that were taken of a table so far."""
    return {}


def sample_of(origins: Sequence[tuple[Table, Column]]) -> ColumnSample:
    """Returns what the first values of some columns show, and further ones while these are not enough."""
    if not origins:
        return ColumnSample()
    known = _samples_of(origins[0][0])
    key = tuple([(table.digest, column.name) for table, column in origins])
    if key not in known:
        sample = ColumnSample(origins)
        known[key] = sample
        with suppress_unless_outage(InputError):  # the job says so, or the files are there by then
            for batches in _files(origins, sample):
                for (texts,) in batches:
                    sample.take(texts)
                    if not sample.orders or (sample.is_enough and not sample.numeric):
                        return sample
                    if sample.is_enough and not sample.is_open:
                        break  # another file may still have another order
            if not sample.first and not sample.other:  # the statistics of Parquet may still have a value
                sample.take([first_text_in(*origins[0]) or ""])
    return known[key]


def spellings_in(rows: Node, name: str) -> set[str]:
    """Returns the :func:`spelling_of` each sampled value of a text column; an empty one for markers such as ``NA``."""
    origins = origins_of(rows, name)
    sample = sample_of(origins)
    if sample.spellings is None:
        masked = set[str]()
        with suppress_unless_outage(InputError):
            for batches in itertools.islice(_files(origins, ColumnSample()), SPELLING_FILES_MAX):
                for (texts,) in batches:
                    masked.update(spelling_of("\n".join(texts)).split("\n") if texts else ())
        sample.spellings = {spelling if _is_value(spelling) else "" for spelling in masked}
    return sample.spellings


def spelling_of(text: str) -> str:
    """Returns a time with a zero for each digit."""
    return text.translate(_DIGITS_AS_ZEROS)


def are_uniform(spellings: Collection[str]) -> bool:
    """Whether times in ISO 8601 sort as their texts do. Those with offsets may not, even with one spelling."""
    return len(spellings) < 2 and all(text.endswith("Z") or not offset_of(text) for text in sorted(spellings))


def first_texts_of_files(table: Table, column: Column) -> Iterator[str]:
    """Yields the first values of a text column in each of the first files, without markers of missing ones."""
    with suppress_unless_outage(InputError):
        for batches in _files([(table, column)], ColumnSample()):
            for (texts,) in itertools.islice(batches, 1):
                yield from filter(_is_value, map(str.strip, dict.fromkeys(texts)))


def _files(origins: Sequence[tuple[Table, Column]], sample: ColumnSample) -> Iterator[Iterator[list[list[str]]]]:
    """Yields the values at the beginning of each file, and then more of each while the sample needs more."""
    for table, column in origins:
        if column.in_path:
            yield iter([[_folder_texts(table, column.name)]])
    files = [(*file, [column]) for table, column in origins if not column.in_path for file in _files_of(table)]
    for file in files[:FILES_MAX]:
        yield _texts_of(*file, SAMPLE_BYTES)
    left = SEARCH_BYTES
    for source, form, columns in files:
        if sample.needs_more and left > 0 and not source.is_stream:
            yield _texts_of(source, form, columns, left)
            left -= max(source.bytes, SEARCH_BYTES // 4096)


def _texts_of(source: Input, form: FileForm, columns: Sequence[Column], most: int) -> Generator[list[list[str]]]:
    if isinstance(form, Csv | JsonLines):
        from mrcore.formats.schemas import column_sample

        return column_sample.texts_of(source, form, columns, most)
    from mrcore.plan import columnar_samples

    return columnar_samples.texts_of(source, form, columns, most)


def _files_of(table: Table) -> list[tuple[Input, FileForm]]:
    """Returns the files of a table that can be sampled, by name. They may grow meanwhile."""
    if not isinstance(table.form, Csv | JsonLines | Columnar):
        return []
    inputs = sampled(inputs_to_sample(table), from_start=True)
    if not isinstance(table.form, Columnar):
        inputs = without_incomplete_lines(inputs)
    return [(source._replace(state=None), table.form) for source in sorted(inputs, key=lambda source: source.path)]


def _folder_texts(table: Table, name: str) -> list[str]:
    """Returns all different texts of a partition column."""
    from mrcore.plan.folder_columns import folder_texts

    known = _folder_texts_of(table)
    if name not in known:
        try:
            known[name] = folder_texts(find_inputs(table.paths, raw=True), name)
        except StoreUnavailableError:
            raise
        except InputError:  # the job says so, or the files are there by then
            known[name] = []
    return known[name]


@cached_in_nodes(lambda node: ())
def _folder_texts_of(table: Node) -> dict[str, list[str]]:
    """Returns the texts of those partition columns of a table for which they were looked up so far."""
    return {}


def first_text_in(table: Table, column: Column) -> str | None:
    """Returns a first value of a text column of files, a time if it can; None if the sample has none."""
    if column.in_path:
        return next(filter(_is_value, map(str.strip, _folder_texts(table, column.name))), None)
    if not isinstance(table.form, Columnar):
        return _first_texts(table).get(column.name)
    known = _first_columnar_texts(table)
    if column.name not in known:
        known[column.name] = _first_columnar_text(table, column)
    return known[column.name]


@cached_in_nodes(lambda node: ())
def _first_columnar_texts(table: Node) -> dict[str, str | None]:
    """Returns the results of :func:`_first_columnar_text` so far."""
    return {}


def _first_columnar_text(table: Table, column: Column) -> str | None:
    """The statistics of Parquet rule out most columns, so that planning reads no page of them."""
    from mrcore.plan.columnar_samples import extremes_of

    with suppress_unless_outage(InputError):
        for source, form in _files_of(table)[:1]:
            assert isinstance(form, Columnar)
            texts = extremes_of(source, form, column)
            if not any(map(is_time, texts)) and not (texts and _is_value(texts[0].strip())):
                with contextlib.closing(_texts_of(source, form, [column], FIRST_BYTES)) as batches:
                    (texts,) = next(batches, [[]])
            return _likely_time(texts)
    return None


def _likely_time(texts: Iterable[str]) -> str | None:
    """Returns the first time among the first values, or else the first value."""
    values = list(itertools.islice(filter(_is_value, map(str.strip, texts)), FIRST_VALUES))
    return next(filter(is_time, values), values[0]) if values else None


@cached_in_nodes(lambda node: ())
def _first_texts(table: Node) -> dict[str, str]:
    """Returns a first value of each text column, a time if it can. One look rules out most columns, however many."""
    assert isinstance(table, Table)
    columns = [column for column in (*table.columns, *table.inner) if column.type == "string" and not column.in_path]
    with suppress_unless_outage(InputError):
        for source, form in _files_of(table)[:1]:
            for batch in _texts_of(source, form, columns, FIRST_BYTES):
                firsts = zip(columns, map(_likely_time, batch), strict=True)
                return {column.name: first for column, first in firsts if first is not None}
    return {}


def _is_value(text: str) -> bool:
    return bool(text) and not is_missing(text.encode())


def is_time(text: str) -> bool:
    """Whether a text is a date or a timestamp, in any order of day and month."""
    return any(read_time("day", text.encode(errors="replace"), order.encode()) for order in ORDERS)


def offset_of(text: str) -> str:
    """Returns the offset from UTC at the end of a time, such as ``+0100``; an empty text if it has none."""
    offset = re.search(r":\d\d[\d.,]* ?(Z|[-+][\d:]+)$", text)
    return "" if offset is None else offset[1].replace(":", "").replace("Z", "+00").ljust(5, "0")


def sorts_as_text(text: str) -> bool:
    """Whether a time begins with its year, and has only numbers."""
    return re.match(r"\d{4}[-/.]?\d\d[-/.]?\d\d|\d+$|\d{4}-(W\d\d|\d\d\d|\d\d$)", text) is not None
