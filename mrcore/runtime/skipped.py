"""The list of the rows and records that a job left out, as users see it: a dict of each, or a line of JSON.

``docs/reference/formats/output.md`` describes it.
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
    """What a job left out.

    Attributes:
        total: how many rows and records, of which ``rows`` has the first ones.
    """

    total: int = 0
    rows: tuple[dict[str, Any], ...] = ()

    def lines(self) -> bytes:
        """Returns the rows as lines of JSON."""
        import json

        return b"".join([json.dumps(row, ensure_ascii=False).encode() + b"\n" for row in self.rows])


class AllSkipped(Exception):
    """The cause of the ``InputError`` of a job that has only malformed rows. ``--skipped`` still lists these."""

    def __init__(self, skipped: Skipped) -> None:
        super().__init__(skipped)
        self.skipped = skipped

    def __str__(self) -> str:
        return f"{self.skipped.total:,} rows were skipped"


def skipped_of(reports: Iterable[SkipReport], count: int) -> Skipped:
    """Returns what was left out, in the order of the input. A row that several stages have read is there once.

    Args:
        reports: of all tasks, stage by stage.
        count: how many rows and records the tasks left out.
    """
    found: dict[tuple[bytes, int], SkippedRow] = {}
    for row in numbered(reports):
        count -= (row.path, row.at) in found
        found.setdefault((row.path, row.at), row)
    return Skipped(count, tuple([row.as_dict() for row in first_rows(found.values())]))


def read_skipped(folder: bytes) -> tuple[dict[str, Any], ...]:
    """Returns the rows that the job left out whose output is in a folder."""
    import json

    with local_copy(os.path.join(folder, OUTPUT_SKIPPED)) as path:
        if not os.path.isfile(path):
            return ()
        return tuple(map(json.loads, sample(path, 0, os.path.getsize(path)).splitlines()))
