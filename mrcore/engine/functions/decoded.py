"""The functions that decode the elements of ``read_text(delimiter=...)`` and ``read_whole_files()``."""

from __future__ import annotations

import os
from typing import Any

from mrcore.errors import shown
from mrcore.kernels.python.chain import YieldError


class Record:
    """Decodes one record of ``read_text(delimiter=...)``, if an encoding is set.

    Its presence in a plan also stops the planner from treating the records as lines.
    """

    def __init__(self, encoding: str | None, errors: str) -> None:
        self.encoding = encoding
        self.errors = errors
        self.element_type = "bytes" if encoding is None else "str"

    def __call__(self, record: bytes) -> bytes | str:
        if self.encoding is None:
            return record
        try:
            return record.decode(self.encoding, self.errors)
        except UnicodeDecodeError as error:
            raise _undecodable("a record", error, "read_text") from None

    def __repr__(self) -> str:
        return "records()" if self.encoding is None else f"decode({self.encoding!r})"


class FileContent:
    """Converts a row to ``(path, content)``. The row holds the bytes of both as Latin-1, so that it is valid JSON."""

    element_type = "pairs"

    def __init__(self, encoding: str | None, errors: str) -> None:
        self.encoding = encoding
        self.errors = errors

    def __call__(self, row: dict[str, Any]) -> tuple[str, bytes | str]:
        path = row["id"].encode("latin-1")
        content = row["text"].encode("latin-1")
        try:
            return os.fsdecode(path), content if self.encoding is None else content.decode(self.encoding, self.errors)
        except UnicodeDecodeError as error:
            raise _undecodable(shown(path), error, "read_whole_files") from None

    def __repr__(self) -> str:
        return f"path_and_content(encoding={self.encoding!r})"


def _undecodable(source: str, error: UnicodeDecodeError, reader: str) -> YieldError:
    remedy = f"pass another encoding to {reader}(), or encoding=None for bytes, or errors='replace'"
    return YieldError(f"not {error.encoding}: byte {error.start} of {source}: {remedy}")
