"""The input of a reduce task with a program: sorted runs of pairs, or buckets of flat rows."""

from __future__ import annotations

import contextlib
import sys

from mrcore.engine.rows.spilled_rows import HELD_SHARE, SpilledRows
from mrcore.engine.shuffle.merging import merge_memory
from mrcore.engine.shuffle.reduce_input import open_merge
from mrcore.kernels.shuffle.flat_rows import RowLayout, ShuffledRows, tagged_blocks

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.operators.program import RowMerging, RowShuffle
    from mrcore.engine.shuffle.merging import Merging
    from mrcore.engine.spec import TaskSpec

GROUP_SHARE = 6  # the merge leaves 1/6 of the task's memory for the values of one key
# The group buffer limit if only one function reads a group. That function can only pass the group on to the output, and
# copying more would slow down its single pass.
PASSED_GROUP_BYTES = 16 << 20


class ProgramInput:
    """The sorted records of a reduce task, which are read once: as rows by native code, or as pairs by functions.

    Args:
        rereads_groups: whether several functions may read a group's values, so that the merge must leave memory for
            them.

    Attributes:
        merging: the merge, with the statistics of its runs.
        spill, held_max: the right rows of one join key spill to ``spill`` beyond ``held_max`` bytes.
        group_bytes_max: the memory left to buffer a group for a second function.
    """

    def __init__(self, merging: Merging, shuffle: RowShuffle | None, held_max: int, rereads_groups: bool) -> None:
        memory = merging.limits.memory
        # Merging large records needs the whole budget.
        has_large_records = any(run.segment.block_max > memory // 16 for run in merging.runs)
        if rereads_groups and not has_large_records:
            merging.limits = merging.limits._replace(memory=memory - memory // GROUP_SHARE)
        self._layouts = [RowLayout(*arguments) for arguments in shuffle.layouts] if shuffle is not None else []
        self._buckets = merging.sorted_buckets() if merging.kind == "buckets" else None
        if self._buckets is not None and shuffle is not None and shuffle.best:
            from mrcore.kernels.groupby.top_rows import TopRecords

            self._buckets = TopRecords(self._buckets, self._layouts, min(shuffle.best, sys.maxsize))
        self._records = self._buckets or merging.final("records", None)
        self.merging = merging
        self.spill = SpilledRows(merging.next_path(), merging.disk)
        self.held_max = held_max
        self.group_bytes_max = max(0, memory - held_max - merge_memory(merging.runs, merging.limits, merging.kind))
        if not rereads_groups:
            self.group_bytes_max = min(self.group_bytes_max, PASSED_GROUP_BYTES)

    @property
    def records(self) -> int:
        """The number of records read so far."""
        return self._records.records_in

    def pairs(self) -> Iterable[bytes | memoryview]:
        """Returns blocks of records with the values of :mod:`mrcore.kernels.python.codec`."""
        return self._records if self._buckets is None else tagged_blocks(self._buckets, self._layouts)

    def rows(self, merging: RowMerging) -> ShuffledRows:
        """Returns the output rows of the native sort, top-N or join."""
        assert self._buckets is not None
        if not merging.how:
            (layout,) = self._layouts
            return ShuffledRows(self._buckets, layout)
        right, left = self._layouts
        return ShuffledRows(
            self._buckets, left, right, merging.how, merging.taken, merging.keys, self.spill, self.held_max
        )


@contextlib.contextmanager
def open_input(
    spec: TaskSpec, env: TaskEnv, memory: int, shuffle: RowShuffle | None, *, rereads_groups: bool = False
) -> Iterator[ProgramInput]:
    """Returns the input of a reduce task that runs a program. It holds at most ``memory`` bytes."""
    has_rows = shuffle is not None
    held_max = memory // HELD_SHARE
    with open_merge(spec, env, memory - (held_max if has_rows else 0), "buckets" if has_rows else "values") as merging:
        program_input = ProgramInput(merging, shuffle, held_max, rereads_groups)
        with program_input.spill:
            yield program_input
