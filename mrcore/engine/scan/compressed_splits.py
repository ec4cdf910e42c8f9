"""Splits large compressed files and piped rows among map tasks, into ranges of their decompressed text (pieces).

Unless the file records it, the length of the text is unknown until it has been read. A few spare pieces of growing size
are therefore planned after the expected end. They are empty if the estimate was right.

The scheduler needs the number of tasks in advance. Decompressing everything first would leave the workers idle, and
would need disk space for the whole text.
"""

from __future__ import annotations

import bisect
from operator import attrgetter

import msgspec

from mrcore.engine.spec import Span
from mrcore.formats.discovery.inputs import STREAM
from mrcore.storage.inputs.remote_files import is_remote

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.formats.codecs.compressed_blocks import Entry
    from mrcore.formats.discovery.inputs import Input

COMPRESSED_PIECE_BYTES_MIN = 16 << 20
COMPRESSED_PIECE_BYTES_MAX = 64 << 20
"""The bounds on the text in one piece, which is otherwise 1/16 of the file, so that all workers soon have work."""

PIECES_MAX = 512  # the maximum number of expected pieces; a longer text gets larger pieces
SHARE = 4
"""A compressed file is split only if it holds more than 1/SHARE of the job's text.

A smaller file is decompressed by its own task, so that several files are decompressed in parallel.
"""

# The spare pieces after the expected end: their number, and the factor by which each is larger than the previous one.
_SPARE_FILE_PIECES = 8, 2.0
_SPARE_STREAM_PIECES = 40, 1.2


_text_offset_of = attrgetter("text")


def pieces_of(
    source: Input,
    document: int,
    split_bytes: int,
    total: int,
    entries_of: Callable[[Input], Sequence[Entry]],
    *,
    whole: bool = False,
) -> list[Span]:
    """Splits a compressed file or a pipe into ranges of its text, and returns one span per map task.

    Returns [] if the input is not split in this way.

    Args:
        document: the index of the input.
        total: the estimated bytes of text in all inputs.
        entries_of: returns a file's seek points, at which decompression can start.
        whole: whether each input must be read by a single task.
    """
    if source.size is None or not source.packing:
        return []
    if source.packing == STREAM:
        size = min(split_bytes, COMPRESSED_PIECE_BYTES_MIN)
        span = Span(source.path, 0, 1, 1, document, source.raw, packing=STREAM)
        pieces = [(0, -1)] if whole or source.size <= size else _pieces(source.size, size, *_SPARE_STREAM_PIECES)
        return [msgspec.structs.replace(span, piece=piece) for piece in pieces]
    size = min(split_bytes, COMPRESSED_PIECE_BYTES_MAX, max(COMPRESSED_PIECE_BYTES_MIN, source.bytes // 16))
    if whole or source.bytes <= max(2 * size, total // SHARE) or is_remote(source.path):
        return []  # one task reads a whole remote file, because the driver does not decompress it
    entries = () if source.is_growing else entries_of(source)
    if not entries:
        return _spans(source, document, _pieces(source.bytes, size, *_SPARE_FILE_PIECES), ())
    return _seekable_spans(source, document, entries, max(size, -(-entries[-1].text // PIECES_MAX)))


def equal_pieces_of(
    source: Input, document: int, count: int, entries_of: Callable[[Input], Sequence[Entry]]
) -> list[Span]:
    """Returns ``count`` equal spans of a seekable compressed file, or [] for any other input.

    Each task writes its text to disk. If the spans would be too large for that, a multiple of ``count`` is returned.
    """
    if count < 2 or source.is_stream or source.is_growing or is_remote(source.path):
        return []
    if not (entries := entries_of(source)):
        return []
    text_bytes = max(1, entries[-1].text)
    count *= max(1, min(-(-text_bytes // (count * COMPRESSED_PIECE_BYTES_MAX)), PIECES_MAX // count))
    return _seekable_spans(source, document, entries, -(-text_bytes // min(count, len(entries))))


def _seekable_spans(source: Input, document: int, entries: Sequence[Entry], piece_bytes: int) -> list[Span]:
    """Returns spans of ``piece_bytes`` of text each, for a compressed file with the seek points ``entries``."""
    starts = range(0, max(1, entries[-1].text), piece_bytes)
    return _spans(source, document, list(zip(starts, [*starts[1:], -1], strict=True)), entries)


def _spans(source: Input, document: int, pieces: list[tuple[int, int]], entries: Sequence[Entry]) -> list[Span]:
    """Returns a span for each (start, stop) range of text. Each accounts for an equal share of the compressed size."""
    assert source.size is not None
    share_bytes = max(1, source.size // len(pieces))
    span = Span(
        source.path,
        0,
        share_bytes,
        share_bytes,
        document,
        source.raw,
        source.state,
        source.packing,
        is_growing=source.is_growing,
    )
    return [msgspec.structs.replace(span, piece=piece, entry=_seek_point_before(entries, piece[0])) for piece in pieces]


def _seek_point_before(entries: Sequence[Entry], start: int) -> tuple[int, int] | None:
    """Returns the compressed and the text offset of the last seek point before ``start``, or None if there are none.

    The point must be strictly before ``start``, because the preceding byte shows whether a record begins there.
    """
    if not entries:
        return None
    entry = entries[max(0, bisect.bisect_left(entries, start, key=_text_offset_of) - 1)]
    return entry.packed, entry.text


def _pieces(text_bytes: int, piece_bytes: int, spare_count: int, growth: float) -> list[tuple[int, int]]:
    """Returns the nominal (start, stop) range of each task in a text of about ``text_bytes``. The last stop is -1.

    Args:
        spare_count: the number of spare pieces after the expected end.
        growth: the factor by which each spare piece is larger than the previous one.
    """
    size = max(piece_bytes, -(-text_bytes // PIECES_MAX))
    ends = list(range(size, text_bytes + size, size))
    for _ in range(spare_count):
        size = int(size * growth)
        ends.append(ends[-1] + size)
    return list(zip([0, *ends], [*ends, -1], strict=True))
