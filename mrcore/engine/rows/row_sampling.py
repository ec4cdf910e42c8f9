"""Chooses the splitters of range partitions for groups of rows, from a few samples of the input.

As in :mod:`mrcore.engine.shuffle.sampling`, the splitters decide only how even the partitions are.
"""

from __future__ import annotations

import contextlib

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.engine.environment import TaskEnv
from mrcore.engine.operators.row_spec import Grouping
from mrcore.engine.rows.group_layout import layout_of
from mrcore.engine.rows.row_pipeline import RowPipeline, tables_of
from mrcore.engine.scan.row_boundaries import LOOK_AHEAD, LOOK_BEHIND
from mrcore.engine.scan.row_reader import Doubt, reader_of
from mrcore.engine.shuffle.sampling import PLACE_BYTES, PLACES, keys_in, sampled_offsets, sampled_ranges, splitters_of
from mrcore.engine.spec import KeyExtraction, RowSource, Span
from mrcore.errors import BudgetError, InputError
from mrcore.formats.codecs.decompression import open_head
from mrcore.formats.discovery.inputs import Input
from mrcore.formats.discovery.message_ranges import MessageRange
from mrcore.formats.row_form import Columnar, Parquet
from mrcore.kernels.groupby.grouping import GroupTable, States
from mrcore.storage.inputs.mapped import FileState
from mrcore.storage.inputs.remote_files import expect_samples

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.kernels.values.columns import Columns

MEMORY = 32 << 20
TEXT_BYTES = 32 << 10  # most text that is sampled from a batch
ROW_GROUPS = 8  # least to look into, if files have so many; each costs some milliseconds
_PASSED = (Doubt, InputError, BudgetError)  # of rows that are no sample; a task may have room for a longer one


class SampledFile(NamedTuple):
    """The fields of a :class:`mrcore.formats.discovery.inputs.Input`, in a form that msgspec decodes."""

    path: bytes
    size: int | None
    raw: bool
    state: FileState | None
    packing: str
    content: str
    is_growing: bool = False
    copy: bytes = b""
    is_guess: bool = False
    messages: MessageRange | None = None


class RowKeys(msgspec.Struct, frozen=True):
    """Keys that are to be divided into ranges: those of groups, or those in the text of the only column.

    Attributes:
        files: that have the rows: each the values of an :class:`mrcore.formats.discovery.inputs.Input`.
        partitions: at most so many ranges are wanted.
        rows: how to read them; without spans.
        grouping: the groups; None: the keys are those of a text.
        text: which keys the text has.
        memory: bytes that the rows may hold with which steps join others.
        folder: of the job's files.
        values: the sample, if the files are partitions of messages.
    """

    files: tuple[SampledFile, ...]
    partitions: int
    rows: RowSource
    grouping: Grouping | None = None
    text: KeyExtraction | None = None
    memory: int = MEMORY
    folder: bytes = b""
    values: tuple[bytes, ...] = ()


def plan_row_splitters(wanted: RowKeys) -> tuple[bytes, ...]:
    """Returns at most ``partitions - 1`` ascending keys that divide the others about evenly.

    Reads 24 places of 8 KiB, spread evenly over the bytes of the files, or the first rows of some row groups. Faulty
    rows are left out.
    """
    inputs = [Input(*file) for file in wanted.files]
    if wanted.partitions < 2 or not any(source.bytes for source in inputs):
        return ()
    is_text = not isinstance(wanted.rows.form, Columnar)
    if not is_text and wanted.grouping is not None and wanted.grouping.by and not wanted.rows.steps:
        wanted = _with_keys_only(wanted, wanted.grouping)
    if (messages := inputs[0].messages) is not None:
        from mrcore.engine.scan.message_reader import MessageReader

        batches = MessageReader(wanted.rows, messages.source, MEMORY).sample_of(wanted.values)
    else:
        batches = _sample(inputs, wanted.rows, min(PLACES, max(ROW_GROUPS, wanted.partitions)))
    with expect_samples(sampled_ranges(inputs if is_text else (), PLACES, PLACE_BYTES + LOOK_AHEAD, LOOK_BEHIND + 1)):
        if wanted.grouping is not None:
            return splitters_of(_group_keys(wanted, wanted.grouping, batches), wanted.partitions)
        assert wanted.text is not None
        return splitters_of(keys_in(_texts_of(batches), wanted.text), wanted.partitions)


def _with_keys_only(wanted: RowKeys, grouping: Grouping) -> RowKeys:
    """Returns the question without the columns that only aggregates need."""
    keys = sorted({grouping.index_of(name) for name in grouping.by})
    read, grouped = [tuple([one.columns[index] for index in keys]) for one in (wanted.rows, grouping)]
    replace = msgspec.structs.replace
    return replace(wanted, rows=replace(wanted.rows, columns=read), grouping=Grouping(grouped, grouping.by, ()))


def _group_keys(wanted: RowKeys, grouping: Grouping, batches: Iterator[Columns]) -> Iterable[bytes]:
    env = TaskEnv()
    env.folder = wanted.folder
    tables = tables_of(wanted.rows.steps, wanted.rows.sides, wanted.memory, env)
    pipeline = RowPipeline(wanted.rows.columns, wanted.rows.steps, tables)
    by = [grouping.index_of(name) for name in grouping.by]
    layout = layout_of(grouping)
    table = GroupTable(by, States(layout.states), MEMORY, apart=bool(layout.series))
    for columns in batches:
        pipeline.begin()  # batches come from all over the files
        for made in pipeline.run(columns):
            table.add(made)
    return table.keys()


def _texts_of(batches: Iterator[Columns]) -> Iterator[bytes]:
    """Yields the first values of each batch's only column, as lines."""
    buffer = bytearray(TEXT_BYTES)
    for columns in batches:
        row, size = columns.copy_text(0, 0, buffer)
        if size:
            yield bytes(buffer[:size])
        elif row < columns.rows:  # the first value is longer than the buffer
            yield bytes(columns.view(0, row)[:TEXT_BYTES])


def _chunks_of(inputs: list[Input], rows: RowSource, places: int) -> Iterator[tuple[bytes, int, int]]:
    """Yields the ranges of Parquet objects that are sampled."""
    if isinstance(rows.form, Parquet):
        from mrcore.engine.scan.parquet_rows import sampled_chunks
        from mrcore.formats.parquet.parquet_footer import TAIL_BYTES

        objects = [source for source in inputs if source.copy]
        with expect_samples([(source.path, source.bytes - TAIL_BYTES, source.bytes) for source in objects]):
            chunks = [sampled_chunks(source.path, rows.columns, places) for source in objects]
        yield from [one for some in chunks for one in some]


def _sample(inputs: list[Input], rows: RowSource, row_groups: int) -> Iterator[Columns]:
    if isinstance(rows.form, Columnar):
        chosen = inputs[:: -(-len(inputs) // PLACES)]
        places = -(-row_groups // len(chosen))
        with expect_samples(_chunks_of(chosen, rows, places)):
            for source in chosen:
                yield from reader_of(rows, MEMORY).sample(source.path, places)
        return
    reader = reader_of(rows, MEMORY)
    for _, source, offsets in sampled_offsets(inputs, PLACES):
        if source.packing:  # only its beginning can be read: as much of it as there are places
            size = len(offsets) * PLACE_BYTES
            with contextlib.suppress(*_PASSED), open_head(source, size, rows.form.encoding) as text:
                file = b"/proc/self/fd/%d" % text.fd
                yield from reader.batches(Span(source.path, 0, text.size, text.size, raw=True, file=file))
            continue
        for offset in offsets:
            span = Span(source.path, offset, min(offset + PLACE_BYTES, source.bytes), source.bytes, raw=True)
            with contextlib.suppress(*_PASSED):  # a task will find the fault, if there is one
                yield from reader.batches(span)
