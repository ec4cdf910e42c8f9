"""Makes the specs of tasks that call Python functions, and writes the files that they read: programs and items."""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
import sys
from typing import Any

import msgspec

from mrcore.engine.spec import (
    NO_DOCUMENT,
    CallFunctions,
    Elements,
    ElementSource,
    PartWrite,
    RowSource,
    RunSource,
    ShuffleWrite,
    Span,
    TaskSpec,
    TextSource,
)
from mrcore.engine.udf.pickling import ProgramPickler, dump_item
from mrcore.engine.udf.program import write_program
from mrcore.errors import UserCodeError
from mrcore.formats.row_form import Columnar, ColumnFiles, JsonLines
from mrcore.kernels.codec import encode_values, show_kinds
from mrcore.plan.digests import digest_of
from mrcore.plan.physical.native_rows import batches_of, columns_read, doing_of, feeding_of
from mrcore.plan.physical.partitions import python_partitions, shuffle_of
from mrcore.plan.physical.programs import calls_users_code, programs_of
from mrcore.plan.physical.scan_conditions import conditions_on
from mrcore.plan.physical.stages import (
    Call,
    Chain,
    LeftRows,
    Lines,
    Objects,
    Output,
    Rows,
    Runs,
    Shuffled,
    Source,
    Stored,
    Text,
)
from mrcore.runtime.stages.left_splits import split_left, split_rows
from mrcore.runtime.stages.native_tasks import text_sources

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.row_spec import Lookup
    from mrcore.engine.spec import Code, Operator, Target, TaskResult
    from mrcore.engine.udf.program import Program
    from mrcore.plan.options import Options
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import Stage, StageGraph, StoredPart
    from mrcore.runtime.stages.left_parts import LeftPart, LeftParts
    from mrcore.runtime.stages.native_tasks import Grant
    from mrcore.runtime.stages.pipelines import Pipeline
    from mrcore.runtime.stages.table_steps import Table
    from mrcore.storage.budget import DiskBudget
    from mrcore.storage.workdir import WorkDir

ITEM_TASKS = 16  # most tasks among which the items of a source are divided


class PythonTasks:
    """Makes the specs of all stages with Python functions. The constructor writes their programs and items.

    Args:
        left: the output of earlier stages, as soon as they are done.

    Raises:
        SerializationError: something cannot be pickled; the error names it.
    """

    def __init__(
        self, graph: StageGraph, options: Options, sizing: Sizing, grant: Grant, work: WorkDir, disk: DiskBudget,
        left: LeftParts,
    ) -> None:  # fmt: skip
        self._graph, self._sizing, self._grant, self._work, self._disk = graph, sizing, grant, work, disk
        self._left, self._skips = left, options.retries.skip_bad
        self._compresses = sizing.compresses_buckets(options)
        self._files: dict[tuple[int, int], Sequence[TextSource | RowSource]] = {}
        self._codes: dict[tuple[int, int], Code] = {}
        self._items: dict[tuple[int, int], list[Elements]] = {}
        self._item_bytes: dict[int, int] = {}
        self._sources: dict[int, tuple[Source, ...]] = {}  # of the joins that have changed theirs at run time
        sent: dict[str, Any] = {}  # classes and functions of __main__, by name
        python = [index for index, stage in enumerate(graph.stages) if not stage.is_native]
        for index in python:
            for number, source in enumerate(graph.stages[index].sources):
                if isinstance(source.read, Objects):
                    self._write_items((index, number), source.read.items, sent)
        limits: dict[str, Any] = {"ceiling": sizing.ceiling, "memory": options.task.memory or 0}
        has_users = calls_users_code(graph)
        # All stages are pickled together, so that they share the globals of the user's script.
        programs = {index: programs_of(graph, index) for index in python} if has_users else {}
        pickler = ProgramPickler([*itertools.chain(*programs.values())], sent.values()) if has_users else None
        if pickler is not None and options.cluster is not None:
            from mrcore.engine.udf.libraries import imported_libraries

            limits["libraries"] = imported_libraries(pickler.files, sys.path, of_main=True)
        self._programs: dict[bytes, tuple[Program, Code]] = {}  # the rounds of a loop have the same functions
        self._write_program = functools.partial(write_program, pickler=pickler, has_users=has_users)
        self._limits = limits
        for index in python:
            join = graph.stages[index].join
            if has_users:
                self._codes |= {(index, at): self._write(program) for at, program in enumerate(programs[index])}
            elif join is None or not (join.is_unordered or join.build):  # else it may need other programs
                self._code(index, 0)

    def _write(self, program: Program) -> Code:
        if (key := digest_of(program)) not in self._programs:
            path = self._fresh(f"program-{len(self._programs)}")
            code = self._write_program(path, program)
            self._programs[key] = program, msgspec.structs.replace(code, name=os.path.basename(path), **self._limits)
        return self._programs[key][1]

    def _code(self, index: int, number: int) -> Code:
        """Returns the program of a source. It writes those of the stage if that is not done."""
        if (index, number) not in self._codes:
            graph = self._graph
            if index in self._sources:
                stage = msgspec.structs.replace(graph.stages[index], sources=self._sources[index])
                stages = (*graph.stages[:index], stage, *graph.stages[index + 1 :])
                graph = msgspec.structs.replace(graph, stages=stages)
            self._codes |= {(index, at): self._write(program) for at, program in enumerate(programs_of(graph, index))}
        return self._codes[index, number]

    @property
    def places(self) -> tuple[bytes, ...] | None:
        """Where the modules of users' functions come from; None if there are no such functions."""
        return next((code.places for code in self._codes.values()), None) or None

    def tasks_most(self, index: int) -> int:
        """Returns how many tasks of a first stage can run at a time, as far as that is known before it runs."""
        stage = self._graph.stages[index]
        maps = sum(1 for number, source in enumerate(stage.sources) for _ in self._reads(index, number, source))
        return maps if stage.exchange is None else max(maps, self.partitions(index))

    def partitions(self, index: int) -> int:
        """Returns a stage's number of partitions: that of the run files it merges, or one that suits what it reads.

        If only one stage reads the run files that this one writes, both together decide.
        """
        if shuffled := self.shuffled(index):
            return shuffled[0].partitions
        readers = self._graph.readers[index]
        last = readers[0] if isinstance(self._graph.stages[index].emit, Runs) and len(readers) == 1 else index
        stages = tuple(dict.fromkeys((index, last)))
        splits = [found for (stage, _), found in self._sizing.splits.items() if stage in stages]
        known, density = all(found.is_known for found in splits), max([found.density for found in splits], default=1)
        read_bytes = sum(map(self._bytes_read, stages))
        return python_partitions(self._graph, last, read_bytes, known=known, density=density)

    def sources(self, index: int) -> tuple[Source, ...]:
        """Returns what the map tasks of a stage read, after :meth:`read_written` and :meth:`add_filter`."""
        return self._sources.get(index, self._graph.stages[index].sources)

    def rows_read(self, index: int, number: int) -> list[RowSource]:
        """Returns what each map task of a source of rows reads."""
        return [read for read in self._reads(index, number, self.sources(index)[number]) if isinstance(read, RowSource)]

    def read_written(self, index: int, number: int, rows: Pipeline) -> None:
        """Has a source of a join read column files with the rows that its steps have made."""
        chain = Chain(key=self.sources(index)[number].chain.key)
        source = Source(LeftRows(index, ColumnFiles(), rows.columns), chain)
        self._change(index, number, source, rows.sources(self._sizing.slots))

    def reads_written(self, index: int, spec: TaskSpec) -> bool:
        """Whether a map task reads a source of :meth:`read_written`."""
        sources = [(number, one.read) for number, one in enumerate(self._sources.get(index, ()))]
        written = [number for number, read in sources if isinstance(read, LeftRows) and read.stage == index]
        return any(spec.source is read for number in written for read in self._files[index, number])

    def add_filter(self, index: int, number: int, step: Lookup, table: Table) -> None:
        """Has a source of a join apply a runtime filter after its other steps."""
        from mrcore.plan.functions.operator_functions import unfiltered

        replace, source, reads = msgspec.structs.replace, self.sources(index)[number], self.rows_read(index, number)
        call = Call("filter", unfiltered, replace(step, side=len(source.sides)))
        source = replace(source, chain=replace(source.chain, calls=(*source.chain.calls, call)))
        self._change(index, number, source, [replace(read, sides=(*read.sides, table.source)) for read in reads])

    def _change(self, index: int, number: int, source: Source, reads: Sequence[RowSource]) -> None:
        sources = self.sources(index)
        self._sources[index], self._files[index, number] = (*sources[:number], source, *sources[number + 1 :]), reads
        for at in range(len(sources)):
            self._codes.pop((index, at), None)

    def shuffled(self, index: int) -> Sequence[LeftPart]:
        """Returns the run files that an earlier stage made from one of the sources, if one did and is done."""
        for source in self._graph.stages[index].sources:
            if isinstance(source.read, Shuffled):
                return self._left.read_by(index, source.read.stage)
        return ()

    def _bytes_read(self, index: int) -> int:
        """Returns the bytes that a stage reads, in a measure that splits and memory do not change."""
        texts = sum(splits.size for (reader, _), splits in self._sizing.splits.items() if reader == index)
        stage = self._graph.stages[index]
        earlier = [read for read in stage.reads if self._left.has(read)]
        left = sum(part.payload for read in earlier for part in self._left.read_by(index, read))
        reads = [source.read for source in stage.sources]
        stored = sum(part.payload for read in reads if isinstance(read, Stored) for part in read.parts)
        return texts + left + stored + self._item_bytes.get(index, 0)

    def map_specs(self, index: int, partitions: int, limit: int | None = None) -> list[TaskSpec]:
        """Returns the specs of the map tasks of all sources, one source after the other.

        Args:
            partitions: number of partitions of the stage's exchange, if it has one.
            limit: number of elements after which a task stops.
        """
        stage, grant = self._graph.stages[index], self._grant
        target = self.map_target(index, partitions, limit)
        reads = [
            (self._code(index, number), read)
            for number, source in enumerate(self.sources(index)) for read in self._reads(index, number, source)
        ]  # fmt: skip
        return [
            TaskSpec(task, read, (CallFunctions(code),), target, grant.memory - stage.writer_bytes, grant.survives)
            for task, (code, read) in enumerate(reads)
        ]

    def map_target(self, index: int, partitions: int, limit: int | None = None) -> Target:
        """Returns what the map tasks write; see :meth:`map_specs`."""
        stage = self._graph.stages[index]
        if stage.exchange is not None:
            return ShuffleWrite(partitions, compress=self._compresses)
        return PartWrite(
            "lines" if isinstance(stage.emit, Lines) else "elements", self._writes_files(index), limit=limit,
            head=self._head(index), table=stage.table, text=stage.part_options, columns=stage.left_columns,
            partition_by=stage.partition_by,
        )  # fmt: skip

    def reduce_specs(self, index: int, partitions: int) -> list[TaskSpec]:
        """Returns a spec for each partition of this shuffle and of an earlier stage's, without the type of the keys."""
        stage, files = self._graph.stages[index], self._writes_files(index)
        shuffled = self.shuffled(index)
        names = tuple([os.path.basename(part.path) for part in shuffled])
        source, form = RunSource(names=names), "elements"
        if not isinstance(stage.sources[0].read, Shuffled):
            source = msgspec.structs.replace(source, names=(), behind=names)
        if isinstance(stage.emit, Lines):
            form = "keyed lines" if stage.ordered and partitions > 1 else "lines"
        operators: tuple[Operator, ...] = (CallFunctions(self._code(index, 0)),)
        target: Target = PartWrite(
            form, files, limit=stage.limit, head=self._head(index), table=stage.table, folders=_folders(stage),
            text=stage.part_options, columns=stage.left_columns,
        )  # fmt: skip
        if stage.lines is not None and stage.lines.grouped is not None:
            (reader,) = self._graph.readers[index]
            operators = (*operators, stage.lines.grouped)
            shuffle = shuffle_of(self._graph.stages[reader], self._sizing.partitions[reader])
            target = ShuffleWrite(*shuffle, compress=self._compresses)
        memory = self._grant.memory - stage.writer_bytes
        return [TaskSpec(task, source, operators, target, memory, files) for task in range(partitions)]

    def with_key_type(self, index: int, specs: Sequence[TaskSpec], maps: Sequence[TaskResult]) -> list[TaskSpec]:
        """Returns the specs of reduce tasks with the type of the keys that these map tasks wrote.

        Raises:
            UserCodeError: the keys have two types.
        """
        assert isinstance(specs[0].source, RunSource)
        source = msgspec.structs.replace(specs[0].source, key_type=_key_type(self.shuffled(index), maps))
        return [msgspec.structs.replace(spec, source=source) for spec in specs]

    def has_key_type(self, index: int, maps: Sequence[TaskResult]) -> bool:
        """Whether these map tasks, or those of an earlier stage, have written a key."""
        return any(result.key_type for result in maps) or any(part.key_type for part in self.shuffled(index))

    def _writes_files(self, index: int) -> bool:
        """Whether the stage's tasks write the job's part files."""
        stage = self._graph.stages[index]
        return isinstance(stage.emit, Lines) and not stage.ordered and index in self._graph.ends

    def _head(self, index: int) -> bytes:
        """Returns what each part file begins with. A result in one piece gets it from its delivery."""
        lines = self._graph.stages[index].lines
        return lines.head if lines is not None and self._writes_files(index) else b""

    # ---- what map tasks read ------------------------------------------------------------------

    def _reads(self, index: int, number: int, source: Source) -> Iterator[TextSource | RowSource | ElementSource]:
        if isinstance(source.read, Text | Rows) or (index, number) in self._files:
            if (index, number) not in self._files:
                tasks, read = self._sizing.splits[index, number].tasks, source.read
                assert isinstance(read, Text | Rows)
                if isinstance(read, Text):
                    self._files[index, number] = text_sources(tasks, read, self._skips)
                else:
                    columns, whole = columns_read(source)
                    doing = doing_of(self._graph.stages[index], source)
                    feeding = None if doing else feeding_of(source)
                    if isinstance(read.form, Columnar) and batches_of(source) is None:
                        whole = not (doing or feeding)
                    elif isinstance(read.form, JsonLines) and read.form.is_closed:
                        whole = False
                    columns = columns if feeding is None else (*columns, *feeding.hidden)
                    where, sides = conditions_on(source), self._left.sides(index, number)
                    rows = RowSource(
                        (), read.form, columns, skips=self._skips, whole=whole, steps=read.steps, sides=sides,
                        where=where, sample=read.sample, as_batches=batches_of(source) is not None,
                    )  # fmt: skip
                    self._files[index, number] = [msgspec.structs.replace(rows, spans=spans) for spans in tasks]
            yield from self._files[index, number]
        elif isinstance(source.read, Objects):
            for elements in self._items[index, number]:
                yield ElementSource((elements,))
        elif isinstance(source.read, LeftRows):
            columns, _ = columns_read(source)
            is_limited = self._graph.stages[source.read.stage].limit is not None  # it has a part file even if empty
            parts = [part for part in self._left.read_by(index, source.read.stage) if part.rows or is_limited]
            sides = self._left.sides(index, number)
            for spans in split_rows(parts, self._graph, index, source, self._sizing.slots):
                yield RowSource(spans, source.read.form, columns, sides=sides)
        elif isinstance(source.read, Output):
            left = [(os.path.basename(part.path), part) for part in self._left.read_by(index, source.read.stage)]
            yield from self._elements(index, source, left, is_text=self._graph.stages[source.read.stage].is_native)
        elif isinstance(source.read, Stored):
            stored = [(part.path, part) for part in source.read.parts]
            yield from self._elements(index, source, stored, is_text=source.read.read is not None)

    def _elements(
        self, index: int, source: Source, parts: Sequence[tuple[bytes, LeftPart | StoredPart]], *, is_text: bool
    ) -> list[TextSource] | list[ElementSource]:
        """Returns what each task reads of the named files of a stage: lines, or a partition of a run file."""
        if not is_text:
            return [ElementSource((Elements(name, at),)) for name, part in parts for at in range(part.partitions)]
        files = [Span(name, 0, part.size, part.size, NO_DOCUMENT, raw=True) for name, part in parts]
        spans = split_left(files, self._graph, index, source, self._sizing.slots)
        return [TextSource((span,) if span.size else ()) for span in spans]

    def _write_items(self, at: tuple[int, int], items: tuple[Any, ...], sent: dict[str, Any]) -> None:
        from mrcore.kernels.merge import encode_bytes_record
        from mrcore.storage.runfile import RunWriter

        path = self._fresh(f"items-{len(self._items)}")
        chunk = max(1, -(-len(items) // ITEM_TASKS))
        starts = range(0, len(items), chunk)
        with RunWriter(path, max(1, len(starts)), kind="values", sync=False, disk=self._disk) as file:
            for partition, start in enumerate(starts):
                file.begin()
                records = 0
                for data in _encoded(items[start : start + chunk], sent):
                    file.block(encode_bytes_record(b"", data))
                    records += 1
                file.end(partition, records)
        name = os.path.basename(path)
        self._items[at] = [Elements(name, partition, start) for partition, start in enumerate(starts)]
        self._item_bytes[at[0]] = self._item_bytes.get(at[0], 0) + file.size

    def _fresh(self, name: str) -> bytes:
        """Returns the path for a new file, and removes what a run that this one resumes may have left there."""
        path = self._work.file(name)
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
        return path


def _folders(stage: Stage) -> tuple[str, ...]:
    return tuple([column.name for column in stage.emit.folders]) if isinstance(stage.emit, Lines) else ()


def _encoded(items: tuple[Any, ...], sent: dict[str, Any]) -> Iterator[bytes]:
    """Yields the encoded items, in pieces of about a block; ``sent`` is that of :func:`dump_item`."""
    from mrcore.storage.runfile import BLOCK_SIZE

    pending, size = list[bytes](), 0
    for item in items:
        data = encode_values([item], lambda value: dump_item(value, sent))
        pending.append(data)
        size += len(data)
        if size >= BLOCK_SIZE:
            yield b"".join(pending)
            pending, size = [], 0
    if pending:
        yield b"".join(pending)


def _key_type(shuffled: Sequence[LeftPart], maps: Sequence[TaskResult]) -> str:
    """Returns the one type of the keys that map tasks and an earlier stage made.

    Raises:
        UserCodeError: the keys have two types.
    """
    typed = [("an earlier stage", part.key_type) for part in shuffled]
    typed += [(f"map task {result.task}", result.key_type) for result in maps if result.key_type]
    for place, found in typed:
        if found != typed[0][1]:
            raise UserCodeError(
                f"keys of two types: {show_kinds(typed[0][1])} in {typed[0][0]}, {show_kinds(found)} in {place}: "
                "the keys of a job are of one type"
            )
    return typed[0][1] if typed else ""
