"""Divides the memory budget of a search.

Each thread has a share for its buffers. Queued results and retained context lines have their own limits. Half of the
budget is a reserve for anything that exceeds a thread's share: a very long line, or a large decompression window. Only
the task whose output comes next may use the reserve. Tasks therefore cannot deadlock, and whether an input fits does
not depend on the number of threads.
"""

from __future__ import annotations

from mrcore.base.config import MIB, show_size
from mrcore.base.tuples import NamedTuple
from mrcore.errors import BudgetError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

PIECE_BYTES = 256 << 10
"""The bytes per read. It is fixed, so that the lines found before corrupt data do not depend on the budget."""

BLOCK_MAX = 4 * MIB  # the maximum bytes searched at a time, which amortize Python's overhead and RE2's compilation
BLOCK_MIN = 64 << 10  # the bytes searched at a time under the smallest memory budget
# The bounds on each thread's read-ahead from an object store.
READ_AHEAD_MIN = MIB
READ_AHEAD_MAX = 32 * MIB
# The maximum bytes of results that are queued for output.
WAITING_MAX = 256 * MIB
RE2_BYTES = 24 * MIB  # the memory of the pyarrow library itself
RE2_THREAD_BYTES = 8 * MIB  # RE2's limit for a pattern and its automaton


class MemoryPlan(NamedTuple):
    """The division of a search's memory budget.

    Attributes:
        block_bytes: the text that a thread searches at a time.
        spare_bytes: the unassigned rest of a thread's share.
        reserve_bytes: the memory for a long line or a decompressor that exceeds ``spare_bytes``.
        waiting_bytes: the limit for results that are queued for output.
        context_bytes: the limit for earlier lines that are retained for ``-B``.
    """

    threads: int
    block_bytes: int
    read_ahead_bytes: int
    spare_bytes: int
    reserve_bytes: int
    waiting_bytes: int
    context_bytes: int


def plan_memory(budget: int, threads: int, *, copies: int, table_bytes: int, has_regex: bool) -> MemoryPlan:
    """Divides a memory budget among at most ``threads`` search threads.

    After the shared tables, 3/8 goes to the threads, 1/2 to the reserve, and 1/16 each to queued results and to context
    lines.

    Args:
        copies: the bytes of memory needed per byte of a block.
        table_bytes: the size of the compiled patterns.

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
    """Accounts for the memory that searching one file needs in addition to its thread's blocks.

    Args:
        wait_for_turn: blocks until all earlier output has been written.
    """

    def __init__(self, plan: MemoryPlan, wait_for_turn: Callable[[], None], name: bytes) -> None:
        self._plan = plan
        self._wait_for_turn = wait_for_turn
        self._name = name
        self._codec_bytes = 0

    def add_codec(self, kind: str, size: int) -> None:
        """Reserves ``size`` bytes for a decompressor. May block, and raises BudgetError if they can never fit."""
        self._take(size, f"{kind} data")
        self._codec_bytes = size

    def add_line(self, size: int, copies: int) -> None:
        """Reserves memory for a line that is longer than a block, replacing the reservation for any earlier line."""
        self._take(self._codec_bytes + size * copies, "a long line")

    def _take(self, size: int, purpose: str) -> None:
        """Checks that ``size`` bytes fit. If they need the shared reserve, waits until this task's output is next."""
        if size > self._plan.reserve_bytes:
            remedy = f"it needs {show_size(size)} or more, but may use only half of the memory budget: raise --memory"
            raise BudgetError(f"not enough memory for {purpose}: {shown(self._name)}: {remedy}")
        if size > self._plan.spare_bytes:
            self._wait_for_turn()
