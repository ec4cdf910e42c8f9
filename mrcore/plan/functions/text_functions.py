"""Python functions that turn text, counts and indexes into rows; see :mod:`mrcore.plan.text_rows`."""

from __future__ import annotations

from typing import Any

from mrcore.plan.functions.row_makers import Named


class TextRow(Named):
    """Returns the row of a line, a word or a pair."""

    remedy = "it is not UTF-8: give read_text() its encoding, or encoding='utf-8' and errors='replace'"

    def __reduce__(self) -> tuple[type[Named], tuple[Any, ...]]:
        return type(self), (self.columns,)

    def __repr__(self) -> str:
        return f"rows of {', '.join(column.name for column in self.columns)}"


class PostingRows(TextRow):
    """Returns a row for each file of a word in an index."""

    def __call__(self, entry: tuple[Any, list[Any]]) -> Any:
        word, files = entry
        row = super().__call__
        return [row((word, *file) if isinstance(file, tuple) else (word, file)) for file in files]
