"""Lays out a table for a terminal, so that no line is wider than the terminal and no value controls it.

The widest columns are shortened first. Columns that still do not fit are left out, and a last line names them.
"""

from __future__ import annotations

import os
import sys

from mrcore.errors import shown
from mrcore.runtime.progress.status_line import COLUMNS, cells_of, fitting

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

GAP = "  "
NARROWEST = 12  # cells, to which a column of text may be shortened


def terminal_width() -> int | None:
    """Returns the width of standard output; None if that is no terminal."""
    try:
        return (os.get_terminal_size(sys.stdout.fileno()).columns or COLUMNS) if sys.stdout.isatty() else None
    except (AttributeError, OSError, ValueError):
        return None


def fit_table(lines: Sequence[Sequence[str]], width: int, *, whole: Collection[int] = ()) -> list[str]:
    """Returns the lines of a table with aligned columns.

    Args:
        lines: the cells; the first line has the names of the columns.
        whole: the indices of columns, such as numbers, that are aligned to the right and rather left out than cut.
    """
    cells = [[printable(text[: 4 * width]) for text in line] for line in lines]
    widths = [max(map(cells_of, column)) for column in zip(*cells, strict=True)]
    least = [most if index in whole else min(most, NARROWEST) for index, most in enumerate(widths)]
    count = 0
    used = -len(GAP)
    while count < len(least) and (not count or used + len(GAP) + least[count] <= width):
        used += len(GAP) + least[count]
        count += 1
    room = width - len(GAP) * (count - 1)
    limit = width
    while limit > NARROWEST and sum([max(least[at], min(widths[at], limit)) for at in range(count)]) > room:
        limit -= 1
    widths = [min(width, max(least[at], min(widths[at], limit))) for at in range(count)]
    made = [
        GAP.join([_padded(line[at], widths[at], to_right=at in whole) for at in range(count)]).rstrip()
        for line in cells
    ]
    if hidden := cells[0][count:] if cells else []:
        made.append(cut(f"and {len(hidden):,} more column{'s' if len(hidden) > 1 else ''}: {', '.join(hidden)}", width))
    return made


def printable(text: str) -> str:
    """Returns a text with escapes for control characters, and for those that standard output cannot encode."""
    return shown(text).encode(_encoding(), "backslashreplace").decode(_encoding())


def cut(text: str, width: int) -> str:
    """Returns a printable text, or its beginning and a mark if it takes more than ``width`` cells."""
    if cells_of(text) <= width:
        return text
    return fitting(text, width - 1) + ("…" if printable("…") == "…" else "~")


def _padded(text: str, width: int, *, to_right: bool) -> str:
    text = cut(text, width)
    spaces = " " * (width - cells_of(text))
    return spaces + text if to_right else text + spaces


def _encoding() -> str:
    return getattr(sys.stdout, "encoding", None) or "utf-8"
