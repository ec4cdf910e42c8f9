"""Escapes control codes in data that goes to a terminal, which would obey them: retitle, clear, or hide text.

C0 codes but TAB and LF, DEL, the C1 codes, and bytes that are not UTF-8 are written as ``\\x1b``. Pipes and files get
the bytes as they are, and so does a terminal if ``MRCORE_RAW_CONTROL_CHARS`` is set to anything but ``0``.
"""

from __future__ import annotations

import codecs
import os

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

_ESCAPES = {code: f"\\x{code:02x}" for code in (*range(0x20), *range(0x7F, 0xA0)) if chr(code) not in "\t\n"}


def needs_escapes(fd: int) -> bool:
    """Whether data for this descriptor is to be escaped."""
    return os.isatty(fd) and os.environ.get("MRCORE_RAW_CONTROL_CHARS", "") in ("", "0")


def discard_output(fd: int) -> None:
    """Discards what Python still buffers for ``fd``, because Python would try to write it at exit and complain."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), fd)


def escape_controls(text: str) -> str:
    """Returns a text with its control codes escaped."""
    return text.translate(_ESCAPES)


def escape_pieces(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Yields a whole text with its control codes escaped."""
    escaper = ControlEscaper()
    yield from map(escaper.feed, pieces)
    yield escaper.feed(b"", final=True)


class ControlEscaper:
    """Escapes bytes that arrive in pieces, which may end inside a character."""

    def __init__(self) -> None:
        self._decoder = codecs.getincrementaldecoder("utf-8")("backslashreplace")

    def feed(self, piece: bytes, *, final: bool = False) -> bytes:
        """Returns the complete characters so far; with ``final``, all that is left."""
        return escape_controls(self._decoder.decode(piece, final)).encode()
