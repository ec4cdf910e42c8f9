"""What a stream reads, computes and writes: plain data, as far as it has no functions of the user."""

from __future__ import annotations

import msgspec

from mrcore.engine.column_names import BOUNDS
from mrcore.engine.row_spec import Grouping, Pieces, RowStep, Windows
from mrcore.engine.spec import KeyExtraction, RowSource
from mrcore.formats.codecs.compression import ENDINGS
from mrcore.formats.row_form import Column, TableForm
from mrcore.formats.text.text_options import TextOptions

PANES = (Column("pane", "string"), Column("replaces", "json"))
"""Further columns of rows that may change: which kind of row it is, and of sessions whose place it takes."""


OF_OBJECTS = ("pairs", "elements")
"""Forms of lines that give back the same objects. An element that is no pair is the first column."""
TYPED = ("bytes", "number")
"""The types of the columns of these lines. Other values say what they are (:mod:`mrcore.kernels.python.output`)."""
ADDED = ".added"
"""Ends the names of files that have what an epoch has added to keys (:mod:`mrcore.streaming.worker.staged_states`)."""


class Output(msgspec.Struct, frozen=True):
    """The rows that come out, and the files that have them.

    Attributes:
        columns: of the rows.
        form: of their lines: ``csv``, ``jsonl``, ``tsv`` for pairs, ``text`` for other elements, ``tabs`` for rows of
            TSV, or one of :data:`OF_OBJECTS`.
        head: text before the first row of a file.
        table: the files have another form, which lines of CSV become.
        others: of further ends, which get the same lines.
        beside: what the last ends get: rows that no window takes.
        added: the numbers of the ends that also get what each epoch has added to a key.
        has_rows: False: no end wants more than that, so nobody keeps totals.
        text: what happens to the lines on their way into the files; None: nothing.
    """

    columns: tuple[Column, ...]
    form: str
    head: bytes
    table: TableForm | None = None
    others: tuple[Output, ...] = ()
    beside: RowsProgram | None = None
    added: tuple[int, ...] = ()
    has_rows: bool = True
    text: TextOptions | None = None

    @property
    def ends(self) -> tuple[Output, ...]:
        """The files of each end."""
        return (self, *self.others, *(() if self.beside is None else self.beside.output.ends))

    @property
    def ending(self) -> str:
        """What the names of the files end with."""
        form = self.form if self.table is None else self.table.form
        compression = "" if self.text is None else self.text.compression
        return {"tabs": "tsv", "text": "txt"}.get(form, form) + ENDINGS.get(compression, "")


class NativeProgram(msgspec.Struct, frozen=True, tag="native"):
    """Rows of files in windows of event time, and their groups, by native code.

    Attributes:
        source: the form of the files, the columns to read, and the steps up to the windows; it has no spans.
        grouping: of the rows behind the steps; its key begins with the bounds of their windows.
        after: steps on the rows of groups.
        raw: the bytes of compressed files are taken as they are.
        functions: a digest of those of the user that get the rows of groups; empty: there are none.
    """

    source: RowSource
    grouping: Grouping
    after: tuple[RowStep, ...]
    output: Output
    raw: bool = False
    functions: str = ""

    @property
    def results(self) -> tuple[Column, ...]:
        """The columns of the rows of groups."""
        return self.grouping.results

    @property
    def windows(self) -> Windows:
        """The step that puts rows into windows, which is the last one."""
        last = self.source.steps[-1]
        assert isinstance(last, Windows) and self.grouping.by[:2] == BOUNDS
        return last


class SessionProgram(msgspec.Struct, frozen=True, tag="sessions"):
    """The same with sessions.

    Attributes:
        source: as of :class:`NativeProgram`; its last step makes pieces of sessions.
        pieces: the groups of these.
        grouping: of the sessions.
        grace: microseconds for which late rows change a session that is closed.
        panes: :data:`PANES`, if rows may change.
        raw, functions: as of :class:`NativeProgram`.
    """

    source: RowSource
    pieces: Grouping
    grouping: Grouping
    after: tuple[RowStep, ...]
    output: Output
    grace: int = 0
    panes: tuple[Column, ...] = ()
    raw: bool = False
    functions: str = ""

    @property
    def results(self) -> tuple[Column, ...]:
        """The columns of the rows of groups."""
        return (*self.grouping.results, *self.panes)

    @property
    def gap(self) -> int:
        """Microseconds without a row that end a session."""
        last = self.source.steps[-1]
        assert isinstance(last, Pieces)
        return last.gap

    @property
    def close_delay(self) -> int:
        """See :data:`mrcore.windowing.times.CLOSE_DELAY`."""
        last = self.source.steps[-1]
        assert isinstance(last, Pieces)
        return last.close_delay


FedProgram = NativeProgram | SessionProgram
"""Windows whose rows come from Python functions. Its source has their columns, and stands for no files."""


class PythonProgram(msgspec.Struct, frozen=True, tag="python"):
    """The same by Python functions, which are not data.

    Attributes:
        source: the form of the files, and the columns to read; None: they are text.
        functions: a digest of those that take what is read, and of those of the user.
        raw: as of :class:`NativeProgram`.
        native: takes the rows that the functions make. None: there are no windows, or Python keeps them.
    """

    source: RowSource | None
    output: Output
    functions: str = ""
    raw: bool = False
    native: FedProgram | None = None


class PairProgram(msgspec.Struct, frozen=True, tag="pairs"):
    """What Python functions make of the pairs of each key, whenever it has got new ones.

    Attributes:
        source, functions, raw: as of :class:`PythonProgram`.
    """

    source: RowSource | None
    output: Output
    functions: str
    raw: bool = False


class CountProgram(msgspec.Struct, frozen=True, tag="count"):
    """The number of each key in text, whenever it has changed; keys that occur fewer than ``least`` times have none.

    ``raw`` is as of :class:`NativeProgram`.
    """

    keys: KeyExtraction
    least: int
    output: Output
    raw: bool = False


class RowsProgram(msgspec.Struct, frozen=True, tag="rows"):
    """Rows that come out as they are read, after steps.

    Attributes:
        source: the form of the files, the columns to read, and the steps; it has no spans.
        raw: as of :class:`NativeProgram`.
    """

    source: RowSource
    output: Output
    raw: bool = False


class GroupProgram(msgspec.Struct, frozen=True, tag="groups"):
    """Groups of rows without windows, whenever rows have come to them.

    Attributes:
        source: the form of the files, the columns to read, and the steps on rows; it has no spans.
        after: steps on the rows of groups.
        raw: as of :class:`NativeProgram`.
    """

    source: RowSource
    grouping: Grouping
    after: tuple[RowStep, ...]
    output: Output
    raw: bool = False

    @property
    def results(self) -> tuple[Column, ...]:
        """The columns of the rows of groups."""
        return self.grouping.results


StreamProgram = (
    NativeProgram | SessionProgram | PythonProgram | PairProgram | CountProgram | GroupProgram | RowsProgram
)


def has_functions(program: StreamProgram) -> bool:
    """Whether functions belong to a program, which are not data."""
    behind = isinstance(program, NativeProgram | SessionProgram) and program.functions
    return bool(behind) or isinstance(program, PythonProgram | PairProgram)
