"""Scans: the first operator of each map task, which reads files, objects, or the output of an earlier stage."""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.operators import Operator
from mrcore.engine.operators.row_spec import Sampling
from mrcore.engine.operators.text import ParseLines, Tokenize
from mrcore.engine.spec import LINES, KeyExtraction
from mrcore.formats.discovery.paths import messages_of, options_of
from mrcore.formats.row_form import ROW_NUMBER, Column, ColumnFiles, RowForm, file_format
from mrcore.kernels.values.cell_types import logical_type

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.discovery.inputs import Found
    from mrcore.plan.physical.stages import Source


class Text(Operator, msgspec.Struct, frozen=True):
    """The keys of text files: lines, words or n-grams. With ``form``, the text is the values of a column."""

    paths: tuple[str | bytes, ...]
    keys: KeyExtraction = LINES
    encoding: str | None = None  # keys are str of this encoding; None: they are bytes
    raw: bool = False  # read the bytes as they are, even if a file looks compressed
    form: RowForm | None = None
    column: Column | None = None
    cut: bytes = b""  # encoded source offsets of a stream, at which reading stops; empty: read everything

    @property
    def method(self) -> str:
        return ", ".join(filter(None, [_reader_of(self), Tokenize(self.keys).method]))

    def describe(self) -> str:
        return f"text ▸ {Tokenize(self.keys).describe()}"


class Rows(Operator, msgspec.Struct, frozen=True):
    """Scans ``columns`` from the rows of files; if ``sample`` is set, only a sample of the rows.

    ``inner`` lists the fields nested in those columns, which only expressions use.
    """

    paths: tuple[str | bytes, ...]
    form: RowForm
    columns: tuple[Column, ...]
    raw: bool = False
    sample: Sampling | None = None
    inner: tuple[Column, ...] = ()
    cut: bytes = b""  # encoded source offsets of a stream, at which reading stops; empty: read everything

    @property
    def method(self) -> str:
        reader = _reader_of(self)
        return reader if self.sample is None else f"{reader}, sample"

    def describe(self) -> str:
        parts = [file_format(self.form).method or file_format(self.form).name]
        if pattern := getattr(self.form, "pattern", ""):
            from mrcore.formats.arrow.arrow_regex import show_scan

            parts.append(show_scan(pattern))
        columns = [f"{column.name.lstrip(HIDDEN)} {logical_type(column.type)}" for column in self.columns]
        parts.append(", ".join(columns) or "no column")
        if self.sample is not None:
            parts.append(f"sample {self.sample.fraction}")
        return " ▸ ".join(parts)


class Documents(Rows, frozen=True):
    """Scans the raw records of files, which a corpus stage reads in each of its passes.

    Attributes:
        takes_any_bytes: lines that are not UTF-8 are valid documents, unless the job skips bad records.
    """

    takes_any_bytes: bool = False

    @property
    def method(self) -> str:
        return f"read_{file_format(self.form).method}"

    def describe(self) -> str:
        return f"{file_format(self.form).method} ▸ documents"


class RawDocuments(Documents, frozen=True, kw_only=True):
    """Scans files that a corpus stage converts to JSON lines. Their content is validated only by their reader.

    Attributes:
        reader: the name of the function that reads them.
    """

    reader: str

    @property
    def method(self) -> str:
        return self.reader

    def describe(self) -> str:
        return self.reader.removeprefix("read_")


def _reader_of(scan: Text | Rows) -> str:
    """Returns the name of the API call that created a file scan; for a data frame, the call that imported it."""
    if (messages := messages_of(scan.paths)) is not None:
        return str(messages.source.reader_name)
    reader = "read_text" if scan.form is None else f"read_{file_format(scan.form).method or 'files'}"
    reader = options_of(scan.paths).origin.partition("(")[0] or reader
    return f"{reader}, extract" if getattr(scan.form, "pattern", "") else reader


Files = Text | Rows
"""Scans of files: the user's, or intermediate ones if the source has ``files_of``."""


class Objects(Operator, msgspec.Struct, frozen=True):
    """Scans in-memory objects that the program passed to ``from_items``."""

    items: tuple[Any, ...]

    @property
    def is_plain_row(self) -> bool:
        """Whether it is one row of built-in values, such as the result of an aggregation that gets no rows."""
        from mrcore.engine.python.literals import is_literal

        return len(self.items) == 1 and isinstance(self.items[0], dict) and is_literal(self.items[0])

    @property
    def method(self) -> str:
        return "from_items"

    def describe(self) -> str:
        return f"{len(self.items):,} items"


class StoredPart(msgspec.Struct, frozen=True):
    """A file of a cached dataset: text, a column file, or a run file with ``partitions`` partitions.

    The other fields are those of :class:`mrcore.runtime.stages.stage_outputs.MaterializedPart`.
    """

    path: bytes
    size: int
    payload: int
    partitions: int
    raw_bytes: int = 0
    rows: int = 0


class Stored(Operator, msgspec.Struct, frozen=True):
    """Scans a cached dataset that an earlier job of the program wrote, part by part.

    Rows with a known schema are in column files. A stage without tasks passes these on to :class:`MaterializedRows`
    scans.
    """

    parts: tuple[StoredPart, ...]
    parser: ParseLines | None  # None: the parts are not text
    owner: object  # the files exist as long as this object
    # The inputs of the job that wrote the cache, including those of any caches that it read.
    found: tuple[Found, ...] = ()
    columns: tuple[Column, ...] = ()  # the schema, if the parts are column files
    main_names: tuple[str, ...] = ()  # the classes and functions of __main__ that pickled elements refer to by name

    def main_definitions(self) -> dict[str, object]:
        """Returns what ``main_names`` mean now, which a job must send to its workers.

        A class that the program has defined again replaces the old one, as it does when the driver loads an element.
        """
        if not self.main_names:
            return {}
        from mrcore.engine.udf.by_value import DEFINITION_TYPES
        from mrcore.engine.udf.user_main import lookup_qualified_name

        values = {name: lookup_qualified_name("__main__", name) for name in self.main_names}
        return {name: value for name, value in values.items() if isinstance(value, DEFINITION_TYPES)}

    @property
    def method(self) -> str:
        return "cache"

    def describe(self) -> str:
        return "cached"


class Earlier(Operator, msgspec.Struct, frozen=True):
    """The base class of scans of an earlier stage's output."""

    stage: int  # its index in the graph

    def describe(self) -> str:
        return f"stage {self.stage}"


class Output(Earlier, frozen=True):
    """Scans the lines or elements of an earlier stage, part by part."""


class OrderedOutput(Output, frozen=True):
    """Scans an earlier stage's output in logical order, even though the reading stage shuffles it again."""


class MaterializedRows(Earlier, frozen=True):
    """Scans ``columns`` from the column files that an earlier stage wrote, part by part."""

    form: ColumnFiles
    columns: tuple[Column, ...]

    @property
    def method(self) -> str:
        return "with_row_index" if ROW_NUMBER in self.columns else ""


class RowsInParts(MaterializedRows, frozen=True, kw_only=True):
    """Scans column files with ``parts`` tasks, each of which reads the same number of rows."""

    parts: int


class Shuffled(Earlier, frozen=True):
    """The run files of an earlier stage. No map task reads them: reduce tasks merge them with those of their own stage.

    Attributes:
        source: the source of the map tasks that wrote the run files; None if reduce tasks wrote them.
    """

    source: Source | None = None

    def describe(self) -> str:
        return f"stage {self.stage}, already shuffled"


Scan = Text | Rows | Objects | Stored | Output | MaterializedRows | Shuffled
