"""The lookup tables of a stream's joins: files in the state directory, which workers memory-map.

Each file has a *version*, a number that is unique within the stream. The journal records the versions that each epoch
used, so a replay joins with the same rows even if the table's source files have changed.
"""

from __future__ import annotations

import os

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_spec import Lookup

TABLES = b"tables"
"""The subdirectory of the state that holds the table files."""

TABLES_SHARE = 3
"""All tables together may take a third of a stream's memory."""


def table_path(folder: bytes, version: int) -> bytes:
    """Returns the path of a table's file (:mod:`mrcore.storage.intermediate.table_file`)."""
    return os.path.join(folder, b"%d.table" % version)


def types_of(lookup: Lookup) -> tuple[list[str], list[str]]:
    """Returns the types of a table's key, and those of its other columns."""
    types = {column.name: column.type for column in lookup.columns}
    return [types[name] for _, name in lookup.on], [types[name] for _, name in lookup.taken]
