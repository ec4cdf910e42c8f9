"""Escapes control codes in terminal output, so that data cannot retitle the window, clear it or hide text.

C0 codes except TAB and LF, DEL, the C1 codes, and invalid UTF-8 are written in the form ``\\x1b``. Unicode's
bidirectional embeddings, overrides and isolates, which reverse the text after them, are written in the form
``\\u202e``. The directional marks and the joiners stay, because ordinary Arabic, Hebrew and Persian text needs them.

Pipes and files get the bytes unchanged, and so does a terminal if ``MRCORE_RAW_CONTROL_CHARS`` is set to anything but
``0``.
"""

from __future__ import annotations

import codecs
import os

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

_ESCAPES = {code: f"\\x{code:02x}" for code in (*range(0x20), *range(0x7F, 0xA0)) if chr(code) not in "\t\n"}
_ESCAPES |= {code: f"\\u{code:04x}" for code in (*range(0x202A, 0x202F), *range(0x2066, 0x206A))}


def needs_escapes(fd: int) -> bool:
    """Whether ``fd`` is a terminal, and the user has not disabled the escaping of control codes."""
    return os.isatty(fd) and os.environ.get("MRCORE_RAW_CONTROL_CHARS", "") in ("", "0")


def discard_output(fd: int) -> None:
    """Redirects ``fd`` to /dev/null, so that Python does not report an error when it flushes its buffer at exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), fd)


def escape_controls(text: str) -> str:
    """Returns a text with its control codes escaped."""
    return text.translate(_ESCAPES)


def escape_pieces(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Yields the blocks of a UTF-8 byte stream with their control codes escaped."""
    escaper = ControlEscaper()
    yield from map(escaper.feed, pieces)
    yield escaper.feed(b"", final=True)


class ControlEscaper:
    """Escapes bytes that arrive in pieces, which may end inside a character."""

    def __init__(self) -> None:
        self._decoder = codecs.getincrementaldecoder("utf-8")("backslashreplace")

    def feed(self, piece: bytes, *, final: bool = False) -> bytes:
        """Returns the escaped bytes, holding back an incomplete last character unless ``final``."""
        return escape_controls(self._decoder.decode(piece, final)).encode()
