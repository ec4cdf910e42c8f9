"""Outputs: the last operator of a stage, which determines the form in which its tasks write their elements.

The reprs of these classes are a part of the digests by which a job resumes (:mod:`mrcore.runtime.identity`).
"""

from __future__ import annotations

import msgspec

from mrcore.engine.column_names import PIECE_KEY
from mrcore.engine.operators import Operator
from mrcore.engine.operators.row_spec import Grouping
from mrcore.engine.spec import GroupRows
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import Column, RowForm, TableForm
from mrcore.formats.text.text_options import TextOptions


class Elements(Operator, msgspec.Struct, frozen=True):
    """Elements for later stages or for the caller; if ``limit`` is set, only that many are needed.

    A fused stage writes them as lines; see :attr:`mrcore.plan.physical.stages.Stage.parser`.
    """

    limit: int | None = None

    def describe(self) -> str:
        return "elements" if self.limit is None else f"first {self.limit}"


class ElementParts(Elements, frozen=True, kw_only=True):
    """Elements for a later stage, in order, divided evenly among ``parts`` files."""

    parts: int

    def describe(self) -> str:
        return f"elements in {self.parts} equal parts"


class Lines(Operator, msgspec.Struct, frozen=True):
    """Output to files in a given format.

    Attributes:
        format: ``tsv``: key TAB value; ``text``: each element as is; ``csv``, ``jsonl``, ``parquet``, ``arrow``: that
            file format; ``rows``: column files for :class:`MaterializedRows`; ``records``: the merged counts or
            aggregate states of a fused stage.
        parts: the number of part files that the user asked for, if the shuffle does not set one; None: the driver
            chooses.
        columns: the schema, if the elements are rows.
        folders: the Hive partition columns, which are not in ``columns``.
        grouped: the aggregation that a later stage applies to the rows. If set, tasks pre-aggregate and write run files
            instead of lines.
        text: compression and escaping of the text; None: neither.
        limit: for ``rows`` written by a single task, the number of rows that are needed.
        partition_by: for ``rows``, the columns by which each file is partitioned.
    """

    format: str = "tsv"
    parts: int | None = None
    columns: tuple[Column, ...] = ()
    folders: tuple[Column, ...] = ()
    grouped: GroupRows | None = None
    text: TextOptions | None = None
    limit: int | None = None
    partition_by: tuple[str, ...] = ()

    def describe(self) -> str:
        if self.grouped is not None:
            return f"{show_grouping(self.grouped.grouping)} in each task"
        if self.limit is not None:
            return f"first {self.limit} ▸ column file"
        if self.partition_by:
            return f"column file, partitioned by {', '.join(self.partition_by)}"
        if self.format in COLUMNAR:
            return f"{self.format} files"
        return "column file" if self.format == "rows" else f"{self.format} lines"

    @property
    def is_of_column(self) -> bool:
        """Whether the output is text whose lines are the values of the only column, none of which is null."""
        return self.format == "text" and bool(self.columns)

    @property
    def is_compressed(self) -> bool:
        """Whether the text is compressed."""
        return self.text is not None and bool(self.text.compression)

    @property
    def table(self) -> TableForm | None:
        """The format and schema for pyarrow to write, or None unless the files are Parquet or Arrow."""
        return TableForm(self.format, self.columns) if self.format in COLUMNAR else None

    @property
    def ending(self) -> str:
        """The file name extension of the part files, which may be empty."""
        compression = "" if self.text is None else self.text.compression
        ending = ".tsv" if self.format == "tabs" else f".{self.format}"
        if not compression:
            return ending if self.table is not None or self.folders else ""
        from mrcore.formats.codecs.compression import ENDINGS

        return ("" if self.format in ("tsv", "text") else ending) + ENDINGS[compression]

    @property
    def head(self) -> bytes:
        """The header line with the column names, or empty if the format has none."""
        if self.format == "tsv":  # pairs, which have no names
            return b""
        from mrcore.formats.csv.csv_header import head_of

        return head_of(self.format, self.columns)


class RowSlice(Lines, frozen=True):
    """Column files of which later stages get the rows ``[start:stop]``; see :class:`mrcore.plan.nodes.Slice`.

    If ``limit`` is set, each task also stops after that many rows.
    """

    start: int = 0
    stop: int | None = None
    is_reversed: bool = False

    @property
    def cuts(self) -> bool:
        """Whether the slice may omit rows."""
        return bool(self.start) or self.stop is not None

    @property
    def last_rows(self) -> int:
        """The number of trailing rows that each task must keep, or 0 if any of its rows may be needed."""
        return max(0, -self.start)

    def positions(self, count: int) -> range:
        """Returns the indexes that the slice selects from ``count`` rows."""
        return range(count)[self.start : self.stop]

    def describe(self) -> str:
        steps = [f"rows [{self.start or ''}:{'' if self.stop is None else self.stop}]"] if self.cuts else []
        return " ▸ ".join([*steps, "column file, read backward" if self.is_reversed else "column file"])


class Top(Operator, msgspec.Struct, frozen=True):
    """The pairs of a fused stage with the largest numbers, largest first; pairs with equal numbers are sorted by key.

    Attributes:
        limit: the number of pairs.
        then: the form in which they are written.
    """

    limit: int
    then: Elements | Lines = Elements()

    def describe(self) -> str:
        return f"top {self.limit}"


class Number(Operator, msgspec.Struct, frozen=True):
    """A single number: the key count for a fused stage, and the sum of the elements for any other stage."""

    def describe(self) -> str:
        return "number"


class Runs(Operator, msgspec.Struct, frozen=True):
    """Run files as map tasks write them, without reduce tasks. Other stages merge them with their own."""

    def describe(self) -> str:
        return "shuffled for other stages"


class Records(Operator, msgspec.Struct, frozen=True):
    """The documents that a corpus stage keeps, byte for byte, in files of the same format as its input."""

    form: RowForm

    def describe(self) -> str:
        return "records"


class TokenShards(Operator, msgspec.Struct, frozen=True):
    """The token ids of the documents that a corpus stage keeps.

    Attributes:
        ending: the extension of the files that hold the ids. Other files are written next to them.
        typecode: the :mod:`array` type code of a token id.
    """

    ending: str
    typecode: str

    def describe(self) -> str:
        return "token shards"


Emit = Elements | Lines | Top | Number | Runs | Records | TokenShards


def show_grouping(grouping: Grouping) -> str:
    """Returns the text of an aggregation in ``explain()``."""
    by = grouping.by
    if grouping.is_of_pieces:
        by = by[: -len(PIECE_KEY)]
        text = f"session fragments by {', '.join(by)}" if by else "session fragments"
    else:
        text = f"group by {', '.join(by)}" if by else "aggregate"
    aggregates = ", ".join(map(str, grouping.aggregates))
    return f"{text}: {aggregates}" if aggregates else text
