"""Stages: all that a driver needs to know of a plan to run it, and nothing about the machine that runs it.

A stage reads its sources and runs the chain of each. An exchange sends the results to their partitions, where they are
folded. More steps may follow, and the stage leaves its output in the form that :data:`Emit` names::

    source ▸ chain ─┐
    source ▸ chain ─┴▶ exchange ▸ fold ▸ after ▸ emit

Without an exchange, ``fold`` and ``after`` are empty, and map tasks alone make the output. The driver decides about
spans of files, numbers of tasks, memory, work files and workers. It runs the stages in their order; a stage reads only
earlier ones.

A native stage runs no Python function. If it reads text, it cuts this into keys, and its aggregate is ``Counting`` or
``Postings`` of :mod:`mrcore.plan.nodes`, or :class:`Different`; or it sorts the lines by a ``LineOrder``. If it reads
rows, its aggregate is a ``Grouping``. In a Python stage, too, native code finds the keys of text; everything else is in
the programs that :func:`mrcore.plan.physical.programs.programs_of` makes.
"""

from __future__ import annotations

import functools
from typing import Any

import msgspec

from mrcore.engine.row_spec import Clock, Grouping, RowStep, Sampling
from mrcore.engine.spec import GroupRows, KeyExtraction
from mrcore.formats.line_order import LineOrder
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import Column, ColumnFiles, RowForm, TableForm
from mrcore.formats.text_options import TextOptions
from mrcore.plan.nodes import LINES, Hooks

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence
    from typing import TypeAlias

    from mrcore.engine.row_spec import Lookup
    from mrcore.engine.udf.program import Step
    from mrcore.formats.inputs import Found
    from mrcore.plan.physical.operators import HashJoin, RowOperator, ShuffleKey


class Text(msgspec.Struct, frozen=True):
    """The keys of text files: lines, words or n-grams. With ``form``, the text is the values of a column."""

    paths: tuple[str | bytes, ...]
    keys: KeyExtraction = LINES
    encoding: str | None = None  # keys are str of this encoding; None: they are bytes
    raw: bool = False  # read the bytes as they are, even if a file looks compressed
    form: RowForm | None = None
    column: Column | None = None
    cut: bytes = b""  # of a stream, encoded: the files count up to there; empty: all of them does


class Rows(msgspec.Struct, frozen=True):
    """The rows of files, with some of their columns; with ``sample``, some of the rows.

    ``inner`` are columns inside the values of these, which only steps look at.
    """

    paths: tuple[str | bytes, ...]
    form: RowForm
    columns: tuple[Column, ...]
    raw: bool = False
    steps: tuple[RowStep, ...] = ()
    sample: Sampling | None = None
    inner: tuple[Column, ...] = ()
    cut: bytes = b""  # of a stream, encoded: the files count up to there; empty: all of them does


Files = Text | Rows
"""What is read from files of the user."""


class Objects(msgspec.Struct, frozen=True):
    """Objects of the program."""

    items: tuple[Any, ...]


class StoredPart(msgspec.Struct, frozen=True):
    """A file of a cached dataset: text, a column file, or a run file with ``partitions`` partitions.

    The other fields are those of :class:`mrcore.runtime.stages.left_parts.LeftPart`.
    """

    path: bytes
    size: int
    payload: int
    partitions: int
    raw_bytes: int = 0
    rows: int = 0


class Stored(msgspec.Struct, frozen=True):
    """The elements of a cached dataset as an earlier job of the program left them, part after part.

    Rows of known columns are in column files. A stage without tasks hands them on to readers of :class:`LeftRows`.
    """

    parts: tuple[StoredPart, ...]
    read: Callable[[bytes], Any] | None  # makes an element of a line; None: the parts are run files
    owner: Any  # the files exist as long as this object
    found: tuple[Found, ...] = ()  # the inputs of the job that made the elements, and of those whose elements it read
    columns: tuple[Column, ...] = ()  # of such rows


class Output(msgspec.Struct, frozen=True):
    """The output of an earlier stage, part after part."""

    stage: int  # its index in the graph


class LeftRows(msgspec.Struct, frozen=True):
    """The rows that an earlier stage left in column files, part after part; some of their columns."""

    stage: int
    form: ColumnFiles
    columns: tuple[Column, ...]
    steps: tuple[RowStep, ...] = ()


class Shuffled(msgspec.Struct, frozen=True):
    """Run files of an earlier stage, see :class:`Runs`. Reduce tasks merge them with what the other sources give."""

    stage: int
    text: Text | None = None  # the text whose keys they hold, if a native stage made them
    source: Source | None = None  # what the map tasks read that made them, if these ran functions


Earlier = Output | LeftRows | Shuffled
"""What is read of an earlier stage."""


class Call(msgspec.Struct, frozen=True):
    """A step of a chain. Its kind is one of :data:`mrcore.kernels.chain.STEPS`, or, for the first, ``batches``."""

    kind: str
    code: Callable[..., Any]
    join: Lookup | None = None  # the step is this broadcast hash join, and ``code`` only a placeholder


class Chain(msgspec.Struct, frozen=True):
    """Steps that a task runs on each element, and the hooks that it calls before and after them.

    Attributes:
        operator: the sort or join that makes the rows for the first call. It is in a stage's ``after``, unless several
            stages read the output of its shuffle.
        key: turns the rows after the last call into the shuffle records of a sort or join.
    """

    calls: tuple[Call, ...] = ()
    hooks: Hooks = Hooks()
    operator: RowOperator | None = None
    key: ShuffleKey | None = None

    @property
    def steps(self) -> tuple[Step, ...]:
        """The Python implementation of the whole chain."""
        first, last = [[] if one is None else [one.python()] for one in (self.operator, self.key)]
        return (*first, *[(call.kind, call.code) for call in self.calls], *last)


class Source(msgspec.Struct, frozen=True):
    """What map tasks read, and the steps that they run on it."""

    read: Text | Rows | Objects | Output | LeftRows | Shuffled | Stored
    chain: Chain = Chain()
    sides: tuple[LeftRows, ...] = ()  # the build inputs of the broadcast hash joins in the chain

    @property
    def is_in_order(self) -> bool:
        """Whether a row of a file depends on those before it, because event time moves with each."""
        steps = self.read.steps if isinstance(self.read, Rows) else ()
        taken = (*steps, *[getattr(call.code, "step", None) for call in self.chain.calls])
        return any(isinstance(step, Clock) and step.is_ordered for step in taken)

    def renumbered(self, numbers: Sequence[int] | Mapping[int, int]) -> Source:
        """Returns the source that reads earlier stages by their new numbers."""
        replace, read = msgspec.structs.replace, self.read
        if isinstance(read, Earlier):
            read = replace(read, stage=numbers[read.stage])
        return replace(self, read=read, sides=tuple([replace(side, stage=numbers[side.stage]) for side in self.sides]))


class Exchange(msgspec.Struct, frozen=True):
    """Decides which partition a key goes to.

    Attributes:
        by: ``hash``, ``function``, or ``range``: partitions ascend, so that all of them, one after the other, are
            sorted.
        partitions: None: the driver chooses, by the number of bytes that it finds.
        partitioner: ``partitioner(key, partitions)``; its result is taken modulo the number of partitions.
        is_optional: neither the partitions nor their order matter, so groups that are complete need no shuffle.
    """

    by: str = "hash"
    partitions: int | None = None
    partitioner: Callable[[Any, int], int] | None = None
    is_optional: bool = False


class Different(msgspec.Struct, frozen=True):
    """Keeps each distinct element once; with ``approx``, only estimates how many there are."""

    approx: bool = False


class Fold(msgspec.Struct, frozen=True):
    """What becomes of the values of a key. If all fields are left out, a key keeps all of its values.

    Attributes:
        aggregate: for a native stage see the module; for a Python stage one as in :mod:`mrcore.engine.aggregates`.
        combine, reduce: functions of a job's class; see :class:`mrcore.plan.nodes.Group`.
        each: make no groups, but give all pairs, sorted by key.
        early: map tasks fold their own values, too.
    """

    aggregate: Any = None
    combine: Callable[..., Any] | None = None
    reduce: Callable[..., Any] | None = None
    each: bool = False
    early: bool = False


class Elements(msgspec.Struct, frozen=True):
    """Elements for later stages or for the caller, of which only the first ``limit`` may be wanted.

    A native stage writes them as lines, for which :func:`mrcore.plan.functions.native_lines.reader_of` returns a
    reader.
    """

    limit: int | None = None


class Lines(msgspec.Struct, frozen=True):
    """Lines: with ``tsv`` key TAB value, with ``text`` each element as it is, with ``csv`` rows, with ``jsonl`` JSON.
    With ``parquet`` and ``arrow``, rows in files of their own; with ``rows``, column files for :class:`LeftRows`.
    With ``records``, a native stage writes its counts or the states of its groups as it has merged them.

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
        from mrcore.formats.compression import ENDINGS

        return ("" if self.format in ("tsv", "text") else ending) + ENDINGS[compression]

    @property
    def head(self) -> bytes:
        """What a file begins with: a line of the columns' names."""
        if self.format == "tsv":  # pairs, which have no names
            return b""
        from mrcore.formats.csv_header import head_of

        return head_of(self.format, self.columns)


class Top(msgspec.Struct, frozen=True):
    """The pairs of a native stage with the largest numbers, largest first; pairs with equal numbers are sorted by key.

    Attributes:
        limit: how many.
        then: the form in which they are left.
    """

    limit: int
    then: Elements | Lines = Elements()


class Number(msgspec.Struct, frozen=True):
    """One number: in a native stage how many keys there are, in a Python stage the sum of the elements."""


class Runs(msgspec.Struct, frozen=True):
    """Run files as map tasks write them, without reduce tasks. Other stages merge them with their own."""


Emit: TypeAlias = "Elements | Lines | Top | Number | Runs"


class Stage(msgspec.Struct, frozen=True):
    """A shuffle with the tasks before and behind it, or map tasks alone; see the module.

    Attributes:
        ordered: its parts, one after the other, must be in the order of their keys.
        kept: its output stays on disk until the job is done.
        cell: takes over the output when the job is done; see :class:`mrcore.plan.nodes.Cache`.
        why_python: why the stage is not native; empty: it is native.
        corpus: a :class:`mrcore.corpus.planning.CorpusStage`, which splits the sources and runs instead.
    """

    sources: tuple[Source, ...]
    exchange: Exchange | None = None
    fold: Fold | None = None
    after: Chain = Chain()
    emit: Emit = Elements()
    ordered: bool = False
    kept: bool = False
    cell: Any = None
    why_python: str = ""
    corpus: Any = None

    @property
    def is_native(self) -> bool:
        """Whether the stage runs no Python function."""
        return not self.why_python

    @property
    def grouping(self) -> Grouping | None:
        """What a native stage makes of rows; None: it reads text."""
        found = self.fold and self.fold.aggregate
        return found if isinstance(found, Grouping) else None

    @property
    def line_order(self) -> LineOrder | None:
        """The order by which a native stage sorts the lines of its text; None: it sorts none."""
        found = self.fold and self.fold.aggregate
        return found if isinstance(found, LineOrder) else None

    @property
    def join(self) -> HashJoin | None:
        """The hash join that its reduce tasks run, if any."""
        if self.after.operator is None:
            return None
        from mrcore.plan.physical.operators import HashJoin

        return self.after.operator if isinstance(self.after.operator, HashJoin) else None

    @property
    def is_sketched(self) -> bool:
        """Whether the map tasks of a native stage do all of its work, by a sketch of the keys or by counting them."""
        return self.exchange is None or (self.fold is not None and self.fold.aggregate == Different(approx=True))

    @property
    def reads(self) -> tuple[int, ...]:
        """The earlier stages that this one reads."""
        reads = [read for source in self.sources for read in (*source.sides, source.read)]
        return tuple([read.stage for read in reads if isinstance(read, Earlier)])

    @property
    def text(self) -> Text:
        """The text whose keys a native stage counts, or lets another stage count."""
        (source,) = self.sources
        read = source.read.text if isinstance(source.read, Shuffled) else source.read
        assert isinstance(read, Text)
        return read

    @property
    def lines(self) -> Lines | None:
        """How the stage writes text; None: it writes none."""
        emit = self.emit.then if isinstance(self.emit, Top) else self.emit
        return emit if isinstance(emit, Lines) else None

    @property
    def partition_by(self) -> tuple[str, ...]:
        """The columns by which its column files are partitioned."""
        return self.emit.partition_by if isinstance(self.emit, Lines) else ()

    @property
    def left_columns(self) -> tuple[Column, ...] | None:
        """The columns of the column files that it leaves; None: it leaves none."""
        emit = self.emit
        return emit.columns if isinstance(emit, Lines) and emit.format == "rows" and emit.grouped is None else None

    @property
    def table(self) -> TableForm | None:
        """What its tasks write with pyarrow. The parts of one file are Arrow, which is the quickest to read again."""
        table = self.emit.table if isinstance(self.emit, Lines) else None
        return msgspec.structs.replace(table, form="arrow") if table is not None and self.ordered else table

    @property
    def part_options(self) -> TextOptions | None:
        """What its tasks do with the text of their part files. For one file, the driver sees to it."""
        return self.emit.text if isinstance(self.emit, Lines) and not self.ordered else None

    @property
    def writer_bytes(self) -> int:
        """The memory that it takes to compress its result."""
        if self.lines is None or self.lines.text is None:
            return 0
        from mrcore.formats.compression import MEMORY

        return MEMORY[self.lines.text.compression]

    @property
    def limit(self) -> int | None:
        """How many elements are wanted, which are the first ones; None: all."""
        emit = self.emit.then if isinstance(self.emit, Top) else self.emit
        return emit.limit if isinstance(emit, Elements | Lines) else None


class StageGraph(msgspec.Struct, frozen=True, dict=True):
    """Stages, in an order in which they can run."""

    stages: tuple[Stage, ...]
    ends: tuple[int, ...]  # the stages that make results
    verify: bool = False  # test whether aggregates and combiners keep their promises
    name: str = ""  # of the job, for people; a single native stage is called by its verb instead
    prepare: Any = None  # stores what the job reads, and yields the graph to run instead; see mrcore.corpus.planning

    @property
    def inputs(self) -> list[Text | Rows]:
        """The files of the user that the stages read."""
        return [source.read for stage in self.stages for source in stage.sources if isinstance(source.read, Files)]

    @functools.cached_property
    def readers(self) -> list[list[int]]:
        """For each stage, the later stages that read it."""
        found: list[list[int]] = [[] for _ in self.stages]
        for index, stage in enumerate(self.stages):
            for read in dict.fromkeys(stage.reads):
                found[read].append(index)
        return found

    def only(self, ends: Collection[int]) -> StageGraph:
        """Returns the graph of some of the ends, without the stages that only other ends need."""
        wanted = set(ends)
        for index in range(len(self.stages) - 1, -1, -1):
            if index in wanted:
                wanted.update(self.stages[index].reads)
        numbers = {index: number for number, index in enumerate(sorted(wanted))}
        replace, stages = msgspec.structs.replace, [self.stages[index] for index in numbers]
        made = tuple([replace(one, sources=tuple([s.renumbered(numbers) for s in one.sources])) for one in stages])
        return replace(self, stages=made, ends=tuple([numbers[end] for end in self.ends if end in wanted]))

    def maps_of(self, index: int) -> int:
        """Returns the stage whose map tasks read a native stage's text: itself, or the one whose shuffle it shares."""
        read = self.stages[index].sources[0].read
        return read.stage if isinstance(read, Shuffled) and read.text is not None else index

    def files_of(self, index: int) -> list[Lines]:
        """Returns what ends write to part files that are this stage's partitions: no other exchange is in between."""
        return self._files[index]

    @functools.cached_property
    def _files(self) -> list[list[Lines]]:
        found: list[list[Lines]] = [[] for _ in self.stages]
        for index in range(len(self.stages) - 1, -1, -1):
            stage = self.stages[index]
            if stage.cell is not None:  # later jobs read the same parts, so no end can choose their number
                continue
            if index in self.ends and isinstance(stage.emit, Lines) and not stage.ordered:
                found[index].append(stage.emit)
            for reader in self.readers[index]:
                follows = len(self.stages[reader].sources) == 1 and self.stages[reader].exchange is None
                if follows or isinstance(stage.emit, Runs):
                    found[index] += found[reader]
        return found
