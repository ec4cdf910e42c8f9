"""Decides which map task reads which bytes of a source: finds its inputs, and chooses the size of the splits."""

from __future__ import annotations

import codecs
import itertools

from msgspec.structs import replace

from mrcore.base import config
from mrcore.base.tuples import NamedTuple
from mrcore.engine.operators.row_spec import Select, Where
from mrcore.engine.scan.splits import FILE_COST, plan_equal_splits, plan_splits
from mrcore.engine.spec import Span
from mrcore.errors import InputError, UsageError, shown
from mrcore.formats.codecs.compressed import HEAD_BYTES, UNICODE
from mrcore.formats.discovery.content import check_rows_are_text, packing_of_rows
from mrcore.formats.discovery.inputs import EXPANSION, RECODED, SNIFF_FILE_BYTES_MIN, STREAM, Input, find_inputs
from mrcore.formats.discovery.paths import Operands, messages_of, options_of
from mrcore.formats.row_form import Columnar, Csv, Parquet, file_format
from mrcore.plan.physical.scan_conditions import conditions_on
from mrcore.plan.physical.scans import Documents, MaterializedRows, RawDocuments, Rows, Text
from mrcore.storage.inputs import streams
from mrcore.storage.inputs.mapped import FileState

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.codecs.compressed_blocks import Entry
    from mrcore.formats.discovery.growing import Snapshots
    from mrcore.plan.options import Options
    from mrcore.plan.physical.parquet_scans import ParquetScan
    from mrcore.plan.physical.stages import Source, Stage

TASKS_MAX = 1 << 20
SLOW_BYTES = 64 * config.MIB  # a compressed file of this size takes seconds to decompress
DENSITY = 2  # one byte of a compressed column takes as long as this many bytes of text
WORK_MARGIN = 4  # the steps after a scan may take much longer than the scan, and should still keep many cores busy
STREAM_BYTES = 256 * config.MIB  # the assumed size of piped rows that do not end within the look-ahead

PYTHON_COST = 8  # the weight of a byte processed in Python, when deciding whether a job is small
PYTHON_SPLIT_MIN = config.MIB
PYTHON_SPLIT_MAX = 64 * config.MIB
"""Python takes about a hundred times as long per byte as native code, so its splits are smaller."""
PYTHON_EQUAL_MIN = 256 * config.KIB  # the minimum size when the input is divided into equal splits


class Splits(NamedTuple):
    """The inputs of one source, and their division into map tasks."""

    inputs: list[Input]
    tasks: list[tuple[Span, ...]]
    split_bytes: int  # 0: one task per file
    size: int  # bytes of the inputs whose size is known
    is_known: bool  # none of the inputs is a stream
    found: tuple[Input, ...] = ()  # all inputs, if partition pruning has removed some
    slow: tuple[bytes, ...] = ()  # large files that one process must decompress; bgzip would let all workers share them
    density: int = 1  # approximate bytes of text per input byte; Parquet is compressed internally
    # The splits are equal and their number depends on the slots; otherwise split_bytes is a maximum.
    is_equal: bool = False
    # The files of each rotated log, if a stream's source offsets define the inputs.
    logs: tuple[dict[bytes, FileState], ...] = ()
    scan: ParquetScan | None = None  # if the files are Parquet
    needs_pyarrow: bool = False  # some of the files must be read with pyarrow
    # For intermediate files: the real location of each, by its virtual path.
    places: Mapping[bytes, bytes] | None = None
    # For large Parquet files: the bytes of text that would take about as long as the native scan.
    work_bytes: int | None = None

    @property
    def text_bytes(self) -> int:
        """The approximate size of the rows as text, which determines the number of part files."""
        return self.size * self.density

    @property
    def packings(self) -> dict[str, bytes]:
        """An example path for each packing (compression or encoding) of the inputs, including the contents of pipes."""
        paths = {source.packing: source.path for source in self.inputs}
        for source in self.inputs if STREAM in paths else ():
            if source.packing == STREAM and not source.raw:
                paths[packing_of_rows(source.path, streams.first_bytes(source.path, HEAD_BYTES))] = source.path
        return paths


def python_split(input_bytes: int) -> int:
    """Returns the bytes of a fixed split that Python functions read: an eighth of the input, from 1 MiB to 64 MiB."""
    return min(PYTHON_SPLIT_MAX, max(PYTHON_SPLIT_MIN, -(-input_bytes // config.TARGET_SPLIT_COUNT)))


def equal_count(input_bytes: int, slots: int, *, is_native: bool, is_grouped: bool = False) -> int:
    """Returns the number of equal splits for ``input_bytes`` of text."""
    if is_native:
        return config.split_count(input_bytes, slots, is_grouped=is_grouped)
    return config.split_count(input_bytes, slots, PYTHON_EQUAL_MIN, PYTHON_SPLIT_MAX)


def is_read_natively(stage: Stage, source: Source) -> bool:
    """Whether map tasks process a source without calling Python for each record."""
    if not stage.kind.may_run_python:
        return True
    if not isinstance(source.read, Rows | MaterializedRows):
        return False
    from mrcore.plan.physical.fusion import native_map

    return source.row_batches is None and native_map(stage, source) is not None


def native_work_bytes(splits: Splits, size: int, margin: int = WORK_MARGIN, speedup: int = 1) -> int:
    """Returns ``size``, reduced if the native scan decodes only a few columns of local Parquet files.

    Args:
        margin, speedup: the stage is assumed to take ``margin / speedup`` times as long as its scan.
    """
    if splits.scan is None or splits.scan.by_pyarrow or any(source.copy for source in splits.inputs):
        return size
    size = min(size, splits.scan.value_bytes)
    return size if splits.work_bytes is None else min(size, margin * splits.work_bytes // speedup)


def find_source(
    files: Text | Rows,
    options: Options,
    *,
    where: tuple[Expression, ...] = (),
    snapshots: Snapshots | None = None,
    looks: bool = False,
) -> Splits:
    """Finds the inputs of a source, and returns them as :class:`Splits` without tasks.

    Args:
        where: conditions that all needed rows satisfy, used to prune partitions.
        snapshots: pins the state of the job's files, which may then grow; None: the files must not change.
        looks: detect the compression and encoding of small files too.

    Raises:
        InputError: see :func:`mrcore.formats.discovery.inputs.find_inputs`.
    """
    if (messages := messages_of(files.paths)) is not None:
        from mrcore.connectors.messages.job_ranges import JobRanges

        ranges = (None if snapshots is None else snapshots.messages) or JobRanges(is_for_job=False)
        return splits_of(ranges.inputs_of(messages, files.cut), files, where=())
    if isinstance(files, RawDocuments):
        return splits_of(find_inputs(files.paths, raw=files.raw), files, where=())
    # With a small split size, even small files may be split, so their compression must be detected.
    has_small_splits = options.split is not None and options.split < SNIFF_FILE_BYTES_MIN
    logs = _files_of(files.cut) if files.cut else []
    states = {path: state for log in logs for path, state in log.items()}
    encoding = files.encoding if isinstance(files, Text) and files.form is None else None
    encoding = options_of(files.paths).decoding.partition(":")[0] or encoding
    is_not_utf8 = encoding is not None and codecs.lookup(encoding).name not in ("utf-8", "utf-8-sig", "ascii")
    inspects_files = looks or files.form is not None or has_small_splits or is_not_utf8 or bool(states)
    inputs = find_inputs(states if files.cut else files.paths, raw=files.raw, look=inspects_files)
    conflicting_boms = [mark for mark in UNICODE if is_not_utf8 and not str(encoding).startswith(mark)]
    if mismatch := next((source for source in inputs if source.packing in conflicting_boms), None):
        remedy = "mrcore reads it as UTF-8: write encoding='utf-8'"
        raise InputError(
            f"the file is not {encoding}, but {mismatch.packing} by its byte order mark: {shown(mismatch.path)}: "
            f"{remedy}"
        )
    if files.form is not None and not isinstance(files.form, Columnar):
        check_rows_are_text(inputs)
    if states:
        inputs = [_up_to(source, states[source.path]) for source in inputs]
    if files.form is not None or _is_recoded(files):
        inputs = [_with_estimated_size(source) if source.size is None else source for source in inputs]
        if _is_recoded(files):
            inputs = [source if source.packing else source._replace(packing=RECODED) for source in inputs]
    elif any(source.size is None and streams.open_pipe(source.path) for source in inputs):  # its start is buffered
        inputs = [_with_estimated_size(source) if source.size is None else source for source in inputs]
    if snapshots is not None and not states and not isinstance(files.form, Columnar):
        has_no_lines = isinstance(files, Text) and bool(files.keys.delimiter)
        inputs = snapshots.pin(inputs, files.form, keeps_last=has_no_lines or isinstance(files.paths, Operands))
    return splits_of(inputs, files, where=where)._replace(logs=tuple(logs))


def splits_of(inputs: list[Input], files: Text | Rows, *, where: tuple[Expression, ...]) -> Splits:
    """Returns :class:`Splits` without tasks for the given inputs, after pruning partitions by ``where``."""
    unpruned: tuple[Input, ...] = ()
    if isinstance(files, Rows) and where and any(column.in_path for column in files.columns):
        from mrcore.plan.folder_columns import wanted_inputs

        if len(matching_inputs := wanted_inputs(inputs, files.columns, where)) < len(inputs):
            unpruned = tuple(inputs)
            inputs = matching_inputs
    density = EXPANSION if isinstance(files.form, Columnar) and file_format(files.form).is_compressed else 1
    size = sum([source.bytes for source in inputs])
    is_known = not any(source.is_stream for source in inputs)
    return Splits(inputs, [], 0, size, is_known, unpruned, density=density)


def with_scan(splits: Splits, stage: Stage, source: Source) -> Splits:
    """Returns the splits with the scan method (native or pyarrow) and work estimate of columnar inputs filled in."""
    assert isinstance(source.read, Text | Rows)
    if isinstance(source.read, Documents) or not isinstance(source.read.form, Parquet):
        return splits._replace(needs_pyarrow=isinstance(source.read.form, Columnar))
    from mrcore.plan.physical.parquet_scans import plan_scan

    scan = plan_scan(source, splits.inputs, is_pruned=stage.kind.steps_run_in_scan)
    splits = splits._replace(scan=scan, needs_pyarrow=scan.by_pyarrow > 0 or scan.has_nested)
    return splits._replace(work_bytes=scan_work_bytes(splits, stage, source))


def scan_work_bytes(splits: Splits, stage: Stage, source: Source, *, is_collected: bool = False) -> int | None:
    """Returns the cost of a large native Parquet scan in equivalent bytes of text, or None if there is no estimate.

    See :mod:`mrcore.plan.physical.scan_work`. Sources with joins or explodes add rows, so they get no estimate.
    """
    read = source.read
    if splits.size <= config.SMALL_INPUT or splits.needs_pyarrow or any(file.copy for file in splits.inputs):
        return None
    steps = source.operators if source.key is None or source.key.is_of_join else source.operators[:-1]
    if not isinstance(read, Rows) or not all(isinstance(step, Where | Select) for step in steps):
        return None
    if not (is_collected or is_read_natively(stage, source)):
        return None
    from mrcore.plan.physical.fusion import scanned
    from mrcore.plan.physical.scan_work import scan_work

    assert isinstance(read.form, Parquet)
    columns = read.columns if stage.kind.steps_run_in_scan else scanned(source).columns
    return scan_work(splits.inputs, read.form, columns, conditions_on(stage, source))


def with_scan_memory(splits: Splits, max_bytes: int) -> Splits:
    """Returns the splits with two sizes set in each span (byte range) of Parquet files. Other splits are unchanged.

    ``balanced_bytes`` is the split size if all splits are equal. ``reader_bytes`` is the memory that the native reader
    may use: up to ``max_bytes``, plus the footer.
    """
    if splits.scan is None:
        return splits
    reader_bytes = 0 if splits.needs_pyarrow else min(splits.scan.bytes, max_bytes) + splits.scan.footer_bytes
    balanced_bytes = splits.split_bytes if splits.is_equal else 0
    tasks = [
        tuple([replace(span, balanced_bytes=balanced_bytes, reader_bytes=reader_bytes) for span in spans])
        for spans in splits.tasks
    ]
    return splits._replace(tasks=tasks)


def split_inputs(
    splits: Splits,
    files: Text | Rows,
    split: int | None,
    slots: int | None,
    *,
    is_native: bool,
    in_order: bool = False,
    is_grouped: bool = False,
    uncut: Collection[bytes] = (),
) -> Splits:
    """Divides the inputs that :func:`find_source` found among map tasks.

    Args:
        split: the size that the user asks for, if any.
        slots: how many tasks run at a time; None: the splits must not depend on that.
        is_native: native code reads them, so the splits are large.
        in_order: one task reads each file, because rows depend on those before them.
        is_grouped: the map tasks aggregate rows natively.
        uncut: the paths of compressed files that must not be read in pieces.

    Raises:
        UsageError: there would be too many splits.
    """
    inputs = splits.inputs
    total = splits.size
    density = DENSITY if is_native and isinstance(files.form, Columnar) else 1
    if split is not None:
        size = split
    elif is_native:
        size = config.split_size(total) // density
    else:
        size = python_split(total)
    if size and total // size > TASKS_MAX:
        raise UsageError(f"too many map tasks: {total // size:,} splits of {size:,} bytes: write a larger --split")
    reads_whole_files = in_order or (isinstance(files, Text) and files.keys.cross_lines)
    continuing = _continuing(inputs, splits.logs) if in_order and splits.logs else ()
    if isinstance(files, Text) and files.keys.delimiter:  # the pieces of a compressed file end at LF
        uncut = {source.path for source in inputs if source.packing}

    def has_entries(source: Input) -> bool:
        """Whether a task may start in the middle of a compressed file. In CSV, the quoting state would be unknown."""
        is_recoded = _is_recoded(files) or source.packing in (RECODED, *UNICODE)
        return not isinstance(files.form, Csv) and not is_recoded

    def entries_of(source: Input) -> Sequence[Entry]:
        from mrcore.formats.codecs.compressed_blocks import find_entries

        return find_entries(source) if has_entries(source) else ()

    # Use splits of a fixed size where required. Otherwise divide the estimated work into equal splits for the slots.
    is_fixed = slots is None or split is not None or bool(continuing) or any(file.packing == STREAM for file in inputs)
    if slots is None or is_fixed:
        tasks = plan_splits(
            inputs,
            size or 1,
            per_file=size == 0,
            taper=split is None,
            whole=reads_whole_files,
            entries_of=entries_of,
            continuing=continuing,
            uncut=uncut,
        )
    else:
        work = (total + FILE_COST * len(inputs)) * density
        if splits.work_bytes is not None:
            work = min(work, WORK_MARGIN * splits.work_bytes + FILE_COST * len(inputs))
        count = equal_count(work, slots, is_native=is_native, is_grouped=is_grouped)
        if is_native and native_work_bytes(splits, work) < min(work, 2 * slots * config.SPLIT_MIN):
            # With few columns, starting a second wave of tasks costs more than its better balance saves.
            count = min(count, slots)
        equal_size = max(1, -(-total // count))
        tapered_count = slots if count >= 2 * slots > 2 else 0
        tasks = plan_equal_splits(
            inputs,
            count,
            min(size, equal_size),
            tapered=tapered_count,
            whole=reads_whole_files,
            entries_of=entries_of,
            uncut=uncut,
        )
        size = equal_size
    if schemas := options_of(files.paths).schemas:
        tasks = [tuple([replace(span, schemas=schemas) if span.copy else span for span in spans]) for spans in tasks]
    # Record the large files that a single process has to decompress.
    serial_indexes = {spans[0].document for spans in tasks if spans[0].needs_unpacker and not spans[0].is_growing}
    large_inputs = [inputs[index] for index in sorted(serial_indexes) if (inputs[index].size or 0) >= SLOW_BYTES]
    slow_paths = [source.path for source in large_inputs if not source.is_stream and has_entries(source)]
    return splits._replace(tasks=tasks, split_bytes=size, slow=tuple(slow_paths), is_equal=not is_fixed)


def _is_recoded(files: Text | Rows) -> bool:
    """Whether each file is decoded from its start, in an encoding that the user has stated."""
    if files.form is not None:
        return bool(files.form.encoding)
    return isinstance(files, Text) and bool(files.keys.recoding)


def _files_of(cut: bytes) -> list[dict[bytes, FileState]]:
    """Returns the files of each log, with their states, at a stream's encoded source offsets."""
    from mrcore.connectors.files.cut import Cut, find_logs

    return find_logs(Cut.decode(cut))


def _continuing(inputs: list[Input], logs: Sequence[dict[bytes, FileState]]) -> set[bytes]:
    """Returns the paths of the non-empty inputs that follow another non-empty file of the same rotated log."""
    numbers = {path: number for number, log in enumerate(logs) for path in log}
    paths = [source.path for source in inputs if source.bytes]
    return {path for last, path in itertools.pairwise(paths) if numbers[path] == numbers[last]}


def _up_to(source: Input, state: FileState) -> Input:
    """Returns the input limited to the size recorded in ``state``, since the file may have grown.

    If the file starts with NUL padding, tasks receive the text after the padding in pieces.
    """
    from mrcore.connectors.files.copies import padding_of

    padding = 0 if source.raw else padding_of(source.path)
    if source.packing:
        return source._replace(state=state._replace(size=source.size or 0)) if padding else source
    if padding:
        return source._replace(size=max(0, state.size - padding), state=state, packing=RECODED)
    return source._replace(size=state.size, state=state)


def _with_estimated_size(source: Input) -> Input:
    """Returns a piped input with a size: the exact size if it ends within the look-ahead, else ``STREAM_BYTES``."""
    stream = streams.get_or_peek_pipe(source.path, SNIFF_FILE_BYTES_MIN)
    return source._replace(size=len(stream.head) if stream.is_whole else STREAM_BYTES, packing=STREAM)
