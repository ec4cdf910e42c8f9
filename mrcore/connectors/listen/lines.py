"""Cuts what comes over a connection into whole lines, and leaves out those that would harm others."""

from __future__ import annotations

import re

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator


class Lines:
    """The lines of one connection.

    Args:
        line_bytes: a longer line is left out. No call of :meth:`take` may get more bytes than that.
        quoting: delimiter and quote of CSV. There, a quote that nobody closes would swallow the lines of others, so a
            line with misplaced quotes is left out. None: quotes have no meaning.
    """

    def __init__(self, line_bytes: int, quoting: tuple[bytes, bytes] | None = None) -> None:
        self._line_bytes = line_bytes
        self._rest = bytearray()
        self._is_too_long = False
        self._quote = quoting[1] if quoting else b""
        if quoting:
            between, quote = map(re.escape, quoting)
            field = b"(?:%b(?>[^%b]++|%b%b)*+%b|[^%b%b]*+)" % (quote, quote, quote, quote, quote, quote, between)
            self._row = re.compile(b"%b(?>%b%b)*+" % (field, between, field))

    @property
    def has_part(self) -> bool:
        """Whether the last line has not ended."""
        return self._is_too_long or bool(self._rest)

    def take(self, data: bytes) -> list[bytes | None]:
        """Returns the lines that have ended, several in one piece, in their order; None: a line that was left out."""
        end = data.rfind(b"\n") + 1
        if not end:
            self._hold(data)
            return []
        found: list[bytes | None] = []
        first = data.find(b"\n") + 1
        if self._is_too_long or len(self._rest) + first > self._line_bytes:
            found.append(None)
            whole = data[first:end]
        else:
            whole = bytes(self._rest) + data[:end]
        self._rest = bytearray()
        self._is_too_long = False
        self._hold(data[end:])
        if self._quote and self._quote in whole:
            found += self._rows(whole)
        elif whole:
            found.append(whole)
        return found

    def _hold(self, part: bytes) -> None:
        if self._is_too_long or len(self._rest) + len(part) > self._line_bytes:
            self._rest = bytearray()
            self._is_too_long = True
        else:
            self._rest += part

    def _rows(self, whole: bytes) -> Iterator[bytes | None]:
        good: list[bytes] = []
        for line in whole.split(b"\n")[:-1]:
            if self._quote not in line or self._row.fullmatch(line.removesuffix(b"\r")):
                good.append(line + b"\n")
                continue
            if good:
                yield b"".join(good)
            yield None
            good = []
        if good:
            yield b"".join(good)
