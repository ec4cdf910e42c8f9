"""Splits the input exactly as Hadoop does, because a mapper's output can depend on its split.

Each split is one file, or a byte range of one file.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence

import msgspec

from mrcore.base.config import GIB, MIB
from mrcore.engine.spec import Span
from mrcore.errors import UsageError, shown
from mrcore.formats.codecs.compressed import UNICODE
from mrcore.formats.discovery.inputs import Input
from mrcore.plan.physical.input_splits import TASKS_MAX
from mrcore.stages.hadoop.job import LINES_PER_MAP
from mrcore.stages.hadoop.mapper_input import LINE_END
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.inputs.remote_files import read_at

LOCAL_BLOCK_BYTES = 32 * MIB  # the block size of Hadoop's local mode
CLUSTER_BLOCK_BYTES = 128 * MIB  # the block size of HDFS
LARGE_INPUT_BYTES = 8 * GIB  # from this input size on, even HDFS-sized blocks keep hundreds of workers busy
_SCAN_BYTES = MIB  # bytes read at a time when counting lines
_SLOP = 1.1  # the last split of a file may be larger by this factor


def split_bytes_of(total_bytes: int, maps: int, least_bytes: int) -> int:
    """Returns the split size in bytes, by Hadoop's formula.

    Args:
        maps: the value of ``mapreduce.job.maps``.
        least_bytes: the value of ``mapreduce.input.fileinputformat.split.minsize``.
    """
    block_bytes = LOCAL_BLOCK_BYTES if total_bytes < LARGE_INPUT_BYTES else CLUSTER_BLOCK_BYTES
    return max(1, least_bytes, min(total_bytes // max(1, maps), block_bytes))


def spans_of(inputs: Sequence[Input], split_bytes: int) -> list[Span]:
    """Returns the span of each map task, in input order. An empty file also gets a span.

    Hadoop's split ``[start, stop)`` has the lines that begin in ``(start, stop]``, so each span is shifted by one byte.

    Args:
        split_bytes: the split size, or 0 for one split per file.

    Raises:
        UsageError: an input is a pipe, or there would be too many tasks.
    """
    if split_bytes and (count := sum([source.size or 0 for source in inputs]) // split_bytes) > TASKS_MAX:
        raise UsageError(
            f"too many map tasks: {count:,} splits of {split_bytes:,} bytes exceed the limit of {TASKS_MAX:,}: ask "
            "for fewer map tasks or larger splits"
        )
    spans = []
    for document, source in enumerate(inputs):
        if source.size is None:
            raise UsageError(f"a streaming job cannot read a pipe: {shown(source.path)}: save it as a file")
        # Mappers receive a file's bytes without transcoding, even if the file looks like UTF-16.
        packing = "" if source.packing in UNICODE else source.packing
        boundaries = [0]
        while split_bytes and not packing and (source.size - boundaries[-1]) / split_bytes > _SLOP:
            boundaries.append(boundaries[-1] + split_bytes)
        for start, stop in zip(boundaries, [*boundaries[1:], source.size], strict=True):
            spans.append(
                Span(
                    source.path,
                    start + 1 if start else 0,
                    min(stop + 1, source.size),
                    source.size,
                    document,
                    source.raw or not packing,
                    source.state,
                    packing,
                    copy=source.copy,
                    is_growing=source.is_growing,
                )
            )
    return spans


def spans_by_lines(inputs: Sequence[Input], lines_per_map: int) -> list[Span]:
    """Scans the input, and returns spans of ``lines_per_map`` lines as ``NLineInputFormat`` does.

    An empty file gets no span.

    Raises:
        UsageError: an input is a pipe or compressed, or there would be too many tasks.
    """
    spans: list[Span] = []
    for file in spans_of(inputs, 0):
        if file.packing:  # Hadoop would count the line ends in the compressed bytes
            raise UsageError(f"NLineInputFormat cannot split a compressed file: {shown(file.path)}: decompress it")
        later_starts = itertools.islice(_line_ends(file), lines_per_map - 1, None, lines_per_map)
        boundaries = [0, *itertools.islice(later_starts, TASKS_MAX + 1)]
        if boundaries[-1] < file.size:
            boundaries.append(file.size)
        if len(spans) + len(boundaries) - 1 > TASKS_MAX:
            remedy = f"raise -D {LINES_PER_MAP}={lines_per_map}"
            raise UsageError(f"the job would need more than {TASKS_MAX:,} map tasks: {shown(file.path)}: {remedy}")
        spans += [
            msgspec.structs.replace(file, start=start, stop=stop) for start, stop in itertools.pairwise(boundaries)
        ]
    return spans


def _line_ends(file: Span) -> Iterator[int]:
    """Yields the offset just after each LF, CR LF and lone CR of a file."""
    with open_input(file.place, file.state) as fd, reading(file.path):
        for start in range(0, file.size, _SCAN_BYTES):
            # Read one extra byte to detect a CR LF that straddles two blocks. The next block yields that line end.
            block = read_at(fd, min(_SCAN_BYTES + 1, file.size - start), start)
            for line_end in LINE_END.finditer(block):
                if line_end.end() <= _SCAN_BYTES:
                    yield start + line_end.end()


def extents_of(spans: Sequence[Span], *, is_by_lines: bool = False) -> list[tuple[int, int]]:
    """Returns the start and length of each span's split, as Hadoop reports them to a mapper."""
    starts = [max(0, span.start - 1) for span in spans]
    if is_by_lines:  # with NLineInputFormat, even the last split of a file ends a byte early
        return [(start, span.stop - 1 - start) for span, start in zip(spans, starts, strict=True)]
    next_starts = [*starts[1:], 0]
    return [
        (start, (next_start or span.size) - start)
        for span, start, next_start in zip(spans, starts, next_starts, strict=False)
    ]
