"""Erases the earlier values of a changed field from JSON lines that are read with ``duplicates="last"``.

Steps see and change only the last value of a repeated key, so a copy of the line would publish the others unmasked.
They are overwritten with spaces, which keeps the line valid, and keeps the offsets that identify documents.
"""

from __future__ import annotations

import contextlib
import json
import re

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

_decode_at = json.JSONDecoder(strict=False).raw_decode
_SEPARATORS = re.compile(r"[ \t\r:,]*")


def erase_earlier_values(lines: memoryview, field: str) -> None:
    """Overwrites each member that is or contains ``field``, if its object has the same key again later."""
    names = [field, *field.split(".")]
    spellings = [json.dumps(name, ensure_ascii=is_escaped).encode() for name in names for is_escaped in (True, False)]
    keys = dict.fromkeys(spellings)
    offset = 0
    for line in bytes(lines).split(b"\n"):
        if any(line.count(key) > 1 for key in keys):
            text = line.decode(errors="surrogateescape")
            with contextlib.suppress(ValueError, IndexError, RecursionError):  # the parser reports a malformed line
                for start, stop in list(_earlier_members(text, _after_separators(text, 0), field)):
                    first, end = [offset + len(text[:at].encode(errors="surrogateescape")) for at in (start, stop)]
                    lines[first:end] = b" " * (end - first)
        offset += len(line) + 1


def _earlier_members(text: str, start: int, field: str) -> Iterator[tuple[int, int]]:
    """Yields the range of each member to erase, with its comma, from the JSON value that begins at ``start``."""
    if text[start] != "{":
        return
    latest: dict[str, tuple[int, int]] = {}
    cursor = _after_separators(text, start + 1)
    while text[cursor] == '"':
        key, key_end = _decode_at(text, cursor)
        value_start = _after_separators(text, key_end)
        stop = _after_separators(text, _decode_at(text, value_start)[1])
        if f"{field}.".startswith(f"{key}."):
            if key in latest:
                yield latest[key]
            latest[key] = cursor, stop
            if key != field:
                yield from _earlier_members(text, value_start, field[len(key) + 1 :])
        cursor = stop


def _after_separators(text: str, start: int) -> int:
    match = _SEPARATORS.match(text, start)
    assert match is not None
    return match.end()
