"""Adds the columns that models compute to the documents of a batch, for the output and for later steps."""

from __future__ import annotations

import msgspec

from mrcore.errors import InputError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.corpus.scan import Scan
    from mrcore.corpus.steps import Step


def check_new(scan: Scan, step: Step) -> None:
    """Raises ``InputError`` if a document of the batch already has a column that ``step`` adds."""
    for name, _ in step.new_columns:
        if any(scan.batch.column(scan.names.index(name))):
            remedy = "choose another name with --column (column=)"
            raise InputError(f"column {name!r} exists already: {shown(scan.span.path)}: {remedy}")


def add_column(scan: Scan, name: str, values: Sequence[bytes | None]) -> None:
    """Adds a column of JSON-encoded values to the batch. A value is None if the model did not see the document."""
    batch = scan.batch
    key = msgspec.json.encode(name) + b":"
    members = [key + (value or b"null") for value in values]
    if batch.added is not None:
        members = [b"%b,%b" % pair for pair in zip(batch.added, members, strict=True)]
    batch.added = members
    for field, field_name in enumerate(scan.names):
        if field_name == name:
            batch.columns[field] = [value or b"null" for value in values]
        elif field_name.startswith(f"{name}."):
            path = field_name[len(name) + 1 :].split(".")
            batch.columns[field] = [_member(value, path) for value in values]


def _member(raw_json: bytes | None, path: Sequence[str]) -> bytes:
    """Returns the JSON of the nested member at ``path``, or empty bytes if it does not exist."""
    value = msgspec.json.decode(raw_json or b"null")
    for key in path:
        if not isinstance(value, dict) or key not in value:
            return b""
        value = value[key]
    return msgspec.json.encode(value)
