"""The task arguments of a sorted hash join. They have their own module so that the driver imports no task code."""

from __future__ import annotations

import msgspec

from mrcore.engine.operators.program import RowMerging, RowWriting
from mrcore.engine.spec import RowSource


class SortedJoin(msgspec.Struct, frozen=True, array_like=True):
    """The arguments of a sorted hash join task. The task's source is the probe side."""

    merging: RowMerging
    build: int  # the number of the build side among the join's inputs
    build_rows: RowSource  # the column files of the build side
    writing: RowWriting  # the steps from the joined rows to the output
    partitions: int  # the partition count of the shuffle whose row order is reproduced
    bytes_max: int
    # With more unmatched probe keys, the task gives up unless they repeat. A table of this size fits in the CPU cache.
    new_keys_max: int = 1 << 15
    ranges: tuple[int, int] | None = None  # (start, stop) of the key ranges to join; None: only sort the source
