"""Task specs and task results: plain data that is serialized between the driver and the workers.

A task is deterministic: the same spec gives the same output bytes in any process, at any time, however often it runs. A
spec names inputs and modules, but contains nothing else about the machine that runs it. The :mod:`environment
<mrcore.engine.environment>` supplies the location of the job's files, the attempt's output path and the disk budget.

If the N tasks of a step read the same M files, their specs must share one tuple object rather than equal copies. The
driver then holds only N + M items, and sends no more than that to a cluster (:mod:`mrcore.distributed.shared_values`).
"""

from __future__ import annotations

import msgspec

from mrcore.base.findings import Finding
from mrcore.engine.expr.expressions import Expression
from mrcore.engine.operators.row_spec import Grouping, Lookup, RowStep, Sampling, Select
from mrcore.engine.skipped_rows import FailedRecords, SkipReport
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
"""The document number of a span in a file written by an earlier stage, as opposed to one of the user's inputs."""


class Span(msgspec.Struct, frozen=True, array_like=True):
    """A piece of one input: bytes ``[start, stop)`` of a file, or a whole stream.

    For compressed input, :mod:`mrcore.engine.scan.unpacking` gives the task a decompressed file and a span in that
    file.
    """

    path: bytes
    start: int
    stop: int
    size: int  # the size of the whole file, as far as the job reads it; -1 for a stream
    document: int = 0  # the file's number among the job's inputs, as used in an inverted index
    raw: bool = False  # read the bytes unchanged, even if they look compressed
    state: FileState | None = None  # the state that the file must have whenever it is read; None accepts any
    packing: str = ""  # the file's compression format
    # An approximate byte range of the decompressed text, with -1 for its end; None for all of it.
    piece: tuple[int, int] | None = None
    # Where decompression can start before the piece: (offset in the file, offset in the text).
    entry: tuple[int, int] | None = None
    file: bytes = b""  # a file to read instead, which has the same text at the same offsets
    rows: int = -1  # the number of rows before the span; -1 if unknown
    copy: bytes = b""  # a copy of the file or a reference to it, if a task cannot open the file by its path
    # The error for a compressed file that is truncated after the span; the rows before that point are usable.
    cut: str = ""
    is_growing: bool = False  # the compressed text may end in an incomplete line, which is ignored
    continues: bool = False  # event time continues from the previous span, which belongs to the same rotated log
    balanced_bytes: int = 0  # Parquet: the size of equal splits; see mrcore.engine.scan.parquet_splits
    reader_bytes: int = 0  # Parquet: the approximate memory of the native scan; 0 if pyarrow may read it
    schemas: tuple[int, ...] = ()  # objects in a store: the allowed digests of the column names; empty allows any
    left: bytes = b""  # intermediate files, whose path is virtual: the real name in the work directory
    row_range: tuple[int, int] | None = None  # Parquet and column files: read only rows [first, stop) of the file
    backward: bool = False  # column files: the rows and the offsets above count from the end of the file
    messages: MessageRange | None = None  # the range to read if the input is a message partition rather than a file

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
        """The span's share of the job's planned input bytes, or None if only its actual text size can be used.

        The text size of a compressed file is an estimate. Its spans count as that estimate, so that they add up to the
        planned total.
        """
        if self.is_stream or self.needs_unpacker:
            return None
        if not self.packing:
            return self.stop - self.start
        from mrcore.formats.codecs.decompression import memory_of
        from mrcore.formats.discovery.inputs import EXPANSION

        return (self.stop - self.start) * (EXPANSION if memory_of(self.packing) else 1)


Library = tuple[str, str, str]
"""A top-level module's name, its distribution's name (which may be empty), and its version."""
ModuleVariable = tuple[str, str, str]
"""A user module's name, the qualified name of one of its variables, and the digest of the driver's value."""
OTHER_VALUE = "\0other value\0"
"""The prefix of a worker's note that such a variable differs. The two names follow, separated by NUL."""
OTHER_VERSION = "\0other version\0"
"""The prefix of a worker's note about a library version mismatch.

The library's name, the driver's version and the worker's version follow, separated by NUL.
"""
SLOW_FUNCTION = "\0slow function\0"
"""A worker's note that a user function in its map task is slow. The driver may turn it into advice."""


class Code(msgspec.Struct, frozen=True, array_like=True):
    """A reference to the file with a task's plan and user functions; see :mod:`mrcore.engine.task_plan`."""

    name: bytes  # the file name in the work directory
    size: int
    check: str  # XXH3-64
    places: tuple[bytes, ...]  # the program's sys.path, for importing the user's modules; empty if there are none
    ceiling: int = 0  # bytes that a worker process may map while it runs the functions; 0: no limit
    memory: int = 0  # the user's explicit limit on the bytes that the functions may map; 0 if not set
    libraries: tuple[Library, ...] = ()  # the libraries that the functions may import, for remote workers
    skips: int = 0  # how many records a task may skip by running again; see mrcore.engine.python.skip_search
    variables: tuple[ModuleVariable, ...] = ()  # see mrcore.engine.udf.module_variables


class Elements(msgspec.Struct, frozen=True, array_like=True):
    """Elements in one partition of a run file: output of a stage, or items from the program itself."""

    name: bytes  # a file name in the work directory, or the path of a file from an earlier job
    partition: int
    first: int = -1  # index of the first item among all items of the program; -1: the elements are not items


# ---- what a task reads ------------------------------------------------------------------------


class TextSource(msgspec.Struct, frozen=True, array_like=True, tag="text"):
    """Text from which keys are extracted: the job's inputs, or lines written by an earlier stage.

    Attributes:
        rows: how to read the rows, if the text consists of the values of one column. The rows are read from this
            source's spans.
        skips_binary: a file that the planner has not inspected is skipped if it has a binary signature.
        refuses_json: a pipe that holds JSON lines is an error.
    """

    spans: tuple[Span, ...]
    keys: KeyExtraction = LINES
    rows: RowSource | None = None
    skips_binary: bool = False
    refuses_json: bool = False


class ElementSource(msgspec.Struct, frozen=True, array_like=True, tag="elements"):
    """Elements that an earlier stage wrote, or that the program itself provides."""

    segments: tuple[Elements, ...]


class KeyRange(msgspec.Struct, frozen=True, array_like=True):
    """The keys ``[start, stop)`` of one partition. A ``stop`` of None means no upper bound."""

    partition: int
    start: bytes = b""
    stop: bytes | None = None

    @property
    def is_whole(self) -> bool:
        """Whether the range covers the whole partition."""
        return not self.start and self.stop is None

    @property
    def bounds(self) -> tuple[bytes, bytes | None] | None:
        """The pair ``(start, stop)``, or None if the range covers the whole partition."""
        return None if self.is_whole else (self.start, self.stop)


NO_KEYS = KeyRange(0, b"", b"")
"""The empty range of an idle reduce task. Such tasks exist because the task count is fixed before the data is seen."""

KeySample = tuple[int, bytes, int]
"""The partition and key of a sampled record of a run file, and the bytes of records that it represents."""


class RunSource(msgspec.Struct, frozen=True, array_like=True, tag="runs"):
    """A reduce task's input: the partition with the task's number, from every map output of its step."""

    key_type: str = ""  # the key type in a shuffle of Python pairs, in the notation of mrcore.kernels.python.codec
    names: tuple[bytes, ...] = ()  # extra run files in the work directory, ordered before the map outputs
    behind: tuple[bytes, ...] = ()  # extra run files, ordered after the map outputs
    whole: int = 0  # number of partitions, if a single task reads them all; 0: each task reads its own
    keys: KeyRange | None = None  # the key range to read instead of the partition with the task's number
    is_unsorted: bool = False  # the runs are buckets of a distribution shuffle
    # A local task that reduces groups also processes the following partitions, up to but excluding this one.
    stop: int = 0


class RowSource(msgspec.Struct, frozen=True, array_like=True, tag="rows"):
    """A scan of rows from files, with the native steps that follow it.

    Attributes:
        columns: the columns to read.
        certain: no CSV span starts inside quotes. Otherwise the task guesses where its first row is.
        inside, first_row, to_table: unused, but kept because stored streams encode the fields by position.
        skips: the number of malformed rows that the task may skip.
        whole: JSON rows must also include the keys that are not columns.
        steps: the native steps applied to the rows before they are grouped.
        sides: the build side of each :class:`mrcore.engine.operators.row_spec.Lookup` among the steps, as a table file
            or as column files.
        where: pushed-down predicates. The reader may omit rows that do not satisfy them.
        sample: the sampling to apply; None to read all rows.
        as_batches: a function receives the rows as record batches, so pyarrow reads whole Parquet rows.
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
"""File names in the work directory, with the single partition that a task reads from them, or ``WHOLE``."""


class Computation(msgspec.Struct, frozen=True, array_like=True):
    """The base class of the :data:`TaskKind` structs, and the only part of them that executors use.

    A subclass whose tasks may call the user's functions has a field ``code`` with their :class:`Code`. Executors then
    send the user's modules to other machines.
    """

    def files_read(self, task: int) -> list[FilesRead]:
        """Returns the files that the task with this number reads, besides its source and its code."""
        return []


class CountKeys(Computation, frozen=True, tag="count"):
    """Counts the occurrences of each key, and omits keys that occur fewer than ``least`` times."""

    least: int = 1


class IndexKeys(Computation, frozen=True, tag="index"):
    """Finds the files in which each key occurs; with ``counts``, also how often it occurs in each."""

    counts: bool = False
    documents: bytes = b""  # the file in the work directory that lists the names of all documents

    def files_read(self, task: int) -> list[FilesRead]:
        return [((self.documents,), WHOLE)] if self.documents else []


class FirstRows(msgspec.Struct, frozen=True, array_like=True):
    """The first ``limit`` rows after ``steps``, sorted by ``order``: pairs of (column name, is descending)."""

    steps: tuple[RowStep, ...]
    order: tuple[tuple[str, bool], ...]
    limit: int


class GroupRows(Computation, frozen=True, tag="group"):
    """Groups rows: map tasks compute each group's aggregate states, and reduce tasks compute the results.

    A reduce task may also group the rows that its own user functions produce, as a map task would.

    Attributes:
        columns, steps: in that case, the columns to take from those rows, and the steps to apply before grouping.
        projections: the steps applied to the single row of a scalar aggregation.
        first: a top-N that follows. A reduce task may omit the groups outside it.
    """

    grouping: Grouping
    columns: tuple[Column, ...] = ()
    steps: tuple[RowStep, ...] = ()
    projections: tuple[Select, ...] = ()
    first: FirstRows | None = None


class GroupPartitions(Computation, frozen=True, tag="partitions"):
    """Reads partitions ``[start, stop)`` of column files. The next operator finalizes each partition's groups."""

    start: int
    stop: int


class FindSessions(Computation, frozen=True, tag="sessions"):
    """Merges partial sessions into sessions. The preceding operator has grouped the rows into partial sessions.

    Attributes:
        gap: the session gap in microseconds.
    """

    gap: int


class RunOperators(Computation, frozen=True, tag="functions"):
    """Runs the plan in ``code``: its reduce operators if the source is a :class:`RunSource`, else its map operators."""

    code: Code


class WriteRows(Computation, frozen=True, tag="write rows"):
    """Writes the rows of the source, after its steps, to a column file."""


class BuildTable(Computation, frozen=True, tag="build"):
    """Builds a join's hash table from column files, unless it would exceed ``bytes_max``."""

    join: Lookup
    bytes_max: int
    is_required: bool = False  # a larger table fails the task, so that a run with more memory repeats it


class AnalyticTask(Computation, frozen=True, tag="analytic"):
    """One phase of window functions, or of a join with one match per row; see :mod:`mrcore.stages.analytic.tasks`.

    A join's right input is the only entry in the source's ``sides``.

    Attributes:
        step: a :data:`mrcore.engine.analytic.steps.AnalyticStep`, encoded as MessagePack so that other jobs need not
            import its module.
        runs, right_runs: the previous phase's run files. The task reads the partition with its own number.
        sizes, right_rows: for an evaluating task, its row count in each range, and in the right run files.
        is_right: for a distributing task, whether it reads the right input.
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
        step: a :data:`mrcore.engine.keyed.steps.AnyKeyedStep`, encoded as MessagePack so that other jobs need not
            import its module.
        input: the index of the input that the task distributes.
        tracks_latest: the task's clock step must report the greatest event time.
        runs: the run files of the distribution phase. An evaluating task reads the partition with its own number.
        code: the file with the user function, if there is one.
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
    """Finds where the last row of each CSV span ends. The first span starts at a row, unless ``guesses`` is set."""

    guesses: bool = False


class SortLines(Computation, frozen=True, tag="sort"):
    """Sorts the lines of a text: map tasks distribute them to buckets, and reduce tasks sort these."""

    order: LineOrder


class MergeLines(Computation, frozen=True, tag="merge"):
    """Merges the keyed lines of several reduce tasks into text."""


class DivideElements(Computation, frozen=True, tag="divide"):
    """Copies elements in order into a run file, with ``counts[i]`` elements in partition ``i``."""

    counts: tuple[int, ...]


class CopyText(Computation, frozen=True, tag="copy"):
    """Copies the bytes of the spans, one after the other, to the target.

    Attributes:
        is_last: the spans are the end of a file, so a compressed file gets its trailer.
        records, payload: the record count and payload bytes of the spans, to report in the task's result.
        types: the column types of each span, if the spans are whole files of lines from a Python job.
    """

    is_last: bool = False
    records: int = 0
    types: tuple[tuple[str | None, ...], ...] = ()
    payload: int = 0


class EncodeRows(Computation, frozen=True, tag="encode rows"):
    """Encodes the ``row_range`` of each span, an Arrow file, as row groups of a single Parquet file.

    The result's ``payload`` is the size of the pages. Its ``sizes`` has one number: the rows of the last group if that
    is incomplete, or else 0.

    Attributes:
        only_measures: write nothing, and report in ``sizes`` the size of each step of rows that can end a group.
    """

    columns: tuple[Column, ...]
    only_measures: bool = False


class CorpusTask(Computation, frozen=True, tag="corpus"):
    """Runs a function of :mod:`mrcore.stages.corpus.tasks`, which decodes the arguments.

    Attributes:
        reads: the inputs in addition to the source, each as (name, files in the work directory, partition or
            ``WHOLE``).
        code: the file with the user's model that the task calls, if any.
    """

    function: str
    arguments: bytes
    reads: tuple[tuple[str, tuple[bytes, ...], int], ...]
    code: Code | None = None

    def files_read(self, task: int) -> list[FilesRead]:
        return [(names, partition) for _, names, partition in self.reads]


class StreamingTask(Computation, frozen=True, tag="streaming"):
    """Runs the programs of a Hadoop Streaming job. The fields after ``job`` are passed on to the programs.

    Attributes:
        job: a :class:`mrcore.stages.hadoop.job.StreamingJob`, encoded as MessagePack so that other jobs need not import
            its module.
        number: the task's number in Hadoop's numbering.
        maps: the number of map tasks in the job.
        output, input: the URLs of the job's output and of a map task's input file.
        start, length: the byte range of a map task's split.
    """

    job: bytes
    number: int
    maps: int
    output: bytes
    input: bytes = b""
    start: int = 0
    length: int = 0


class CustomTask(Computation, frozen=True, tag="custom"):
    """A generic task, with which a new kind of stage needs no struct in this module.

    Attributes:
        folder: the kind's key in :data:`mrcore.stages.KINDS`.
        arguments: opaque data from the kind's driver. Only the files in the task's source are sent to other machines.
    """

    folder: str
    arguments: bytes = b""


# ---- where the result goes --------------------------------------------------------------------


class Buckets(msgspec.Struct, frozen=True, array_like=True, repr_omit_defaults=True):
    """The buckets of a distribution shuffle, in which every hash partition is divided into the same key ranges.

    See ``csrc/shuffle/mr_distribute.h``.

    Attributes:
        hashed: the number of hash partitions.
        splitters: the first key of every range except the first.
        positions: for each splitter, the input and offset from which keys equal to it belong to its range. If empty,
            all equal keys do.
        cuts: the indexes of the ranges that start a new run file partition within each hash partition, excluding 0.
        run_bytes: a task writes a run whenever it has buffered this many bytes, or earlier if it lacks memory.
        hash_ranges: if not 0, the number of equal hash ranges to use instead of splitters. The hash becomes a prefix of
            each key, so reduce tasks can then only count the keys.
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
        splitters: the keys at which the ranges begin; None for hash partitioning.
        sample_splitters_online: the task chooses up to ``partitions`` ranges from its first keys, because a pipe cannot
            be sampled in advance.
        known: unused, but kept because the specs in coordinator logs encode the fields by position.
        samples: if not 0, the task indexes the file and samples at least this many keys, so that reduce tasks can read
            key ranges.
        buckets: the buckets into which the records are distributed without sorting; None to sort the segments.
        compress: whether to compress the blocks that shrink substantially.
        reports_sizes: whether a sort task's result includes the size of each partition.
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
    """A byte range of a job's single output file, which a task on the driver's machine writes directly."""

    path: bytes  # absolute
    name: bytes  # the output's name, for error messages
    device: int  # with the inode, identifies the file that the driver has opened
    inode: int
    offset: int
    size: int
    is_durable: bool  # the driver will sync the file
    writers: int = 0  # the maximum number of tasks that write to the file concurrently; 0 if unknown


class PartWrite(msgspec.Struct, frozen=True, array_like=True, tag="part"):
    """A file of text, rows or elements, for :func:`mrcore.engine.parts.open_part`.

    Attributes:
        form: ``lines``: text; ``keyed lines`` or ``elements``: a run file, which can be merged with others by key;
            ``csv``, ``tabs``, ``jsonl`` or ``typed lines``: rows, as :mod:`mrcore.kernels.values.columns` writes them;
            ``records``: merged counts or states of groups (``csrc/shuffle/mr_record.h``), one after the other;
            ``keys``: counted keys as lines, without their counts; ``files``: a list of the files of a corpus task.
        head: the header written before the first row.
        is_result: the file is a part of the job's result, not an intermediate file.
        top: write only this many counted keys, largest count first; None for all.
        limit: a task with user functions stops after this many elements; None for no limit.
        table: the format, if the file is Parquet or Arrow. Python functions supply its rows as CSV lines.
        folders: the Hive partition columns. The task writes a file for each combination of their values, and a list of
            these files (:mod:`mrcore.storage.outputs.part_list`). The rows arrive sorted by these columns.
        text: the escaping and compression to apply; None for neither.
        into: a range of the job's output file to write to, instead of a separate file.
        samples: the number of keys to sample from keyed lines, as for :class:`ShuffleWrite`.
        columns: the columns, if the output is a column file (:mod:`mrcore.storage.intermediate.column_file`). Python
            functions supply its rows as CSV lines. Keyed lines remain lines until they are merged.
        measures_text: report the payload of a column file of groups as the size that they would have as CSV.
        partition_by: the columns by which a column file is partitioned.
        seed: the seed for choosing the sampled keys.
        last_rows: a column file needs to keep only this many trailing rows; 0 for all.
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

    counts_all: bool = False  # write the total number of keys instead, in 8 bytes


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
    | EncodeRows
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
        task: the task's number among the map tasks, or the reduce tasks, of its step.
        memory: its memory budget in bytes, excluding the memory of user functions.
        sync: whether the output must be synced to disk before the task finishes.
        folder: a :class:`mrcore.storage.outputs.marked_folder.MarkedFolder` into which a remote worker moves the output
            if it can; if None, the output stays in the work directory.
        sync_after_s: the output is not synced if the task completes it in fewer seconds than this.
        upload: the URL prefix to which the output is uploaded (:mod:`mrcore.engine.store_tasks`).
        is_uploaded: an earlier run has uploaded the output, so the task does nothing. The driver has its result.
    """

    task: int
    source: Source
    operators: tuple[TaskKind, ...]  # a single operator, or user functions followed by the grouping of their rows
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
        """The spans of text or rows that the task reads, if any."""
        return self.source.spans if isinstance(self.source, TextSource | RowSource) else ()

    @property
    def unaligned_rows(self) -> RowSource | None:
        """The task's row source if its byte ranges may start inside a quoted CSV field, and otherwise None."""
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
        """The file with the user functions that the task calls; None if it calls none."""
        return getattr(self.operator, "code", None)


class RowRange(msgspec.Struct, frozen=True, array_like=True):
    """The byte offsets of a span's first row (0 at the start of the file) and of the first row after the span."""

    first: int
    end: int


class TaskResult(msgspec.Struct, frozen=True):
    """The output file and the statistics of a finished attempt."""

    task: int
    output: bytes
    bytes_in: int
    bytes_out: int
    records_in: int
    records_out: int
    check: str = ""  # XXH3-64 of the output file, as 16 hexadecimal digits; empty: there is no file
    tokens: int = 0
    spills: int = 0  # the number of times that a map task filled its memory
    passes: int = 0  # the maximum number of merge passes over any record
    merged_bytes: int = 0  # bytes written by the passes before the last
    memory: int = 0  # the peak memory in bytes, as tracked by mrcore
    splitters: tuple[bytes, ...] | None = None  # the splitters that a map task chose
    key_type: str = ""  # the key type of a Python map task's pairs, in codec notation; empty if there were no pairs
    counters: tuple[tuple[str, int], ...] = ()  # the name and value of each user-defined counter
    types: tuple[str | None, ...] = ()  # type of each column in the lines of a Python job
    payload: int = 0  # uncompressed bytes of the elements in a run file; a stage's sum does not depend on the splits
    skipped: int = 0  # number of records, elements or groups that were skipped
    left_out: SkipReport | None = None  # the details of the skipped rows and records
    row_ranges: tuple[RowRange, ...] = ()  # the row boundaries of each text span that covers only part of its file
    doubt: str = ""  # the error that stopped the task, if a wrong guess, such as its first row, may have caused it
    # The file's subdirectory in the output, or its whole name if there is no trailing /; set by the driver.
    folder: str = ""
    pruned: int = 0  # the row groups skipped because none of their rows could match
    raw_bytes: int = 0  # bytes of shuffled pairs, or of the values in a column file, before they were compressed
    findings: tuple[Finding, ...] = ()  # warnings for the user about the data that the task read
    samples: tuple[KeySample, ...] | None = None  # the key samples of the run file, if it has indexes
    keys: KeyRange | None = None  # the key range from the spec
    sizes: tuple[int, ...] = ()  # per partition: the bytes of a line sort, or the rows of a column file
    uploaded: int | None = None  # the bytes uploaded to an object store; the output is then a receipt
    summary: bytes = b""  # a corpus task's mrcore.corpus.task.Summary, if its output cannot include it
    failed: FailedRecords | None = None  # the records that were skipped because functions failed on them

    @property
    def written(self) -> int:
        """The size of the output in bytes, or of the uploaded objects if the output is a receipt."""
        return self.bytes_out if self.uploaded is None else self.uploaded


def encode_spec(spec: TaskSpec) -> bytes:
    """Returns the spec as bytes, which only :func:`decode_spec` interprets."""
    return msgspec.msgpack.encode(spec)


def decode_spec(data: bytes) -> TaskSpec:
    """Returns the spec that :func:`encode_spec` encoded."""
    spec: TaskSpec = msgspec.msgpack.decode(data, type=TaskSpec)
    return spec
