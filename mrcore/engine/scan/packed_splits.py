"""Divides large compressed files and streams of rows among map tasks, by pieces of their text.

Nobody knows how long the text is before its end, unless the file says it. So there are a few more pieces than are
expected, which are long or empty.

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

    from mrcore.formats.codecs.packed_blocks import Entry
    from mrcore.formats.discovery.inputs import Input

PIECE_LEAST = 16 << 20
PIECE_MOST = 64 << 20
"""Bytes of text in a piece of a compressed file: a sixteenth, within these bounds. All workers soon have some."""

PIECES_MAX = 512  # if there would be more, they are larger
SHARE = 4
"""A compressed file is cut if it has more than a fourth of all text. Else each file is decompressed by its own task,
so that several can be at a time."""

# Pieces behind those that are expected: how many, and how much longer each is than the one before.
_OF_FILES = 8, 2.0
_OF_STREAMS = 40, 1.2


_text_of = attrgetter("text")


def pieces_of(
    source: Input,
    document: int,
    split_bytes: int,
    total: int,
    entries_of: Callable[[Input], Sequence[Entry]],
    *,
    whole: bool = False,
) -> list[Span]:
    """Returns a span for each task that reads a part of a compressed file or a stream; empty: the input is not cut so.

    Args:
        document: number of the input.
        total: bytes of text in all inputs, about.
        entries_of: returns the places from which the file can be read.
        whole: one task reads each input.
    """
    if source.size is None or not source.packing:
        return []
    if source.packing == STREAM:
        size = min(split_bytes, PIECE_LEAST)
        span = Span(source.path, 0, 1, 1, document, source.raw, packing=STREAM)
        pieces = [(0, -1)] if whole or source.size <= size else _pieces(source.size, size, *_OF_STREAMS)
        return [msgspec.structs.replace(span, piece=piece) for piece in pieces]
    size = min(split_bytes, PIECE_MOST, max(PIECE_LEAST, source.bytes // 16))
    if whole or source.bytes <= max(2 * size, total // SHARE) or is_remote(source.path):
        return []  # a remote file is one task's, because the driver does not unpack it
    entries = () if source.is_growing else entries_of(source)
    if not entries:
        return _spans(source, document, _pieces(source.bytes, size, *_OF_FILES), ())
    return _blocks(source, document, entries, max(size, -(-entries[-1].text // PIECES_MAX)))


def equal_pieces_of(
    source: Input, document: int, count: int, entries_of: Callable[[Input], Sequence[Entry]]
) -> list[Span]:
    """Returns ``count`` equal spans of a compressed file that can be read from the middle; empty for other inputs.

    A task writes its text to disk, so there is a multiple of ``count`` if the pieces would be too large for that.
    """
    if count < 2 or source.is_stream or source.is_growing or is_remote(source.path):
        return []
    if not (entries := entries_of(source)):
        return []
    text = max(1, entries[-1].text)
    count *= max(1, min(-(-text // (count * PIECE_MOST)), PIECES_MAX // count))
    return _blocks(source, document, entries, -(-text // min(count, len(entries))))


def _blocks(source: Input, document: int, entries: Sequence[Entry], piece_bytes: int) -> list[Span]:
    starts = range(0, max(1, entries[-1].text), piece_bytes)
    return _spans(source, document, list(zip(starts, [*starts[1:], -1], strict=True)), entries)


def _spans(source: Input, document: int, pieces: list[tuple[int, int]], entries: Sequence[Entry]) -> list[Span]:
    assert source.size is not None
    part = max(1, source.size // len(pieces))
    span = Span(
        source.path, 0, part, part, document, source.raw, source.state, source.packing, is_growing=source.is_growing
    )
    return [msgspec.structs.replace(span, piece=piece, entry=_before(entries, piece[0])) for piece in pieces]


def _before(entries: Sequence[Entry], start: int) -> tuple[int, int] | None:
    """Returns the last place with a byte of text before ``start``, which shows whether a record begins there."""
    if not entries:
        return None
    found = entries[max(0, bisect.bisect_left(entries, start, key=_text_of) - 1)]
    return found.packed, found.text


def _pieces(text_bytes: int, piece_bytes: int, more: int, growth: float) -> list[tuple[int, int]]:
    """Returns about which bytes of a text each task reads, if the text has about ``text_bytes``.

    Args:
        more: how many pieces follow those that are expected.
        growth: how much longer each of them is than the one before.
    """
    size = max(piece_bytes, -(-text_bytes // PIECES_MAX))
    ends = list(range(size, text_bytes + size, size))
    for _ in range(more):
        size = int(size * growth)
        ends.append(ends[-1] + size)
    return list(zip([0, *ends], [*ends, -1], strict=True))
