"""Finds where the rows that functions write pass from one folder of the output to the next."""

from __future__ import annotations

from typing import Any

from mrcore.formats.discovery.folders import folder_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable


class FolderRow:
    """Returns a row without the columns that its folder stands for.

    Args:
        by: these columns.

    Attributes:
        end_folder: is called with a folder when all its rows have passed; the last one is for the caller to end.
        folder: of the last row; empty before the first one.
    """

    def __init__(self, by: tuple[str, ...]) -> None:
        self.by = by
        self.folder = ""
        self.end_folder: Callable[[str], None] = lambda folder: None
        self._values: tuple[Any, ...] | None = None

    def __reduce__(self) -> tuple[type[FolderRow], tuple[tuple[str, ...]]]:
        return FolderRow, (self.by,)

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        values = tuple([row[name] for name in self.by])
        if values != self._values:
            self._values = values
            folder = folder_of(self.by, values)
            if self.folder not in ("", folder):
                self.end_folder(self.folder)
            self.folder = folder
        return {name: value for name, value in row.items() if name not in self.by}
