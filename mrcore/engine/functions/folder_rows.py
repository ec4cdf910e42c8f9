"""Detects where the rows written by Python steps move from one partition directory of the output to the next."""

from __future__ import annotations

from typing import Any

from mrcore.formats.discovery.folders import folder_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable


class FolderRow:
    """Removes the partition columns from each row, and tracks the output directory that they select.

    Args:
        by: the partition columns.

    Attributes:
        end_folder: called with a directory after its last row. The caller must end the final directory itself.
        folder: the directory of the most recent row; empty before the first row.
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
