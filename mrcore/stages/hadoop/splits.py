"""Divides the input as Hadoop does, because mappers see their splits: each is one file or a piece of one."""

from __future__ import annotations

from collections.abc import Sequence

from mrcore.base.config import GIB, MIB
from mrcore.engine.spec import Span
from mrcore.errors import UsageError, shown
from mrcore.formats.codecs.compressed import UNICODE
from mrcore.formats.discovery.inputs import Input
from mrcore.plan.physical.input_splits import TASKS_MAX

LOCAL_BLOCK_BYTES = 32 * MIB  # the block size of Hadoop's local mode
CLUSTER_BLOCK_BYTES = 128 * MIB  # the block size of HDFS
LARGE_INPUT_BYTES = 8 * GIB  # from here on, the larger blocks keep hundreds of workers busy
_SLOP = 1.1  # the last split of a file may be larger by this factor


def split_bytes_of(total_bytes: int, maps: int, least_bytes: int) -> int:
    """Returns the size of a split, by ``mapreduce.job.maps`` and ``mapreduce.input.fileinputformat.split.minsize``."""
    block_bytes = LOCAL_BLOCK_BYTES if total_bytes < LARGE_INPUT_BYTES else CLUSTER_BLOCK_BYTES
    return max(1, least_bytes, min(total_bytes // max(1, maps), block_bytes))


def spans_of(inputs: Sequence[Input], split_bytes: int) -> list[Span]:
    """Returns the span of each map task, in input order. An empty file has one, too.

    Hadoop gives the split ``[start, stop)`` the lines that begin in ``(start, stop]``, so its span is one byte later.

    Args:
        split_bytes: 0: files are not divided.

    Raises:
        UsageError: an input is a pipe, or there would be too many tasks.
    """
    if split_bytes and (count := sum([source.size or 0 for source in inputs]) // split_bytes) > TASKS_MAX:
        raise UsageError(f"too many map tasks: {count:,} splits of {split_bytes:,} bytes: ask for fewer")
    spans = []
    for document, source in enumerate(inputs):
        if source.size is None:
            raise UsageError(f"a streaming job cannot read a pipe: {shown(source.path)}: save it as a file")
        # Mappers get the bytes of a file as they are, also if they begin as UTF-16 does.
        packing = "" if source.packing in UNICODE else source.packing
        borders = [0]
        while split_bytes and not packing and (source.size - borders[-1]) / split_bytes > _SLOP:
            borders.append(borders[-1] + split_bytes)
        for start, stop in zip(borders, [*borders[1:], source.size], strict=True):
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


def extents_of(spans: Sequence[Span]) -> list[tuple[int, int]]:
    """Returns the start and the length of each span's split, as Hadoop tells them to a mapper."""
    starts = [max(0, span.start - 1) for span in spans]
    next_starts = [*starts[1:], 0]
    return [
        (start, (next_start or span.size) - start)
        for span, start, next_start in zip(spans, starts, next_starts, strict=False)
    ]
