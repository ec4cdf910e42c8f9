"""Splits the bytes of a connection into whole lines, and drops lines that would harm other senders' data."""

from __future__ import annotations

import re

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator


class ConnectionLineSplitter:
    """Splits the bytes of one connection into lines.

    Args:
        line_bytes: the maximum line length; longer lines are dropped. No call of :meth:`feed` may pass more bytes than
            this.
        quoting: the CSV delimiter and quote, or None if quotes have no meaning. An unclosed quote would absorb the
            lines of other senders, so a line with misplaced quotes is dropped.
    """

    def __init__(self, line_bytes: int, quoting: tuple[bytes, bytes] | None = None) -> None:
        self._line_bytes = line_bytes
        self._partial_line = bytearray()
        self._is_too_long = False
        self._quote = quoting[1] if quoting else b""
        if quoting:
            delimiter, quote = map(re.escape, quoting)
            field = b"(?:%b(?>[^%b]++|%b%b)*+%b|[^%b%b]*+)" % (quote, quote, quote, quote, quote, quote, delimiter)
            self._row = re.compile(b"%b(?>%b%b)*+" % (field, delimiter, field))

    @property
    def has_partial_line(self) -> bool:
        """Whether the last line has not ended."""
        return self._is_too_long or bool(self._partial_line)

    def feed(self, data: bytes) -> list[bytes | None]:
        """Consumes received bytes. Returns blocks of complete lines in order, with None for each dropped line."""
        end = data.rfind(b"\n") + 1
        if not end:
            self._buffer_partial_line(data)
            return []
        blocks: list[bytes | None] = []
        first_line_end = data.find(b"\n") + 1
        if self._is_too_long or len(self._partial_line) + first_line_end > self._line_bytes:
            blocks.append(None)
            complete_lines = data[first_line_end:end]
        else:
            complete_lines = bytes(self._partial_line) + data[:end]
        self._partial_line = bytearray()
        self._is_too_long = False
        self._buffer_partial_line(data[end:])
        if self._quote and self._quote in complete_lines:
            blocks += self._rows(complete_lines)
        elif complete_lines:
            blocks.append(complete_lines)
        return blocks

    def _buffer_partial_line(self, part: bytes) -> None:
        """Buffers part of an unterminated line, or discards the line once it exceeds the maximum length."""
        if self._is_too_long or len(self._partial_line) + len(part) > self._line_bytes:
            self._partial_line = bytearray()
            self._is_too_long = True
        else:
            self._partial_line += part

    def _rows(self, complete_lines: bytes) -> Iterator[bytes | None]:
        """Yields blocks of correctly quoted CSV lines, and None for each line with misplaced quotes."""
        valid_lines: list[bytes] = []
        for line in complete_lines.split(b"\n")[:-1]:
            if self._quote not in line or self._row.fullmatch(line.removesuffix(b"\r")):
                valid_lines.append(line + b"\n")
                continue
            if valid_lines:
                yield b"".join(valid_lines)
            yield None
            valid_lines = []
        if valid_lines:
            yield b"".join(valid_lines)
