"""The least memory, in bytes, with which each part of a task can work.

The planner reads these to divide a budget. They are apart from the code that they describe, so that it need not load
that code.
"""

from __future__ import annotations

from mrcore.kernels.shuffle.sort_buffer import bytes_min

MERGE_LEAST = 2 << 20
COMBINER_LEAST = 4 << 20
EXPANDED_BYTES = 1 << 20  # for the buffers into which expanders write keys before they are counted
GROUPS_SHARE = 2  # the groups that a reduce task makes of its rows may take half of the memory
SESSION_SHARES = 3  # for the merge, for the sort buffer, and for rows of a key whose session is not decided
READ_AHEAD_LEAST = 2 << 20
READ_AHEAD_MOST = 96 << 20
READ_AHEAD_SHARE = 8
UPLOAD_BYTES = 20 << 20  # the parts of an upload that are in flight, when the task holds nothing else


def read_ahead_bytes(memory: int) -> int:
    """Returns how much of its memory a task that reads objects takes for that."""
    return min(READ_AHEAD_MOST, max(READ_AHEAD_LEAST, memory // READ_AHEAD_SHARE))


def with_read_ahead(least: int) -> int:
    """Returns the memory of which so many bytes are left beside :func:`read_ahead_bytes`."""
    return least + min(READ_AHEAD_MOST, max(READ_AHEAD_LEAST, least // (READ_AHEAD_SHARE - 1) + 1))


def combiner_least(partitions: int) -> int:
    """Returns that of :class:`mrcore.engine.text.combiner.Combiner`."""
    return max(COMBINER_LEAST, 2 * bytes_min(partitions))


def grouper_least(partitions: int) -> int:
    """Returns that of :class:`mrcore.engine.rows.grouper.Grouper`."""
    return max(2 * COMBINER_LEAST, 3 * bytes_min(partitions))


def grouped_merge_least(partitions: int) -> int:
    """Returns that of a task of :mod:`mrcore.stages.operators.grouped_merge`."""
    return GROUPS_SHARE * max(grouper_least(partitions), MERGE_LEAST)


def session_merge_least(partitions: int) -> int:
    """Returns that of a task of :mod:`mrcore.stages.aggregate.session_merge`."""
    return SESSION_SHARES * max(bytes_min(partitions), MERGE_LEAST)


def top_filter_bytes(spare_bytes: int) -> int:
    """Returns how much of a task's spare memory the candidates of a top-N filter may take: enough for 100,000 rows."""
    return min(64 << 20, max(0, spare_bytes) // 16)
