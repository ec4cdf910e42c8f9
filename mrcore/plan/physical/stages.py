"""Stages: all that a driver needs to know of a plan to run it, and nothing about the machine that runs it.

A stage is a list of operators (:mod:`mrcore.engine.operators`), with at most one shuffle in it::

    scan ▸ operators ─┐
    scan ▸ operators ─┴▶ exchange ▸ reducer ▸ operators ▸ output
    └─── map tasks ───┘            └────── reduce tasks ───────┘

Without an exchange, map tasks write the output. The driver runs the stages in their order, and a stage reads only
earlier ones. The driver also decides about splits, numbers of tasks, memory, work files and workers.

A stage is *fused* if one kernel does all of its work, from the scan to the output, as for a word count, an
aggregation of rows or a chain of corpus steps. The tasks of any other stage get its operators, of which the row
kernels run as many as they can; see :mod:`mrcore.plan.physical.fusion`. :attr:`Stage.kind` implements everything that
differs between the kinds of stages.
"""

from __future__ import annotations

import functools
from typing import Any, Protocol, cast

import msgspec

from mrcore.engine.operators import Operator
from mrcore.engine.operators.row_spec import Clock, RowStep
from mrcore.engine.operators.user_functions import MapRowBatches, UserObject
from mrcore.plan.physical.outputs import Elements, Lines, Runs, Top
from mrcore.plan.physical.scans import Earlier, Files, MaterializedRows, Rows, Shuffled, Text
from mrcore.stages.kind import StageKind, kind_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from mrcore.engine.operators.pairs import GroupPairs
    from mrcore.engine.operators.row_shuffles import RowMerge, ShuffleKey, SortMergeJoin
    from mrcore.engine.operators.text import ParseLines
    from mrcore.formats.discovery.inputs import Found
    from mrcore.formats.row_form import Column, TableForm
    from mrcore.formats.text.text_options import TextOptions
    from mrcore.plan.physical.outputs import Emit
    from mrcore.plan.physical.scans import Scan


class Source(msgspec.Struct, frozen=True, dict=True):
    """One input of a stage: a scan and the map operators after it. Fusion caches its results in ``__dict__``."""

    read: Scan
    operators: tuple[Operator, ...] = ()
    sides: tuple[MaterializedRows, ...] = ()  # the build inputs of the broadcast hash joins among the operators
    files_of: int | None = None  # the stage that writes the scanned files; None: they are the job's input

    @property
    def reads_input(self) -> bool:
        """Whether the source scans the user's input files."""
        return isinstance(self.read, Files) and self.files_of is None

    @property
    def reads(self) -> list[int]:
        """The indexes of the earlier stages whose output the source reads."""
        stages = [scan.stage for scan in (*self.sides, self.read) if isinstance(scan, Earlier)]
        return stages if self.files_of is None else [*stages, self.files_of]

    @property
    def key(self) -> ShuffleKey | None:
        """The last operator if it produces the shuffle records of a sort, top-N or join, otherwise None."""
        if self.operators and self.operators[-1].is_shuffle_key:
            return cast("ShuffleKey", self.operators[-1])
        return None

    @property
    def row_batches(self) -> MapRowBatches | None:
        """The function that gets the scanned rows as record batches, if there is one."""
        return next((operator for operator in self.operators if isinstance(operator, MapRowBatches)), None)

    @property
    def leading_steps(self) -> tuple[RowStep, ...]:
        """The row steps that directly follow the scan. In a fused stage, there are no other operators."""
        steps = []
        for operator in self.operators:
            if not isinstance(operator, RowStep):
                break
            steps.append(operator)
        return tuple(steps)

    @property
    def is_in_order(self) -> bool:
        """Whether each file must be read in order, because every row advances the file's event time."""
        return any(isinstance(operator, Clock) and operator.is_ordered for operator in self.operators)

    def then(self, *operators: Operator) -> Source:
        """Returns the source with ``operators`` appended."""
        return msgspec.structs.replace(self, operators=(*self.operators, *operators))

    def renumbered(self, numbers: Sequence[int] | Mapping[int, int]) -> Source:
        """Returns the source with its references to earlier stages mapped through ``numbers``."""
        read = self.read
        if isinstance(read, Earlier):
            read = msgspec.structs.replace(read, stage=numbers[read.stage])
        sides = [msgspec.structs.replace(side, stage=numbers[side.stage]) for side in self.sides]
        return Source(read, self.operators, tuple(sides), None if self.files_of is None else numbers[self.files_of])


class Exchange(Operator, msgspec.Struct, frozen=True):
    """The shuffle. It decides which partition a key goes to.

    Attributes:
        by: ``hash``, ``function`` or ``range``. Range partitions ascend, so their concatenation is sorted.
        partitions: the number of partitions; None: the driver chooses it from the input size.
        partitioner: ``partitioner(key, partitions)``; its result is taken modulo the number of partitions.
        is_optional: neither the partitions nor their order matter, so groups that are complete need no shuffle.
    """

    by: str = "hash"
    partitions: int | None = None
    partitioner: UserObject | None = None
    is_optional: bool = False

    @property
    def calls_user(self) -> bool:
        return self.partitioner is not None

    def describe(self) -> str:
        by = f"key {self.by}" if self.partitioner is None else f"{self.partitioner}()"
        return f"by {by}" if self.partitions is None else f"by {by} in {self.partitions}"


class Cell(Protocol):
    """Keeps the output of a stage for later jobs of the program."""

    def fill(
        self,
        parts: Sequence[Any],
        parser: ParseLines | None,
        found: Sequence[Found],
        tmp: bytes,
        columns: tuple[Column, ...],
        main_names: Sequence[str],
    ) -> None:
        """Takes over the files of a job that is done; see :meth:`mrcore.runtime.cache.CacheCell.fill`."""


class Stage(msgspec.Struct, frozen=True, dict=True):
    """A unit of the physical plan: map tasks, optionally followed by a shuffle and reduce tasks.

    Attributes:
        sources: the scans and operators of the map tasks.
        exchange: the shuffle; None: map tasks write the output.
        after: the operators that follow the reducer.
        emit: the form of the output.
        ordered: the concatenation of the output parts must be in key order.
        kept: the output stays on disk until the job is done.
        cell: the cache that takes over the output when the job is done; see :class:`mrcore.plan.nodes.Cache`.
    """

    sources: tuple[Source, ...]
    exchange: Exchange | None = None
    reducer: StageKind | GroupPairs | None = None
    after: tuple[Operator, ...] = ()
    emit: Emit = Elements()
    ordered: bool = False
    kept: bool = False
    cell: Cell | None = None

    @property
    def operators(self) -> list[Operator]:
        """All of its operators, one source after the other."""
        map_operators = [operator for source in self.sources for operator in (source.read, *source.operators)]
        shuffle_operators = [operator for operator in (self.exchange, self.reducer) if operator is not None]
        return [*map_operators, *shuffle_operators, *self.after, self.emit]

    @property
    def kind(self) -> StageKind:
        """The object that implements the behaviour specific to this kind of stage."""
        return kind_of(self)

    @property
    def calls_user(self) -> bool:
        """Whether the stage runs user code."""
        return any(operator.calls_user for operator in self.operators)

    @property
    def merge(self) -> RowMerge | None:
        """The sort, top-N or join that its reduce tasks run, if any."""
        if not self.after:
            return None
        from mrcore.engine.operators.row_shuffles import RowMerge

        return self.after[0] if isinstance(self.after[0], RowMerge) else None

    @property
    def join(self) -> SortMergeJoin | None:
        """The sort-merge join that its reduce tasks run, if any."""
        if not self.after:
            return None
        from mrcore.engine.operators.row_shuffles import SortMergeJoin

        return self.after[0] if isinstance(self.after[0], SortMergeJoin) else None

    @property
    def reads(self) -> tuple[int, ...]:
        """The earlier stages that this one reads."""
        return tuple([stage for source in self.sources for stage in source.reads])

    @property
    def parser(self) -> ParseLines | None:
        """The operator that parses a fused stage's output lines into elements, or None if none is needed."""
        return self.kind.parser(self)

    @property
    def has_row_files(self) -> bool:
        """Whether the stage reads or writes rows, as opposed to only text, pairs and other Python objects."""
        for read in [source.read for source in self.sources]:
            if isinstance(read, Rows | MaterializedRows) or (isinstance(read, Text) and read.form is not None):
                return True
        return self.lines is not None and self.lines.format not in ("tsv", "text")

    def work_repr(self, reducer: object) -> str:
        """Returns the text that represents the stage's operators in its digest. They must all be plain data."""
        return repr(([source.operators for source in self.sources], reducer, self.after))

    @property
    def lines(self) -> Lines | None:
        """The stage's file output, or None if it has another kind of output."""
        emit = self.emit.then if isinstance(self.emit, Top) else self.emit
        return emit if isinstance(emit, Lines) else None

    @property
    def partition_by(self) -> tuple[str, ...]:
        """The columns by which its column files are partitioned."""
        return self.emit.partition_by if isinstance(self.emit, Lines) else ()

    @property
    def materialized_columns(self) -> tuple[Column, ...] | None:
        """The schema of the column files that the stage writes, or None if it writes none."""
        emit = self.emit
        return emit.columns if isinstance(emit, Lines) and emit.format == "rows" and emit.grouped is None else None

    @property
    def table(self) -> TableForm | None:
        """The format and schema that tasks write with pyarrow, or None.

        Parts that will be combined into one file are written as Arrow, which is the fastest to read back.
        """
        table = self.emit.table if isinstance(self.emit, Lines) else None
        return msgspec.structs.replace(table, form="arrow") if table is not None and self.ordered else table

    @property
    def part_options(self) -> TextOptions | None:
        """The compression and escaping that tasks apply to part files. For a single file, the driver applies them."""
        return self.emit.text if isinstance(self.emit, Lines) and not self.ordered else None

    @property
    def writer_bytes(self) -> int:
        """The bytes of memory needed to compress the stage's output."""
        if self.lines is None or self.lines.text is None:
            return 0
        from mrcore.formats.codecs.compression import MEMORY

        return MEMORY[self.lines.text.compression]

    @property
    def top(self) -> int | None:
        """The ``n`` of a ``top(n)`` output, or None for other outputs."""
        return self.emit.limit if isinstance(self.emit, Top) else None

    @property
    def limit(self) -> int | None:
        """The number of leading elements that are needed, or None if all are."""
        emit = self.emit.then if isinstance(self.emit, Top) else self.emit
        return emit.limit if isinstance(emit, Elements | Lines) else None


class StageGraph(msgspec.Struct, frozen=True, dict=True):
    """Stages, in an order in which they can run."""

    stages: tuple[Stage, ...]
    ends: tuple[int, ...]  # the indexes of the stages that produce results
    verify: bool = False  # test the algebraic properties that aggregates and combiners declare
    name: str = ""  # the job's display name; a single fused stage is named by its command instead
    # The number of leading stages that only write intermediate files; see mrcore.plan.physical.subplans.
    writers: int = 0
    # Printed if user functions use counters; see mrcore.plan.physical.counter_notes.
    counter_notes: tuple[str, ...] = ()
    is_stream: bool = False  # built for explain() of a stream, which has no map tasks to translate its functions

    @property
    def calls_user(self) -> bool:
        """Whether any stage runs user code."""
        return any(stage.calls_user for stage in self.stages)

    @property
    def inputs(self) -> list[Text | Rows]:
        """The scans of the user's input files."""
        sources = [source for stage in self.stages for source in stage.sources if source.files_of is None]
        return [source.read for source in sources if isinstance(source.read, Files)]

    @functools.cached_property
    def readers(self) -> list[list[int]]:
        """For each stage, the later stages that read it."""
        readers: list[list[int]] = [[] for _ in self.stages]
        for index, stage in enumerate(self.stages):
            for read in dict.fromkeys(stage.reads):
                readers[read].append(index)
        return readers

    def only(self, ends: Collection[int]) -> StageGraph:
        """Returns the graph reduced to the result stages ``ends`` and the stages that they depend on."""
        needed_stages = set(ends)
        for index in range(len(self.stages) - 1, -1, -1):
            if index in needed_stages:
                needed_stages.update(self.stages[index].reads)
        new_indexes = {index: new_index for new_index, index in enumerate(sorted(needed_stages))}
        replace = msgspec.structs.replace
        stages = [self.stages[index] for index in new_indexes]
        renumbered = tuple(
            [
                replace(stage, sources=tuple([source.renumbered(new_indexes) for source in stage.sources]))
                for stage in stages
            ]
        )
        kept_ends = tuple([new_indexes[end] for end in self.ends if end in needed_stages])
        return replace(
            self, stages=renumbered, ends=kept_ends, writers=sum(index < self.writers for index in new_indexes)
        )

    def maps_of(self, index: int) -> int:
        """Returns the stage whose map tasks read a stage's first source: itself, or one whose shuffle it shares."""
        read = self.stages[index].sources[0].read
        return read.stage if isinstance(read, Shuffled) and read.source is not None else index

    def files_of(self, index: int) -> list[Lines]:
        """Returns the outputs whose part files correspond to this stage's partitions, with no shuffle in between."""
        return self._files[index]

    @functools.cached_property
    def _files(self) -> list[list[Lines]]:
        """For every stage, the file outputs whose part files correspond to that stage's partitions."""
        outputs: list[list[Lines]] = [[] for _ in self.stages]
        for index in range(len(self.stages) - 1, -1, -1):
            stage = self.stages[index]
            if stage.cell is not None:  # later jobs read the same parts, so no sink may choose their number
                continue
            if index in self.ends and isinstance(stage.emit, Lines) and not stage.ordered:
                outputs[index].append(stage.emit)
            for reader in self.readers[index]:
                keeps_partitions = len(self.stages[reader].sources) == 1 and self.stages[reader].exchange is None
                if keeps_partitions or isinstance(stage.emit, Runs):
                    outputs[index] += outputs[reader]
        return outputs
