"""Writes the header of a single CSV file so that detection reads it back as it is.

The parts of an output folder need none of this: readers know them by their manifest, and detect nothing there.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


def single_header(names: Sequence[str], delimiter: bytes) -> bytes:
    """Returns the header line, with quotes around each name that a reader could take for something else."""
    if all(name[:1].isalpha() and name.isidentifier() for name in names):  # the usual names need no CSV encoder
        return delimiter.join([name.encode() for name in names]) + b"\n"
    from mrcore.formats.csv.csv_header import DELIMITERS, encode_row, quoted

    numbers = _numbers_among(names)
    fields = []
    for index, name in enumerate(names):
        is_padding = not name.strip() or (index > 0 and name.startswith(" "))
        is_marked = index == 0 and name.startswith("\ufeff")
        is_other_table = len(names) == 1 and (name.startswith("#") or any(other in name for other in DELIMITERS))
        if name in numbers or is_padding or is_marked or is_other_table:
            fields.append(quoted(name.encode()))
        else:
            fields.append(encode_row([name], delimiter).removesuffix(b"\n"))
    return delimiter.join(fields) + b"\n"


def _numbers_among(names: Sequence[str]) -> set[str]:
    """Returns the names that would make the header a row."""
    if all(name[:1].isalpha() and " " not in name and "-" not in name for name in names):  # as nearly all are
        return set()
    from mrcore.formats.csv.csv_records import are_labels, is_value

    cells = [name.strip() for name in names]
    return set() if are_labels(cells) else {name for name in names if is_value(name.strip())}
