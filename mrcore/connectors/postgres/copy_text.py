"""Makes staged CSV safe for ``COPY``, and splits it into rows. All pieces have whole rows."""

from __future__ import annotations

import re

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

_END_MARKER = re.compile(rb"^\\\.$", re.MULTILINE)
_FIELD = re.compile(rb'((?:"[^"]*")+|[^,\n]*)([,\n])')
_ROW = re.compile(rb'((?>[^"\n]++|"[^"]*+")*+)\n')
_JSON_ESCAPE = re.compile(rb"\\\\|\\u0000")


def quote_end_markers(pieces: Iterator[bytes]) -> Iterator[bytes]:
    r"""Quotes each row that is just ``\.``, which would end ``COPY`` silently. Only single-column rows can match."""
    for piece in pieces:
        parts = piece.split(b'"') if b"\\.\n" in piece else None
        if parts is not None:  # the parts at even indexes are outside quotes
            parts[::2] = [_END_MARKER.sub(rb'"\\."', part) for part in parts[::2]]
        yield piece if parts is None else b'"'.join(parts)


def replace_invalid_text(pieces: Iterator[bytes], json_fields: Collection[int]) -> Iterator[bytes]:
    """Replaces NUL characters and invalid UTF-8, which neither ``text`` nor ``jsonb`` can hold, with U+FFFD.

    Args:
        json_fields: the positions of the fields in which NUL is an escape sequence.
    """
    for piece in pieces:
        valid = piece.decode(errors="replace").replace("\0", "\ufffd").encode()
        yield _replace_escaped_nuls(valid, json_fields) if json_fields and b"\\u0000" in valid else valid


def _replace_escaped_nuls(piece: bytes, json_fields: Collection[int]) -> bytes:
    """Replaces escaped NUL characters with U+FFFD in the JSON fields of a block of CSV rows."""
    parts = []
    position = 0
    for field, end in _FIELD.findall(piece):
        is_json = position in json_fields
        parts += [_JSON_ESCAPE.sub(lambda match: match[0].replace(b"0000", b"fffd"), field) if is_json else field, end]
        position = position + 1 if end == b"," else 0
    return b"".join(parts)


def split_rows(piece: bytes) -> list[bytes]:
    """Splits a block of CSV into rows, without their line feeds."""
    return _ROW.findall(piece) if b'"' in piece else piece.split(b"\n")[:-1]


def record_literal(row: bytes, number: int) -> bytes:
    """Returns a CSV row and its number as a composite value literal, which uses CSV's syntax for quotes and nulls."""
    return b"(%b,%d)" % (row.replace(b"\\", b"\\\\").replace(b")", b"\\)"), number)


def blank_deletions(pieces: Iterator[bytes], flag_field: int, kept_fields: Collection[int]) -> Iterator[bytes]:
    """Sets all fields but ``kept_fields`` to null in rows flagged as deletions, so that their values cannot fail."""

    def blanked(row: bytes) -> bytes:
        fields = [field for field, _ in _FIELD.findall(row + b"\n")] if b'"' in row else row.split(b",")
        if fields[flag_field] != b"true":
            return row
        return b",".join([field if position in kept_fields else b"" for position, field in enumerate(fields)])

    for piece in pieces:
        yield b"\n".join([blanked(row) if b"true" in row else row for row in split_rows(piece)]) + b"\n"
