"""Projects rows onto the columns known before the job runs, and reports any extra keys.

The schema of JSON lines is inferred from the start of the files, so later rows may have keys that it lacks.
"""

from __future__ import annotations

from typing import Any

from mrcore.engine.functions.row_makers import RowMaker
from mrcore.formats.row_form import Column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.context import Context


class KnownColumns(RowMaker):
    """Yields each row with only the given columns, and records the first dropped key and its location."""

    columns: tuple[Column, ...]

    def __init__(self, columns: tuple[Column, ...]) -> None:
        self.columns = columns
        self.names = tuple([column.name for column in columns])

    def __reduce__(self) -> tuple[type[KnownColumns], tuple[Any, ...]]:
        return KnownColumns, (self.columns,)

    def __repr__(self) -> str:
        return f"select({', '.join(self.names)})"

    def __call__(self, row: dict[str, Any], ctx: Context | None = None) -> tuple[dict[str, Any]]:
        if len(row) == len(self.names):
            return (row,)
        projected = {name: row[name] for name in self.names}
        if ctx is not None and not ctx.other_key:
            key = next(name for name in row if name not in projected)
            ctx.leave_out_key(f"{key!r}" if ctx.input.path is None else f"{key!r} in {ctx.input}")
        return (projected,)


class WithoutColumns(RowMaker):
    """Removes temporary columns. Unlike a projection it keeps other keys, and the fields inside objects stay known."""

    columns: tuple[Column, ...]

    def __init__(self, columns: tuple[Column, ...], inner: tuple[Column, ...], dropped: tuple[str, ...]) -> None:
        self.columns = columns
        self.inner = inner
        self.dropped = dropped

    def __repr__(self) -> str:
        return f"drop({', '.join(self.dropped)})"

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        return {name: value for name, value in row.items() if name not in self.dropped}
