"""Finds the decimal and thousands separators of each CSV column, from that column's values alone.

A pair of separators is chosen if it parses all values of the column as numbers, at least one of them with a fraction,
and no other decimal separator does equally well. So the ambiguous ``1,234`` stays text, as do IP addresses, versions
and phone numbers, which have no fraction. The kernel tries each pair on the columns whose first values suggest it.
"""

from __future__ import annotations

import re

import msgspec

from mrcore.base.shell import quote_option
from mrcore.base.tuples import NamedTuple
from mrcore.formats.csv.csv_header import header_in
from mrcore.formats.csv.csv_sample import LIKE_NUMBER, NON_NUMERIC_VALUES_MAX, Sample
from mrcore.kernels.formats.csv import IS_FLOAT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.formats.csv.csv_dialect import Text
    from mrcore.formats.row_form import Csv

_PAIRS = (",", ".,", ",.", ", ", ". ", ",'", ".'")  # decimal separator, then thousands separator; simplest first
_SPACES = " \u00a0\u202f"
_OCTET = r"(?:25[0-5]|2[0-4]\d|1\d\d)"
_ADDRESS = rf"(?:{_OCTET}|[1-9]\d?)(?:\.{_OCTET}){{3}}"  # IPv4 addresses that look like grouped thousands


class Separators(NamedTuple):
    """The number separators by column name, in the notation of :class:`mrcore.formats.row_form.Csv`.

    Attributes:
        of_numbers: for the columns that parse as numbers with these separators.
        of_others: for columns that stay text. Either they have a few non-numeric values, and the separators let
            messages quote one of those instead of a valid number. Or they hold IP addresses, which the user's
            separators would turn into ints.
    """

    of_numbers: dict[str, str]
    of_others: dict[str, str]


class _Fit(NamedTuple):
    """The result of parsing a column with a pair of separators. ``odd_cells`` are the values that are not numbers."""

    pair: str
    odd_cells: list[str]
    has_fraction: bool


def find_separators(form: Csv, texts: Sequence[Text], types: Mapping[str, str], *, has_thousands: bool) -> Separators:
    """Detects the columns whose numbers use non-default separators, and returns those separators.

    Args:
        types: the types that the user declared, by column name.
        has_thousands: False if the user declared that no number has a thousands separator.
    """
    separators = Separators({}, {})
    if not any(_may_have_separators(text.head, form.delimiter) for text in texts):
        return separators
    plain = _sample_of(form, texts, None, ".")
    values = {
        name: plain.texts_of(name)
        for name in plain.names
        if name not in types or types[name] in ("int", "float") or types[name].startswith("decimal")
    }
    values = {name: cells for name, cells in values.items() if any(re.fullmatch(LIKE_NUMBER, cell) for cell in cells)}
    fits: dict[str, list[_Fit]] = {name: [] for name in values}
    for pair in _PAIRS if has_thousands else _PAIRS[:1]:
        names = [name for name, cells in values.items() if _is_worth_trying(pair, cells, fits[name])]
        if not names:
            continue
        sample = _sample_of(form, texts, names, pair)
        for name in names:
            fits[name].append(_Fit(pair, sample.texts_of(name), bool(sample.kinds_of(name) & IS_FLOAT)))
    for name, column_fits in fits.items():
        best = _best_of(column_fits)
        # In a comma-delimited file, "1,3" is more often a list.
        if best is None or (best.pair == "," == form.delimiter and name not in types):
            continue
        if not best.odd_cells:
            separators.of_numbers[name] = best.pair
        elif 2 * len(best.odd_cells) < len(values[name]):
            separators.of_others[name] = best.pair
    return separators


def find_addresses(form: Csv, texts: Sequence[Text], types: Mapping[str, str]) -> Separators:
    """Exempts columns of IP addresses from ``thousands='.'``, by returning the default separators for them."""
    if form.thousands != ".":
        return Separators({}, {})
    plain = _sample_of(form, texts, None, ".")
    values = {name: plain.texts_of(name) for name in plain.names if name not in types}
    names = [name for name, cells in values.items() if cells and all(re.fullmatch(_ADDRESS, cell) for cell in cells)]
    return Separators({}, dict.fromkeys(names, "."))


def _may_have_separators(head: bytes, delimiter: str) -> bool:
    """Whether the text may have numbers with non-default separators. This quick test spares most files a parse."""
    if delimiter != "," and b"," in head:
        return True
    if delimiter == "," and b'"' in head and re.search(rb'"[-+]?\d[\d. \'\xc2\xa0\xe2\x80\xaf]*,[\d,.]+"', head):
        return True
    last_bytes = (b" ", b"'", b"\xa0", b"\xaf")  # the last UTF-8 byte of each space or apostrophe separator
    return any(last in head and re.search(last + rb"\d{3}\.\d", head) for last in last_bytes)


def _sample_of(form: Csv, texts: Iterable[Text], names: Sequence[str] | None, pair: str) -> Sample:
    """Samples the named columns, or all if ``names`` is None, with a pair of decimal and thousands separators."""
    form = msgspec.structs.replace(form, decimal=pair[0], thousands=pair[1:])
    headers = [(text, header) for text in texts if (header := header_in(text.head, text.path, form, is_whole=True))]
    first_names = next((header.names for _, header in headers if header.names), ())
    sample = Sample(first_names if names is None else tuple(names), form, {})
    for text, header in headers:
        if set(header.names) == set(first_names):
            sample.read(text.head, header, header.end, is_whole=text.is_whole)
    return sample


def _is_worth_trying(pair: str, cells: Sequence[str], fits: Sequence[_Fit]) -> bool:
    """Whether a separator pair parses nearly all example values, and could improve on the pairs tried so far."""
    if any(fit.pair[0] == pair[0] and not fit.odd_cells for fit in fits):
        return False
    count = sum(_is_number(cell, pair) for cell in cells)
    return count > 0 and len(cells) - count <= NON_NUMERIC_VALUES_MAX


def _best_of(fits: Sequence[_Fit]) -> _Fit | None:
    """Returns the separator pair that leaves the fewest of a column's values non-numeric, with its parse result.

    Returns None if even that pair leaves too many, finds no fraction, or ties with a pair that has the other decimal
    separator.
    """
    best = min(fits, key=lambda fit: len(fit.odd_cells), default=None)
    if best is None or not best.has_fraction or len(best.odd_cells) > NON_NUMERIC_VALUES_MAX:
        return None
    is_tied = any(fit.pair[0] != best.pair[0] and len(fit.odd_cells) == len(best.odd_cells) for fit in fits)
    return None if is_tied else best


def _is_number(text: str, pair: str) -> bool:
    """Whether the text is a number with this decimal separator and optional thousands separator."""
    thousands = _SPACES if pair[1:] == " " else re.escape(pair[1:])
    grouped = rf"|[1-9]\d{{0,2}}(?:[{thousands}]\d{{3}})+" if thousands else ""
    fraction = rf"{re.escape(pair[0])}\d+"
    return re.fullmatch(rf"[-+]?(?:(?:\d+{grouped})(?:{fraction})?|{fraction})(?:[eE][-+]?\d+)?", text) is not None


def number_option(value: str) -> str:
    """Returns the command-line options needed to parse a value as a number, or empty if none helps or is needed."""
    value = value.strip()
    # For an ambiguous value such as 1,234, prefer thousands, which are more common.
    pair = next((pair for pair in (".,", *_PAIRS) if _is_number(value, pair) and not value.isdecimal()), "")
    if not pair or re.fullmatch(_ADDRESS, value):
        return ""
    if pair[1:] and not any(character in value for character in (_SPACES if pair[1] == " " else pair[1])):
        return ""
    thousands = f"{quote_option('--thousands', pair[1:])} " if pair[1:] else ""
    return (thousands + ("--decimal ','" if pair[0] == "," and "," in value else "")).rstrip()


def show_separators(separators: Mapping[str, str]) -> str:
    """Returns separators with the columns that have them, as in ``decimal=',' in 'price' and 'tax'``."""
    columns: dict[str, list[str]] = {}
    for name, pair in separators.items():
        columns.setdefault(pair, []).append(name)
    descriptions = []
    for pair, names in columns.items():
        options = [f"{option}={value!r}" for option, value in options_of(pair).items()]
        descriptions.append(f"{' and '.join(options)} in {show_names(names)}")
    return ", ".join(descriptions)


def options_of(pair: str) -> dict[str, str]:
    """Converts a separator pair to the ``decimal`` and ``thousands`` options, omitting defaults."""
    options = {"decimal": pair[0].strip("."), "thousands": pair[1:]}
    return {option: value for option, value in options.items() if value}


def show_names(names: Sequence[str]) -> str:
    """Formats up to ten column names for a message, as in ``columns 'a', 'b'``."""
    more = f" and {len(names) - 10:,} more" if len(names) > 10 else ""
    return f"column{'s' if len(names) > 1 else ''} {', '.join(map(repr, names[:10]))}{more}"
