"""Formats tables, durations and percentages for people."""

from __future__ import annotations

from mrcore.errors import shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


def table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> list[str]:
    """Returns lines with aligned columns. Columns of numbers are aligned to the right."""
    columns = list(zip(head, *rows, strict=True))
    widths = [max(map(len, column)) for column in columns]
    numeric_columns = [
        all(cell.replace(",", "").replace(".", "").isdecimal() for cell in column[1:]) for column in columns
    ]
    return [
        "  ".join(
            cell.rjust(width) if is_numeric else cell.ljust(width)
            for cell, width, is_numeric in zip(row, widths, numeric_columns, strict=True)
        ).rstrip()
        for row in (head, *rows)
    ]


def format_elapsed(seconds: float) -> str:
    """Returns a duration in a readable form: ``0.3 s``, ``4 min 05 s``, ``2 h 03 min``."""
    if seconds < 60:
        return f"{seconds:.1f} s"
    minutes = int(seconds) // 60
    return f"{minutes} min {int(seconds) % 60:02d} s" if minutes < 60 else f"{minutes // 60} h {minutes % 60:02d} min"


def progress_text(tasks: dict[str, tuple[int, int]]) -> str:
    """Formats the (done, total) task counts of each phase as text such as ``map 100 %, reduce 40 %``."""
    shares = ((name, 100 * done // total if total else 100) for name, (done, total) in tasks.items())
    return ", ".join(f"{shown(name)} {share} %" for name, share in shares)
