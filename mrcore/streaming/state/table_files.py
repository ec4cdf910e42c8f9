"""The tables with which a stream joins its rows: files in its state, which its workers map.

Each has a *version*, a number that no other table of the stream has had. The journal says which versions each epoch has
used, so a replay joins with the same rows, whatever has become of the files that the table was read from.
"""

from __future__ import annotations

import os

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_spec import Lookup

TABLES = b"tables"
"""The folder in the state."""

TABLES_SHARE = 3
"""All tables together may take a third of a stream's memory."""


def table_path(folder: bytes, version: int) -> bytes:
    """Returns the path of a table's file (:mod:`mrcore.storage.intermediate.table_file`)."""
    return os.path.join(folder, b"%d.table" % version)


def types_of(lookup: Lookup) -> tuple[list[str], list[str]]:
    """Returns the types of a table's key, and those of its other columns."""
    types = {column.name: column.type for column in lookup.columns}
    return [types[name] for _, name in lookup.on], [types[name] for _, name in lookup.taken]
