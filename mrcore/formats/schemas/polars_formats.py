"""Translates Polars time formats, which follow Rust's chrono, for the native parser and formatter."""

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
"""The ``mr_times_format`` code pairs for directives that take no padding."""
_REMEDY = "write a format such as '%Y-%m-%d %H:%M:%S%.f'"


def _pieces(form: str) -> list[tuple[str, str, str]]:
    """Splits a time format into (padding, directive, literal character) tuples, expanding shorthands like ``%F``."""
    if not isinstance(form, str) or "\0" in form or len(form.encode(errors="replace")) > FORMAT_BYTES:
        raise UsageError(f"invalid time format: {form!r:.60}: {_REMEDY}, of at most {FORMAT_BYTES} bytes")
    pieces = []
    for pad, name, character in _PIECE.findall(form):
        if name in _SHORT_FOR and not pad:
            pieces += _pieces(_SHORT_FOR[name])
        elif name in _BLANK_PADDED:
            pieces.append((pad or "_", _BLANK_PADDED[name], ""))
        elif character or name == "%":
            pieces.append(("", "", character or name))
        elif name in _NUMBERS or (name in _READ and not pad):
            pieces.append((pad, name, ""))
        else:
            raise UsageError(f"the format {form!r} has the unknown directive %{pad}{name}: {_REMEDY}")
    return pieces


def has_offset(form: str) -> bool:
    """Whether a time format has a UTC offset or a Unix timestamp (``%s``)."""
    return any(name in _OFFSETS or name == "s" for _, name, _ in _pieces(form))


def has_zone(form: str) -> bool:
    """Whether a time format has a UTC offset, a Unix timestamp or a time zone name."""
    return has_offset(form) or any(name == "Z" for _, name, _ in _pieces(form))


def reading_format(form: str, kind: str) -> str:
    """Translates a Polars format for ``mr_time_parse``. ``kind`` is ``date`` or ``timestamp``; dates ignore offsets.

    Raises:
        UsageError: the format is invalid, or does not determine a time.
    """
    if isinstance(form, str) and form.upper() in ORDERS:
        return form.upper()
    pieces = _pieces(form)
    names = [name for _, name, _ in pieces if name]
    if not names:
        raise UsageError(f"invalid time format: {form!r}: {_REMEDY}")
    for name in names:
        if name not in _READ:
            raise UsageError(f"the format {form!r} has %{name}, which can format times but not parse them: {_REMEDY}")
        if names.count(name) > 1:
            raise UsageError(f"the format {form!r} has %{name} twice: %m is the month, and %M the minute")
    if ("I" in names) != bool({"p", "P"} & {*names}):
        raise UsageError(f"the format {form!r} needs both %I and %p, or %H alone for hours from 0 to 23")
    if "M" in names and not {"H", "I"} & {*names}:
        raise UsageError(f"the format {form!r} has minutes but no hours: %m is the month, and %M the minute")
    has_weekday = {*"aAuw"} & {*names}
    if ({*"GV"} & {*names} and not ({*"GV"} <= {*names} and has_weekday)) or ({*"UW"} & {*names} and not has_weekday):
        raise UsageError(f"the format {form!r} has an incomplete week date: write all of it, as in '%G-W%V-%u'")
    translated = "" if {*"YyGs"} & {*names} else "%1"
    for index, (pad, name, character) in enumerate(pieces):
        if character.isspace() or (name in _NUMBERS and (pad == "_" or not index)):
            translated += "%_"
        if name:
            translated += "%O" if name in _OFFSETS and kind == "date" else f"%{_READ[name]}"
        elif not character.isspace():
            translated += character.replace("%", "%%")
    return translated


def writing_pattern(form: str) -> bytes:
    """Translates a Polars format to a pattern for ``mr_times_format``. The time zone is always UTC.

    Raises:
        UsageError: the format is invalid.
    """
    pattern = b""
    for pad, name, character in _pieces(form):
        if name in _NUMBERS:
            pattern += f"{pad.replace('_', ' ') or '0'}{name.replace('f', '9')}".encode()
        elif name in _WRITTEN:
            pattern += _WRITTEN[name].encode()
        else:
            text = character or _OFFSETS.get(name, "UTC")
            pattern += b"".join([b"=%c" % byte for byte in text.encode(errors="replace")])
    return pattern
