"""What ``skip_bad`` allows: a number of rows, or a share of them."""

from __future__ import annotations

import re

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError

SKIPS_MAX = 1_000_000
ROWS_MIN = 1000
"""A rate applies to at least so many rows, so that one bad row at the start does not exceed it."""
_MILLION = 1_000_000


class SkipLimit(NamedTuple):
    """How many bad rows may be skipped. At most one field is not 0.

    Attributes:
        rows: in all.
        per_million: of the rows that were read.
    """

    rows: int = 0
    per_million: int = 0

    def __bool__(self) -> bool:
        return bool(self.rows or self.per_million)

    def __str__(self) -> str:
        return repr(f"{self.per_million / 10_000:g}%") if self.per_million else str(self.rows)

    def allowed_among(self, rows: int) -> int:
        """Returns how many of so many rows may be bad at this rate."""
        return max(1, self.per_million * max(rows, ROWS_MIN) // _MILLION)


def parse_skip_bad(value: object) -> SkipLimit:
    """Returns the limit that a number or a text such as ``"0.5%"`` stands for.

    Raises:
        UsageError: it is neither, or out of range.
    """
    if isinstance(value, int) and not isinstance(value, bool):
        if not 0 <= value <= SKIPS_MAX:
            raise UsageError(f"skip limit out of range: {value}: use 0 to {SKIPS_MAX}, or a rate such as '1%'")
        return SkipLimit(rows=value)
    if not isinstance(value, str) or not re.fullmatch(r"[0-9]*\.?[0-9]+ ?%", value):
        raise UsageError(f"invalid skip limit: {value!r}: use an integer, or a rate such as '1%'")
    per_million = float(value[:-1]) * 10_000
    if per_million and not 1 <= per_million <= _MILLION:
        raise UsageError(f"skip rate out of range: {value}: use 0.0001% to 100%")
    return SkipLimit(per_million=round(per_million))


def number_or_text(text: str) -> int | str:
    """Returns what :func:`parse_skip_bad` takes for the text of a flag."""
    return int(text) if re.fullmatch(r"[-+]?[0-9]{1,30}", text) else text
