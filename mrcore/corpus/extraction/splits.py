"""Assigns whole files to extraction tasks. Files are never split: only a file's start is a known record boundary."""

from __future__ import annotations

from mrcore.base.config import KIB, MIB
from mrcore.engine.spec import Span
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.input_splits import Splits

GROUP_BYTES = 32 * MIB  # the total size of the whole files that go into one output file
FILE_COST = 8 * KIB  # the cost of opening a file, in bytes; limits a group to 4,096 files
SHARED_BYTES = 4 * MIB  # the maximum total size of small WARC files in one task


def split_files(splits: Splits, kind: str, slots: int, tasks_max: int) -> Splits:
    """Returns ``splits`` with the input files grouped into tasks.

    For the kind ``files``, each task writes one output file, so the grouping depends only on the inputs and not on
    ``slots``. The ``document`` of each span is then the number of that output file.
    """
    is_grouped = kind == "files"
    limit = GROUP_BYTES if is_grouped else min(SHARED_BYTES, splits.size // (4 * slots))
    limit = max(limit, 2 * (splits.size + FILE_COST * len(splits.inputs)) // (tasks_max - 1))
    tasks: list[list[Span]] = []
    capacity_left = 0
    for number, source in enumerate(splits.inputs):
        cost = source.bytes + FILE_COST
        if cost > capacity_left:
            tasks.append([])
            capacity_left = limit
        capacity_left -= cost
        size = source.size or 0
        document = len(tasks) - 1 if is_grouped else number
        span = Span(source.path, 0, size, size, document, source.raw, source.state, source.packing, copy=source.copy)
        tasks[-1].append(span)
    if len(tasks) > tasks_max:
        raise UsageError(f"too many files for one job: {len(splits.inputs):,}: divide them among several jobs")
    return splits._replace(tasks=list(map(tuple, tasks)), split_bytes=limit, is_equal=False)
