"""Writes the header of a standalone CSV file so that dialect detection reads it back unchanged.

Part files in an output directory do not need this: readers recognize them by the manifest and skip detection.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


def single_header(names: Sequence[str], delimiter: bytes) -> bytes:
    """Returns the header line, quoting each name that a reader could mistake for data, padding or a comment."""
    if all(name[:1].isalpha() and name.isidentifier() for name in names):  # the usual names need no CSV encoder
        return delimiter.join([name.encode() for name in names]) + b"\n"
    from mrcore.formats.csv.csv_header import DELIMITERS, encode_row, quoted

    numbers = _numbers_among(names)
    fields = []
    for index, name in enumerate(names):
        is_padding = not name.strip() or (index > 0 and name.startswith(" "))
        starts_with_bom = index == 0 and name.startswith("\ufeff")
        suggests_other_dialect = len(names) == 1 and (
            name.startswith("#") or any(other in name for other in DELIMITERS)
        )
        if name in numbers or is_padding or starts_with_bom or suggests_other_dialect:
            fields.append(quoted(name.encode()))
        else:
            fields.append(encode_row([name], delimiter).removesuffix(b"\n"))
    return delimiter.join(fields) + b"\n"


def _numbers_among(names: Sequence[str]) -> set[str]:
    """Returns the column names that look like numbers or times, and would make the header look like a data row."""
    if all(name[:1].isalpha() and " " not in name and "-" not in name for name in names):  # the common case
        return set()
    from mrcore.formats.csv.csv_records import are_labels, is_number_or_time

    cells = [name.strip() for name in names]
    return set() if are_labels(cells) else {name for name in names if is_number_or_time(name.strip())}
