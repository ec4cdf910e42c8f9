"""What a coordinator waits for that has just begun to lead."""

from __future__ import annotations

import functools
import subprocess
import sys
import time
from typing import Protocol

from mrcore.cluster.clocks.hybrid import AHEAD_MAX_MS
from mrcore.cluster.clocks.interval import IntervalClock
from mrcore.distributed.driver.submissions import blobs_of, decode_payload
from mrcore.resources import has_syscall_filter, kernel_clock

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.distributed.driver.submissions import TaskBlob
    from mrcore.distributed.raft.replica import Replica

_FETCH_S = 1.0  # after this time, all others are asked again
_CLOCK_QUERY = (
    "import ctypes, resource; resource.setrlimit(resource.RLIMIT_CORE, (0, 0)); "
    "ctypes.CDLL(None).adjtimex(ctypes.create_string_buffer(512))"
)
FILES_S = 10.0
"""After this time, a leader begins without files that nobody has. The jobs that need them fail, and say so."""


class NewLeader(Protocol):
    """The coordinator.

    Attributes:
        replica: what the final entries have come to.
    """

    replica: Replica | None

    def read(self, term: int, told: Callable[[int], None]) -> None: ...
    def fetch(self, blobs: Sequence[TaskBlob], told: Callable[[], None]) -> None: ...


class Takeover:
    """What a new leader waits for before it runs the cluster.

    It must know all that was final; all that it will show must surely be over by any other clock (*commit wait*, see
    :mod:`mrcore.cluster.clocks.interval`); and it must have the files of the jobs that run.

    Args:
        coordinator: see there.
        term: in which it leads.
        pause_s: how long to wait first.
    """

    def __init__(self, coordinator: NewLeader, term: int, pause_s: float = 0.0) -> None:
        self._coordinator = coordinator
        self._term = term
        self._index = 0
        self._clock = uncertainty()
        self._begin = time.monotonic() + pause_s
        self._has_files = False
        self._next_fetch = 0.0
        self._is_asked = False

    def is_over(self, applied: int) -> bool:
        """Whether the coordinator can begin. It must be asked again and again."""
        if (waited_s := time.monotonic() - self._begin) < 0:
            return False
        if not self._is_asked:
            self._is_asked = True
            self._coordinator.read(self._term, self._hear)
        replica = self._coordinator.replica
        if replica is None or not self._index or applied < self._index:
            return False
        if not self._has_files and time.monotonic() >= self._next_fetch:
            self._next_fetch = time.monotonic() + _FETCH_S
            wanted = [
                blob
                for job in replica.ledger.jobs.values()
                if not job.outcome
                for blob in blobs_of(decode_payload(job.payload))
            ]
            self._coordinator.fetch(wanted, self._arrive)
        if not self._has_files and waited_s < FILES_S:
            return False
        # Who has written the last entry may have been wrong by as much, and this clock, too: in both directions.
        return self._clock.is_over(replica.time_ns, time.time_ns()) or waited_s * 1e9 > 4 * self._clock.uncertainty_ns

    def _hear(self, index: int) -> None:
        self._index = index

    def _arrive(self) -> None:
        self._has_files = True


def uncertainty() -> IntervalClock:
    """Returns by how much this machine's clock may be wrong.

    If the system does not say, that is half of what clocks may differ in a cluster, see
    :mod:`mrcore.cluster.clocks.hybrid`.
    """
    most_ns = AHEAD_MAX_MS * 500_000
    if not survives_clock_query():
        return IntervalClock(most_ns)
    try:
        clock = kernel_clock()
    except OSError:
        return IntervalClock(most_ns)
    return IntervalClock(min(max(clock.error_ns, 1000), most_ns) if clock.is_synchronised else most_ns)


@functools.cache
def survives_clock_query() -> bool:
    """Whether this process may call ``adjtimex``. A seccomp filter may kill it for that, so a child tries it first."""
    if not has_syscall_filter():
        return True
    try:
        command = [sys.executable, "-I", "-S", "-c", _CLOCK_QUERY]
        return subprocess.run(command, capture_output=True, timeout=5, check=False).returncode == 0
    except (OSError, subprocess.TimeoutExpired):
        return False
