"""Python functions that turn text, counts and indexes into rows, and back; see :mod:`mrcore.plan.text_rows`."""

from __future__ import annotations

from typing import Any

from mrcore.engine.functions.row_makers import RowMaker
from mrcore.formats.row_form import Column
from mrcore.kernels.python.groups import Values

WORD = Column("word", "string")
FILE = Column("file", "string")
COUNT = Column("count", "int")


class TextRow(RowMaker):
    """Converts a line, a word or a pair to a row. Bytes are decoded to str unless their column is binary.

    Args:
        is_typed: whether ``parts`` is the schema of the rows. Otherwise the rows have no schema.
    """

    is_implied = True

    def __init__(self, parts: tuple[Column, ...], is_typed: bool = True) -> None:
        self.parts = parts
        self.columns = parts if is_typed else None

    @property
    def is_typed(self) -> bool:
        """Whether the rows have a schema."""
        return self.columns is not None

    def __repr__(self) -> str:
        return f"rows of {', '.join(column.name for column in self.parts)}"

    def __call__(self, element: Any) -> Any:
        parts = (element,) if len(self.parts) == 1 else element
        row = {}
        for column, value in zip(self.parts, parts, strict=True):
            if type(value) is bytes and column.type != "binary":
                try:
                    value = value.decode()
                except UnicodeDecodeError:
                    from mrcore.engine.parts.key_rows import not_utf8

                    raise not_utf8(column.name, value) from None
            row[column.name] = list(value) if type(value) is Values else value
        return row


class PostingRows(TextRow):
    """Returns a row for each file of a word in an index."""

    def __call__(self, entry: tuple[Any, list[Any]]) -> Any:
        word, files = entry
        row = super().__call__
        return [row((word, *file) if isinstance(file, tuple) else (word, file)) for file in files]


class TextOfRow:
    """Converts a row of text to its value, or to an empty line if that is null; see :mod:`mrcore.plan.row_lines`.

    Other elements, which a union may have, are unchanged.

    Args:
        names: the names that the only column of such a row may have.
        is_bytes: whether to encode strings.
    """

    def __init__(self, names: tuple[str, ...], is_bytes: bool) -> None:
        self.names = names
        self.is_bytes = is_bytes

    def __repr__(self) -> str:
        return "text of rows"

    def __call__(self, element: Any) -> Any:
        if type(element) is not dict or len(element) != 1:
            return element
        ((name, value),) = element.items()
        if name not in self.names:
            return element
        value = "" if value is None else value
        return value.encode() if self.is_bytes and type(value) is str else value
