"""Chooses the splitters for range-partitioning rows by their group keys, from a small sample of the input.

As in :mod:`mrcore.engine.shuffle.sampling`, the splitters affect only the balance of the partitions.
"""

from __future__ import annotations

import contextlib

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.engine.environment import TaskEnv
from mrcore.engine.operators.row_spec import Grouping
from mrcore.engine.scan.row_boundaries import LOOK_AHEAD, LOOK_BEHIND
from mrcore.engine.scan.row_reader import UnverifiedRowError, reader_of
from mrcore.engine.shuffle.sampling import PLACE_BYTES, PLACES, keys_in, sampled_offsets, sampled_ranges, splitters_of
from mrcore.engine.spec import KeyExtraction, RowSource, Span
from mrcore.errors import BudgetError, InputError
from mrcore.formats.codecs.decompression import open_head
from mrcore.formats.discovery.inputs import Input
from mrcore.formats.discovery.message_ranges import MessageRange
from mrcore.formats.row_form import Columnar, Parquet
from mrcore.storage.inputs.mapped import FileState
from mrcore.storage.inputs.remote_files import expect_samples

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.kernels.values.columns import Columns

# The memory budget of the reader, and of the table that collects the sampled keys.
MEMORY = 32 << 20
SORTED_LINES_MIN = 8  # fewer may be in order by chance
KEYS_PER_SORTED_LINE = 2
TEXT_BYTES = 32 << 10  # the maximum bytes of text sampled from one batch
ROW_GROUPS = 8  # the minimum number of row groups to sample, if available; each costs a few milliseconds
# Errors that only exclude rows from the sample; a task may have the memory for a longer row.
_IGNORED_ERRORS = (UnverifiedRowError, InputError, BudgetError)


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
    first_byte: bytes = b""


class RowKeys(msgspec.Struct, frozen=True):
    """A request for splitters, on either the group keys of rows or the keys in their only text column.

    Attributes:
        files: the input files.
        partitions: the maximum number of key ranges.
        rows: how to read the rows. Its spans are empty.
        grouping: the grouping whose keys are sampled, or None if the keys are extracted from text.
        text: how keys are extracted from the text.
        memory: the budget in bytes for the hash tables of joins among the steps.
        folder: the directory of the job's files.
        values: the sampled message values, if the inputs are message partitions.
        places: the number of sampled ranges of text, and the most sampled row groups.
        refuses_sorted: return no splitters for ``text`` if the sampled rows are sorted by their keys.
    """

    files: tuple[SampledFile, ...]
    partitions: int
    rows: RowSource
    grouping: Grouping | None = None
    text: KeyExtraction | None = None
    memory: int = MEMORY
    folder: bytes = b""
    values: tuple[bytes, ...] = ()
    places: int = PLACES
    refuses_sorted: bool = False


def plan_row_splitters(request: RowKeys) -> tuple[bytes, ...]:
    """Returns at most ``partitions - 1`` ascending splitters that divide the keys about evenly.

    Samples ranges of 8 KiB, spread evenly over the bytes of the files, or the first rows of several row groups.
    Malformed rows are ignored.
    """
    inputs = [Input(*file) for file in request.files]
    if request.partitions < 2 or not any(source.bytes for source in inputs):
        return ()
    is_text = not isinstance(request.rows.form, Columnar)
    if not is_text and request.grouping is not None and request.grouping.by and not request.rows.steps:
        request = _with_keys_only(request, request.grouping)
    if (messages := inputs[0].messages) is not None:
        from mrcore.engine.scan.message_reader import MessageReader

        batches = MessageReader(request.rows, messages.source, MEMORY).sample_of(request.values)
    else:
        batches = _sample(
            inputs, request.rows, request.places, min(request.places, max(ROW_GROUPS, request.partitions))
        )
    with expect_samples(
        sampled_ranges(inputs if is_text else (), request.places, PLACE_BYTES + LOOK_AHEAD, LOOK_BEHIND + 1)
    ):
        if request.grouping is not None:
            return splitters_of(_group_keys(request, request.grouping, batches), request.partitions)
        assert request.text is not None
        texts = list(_texts_of(batches))
    keys = keys_in(texts, request.text)
    return (
        () if request.refuses_sorted and _are_sorted_keys(texts, len(keys)) else splitters_of(keys, request.partitions)
    )


def _are_sorted_keys(texts: list[bytes], key_count: int) -> bool:
    """Returns whether the lines of any text ascend or descend, and have so few keys each that these do too."""
    if key_count > KEYS_PER_SORTED_LINE * sum(text.count(b"\n") for text in texts):
        return False
    samples = [lines for text in texts if len(lines := text.split(b"\n")[:-1]) >= SORTED_LINES_MIN]
    return any(sorted(lines) in (lines, lines[::-1]) for lines in samples)


def _with_keys_only(request: RowKeys, grouping: Grouping) -> RowKeys:
    """Returns the request with only its key columns, so that sampling does not read the aggregated columns."""
    keys = sorted({grouping.index_of(name) for name in grouping.by})
    source_keys = tuple([request.rows.columns[index] for index in keys])
    grouping_keys = tuple([grouping.columns[index] for index in keys])
    replace = msgspec.structs.replace
    return replace(
        request, rows=replace(request.rows, columns=source_keys), grouping=Grouping(grouping_keys, grouping.by, ())
    )


def _group_keys(request: RowKeys, grouping: Grouping, batches: Iterator[Columns]) -> Iterable[bytes]:
    """Runs the source's steps on the sampled batches, and returns the distinct group keys of the output."""
    from mrcore.engine.rows.group_layout import layout_of
    from mrcore.engine.rows.row_pipeline import RowPipeline, tables_of
    from mrcore.kernels.groupby.grouping import GroupTable, States

    env = TaskEnv()
    env.folder = request.folder
    tables = tables_of(request.rows.steps, request.rows.sides, request.memory, env)
    pipeline = RowPipeline(request.rows.columns, request.rows.steps, tables)
    key_columns = [grouping.index_of(name) for name in grouping.by]
    layout = layout_of(grouping)
    table = GroupTable(key_columns, States(layout.states), MEMORY, apart=bool(layout.series))
    for columns in batches:
        pipeline.begin()  # reset the watermark, because the sampled batches are not consecutive
        for output_batch in pipeline.run(columns):
            table.add(output_batch)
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
    """Yields the (path, start, stop) byte ranges that sampling will read from remote Parquet files."""
    if isinstance(rows.form, Parquet):
        from mrcore.engine.scan.parquet_rows import sampled_chunks
        from mrcore.formats.parquet.parquet_footer import TAIL_BYTES

        objects = [source for source in inputs if source.copy]
        with expect_samples([(source.path, source.bytes - TAIL_BYTES, source.bytes) for source in objects]):
            chunks = [sampled_chunks(source.path, rows.columns, places) for source in objects]
        yield from [chunk for file_chunks in chunks for chunk in file_chunks]


def _sample(inputs: list[Input], rows: RowSource, places: int, row_groups: int) -> Iterator[Columns]:
    """Yields sample batches: from about ``row_groups`` row groups of columnar files, or from spaced ranges of text."""
    if isinstance(rows.form, Columnar):
        sampled_inputs = inputs[:: -(-len(inputs) // places)]
        row_groups_per_file = -(-row_groups // len(sampled_inputs))
        with expect_samples(_chunks_of(sampled_inputs, rows, row_groups_per_file)):
            for source in sampled_inputs:
                yield from reader_of(rows, MEMORY).sample(source.path, row_groups_per_file)
        return
    reader = reader_of(rows, MEMORY)
    for _, source, offsets in sampled_offsets(inputs, places):
        if source.packing:  # a compressed file is not seekable, so read its whole share of the sample from its start
            size = len(offsets) * PLACE_BYTES
            with contextlib.suppress(*_IGNORED_ERRORS), open_head(source, size, rows.form.encoding) as text:
                file = b"/proc/self/fd/%d" % text.fd
                yield from reader.batches(Span(source.path, 0, text.size, text.size, raw=True, file=file))
            continue
        for offset in offsets:
            span = Span(source.path, offset, min(offset + PLACE_BYTES, source.bytes), source.bytes, raw=True)
            with contextlib.suppress(*_IGNORED_ERRORS):  # if the row is really malformed, a task will report it
                yield from reader.batches(span)
