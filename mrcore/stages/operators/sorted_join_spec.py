"""What the driver tells a task of a sorted hash join. It stands apart, so that the driver loads no code of tasks."""

from __future__ import annotations

import msgspec

from mrcore.engine.operators.program import RowMerging, RowWriting
from mrcore.engine.spec import RowSource


class SortedJoin(msgspec.Struct, frozen=True, array_like=True):
    """The arguments of a task, whose source is the probe side."""

    merging: RowMerging
    build: int  # the number of the build side among the join's inputs
    build_rows: RowSource  # its column files
    writing: RowWriting  # from the joined rows to the output
    partitions: int  # of the shuffle whose order the rows get
    bytes_max: int
    new_keys_max: int = 1 << 15  # whose hash table stays in the cache
    ranges: tuple[int, int] | None = None  # the first and the stop of its key ranges; None: it only sorts its source
