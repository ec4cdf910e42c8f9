"""The minimum memory, in bytes, that each component of a task needs.

The planner uses these values to divide a memory budget. They are kept separate from the components, so that the planner
need not import those.
"""

from __future__ import annotations

from mrcore.kernels.shuffle.sort_buffer import bytes_min

# The minimum memory of a merge of sorted runs, and of a combiner.
MERGE_LEAST = 2 << 20
COMBINER_LEAST = 4 << 20
EXPANDED_BYTES = 1 << 20  # the buffers into which expanders write keys before they are counted
GROUPS_SHARE = 2  # a reduce task that groups its output rows may use half of its memory for the groups
SESSION_SHARES = 3  # one share each for the merge, the sort buffer, and the rows of a key whose session is undecided
# Read-ahead from object stores uses an eighth of a task's memory, within these bounds.
READ_AHEAD_LEAST = 2 << 20
READ_AHEAD_MOST = 96 << 20
READ_AHEAD_SHARE = 8
UPLOAD_BYTES = 20 << 20  # the in-flight parts of an upload, which starts after the task has freed its other memory


def read_ahead_bytes(memory: int) -> int:
    """Returns how much of a task's ``memory`` is used for read-ahead from object stores."""
    return min(READ_AHEAD_MOST, max(READ_AHEAD_LEAST, memory // READ_AHEAD_SHARE))


def with_read_ahead(working_bytes: int) -> int:
    """Returns the task memory that leaves ``working_bytes`` after :func:`read_ahead_bytes` is subtracted."""
    return working_bytes + min(READ_AHEAD_MOST, max(READ_AHEAD_LEAST, working_bytes // (READ_AHEAD_SHARE - 1) + 1))


def combiner_least(partitions: int) -> int:
    """Returns the minimum memory of a :class:`mrcore.engine.text.combiner.Combiner`."""
    return max(COMBINER_LEAST, 2 * bytes_min(partitions))


def grouper_least(partitions: int) -> int:
    """Returns the minimum memory of a :class:`mrcore.engine.rows.grouper.Grouper`."""
    return max(2 * COMBINER_LEAST, 3 * bytes_min(partitions))


def grouped_merge_least(partitions: int) -> int:
    """Returns the minimum memory of a reduce task that merges sorted runs and groups the resulting rows."""
    return GROUPS_SHARE * max(grouper_least(partitions), MERGE_LEAST)


def session_merge_least(partitions: int) -> int:
    """Returns the minimum memory of a reduce task that merges partial session windows into sessions."""
    return SESSION_SHARES * max(bytes_min(partitions), MERGE_LEAST)


def top_filter_bytes(spare_bytes: int) -> int:
    """Returns how much of a task's spare memory the candidates of a top-N filter may take: enough for 100,000 rows."""
    return min(64 << 20, max(0, spare_bytes) // 16)
