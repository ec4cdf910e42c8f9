"""Feeds the keys of a span to a sink, from a mapped file, a copied file or a stream.

A span owns the keys whose first byte lies in it. So if a token crosses the border between two splits, one task reads
past the border to the token's end, and the next task skips the token. Text is fed in windows short enough that a call
into native code stays below 50 ms.
"""

from __future__ import annotations

import contextlib
import functools
import os

from mrcore.base.config import MIB, show_size
from mrcore.engine.text.combiner import TokenTooLong, UndecodableText
from mrcore.errors import BudgetError, shown
from mrcore.formats.codecs.compressed import HEAD_BYTES, check_head, large_window, packing_of
from mrcore.formats.codecs.decompression import WINDOW_FREE, Decompressor, memory_of, window_error
from mrcore.formats.discovery.content import content_of, not_text
from mrcore.formats.json.json_words import report_json_pipe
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
    from mrcore.formats.codecs.decompression import Reading

STREAM_BUFFER = 1 << 20  # bytes per read of a stream; fits the L2 cache
ALIGN_BYTES = 64 << 10  # read of a remote file at a time, to find where a token ends
BLOCK_LEAST = 2 * MIB  # bytes of a block of an object from which it pays to feed it in place
TASK_BYTES = 512 * MIB  # more than the tables and buffers of a task grow to, however much memory it has


def feed_span(feed: KeyFeed, span: Span, progress: Callable[[int], None], *, copied: bool) -> int:
    """Feeds the keys of a span, and returns how many bytes the span has.

    Args:
        progress: called with the number of bytes consumed since the last call.
        copied: read the file instead of mapping it.

    Raises:
        InputError: the file cannot be read, or has changed.
        CompressedError: the file is compressed, which the plan did not know. Nothing was fed.
        BudgetError: a token is too long.
    """
    if span.is_stream:
        with open_input(span.place) as fd:
            return _feed_stream(feed, span.path, lambda view, _: os.readv(fd, [view]), progress, look=not span.raw)
    if feed.can_map and not is_remote(span.place):
        with contextlib.suppress(NoMappingError):  # raised before anything is fed
            return _feed_mapped(feed, span, progress, copied=copied)
    return _feed_unmapped(feed, span, progress, copied=copied)


def feed_bytes(feed: KeyFeed, path: bytes, text: bytes, progress: Callable[[int], None], *, copied: bool) -> int:
    """Does what :func:`feed_span` does, with the whole text of a small file."""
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
    """Feeds a text of unknown size, and returns the offset at which it stopped.

    Where :func:`feed_span` would map a file, this stops before a token that exceeds the buffer.
    """
    if not span.size:
        return 0
    with open_input(span.place) as fd:
        read = functools.partial(read_into, fd)
        fed = _feed_stream(feed, span.path, read, progress, may_grow=copied or not feed.can_map)
    if not copied:
        feed.locate(0)  # offsets in a mapped file count from its start
    return fed


def feed_rest(feed: KeyFeed, span: Span, at: int, progress: Callable[[int], None]) -> None:
    """Feeds a plain file from the offset at which :func:`feed_forward` stopped in the same text."""
    try:
        with open_bytes(span.place, span.size) as data:
            _feed_map(feed, data, at, span.stop, progress)
    except NoMappingError:
        _feed_copies(feed, span, at, span.stop, progress)
    except TokenTooLong as error:
        raise too_long(span.path, error, feed) from error


def _feed_mapped(feed: KeyFeed, span: Span, progress: Callable[[int], None], *, copied: bool) -> int:
    look = None if span.raw or span.start else check_head
    with open_bytes(span.place, span.size, look, span.state) as data:
        try:
            at = feed.align(data, span.start) if span.start else 0
            stop = feed.align(data, span.stop) if at < span.stop else at  # else one token covers the span
            if not copied:
                _feed_map(feed, data, at, stop, progress)
        except TruncatedError:
            raise changed(span.path, span.state) from None
        except TokenTooLong as error:
            raise too_long(span.path, error, feed) from error
    if copied and at < stop:
        _feed_copies(feed, span, at, stop, progress)
    return max(0, span.stop - span.start)


def _feed_map(feed: KeyFeed, data: object, at: int, stop: int, progress: Callable[[int], None]) -> None:
    window = feed.sink.window
    while at < stop:
        until = min(at + window, stop)
        fed = feed.feed(data, at, until, until == stop)  # type: ignore[arg-type]
        # If a token is longer than the window, it is fed again in a larger one; none of it was counted.
        window = feed.sink.window if fed > at else 2 * window
        progress(fed - at)
        at = fed


def _feed_unmapped(feed: KeyFeed, span: Span, progress: Callable[[int], None], *, copied: bool) -> int:
    """Feeds a span of a remote file, or of one that cannot be mapped. It reads forward only, for the read-ahead."""
    stop = span.stop
    is_aligned = False

    def read(view: memoryview, total: int) -> int:
        nonlocal stop, is_aligned
        if at + total == stop and not is_aligned:
            stop = _align(feed, fd, stop, span.size)
            is_aligned = True
        return read_into(fd, view[: stop - at - total], at + total) if at + total < stop else 0

    with open_input(span.place, span.state) as fd:
        if not span.raw and not span.start:
            check_head(span.path, read_at(fd, HEAD_BYTES, 0))
        at = _align(feed, fd, span.start, span.size)
        while at < span.stop:
            stop = span.stop
            is_aligned = False
            if not copied and feed.can_cut and (found := _feed_block(feed, span, fd, at, progress)) is not None:
                # what lies around the block's end is copied
                at = found
                stop = min(stop, found + 2 * ALIGN_BYTES)
            if at < stop and _feed_stream(feed, span.path, read, progress, at) < stop - at:
                raise changed(span.path, span.state)
            at = stop
    return max(0, span.stop - span.start)


def _feed_block(feed: KeyFeed, span: Span, fd: int, at: int, progress: Callable[[int], None]) -> int | None:
    """Feeds most of a large block of an object without a copy, and returns where it stopped; None: it cannot."""
    start, block = block_at(fd, at)
    if len(block) < BLOCK_LEAST:
        return None
    last = min(len(block), span.stop - start) - ALIGN_BYTES
    if last <= at - start:
        return at
    try:
        if (cut := feed.align(block, last)) >= len(block):
            return None
        feed.locate(start)
        _feed_map(feed, block, at - start, cut, progress)
    except TokenTooLong as error:
        raise too_long(span.path, TokenTooLong(start + error.at, error.size), feed) from error
    return start + cut


def _align(feed: KeyFeed, fd: int, place: int, size: int) -> int:
    """Returns what ``feed.align`` returns for the text of a file that is not in memory."""
    while 0 < place < size:
        before = min(place, feed.lookback)  # these bytes say whether something begins there
        text = read_at(fd, ALIGN_BYTES, place - before)
        boundary = feed.align(text, before)
        place += boundary - before
        if boundary < len(text):
            break
    return min(place, size)


def _feed_copies(feed: KeyFeed, span: Span, at: int, stop: int, progress: Callable[[int], None]) -> None:
    def read(view: memoryview, total: int) -> int:
        return read_into(fd, view[: stop - at - total], at + total) if total < stop - at else 0

    with open_input(span.place, span.state) as fd:
        if _feed_stream(feed, span.path, read, progress, at, stop - at) < stop - at:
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
    is_pipe_start: bool = False,
    may_grow: bool = True,
) -> int:
    """Feeds what ``read(view, bytes read before)`` reads, until ``size`` bytes or the end; returns the bytes fed.

    Unless its buffer ``may_grow``, it stops before a token that fills it.
    """
    buffer = bytearray(STREAM_BUFFER)
    # bytes in the buffer; those fed in vain, of an unfinished token; all bytes read
    held = 0
    seen = 0
    total = 0
    while True:
        if held == len(buffer):  # one token fills the buffer
            if not may_grow:
                return total - held
            if held > feed.sink.memory // feed.sink.key_share:
                raise too_long(path, TokenTooLong(base + total - held, held), feed)
            buffer += bytes(len(buffer))
        with reading(path), memoryview(buffer) as view:
            count = read(view[held:], total)
        total += count
        last = not count or total == size
        progress(count)
        held += count
        if look:
            if held < HEAD_BYTES and not last:
                continue
            head = bytes(buffer[: min(held, HEAD_BYTES)])
            if content := content_of(path, head, is_text=True):
                raise not_text(path, content)
            if packing := packing_of(path, head):
                check_window(path, packing, feed)
                return _feed_packed(feed, path, _behind(bytes(buffer[:held]), read), packing, progress)
            look = False
            is_pipe_start = True
        if is_pipe_start:
            report_json_pipe(path, buffer[: min(held, HEAD_BYTES)])
            is_pipe_start = False
        feed.locate(base + total - held)
        if not last and held < 2 * seen:
            continue  # a long token is fed again only when twice as much of it is there, so the cost stays linear
        try:
            fed = feed.feed(buffer, 0, held, last)
        except TokenTooLong as error:
            raise too_long(path, TokenTooLong(base + total - held + error.at, error.size), feed) from error
        except UndecodableText as error:
            raise error.located(shown_name(path)) from error
        if last:
            return total
        held = held - fed
        seen = held
        if fed:  # else a long token would be copied onto itself
            buffer[:held] = buffer[fed : fed + held]


def _feed_packed(feed: KeyFeed, path: bytes, read: Reading, packing: str, progress: Callable[[int], None]) -> int:
    text = Decompressor(read, packing, path)
    return _feed_stream(feed, path, lambda view, _: text.readinto(view), progress, is_pipe_start=True)


def check_window(path: bytes, packing: str, feed: KeyFeed) -> None:
    """Checks that a task has memory to spare for the window of input at which the planner has not looked.

    Raises:
        BudgetError: it has not.
    """
    needed = memory_of(packing) + TASK_BYTES
    if large_window(packing) > WINDOW_FREE and needed > feed.sink.memory:
        raise window_error(path, packing, f"give the job -j 1 and --memory {show_size(needed + 64 * MIB)} or more")


def _behind(first: bytes, read: Callable[[memoryview, int], int]) -> Reading:
    """Returns what reads some first bytes, and then what ``read`` reads."""
    left = first

    def read_on(view: memoryview) -> int:
        nonlocal left
        if not left:
            return read(view, 0)
        count = min(len(view), len(left))
        view[:count] = left[:count]
        left = left[count:]
        return count

    return read_on


def too_long(path: bytes, error: TokenTooLong, feed: KeyFeed) -> BudgetError:
    """Returns the error for a token that begins at byte ``error.at`` of a file."""
    memory = feed.sink.memory
    fits = feed.sink.memory // feed.sink.key_share
    return BudgetError(
        f"a {feed.unit} of {error.size:,} bytes or more: {shown(path)}, byte {error.at}: a task has {memory:,} bytes "
        f"of memory, and only a {feed.unit} of up to {fits:,} is guaranteed to fit: raise --memory, or lower -j"
    )
