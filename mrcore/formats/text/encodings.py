"""Finds out which encodings can be read line by line: lines must end in the byte 0A, and nothing else may have it.

mrcore cuts lines before it decodes them, and a split begins anywhere in a file. So it refuses an encoding that writes a
line end in another way (UTF-16, EBCDIC), has the byte 0A inside characters, escapes line ends (UTF-7, unicode_escape),
or remembers something from line to line (ISO-2022, HZ). It tests what an encoding does, and has no list of encodings,
so that the answer is also right for codecs that a program registers.
"""

from __future__ import annotations

import codecs
import functools

from mrcore.errors import UsageError
from mrcore.formats.codecs.decompression import ERRORS, open_text
from mrcore.storage.filesystem.files import reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.formats.discovery.inputs import Input

BOM = "\ufeff"
_READ_BYTES = 1 << 20
_PLAIN = ("utf-8", "ascii", "iso8859-1", "cp1252")  # these need no trial
_LETTERS = ((), (10,), (10, 98), (65, 10), (0xA1, 10, 98))  # the bytes that follow each byte in a trial
_TRIALS = (  # escapes and states of some encodings, around a line end
    rb"\n", rb"\x0a", rb"\u000a", rb"\012", b"+AAo-", b"~\n~{", b"~{<:\n<:~}", b"\x1b$B$\"\n$\"\x1b(B", b"=0A",
    b"&#10;", b"\x1b$)C\n\x0e\x30\x21\x0f", b"\x1b(J\\\n\\", b"xn--bcher-kva\nxn--bcher-kva",
)  # fmt: skip


def check_encoding(name: object) -> None:
    """Refuses a value that names no encoding of text, or an encoding that cannot be read line by line.

    Raises:
        UsageError: the value is refused. The error names it.
    """
    if name is None:
        return
    codec = codec_name(name)
    if codec not in _PLAIN and not is_signed(codec) and not _ends_lines_in_0a(codec):
        raise UsageError(
            f"an encoding whose lines do not all end in the byte 0A: {name!r}: lines are split there before they are "
            "decoded: convert the text to UTF-8 first, as iconv does; UTF-16 and UTF-32 with a byte order mark are "
            "converted as they are read, so write encoding='utf-8' for these"
        )


def codec_name(name: object) -> str:
    """Returns Python's own name of an encoding of text, or raises UsageError."""
    try:
        b"\n".decode(name, "ignore")  # type: ignore[arg-type]  # this call is the test of the type
        return codecs.lookup(str(name)).name
    except (LookupError, TypeError, ValueError) as error:
        raise UsageError(f"not a text encoding: {name!r}: {error}: use one such as 'utf-8'") from error


def is_read_by_lines(decoding: str) -> bool:
    """Whether each line can be decoded by itself with ``ENCODING:ERRORS``."""
    encoding = decoding.partition(ERRORS)[0]
    return encoding in _PLAIN or _ends_lines_in_0a(encoding)


def decoding_of(encoding: str, errors: object) -> str:
    """Returns ``ENCODING:ERRORS``, which says how to read bytes that are no text; empty if they are an error.

    Raises:
        UsageError: ``errors`` is invalid.
    """
    if errors not in ("strict", "replace", "ignore"):
        raise UsageError(f"errors must be 'strict', 'replace' or 'ignore', got {errors!r}")
    return "" if errors == "strict" else f"{codecs.lookup(encoding).name.removesuffix('-sig')}{ERRORS}{errors}"


def decoded_lines(data: bytes, decoding: str) -> bytes:
    """Returns lines, or a part of one that white space follows, as UTF-8."""
    encoding, _, errors = decoding.rpartition(ERRORS)
    if encoding in _PLAIN:
        return data if data.isascii() else data.decode(encoding, errors).encode()
    # At the end of the bytes, a codec takes all that may be the start of a character for one error, even a line end.
    return (data + b"\n" * 8).decode(encoding, errors)[:-8].encode()


def is_signed(name: str) -> bool:
    """Whether the encoding is UTF-8 with a byte order mark at the beginning of a file, and only there."""
    return codecs.lookup(name).name == "utf-8-sig"


def find_undecodable(inputs: Iterable[Input], encoding: str) -> tuple[bytes, int] | None:
    """Returns the file and the offset of the first byte that the encoding cannot decode; None if there is none.

    It reads the files up to that byte.
    """
    buffer = bytearray(_READ_BYTES)
    for source in inputs:
        decoder = codecs.getincrementaldecoder(encoding)()
        at = 0
        with reading(source.path), open_text(source) as read:
            while True:
                data = bytes(buffer[: read(memoryview(buffer))])
                held = len(decoder.getstate()[0])  # bytes of a character that the end of the last piece cut
                try:
                    decoder.decode(data, final=not data)
                except UnicodeDecodeError as error:
                    return source.path, at - held + error.start
                at += len(data)
                if not data:
                    break
    return None


@functools.cache
def _ends_lines_in_0a(name: str) -> bool:
    try:
        if "\n".encode(name) != b"\n" or b"\n".decode(name) != "\n":
            return False
    except UnicodeError:
        return False
    return all(_decode(data, name) == _decode_lines(data, name) for data in _trials())


def _trials() -> Iterator[bytes]:
    for behind in _LETTERS:
        yield from (bytes((first, *behind)) for first in range(256))
    yield from _TRIALS


def _decode(data: bytes, name: str) -> list[str] | None:
    try:
        return data.decode(name).split("\n")
    except UnicodeError:
        return None


def _decode_lines(data: bytes, name: str) -> list[str] | None:
    try:
        return [line.decode(name) for line in data.split(b"\n")]
    except UnicodeError:
        return None
