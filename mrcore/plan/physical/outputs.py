"""Outputs: the last operator of a stage, which says in which form its tasks leave their elements.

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
    """Elements for later stages or for the caller, of which only the first ``limit`` may be wanted.

    A fused stage writes them as lines; see :attr:`mrcore.plan.physical.stages.Stage.parser`.
    """

    limit: int | None = None

    def describe(self) -> str:
        return "elements" if self.limit is None else f"first {self.limit}"


class ElementParts(Elements, frozen=True, kw_only=True):
    """Elements for a later stage, in their order, in ``parts`` files that have equally many."""

    parts: int

    def describe(self) -> str:
        return f"elements in {self.parts} equal parts"


class Lines(Operator, msgspec.Struct, frozen=True):
    """Lines: with ``tsv`` key TAB value, with ``text`` each element as it is, with ``csv`` rows, with ``jsonl`` JSON.
    With ``parquet`` and ``arrow``, rows in files of their own; with ``rows``, column files for
    :class:`MaterializedRows`.
    With ``records``, a fused stage writes its counts or the states of its groups as it has merged them.

    Attributes:
        parts: number of part files that the user wants, if the shuffle itself does not set one; None: the driver
            chooses.
        columns: of rows.
        folders: further columns, whose values are the names of folders.
        grouped: groups that a later stage makes of the rows. The tasks make them instead of lines, and leave run files.
        text: what happens to the text on its way into the files; None: nothing.
        limit: of ``rows`` that a single task leaves: only so many are wanted.
        partition_by: of ``rows``: the columns by which each file is partitioned.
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
    def table(self) -> TableForm | None:
        """What pyarrow writes, if the files are Parquet or Arrow."""
        return TableForm(self.format, self.columns) if self.format in COLUMNAR else None

    @property
    def ending(self) -> str:
        """What the names of part files end with."""
        compression = "" if self.text is None else self.text.compression
        ending = ".tsv" if self.format == "tabs" else f".{self.format}"
        if not compression:
            return ending if self.table is not None or self.folders else ""
        from mrcore.formats.codecs.compression import ENDINGS

        return ("" if self.format in ("tsv", "text") else ending) + ENDINGS[compression]

    @property
    def head(self) -> bytes:
        """What a file begins with: a line of the columns' names."""
        if self.format == "tsv":  # pairs, which have no names
            return b""
        from mrcore.formats.csv.csv_header import head_of

        return head_of(self.format, self.columns)


class RowSlice(Lines, frozen=True):
    """Column files of which later stages get the rows ``[start:stop]``; see :class:`mrcore.plan.nodes.Slice`.

    With ``limit``, tasks stop after so many rows, too.
    """

    start: int = 0
    stop: int | None = None
    is_reversed: bool = False

    @property
    def cuts(self) -> bool:
        """Whether it may leave out rows."""
        return bool(self.start) or self.stop is not None

    @property
    def last_rows(self) -> int:
        """How many last rows of each task include all that are wanted of it; 0 if any may be."""
        return max(0, -self.start)

    def positions(self, count: int) -> range:
        """Returns which of so many rows are wanted."""
        return range(count)[self.start : self.stop]

    def describe(self) -> str:
        steps = [f"rows [{self.start or ''}:{'' if self.stop is None else self.stop}]"] if self.cuts else []
        return " ▸ ".join([*steps, "column file, read backward" if self.is_reversed else "column file"])


class Top(Operator, msgspec.Struct, frozen=True):
    """The pairs of a fused stage with the largest numbers, largest first; pairs with equal numbers are sorted by key.

    Attributes:
        limit: how many.
        then: the form in which they are left.
    """

    limit: int
    then: Elements | Lines = Elements()

    def describe(self) -> str:
        return f"top {self.limit}"


class Number(Operator, msgspec.Struct, frozen=True):
    """One number: of a fused stage how many keys there are, of any other the sum of the elements."""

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
        ending: of the names of the files with the ids. Others lie beside them.
        typecode: of an id, as :mod:`array` has it.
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
