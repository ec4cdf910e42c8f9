"""What CSV means, a character at a time: rows of fields, or what is wrong with a row."""

from __future__ import annotations

from typing import NamedTuple


class Field(NamedTuple):
    """The text of a field, and whether it was quoted."""

    text: bytes
    quoted: bool

    def value(self, kind: str, *, guessed: bool = False) -> int | float | str | bytes | None:
        """The value in a column of this type; ValueError says what is wrong."""
        if not self.text and not self.quoted:
            return None
        if kind == "binary":
            return self.text
        if kind == "string":
            try:
                return self.text.decode()
            except UnicodeDecodeError:
                raise ValueError("not utf-8") from None
        text = self.text.strip(b" \t")
        if not text:
            return None
        digits = text.removeprefix(b"-")
        if guessed and (text[:1] == b"+" or (digits[:1] == b"0" and digits[1:2].isdigit())):
            raise ValueError("zeros first")
        if not set(text) <= set(b"0123456789+-.eEinfatyINFATY"):  # what float() also takes: blanks, _
            raise ValueError("other type")
        try:
            made = int(text) if kind == "int" else float(text)
        except ValueError:
            raise ValueError("other type") from None
        if isinstance(made, int) and not -(1 << 63) <= made < 1 << 63:
            raise ValueError("too large")
        if made in (float("inf"), -float("inf")) and any(48 <= byte < 58 for byte in text):
            raise ValueError("too large")
        return made


def parse(text: bytes, fields: int, delimiter: bytes = b",", quote: bytes = b'"') -> tuple[list[list[Field]], str]:
    """The rows before the first whose structure is faulty, and what is wrong with that one; empty if nothing is."""
    rows: list[list[Field]] = []
    row: list[Field] = []
    at = 0
    while at < len(text):
        quoted = bool(quote) and text[at : at + 1] == quote
        if quoted:
            found = b""
            at = at + 1
            while text[at : at + 1] != quote or text[at + 1 : at + 2] == quote:
                if at >= len(text):
                    return rows, "open quote"
                found += text[at : at + 1]
                at += 1 + (text[at : at + 1] == quote)
            at += 1
            if text[at : at + 2] == b"\r\n" or text[at:] == b"\r":
                at += 1
            if at < len(text) and text[at : at + 1] not in (delimiter, b"\n"):
                return rows, "after quote"
        else:
            ends = [place for end in (delimiter, b"\n") if (place := text.find(end, at)) >= 0]
            end = min(ends, default=len(text))
            found = text[at:end]
            if quote and quote in found:
                return rows, "bare quote"
            if text[end : end + 1] != delimiter:
                found = found.removesuffix(b"\r")
            at = end
        row.append(Field(found, quoted))
        if text[at : at + 1] == delimiter:
            at += 1
            if at < len(text):
                continue
            row.append(Field(b"", False))
        at += 1
        if len(row) == 1 < fields and not quoted and not found.strip(b" \t"):
            row = []
            continue
        if len(row) != fields:
            return rows, "few fields" if len(row) < fields else "many fields"
        rows.append(row)
        row = []
    return rows, ""
