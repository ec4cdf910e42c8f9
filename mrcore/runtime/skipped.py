"""The report of the malformed rows and records that a job skipped, as dicts or as JSON Lines.

``docs/reference/formats/output.md`` describes the format.
"""

from __future__ import annotations

import os
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.engine.skipped_rows import first_rows, numbered
from mrcore.formats.discovery.inputs import OUTPUT_SKIPPED
from mrcore.storage.inputs.mapped import sample
from mrcore.storage.inputs.remote_files import local_copy

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.skipped_rows import SkippedRow, SkipReport


class Skipped(NamedTuple):
    """The malformed rows and records that a job skipped.

    Attributes:
        total: the number skipped. ``rows`` may hold only the first of them.
    """

    total: int = 0
    rows: tuple[dict[str, Any], ...] = ()

    def lines(self) -> bytes:
        """Returns the rows as lines of JSON."""
        import json

        return b"".join([json.dumps(row, ensure_ascii=False).encode() + b"\n" for row in self.rows])


class AllSkipped(Exception):
    """The cause of the ``InputError`` raised when every row is malformed. It carries the rows for ``--skipped``."""

    def __init__(self, skipped: Skipped) -> None:
        super().__init__(skipped)
        self.skipped = skipped

    def __str__(self) -> str:
        return f"{self.skipped.total:,} rows were skipped"


def skipped_of(reports: Iterable[SkipReport], count: int) -> Skipped:
    """Merges the tasks' reports of skipped rows, in input order. A row skipped by several stages counts once.

    Args:
        reports: the reports of all tasks, in stage order.
        count: the total number of rows and records that the tasks skipped, including duplicates.
    """
    unique_rows: dict[tuple[bytes, int], SkippedRow] = {}
    for row in numbered(reports):
        count -= (row.path, row.at) in unique_rows
        unique_rows.setdefault((row.path, row.at), row)
    return Skipped(count, tuple([row.as_dict() for row in first_rows(unique_rows.values())]))


def read_skipped(directory: bytes) -> tuple[dict[str, Any], ...]:
    """Returns the skipped rows that a report directory lists."""
    import json

    with local_copy(os.path.join(directory, OUTPUT_SKIPPED)) as path:
        if not os.path.isfile(path):
            return ()
        return tuple(map(json.loads, sample(path, 0, os.path.getsize(path)).splitlines()))
