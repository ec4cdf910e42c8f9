"""Divides the files of an extraction among tasks. No file is cut, because only its beginning is sure to be a record."""

from __future__ import annotations

from mrcore.base.config import KIB, MIB
from mrcore.engine.spec import Span
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.input_splits import Splits

GROUP_BYTES = 32 * MIB  # of whole files that become one output file
FILE_COST = 8 * KIB  # what opening a file counts for, which limits a group to 4,096 files
SHARED_BYTES = 4 * MIB  # the most of small WARC files in one task


def split_files(found: Splits, kind: str, slots: int, tasks_max: int) -> Splits:
    """Returns the inputs with their tasks.

    A task of whole files writes one output file, so these tasks depend on the files alone. Their spans have the number
    of that file as their ``document``.
    """
    is_grouped = kind == "files"
    limit = GROUP_BYTES if is_grouped else min(SHARED_BYTES, found.size // (4 * slots))
    limit = max(limit, 2 * (found.size + FILE_COST * len(found.inputs)) // (tasks_max - 1))
    tasks: list[list[Span]] = []
    room = 0
    for number, source in enumerate(found.inputs):
        cost = source.bytes + FILE_COST
        if cost > room:
            tasks.append([])
            room = limit
        room -= cost
        size = source.size or 0
        document = len(tasks) - 1 if is_grouped else number
        span = Span(source.path, 0, size, size, document, source.raw, source.state, source.packing, copy=source.copy)
        tasks[-1].append(span)
    if len(tasks) > tasks_max:
        raise UsageError(f"too many files for one job: {len(found.inputs):,}: divide them among several jobs")
    return found._replace(tasks=list(map(tuple, tasks)), split_bytes=limit, is_equal=False)
