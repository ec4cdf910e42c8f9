"""The spec of a task and its result: plain data that travels as bytes.

A task is deterministic given its spec: the same spec gives the same output bytes, in any process, at any time, however
often it runs. A spec names inputs and modules, and says nothing else about the machine that runs it. The
:mod:`environment <mrcore.engine.environment>` knows where the job's files are, to which file the attempt writes, and
how much disk it may use.

Where the N tasks of a step read the same M files, their specs must share one tuple of them, and not have equal copies.
The driver then holds N + M items, and a cluster is sent no more (:mod:`mrcore.distributed.shared_values`).
"""

from __future__ import annotations

import msgspec

from mrcore.base.findings import Finding
from mrcore.engine.expr.expressions import Expression
from mrcore.engine.operators.row_spec import Grouping, Lookup, RowStep, Sampling, Select
from mrcore.engine.skipped_rows import SkipReport
from mrcore.formats.discovery.message_ranges import MessageRange
from mrcore.formats.row_form import Column, RowForm, TableForm
from mrcore.formats.text.key_extraction import REGEX as REGEX
from mrcore.formats.text.key_extraction import UNICODE_REGEX as UNICODE_REGEX
from mrcore.formats.text.key_extraction import KeyExtraction as KeyExtraction
from mrcore.formats.text.line_order import LineOrder
from mrcore.formats.text.text_options import TextOptions
from mrcore.storage.inputs.mapped import FileState

LINES = KeyExtraction("lines")
NO_DOCUMENT = -1
"""The document number of a span whose file an earlier stage of the job wrote: it is no file of the user's."""


class Span(msgspec.Struct, frozen=True, array_like=True):
    """A piece of one input: bytes ``[start, stop)`` of a file, or a whole stream.

    A task reads compressed input from a plain file, which :mod:`mrcore.engine.scan.unpacking` gives it, with a span for
    it.
    """

    path: bytes
    start: int
    stop: int
    size: int  # bytes of the whole file, as far as the job reads it; -1: a stream
    document: int = 0  # number of the file among the job's inputs, as an index has it
    raw: bool = False  # read as it is, even if it looks compressed
    state: FileState | None = None  # the state that the file must have whenever it is read; None: any
    packing: str = ""  # the format in which the file is compressed
    piece: tuple[int, int] | None = None  # about which bytes of a compressed text; None: all of it; -1: to the end
    entry: tuple[int, int] | None = None  # before a piece, where decompression can begin: offsets in file and text
    file: bytes = b""  # a file to read instead, which has the same text at the same places
    rows: int = -1  # how many rows are before the span, if that is known
    copy: bytes = b""  # a copy of the file, or a reference to it, where a task cannot open the file by its path
    cut: str = ""  # the error of a compressed file that ends too early, behind the span; rows before may be taken
    is_growing: bool = False  # the packed text may end in the middle of a line, which is left out
    continues: bool = False  # event time goes on from the span before it, which is of the same rotated log
    balanced_bytes: int = 0  # of Parquet: the size of equal splits; see mrcore.engine.scan.parquet_splits
    reader_bytes: int = 0  # of Parquet: about what the native scan holds; 0: pyarrow may read it
    schemas: tuple[int, ...] = ()  # of an object: the digests that its column names may have; empty: any
    left: bytes = b""  # of an intermediate file, whose path is made up: its name in the job's folder
    row_range: tuple[int, int] | None = None  # of Parquet and column files: only the rows [first, stop) of the file
    backward: bool = False  # of a column file: its rows, and the offsets above, count from its end
    messages: MessageRange | None = None  # of a partition of messages, which is no file

    @property
    def place(self) -> bytes:
        """The path of the file with the span's text."""
        return self.file or self.original

    @property
    def original(self) -> bytes:
        """The path of the input file, compressed or not, or of its copy."""
        return self.copy or self.path

    @property
    def needs_unpacker(self) -> bool:
        """Whether the text is a piece of a file that only one process can decompress."""
        return self.piece is not None and self.entry is None

    @property
    def is_stream(self) -> bool:
        """Whether the input is a stream, which can be read only once."""
        return self.size < 0

    @property
    def planned_bytes(self) -> int | None:
        """How much of the job's input bytes the span stands for; None: as many as its text turns out to have.

        The text of a compressed file is only estimated. It counts as that estimate, so that the spans add up.
        """
        if self.is_stream or self.needs_unpacker:
            return None
        if not self.packing:
            return self.stop - self.start
        from mrcore.formats.codecs.decompression import memory_of
        from mrcore.formats.discovery.inputs import EXPANSION

        return (self.stop - self.start) * (EXPANSION if memory_of(self.packing) else 1)


Library = tuple[str, str, str]
"""A top-level module, the name of its distribution or an empty one, and its version."""
OTHER_VERSION = "\0other version\0"
"""Begins a worker's note of a library, before its name, the driver's version and its own, with NUL between them."""
SLOW_FUNCTION = "\0slow function\0"
"""A worker's note that a user's function takes long in its map task. The driver may turn it into advice."""


class Code(msgspec.Struct, frozen=True, array_like=True):
    """The file with a task's plan and its functions of the user's; see :mod:`mrcore.engine.task_plan`."""

    name: bytes  # file name in the job's folder
    size: int
    check: str  # XXH3-64
    places: tuple[bytes, ...]  # the program's sys.path, from which users' modules are imported; empty: there are none
    ceiling: int = 0  # bytes that a worker process may map while it runs the functions; 0: no limit
    memory: int = 0  # bytes that the functions may map, as the user states; 0: the user states nothing
    libraries: tuple[Library, ...] = ()  # that the functions may import, for workers on other machines


class Elements(msgspec.Struct, frozen=True, array_like=True):
    """Elements in one partition of a run file: output of a stage, or items from the program itself."""

    name: bytes  # file name in the job's folder, or the path of a file that an earlier job left
    partition: int
    first: int = -1  # index of the first item among all items of the program; -1: the elements are not items


# ---- what a task reads ------------------------------------------------------------------------


class TextSource(msgspec.Struct, frozen=True, array_like=True, tag="text"):
    """Text whose keys are read: the job's inputs, or the lines that an earlier stage wrote.

    Attributes:
        rows: if the text is the values of a column, how to read its rows; their spans are those of the source.
    """

    spans: tuple[Span, ...]
    keys: KeyExtraction = LINES
    rows: RowSource | None = None


class ElementSource(msgspec.Struct, frozen=True, array_like=True, tag="elements"):
    """Elements that an earlier stage wrote, or that the program itself provides."""

    segments: tuple[Elements, ...]


class KeyRange(msgspec.Struct, frozen=True, array_like=True):
    """The keys of a partition from ``start`` up to, but not including, ``stop``; None: there is no upper bound."""

    partition: int
    start: bytes = b""
    stop: bytes | None = None

    @property
    def is_whole(self) -> bool:
        """Whether it has all keys of the partition."""
        return not self.start and self.stop is None

    @property
    def bounds(self) -> tuple[bytes, bytes | None] | None:
        """Its start and its stop; None if it is whole."""
        return None if self.is_whole else (self.start, self.stop)


NO_KEYS = KeyRange(0, b"", b"")
"""The range of an idle reduce task. The number of tasks is fixed before it is known how many the data needs."""

KeySample = tuple[int, bytes, int]
"""The partition and key of a sampled record of a run file, and the bytes of records that it represents."""


class RunSource(msgspec.Struct, frozen=True, array_like=True, tag="runs"):
    """The partition with the task's number, from every run file that the step's map tasks wrote."""

    key_type: str = ""  # type of the keys in a shuffle of Python pairs, in the letters of mrcore.kernels.python.codec
    names: tuple[bytes, ...] = ()  # further run files in the job's folder, which come before those of the map tasks
    behind: tuple[bytes, ...] = ()  # others, which come after those
    whole: int = 0  # number of partitions, if a single task reads them all; 0: each task reads its own
    keys: KeyRange | None = None  # what the task reads instead of the partition with its number
    is_unsorted: bool = False  # the runs are buckets of a distribution shuffle
    stop: int = 0  # a local task that reduces groups goes on with the next partitions, up to before this one


class RowSource(msgspec.Struct, frozen=True, array_like=True, tag="rows"):
    """Rows of files.

    Attributes:
        columns: which to read.
        certain: no span of CSV begins inside quotes. Otherwise the task guesses where its first row is.
        inside, first_row, to_table: unused; stored streams have the fields by their positions.
        skips: how many faulty rows the task may leave out.
        whole: rows of JSON are wanted with the keys that no column has, too.
        steps: what native code does with the rows before it groups them.
        sides: for each :class:`mrcore.engine.operators.row_spec.Lookup` among the steps, its table file or its column
            files.
        where: only rows for which these are true are needed, so the reader may leave out others.
        sample: which rows are wanted; None: all.
        as_batches: a function gets the rows as record batches, so whole rows of Parquet are read by pyarrow.
    """

    spans: tuple[Span, ...]
    form: RowForm
    columns: tuple[Column, ...]
    inside: bool = False
    certain: bool = False
    skips: int = 0
    whole: bool = False
    first_row: int = 0
    steps: tuple[RowStep, ...] = ()
    sides: tuple[RowSource, ...] = ()
    where: tuple[Expression, ...] = ()
    sample: Sampling | None = None
    as_batches: bool = False
    to_table: bool = False


# ---- what it computes -------------------------------------------------------------------------


WHOLE = -1
FilesRead = tuple[tuple[bytes, ...], int]
"""The names of files in the job's folder, and the only partition that a task reads of them, or ``WHOLE``."""


class Computation(msgspec.Struct, frozen=True, array_like=True):
    """The base of the structs of :data:`TaskKind`. It has all that an executor needs to know of them.

    A subclass whose tasks may call the user's functions has a field ``code`` with their :class:`Code`. Executors then
    send the user's modules to other machines.
    """

    def files_read(self, task: int) -> list[FilesRead]:
        """Returns the files that the task with this number reads, besides its source and its code."""
        return []


class CountKeys(Computation, frozen=True, tag="count"):
    """Counts how often each key occurs. The result leaves out keys that occur less often than ``least``."""

    least: int = 1


class IndexKeys(Computation, frozen=True, tag="index"):
    """Finds the files in which each key occurs; with ``counts``, also how often it occurs in each."""

    counts: bool = False
    documents: bytes = b""  # name of the file, in the job's folder, that lists the names of all documents

    def files_read(self, task: int) -> list[FilesRead]:
        return [((self.documents,), WHOLE)] if self.documents else []


class FirstRows(msgspec.Struct, frozen=True, array_like=True):
    """The first ``limit`` rows after some steps. The order has the name of each column, and whether that descends."""

    steps: tuple[RowStep, ...]
    order: tuple[tuple[str, bool], ...]
    limit: int


class GroupRows(Computation, frozen=True, tag="group"):
    """Groups rows: map tasks keep the states of each group, and reduce tasks make the results.

    A reduce task may group the rows that functions make there, as a map task would.

    Attributes:
        columns, steps: then, which columns of the rows it takes, and what it does with them before.
        projections: the steps on the row of a scalar aggregate.
        first: a reduce task may leave out the other groups.
    """

    grouping: Grouping
    columns: tuple[Column, ...] = ()
    steps: tuple[RowStep, ...] = ()
    projections: tuple[Select, ...] = ()
    first: FirstRows | None = None


class GroupPartitions(Computation, frozen=True, tag="partitions"):
    """Reads a range of partitions of column files. The operator after it finishes the groups of each."""

    start: int
    stop: int


class FindSessions(Computation, frozen=True, tag="sessions"):
    """Makes groups of sessions of merged pieces; the operator before it has grouped rows into these.

    Attributes:
        gap: microseconds.
    """

    gap: int


class RunOperators(Computation, frozen=True, tag="functions"):
    """Runs the operators of the plan in ``code``: those of map tasks, or with a :class:`RunSource` of reduce tasks."""

    code: Code


class WriteRows(Computation, frozen=True, tag="write rows"):
    """Writes the rows of the source, after its steps, to a column file."""


class BuildTable(Computation, frozen=True, tag="build"):
    """Builds the table of a join from column files, unless it takes more than ``bytes_max``."""

    join: Lookup
    bytes_max: int


class AnalyticTask(Computation, frozen=True, tag="analytic"):
    """A phase of window functions or of a single join; see :mod:`mrcore.stages.analytic.tasks`.

    The right rows of a join are the only side of the source.

    Attributes:
        step: a :data:`mrcore.engine.analytic.steps.AnalyticStep` in MessagePack, whose module other jobs do not load.
        runs, right_runs: the run files of the phase before, of which it reads the partition with its number.
        sizes, right_rows: how many rows a task that evaluates gets of each range, and of the right run files.
        is_right: a task that distributes takes the right rows.
    """

    phase: str
    step: bytes
    runs: tuple[bytes, ...] = ()
    right_runs: tuple[bytes, ...] = ()
    sizes: tuple[int, ...] = ()
    right_rows: int = 0
    is_right: bool = False

    def files_read(self, task: int) -> list[FilesRead]:
        return [(self.runs, task), (self.right_runs, task)]


class KeyedTask(Computation, frozen=True, tag="keyed"):
    """A phase of ``process()`` or of a join by time; see :mod:`mrcore.stages.keyed.tasks`.

    Attributes:
        step: a :data:`mrcore.engine.keyed.steps.AnyKeyedStep` in MessagePack, whose module other jobs do not load.
        input: the number of the one that the task distributes.
        tracks_latest: the clock among its steps tells the time of the last event.
        runs: the run files of that phase, of which a task that evaluates reads the partition with its number.
        code: has the user's function, if there is one.
    """

    phase: str
    step: bytes
    input: int = 0
    tracks_latest: bool = False
    runs: tuple[bytes, ...] = ()
    code: Code | None = None

    def files_read(self, task: int) -> list[FilesRead]:
        return [(self.runs, task)]


class FindRows(Computation, frozen=True, tag="find rows"):
    """Finds where the rows of spans of CSV end. The first span begins with a row, unless the task ``guesses``."""

    guesses: bool = False


class SortLines(Computation, frozen=True, tag="sort"):
    """Sorts the lines of a text: map tasks distribute them to buckets, and reduce tasks sort these."""

    order: LineOrder


class MergeLines(Computation, frozen=True, tag="merge"):
    """Merges the keyed lines of several reduce tasks into text."""


class DivideElements(Computation, frozen=True, tag="divide"):
    """Copies elements, in their order, into a run file whose partitions get so many each."""

    counts: tuple[int, ...]


class CopyText(Computation, frozen=True, tag="copy"):
    """Copies the bytes of the spans, one after the other, to the target.

    Attributes:
        is_last: they end a file. A compressed one then gets its trailer.
        records, payload: what they hold, for the task's result.
        types: the column types of each span, if they are whole files of a Python job's lines.
    """

    is_last: bool = False
    records: int = 0
    types: tuple[tuple[str | None, ...], ...] = ()
    payload: int = 0


class CorpusTask(Computation, frozen=True, tag="corpus"):
    """Runs a function of :mod:`mrcore.stages.corpus.tasks`, which decodes the arguments.

    Attributes:
        reads: its inputs beside the source: a name, files in the job's folder, and their partition, or ``WHOLE``.
        code: the model of the user's that it calls, if any.
    """

    function: str
    arguments: bytes
    reads: tuple[tuple[str, tuple[bytes, ...], int], ...]
    code: Code | None = None

    def files_read(self, task: int) -> list[FilesRead]:
        return [(names, partition) for _, names, partition in self.reads]


class StreamingTask(Computation, frozen=True, tag="streaming"):
    """Runs the programs of a Hadoop Streaming job. The other fields are what they are told.

    Attributes:
        job: a :class:`mrcore.stages.hadoop.job.StreamingJob` in MessagePack, whose module other jobs do not load.
        number: of the task, as Hadoop counts them.
        maps: how many map tasks the job has.
        output, input: URLs of the job's output and of the file of a map task.
        start, length: the bytes of its split.
    """

    job: bytes
    number: int
    maps: int
    output: bytes
    input: bytes = b""
    start: int = 0
    length: int = 0


class CustomTask(Computation, frozen=True, tag="custom"):
    """A task of a kind of stage that has no struct of its own here, so that a new kind needs no change of this module.

    Attributes:
        folder: the kind's key in :data:`mrcore.stages.KINDS`.
        arguments: whatever its driver tells its tasks. Only the files of the task's source reach other machines.
    """

    folder: str
    arguments: bytes = b""


# ---- where the result goes --------------------------------------------------------------------


class Buckets(msgspec.Struct, frozen=True, array_like=True, repr_omit_defaults=True):
    """The buckets of a distribution shuffle: the same key ranges in each hash partition
    (``csrc/shuffle/mr_distribute.h``).

    Attributes:
        hashed: the number of hash partitions.
        splitters: the keys at which the ranges begin, except the first.
        positions: for each splitter the input and offset from which on an equal key is in its range; empty: all are.
        cuts: the ranges at which the partitions of the run file begin in each hash partition, except the first.
        run_bytes: a task writes a run whenever it holds so many bytes of records, or earlier if it lacks memory.
        hash_ranges: if not 0, there are no splitters, but so many equal ranges of a hash, which becomes a prefix of
            each key. Reduce tasks can then only count the keys.
    """

    hashed: int
    splitters: tuple[bytes, ...]
    positions: tuple[tuple[int, int], ...]
    cuts: tuple[int, ...]
    run_bytes: int
    hash_ranges: int = 0

    @property
    def partitions(self) -> int:
        """The number of partitions of the run file."""
        return self.hashed * (len(self.cuts) + 1)


class ShuffleWrite(msgspec.Struct, frozen=True, array_like=True, tag="shuffle"):
    """A run file with segments for each partition.

    Attributes:
        splitters: keys at which ranges begin; None: a hash divides the keys into partitions.
        sample_splitters_online: the task chooses up to ``partitions`` ranges from its first keys, because nothing is
            known of a stream before it is read.
        known: unused; the specs in coordinator logs have the fields by their positions.
        samples: the task indexes the file and samples at least so many keys, so that reduce tasks can read key ranges.
        buckets: the records are only distributed to these; None: the segments are sorted.
        compress: whether blocks are compressed where that makes them much smaller.
        reports_sizes: whether the result of a sort's task has the bytes of each partition.
    """

    partitions: int
    splitters: tuple[bytes, ...] | None = None
    sample_splitters_online: bool = False
    known: tuple[bytes, ...] = ()
    samples: int = 0
    buckets: Buckets | None = None
    compress: bool = True
    reports_sizes: bool = True


class FileRange(msgspec.Struct, frozen=True, array_like=True):
    """Bytes of a job's single output file, which a task on the driver's machine writes directly."""

    path: bytes  # absolute
    name: bytes  # of the output, for messages
    device: int  # with the inode, identifies the file that the driver has opened
    inode: int
    offset: int
    size: int
    is_durable: bool  # the driver will sync the file
    writers: int = 0  # most tasks that write to the file at once; 0: unknown


class PartWrite(msgspec.Struct, frozen=True, array_like=True, tag="part"):
    """A file of text, rows or elements, for :func:`mrcore.engine.parts.open_part`.

    Attributes:
        form: ``lines``: text; ``keyed lines`` or ``elements``: a run file, which can be merged with others by key;
            ``csv``, ``tabs``, ``jsonl`` or ``typed lines``: rows, as :mod:`mrcore.kernels.values.columns` writes them;
            ``records``: merged counts or states of groups (``csrc/shuffle/mr_record.h``), one after the other;
            ``keys``: counted keys as lines, without their counts; ``files``: a list of the files of a corpus task.
        head: text before the first row.
        is_result: the file is a part of the job's result, not an intermediate file.
        top: write only so many counted keys, the largest counts first; None: all.
        limit: a task with users' functions ends after so many elements; None: it has no limit.
        table: the file is one of Parquet or Arrow; functions make its rows as lines of CSV.
        folders: columns whose values are the names of folders: there is a file for each combination of values, and a
            list of them (:mod:`mrcore.storage.outputs.part_list`). The rows come sorted by these columns.
        text: what happens to the text on its way into the file; None: nothing.
        into: the text goes there, and the task leaves no file of its own.
        samples: of keyed lines, as for :class:`ShuffleWrite`.
        columns: rows of these go into a column file (:mod:`mrcore.storage.intermediate.column_file`); functions make
            them as lines of CSV. Keyed lines stay lines until they are merged.
        measures_text: the payload of a column file of groups is the size that they have as CSV.
        partition_by: the columns by which a column file is partitioned.
        seed: with ``samples``, chooses the keys that are sampled.
        last_rows: a column file needs to have only so many last rows; 0: all.
    """

    form: str = "lines"
    is_result: bool = False
    top: int | None = None
    limit: int | None = None
    head: bytes = b""
    table: TableForm | None = None
    folders: tuple[str, ...] = ()
    text: TextOptions | None = None
    into: FileRange | None = None
    samples: int = 0
    columns: tuple[Column, ...] | None = None
    measures_text: bool = False
    partition_by: tuple[str, ...] = ()
    seed: int = 0
    last_rows: int = 0

    @property
    def kind(self) -> str:
        """The kind of file: a key of :data:`mrcore.engine.parts.WRITERS`."""
        if self.folders:
            return "folders"
        if self.form == "files":
            return "list"
        if self.form in ("elements", "keyed lines"):  # lines become columns or a table only when they are merged
            return "run"
        if self.columns is not None:
            return "columns"
        return "text" if self.table is None else "table"

    @property
    def is_list(self) -> bool:
        """Whether the task's output only lists its files (:mod:`mrcore.storage.outputs.part_list`)."""
        return self.kind in ("list", "folders")

    @property
    def piece(self) -> PartWrite:
        """The target of a task that writes a piece of this part, which a later task joins with the others."""
        return PartWrite(self.form, columns=self.columns, measures_text=self.measures_text)


class SketchWrite(msgspec.Struct, frozen=True, array_like=True, tag="sketch"):
    """The registers of a HyperLogLog."""

    counts_all: bool = False  # the number of all keys instead, in 8 bytes


class NumberOnly(msgspec.Struct, frozen=True, array_like=True, tag="number"):
    """No file. The task only reports how many keys there are."""


Source = TextSource | ElementSource | RowSource | RunSource
TaskKind = (
    CountKeys
    | IndexKeys
    | SortLines
    | GroupRows
    | FindSessions
    | FindRows
    | RunOperators
    | CopyText
    | MergeLines
    | DivideElements
    | WriteRows
    | BuildTable
    | GroupPartitions
    | CorpusTask
    | AnalyticTask
    | KeyedTask
    | StreamingTask
    | CustomTask
)
Target = ShuffleWrite | PartWrite | SketchWrite | NumberOnly


class TaskSpec(msgspec.Struct, frozen=True):
    """A task: what it reads, what it computes, and where the result goes.

    Attributes:
        task: its number among the map tasks, or the reduce tasks, of its step.
        memory: bytes that it may hold, without what users' functions hold.
        sync: its output must be on the disk when it is done.
        folder: a :class:`mrcore.storage.outputs.marked_folder.MarkedFolder`, into which a worker on another machine
            moves the output if it can; None: the output stays in the job's folder.
        sync_after_s: an output that is complete sooner than this after the task's start is not synced.
        upload: the URL of a folder into which the output is uploaded (:mod:`mrcore.engine.store_tasks`).
        is_uploaded: an earlier run has done that, so the task does nothing. The driver has its result.
    """

    task: int
    source: Source
    operators: tuple[TaskKind, ...]  # one, or functions and what groups their rows
    target: Target
    memory: int
    sync: bool = True
    folder: tuple[bytes, bytes, bytes] | None = None
    sync_after_s: float = 0.0
    upload: str = ""
    is_uploaded: bool = False

    @property
    def idle(self) -> TaskSpec:
        """The spec without its inputs and its code, which a worker need not fetch if the task ``is_uploaded``."""
        return msgspec.structs.replace(self, source=RunSource(keys=NO_KEYS), operators=(CopyText(),))

    @property
    def operator(self) -> TaskKind:
        """The task's first operator."""
        return self.operators[0]

    @property
    def spans(self) -> tuple[Span, ...]:
        """The pieces of text that the task reads, if any."""
        return self.source.spans if isinstance(self.source, TextSource | RowSource) else ()

    @property
    def unaligned_rows(self) -> RowSource | None:
        """The rows that the task reads, if its spans may begin inside quotes."""
        rows = self.source.rows if isinstance(self.source, TextSource) else self.source
        if not isinstance(rows, RowSource) or (rows.spans and rows.spans[0].messages is not None):
            return None
        return rows if rows.form.quote and not rows.certain else None

    @property
    def keys(self) -> KeyRange | None:
        """The key range that a reduce task reads; None if it reads the partition with its number, or is a map task."""
        return self.source.keys if isinstance(self.source, RunSource) else None

    @property
    def partition(self) -> int:
        """The partition that a reduce task reads."""
        return self.task if self.keys is None else self.keys.partition

    @property
    def code(self) -> Code | None:
        """The users' functions that the task calls; None if it calls none."""
        return getattr(self.operator, "code", None)


class RowRange(msgspec.Struct, frozen=True, array_like=True):
    """The offsets of a span's first row, or 0 at the start of the file, and of the first row behind the span."""

    first: int
    end: int


class TaskResult(msgspec.Struct, frozen=True):
    """What a finished attempt wrote and did."""

    task: int
    output: bytes
    bytes_in: int
    bytes_out: int
    records_in: int
    records_out: int
    check: str = ""  # XXH3-64 of the output file, as 16 hexadecimal digits; empty: there is no file
    tokens: int = 0
    spills: int = 0  # how often the memory of a map task was full
    passes: int = 0  # how often a record was merged, at most
    merged_bytes: int = 0  # bytes written by the passes before the last
    memory: int = 0  # most bytes held at a time, as far as mrcore counts them
    splitters: tuple[bytes, ...] | None = None  # those that a map task chose
    key_type: str = ""  # type of the keys of a Python map task's pairs, in letters; empty: there were no pairs
    counters: tuple[tuple[str, int], ...] = ()  # name and value of each counter of a user's functions
    types: tuple[str | None, ...] = ()  # type of each column in the lines of a Python job
    payload: int = 0  # uncompressed bytes of the elements in a run file; a stage has the same sum for any splits
    skipped: int = 0  # number of records, elements or groups that were skipped
    left_out: SkipReport | None = None  # which rows and records they were
    row_ranges: tuple[RowRange, ...] = ()  # of the spans of text rows that are only parts of their files
    doubt: str = ""  # why the task has stopped, if a wrong guess of the driver, such as its first row, may be the cause
    folder: str = ""  # of the job's output in which the file belongs, or its name without a last /; set by the driver
    pruned: int = 0  # row groups that it did not read, because no row in them could be wanted
    raw_bytes: int = 0  # bytes of shuffled pairs, or of the values in a column file, before they were compressed
    findings: tuple[Finding, ...] = ()  # what the user is told about the data that it read
    samples: tuple[KeySample, ...] | None = None  # of its run file, if that has indexes
    keys: KeyRange | None = None  # as in its spec
    sizes: tuple[int, ...] = ()  # of each partition: bytes of the lines of a sort, or rows of a column file
    uploaded: int | None = None  # bytes that it has written to a store; its output is then a receipt for them
    summary: bytes = b""  # of a corpus task: a mrcore.corpus.task.Summary, if its output cannot list one

    @property
    def written(self) -> int:
        """Bytes of its output, or of what the receipt stands for."""
        return self.bytes_out if self.uploaded is None else self.uploaded


def encode_spec(spec: TaskSpec) -> bytes:
    """Returns the spec as bytes, which only :func:`decode_spec` interprets."""
    return msgspec.msgpack.encode(spec)


def decode_spec(data: bytes) -> TaskSpec:
    """Returns the spec that :func:`encode_spec` encoded."""
    spec: TaskSpec = msgspec.msgpack.decode(data, type=TaskSpec)
    return spec
