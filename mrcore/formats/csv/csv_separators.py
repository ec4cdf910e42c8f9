"""Finds the decimal and thousands separators of each CSV column, from that column's values alone.

Separators count if they make numbers of all its values, a fraction among them, and no other decimal separator does as
well. So ``1,234`` stays text, which may be either, and so do addresses, versions and phone numbers, which have no
fraction. The kernel tries each pair of separators, on the columns whose first values suggest it.
"""

from __future__ import annotations

import re

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.formats.csv.csv_header import header_in
from mrcore.formats.csv.csv_sample import LIKE_NUMBER, ODD_CELLS_MAX, Sample
from mrcore.kernels.formats.csv import IS_FLOAT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.formats.csv.csv_dialect import Text
    from mrcore.formats.row_form import Csv

_PAIRS = (",", ".,", ",.", ", ", ". ", ",'", ".'")  # the decimal separator, then that of thousands; simple ones first
_SPACES = " \u00a0\u202f"
_OCTET = r"(?:25[0-5]|2[0-4]\d|1\d\d)"
_ADDRESS = rf"(?:{_OCTET}|[1-9]\d?)(?:\.{_OCTET}){{3}}"  # of IPv4, as far as it looks like thousands


class Separators(NamedTuple):
    """The separators of columns, as :class:`mrcore.formats.row_form.Csv` has them.

    Attributes:
        of_numbers: of the columns that they make numbers.
        of_others: of columns that stay text. Either a few odd cells prevent more, which messages then show instead of
            a sound number; or they have addresses, which separators that the user has stated would turn into ints.
    """

    of_numbers: dict[str, str]
    of_others: dict[str, str]


class _Fit(NamedTuple):
    """What a pair of separators makes of a column."""

    pair: str
    odd_cells: list[str]
    has_fraction: bool


def find_separators(form: Csv, texts: Sequence[Text], types: Mapping[str, str], *, has_thousands: bool) -> Separators:
    """Returns the separators of the columns that do not have those of a form.

    Args:
        types: by name, those that the user states.
        has_thousands: False: the user states that no number has a thousands separator.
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
        # Between commas, "1,3" is more often a list.
        if best is None or (best.pair == "," == form.delimiter and name not in types):
            continue
        if not best.odd_cells:
            separators.of_numbers[name] = best.pair
        elif 2 * len(best.odd_cells) < len(values[name]):
            separators.of_others[name] = best.pair
    return separators


def find_addresses(form: Csv, texts: Sequence[Text], types: Mapping[str, str]) -> Separators:
    """Returns plain separators for the columns of IP addresses, if the user states that points separate thousands."""
    if form.thousands != ".":
        return Separators({}, {})
    plain = _sample_of(form, texts, None, ".")
    values = {name: plain.texts_of(name) for name in plain.names if name not in types}
    names = [name for name, cells in values.items() if cells and all(re.fullmatch(_ADDRESS, cell) for cell in cells)]
    return Separators({}, dict.fromkeys(names, "."))


def _may_have_separators(head: bytes, delimiter: str) -> bool:
    """Whether a text may have a number that is not plain. Most files have none, and this is quicker than a sample."""
    if delimiter != "," and b"," in head:
        return True
    if delimiter == "," and b'"' in head and re.search(rb'"[-+]?\d[\d. \'\xc2\xa0\xe2\x80\xaf]*,[\d,.]+"', head):
        return True
    last_bytes = (b" ", b"'", b"\xa0", b"\xaf")  # of the thousands separators that need no comma
    return any(last in head and re.search(last + rb"\d{3}\.\d", head) for last in last_bytes)


def _sample_of(form: Csv, texts: Iterable[Text], names: Sequence[str] | None, pair: str) -> Sample:
    """Returns the sample of some columns, or of all, with a pair of separators."""
    form = msgspec.structs.replace(form, decimal=pair[0], thousands=pair[1:])
    headers = [(text, header) for text in texts if (header := header_in(text.head, text.path, form, is_whole=True))]
    first_names = next((header.names for _, header in headers if header.names), ())
    sample = Sample(first_names if names is None else tuple(names), form, {})
    for text, header in headers:
        if set(header.names) == set(first_names):
            sample.read(text.head, header, header.end, is_whole=text.is_whole)
    return sample


def _is_worth_trying(pair: str, cells: Sequence[str], fits: Sequence[_Fit]) -> bool:
    """Whether a pair makes numbers of a column's first texts, and may change what the pairs before it have shown."""
    if any(fit.pair[0] == pair[0] and not fit.odd_cells for fit in fits):
        return False
    count = sum(_is_number(cell, pair) for cell in cells)
    return count > 0 and len(cells) - count <= ODD_CELLS_MAX


def _best_of(fits: Sequence[_Fit]) -> _Fit | None:
    """Returns the fit with the fewest odd cells, if it has a fraction and beats all with the other decimal sign."""
    best = min(fits, key=lambda fit: len(fit.odd_cells), default=None)
    if best is None or not best.has_fraction or len(best.odd_cells) > ODD_CELLS_MAX:
        return None
    is_tied = any(fit.pair[0] != best.pair[0] and len(fit.odd_cells) == len(best.odd_cells) for fit in fits)
    return None if is_tied else best


def _is_number(text: str, pair: str) -> bool:
    thousands = _SPACES if pair[1:] == " " else re.escape(pair[1:])
    grouped = rf"|[1-9]\d{{0,2}}(?:[{thousands}]\d{{3}})+" if thousands else ""
    fraction = rf"{re.escape(pair[0])}\d+"
    return re.fullmatch(rf"[-+]?(?:(?:\d+{grouped})(?:{fraction})?|{fraction})(?:[eE][-+]?\d+)?", text) is not None


def number_option(value: str) -> str:
    """Returns the options with which a text is a number; empty if there are none, or if it is one without them."""
    value = value.strip()
    # Where 1,234 may be either, thousands are more common.
    pair = next((pair for pair in (".,", *_PAIRS) if _is_number(value, pair) and not value.isdecimal()), "")
    if not pair or re.fullmatch(_ADDRESS, value):
        return ""
    if pair[1:] and not any(character in value for character in (_SPACES if pair[1] == " " else pair[1])):
        return ""
    thousands = f"--thousands {pair[1:]!r} " if pair[1:] else ""
    return (thousands + ("--decimal ','" if pair[0] == "," and "," in value else "")).rstrip()


def show_separators(separators: Mapping[str, str]) -> str:
    """Returns separators with the columns that have them, as in ``decimal=',' in 'price' and 'tax'``."""
    columns: dict[str, list[str]] = {}
    for name, pair in separators.items():
        columns.setdefault(pair, []).append(name)
    shown = []
    for pair, names in columns.items():
        options = [f"{option}={value!r}" for option, value in options_of(pair).items()]
        shown.append(f"{' and '.join(options)} in {show_names(names)}")
    return ", ".join(shown)


def options_of(pair: str) -> dict[str, str]:
    """Returns the options that stand for a pair of separators."""
    options = {"decimal": pair[0].strip("."), "thousands": pair[1:]}
    return {option: value for option, value in options.items() if value}


def show_names(names: Sequence[str]) -> str:
    """Returns the names of some columns, for a note."""
    more = f" and {len(names) - 10:,} more" if len(names) > 10 else ""
    return f"column{'s' if len(names) > 1 else ''} {', '.join(map(repr, names[:10]))}{more}"
