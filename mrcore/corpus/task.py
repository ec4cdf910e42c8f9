"""What all tasks of a corpus job have: arguments, sorted inputs, memory within the budget, and an output."""

from __future__ import annotations

import contextlib
import functools
import itertools
import mmap
import os
import weakref
from typing import Any, cast

import msgspec

from mrcore import resources
from mrcore.corpus.job import CorpusJob
from mrcore.corpus.pieces import Kind, PieceWriter
from mrcore.engine.parts import open_part
from mrcore.engine.shuffle.merging import Limits, Merging
from mrcore.engine.shuffle.reduce_input import DESCRIPTORS_KEPT
from mrcore.engine.spec import CorpusTask, PartWrite, ShuffleWrite, TaskResult
from mrcore.errors import CorruptionError, shown
from mrcore.kernels.corpus.documents import Places, Records
from mrcore.kernels.shuffle.buckets import BucketWriter
from mrcore.storage.filesystem.files import reading
from mrcore.storage.filesystem.mapping import map_read_only
from mrcore.storage.filesystem.ownership import own_opener
from mrcore.storage.filesystem.sealed import read_sealed
from mrcore.storage.inputs.mapped import FileState
from mrcore.storage.intermediate.runfile import RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from typing import TypeVar

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.parts import Part
    from mrcore.engine.parts.list_part import ListPart
    from mrcore.engine.shuffle.merging import RunSegment
    from mrcore.engine.spec import TaskSpec

    Totals = dict[tuple[bytes | None, bytes, bool], list[int]]
    Results = Sequence[TaskResult]
    Read = tuple[str, tuple[bytes, ...], int]  # an input of a task: the name it asks for, the files, the partition
    T = TypeVar("T")

LOG = 0
OWN = 1
FIRST = 2
"""The partitions of a pass: its removals, records for the task with the same number, and then those of the shuffle."""
# kinds of listed files
REMOVED = "removed"
SUMMARY = "summary"
NAMED = "/"  # begins the kind of a listed file whose name in the output follows
SUMMARY_BYTES_MAX = 4 << 10  # in a result, which journals and coordinators keep
_MODEL = "corpus model"  # the kind of what a worker keeps from task to task
# of the memory
_BUFFER_SHARE = 3
_RUNS_SHARE = 5
_WRITER_SHARE = 3


class Arguments(msgspec.Struct, frozen=True, omit_defaults=True):
    """Of a task.

    Attributes:
        step: the index of the filter for which it works; their number, if it works for the end of the job.
        logged: how many filters the pass before has applied; -1: this is the first pass.
        first_task: the number that positions have for task 0 of this source.
        numbers: what else its function needs.
        outputs: for each file that it writes, its compression and whether that is only a piece.
        layout: of the tables of a shuffle.
        run_bytes: more memory for sorting would not pay.
        inputs: the files to which a shuffle or a piece refers, instead of copying their lines.
        tasks, partitions: of a pass that sends documents to an order of its own choice.
        source: of a mix, which the task reads.
        epochs: for each source of a mix, its whole epochs and the hash at which the rest ends.
        names: the ids of whole files; or by input file, the names of partitioned outputs.
        origins: by input file, the source that the page shows for documents without one.
    """

    job: CorpusJob
    step: int
    logged: int = -1
    first_task: int = 0
    numbers: tuple[int, ...] = ()
    outputs: tuple[tuple[str, bool], ...] = ()
    layout: bytes = b""
    run_bytes: int = 0
    inputs: tuple[tuple[bytes, FileState | None], ...] = ()
    tasks: int = 0
    partitions: int = 0
    source: int = 0
    epochs: tuple[int, ...] = ()
    names: tuple[bytes, ...] = ()
    origins: dict[int, str] = {}


class Summary(msgspec.Struct, omit_defaults=True):
    """What a task tells the driver beside its output.

    Attributes:
        pieces: what its output holds if that is intermediate: the number of a file, and how many of its bytes.
        totals: a group, a rule, whether the documents stay, their number and their bytes.
        counts: further numbers, by name.
        members: the keys in the dicts of a model, with their types.
        attribution: an encoded :class:`mrcore.corpus.attribution.Attribution`.
    """

    pieces: list[tuple[int, int]] = []
    totals: list[tuple[bytes | None, bytes, bool, int, int]] = []
    counts: dict[str, int] = {}
    members: list[tuple[str, str]] = []
    attribution: bytes = b""

    def add_totals(self, totals: Totals) -> None:
        """Takes what :meth:`mrcore.kernels.corpus.documents.Documents.account` has added up."""
        self.totals += [(*key, documents, size) for key, (documents, size) in totals.items()]


def read_of(name: str, results: Results, partition: int) -> Read:
    """Returns the input that consists of one partition of these tasks' outputs, without the empty files."""
    return name, tuple([os.path.basename(result.output) for result in results if result.records_out]), partition


def summary_of(result: TaskResult) -> Summary:
    """Returns the summary of a task if its result holds that; else an empty one."""
    return msgspec.msgpack.decode(result.summary, type=Summary) if result.summary else Summary()


class _Merging(Merging):
    progress: Callable[[int], None]

    def blocks_of(
        self, runs: list[RunSegment], buffers: Sequence[memoryview] = ()
    ) -> list[Iterator[bytes | memoryview]]:
        return [self._reporting(blocks) for blocks in super().blocks_of(runs, buffers)]

    def _reporting(self, blocks: Iterator[bytes | memoryview]) -> Iterator[bytes | memoryview]:
        for block in blocks:
            self.progress(0)
            yield block


class Task:
    """The inputs, the memory and the output of one attempt.

    Attributes:
        memory: for buffers, merges and the writer.
        found: further fields of its result.
        is_stored: it writes intermediate files, as pieces of its one output.
        piece: writes its output, if that is a piece of one of the job's files.
    """

    def __init__(self, spec: TaskSpec, env: TaskEnv, stack: contextlib.ExitStack) -> None:
        assert isinstance(spec.operator, CorpusTask)
        self.spec = spec
        self.env = env
        self.stack = stack
        self.function = spec.operator.function
        self.reads = {name: (files, partition) for name, files, partition in spec.operator.reads}
        self.arguments = msgspec.msgpack.decode(spec.operator.arguments, type=Arguments)
        self.job = self.arguments.job
        self.memory = spec.memory
        self.step: Any = self.job.steps[self.arguments.step]
        self.found: dict[str, Any] = {}
        self.is_stored = getattr(self.job.end, "is_stored", False)
        self.summary = Summary()
        self._run: RunWriter
        self._writer: BucketWriter | None = None
        self._held = 0
        self._peak = 0
        self._numbers = itertools.count()
        if spec.code is None and self.reads.keys().isdisjoint(("model", "tokenizer")):
            self.model(None, lambda: None)  # the memory of the last one is this task's now
        self.piece: PieceWriter | None = None
        if self.function == "write" and not self.is_stored and not getattr(spec.target, "is_list", False):
            self.piece = PieceWriter(self.output.write)

    def model(self, identity: object, load: Callable[[], T]) -> T:
        """Returns a model or a tokenizer, which a worker loads once, and keeps until a pass needs none or another."""
        return self.env.share(_MODEL, (self.env.folder, identity), load)

    def allocate(self, size: int) -> memoryview:
        """Returns zeroed memory. Beyond the budget, it is a mapped file."""
        if self._held + size <= self.memory // _BUFFER_SHARE or size <= 1 << 16:
            view = memoryview(pages := mmap.mmap(-1, size, mmap.MAP_PRIVATE))
            with contextlib.suppress(OSError):  # the system has no huge pages
                pages.madvise(mmap.MADV_HUGEPAGE if size > 4 << 20 else mmap.MADV_NORMAL)
            self._hold(size)
            weakref.finalize(view.obj, self._hold, -size)
            return view
        from mrcore.storage.filesystem.mapped_out import FileBuffers

        if (disk := self.env.disk) is None:
            return FileBuffers(self.env.folder).allocate(size)
        give = self.stack.enter_context(contextlib.ExitStack())
        give.callback(disk.give, disk.take(size, self.env.output))
        view = FileBuffers(self.env.folder).allocate(size)
        weakref.finalize(view.obj, give.close)
        return view

    def _hold(self, size: int) -> None:
        self._held += size
        self._peak = max(self._peak, self._held)

    def records(self, name: str, partition: int | None = None, stack: contextlib.ExitStack | None = None) -> Records:
        """Returns the sorted records of an input."""
        files, own = self.reads[name]
        partition = own if partition is None else partition
        count = len(self.reads)
        free = resources.descriptors() - len(resources.open_files()) - DESCRIPTORS_KEPT
        limits = Limits(max(2 << 20, self.memory // _RUNS_SHARE // count), max(2, free // count))
        merging = _Merging([], limits, self.env.output, kind="buckets", disk=self.env.disk, numbers=self._numbers)
        merging.progress = self.env.progress
        (stack or self.stack).enter_context(merging).add(
            [self.env.run_file(one, partition) for one in files], partition
        )
        return Records(merging.sorted_buckets())

    def mapped(self, name: str) -> mmap.mmap:
        """Returns an input that is one whole file."""
        with reading(path := self.env.file(self.reads[name][0][0])), open(path, "rb", opener=own_opener) as file:
            return map_read_only(file.fileno())

    def sealed(self, name: str) -> bytes:
        """Returns the content of a file that the driver has written."""
        if (data := read_sealed(path := self.env.file(self.reads[name][0][0]))) is None:
            raise CorruptionError(f"an intermediate file is missing: {shown(path)}: run the job again")
        return data

    def places(self) -> Places:
        """Returns the names of all positions that earlier passes have given out."""
        return Places(msgspec.msgpack.decode(self.sealed("places")))

    @property
    def writer(self) -> BucketWriter:
        """Writes the output, if that is a run file."""
        if self._writer is None:
            spec = self.spec
            target = self.spec.target
            assert isinstance(target, ShuffleWrite)
            self._run = self.stack.enter_context(
                RunWriter(
                    self.env.output,
                    target.partitions,
                    kind="buckets",
                    sync=spec.sync,
                    disk=self.env.disk,
                    compress=target.compress,
                )
            )
            memory = min(self.memory // _WRITER_SHARE, self.arguments.run_bytes)
            self._writer = self.env.take(BucketWriter, (target.partitions, memory))
            self._writer.begin(self._run)
        return self._writer

    @functools.cached_property
    def output(self) -> Part:
        """Writes the output, if that is one plain file or a list of files."""
        spec = self.spec
        assert isinstance(spec.target, PartWrite)
        # The limit on intermediate files does not cover the job's output, in pieces or whole.
        disk = None if self.function in ("write", "removed") and not self.is_stored else self.env.disk
        return self.stack.enter_context(open_part(self.env.output, spec.target, sync=spec.sync, disk=disk))

    @contextlib.contextmanager
    def part(self, kind: str, count: Callable[[], int] = int) -> Iterator[Part]:
        """Opens one of the files that the output lists.

        Args:
            kind: ``REMOVED``, ``SUMMARY``, the number of the stage's file, or ``NAMED`` and a name.
            count: returns the number of its records.
        """
        files = cast("ListPart", self.output)
        disk = self.env.disk if getattr(self.job.end, "single", False) and kind != REMOVED else None
        with files.open_file(PartWrite(), disk) as file:
            yield file
        files.list_file(file, kind, count())

    @contextlib.contextmanager
    def records_file(self, number: int, count: Callable[[], int]) -> Iterator[Callable[[bytes | memoryview], None]]:
        """Yields what writes one of the stage's files, or a piece of it. ``count`` returns the number of records."""
        if self.piece is not None:
            yield functools.partial(self.piece.write_blocks, Kind.RECORDS)
            self.piece.records = count()
        elif self.is_stored:
            start = self.output.size
            yield self.output.write
            self.summary.pieces.append((number, self.output.size - start))
        else:
            with self.part(str(number), count) as file:
                yield file.write

    @contextlib.contextmanager
    def removals(self) -> Iterator[Callable[[bytes | memoryview], None]]:
        """Yields what writes the list of removals. Its first call creates the file."""
        if self.piece is not None:
            yield functools.partial(self.piece.write_blocks, Kind.REMOVALS)
            return
        with contextlib.ExitStack() as stack:
            file = functools.cache(lambda: stack.enter_context(self.part(REMOVED)))
            yield lambda lines: file().write(lines)

    def list_summary(self) -> None:
        """Moves a large summary into the output: with many groups, a result could not hold it."""
        encoded = msgspec.msgpack.encode(self.summary)
        if self.is_stored or len(encoded) <= SUMMARY_BYTES_MAX:
            return
        if self.piece is not None:
            self.piece.write_frame(Kind.SUMMARY, encoded)
        else:
            with self.part(SUMMARY) as file:
                file.write(encoded)
        self.summary = Summary()

    def finish(self) -> TaskResult:
        """Completes the output."""
        if self.piece is not None:
            self.piece.close()
        if isinstance(self.spec.target, ShuffleWrite):
            (writer := self.writer).finish()
            self.found |= {"records_out": writer.records, "spills": writer.spills}
            self._peak += writer.memory_peak
            self.env.give(writer)
        if self.summary != Summary():
            self.found["summary"] = msgspec.msgpack.encode(self.summary)
        file = self.output if isinstance(self.spec.target, PartWrite) else self._run
        self.stack.close()
        result = TaskResult(self.spec.task, self.env.output, 0, file.size, 0, 0, file.check)
        self._writer = None
        return msgspec.structs.replace(result, memory=self._peak, **self.found)
