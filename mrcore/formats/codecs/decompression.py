"""Decompresses input. This is the one home of the libraries that know the formats.

gzip comes from ``isal`` if that is installed (the extra ``fast``), which is faster than the standard
library. zstd needs ``backports.zstd`` (the same extra) before Python 3.14. All formats may have several members or
frames, one after the other, as ``cat a.gz b.gz`` makes them. Nothing that follows the last one is left out silently.
Text that begins with a byte order mark of UTF-16 or UTF-32 comes out as UTF-8, whether it was compressed or not.
"""

from __future__ import annotations

import codecs
import contextlib
import io
import os
import re
from typing import Any, Protocol

from mrcore.base.config import show_size
from mrcore.base.extras import install_advice
from mrcore.base.tuples import NamedTuple
from mrcore.errors import BadRecordError, BudgetError, InputError, MrcoreError, shown
from mrcore.formats.codecs.compressed import (
    AS_BYTES,
    HEAD_BYTES,
    READABLE,
    RECODED,
    UNICODE,
    kind_of,
    large_window,
    packing_of,
    unicode_of,
    window_of,
)
from mrcore.formats.discovery.content import TABLES, content_of, packing_of_rows
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs import streams
from mrcore.storage.inputs.mapped import GROWS, open_input, read_unchanged, sample, show_input, shown_name
from mrcore.storage.inputs.remote_files import expect_samples, reader_from

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.formats.discovery.inputs import Input
    from mrcore.storage.inputs.mapped import FileState

MEMORY = {
    "gzip": 1 << 20,
    "bzip2": 8 << 20,
    "xz": 72 << 20,
    "lzma": 72 << 20,
    "zstd": 16 << 20,
    "lz4": 9 << 20,
    "deflate": 1 << 20,
    "hadoop-lz4": 32 << 20,
    "hadoop-snappy": 96 << 20,
    "utf-16": 1 << 20,
    "utf-32": 1 << 20,
}
"""By format, the bytes of memory that its library takes for what common tools write with any of their levels."""

WINDOW_FREE = 128 << 20
"""Bytes of a window that is allowed where no plan has made room for it, as zstd's own tool does without an option."""

_ZSTD_WINDOW_MAX = 1 << 31  # of the library
_BESIDE_WINDOW = 8 << 20  # bytes of memory
_BGZF = rb"\x1f\x8b\x08\x04.{6}\x06\0BC\x02\0(..)"  # the header of a block, with the offset of its last byte
_BGZF_MAX = 1 << 16  # bytes of a block
_HELD_LINE_MAX = 64 << 20
_SMALL_FILE = 256 << 10  # most compressed bytes that are decompressed in one call
_FIRST_BYTES = 96 << 10  # of text asked for at first: libraries allocate that much, and a larger buffer is a mapping
_FRAMED = ("gzip", "zstd", "lz4", "bzip2", "xz", "lzma", "deflate")
_PIECE = 128 << 10  # compressed bytes read at a time
_CHECKS = {"gzip": "gzip -t", "bzip2": "bzip2 -t", "zstd": "zstd -t", "lz4": "lz4 -t", "xz": "xz -t", "lzma": "xz -t"}
CR_LINES = " with CR line ends"
"""Ends the encoding of CSV as Excel for Mac saves it."""
ERRORS = ":"
"""Stands between an encoding and a handler of errors other than ``strict``, as in ``utf-8:replace``."""
DOCUMENTS = "json"
"""In the place of an encoding: the text has arrays of JSON or objects over several lines, which become lines."""


_Errors = tuple[Any, ...]  # classes of errors; one library types its own as an object


class _OtherBytesError(Exception):
    """What follows a frame is no other one."""


class _NoEndBlockError(EOFError):
    """BGZF data lacks the empty block that marks its end (SAM/BAM Format Specification, section 4.1.2)."""


def memory_of(packing: str) -> int:
    """Returns the bytes of memory that it takes to read input of a packing; 0 if it is none."""
    window = large_window(packing)
    return window + _BESIDE_WINDOW if window else MEMORY.get(packing, 0)


def window_error(path: bytes, packing: str, remedy: str) -> BudgetError:
    """Returns the error for sound data whose window does not fit into the memory."""
    window = show_size(large_window(packing))
    return BudgetError(f"{kind_of(packing)} data with a window of {window}: {show_input(path)}: {remedy}")


class Reading(Protocol):
    """Reads bytes into a buffer, and returns how many; 0 at the end."""

    def __call__(self, view: memoryview, /) -> int: ...


class Planned(Protocol):
    """An input or a span of it; see :class:`mrcore.formats.discovery.inputs.Input`."""

    @property
    def path(self) -> bytes: ...
    @property
    def raw(self) -> bool: ...
    @property
    def state(self) -> FileState | None: ...
    @property
    def packing(self) -> str: ...
    @property
    def is_growing(self) -> bool: ...


class Decompressor:
    """Reads the text of one compressed file or stream, from its beginning to its end.

    Args:
        read: reads the compressed bytes.
        packing: see :mod:`mrcore.formats.codecs.compressed`.
        path: of the file, for errors.
        may_grow: somebody may still write. Then data that ends too early is no error, and reading goes on behind it.
        looks: the first bytes of the text decide whether it is recoded or refused. False in the middle of a file, and
            where the user states the encoding.

    Attributes:
        is_cut: whether the data that is there ends too early.

    Raises:
        InputError: a library for the format is missing.
    """

    def __init__(self, read: Reading, packing: str, path: bytes, *, may_grow: bool = False, looks: bool = True) -> None:
        self._kind = kind_of(packing)
        self._path = path
        self._may_grow = may_grow
        self.is_cut = False
        self._window = max(WINDOW_FREE, large_window(packing))
        self._source = _Source(read)
        self._text: Any
        self._errors: _Errors
        if packing in UNICODE:
            self._text = self._source
            self._errors = ()
        elif packing == "gzip" and not may_grow:
            self._text, self._errors = _open_gzip(self._source)
        elif packing.startswith("hadoop-"):
            from mrcore.formats.codecs.hadoop_blocks import HadoopBlocks

            self._text = HadoopBlocks(self._source.read, packing.partition("-")[2])
            self._errors = (ValueError, OSError)
        else:
            make, self._errors = _frame_of(self._kind, self._window)
            if self._kind == "zstd":
                self._text = _ZstdFrames(self._source, make)
            else:
                self._text = _Frames(self._source, make, b"\x1f\x8b" if packing == "gzip" else b"")
        self._head = b""  # first bytes of the text that were looked at and not yet read
        self._recoder: _Recoder | None = None
        self._looks = looks

    @property
    def packed_bytes(self) -> int:
        """How many compressed bytes have been read."""
        return self._source.total

    def readinto(self, view: memoryview) -> int:
        """Fills a part of the buffer; returns how many bytes, 0 at the end.

        Raises:
            InputError: the data is damaged, or ends too early.
            BudgetError: a frame has a larger window than the packing allows.
        """
        if self._looks:
            self._look()
        if self._recoder is None:
            return 0 if self._looks else self._read(view)
        count = self._recoder.readinto(view)
        self.is_cut |= not count and self._recoder.is_cut
        return count

    def _look(self) -> None:
        """Reads the first bytes of the text, and decides what they are as soon as that can be told."""
        view = memoryview(bytearray(HEAD_BYTES))
        while len(self._head) < HEAD_BYTES and (count := self._unpack(view[len(self._head) :])):
            self._head += view[len(self._head) : len(self._head) + count]
        if self._may_grow and len(self._head) < len(codecs.BOM_UTF32) and (self.is_cut or not self._head):
            self._looks = b"\n" not in self._head
            return
        self._looks = False
        if encoding := self._kind if self._kind in UNICODE else unicode_of(self._head):
            self._recoder = _Recoder(self._read, encoding, self._path, may_grow=self._may_grow, is_marked=True)
        elif (inner := content_of(b"", self._head)) in TABLES or self._head.startswith(b"\x1f\x8b\x08"):
            what = f"{inner or 'gzip'} data inside {self._kind} data"
            raise InputError(f"{what}: {show_input(self._path)}: decompress it first")

    def _read(self, view: memoryview) -> int:
        if not self._head:
            return self._unpack(view)
        count = min(len(view), len(self._head))
        view[:count] = self._head[:count]
        self._head = self._head[count:]
        return count

    def _unpack(self, view: memoryview) -> int:
        try:
            count: int = self._text.readinto(view)
            if not count and len(view) and self._source.lacks_end_block():
                raise _NoEndBlockError
            self.is_cut = False
            return count
        except (EOFError, _OtherBytesError, *self._errors) as error:
            if isinstance(error, MrcoreError) or (isinstance(error, OSError) and error.errno is not None):
                raise  # the file could not be read
            self.is_cut = isinstance(error, EOFError)
            if self.is_cut and self._may_grow:
                return 0
            self._check_window()
            raise self.damaged(error) from error

    def _check_window(self) -> None:
        """Raises the right error if the library has refused a sound frame for its window."""
        window = window_of(self._kind, self._text.head) if isinstance(self._text, _Frames) else 0
        if self._window < window <= _ZSTD_WINDOW_MAX:
            program = "zstd -dc --long=31" if self._kind == "zstd" else "xz -dc"
            remedy = f"memory was reserved for the window of the first frame: decompress it with {program}"
            raise window_error(self._path, f"{self._kind}:{-(-window >> 20)}", remedy)

    def damaged(self, error: Exception) -> InputError:
        """Returns what to say of an error of the library; an EOFError: the data ends too early."""
        place = f"{show_input(self._path)}, in the {self._source.total:,} bytes read so far"
        if isinstance(error, EOFError) and self._source.lacks_end_block():
            remedy = "copy the file again; if it is known to be complete, pipe it through zcat"
            return InputError(f"truncated BGZF data, without its end-of-file block: {place}: {remedy}")
        if isinstance(error, EOFError):
            remedy = "copy the file again, or remove any trailing bytes"  # one library does not tell which
            return InputError(f"truncated {self._kind} data: {place}: {remedy}")
        if isinstance(error, _OtherBytesError):
            return InputError(f"trailing bytes after {self._kind} data: {place}: remove them")
        if isinstance(self._text, _ZstdFrames) and self._text.lacks_dictionary:
            remedy = "decompress it with zstd -d -D DICTIONARY"
            return InputError(f"zstd data that needs a dictionary from another file: {place}: {remedy}")
        check = _CHECKS.get(self._kind, "hadoop fs -text")
        return InputError(f"damaged {self._kind} data: {place}: {error}: copy the file again; {check} checks it")


class _Recoder:
    """Reads text of another encoding as UTF-8.

    Args:
        may_grow: the end of the bytes may be inside a character.
        is_marked: a byte order mark has told the encoding, and not the user.
    """

    def __init__(
        self, read: Reading, encoding: str, path: bytes, *, may_grow: bool = False, is_marked: bool = False
    ) -> None:
        encoding, _, errors = encoding.partition(ERRORS)
        self._read = read
        self._encoding = encoding
        self._path = path
        self._may_grow = may_grow
        self._is_marked = is_marked
        self._decoder = codecs.getincrementaldecoder(encoding)(errors or "strict")
        self._buffer = bytearray(_PIECE)
        self._left = memoryview(b"")
        self._at = 0

    @property
    def is_cut(self) -> bool:
        """Whether the bytes that were read end inside a character."""
        return bool(self._decoder.getstate()[0])

    def readinto(self, view: memoryview) -> int:
        """Fills a part of the buffer; returns how many bytes, 0 at the end.

        Raises:
            BadRecordError: the text is not in the encoding.
        """
        while not self._left:
            count = self._read(memoryview(self._buffer))
            held = len(self._decoder.getstate()[0])  # bytes of a character that the end of the last piece cut
            try:
                text = self._decoder.decode(self._buffer[:count], final=not count and not self._may_grow)
                self._left = memoryview(text.encode())
            except UnicodeError as error:
                start = error.start if isinstance(error, UnicodeDecodeError) else 0  # else there is no mark
                raise self._error(self._at - held + start, has_mark=isinstance(error, UnicodeDecodeError)) from error
            self._at += count
            if not count:
                break
        count = min(len(view), len(self._left))
        view[:count] = self._left[:count]
        self._left = self._left[count:]
        return count

    def _error(self, at: int, *, has_mark: bool) -> BadRecordError:
        if self._is_marked:
            remedy = f"its byte order mark says so: copy the file again; or read its raw bytes: {AS_BYTES}"
        elif self._encoding in UNICODE and not (has_mark and at):
            remedy = f"use {self._encoding}-le"
        else:
            remedy = "give another encoding, or add --errors replace"
        return BadRecordError(f"not {self._encoding}: {shown(shown_name(self._path))}, byte {at}: {remedy}")


def text_reader(read: Reading, packing: str, path: bytes, encoding: str = "", *, is_growing: bool = False) -> Reading:
    """Returns what reads the text of bytes that may be compressed, and in another encoding than UTF-8.

    Args:
        packing: see :mod:`mrcore.formats.codecs.compressed`; other strings mean that the bytes are plain.
        encoding: what the user states, which wins over a byte order mark; or :data:`DOCUMENTS`. With
            :data:`CR_LINES` behind it, lines may end in CR alone.
        is_growing: the bytes may end anywhere, and the text ends with its last complete line.
    """
    text = _text_reader(read, packing, path, encoding.removesuffix(CR_LINES), may_grow=is_growing)
    text = _with_line_feeds(text) if encoding.endswith(CR_LINES) else text
    return _complete_lines(text) if is_growing else text


def _text_reader(read: Reading, packing: str, path: bytes, encoding: str, *, may_grow: bool) -> Reading:
    is_stated = encoding.partition(ERRORS)[0] not in ("", "utf-8", DOCUMENTS)
    if kind_of(packing) in READABLE or (packing in UNICODE and not is_stated):
        read = Decompressor(read, packing, path, may_grow=may_grow, looks=not is_stated).readinto
    if encoding == DOCUMENTS:
        from mrcore.formats.json.json_documents import LinesOfDocuments

        return LinesOfDocuments(read, path).readinto
    return _Recoder(read, encoding, path, may_grow=may_grow).readinto if encoding else read


def planned_text(fd: int, file: Planned, encoding: str = "") -> Reading:
    """Returns what reads the text of an open input as :func:`text_reader` does, up to the size that was planned.

    Before the cut of a stream, NUL bytes at the beginning are no text, as they are none for the stream.
    """
    is_cut = is_followed_log(file)
    if is_cut and not memory_of(file.packing):
        with contextlib.suppress(OSError):  # then the hole is read
            os.lseek(fd, 0, os.SEEK_DATA)
    if file.raw and not encoding and kind_of(file.packing) in READABLE:
        return Decompressor(reader_of(fd, file.state), file.packing, file.path, looks=False).readinto
    text = text_reader(reader_of(fd, file.state), file.packing, file.path, encoding, is_growing=file.is_growing)
    return _without_padding(text) if is_cut else text


def planned_decompressor(
    fd: int, file: Planned, encoding: str, *, may_be_cut: bool, is_start: bool = True
) -> tuple[Reading, Decompressor | None]:
    """Returns what :func:`planned_text` does, and the decompressor if that alone makes the text."""
    if encoding or file.is_growing or is_followed_log(file) or not memory_of(file.packing):
        return planned_text(fd, file, encoding), None
    read = reader_of(fd, file.state)
    decompressor = Decompressor(read, file.packing, file.path, may_grow=may_be_cut, looks=is_start and not file.raw)
    return decompressor.readinto, decompressor


def small_text(file: Planned, path: bytes, limit: int) -> bytes | None:
    """Returns the text of a small compressed file, at a fraction of the fixed cost of a :class:`Decompressor`.

    Returns None unless the file is sound and its text is ordinary and shorter than ``limit``. The caller then reads it
    with :func:`planned_text`, which handles every other case and reports every error.

    Args:
        path: of the file, or of a copy.
    """
    if file.packing not in _FRAMED or file.is_growing or file.state is None or file.state.size > _SMALL_FILE:
        return None
    data = read_unchanged(path, file.state.size, file.state)
    if not data or (data.startswith(b"\x1f\x8b\x08\x04") and not data.endswith(bytes(4))):  # perhaps truncated BGZF
        return None
    make, errors = _frame_of(file.packing, WINDOW_FREE)
    text = b""
    while data:
        frame = make()
        try:
            text += frame.decompress(data, min(_FIRST_BYTES, limit - len(text)))
            if not frame.eof and len(text) < limit:
                text += frame.decompress(b"", limit - len(text))
        except errors:
            return None
        if not frame.eof or len(text) >= limit:
            return None
        data = frame.unused_data
    head = text[:HEAD_BYTES]
    return None if unicode_of(head) or head.startswith(b"\x1f\x8b") or content_of(b"", head) in TABLES else text


def is_followed_log(file: Planned) -> bool:
    """Whether an input is a followed file, whose text is taken as a stream takes it."""
    is_followed = file.is_growing if file.state is None else file.state.mtime_ns == GROWS  # inference drops the state
    return is_followed and not file.raw


def _without_padding(read: Reading) -> Reading:
    has_begun = False

    def read_text(view: memoryview) -> int:
        nonlocal has_begun
        while (count := read(view)) and not has_begun:
            if (piece := bytes(view[:count])) != bytes(count):
                text = piece.lstrip(b"\0")
                has_begun = True
                view[: len(text)] = text
                return len(text)
        return count

    return read_text


def _complete_lines(read: Reading) -> Reading:
    """Returns what reads a text up to its last newline. It holds one line in memory."""
    # `ready`: how many of these bytes are in complete lines
    held = bytearray()
    ready = 0

    def read_lines(view: memoryview) -> int:
        nonlocal ready
        while not ready:
            if not (count := read(view)):
                return 0
            held.extend(view[:count])
            ready = held.rfind(b"\n", len(held) - count) + 1
            if len(held) > _HELD_LINE_MAX:
                raise BudgetError("a line of more than 64 MiB in a growing compressed file: decompress the file first")
        count = min(ready, len(view))
        view[:count] = held[:count]
        del held[:count]
        ready -= count
        return count

    return read_lines


def _with_line_feeds(read: Reading) -> Reading:
    """Returns what reads a text with LF in place of CR and of CR LF."""
    is_behind_cr = False

    def read_lines(view: memoryview) -> int:
        nonlocal is_behind_cr
        while count := read(view):
            text = bytes(view[is_behind_cr and view[0] == ord("\n") : count])
            is_behind_cr = text.endswith(b"\r")
            if text := text.replace(b"\r\n", b"\n").replace(b"\r", b"\n"):
                view[: len(text)] = text
                return len(text)
        return 0

    return read_lines


class _Source:
    """The compressed bytes, as the libraries want to read them."""

    def __init__(self, read: Reading) -> None:
        self._read = read
        self.total = 0
        self._tail: bytes | None = b""  # the last bytes, as long as the data may be BGZF

    def readinto(self, view: memoryview) -> int:
        count = self._read(view)
        if self._tail is not None:
            self._tail = self._tail[-_BGZF_MAX:] + view[max(0, count - _BGZF_MAX) : count]
            if self.total < 4 and not b"\x1f\x8b\x08\x04".startswith((self._tail[: self.total] + view[:count])[:4]):
                self._tail = None
        self.total += count
        return count

    def lacks_end_block(self) -> bool:
        """Whether the bytes so far end with a block of BGZF that has text."""
        if not self._tail or self._tail.endswith(bytes(4)):
            return False
        ends = [at.start() + int.from_bytes(at[1], "little") + 1 for at in re.finditer(_BGZF, self._tail, re.DOTALL)]
        return len(self._tail) in ends

    def read(self, size: int = -1) -> bytes:
        data = bytearray(size if 0 < size < _PIECE else _PIECE)
        with memoryview(data) as view:
            return bytes(view[: self.readinto(view)])

    def seekable(self) -> bool:
        return False

    def readable(self) -> bool:
        return True


class _Frames:
    """Reads members or frames, one after the other, by the interface that the standard library has for each.

    Each begins with ``mark``. A library may wait for a whole head, and so take a few other bytes for half a frame.
    """

    def __init__(self, source: _Source, make: Callable[[], Any], mark: bytes) -> None:
        self._source = source
        self._make = make
        self._mark = mark
        self._frame: Any = None
        # the latter: the first bytes of the present frame
        self._data = b""
        self.head = b""

    def readinto(self, view: memoryview) -> int:
        while True:
            is_spent = False
            if self._frame is None or self._frame.eof:
                self._data = self._next_frame(b"" if self._frame is None else self._frame.unused_data or b"")
                if not self._data:
                    return 0
                if not self._mark.startswith(self._data[: len(self._mark)]):
                    raise _OtherBytesError
                self.head = self._data[:HEAD_BYTES]
                self._frame = self._new_frame()
            elif self._frame.needs_input:
                self._data = self._source.read()
                is_spent = not self._data  # a library may ask for input and still hold output, so it is asked once more
            made = self._frame.decompress(self._data, len(view))
            self._data = b""
            if made:
                view[: len(made)] = made
                return len(made)
            if is_spent and not self._frame.eof:
                raise EOFError

    def _new_frame(self) -> Any:
        return self._make()

    def _next_frame(self, data: bytes) -> bytes:
        """Returns data that begins with a frame. Zeros between frames are padding, as of xz files and of tapes."""
        while not (data := data.lstrip(b"\0")):
            data = self._source.read()
            if not data:
                return b""
        return data


class _ZstdFrames(_Frames):
    """Decompresses each frame with the last dictionary that the data has brought, as ``.warc.zst`` files do."""

    def __init__(self, source: _Source, make: Callable[..., Any]) -> None:
        super().__init__(source, make, b"")
        self._make_with = make
        self._dictionary: Any = None

    @property
    def lacks_dictionary(self) -> bool:
        """Whether the header of the present frame names a dictionary, and the data has brought none."""
        from mrcore.formats.codecs.zstd_dictionary import names_dictionary

        return self._dictionary is None and names_dictionary(self.head)

    def _new_frame(self) -> Any:
        if self.head.startswith(b"\x5d"):  # only the first byte of the magic number is sure to have been read
            from mrcore.formats.codecs.zstd_dictionary import DictionaryFrame

            return DictionaryFrame(_zstd_library(), self._use_dictionary)
        return self._make_with(self._dictionary)

    def _use_dictionary(self, dictionary: Any) -> None:
        self._dictionary = dictionary


def _open_gzip(source: _Source) -> tuple[Any, _Errors]:
    made: Any
    file: Any = source
    try:
        from isal import igzip, isal_zlib

        made = igzip.IGzipFile(fileobj=file, mode="rb")  # type: ignore[no-untyped-call]
        return made, (OSError, isal_zlib.error)
    except ImportError:
        import gzip
        import zlib

        made = gzip.GzipFile(fileobj=file, mode="rb")
        return made, (OSError, zlib.error)


def _frame_of(kind: str, window: int) -> tuple[Callable[[], Any], _Errors]:
    """Returns what makes an object that decompresses one frame, and the errors that this object has."""
    match kind:
        case "gzip":
            return _gzip_member()
        case "deflate":
            import zlib

            return lambda: _GzipMember(zlib.MAX_WBITS), (zlib.error,)
        case "bzip2":
            from bz2 import BZ2Decompressor

            return BZ2Decompressor, (OSError,)
        case "xz" | "lzma":
            from lzma import LZMADecompressor, LZMAError

            return lambda: LZMADecompressor(memlimit=window + _BESIDE_WINDOW), (LZMAError,)
        case "lz4":
            from lz4.frame import LZ4FrameDecompressor

            return LZ4FrameDecompressor, (RuntimeError,)
    return _zstd_frame(window)


def _gzip_member() -> tuple[Callable[[], Any], _Errors]:
    try:
        from isal import igzip_lib

        return lambda: igzip_lib.IgzipDecompressor(flag=igzip_lib.DECOMP_GZIP), (igzip_lib.error,)
    except ImportError:
        import zlib

        return _GzipMember, (zlib.error,)


class _GzipMember:
    """Decompresses a member of gzip data by the interface that the standard library has for all other formats.

    Args:
        bits: as zlib takes them: by default 15 bits of window, and the header of gzip.
    """

    def __init__(self, bits: int = 31) -> None:
        import zlib

        self._reader = zlib.decompressobj(bits)
        self._left = b""
        self.needs_input = True

    @property
    def eof(self) -> bool:
        return self._reader.eof

    @property
    def unused_data(self) -> bytes:
        return self._reader.unused_data

    def decompress(self, data: bytes, max_length: int) -> bytes:
        text = self._reader.decompress(self._left + data, max_length)
        self._left = self._reader.unconsumed_tail
        self.needs_input = not self._left and len(text) < max_length
        return text


def _zstd_frame(window: int) -> tuple[Callable[..., Any], _Errors]:
    zstd = _zstd_library()
    options = {int(zstd.DecompressionParameter.window_log_max): (min(window, _ZSTD_WINDOW_MAX) - 1).bit_length()}
    return lambda dictionary=None: zstd.ZstdDecompressor(dictionary, options), (zstd.ZstdError,)


def _zstd_library() -> Any:
    import sys

    try:
        if sys.version_info >= (3, 14):
            from compression import zstd
        else:
            from backports import zstd
    except ImportError:
        raise InputError(f"zstd data needs a library: {install_advice('fast')}") from None
    return zstd


class Head(NamedTuple):
    """A descriptor from which the first bytes of a text can be read, how many there are, and whether that is all.

    ``cut`` is the error of compressed data that ends too early. Then the complete lines are all that a job can read.
    """

    fd: int
    size: int
    is_whole: bool
    cut: str = ""


def expect_heads(inputs: Iterable[Input], size: int) -> contextlib.AbstractContextManager[None]:
    """Fetches in parallel about so many first bytes of the text of objects, for a body that reads them in order."""
    return expect_samples((one.path, 0, max(_PIECE, size // 2) if one.packing else size + _PIECE) for one in inputs)


def without_guess(source: Input) -> Input:
    """Returns an input with the packing that its first bytes show. It keeps a packing if its name gave it one."""
    if not source.is_guess:
        return source
    packing = packing_of(source.path, sample(source.copy, 0, HEAD_BYTES))
    return source._replace(packing=packing or (RECODED if source.packing else ""), is_guess=False)


@contextlib.contextmanager
def open_packed(source: Input) -> Iterator[int]:
    """Yields a descriptor for the bytes of a file as they are."""
    with open_input(source.path, source.state) as fd, reading(source.path):
        yield fd


@contextlib.contextmanager
def open_text(source: Input, encoding: str = "") -> Iterator[Reading]:
    """Yields what reads the text of a file as :func:`text_reader` does, from its beginning."""
    with open_packed(source) as fd:
        yield planned_text(fd, without_guess(source), encoding)


@contextlib.contextmanager
def open_head(source: Input, least: int, encoding: str = "") -> Iterator[Head]:
    """Opens the first bytes of a file's text, for a look at them; if it is not compressed, that is the whole file.

    Args:
        least: how many bytes of a stream or of compressed text to read, and then up to the end of a line.
    """
    source = without_guess(source)
    if source.size is not None and not source.packing and not encoding:
        with open_input(source.path, source.state) as fd:
            yield Head(fd, source.size, True)
        return
    if not encoding and (small := small_text(source, source.path, min(least, _SMALL_FILE))) is not None:
        with streams.memory_file() as text:
            text.write(small)
            yield Head(text.fileno(), len(small), True)
        return
    # `lines`: bytes up to the last end of a line
    buffer = bytearray(_PIECE)
    size = 0
    lines = 0
    is_stream = source.is_stream
    unpacker = None
    with contextlib.ExitStack() as opened:
        if memory_of(source.packing) and not (is_stream or encoding or is_followed_log(source)):  # it may be cut
            fd = opened.enter_context(open_packed(source))
            unpacker = Decompressor(reader_of(fd), source.packing, source.path, may_grow=True)
            read: Reading = unpacker.readinto
        else:
            made = _open_stream_head(source, least, encoding) if is_stream else open_text(source, encoding)
            read = opened.enter_context(made)
        text = opened.enter_context(streams.memory_file())
        while count := read(memoryview(buffer)):
            lines = size + found if (found := buffer.rfind(b"\n", 0, count) + 1) else lines
            text.write(memoryview(buffer)[:count])
            size += count
            if size >= least and lines:
                break
        cut = str(unpacker.damaged(EOFError())) if unpacker is not None and unpacker.is_cut else ""
        is_whole = not count and not (is_stream and not streams.look(source.path, 0).is_whole)
        if cut or not is_whole:
            size = text.truncate(lines)
        yield Head(text.fileno(), size, is_whole, cut)


@contextlib.contextmanager
def _open_stream_head(source: Input, least: int, encoding: str, *, line: bool = True) -> Iterator[Reading]:
    """Yields what reads the text of a stream as far as its first bytes go, which stay there for the job."""
    stream = streams.look(source.path, max(least, HEAD_BYTES), line=line)
    read = io.BytesIO(stream.head).readinto
    packing = "" if source.raw else packing_of_rows(source.path, stream.head[:HEAD_BYTES])
    if not packing and not encoding:
        yield read
        return
    text = text_reader(read, packing, source.path, encoding)

    def read_some(view: memoryview) -> int:
        try:
            return text(view)
        except InputError:
            if stream.is_whole:
                raise
            return 0  # the rest is still in the stream

    yield read_some


@contextlib.contextmanager
def open_start(source: Input, most: int) -> Iterator[Reading]:
    """Yields what reads the text from its beginning, and just ends where compressed data ends too early.

    Args:
        most: about how many bytes of a stream are read and kept for the job, whether a line ends there or not.
    """
    source = without_guess(source)
    if source.is_stream:
        with _open_stream_head(source, most, "", line=False) as read:
            yield read
        return
    if is_followed_log(source):
        with open_text(source) as read:
            yield read
        return
    if (small := small_text(source, source.path, min(most, _SMALL_FILE))) is not None:
        yield io.BytesIO(small).readinto
        return
    with open_packed(source) as fd:
        read = reader_of(fd)
        is_packed = memory_of(source.packing) > 0
        yield Decompressor(read, source.packing, source.path, may_grow=True).readinto if is_packed else read


def reader_of(fd: int, state: FileState | None = None) -> Reading:
    """Returns what reads a file from where its descriptor stands: to its end, or to the size that it has in a state."""
    if state is None:
        return reader_from(fd) or (lambda view: os.readv(fd, [view]))
    return reader_from(fd) or (lambda view: os.readv(fd, [view[: max(0, state.size - os.lseek(fd, 0, os.SEEK_CUR))]]))
