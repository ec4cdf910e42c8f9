"""Escapes the cells of CSV and TSV that a spreadsheet would run as formulas (CSV injection, CWE-1236).

Such a cell begins with TAB or CR, or with ``=``, ``+``, ``-`` or ``@``, which may be full-width or follow whitespace.
It is prefixed with an apostrophe. Negative numbers are left unchanged. Escaping is applied to the finished output
lines, so it works alike for headers and rows, for all types, and for native code and Python functions.
"""

from __future__ import annotations

import re

_BLANK = rb"[ \n\v\f]|\xc2[\x85\xa0]|\xe2\x80[\x80-\x8b\xa8\xa9\xaf]|\xe3\x80\x80|\xef\xbb\xbf"
_SIGN = rb"[=+\-@\t\r]|\xef\xbc[\x9d\x8b\x8d\xa0]"
_FORMULA = re.compile(rb"(?>%s)*+(?:%s)" % (_BLANK, _SIGN))
_NUMBER = re.compile(rb"-(?:(?:[0-9]++\.?[0-9]*+|\.[0-9]++)(?:[eE][+-]?[0-9]++)?|inf)")
_CANDIDATE_FIELD = rb"(?<![^%(ends)s])(?:%(quoted)s[ \v\f=+\-@\t\r\"\xc2\xe2\xe3\xef](?<![%(ends)s])[^%(ends)s]*+)"
"""Matches fields that may be formulas. It also matches all quoted fields, so that a search never starts inside one."""
_QUOTED = rb'"[^"]*+(?>""[^"]*+)*+"|'
_CELLS = {
    "csv": _CANDIDATE_FIELD % {b"ends": rb",\n", b"quoted": _QUOTED},
    "tabs": _CANDIDATE_FIELD % {b"ends": rb"\t\n", b"quoted": _QUOTED},
    # Pairs have no quotes, and a CR in them begins a row.
    "tsv": _CANDIDATE_FIELD % {b"ends": rb"\t\n\r", b"quoted": b""},
}


class FormulaEscaper:
    """Escapes spreadsheet formulas in CSV or TSV that arrives in pieces, which may end in the middle of a row.

    Args:
        form: ``csv`` or ``tabs`` for rows, ``tsv`` for pairs.
    """

    def __init__(self, form: str) -> None:
        self._cells = re.compile(_CELLS[form])
        self._has_quotes = form != "tsv"
        self._partial_row = bytearray()
        self._is_in_quotes = False  # whether the text so far ends inside quotes

    def feed(self, piece: bytes | memoryview) -> bytes:
        """Returns the escaped rows that this piece completes, and buffers the rest."""
        text = bytes(piece)
        end = self._last_row_end(text)
        rows = b""
        if end:
            rows = bytes(self._partial_row) + text[:end]
            self._partial_row = bytearray()
        self._partial_row += text[end:]
        return self._cells.sub(_escape, rows)

    def _last_row_end(self, text: bytes) -> int:
        """Returns the offset after the last unquoted newline in a piece, or 0. Updates the quote state."""
        if not self._has_quotes:
            return text.rfind(b"\n") + 1
        self._is_in_quotes ^= text.count(b'"') % 2 == 1
        is_in_quotes = self._is_in_quotes
        end = len(text)
        while (newline := text.rfind(b"\n", 0, end)) >= 0:
            is_in_quotes ^= text.count(b'"', newline, end) % 2 == 1
            if not is_in_quotes:
                break
            end = newline
        return newline + 1


def escape_name(name: str) -> str:
    """Returns a column name with a leading apostrophe if a spreadsheet would run it as a formula."""
    return f"'{name}" if _is_formula(name.encode()) else name


def _escape(match: re.Match[bytes]) -> bytes:
    """Returns the matched field, with an apostrophe inserted after any opening quote if it is a formula."""
    cell = match[0]
    start = int(cell.startswith(b'"'))  # spreadsheets treat this as quoting, even in TSV pairs
    return cell[:start] + b"'" + cell[start:] if _is_formula(cell[start:]) else cell


def _is_formula(text: bytes) -> bool:
    return _FORMULA.match(text) is not None and _NUMBER.fullmatch(text) is None
