"""Gives tasks the text of compressed input as plain files, so that nothing else needs to know of compression.

A task that reads a whole file from start to end decompresses it as it goes
(:mod:`mrcore.engine.scan.decompressed_text`). A part of a large file that can be read from the middle on
(:mod:`mrcore.formats.codecs.packed_blocks`) goes to a temporary file. The text of any other large file is cut into
pieces (:mod:`mrcore.engine.scan.pieces`). The job's driver writes them into the job's folder while tasks read them
(:mod:`mrcore.runtime.stages.unpacker`). A piece is removed when its task is done, so if it is needed once more, the
task makes it again, as it does when the driver could not. Then the task also meets the driver's error, and reports it.

Every task loads this module, so what only text or compressed input needs is imported where it is used.
"""

from __future__ import annotations

import contextlib
import os
import time
from typing import Any

import msgspec

from mrcore.engine.spec import RowSource, TextSource
from mrcore.errors import InputError
from mrcore.formats.codecs.compressed import HEAD_BYTES, CompressedError, check_head, kind_of, packing_of
from mrcore.formats.discovery.content import content_of, not_rows
from mrcore.formats.discovery.inputs import RECODED, STREAM
from mrcore.formats.row_form import Columnar
from mrcore.storage.filesystem.files import is_file_locked, open_apart, reading, writing
from mrcore.storage.inputs.mapped import MAP_MIN, open_input, read_unchanged, sample
from mrcore.storage.inputs.remote_files import VIRTUAL, is_object
from mrcore.storage.inputs.streams import memory_file, read_before

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.scan.pieces import Piece
    from mrcore.engine.spec import Span
    from mrcore.engine.text.keys import KeyFeed
    from mrcore.kernels.values.columns import Columns

PREFIX = b"text-"
TEXT = b".text"  # behind the name of the file that says where a piece is
ASKED = b".asked"  # behind the same name: an empty file says that a task waits for the piece
LOCK = PREFIX + b"lock"  # locked by the driver as long as it writes pieces
_BUFFERS = 2 << 20  # bytes of memory beside those of the library that decompresses
COLUMN_BYTES = 256 << 10  # of a column's text, fed at a time: it stays in the L2 cache
_SKIP_BYTES = 64 << 20  # text before a piece that is made again, written at a time
_PAUSES_S = (0.001, 0.05)  # the first and the longest pause between two looks for a piece


def sequential(
    span: Span, source: TextSource | RowSource, env: TaskEnv, on_estimate: Callable[[int], None] = lambda size: None
) -> contextlib.AbstractContextManager[Span]:
    """Does what :func:`plain` does, for a single reader that reads forward. A whole file then needs no disk space.

    Its span has a huge ``stop`` and ``size``, and no ``cut``, until a read reaches the end of the text or the body
    ends. So look at these after reading, and not in a copy of the span.

    Args:
        on_estimate: is told after each read of such a file about how many bytes its text has.
    """

    def on_read(size: int) -> None:
        env.progress(0)  # which raises if the task is to stop
        on_estimate(size)

    return _opened(span, source, env, on_read)


def plain(span: Span, source: TextSource | RowSource, env: TaskEnv) -> contextlib.AbstractContextManager[Span]:
    """Yields a span whose text is in a plain file: the span itself, unless its file is compressed.

    Raises:
        InputError: the compressed data is damaged.
        BudgetError: its text does not fit into the disk budget.
    """
    return _opened(span, source, env, None)


@contextlib.contextmanager
def _opened(
    span: Span, source: TextSource | RowSource, env: TaskEnv, on_sequential_read: Callable[[int], None] | None
) -> Iterator[Span]:
    rows = source.rows if isinstance(source, TextSource) else source
    is_columnar = rows is not None and isinstance(rows.form, Columnar)
    if is_object(span.copy) and not (span.start or span.raw or is_columnar):
        span = _with_packing(span, rows, stated_encoding(source))
    if not span.packing:
        yield span
        return
    if rows is not None and not rows.form.encoding and (text := _small_text(span)) is not None:
        with memory_file() as file:
            size = file.write(text)
            del text
            yield _span_in(file.fileno(), span, 0, size, 0, "")
        return
    if on_sequential_read is not None and span.piece is None and span.packing != STREAM and not is_columnar:
        from mrcore.engine.scan.decompressed_text import decompressed

        with decompressed(span, rows, stated_encoding(source), on_sequential_read) as whole:
            yield whole
        return
    with contextlib.ExitStack() as stack:
        found = None
        if span.needs_unpacker:
            found = _wait(env, env.file(name_of(span, source)), span.path)
        if found is not None:
            stack.callback(os.close, found[0])
        fd, piece = found or _unpack(stack, span, source, env)
        yield _span_in(fd, span, *piece)


def stated_encoding(source: TextSource | RowSource) -> str:
    """Returns the encoding in which each file of a source is decoded from its start; empty if there is none."""
    if isinstance(source, RowSource):
        return source.form.encoding
    return source.keys.recoding or "" if source.rows is None else source.rows.form.encoding


def _with_packing(span: Span, rows: RowSource | None, encoding: str) -> Span:
    """Returns the span of an object with the packing that its first bytes show. The planner may know only its name."""
    head = sample(span.copy, 0, HEAD_BYTES)
    if rows is not None and (content := content_of(span.path, head)):
        raise not_rows(span.path, content)
    if span.stop < span.size:
        check_head(span.path, head)
        return span
    packing = packing_of(span.path, head) or (RECODED if encoding else "")
    return span if kind_of(packing) == kind_of(span.packing) else msgspec.structs.replace(span, packing=packing)


def _span_in(fd: int, span: Span, start: int, stop: int, rows: int, cut: str) -> Span:
    return msgspec.structs.replace(
        span,
        start=start,
        stop=stop,
        size=stop,
        raw=True,
        state=None,
        piece=None,
        file=b"/proc/self/fd/%d" % fd,
        rows=rows,
        cut=cut,
    )


def _small_text(span: Span) -> bytes | None:
    """Returns the text of a span that is a whole small file; None: it has to be read in the general way.

    Raises:
        CompressedError: the file is compressed, which the plan did not know.
    """
    if span.packing:
        from mrcore.formats.codecs.decompression import small_text

        return None if span.piece else small_text(span, span.original, MAP_MIN)
    if span.start or not 0 < span.stop == span.size < MAP_MIN:
        return None
    text = read_unchanged(span.place, span.size, span.state)
    if text is not None and not span.raw:
        check_head(span.path, text[:HEAD_BYTES])
    return text


def _unpack(stack: contextlib.ExitStack, span: Span, source: TextSource | RowSource, env: TaskEnv) -> tuple[int, Piece]:
    """Unpacks a span. If rows end too early, their reader says so when it gets there: a job may want only the first."""
    rows = source.rows if isinstance(source, TextSource) else source
    may_be_cut = rows is not None and not rows.form.encoding
    if rows is not None and may_be_cut and not rows.skips:
        try:
            return stack.enter_context(_unpacked(span, source, env, may_be_cut=False))
        except InputError as error:  # the quicker reader of gzip loses the last text before a cut
            if not isinstance(error.__cause__, EOFError):
                raise
    return stack.enter_context(_unpacked(span, source, env, may_be_cut=may_be_cut))


def feed_text(
    feed: KeyFeed,
    span: Span,
    source: TextSource,
    env: TaskEnv,
    *,
    copied: bool,
    on_open: Callable[[int, int], None] = lambda start, stop: None,
) -> int:
    """Feeds the keys of a span, compressed or not; see :func:`mrcore.engine.scan.text_feed.feed_span`.

    Args:
        on_open: is told the offsets at which the plain text begins and ends, before any of it is fed. Where the end is
            an estimate, it is told each better one.
    """
    from mrcore.engine.scan.text_feed import check_window, feed_bytes, feed_forward, feed_rest, feed_span

    try:
        if source.rows is None and not source.keys.recoding and (small := _small_text(span)) is not None:
            on_open(0, len(small))
            return feed_bytes(feed, span.path, small, env.progress, copied=copied)
        with sequential(span, source, env, lambda size: on_open(0, size)) as text:
            on_open(text.start, text.stop)
            if source.rows is not None:
                return _feed_column(feed, text, source.rows, env, crosses=source.keys.cross_lines)
            if not text.file.startswith(VIRTUAL):
                return feed_span(feed, text, env.progress, copied=copied)
            fed = feed_forward(feed, text, env.progress, copied=copied)
        if fed < text.stop:  # at a very long token, which costs no memory in a mapped file
            with plain(span, source, env) as text:
                feed_rest(feed, text, fed, env.progress)
        return text.stop
    except CompressedError as found:  # a small file, at which nobody has looked yet
        if span.packing or span.stop - span.start < span.size:
            raise
        check_window(span.path, found.packing, feed)
        packed = msgspec.structs.replace(span, packing=found.packing)
    return feed_text(feed, packed, source, env, copied=copied, on_open=on_open)


def _feed_column(feed: KeyFeed, span: Span, source: RowSource, env: TaskEnv, *, crosses: bool) -> int:
    """Feeds the keys that the values of a column have, in the rows of a plain file."""
    from mrcore.engine.scan.row_reader import reader_of
    from mrcore.engine.scan.text_feed import too_long
    from mrcore.engine.text.combiner import TokenTooLong

    source = msgspec.structs.replace(source, spans=(span,))
    reader = reader_of(source, feed.sink.memory, env.progress, env.left_out, env.folder)
    buffer = bytearray(COLUMN_BYTES)
    for columns in reader.batches(span):
        if crosses:  # n-grams go on over the ends of lines, but not of values
            for row in range(columns.rows):
                with columns.view(0, row) as value:
                    _feed_all(feed, value, len(value))
            continue
        feed.locate(reader.begin)
        try:
            _feed_lines(feed, columns, buffer)
        except TokenTooLong as error:
            raise too_long(span.path, TokenTooLong(reader.begin, error.size), feed) from error
    feed.skipped += reader.skipped
    return span.stop - span.start


def _feed_lines(feed: KeyFeed, columns: Columns, buffer: bytearray) -> None:
    """Feeds each value of a column as a line. Short values are gathered in a buffer; a long one is read in place."""
    row = 0
    while row < columns.rows:
        start = row
        row, size = columns.copy_text(0, start, buffer)
        _feed_all(feed, buffer, size)
        if row == start:
            with columns.view(0, row) as value:
                _feed_all(feed, value, len(value))
                if value[-1] == ord("\n"):  # the line's own end follows
                    _feed_all(feed, b"\n", 1)
            row += 1


def _feed_all(feed: KeyFeed, text: bytes | bytearray | memoryview, size: int) -> None:
    at = 0
    while at < size:
        at = feed.feed(text, at, size, True)


def held_by_unpacking(source: TextSource | RowSource, memory: int) -> int:
    """Returns how many of a task's bytes of memory it may need to make plain text of what it reads."""
    most = max([held(span.packing) for span in source.spans], default=0)
    if isinstance(source, TextSource) and source.rows is not None:
        from mrcore.engine.scan.row_reader import held_by_reader

        most += held_by_reader(source.rows.form, source.spans, memory)
    return most


def held(packing: str) -> int:
    """Returns the bytes of memory that it takes to decompress input of a format; 0 if that is none."""
    if not packing:
        return 0
    from mrcore.formats.codecs.decompression import memory_of

    return memory_of("zstd" if packing == STREAM else packing) + _BUFFERS


def name_of(span: Span, source: TextSource | RowSource) -> bytes:
    """Returns the name of the file, in the job's folder, that has a piece."""
    import xxhash

    rows = source.rows if isinstance(source, TextSource) else source
    how: Any = source.keys if isinstance(source, TextSource) and rows is None else rows and rows.form
    return PREFIX + xxhash.xxh3_128_hexdigest(msgspec.msgpack.encode((span.path, span.piece, how))).encode()


def _wait(env: TaskEnv, path: bytes, source: bytes) -> tuple[int, Piece] | None:
    """Returns a descriptor of a piece as soon as the driver has written it, or None if the driver will not."""
    from mrcore.engine.scan.pieces import Piece

    pause = _PAUSES_S[0]
    while True:
        is_written = is_file_locked(env.file(LOCK))  # asked first, because the last piece may come in between
        try:
            numbers = _read(path)
            if not numbers:
                return None  # the task was done before, but its output is lost
            return open_apart(path + TEXT, os.O_RDONLY), Piece.decode(numbers, source)
        except FileNotFoundError:
            if not is_written:
                return None
            if pause == _PAUSES_S[0]:
                os.close(open_apart(path + ASKED, os.O_WRONLY | os.O_CREAT))
        env.progress(0)
        time.sleep(pause)
        pause = min(_PAUSES_S[1], 1.5 * pause)


def _read(path: bytes) -> bytes:
    fd = open_apart(path, os.O_RDONLY)
    try:
        return os.read(fd, os.fstat(fd).st_size)
    finally:
        os.close(fd)


@contextlib.contextmanager
def _unpacked(
    span: Span, source: TextSource | RowSource, env: TaskEnv, *, may_be_cut: bool
) -> Iterator[tuple[int, Piece]]:
    """Yields a descriptor of a file with the text of a span, and where that is. The file has no name."""
    from mrcore.engine.scan.pieces import PieceCutter, borders_of
    from mrcore.formats.codecs.decompression import planned_decompressor

    if span.packing == STREAM:
        raise read_before(span.path)
    taken = 0  # bytes of the disk budget

    def take(size: int) -> None:
        nonlocal taken
        env.progress(0)
        if env.disk is not None and size:
            taken += env.disk.take(size, env.output)

    def give() -> None:
        nonlocal taken
        if env.disk is not None and taken:
            env.disk.give(taken)
        taken = 0

    first, until = span.piece or (0, -1)
    entry = span.entry or (0, 0)
    try:
        path = env.file(PREFIX + os.urandom(16).hex().encode())
        with writing(path):
            fd = open_apart(path, os.O_RDWR | os.O_CREAT | os.O_EXCL)
        try:
            with contextlib.suppress(FileNotFoundError):  # the driver removes all such files when the step ends
                os.unlink(path)
            with open_input(span.original, span.state) as packed, reading(span.path):
                if entry[0]:
                    os.lseek(packed, entry[0], os.SEEK_SET)
                text, unpacker = planned_decompressor(
                    packed, span, stated_encoding(source), may_be_cut=may_be_cut, is_start=not entry[0]
                )
                cutter = PieceCutter(text, borders_of(source, span.path), take, entry[1])
                for skipped in (*range(entry[1] + _SKIP_BYTES, first, _SKIP_BYTES), *([first] if first else [])):
                    cutter.write(fd, skipped)
                    os.ftruncate(fd, 0)
                    give()
                was_done = cutter.is_done
                piece = cutter.write(fd, until)
                if unpacker is not None and unpacker.is_cut and cutter.is_done and not was_done:
                    piece = piece._replace(cut=str(unpacker.damaged(EOFError())))
            yield fd, piece
        finally:
            os.close(fd)
    finally:
        give()
