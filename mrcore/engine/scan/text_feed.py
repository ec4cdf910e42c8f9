"""Feeds the keys of a span to a sink, from a mapped file, a copied file or a stream.

A span owns the keys whose first byte lies in it. If a token crosses the boundary between two splits, the first task
reads on to the token's end, and the next task skips the token. Text is fed in windows small enough that each call into
native code takes less than 50 ms.
"""

from __future__ import annotations

import contextlib
import functools
import os

from mrcore.base.config import MIB, show_size
from mrcore.engine.text.combiner import TokenTooLong, UndecodableText
from mrcore.errors import BudgetError, shown
from mrcore.formats.codecs.compressed import HEAD_BYTES, check_head, large_window, packing_of
from mrcore.formats.codecs.decompression import DEFAULT_WINDOW_LIMIT, Decompressor, memory_of, window_error
from mrcore.formats.discovery.content import (
    NAME_THE_FIELD,
    content_of,
    is_json_object,
    json_as_text_error,
    not_text_error,
)
from mrcore.kernels.base.fault import TruncatedError
from mrcore.storage.filesystem.files import reading
from mrcore.storage.filesystem.mapping import NoMappingError
from mrcore.storage.inputs.mapped import changed, open_bytes, open_input, shown_name
from mrcore.storage.inputs.remote_files import block_at, is_remote, read_at, read_into

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.spec import Span
    from mrcore.engine.text.keys import KeyFeed
    from mrcore.formats.codecs.decompression import ReadInto

STREAM_BUFFER = 1 << 20  # bytes per read of a stream; fits the L2 cache
ALIGN_BYTES = 64 << 10  # bytes read at a time from a remote file to find the end of a token
BLOCK_LEAST = 2 * MIB  # the smallest downloaded block of an object that is worth feeding without a copy
TASK_BYTES = 512 * MIB  # an upper bound on a task's tables and buffers, however large its memory budget is


def feed_span(
    feed: KeyFeed, span: Span, progress: Callable[[int], None], *, copied: bool, refuses_json: bool = False
) -> int:
    """Feeds the keys of a span to ``feed``, and returns the span's size in bytes.

    Args:
        progress: called with the number of bytes consumed since the last call.
        copied: read the file instead of mapping it.
        refuses_json: a pipe that holds JSON lines is an error.

    Raises:
        InputError: the file cannot be read, or has changed.
        CompressedError: the file is compressed, but was planned as plain text. Nothing was fed.
        BudgetError: a token is too long.
    """
    if span.is_stream:
        with open_input(span.place) as fd:
            return _feed_stream(
                feed,
                span.path,
                lambda view, _: os.readv(fd, [view]),
                progress,
                look=not span.raw,
                refuses_json=refuses_json,
            )
    if feed.can_map and not is_remote(span.place):
        with contextlib.suppress(NoMappingError):  # raised before anything is fed
            return _feed_mapped(feed, span, progress, copied=copied)
    return _feed_unmapped(feed, span, progress, copied=copied)


def feed_bytes(feed: KeyFeed, path: bytes, text: bytes, progress: Callable[[int], None], *, copied: bool) -> int:
    """Feeds the keys of a small file whose whole text is in memory, and returns its size; see :func:`feed_span`."""
    try:
        if not copied:
            _feed_map(feed, text, 0, len(text), progress)
        elif text:
            progress(len(text))
            feed.locate(0)
            feed.feed(bytearray(text), 0, len(text), True)
    except TokenTooLong as error:
        raise too_long(path, error, feed) from error
    except UndecodableText as error:
        raise error.located(shown_name(path)) from error
    return len(text)


def feed_forward(feed: KeyFeed, span: Span, progress: Callable[[int], None], *, copied: bool) -> int:
    """Feeds a text of unknown size sequentially, and returns the offset at which it stopped.

    If the text could be memory-mapped instead, the buffer does not grow, and feeding stops before a token that exceeds
    it. The caller then continues in a mapped file with :func:`feed_rest`.
    """
    if not span.size:
        return 0
    with open_input(span.place) as fd:
        read = functools.partial(read_into, fd)
        bytes_fed = _feed_stream(feed, span.path, read, progress, may_grow=copied or not feed.can_map)
    if not copied:
        feed.locate(0)  # offsets in a mapped file count from its start
    return bytes_fed


def feed_rest(feed: KeyFeed, span: Span, offset: int, progress: Callable[[int], None]) -> None:
    """Feeds an uncompressed file from ``offset``, where :func:`feed_forward` stopped in the same text."""
    try:
        with open_bytes(span.place, span.size) as data:
            _feed_map(feed, data, offset, span.stop, progress)
    except NoMappingError:
        _feed_copies(feed, span, offset, span.stop, progress)
    except TokenTooLong as error:
        raise too_long(span.path, error, feed) from error


def _feed_mapped(feed: KeyFeed, span: Span, progress: Callable[[int], None], *, copied: bool) -> int:
    """Maps a file, aligns the span to token boundaries, and feeds it. Returns the span's size in bytes."""
    head_check = None if span.raw or span.start else check_head
    with open_bytes(span.place, span.size, head_check, span.state) as data:
        try:
            start = feed.align(data, span.start) if span.start else 0
            stop = feed.align(data, span.stop) if start < span.stop else start  # else one token covers the span
            if not copied:
                _feed_map(feed, data, start, stop, progress)
        except TruncatedError:
            raise changed(span.path, span.state) from None
        except TokenTooLong as error:
            raise too_long(span.path, error, feed) from error
    if copied and start < stop:
        _feed_copies(feed, span, start, stop, progress)
    return max(0, span.stop - span.start)


def _feed_map(feed: KeyFeed, data: object, offset: int, stop: int, progress: Callable[[int], None]) -> None:
    """Feeds ``data[offset:stop]`` in place, one window at a time."""
    window = feed.sink.window
    while offset < stop:
        window_end = min(offset + window, stop)
        fed_until = feed.feed(data, offset, window_end, window_end == stop)  # type: ignore[arg-type]
        # A token longer than the window was not consumed, so retry with a window twice as large.
        window = feed.sink.window if fed_until > offset else 2 * window
        progress(fed_until - offset)
        offset = fed_until


def _feed_unmapped(feed: KeyFeed, span: Span, progress: Callable[[int], None], *, copied: bool) -> int:
    """Feeds a span of a remote or unmappable file, and returns the span's size in bytes.

    It only reads forward, so that read-ahead stays effective.
    """
    stop = span.stop
    is_aligned = False

    def read(view: memoryview, total: int) -> int:
        nonlocal stop, is_aligned
        # On reaching the nominal end, extend it to the next token boundary.
        if offset + total == stop and not is_aligned:
            stop = _align(feed, fd, stop, span.size)
            is_aligned = True
        return read_into(fd, view[: stop - offset - total], offset + total) if offset + total < stop else 0

    with open_input(span.place, span.state) as fd:
        if not span.raw and not span.start:
            check_head(span.path, read_at(fd, HEAD_BYTES, 0))
        offset = _align(feed, fd, span.start, span.size)
        while offset < span.stop:
            stop = span.stop
            is_aligned = False
            if (
                not copied
                and feed.can_cut
                and (block_stop := _feed_block(feed, span, fd, offset, progress)) is not None
            ):
                # Only the text around the end of the block needs to be copied.
                offset = block_stop
                stop = min(stop, block_stop + 2 * ALIGN_BYTES)
            if offset < stop and _feed_stream(feed, span.path, read, progress, offset) < stop - offset:
                raise changed(span.path, span.state)
            offset = stop
    return max(0, span.stop - span.start)


def _feed_block(feed: KeyFeed, span: Span, fd: int, offset: int, progress: Callable[[int], None]) -> int | None:
    """Feeds a downloaded block of an object in place, from ``offset`` to a token boundary near the block's end.

    Returns the file offset at which it stopped, or None if the block is too small or has no such boundary.
    """
    block_start, block = block_at(fd, offset)
    if len(block) < BLOCK_LEAST:
        return None
    nominal_stop = min(len(block), span.stop - block_start) - ALIGN_BYTES
    if nominal_stop <= offset - block_start:
        return offset
    try:
        if (boundary := feed.align(block, nominal_stop)) >= len(block):
            return None
        feed.locate(block_start)
        _feed_map(feed, block, offset - block_start, boundary, progress)
    except TokenTooLong as error:
        raise too_long(span.path, TokenTooLong(block_start + error.at, error.size), feed) from error
    return block_start + boundary


def _align(feed: KeyFeed, fd: int, offset: int, size: int) -> int:
    """Returns the first token boundary at or after ``offset``, like ``feed.align``, but by reading from a file."""
    while 0 < offset < size:
        context_bytes = min(offset, feed.lookback)  # the preceding bytes determine whether a token starts here
        text = read_at(fd, ALIGN_BYTES, offset - context_bytes)
        boundary = feed.align(text, context_bytes)
        offset += boundary - context_bytes
        if boundary < len(text):
            break
    return min(offset, size)


def _feed_copies(feed: KeyFeed, span: Span, start: int, stop: int, progress: Callable[[int], None]) -> None:
    """Feeds bytes ``start`` to ``stop`` of a span's file by reading them into a buffer."""

    def read(view: memoryview, total: int) -> int:
        return read_into(fd, view[: stop - start - total], start + total) if total < stop - start else 0

    with open_input(span.place, span.state) as fd:
        if _feed_stream(feed, span.path, read, progress, start, stop - start) < stop - start:
            raise changed(span.path, span.state)


def _feed_stream(
    feed: KeyFeed,
    path: bytes,
    read: Callable[[memoryview, int], int],
    progress: Callable[[int], None],
    base: int = 0,
    size: int | None = None,
    *,
    look: bool = False,
    refuses_json: bool = False,
    may_grow: bool = True,
) -> int:
    """Reads text through a buffer and feeds it. Returns the number of bytes fed.

    Args:
        read: called as ``read(view, bytes_read_so_far)``. It fills ``view`` and returns the count, 0 at the end.
        base: the file offset of the first byte.
        size: the number of bytes to read, or None to read to the end.
        look: whether to inspect the first bytes, to reject binary content and to detect compression.
        refuses_json: whether it is an error if the first line is a JSON object.
        may_grow: whether the buffer grows for a token that fills it. If not, feeding stops before that token.
    """
    buffer = bytearray(STREAM_BUFFER)
    buffered_bytes = 0
    # The length of the incomplete token that the last call of feed() left unconsumed.
    partial_token_bytes = 0
    total = 0
    while True:
        if buffered_bytes == len(buffer):  # one token fills the buffer
            if not may_grow:
                return total - buffered_bytes
            if buffered_bytes > feed.sink.memory // feed.sink.key_share:
                raise too_long(path, TokenTooLong(base + total - buffered_bytes, buffered_bytes), feed)
            buffer += bytes(len(buffer))
        with reading(path), memoryview(buffer) as view:
            count = read(view[buffered_bytes:], total)
        total += count
        is_last = not count or total == size
        progress(count)
        buffered_bytes += count
        if look:
            if buffered_bytes < HEAD_BYTES and not is_last:
                continue
            head = bytes(buffer[: min(buffered_bytes, HEAD_BYTES)])
            if content := content_of(path, head, is_text=True):
                raise not_text_error(path, content)
            if packing := packing_of(path, head):
                check_window(path, packing, feed)
                return _feed_packed(
                    feed, path, _prefixed_reader(bytes(buffer[:buffered_bytes]), read), packing, progress, refuses_json
                )
            look = False
        if refuses_json:
            line, newline, _ = bytes(buffer[: min(buffered_bytes, HEAD_BYTES)]).lstrip().partition(b"\n")
            if is_json_object(line, is_whole=bool(newline)):
                raise json_as_text_error(path, NAME_THE_FIELD)
            refuses_json = False
        feed.locate(base + total - buffered_bytes)
        if not is_last and buffered_bytes < 2 * partial_token_bytes:
            continue  # retry a long token only when its length has doubled, so that the total cost stays linear
        try:
            bytes_fed = feed.feed(buffer, 0, buffered_bytes, is_last)
        except TokenTooLong as error:
            raise too_long(path, TokenTooLong(base + total - buffered_bytes + error.at, error.size), feed) from error
        except UndecodableText as error:
            raise error.located(shown_name(path)) from error
        if is_last:
            return total
        buffered_bytes = buffered_bytes - bytes_fed
        partial_token_bytes = buffered_bytes
        if bytes_fed:  # else a long token would be copied onto itself
            buffer[:buffered_bytes] = buffer[bytes_fed : bytes_fed + buffered_bytes]


def _feed_packed(
    feed: KeyFeed, path: bytes, read: ReadInto, packing: str, progress: Callable[[int], None], refuses_json: bool
) -> int:
    """Decompresses a stream of format ``packing`` and feeds its text. Returns the number of bytes fed."""
    text = Decompressor(read, packing, path)
    return _feed_stream(feed, path, lambda view, _: text.readinto(view), progress, refuses_json=refuses_json)


def check_window(path: bytes, packing: str, feed: KeyFeed) -> None:
    """Checks that the task has memory for the decompression window of an input that the planner did not inspect.

    Raises:
        BudgetError: the window does not fit.
    """
    needed = memory_of(packing) + TASK_BYTES
    if large_window(packing) > DEFAULT_WINDOW_LIMIT and needed > feed.sink.memory:
        raise window_error(path, packing, f"give the job -j 1 and --memory {show_size(needed + 64 * MIB)} or more")


def _prefixed_reader(prefix: bytes, read: Callable[[memoryview, int], int]) -> ReadInto:
    """Returns a read function that first returns the bytes of ``prefix``, and then delegates to ``read``."""
    unread_prefix = prefix

    def read_on(view: memoryview) -> int:
        nonlocal unread_prefix
        if not unread_prefix:
            return read(view, 0)
        count = min(len(view), len(unread_prefix))
        view[:count] = unread_prefix[:count]
        unread_prefix = unread_prefix[count:]
        return count

    return read_on


def too_long(path: bytes, error: TokenTooLong, feed: KeyFeed) -> BudgetError:
    """Returns the error for a token that is too long for the task's memory, at byte ``error.at`` of a file."""
    memory = feed.sink.memory
    size_max = feed.sink.memory // feed.sink.key_share
    return BudgetError(
        f"a {feed.unit} of {error.size:,} bytes or more is too large: {shown(path)}, byte {error.at}: a task has "
        f"{memory:,} bytes of memory, and only a {feed.unit} of up to {size_max:,} bytes is guaranteed to fit: raise "
        "--memory, or lower -j"
    )
