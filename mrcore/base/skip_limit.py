"""What ``skip_bad`` allows: a number of rows, or a share of them."""

from __future__ import annotations

import re

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

SKIPS_MAX = 1_000_000
ROWS_MIN = 1000
"""A rate applies to at least so many rows, so that one bad row at the start does not exceed it."""
BLOCK_ROWS = 50_000
"""A stream's rate counts the bad rows of the present block of so many rows, and of the block before it."""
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

    def stream_objection(self, bad: int, rows: int, next_number: Callable[[], int]) -> str:
        """Returns why a stream may not skip a row; empty if it may.

        Args:
            bad, rows: how many of the recent rows are bad, including this one.
            next_number: counts the row, and returns its number among all bad rows of the stream.
        """
        if not self:
            return "To skip such rows, start the stream again with skip_bad=100 or with a rate, such as skip_bad='1%'"
        if self.per_million and bad > self.allowed_among(ROWS_MIN + rows):
            more = SkipLimit(per_million=min(1_000_000, 10 * self.per_million))
            return (
                f"{bad:,} of the last {rows:,} rows are bad, which is more than skip_bad={self} allows. To continue, "
                f"start the stream again with a higher rate, such as skip_bad={more}"
            )
        if self.rows and (total := next_number()) > self.rows:
            more = SkipLimit(10 * total) if 10 * total <= SKIPS_MAX else SkipLimit(per_million=10_000)
            return (
                f"This is bad row {total:,} since the stream began, which is more than skip_bad={self} allows. To "
                f"continue, start the stream again with a higher number or a rate, such as skip_bad={more}"
            )
        return ""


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
