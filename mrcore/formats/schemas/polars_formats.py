"""Translates the time formats of Polars, which are those of Rust's chrono, for the native reader and writer."""

from __future__ import annotations

import re

from mrcore.errors import UsageError
from mrcore.formats.schemas.time_formats import FORMAT_BYTES, ORDERS

_PIECE = re.compile(r"%([-_0]?)(\.?[369]?f|(?::{1,3}|#)z|.?)|(.)", re.DOTALL)
_SHORT_FOR = {
    "F": "%Y-%m-%d", "T": "%H:%M:%S", "X": "%H:%M:%S", "R": "%H:%M", "D": "%m/%d/%y", "x": "%m/%d/%y",
    "r": "%I:%M:%S %p", "c": "%a %b %e %H:%M:%S %Y", "v": "%e-%b-%Y", "+": "%Y-%m-%dT%H:%M:%S%.f%:z", "h": "%b",
    "t": "\t", "n": "\n",
}  # fmt: skip
_BLANK_PADDED = {"e": "d", "k": "H", "l": "I"}
_NUMBERS = frozenset("YCyqmdwuUWGgVjHIMSsf")
_OFFSETS = {"z": "+0000", ":z": "+00:00", "::z": "+00:00:00", ":::z": "+00", "#z": "+0000"}
_READ = {
    **{letter: letter for letter in "YmdHMSfbBaAIpjGVuwUWs"},
    **dict.fromkeys(_OFFSETS, "z"),
    "P": "p",
    "y": "o",
    "Z": "N",
    ".f": ".",
    ".3f": "J",
    ".6f": "K",
    ".9f": "L",
    "3f": "3",
    "6f": "6",
    "9f": "9",
}
"""The letter of each directive in ``csrc/values/mr_time_text.c``."""
_WRITTEN = {
    **{letter: f"0{letter}" for letter in "bBaApP"},
    ".f": "0.",
    **{f"{count}f": f"0{count}" for count in "369"},
    **{f".{count}f": f"=.0{count}" for count in "369"},
}
"""The pairs of ``mr_times_format`` for directives that take no padding."""
_REMEDY = "write a format such as '%Y-%m-%d %H:%M:%S%.f'"


def _pieces(form: str) -> list[tuple[str, str, str]]:
    """Returns the padding and the name of each directive, or a character that stands for itself."""
    if not isinstance(form, str) or "\0" in form or len(form.encode(errors="replace")) > FORMAT_BYTES:
        raise UsageError(f"invalid time format: {form!r:.60}: {_REMEDY}, of at most {FORMAT_BYTES} bytes")
    found = []
    for pad, name, character in _PIECE.findall(form):
        if name in _SHORT_FOR and not pad:
            found += _pieces(_SHORT_FOR[name])
        elif name in _BLANK_PADDED:
            found.append((pad or "_", _BLANK_PADDED[name], ""))
        elif character or name == "%":
            found.append(("", "", character or name))
        elif name in _NUMBERS or (name in _READ and not pad):
            found.append((pad, name, ""))
        else:
            raise UsageError(f"the format {form!r} has the unknown directive %{pad}{name}: {_REMEDY}")
    return found


def has_offset(form: str) -> bool:
    """Whether a format has the offset from UTC, or counts from 1970 there."""
    return any(name in _OFFSETS or name == "s" for _, name, _ in _pieces(form))


def has_zone(form: str) -> bool:
    """Whether a format has the offset or the name of a zone."""
    return has_offset(form) or any(name == "Z" for _, name, _ in _pieces(form))


def reading_format(form: str, kind: str) -> str:
    """Returns the format of ``mr_time_parse`` that reads a ``date`` or ``timestamp``. A date ignores its offset.

    Raises:
        UsageError: it is none, or it cannot name a time.
    """
    if isinstance(form, str) and form.upper() in ORDERS:
        return form.upper()
    pieces = _pieces(form)
    names = [name for _, name, _ in pieces if name]
    if not names:
        raise UsageError(f"invalid time format: {form!r}: {_REMEDY}")
    for name in names:
        if name not in _READ:
            raise UsageError(f"the format {form!r} has %{name}, which can only be written: {_REMEDY}")
        if names.count(name) > 1:
            raise UsageError(f"the format {form!r} has %{name} twice: %m is the month, and %M the minute")
    if ("I" in names) != bool({"p", "P"} & {*names}):
        raise UsageError(f"the format {form!r} needs both %I and %p, or %H alone for hours from 0 to 23")
    if "M" in names and not {"H", "I"} & {*names}:
        raise UsageError(f"the format {form!r} has minutes but no hours: %m is the month, and %M the minute")
    has_day = {*"aAuw"} & {*names}
    if ({*"GV"} & {*names} and not ({*"GV"} <= {*names} and has_day)) or ({*"UW"} & {*names} and not has_day):
        raise UsageError(f"the format {form!r} has an incomplete week date: write all of it, as in '%G-W%V-%u'")
    made = "" if {*"YyGs"} & {*names} else "%1"
    for at, (pad, name, character) in enumerate(pieces):
        if character.isspace() or (name in _NUMBERS and (pad == "_" or not at)):
            made += "%_"
        if name:
            made += "%O" if name in _OFFSETS and kind == "date" else f"%{_READ[name]}"
        elif not character.isspace():
            made += character.replace("%", "%%")
    return made


def writing_pattern(form: str) -> bytes:
    """Returns the pattern of ``mr_times_format``. The zone is UTC.

    Raises:
        UsageError: the format is none.
    """
    made = b""
    for pad, name, character in _pieces(form):
        if name in _NUMBERS:
            made += f"{pad.replace('_', ' ') or '0'}{name.replace('f', '9')}".encode()
        elif name in _WRITTEN:
            made += _WRITTEN[name].encode()
        else:
            text = character or _OFFSETS.get(name, "UTC")
            made += b"".join([b"=%c" % byte for byte in text.encode(errors="replace")])
    return made
