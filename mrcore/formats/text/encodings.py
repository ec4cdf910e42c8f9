"""Determines which encodings can be read line by line: the byte 0A must end every line and occur nowhere else.

mrcore splits lines before it decodes them, and a split can begin anywhere in a file. So it rejects an encoding that
writes a newline differently (UTF-16, EBCDIC), uses the byte 0A inside characters, escapes newlines (UTF-7,
unicode_escape), or carries state from line to line (ISO-2022, HZ). It tests the codec's behaviour instead of keeping a
list, so the answer is also right for codecs that a program registers.
"""

from __future__ import annotations

import codecs
import functools

from mrcore.errors import UsageError
from mrcore.formats.codecs.decompression import ERROR_HANDLER_SEPARATOR, open_text
from mrcore.storage.filesystem.files import reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.formats.discovery.inputs import Input

BOM = "\ufeff"
ERROR_HANDLERS = ("strict", "replace", "ignore")
_READ_BYTES = 1 << 20
_PLAIN = ("utf-8", "ascii", "iso8859-1", "cp1252")  # known to be safe without testing
_TRIAL_SUFFIXES = ((), (10,), (10, 98), (65, 10), (0xA1, 10, 98))  # appended to each of the 256 bytes as test input
_TRIALS = (  # escapes and shift states of various encodings, around a newline
    rb"\n", rb"\x0a", rb"\u000a", rb"\012", b"+AAo-", b"~\n~{", b"~{<:\n<:~}", b"\x1b$B$\"\n$\"\x1b(B", b"=0A",
    b"&#10;", b"\x1b$)C\n\x0e\x30\x21\x0f", b"\x1b(J\\\n\\", b"xn--bcher-kva\nxn--bcher-kva",
)  # fmt: skip


def check_encoding(name: object) -> None:
    """Checks that ``name`` is None, or a text encoding that can be read line by line.

    Raises:
        UsageError: it is neither. The message includes the value.
    """
    if name is None:
        return
    codec = codec_name(name)
    if codec not in _PLAIN and not is_utf8_sig(codec) and not _ends_lines_in_0a(codec):
        raise UsageError(
            f"cannot use an encoding whose lines do not all end in the byte 0A: {name!r}: mrcore splits lines at "
            "that byte before decoding them. Convert the text to UTF-8 first, for example with iconv. UTF-16 and "
            "UTF-32 files with a byte order mark are converted automatically, so write encoding='utf-8' for those "
            "files"
        )


def codec_name(name: object) -> str:
    """Returns Python's canonical name for a text encoding, or raises UsageError."""
    try:
        b"\n".decode(name, "ignore")  # type: ignore[arg-type]  # this call is the test of the type
        return codecs.lookup(str(name)).name
    except (LookupError, TypeError, ValueError) as error:
        raise UsageError(f"not a text encoding: {name!r}: {error}: use one such as 'utf-8'") from error


def is_read_by_lines(decoding: str) -> bool:
    """Whether each line can be decoded by itself. ``decoding`` is a string such as ``utf-8:replace``."""
    encoding = decoding.partition(ERROR_HANDLER_SEPARATOR)[0]
    return encoding in _PLAIN or _ends_lines_in_0a(encoding)


def decoding_of(encoding: str, errors: object) -> str:
    """Joins an encoding and an error handler, as in ``utf-8:replace``. Returns an empty string for ``strict``.

    Raises:
        UsageError: ``errors`` is invalid.
    """
    if errors not in ERROR_HANDLERS:
        raise UsageError(f"errors must be 'strict', 'replace' or 'ignore', got {errors!r}")
    return (
        ""
        if errors == "strict"
        else f"{codecs.lookup(encoding).name.removesuffix('-sig')}{ERROR_HANDLER_SEPARATOR}{errors}"
    )


def scan_decoding(encoding: str, errors: object) -> tuple[str, str]:
    """Returns the ``encoding`` of a scan of lines, and the ``decoding`` of its paths.

    Raises:
        UsageError: the encoding cannot be read line by line, or ``errors`` is invalid.
    """
    check_encoding(encoding)
    decoding = decoding_of(encoding, errors)
    is_transcoded = bool(decoding) and not is_utf8_sig(encoding)  # to UTF-8, before tasks extract the text's keys
    return "utf-8" if is_transcoded else encoding, decoding


def decoded_lines(data: bytes, decoding: str) -> bytes:
    """Transcodes to UTF-8 with the encoding and error handler in ``decoding``, such as ``cp1252:replace``.

    ``data`` must end at a line boundary or before whitespace.
    """
    encoding, _, errors = decoding.rpartition(ERROR_HANDLER_SEPARATOR)
    if encoding in _PLAIN:
        return data if data.isascii() else data.decode(encoding, errors).encode()
    # Pad the input: at its end, a codec treats any possibly incomplete character as one error, even a newline in it.
    return (data + b"\n" * 8).decode(encoding, errors)[:-8].encode()


def is_utf8_sig(name: str) -> bool:
    """Whether the encoding is UTF-8 with a byte order mark at the beginning of a file, and only there."""
    return codecs.lookup(name).name == "utf-8-sig"


def find_undecodable(inputs: Iterable[Input], encoding: str) -> tuple[bytes, int] | None:
    """Returns the file and the offset of the first byte that the encoding cannot decode; None if there is none.

    It reads the files up to that byte.
    """
    buffer = bytearray(_READ_BYTES)
    for source in inputs:
        decoder = codecs.getincrementaldecoder(encoding)()
        offset = 0
        with reading(source.path), open_text(source) as read:
            while True:
                data = bytes(buffer[: read(memoryview(buffer))])
                partial_bytes = len(decoder.getstate()[0])  # an incomplete character from the previous read
                try:
                    decoder.decode(data, final=not data)
                except UnicodeDecodeError as error:
                    return source.path, offset - partial_bytes + error.start
                offset += len(data)
                if not data:
                    break
    return None


@functools.cache
def _ends_lines_in_0a(name: str) -> bool:
    """Whether splitting at the byte 0A before decoding gives the same lines as splitting after, on test inputs."""
    try:
        if "\n".encode(name) != b"\n" or b"\n".decode(name) != "\n":
            return False
    except UnicodeError:
        return False
    return all(_decode(data, name) == _decode_lines(data, name) for data in _trials())


def _trials() -> Iterator[bytes]:
    """Yields byte strings that expose encodings in which lines cannot be decoded independently."""
    for suffix in _TRIAL_SUFFIXES:
        yield from (bytes((first, *suffix)) for first in range(256))
    yield from _TRIALS


def _decode(data: bytes, name: str) -> list[str] | None:
    """Decodes the bytes and then splits them into lines. Returns None if decoding fails."""
    try:
        return data.decode(name).split("\n")
    except UnicodeError:
        return None


def _decode_lines(data: bytes, name: str) -> list[str] | None:
    """Splits the bytes into lines and then decodes each. Returns None if decoding fails."""
    try:
        return [line.decode(name) for line in data.split(b"\n")]
    except UnicodeError:
        return None
