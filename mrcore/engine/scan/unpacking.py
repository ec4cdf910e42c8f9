"""Presents compressed input to tasks as uncompressed files, so that readers need not handle compression.

There are three cases:

- A task that reads a whole file sequentially decompresses it on the fly (:mod:`mrcore.engine.scan.decompressed_text`).
- A task that reads part of a large seekable file (:mod:`mrcore.formats.codecs.compressed_blocks`) decompresses that
  part into a temporary file.
- Any other large file is split into pieces (:mod:`mrcore.engine.scan.pieces`), which the driver writes into the job's
  directory while tasks read them (:mod:`mrcore.runtime.stages.unpacker`). A piece is removed when its task finishes. If
  it is needed again, or the driver failed to write it, the task recreates it. In the latter case the task hits the same
  error as the driver, and reports it.

Every task loads this module, so modules needed only for text or compressed input are imported where they are used.
"""

from __future__ import annotations

import contextlib
import os
import time
from typing import Any

import msgspec

from mrcore.base.findings import Kind, report
from mrcore.engine.spec import RowSource, TextSource
from mrcore.errors import InputError, shown
from mrcore.formats.codecs.compressed import HEAD_BYTES, CompressedError, check_head, kind_of, packing_of
from mrcore.formats.discovery.content import SKIPPED_BINARY, content_of, is_binary, not_rows_error
from mrcore.formats.discovery.inputs import RECODED, SNIFF_FILE_BYTES_MIN, STREAM
from mrcore.formats.discovery.skipping import INCLUDE
from mrcore.formats.row_form import Columnar
from mrcore.storage.filesystem.files import is_file_locked, open_above_stdio, reading, writing
from mrcore.storage.inputs.mapped import MAP_MIN, open_input, read_unchanged, sample
from mrcore.storage.inputs.remote_files import VIRTUAL, is_object
from mrcore.storage.inputs.streams import already_read_error, memory_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.scan.decompressed_text import OnText
    from mrcore.engine.scan.pieces import Piece
    from mrcore.engine.spec import Span
    from mrcore.engine.text.keys import KeyFeed
    from mrcore.kernels.values.columns import Columns

PREFIX = b"text-"
TEXT = b".text"  # appended to the name of a piece's metadata file to name the file with its text
ASKED = b".asked"  # appended to that name for an empty file that signals that a task is waiting for the piece
LOCK = PREFIX + b"lock"  # locked by the driver as long as it writes pieces
_BUFFERS = 2 << 20  # bytes of buffers in addition to the decompression library's memory
COLUMN_BYTES = 256 << 10  # bytes of a column's text fed at a time, which stay in the L2 cache
_SKIP_BYTES = 64 << 20  # when a piece is recreated, the text before it is written and discarded in steps of this size
_PAUSES_S = (0.001, 0.05)  # the initial and the maximum interval between polls for a piece
_SKIPPED_BINARY = Kind("", SKIPPED_BINARY, f"to read everything, add {INCLUDE}")


def sequential(
    span: Span,
    source: TextSource | RowSource,
    env: TaskEnv,
    on_estimate: Callable[[int], None] = lambda size: None,
    on_text: OnText | None = None,
) -> contextlib.AbstractContextManager[Span]:
    """Returns a context that yields a span of uncompressed text, for a single reader that only reads forward.

    Unlike :func:`plain`, it decompresses a whole file on the fly, without disk space. The size of the text is then
    unknown at first: the span's ``stop`` and ``size`` are huge placeholders, and ``cut`` (the truncation error) is
    unset. They are updated in place when a read reaches the end of the text or the ``with`` block ends. Read them
    afterwards, and not from a copy of the span.

    Args:
        on_estimate: called after each read of such a file, with the estimated size of its text.
        on_text: called with each block of such a file's text as it is decompressed, and with its offset.
    """

    def on_read(size: int) -> None:
        env.progress(0)  # raises if the task has been cancelled
        on_estimate(size)

    return _open_uncompressed(span, source, env, on_read, on_text)


def plain(span: Span, source: TextSource | RowSource, env: TaskEnv) -> contextlib.AbstractContextManager[Span]:
    """Returns a context that yields the span itself, or if it is compressed, a span in a decompressed file.

    Raises:
        InputError: the compressed data is corrupt.
        BudgetError: its text does not fit into the disk budget.
    """
    return _open_uncompressed(span, source, env, None)


@contextlib.contextmanager
def _open_uncompressed(
    span: Span,
    source: TextSource | RowSource,
    env: TaskEnv,
    on_sequential_read: Callable[[int], None] | None,
    on_text: OnText | None = None,
) -> Iterator[Span]:
    """Yields a span with the uncompressed text of ``span``.

    A small file of rows is decompressed into memory. A whole file is decompressed on the fly if ``on_sequential_read``
    is given. Otherwise the text is in a temporary file, which either the driver or this task writes.
    """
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
            yield span_in(file.fileno(), span, 0, size, 0, "")
        return
    if on_sequential_read is not None and span.piece is None and span.packing != STREAM and not is_columnar:
        from mrcore.engine.scan.decompressed_text import decompressed

        with decompressed(span, rows, stated_encoding(source), on_sequential_read, on_text) as text_span:
            yield text_span
        return
    with contextlib.ExitStack() as stack:
        driver_piece = None
        if span.needs_unpacker:
            driver_piece = _wait_for_piece(env, env.file(name_of(span, source)), span.path)
        if driver_piece is not None:
            stack.callback(os.close, driver_piece[0])
        fd, piece = driver_piece or _unpack(stack, span, source, env)
        yield span_in(fd, span, *piece)


def stated_encoding(source: TextSource | RowSource) -> str:
    """Returns the encoding from which the source's files are transcoded, or an empty string if they are not."""
    if isinstance(source, RowSource):
        return source.form.encoding
    if source.rows is not None:
        return source.rows.form.encoding
    return source.keys.recoding or ""


def _with_packing(span: Span, rows: RowSource | None, encoding: str) -> Span:
    """Returns the span with the compression format detected from the first bytes of its object.

    For an object in a store, the planner may have guessed the format from the name alone.
    """
    head = sample(span.copy, 0, HEAD_BYTES)
    if rows is not None and (content := content_of(span.path, head)):
        raise not_rows_error(span.path, content)
    if span.stop < span.size:
        check_head(span.path, head)
        return span
    packing = packing_of(span.path, head) or (RECODED if encoding else "")
    return span if kind_of(packing) == kind_of(span.packing) else msgspec.structs.replace(span, packing=packing)


def span_in(fd: int, span: Span, start: int, stop: int, rows: int, cut: str) -> Span:
    """Returns a copy of ``span`` that reads bytes ``start`` to ``stop`` of the decompressed file ``fd``."""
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
    """Returns the uncompressed text of a span that covers a whole small file, or None if that fast path does not apply.

    Raises:
        CompressedError: the file is compressed, but was planned as plain text.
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
    """Decompresses a span into a temporary file that ``stack`` owns. Returns its descriptor and the text's range.

    A truncated file of rows is not an error yet. The row reader reports it on reaching the end, because a job may need
    only the first rows.
    """
    rows = source.rows if isinstance(source, TextSource) else source
    may_be_cut = rows is not None and not rows.form.encoding
    if rows is not None and may_be_cut and not rows.skips:
        try:
            return stack.enter_context(_unpacked(span, source, env, may_be_cut=False))
        # On truncation, retry below, because the faster gzip reader loses the last text before that point.
        except InputError as error:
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
    """Feeds the keys of a span, decompressing it if necessary, and returns the size of its text in bytes.

    See :func:`mrcore.engine.scan.text_feed.feed_span`.

    Args:
        on_open: called with the start and end offsets of the uncompressed text before any of it is fed. If the end is
            an estimate, it is called again with each better estimate.
    """
    from mrcore.engine.scan.text_feed import check_window, feed_bytes, feed_forward, feed_rest, feed_span

    try:
        whole_text = _small_text(span) if source.rows is None and not source.keys.recoding else None
        if source.skips_binary and _is_uninspected_binary(span, whole_text):
            report(_SKIPPED_BINARY, 1, shown(span.path))
            on_open(0, 0)
            return 0
        if whole_text is not None:
            on_open(0, len(whole_text))
            return feed_bytes(feed, span.path, whole_text, env.progress, copied=copied)
        with sequential(span, source, env, lambda size: on_open(0, size)) as text:
            on_open(text.start, text.stop)
            if source.rows is not None:
                return _feed_column(feed, text, source.rows, env, crosses=source.keys.cross_lines)
            if not text.file.startswith(VIRTUAL):
                return feed_span(feed, text, env.progress, copied=copied, refuses_json=source.refuses_json)
            bytes_fed = feed_forward(feed, text, env.progress, copied=copied)
        # Feeding stopped at a very long token: continue in a mapped file, where it needs no memory.
        if bytes_fed < text.stop:
            with plain(span, source, env) as text:
                feed_rest(feed, text, bytes_fed, env.progress)
        return text.stop
    except CompressedError as error:  # the planner did not inspect this small file
        if span.packing or span.stop - span.start < span.size:
            raise
        check_window(span.path, error.packing, feed)
        compressed_span = msgspec.structs.replace(span, packing=error.packing)
    return feed_text(feed, compressed_span, source, env, copied=copied, on_open=on_open)


def _is_uninspected_binary(span: Span, whole_text: bytes | None) -> bool:
    """Whether a span is a whole binary file that the planner has not inspected. It inspects all that may be split."""
    if span.raw or span.packing not in ("", RECODED) or span.piece is not None:
        return False
    if span.start or not 0 < span.stop == span.size or not (span.size < SNIFF_FILE_BYTES_MIN or is_object(span.copy)):
        return False
    return is_binary(span.path, sample(span.original, 0, HEAD_BYTES) if whole_text is None else whole_text[:HEAD_BYTES])


def _feed_column(feed: KeyFeed, span: Span, source: RowSource, env: TaskEnv, *, crosses: bool) -> int:
    """Feeds the keys in the values of a source's only column, and returns the span's size in bytes.

    Args:
        crosses: whether n-grams may cross line breaks.
    """
    from mrcore.engine.scan.row_reader import reader_of
    from mrcore.engine.scan.text_feed import too_long
    from mrcore.engine.text.combiner import TokenTooLong

    source = msgspec.structs.replace(source, spans=(span,))
    reader = reader_of(source, feed.sink.memory, env.progress, env.left_out, env.folder)
    buffer = bytearray(COLUMN_BYTES)
    for columns in reader.batches(span):
        if crosses:  # feed each value separately, because n-grams may cross lines but not values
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
                if value[-1] == ord("\n"):  # add the terminator that a buffered value gets after its own final LF
                    _feed_all(feed, b"\n", 1)
            row += 1


def _feed_all(feed: KeyFeed, text: bytes | bytearray | memoryview, size: int) -> None:
    offset = 0
    while offset < size:
        offset = feed.feed(text, offset, size, True)


def held_by_unpacking(source: TextSource | RowSource, memory: int) -> int:
    """Returns how many bytes of a task's ``memory`` are reserved for decompression and for reading a text column."""
    reserved_bytes = max([decompression_memory(span.packing) for span in source.spans], default=0)
    if isinstance(source, TextSource) and source.rows is not None:
        from mrcore.engine.scan.row_reader import held_by_reader

        reserved_bytes += held_by_reader(source.rows.form, source.spans, memory)
    return reserved_bytes


def decompression_memory(packing: str) -> int:
    """Returns the bytes of memory needed to decompress the format ``packing``, or 0 for uncompressed input."""
    if not packing:
        return 0
    from mrcore.formats.codecs.decompression import memory_of

    return memory_of("zstd" if packing == STREAM else packing) + _BUFFERS


def name_of(span: Span, source: TextSource | RowSource) -> bytes:
    """Returns the name, in the job's directory, of the metadata file of a span's decompressed piece."""
    import xxhash

    rows = source.rows if isinstance(source, TextSource) else source
    record_format: Any = source.keys if isinstance(source, TextSource) and rows is None else rows and rows.form
    return PREFIX + xxhash.xxh3_128_hexdigest(msgspec.msgpack.encode((span.path, span.piece, record_format))).encode()


def _wait_for_piece(env: TaskEnv, path: bytes, source: bytes) -> tuple[int, Piece] | None:
    """Polls until the driver has decompressed this task's range of the input (its piece) into a file.

    Returns the file's descriptor and the piece's location, or None if the driver will never write it.
    """
    from mrcore.engine.scan.pieces import Piece

    pause = _PAUSES_S[0]
    while True:
        # Check this first, because the driver may write its last piece and unlock between the two checks.
        is_driver_writing = is_file_locked(env.file(LOCK))
        try:
            metadata = _read(path)
            if not metadata:
                return None  # the piece was removed when an earlier attempt finished, but that attempt's output is lost
            return open_above_stdio(path + TEXT, os.O_RDONLY), Piece.decode(metadata, source)
        except FileNotFoundError:
            if not is_driver_writing:
                return None
            if pause == _PAUSES_S[0]:
                os.close(open_above_stdio(path + ASKED, os.O_WRONLY | os.O_CREAT))
        env.progress(0)
        time.sleep(pause)
        pause = min(_PAUSES_S[1], 1.5 * pause)


def _read(path: bytes) -> bytes:
    fd = open_above_stdio(path, os.O_RDONLY)
    try:
        return os.read(fd, os.fstat(fd).st_size)
    finally:
        os.close(fd)


@contextlib.contextmanager
def _unpacked(
    span: Span, source: TextSource | RowSource, env: TaskEnv, *, may_be_cut: bool
) -> Iterator[tuple[int, Piece]]:
    """Decompresses a span's text into an unlinked temporary file. Yields its descriptor and the piece's location.

    Args:
        may_be_cut: whether to record a truncation in the piece instead of raising an error.
    """
    from mrcore.engine.scan.pieces import PieceCutter, borders_of
    from mrcore.formats.codecs.decompression import planned_decompressor

    if span.packing == STREAM:
        raise already_read_error(span.path)
    reserved_bytes = 0  # charged to the disk budget

    def take(size: int) -> None:
        nonlocal reserved_bytes
        env.progress(0)
        if env.disk is not None and size:
            reserved_bytes += env.disk.take(size, env.output)

    def give() -> None:
        nonlocal reserved_bytes
        if env.disk is not None and reserved_bytes:
            env.disk.give(reserved_bytes)
        reserved_bytes = 0

    first, until = span.piece or (0, -1)
    entry = span.entry or (0, 0)
    try:
        path = env.file(PREFIX + os.urandom(16).hex().encode())
        with writing(path):
            fd = open_above_stdio(path, os.O_RDWR | os.O_CREAT | os.O_EXCL)
        try:
            with contextlib.suppress(FileNotFoundError):  # the driver removes all such files when the step ends
                os.unlink(path)
            with open_input(span.original, span.state) as compressed_fd, reading(span.path):
                if entry[0]:
                    os.lseek(compressed_fd, entry[0], os.SEEK_SET)
                read_text, decompressor = planned_decompressor(
                    compressed_fd, span, stated_encoding(source), may_be_cut=may_be_cut, is_start=not entry[0]
                )
                cutter = PieceCutter(read_text, borders_of(source, span.path), take, entry[1])
                # Discard the text before the piece, in steps that bound the disk usage.
                skip_ends = list(range(entry[1] + _SKIP_BYTES, first, _SKIP_BYTES))
                if first:
                    skip_ends.append(first)
                for skip_end in skip_ends:
                    cutter.write(fd, skip_end)
                    os.ftruncate(fd, 0)
                    give()
                was_done = cutter.is_done
                piece = cutter.write(fd, until)
                if decompressor is not None and decompressor.is_cut and cutter.is_done and not was_done:
                    piece = piece._replace(cut=str(decompressor.to_input_error(EOFError())))
            yield fd, piece
        finally:
            os.close(fd)
    finally:
        give()
