"""Divides files into parts that can be searched at the same time, and reads the parts as blocks of whole lines.

A part of a plain file has the lines that begin in its range. Large local files are mapped, which takes a fifth of the
time to copy them. Everything else is read into the buffer of the thread, and decompressed if its first bytes say so.
"""

from __future__ import annotations

import contextlib
import mmap
import os

from mrcore.base.config import MIB
from mrcore.base.tuples import NamedTuple
from mrcore.engine.search.budget import PIECE_BYTES
from mrcore.errors import InputError, MrcoreError
from mrcore.formats.codecs import compressed
from mrcore.kernels.text.line_search import next_line
from mrcore.storage.filesystem.files import read_error
from mrcore.storage.filesystem.mapping import NoMappingError
from mrcore.storage.inputs.mapped import HEAD_BYTES, MAP_MIN, open_bytes, open_input, sample
from mrcore.storage.inputs.remote_files import is_remote, read_into, reader_from

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterator

    from mrcore.engine.search.budget import Allowance
    from mrcore.engine.search.sources import Source
    from mrcore.formats.codecs.decompression import Reading

    Block = tuple[mmap.mmap | bytes, int, int]  # a buffer, and a range of it that is not empty

PART_BYTES = 16 * MIB
REMOTE_PART_BYTES = 64 * MIB  # each part begins with the delay of a request
OVERRUN_BYTES = 16 << 10  # read at a time behind a part, for the end of its last line


class Part(NamedTuple):
    """A range of a plain file; or, if ``stop`` is None, a whole source of any kind."""

    source: Source
    start: int = 0
    stop: int | None = None

    @property
    def is_last(self) -> bool:
        """Whether the source ends with it."""
        return self.stop in (None, self.source.size)


def parts_of(source: Source) -> Iterator[Part]:
    """Yields the parts of a source, until it is done."""
    part_bytes = REMOTE_PART_BYTES if is_remote(source.path) else PART_BYTES
    size_min = part_bytes if is_remote(source.path) else MAP_MIN
    is_divisible = source.error is None and not source.encoding
    if is_divisible and source.size is not None and source.size >= size_min and _is_plain(source):
        for start in range(0, source.size, part_bytes):
            if not source.is_done:
                yield Part(source, start, min(source.size, start + part_bytes))
    else:
        yield Part(source)


def _is_plain(source: Source) -> bool:
    try:
        head = sample(source.path, 0, HEAD_BYTES)
    except MrcoreError as error:
        source.error = error
        return False
    return not _packing_of(source, head)


def _packing_of(source: Source, head: bytes) -> str:
    """Returns how a source is compressed. Of what would be text to its user but is not to the search, it takes note."""
    try:
        packing = compressed.packing_of(source.path, head)
    except InputError:
        # A compressed tar file is refused for its name. Its text is searched like that of a plain one.
        packing = compressed.compression_of(b"", head)
        if not packing and (named := compressed.packing_by_name(source.path)) != "tar":
            source.raw_format = named
        return packing
    if packing in compressed.UNICODE and not source.encoding.startswith(packing):
        source.raw_format = packing
    return packing and compressed.compression_of(source.path, head)


def small_text(source: Source, size_max: int) -> bytes | None:
    """Returns the text of a small local file, at a fifth of the fixed cost of a :class:`BlockReader`.

    Returns None if anything is unusual, such as compression, a new size or an error. That reader then handles it.
    """
    if source.state is None or source.encoding or not 0 < source.state.size <= size_max:
        return None
    if source.is_standard_input or compressed.has_packed_name(source.path):  # some formats have no mark
        return None
    try:
        fd = os.open(source.path, os.O_RDONLY | os.O_CLOEXEC)
        try:
            text = os.read(fd, source.state.size + 1)
        finally:
            os.close(fd)
    except OSError:
        return None
    return text if len(text) == source.state.size and compressed.is_unmarked(text) else None


class BlockReader:
    """Reads one part after the other, for one thread. A block is valid until the next one is requested."""

    def __init__(self, block_bytes: int) -> None:
        self._block_bytes = block_bytes
        self._buffer: mmap.mmap | None = None

    def blocks(self, part: Part, allowance: Allowance) -> Generator[Block]:
        """Yields the text of a part. If reading fails, the complete lines before that come first.

        Raises:
            InputError: the source cannot be read, is damaged, or has become shorter.
            BudgetError: a line or the decompressor needs too much memory.
            TruncatedError: a mapped file has become shorter.
        """
        source = part.source
        try:
            if part.stop is None:
                with open_input(source.path) as fd:
                    is_ready = _is_always_ready if source.size is not None else _readiness_of(fd)
                    yield from self._read(_utf8_reader(fd, source, allowance), is_ready, allowance)
                return
            if not is_remote(source.path):
                with contextlib.suppress(NoMappingError):
                    yield from _mapped(source, part.start, part.stop)
                    return
            with open_input(source.path, source.state) as fd:
                yield from self._read(_RangeReader(fd, part.start, part.stop, source).read, _is_always_ready, allowance)
        except OSError as error:
            raise read_error(source.name, error) from error

    def _read(self, read: Reading, is_ready: Callable[[], bool], allowance: Allowance) -> Iterator[Block]:
        if self._buffer is None:
            self._buffer = _new_buffer(self._block_bytes + 2 * PIECE_BYTES)
        buffer = self._buffer
        filled = 0
        lines_end = 0  # of the last complete line
        while True:
            if filled + PIECE_BYTES > len(buffer):  # one line fills it; the larger buffer is not kept
                allowance.add_line(filled, 2)
                larger = _new_buffer(2 * len(buffer))
                memoryview(larger)[:filled] = memoryview(buffer)[:filled]
                buffer = larger
            try:
                count = read(memoryview(buffer)[filled : filled + PIECE_BYTES])
            except (MrcoreError, OSError):
                if lines_end:
                    yield buffer, 0, lines_end
                raise
            if not count:
                if filled:
                    yield buffer, 0, filled
                return
            lines_end = buffer.rfind(b"\n", filled, filled + count) + 1 or lines_end
            filled += count
            if lines_end and (filled >= self._block_bytes or not is_ready()):
                yield buffer, 0, lines_end
                filled -= lines_end
                buffer.move(0, lines_end, filled)
                lines_end = 0


def _new_buffer(size: int) -> mmap.mmap:
    """Returns memory of which only the pages that are used cost anything, unlike those of a bytearray."""
    return mmap.mmap(-1, size, mmap.MAP_PRIVATE)


def _mapped(source: Source, start: int, stop: int) -> Iterator[Block]:
    assert source.size is not None
    with open_bytes(source.path, source.size, state=source.state) as data:
        first = next_line(data, start - 1, stop) if start else 0
        if first < stop:
            yield data, first, next_line(data, stop - 1, source.size)


class _RangeReader:
    """Reads the lines that begin in a range of a file."""

    def __init__(self, fd: int, start: int, stop: int, source: Source) -> None:
        assert source.size is not None
        self._fd = fd
        self._at = max(0, start - 1)
        self._stop = stop
        self._end = source.size  # until the end of the last line is known
        self._is_in_earlier_line = start > 0

    def read(self, view: memoryview) -> int:
        while self._at < (self._stop if self._is_in_earlier_line else self._end):
            at = self._at
            wanted = min(self._end, max(at, self._stop) + OVERRUN_BYTES) - at
            if not (count := read_into(self._fd, view[:wanted], at)):
                break  # closing the file reports that it has become shorter
            last_from = max(0, self._stop - 1 - at)
            if last_from < count and (line_feed := bytes(view[last_from:count]).find(b"\n")) >= 0:
                count = last_from + line_feed + 1
                self._end = at + count
            self._at += count
            if not self._is_in_earlier_line:
                return count
            if skipped := bytes(view[:count]).find(b"\n") + 1:
                self._is_in_earlier_line = False
                if skipped < count:
                    view[: count - skipped] = view[skipped:count]
                    return count - skipped
        return 0


def _utf8_reader(fd: int, source: Source, allowance: Allowance) -> Reading:
    """Does what :func:`_text_reader` does, and converts the text if the user has stated its encoding."""
    read = _text_reader(fd, source, allowance)
    if not source.encoding:
        return read
    from mrcore.formats.codecs.decompression import text_reader

    source.is_compressed = True
    return text_reader(read, "", source.path, source.encoding)


def _text_reader(fd: int, source: Source, allowance: Allowance) -> Reading:
    """Returns what reads a source from where it is to its end, decompressed."""
    read_more = reader_from(fd) or (lambda view: os.readv(fd, [view]))
    first_bytes = memoryview(bytearray(HEAD_BYTES))
    head = b""
    has_ended = False  # a terminal reports its end only once
    while len(head) < HEAD_BYTES and b"\n" not in head and not has_ended:  # a complete line must not wait for more
        count = read_more(first_bytes[len(head) :])
        head += first_bytes[len(head) : len(head) + count]
        has_ended = not count
    packing = _packing_of(source, head)

    def read(view: memoryview) -> int:
        nonlocal head
        if count := min(len(head), len(view)):
            view[:count] = head[:count]
            head = head[count:]
            return count
        return 0 if has_ended else read_more(view)

    if not packing:
        return read
    from mrcore.formats.codecs.decompression import Decompressor, memory_of

    source.is_compressed = True
    allowance.add_codec(compressed.kind_of(packing), memory_of(packing))
    # As a file that may grow, a truncated one gives all of its text, as it does to zgrep.
    decompressor = Decompressor(read, packing, source.path, may_grow=True, looks=False)

    def read_text(view: memoryview) -> int:
        if not (count := decompressor.readinto(view)) and decompressor.is_cut:
            raise decompressor.damaged(EOFError())
        return count

    return read_text


def _is_always_ready() -> bool:
    return True


def _readiness_of(fd: int) -> Callable[[], bool]:
    """Returns what tells whether a stream can be read without waiting, so that its lines are searched as they come."""
    import select

    poll = select.poll()
    poll.register(fd, select.POLLIN)
    return lambda: bool(poll.poll(0))
