"""The ``skip_bad`` limit: how many malformed rows may be skipped, as a count or as a rate."""

from __future__ import annotations

import re

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

SKIPS_MAX = 1_000_000
ROWS_MIN = 1000
"""A rate is applied to at least this many rows, so that one bad row at the start does not exceed it."""
BLOCK_ROWS = 50_000
"""A stream measures its rate of bad rows over the current and the previous block of this many rows."""
_MILLION = 1_000_000


class SkipLimit(NamedTuple):
    """How many bad rows may be skipped. At most one field is nonzero.

    Attributes:
        rows: the limit as a total count.
        per_million: the limit as a rate, per million rows read.
    """

    rows: int = 0
    per_million: int = 0

    def __bool__(self) -> bool:
        return bool(self.rows or self.per_million)

    def __str__(self) -> str:
        return repr(f"{self.per_million / 10_000:g}%") if self.per_million else str(self.rows)

    def allowed_among(self, rows: int) -> int:
        """Returns how many bad rows the rate allows among ``rows`` rows; at least 1."""
        return max(1, self.per_million * max(rows, ROWS_MIN) // _MILLION)

    def stream_objection(self, bad: int, rows: int, next_number: Callable[[], int]) -> str:
        """Returns the reason why a stream may not skip a bad row, or "" if it may.

        Args:
            bad: the number of recent bad rows, including this one.
            rows: the number of recent rows.
            next_number: counts this row, and returns the stream's total number of bad rows.
        """
        if not self:
            return "To skip such rows, start the stream again with skip_bad=100 or with a rate, such as skip_bad='1%'"
        if self.per_million and bad > self.allowed_among(ROWS_MIN + rows):
            suggested = SkipLimit(per_million=min(1_000_000, 10 * self.per_million))
            return (
                f"{bad:,} of the last {rows:,} rows are bad, which is more than skip_bad={self} allows. To continue, "
                f"start the stream again with a higher rate, such as skip_bad={suggested}"
            )
        if self.rows and (total := next_number()) > self.rows:
            suggested = SkipLimit(10 * total) if 10 * total <= SKIPS_MAX else SkipLimit(per_million=10_000)
            return (
                f"This is bad row {total:,} since the stream began, which is more than skip_bad={self} allows. To "
                f"continue, start the stream again with a higher number or a rate, such as skip_bad={suggested}"
            )
        return ""


def parse_skip_bad(value: object) -> SkipLimit:
    """Parses a ``skip_bad`` value: a row count, or a percentage such as ``"0.5%"``.

    Raises:
        UsageError: the value has neither form, or is out of range.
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
    """Converts the text of ``--skip-bad`` to an int if it is one, and otherwise returns it unchanged."""
    return int(text) if re.fullmatch(r"[-+]?[0-9]{1,30}", text) else text
