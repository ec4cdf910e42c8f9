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
from mrcore.formats.discovery.inputs import EXPANSION, LOOK_BYTES, RECODED, STREAM, Input, find_inputs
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
    from mrcore.formats.codecs.packed_blocks import Entry
    from mrcore.formats.discovery.growing import Snapshots
    from mrcore.plan.options import Options
    from mrcore.plan.physical.parquet_scans import ParquetScan
    from mrcore.plan.physical.stages import Source, Stage

TASKS_MAX = 1 << 20
SLOW_BYTES = 64 * config.MIB  # of a compressed file that takes seconds to unpack
DENSITY = 2  # as many bytes of text take as long as one of a compressed column
WORK_MARGIN = 4  # the steps behind a scan may take much longer than it does, and should still keep many cores busy
STREAM_BYTES = 256 * config.MIB  # what a stream of rows is taken for that does not end soon

PYTHON_COST = 8  # a byte that Python processes counts as so many, where a job is found small or not
PYTHON_SPLIT_MIN = config.MIB
PYTHON_SPLIT_MAX = 64 * config.MIB
"""Python takes about a hundred times as long per byte as native code, so its splits are smaller."""
PYTHON_EQUAL_MIN = 256 * config.KIB  # the smallest of equal splits


class Splits(NamedTuple):
    """The map tasks of one source of text."""

    inputs: list[Input]
    tasks: list[tuple[Span, ...]]
    split_bytes: int  # 0: one task per file
    size: int  # bytes of the inputs whose size is known
    is_known: bool  # none of the inputs is a stream
    found: tuple[Input, ...] = ()  # all inputs, if a condition on the names of folders has left out some
    slow: tuple[bytes, ...] = ()  # large files that one process unpacks; of bgzip's files, all workers unpack some
    density: int = 1  # bytes of text for each byte of the inputs, about: Parquet is compressed inside
    is_equal: bool = False  # the tasks are equal, and their number follows the slots; else split_bytes is their limit
    logs: tuple[dict[bytes, FileState], ...] = ()  # the files of each rotated log, if a stream's cut names the inputs
    scan: ParquetScan | None = None  # if the files are Parquet
    needs_pyarrow: bool = False  # to read some of the files
    places: Mapping[bytes, bytes] | None = None  # of intermediate files: where each is, by its made-up path
    work_bytes: int | None = None  # of text that would take as long as a native scan of large Parquet files, about

    @property
    def text_bytes(self) -> int:
        """About as many bytes as the same rows have as text. It decides how many part files there are."""
        return self.size * self.density

    @property
    def packings(self) -> dict[str, bytes]:
        """The packings of the inputs, each with the path of one that has it. Of a stream, also that of its bytes."""
        paths = {source.packing: source.path for source in self.inputs}
        for source in self.inputs if STREAM in paths else ():
            if source.packing == STREAM and not source.raw:
                paths[packing_of_rows(source.path, streams.first_bytes(source.path, HEAD_BYTES))] = source.path
        return paths


def python_split(input_bytes: int) -> int:
    """Returns the bytes of a fixed split that Python functions read: an eighth of the input, from 1 MiB to 64 MiB."""
    return min(PYTHON_SPLIT_MAX, max(PYTHON_SPLIT_MIN, -(-input_bytes // config.SPLITS_AIM)))


def equal_count(input_bytes: int, slots: int, *, is_native: bool, is_grouped: bool = False) -> int:
    """Returns into how many equal splits so many bytes of text are divided."""
    if is_native:
        return config.split_count(input_bytes, slots, is_grouped=is_grouped)
    return config.split_count(input_bytes, slots, PYTHON_EQUAL_MIN, PYTHON_SPLIT_MAX)


def is_read_natively(stage: Stage, source: Source) -> bool:
    """Whether map tasks run no Python function for each record of a source."""
    if not stage.kind.may_run_python:
        return True
    if not isinstance(source.read, Rows | MaterializedRows):
        return False
    from mrcore.plan.physical.fusion import native_map

    return source.row_batches is None and native_map(stage, source) is not None


def native_work_bytes(splits: Splits, size: int, margin: int = WORK_MARGIN, speedup: int = 1) -> int:
    """Returns ``size``, or less if the native scan decodes only few columns of local Parquet files.

    Args:
        margin, speedup: the stage takes ``margin / speedup`` times as long as its scan's estimate says.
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
    """Finds the inputs of a source; they have no tasks yet.

    Args:
        where: conditions on rows, without which nobody needs them.
        snapshots: of the job's files, which may grow; None: the files must stay as they are.
        looks: the packing of small files has to be known, too.

    Raises:
        InputError: see :func:`mrcore.formats.discovery.inputs.find_inputs`.
    """
    if (messages := messages_of(files.paths)) is not None:
        from mrcore.connectors.messages.job_ranges import JobRanges

        ranges = (None if snapshots is None else snapshots.messages) or JobRanges(is_for_job=False)
        return splits_of(ranges.inputs_of(messages, files.cut), files, where=())
    if isinstance(files, RawDocuments):
        return splits_of(find_inputs(files.paths, raw=files.raw), files, where=())
    is_fine = options.split is not None and options.split < LOOK_BYTES  # then small files may be cut
    logs = _files_of(files.cut) if files.cut else []
    states = {path: state for log in logs for path, state in log.items()}
    stated = files.encoding if isinstance(files, Text) and files.form is None else None
    stated = options_of(files.paths).decoding.partition(":")[0] or stated
    is_foreign = stated is not None and codecs.lookup(stated).name not in ("utf-8", "utf-8-sig", "ascii")
    look = looks or files.form is not None or is_fine or is_foreign or bool(states)
    inputs = find_inputs(states if files.cut else files.paths, raw=files.raw, look=look)
    other_marks = [mark for mark in UNICODE if is_foreign and not str(stated).startswith(mark)]
    if marked := next((source for source in inputs if source.packing in other_marks), None):
        how = "mrcore reads it as UTF-8: write encoding='utf-8'"
        raise InputError(f"not {stated}, but {marked.packing} by its byte order mark: {shown(marked.path)}: {how}")
    if files.form is not None and not isinstance(files.form, Columnar):
        check_rows_are_text(inputs)
    if states:
        inputs = [_up_to(source, states[source.path]) for source in inputs]
    if files.form is not None or _is_recoded(files):
        inputs = [_looked_at(source) if source.size is None else source for source in inputs]
        if _is_recoded(files):
            inputs = [source if source.packing else source._replace(packing=RECODED) for source in inputs]
    if snapshots is not None and not states and not isinstance(files.form, Columnar):
        has_no_lines = isinstance(files, Text) and bool(files.keys.delimiter)
        inputs = snapshots.pin(inputs, files.form, keeps_last=has_no_lines or isinstance(files.paths, Operands))
    return splits_of(inputs, files, where=where)._replace(logs=tuple(logs))


def splits_of(inputs: list[Input], files: Text | Rows, *, where: tuple[Expression, ...]) -> Splits:
    """Does what :func:`find_source` does, for inputs that are known."""
    unpruned: tuple[Input, ...] = ()
    if isinstance(files, Rows) and where and any(column.in_path for column in files.columns):
        from mrcore.plan.folder_columns import wanted_inputs

        if len(wanted := wanted_inputs(inputs, files.columns, where)) < len(inputs):
            unpruned = tuple(inputs)
            inputs = wanted
    density = EXPANSION if isinstance(files.form, Columnar) and file_format(files.form).is_compressed else 1
    size = sum([source.bytes for source in inputs])
    is_known = not any(source.is_stream for source in inputs)
    return Splits(inputs, [], 0, size, is_known, unpruned, density=density)


def with_scan(splits: Splits, stage: Stage, source: Source) -> Splits:
    """Adds to the inputs of a source how they are read, if they are columnar."""
    assert isinstance(source.read, Text | Rows)
    if isinstance(source.read, Documents) or not isinstance(source.read.form, Parquet):
        return splits._replace(needs_pyarrow=isinstance(source.read.form, Columnar))
    from mrcore.plan.physical.parquet_scans import plan_scan

    scan = plan_scan(source, splits.inputs, is_pruned=stage.kind.steps_run_in_scan)
    splits = splits._replace(scan=scan, needs_pyarrow=scan.by_pyarrow > 0 or scan.has_nested)
    return splits._replace(work_bytes=scan_work_bytes(splits, stage, source))


def scan_work_bytes(splits: Splits, stage: Stage, source: Source, *, is_collected: bool = False) -> int | None:
    """See :mod:`mrcore.plan.physical.scan_work`. Joins and lists make further rows, so they get no estimate."""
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


def with_scan_memory(splits: Splits, most: int) -> Splits:
    """Tells the tasks of a Parquet source whether their splits are balanced, and how many bytes their scan may hold."""
    if splits.scan is None:
        return splits
    held = 0 if splits.needs_pyarrow else min(splits.scan.bytes, most) + splits.scan.footer_bytes
    balanced = splits.split_bytes if splits.is_equal else 0
    tasks = [
        tuple([replace(span, balanced_bytes=balanced, reader_bytes=held) for span in spans]) for spans in splits.tasks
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
        UsageError: the splits would be too many.
    """
    inputs = splits.inputs
    total = splits.size
    density = DENSITY if is_native and isinstance(files.form, Columnar) else 1
    size = split if split is not None else config.split_size(total) // density if is_native else python_split(total)
    if size and total // size > TASKS_MAX:
        raise UsageError(f"too many map tasks: {total // size:,} splits of {size:,} bytes: write a larger --split")
    whole = in_order or (isinstance(files, Text) and files.keys.cross_lines)
    continuing = _continuing(inputs, splits.logs) if in_order and splits.logs else ()
    if isinstance(files, Text) and files.keys.delimiter:  # the pieces of a compressed file end at LF
        uncut = {source.path for source in inputs if source.packing}

    def has_entries(source: Input) -> bool:
        """Whether a task could begin in the middle of a compressed file: in CSV it cannot know what is in quotes."""
        is_recoded = _is_recoded(files) or source.packing in (RECODED, *UNICODE)
        return not isinstance(files.form, Csv) and not is_recoded

    def entries_of(source: Input) -> Sequence[Entry]:
        from mrcore.formats.codecs.packed_blocks import find_entries

        return find_entries(source) if has_entries(source) else ()

    is_fixed = slots is None or split is not None or bool(continuing) or any(file.packing == STREAM for file in inputs)
    if slots is None or is_fixed:
        tasks = plan_splits(
            inputs,
            size or 1,
            per_file=size == 0,
            taper=split is None,
            whole=whole,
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
            count = min(count, slots)  # on a few columns, a second wave costs more set-up than its balance saves
        equal = max(1, -(-total // count))
        tapered = slots if count >= 2 * slots > 2 else 0
        tasks = plan_equal_splits(
            inputs, count, min(size, equal), tapered=tapered, whole=whole, entries_of=entries_of, uncut=uncut
        )
        size = equal
    if schemas := options_of(files.paths).schemas:
        tasks = [tuple([replace(span, schemas=schemas) if span.copy else span for span in spans]) for spans in tasks]
    serial = {spans[0].document for spans in tasks if spans[0].needs_unpacker and not spans[0].is_growing}
    large = [inputs[at] for at in sorted(serial) if (inputs[at].size or 0) >= SLOW_BYTES]
    slow = [source.path for source in large if not source.is_stream and has_entries(source)]
    return splits._replace(tasks=tasks, split_bytes=size, slow=tuple(slow), is_equal=not is_fixed)


def _is_recoded(files: Text | Rows) -> bool:
    """Whether each file is decoded from its start, in an encoding that the user has stated."""
    if files.form is not None:
        return bool(files.form.encoding)
    return isinstance(files, Text) and bool(files.keys.recoding)


def _files_of(cut: bytes) -> list[dict[bytes, FileState]]:
    from mrcore.connectors.files.cut import Cut, find_logs

    return find_logs(Cut.decode(cut))


def _continuing(inputs: list[Input], logs: Sequence[dict[bytes, FileState]]) -> set[bytes]:
    """Returns the paths of the inputs with text that follow another such one of their log."""
    numbers = {path: number for number, log in enumerate(logs) for path in log}
    paths = [source.path for source in inputs if source.bytes]
    return {path for last, path in itertools.pairwise(paths) if numbers[path] == numbers[last]}


def _up_to(source: Input, state: FileState) -> Input:
    """Returns the beginning of a file that may have more. Tasks get the text behind NUL padding in pieces."""
    from mrcore.connectors.files.copies import padding_of

    padding = 0 if source.raw else padding_of(source.path)
    if source.packing:
        return source._replace(state=state._replace(size=source.size or 0)) if padding else source
    if padding:
        return source._replace(size=max(0, state.size - padding), state=state, packing=RECODED)
    return source._replace(size=state.size, state=state)


def _looked_at(source: Input) -> Input:
    """Returns a stream of rows as input that has a size: that of its text, if it was short, else a guess."""
    stream = streams.looked_at(source.path, LOOK_BYTES)
    return source._replace(size=len(stream.head) if stream.is_whole else STREAM_BYTES, packing=STREAM)
