"""Adds the columns of models to the documents of a batch, for the output and for the steps that follow."""

from __future__ import annotations

import msgspec

from mrcore.errors import InputError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.corpus.scan import Scan
    from mrcore.corpus.steps import Step


def check_new(scan: Scan, step: Step) -> None:
    """Raises ``InputError`` if a document of the batch has a column already that a step adds."""
    for name, _ in step.new_columns:
        if any(scan.batch.column(scan.names.index(name))):
            how = "name another with --column (column=)"
            raise InputError(f"column {name!r} exists already: {shown(scan.span.path)}: {how}")


def add_column(scan: Scan, name: str, values: Sequence[bytes | None]) -> None:
    """Adds a value in JSON to each document. It is None for those that the model has not seen."""
    batch = scan.batch
    key = msgspec.json.encode(name) + b":"
    members = [key + (value or b"null") for value in values]
    if batch.added is not None:
        members = [b"%b,%b" % both for both in zip(batch.added, members, strict=True)]
    batch.added = members
    for field, wanted in enumerate(scan.names):
        if wanted == name:
            batch.columns[field] = [value or b"null" for value in values]
        elif wanted.startswith(f"{name}."):
            path = wanted[len(name) + 1 :].split(".")
            batch.columns[field] = [_member(value, path) for value in values]


def _member(written: bytes | None, path: Sequence[str]) -> bytes:
    value = msgspec.json.decode(written or b"null")
    for key in path:
        if not isinstance(value, dict) or key not in value:
            return b""
        value = value[key]
    return msgspec.json.encode(value)
