"""Escapes the cells of CSV and TSV that a spreadsheet would run as formulas (CSV injection, CWE-1236).

Such a cell begins with ``=``, ``+``, ``-`` or ``@``, also behind white space or in full width, or with TAB or CR. It
gets an apostrophe in front. Negative numbers stay as they are. This works on the lines that mrcore has written, so it
is the same for headers and rows, for values of all types, and for native code and Python functions.
"""

from __future__ import annotations

import re

_BLANK = rb"[ \n\v\f]|\xc2[\x85\xa0]|\xe2\x80[\x80-\x8b\xa8\xa9\xaf]|\xe3\x80\x80|\xef\xbb\xbf"
_SIGN = rb"[=+\-@\t\r]|\xef\xbc[\x9d\x8b\x8d\xa0]"
_FORMULA = re.compile(rb"(?>%s)*+(?:%s)" % (_BLANK, _SIGN))
_NUMBER = re.compile(rb"-(?:(?:[0-9]++\.?[0-9]*+|\.[0-9]++)(?:[eE][+-]?[0-9]++)?|inf)")
_DOUBTFUL = rb"(?<![^%(ends)s])(?:%(quoted)s[ \v\f=+\-@\t\r\"\xc2\xe2\xe3\xef](?<![%(ends)s])[^%(ends)s]*+)"
"""Finds the cells that need a look. Quoted ones are among them, so that the search never begins inside of one."""
_QUOTED = rb'"[^"]*+(?>""[^"]*+)*+"|'
_CELLS = {
    "csv": _DOUBTFUL % {b"ends": rb",\n", b"quoted": _QUOTED},
    "tabs": _DOUBTFUL % {b"ends": rb"\t\n", b"quoted": _QUOTED},
    "tsv": _DOUBTFUL % {b"ends": rb"\t\n\r", b"quoted": b""},  # pairs have no quotes, and a CR in them begins a row
}


class FormulaEscaper:
    """Escapes a text that arrives in pieces, which need not end with a row.

    Args:
        form: ``csv`` or ``tabs`` for rows, ``tsv`` for pairs.
    """

    def __init__(self, form: str) -> None:
        self._cells = re.compile(_CELLS[form])
        self._has_quotes = form != "tsv"
        self._held = bytearray()  # the beginning of a row
        self._is_inside = False  # it ends inside quotes

    def feed(self, piece: bytes | memoryview) -> bytes:
        """Returns the rows that end in the piece."""
        text = bytes(piece)
        end = self._last_row_end(text)
        rows = b""
        if end:
            rows = bytes(self._held) + text[:end]
            self._held = bytearray()
        self._held += text[end:]
        return self._cells.sub(_escape, rows)

    def _last_row_end(self, text: bytes) -> int:
        if not self._has_quotes:
            return text.rfind(b"\n") + 1
        self._is_inside ^= text.count(b'"') % 2 == 1
        is_inside = self._is_inside
        end = len(text)
        while (at := text.rfind(b"\n", 0, end)) >= 0:
            is_inside ^= text.count(b'"', at, end) % 2 == 1
            if not is_inside:
                break
            end = at
        return at + 1


def escape_name(name: str) -> str:
    """Returns the name of a column as an escaped header has it."""
    return f"'{name}" if _is_formula(name.encode()) else name


def _escape(found: re.Match[bytes]) -> bytes:
    cell = found[0]
    start = int(cell.startswith(b'"'))  # a spreadsheet takes it for a quote, also in pairs
    return cell[:start] + b"'" + cell[start:] if _is_formula(cell[start:]) else cell


def _is_formula(text: bytes) -> bool:
    return _FORMULA.match(text) is not None and _NUMBER.fullmatch(text) is None
