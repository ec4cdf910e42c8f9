"""Turns the ordering options of GNU sort into a :class:`LineOrder`, for ``mrcore sort`` and for sorting in Python.

Errors that GNU sort also reports start with the same wording.
"""

from __future__ import annotations

import os
import re
from typing import TYPE_CHECKING

from msgspec.structs import replace

from mrcore.errors import UsageError
from mrcore.formats.text.line_order import LETTERS, LineOrder, Ordering, SortKey

if TYPE_CHECKING:
    from collections.abc import Sequence

_ALL_LETTERS = "bdfghiMnRrV"
_ORDERINGS: tuple[Ordering, ...] = ("general-numeric", "human-numeric", "month", "numeric", "version")
_COUNT_MAX = 2**63 - 1  # larger positions are clamped, because no line reaches them
_KEY_FORM = "write FIELD[.CHAR][LETTERS][,FIELD[.CHAR][LETTERS]], counting from 1, such as 2,2n"


def line_order(
    keys: Sequence[str] = (),
    letters: str = "",
    *,
    separator: str | bytes | None = None,
    stable: bool = False,
    unique: bool = False,
    zero_terminated: bool = False,
    record_size: int = 0,
    record_keys: Sequence[str] = (),
) -> LineOrder:
    """Returns the order that the options describe.

    Args:
        keys: the arguments of ``-k``. A key inherits ``letters`` only if it has no option letters of its own.
        letters: the global options among ``bdfghiMnrV``.
        separator: the argument of ``-t``.
        record_size: the size in bytes of fixed-size records, or 0 for lines.
        record_keys: ranges of a record's bytes, as ``OFFSET:LENGTH[LETTERS]``. Offsets count from 0.

    Raises:
        UsageError: an option is invalid, or two are incompatible.
    """
    if unknown := letters.strip(_ALL_LETTERS):
        raise UsageError(f"invalid ordering option {unknown[0]!r}: use letters of bdfghiMnrV")
    if type(record_size) is not int or not 0 <= record_size <= _COUNT_MAX:
        raise UsageError(f"invalid record size {record_size!r}: give a positive number of bytes")
    if record_size and (keys or separator is not None or zero_terminated):
        raise UsageError(
            "fixed-size records have no fields and no terminator: "
            "remove the keys, the separator and NUL termination, and give record keys such as 0:10"
        )
    if record_keys and not record_size:
        raise UsageError(f"record key {record_keys[0]!r} needs a record size: give the number of bytes in each record")
    parsed = [_parse_key(text) for text in keys] + [_parse_record_key(text, record_size) for text in record_keys]
    if not parsed and letters.strip("r"):
        parsed = [(SortKey(), "", "")]
    resolved = tuple(
        _with_letters(key, start, end) if start or end else _with_letters(key, letters, letters)
        for key, start, end in parsed
    )
    if record_size and any(key.skip_start_blanks for key in resolved):
        raise UsageError("option '-b' does not apply to fixed-size records, whose keys are ranges of bytes: remove it")
    return LineOrder(
        keys=resolved,
        separator=None if separator is None else separator_byte(separator),
        reverse="r" in letters,
        stable=stable,
        unique=unique,
        terminator=0 if zero_terminated else 10,
        record_size=record_size,
    )


def separator_byte(text: str | bytes) -> int:
    r"""Returns the byte that an argument of ``-t`` names: itself, or NUL for the two characters ``\0``.

    Raises:
        UsageError: it is not one byte.
    """
    raw = os.fsencode(text)
    if raw == b"\\0":
        return 0
    if not raw:
        raise UsageError("empty tab: give one byte as the field separator, or \\0 for NUL")
    if len(raw) > 1:
        hint = "a shell writes a tab as $'\\t'" if raw == b"\\t" else "the field separator must be one byte"
        raise UsageError(f"multi-character tab {os.fsdecode(raw)!r}: {hint}")
    return raw[0]


def _parse_key(text: str) -> tuple[SortKey, str, str]:
    """Parses a ``-k`` argument into a key, and the option letters after its start and after its end position."""
    start_field, start_char, start_letters, rest = _parse_position(text, text, is_start=True)
    end_field = 0
    end_char = 0
    end_letters = ""
    if rest.startswith(","):
        end_field, end_char, end_letters, rest = _parse_position(text, rest[1:], is_start=False)
    if rest:
        raise _invalid_key("stray character in field spec", text)
    return SortKey(start_field, start_char, end_field, end_char), start_letters, end_letters


def _parse_position(text: str, rest: str, *, is_start: bool) -> tuple[int, int, str, str]:
    """Parses ``FIELD[.CHAR][LETTERS]`` from ``rest``, and returns these three parts and the remaining text."""
    field, rest = _parse_count(rest, "at field start" if is_start else "after ','")
    if not field:
        raise _invalid_key("field number is zero", text)
    char, rest = _parse_count(rest[1:], "after '.'") if rest.startswith(".") else (int(is_start), rest)
    if is_start and not char:
        raise _invalid_key("character offset is zero", text)
    after = rest.lstrip(_ALL_LETTERS)
    return field, char, rest[: len(rest) - len(after)], after


def _parse_count(text: str, where: str) -> tuple[int, str]:
    """Parses a leading number, clamped to int64, and returns it with the remaining text."""
    match = re.match(r"\s*\+?0*(\d+)", text, re.ASCII)
    if not match:
        raise UsageError(f"invalid number {where}: invalid count at start of {text!r}: {_KEY_FORM}")
    return min(int(match[1][:20]), _COUNT_MAX), text[match.end() :]


def _invalid_key(reason: str, text: str) -> UsageError:
    return UsageError(f"{reason}: invalid field specification {text!r}: {_KEY_FORM}")


def _parse_record_key(text: str, record_size: int) -> tuple[SortKey, str, str]:
    """Parses ``OFFSET:LENGTH[LETTERS]`` into a key over a byte range, its start letters and empty end letters."""
    match = re.fullmatch(rf"(\d{{1,19}}):(\d{{1,19}})([{_ALL_LETTERS}]*)", text, re.ASCII)
    if not match or not int(match[2]):
        raise UsageError(f"invalid record key {text!r}: write OFFSET:LENGTH in bytes, such as 0:10")
    offset = int(match[1])
    end = int(match[1]) + int(match[2])
    if end > record_size:
        raise UsageError(
            f"record key {text!r} ends at byte {end}, but a record has {record_size} bytes: "
            "write OFFSET:LENGTH, with offsets from 0"
        )
    return SortKey(1, offset + 1, 1, end), match[3], ""


def _with_letters(key: SortKey, start: str, end: str) -> SortKey:
    """Returns the key with the option letters of its start and end positions applied.

    Only ``b`` depends on which position it follows. Raises ``UsageError`` for incompatible or unsupported letters.
    """
    letters = set(start + end)
    if "d" in letters:
        letters.discard("i")
    if len(letters & set("ghMn")) + bool(letters & set("diRV")) > 1:
        conflicting = "".join(letter for letter in _ALL_LETTERS if letter in letters - set("br"))
        raise UsageError(f"options '-{conflicting}' are incompatible: give each key one ordering")
    if "R" in letters:
        raise UsageError("random order (-R) is not supported: use shuf")
    return replace(
        key,
        skip_start_blanks="b" in start,
        skip_end_blanks="b" in end and key.end_field > 0,
        ordering=next((name for name in _ORDERINGS if LETTERS[name] in letters), "text"),
        ignore="nondictionary" if "d" in letters else "nonprinting" if "i" in letters else "",
        ignore_case="f" in letters,
        reverse="r" in letters,
    )
