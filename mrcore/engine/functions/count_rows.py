"""Converts the ``(key, count)`` results of a command to rows, for tabular output formats."""

from __future__ import annotations

from typing import Any

from mrcore.engine.functions.row_makers import Named
from mrcore.formats.row_form import Column


class CountRow(Named):
    """Returns the row of a key and its count. ``key`` names the first column."""

    remedy = "it is not UTF-8: write --to tsv, which keeps all bytes, or convert the input with iconv"

    def __init__(self, key: str) -> None:
        super().__init__((Column(key, "string"), Column("count", "int")))

    @property
    def key(self) -> str:
        """The name of the key column."""
        return self.columns[0].name

    def __reduce__(self) -> tuple[type[Named], tuple[Any, ...]]:
        return CountRow, (self.key,)
