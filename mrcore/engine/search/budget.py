"""Divides the memory budget of a search.

Each thread has a share for its buffers, and waiting results and held context have limits. Half of the budget is a
reserve for what exceeds a share: a very long line, or a large window of compressed data. Only the task whose output
comes next may use it, so tasks never wait for each other in a circle, and what fits does not depend on the threads.
"""

from __future__ import annotations

from mrcore.base.config import MIB, show_size
from mrcore.base.tuples import NamedTuple
from mrcore.errors import BudgetError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

PIECE_BYTES = 256 << 10
"""Read at a time. It never varies, so the lines that are found before damaged data do not depend on the budget."""

BLOCK_MAX = 4 * MIB  # searched at a time; this makes the cost of Python and of compiling for RE2 small
BLOCK_MIN = 64 << 10
# of objects, for each thread
READ_AHEAD_MIN = MIB
READ_AHEAD_MAX = 32 * MIB
WAITING_MAX = 256 * MIB
RE2_BYTES = 24 * MIB  # of pyarrow itself
RE2_THREAD_BYTES = 8 * MIB  # RE2's limit for a pattern and its automaton


class MemoryPlan(NamedTuple):
    """The sizes that fit into a budget.

    Attributes:
        block_bytes: of text that a thread searches at a time.
        spare_bytes: what is left of a thread's share.
        waiting_bytes: of results that wait for their turn.
        context_bytes: of earlier lines that are held for ``-B``.
    """

    threads: int
    block_bytes: int
    read_ahead_bytes: int
    spare_bytes: int
    reserve_bytes: int
    waiting_bytes: int
    context_bytes: int


def plan_memory(budget: int, threads: int, *, copies: int, table_bytes: int, has_regex: bool) -> MemoryPlan:
    """Returns the plan for at most so many threads.

    Args:
        copies: bytes of memory for each byte of a block.
        table_bytes: what the patterns take.

    Raises:
        BudgetError: not even one thread fits.
    """
    shared_bytes = table_bytes + (RE2_BYTES if has_regex else 0)
    fixed_bytes = 2 * PIECE_BYTES + (RE2_THREAD_BYTES if has_regex else 0)
    share_min = fixed_bytes + READ_AHEAD_MIN + copies * BLOCK_MIN
    available = budget - shared_bytes
    for_threads = available * 3 // 8
    if for_threads < share_min:
        needed_mib = (shared_bytes + share_min * 8 // 3) // MIB + 1
        raise BudgetError(f"not enough memory: the budget is {show_size(budget)}: raise --memory to {needed_mib}MiB")
    threads = max(1, min(threads, for_threads // share_min))
    surplus = for_threads // threads - share_min
    block_bytes = min(BLOCK_MAX, BLOCK_MIN + surplus // 4 // copies)
    read_ahead_bytes = min(READ_AHEAD_MAX, READ_AHEAD_MIN + surplus // 8)
    spare_bytes = for_threads // threads - fixed_bytes - copies * block_bytes - read_ahead_bytes
    waiting_bytes = min(WAITING_MAX, available // 16)
    return MemoryPlan(
        threads, block_bytes, read_ahead_bytes, spare_bytes, available // 2, waiting_bytes, available // 16
    )


class Allowance:
    """The memory that the search of one file takes beyond the blocks of its thread.

    Args:
        wait_for_turn: returns when all earlier output has been written.
    """

    def __init__(self, plan: MemoryPlan, wait_for_turn: Callable[[], None], name: bytes) -> None:
        self._plan = plan
        self._wait_for_turn = wait_for_turn
        self._name = name
        self._codec_bytes = 0

    def add_codec(self, kind: str, size: int) -> None:
        """Takes the memory of a decompressor. It may wait, and raises BudgetError if that is too much."""
        self._take(size, f"{kind} data")
        self._codec_bytes = size

    def add_line(self, size: int, copies: int) -> None:
        """Takes the memory for a line that is longer than a block, in place of that for an earlier one."""
        self._take(self._codec_bytes + size * copies, "a long line")

    def _take(self, size: int, what: str) -> None:
        if size > self._plan.reserve_bytes:
            remedy = f"it needs {show_size(size)} or more, and may take half of the budget: raise --memory"
            raise BudgetError(f"not enough memory for {what}: {shown(self._name)}: {remedy}")
        if size > self._plan.spare_bytes:
            self._wait_for_turn()
