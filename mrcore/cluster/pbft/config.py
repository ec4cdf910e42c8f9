"""Settings of a group; all its replicas must have the same. Times are in nanoseconds."""

from __future__ import annotations

import msgspec

from mrcore.errors import UsageError

_MS = 1_000_000
SIZE_MAX = 64
INTERVAL_MAX = 2048  # so that what a replica says when it leaves a view can be decoded
BATCH_MAX = 4096


class PbftConfig(msgspec.Struct, frozen=True):
    """Settings of a group.

    Raises:
        UsageError: the size is not 3f + 1, or another number is too low or too high.
    """

    size: int = 4  # replicas: 4 stand 1 that lies, 7 stand 2
    interval: int = 128  # sequence numbers from one checkpoint to the next; the window has two such intervals
    batch_max: int = 64  # requests that are ordered together
    batch_bytes: int = 1 << 20  # of them; a larger request goes alone
    batches_max: int = 8  # batches that are on their way
    timeout_ns: int = 1000 * _MS  # so long may the first request take before another replica has to lead; then doubled
    timeout_ns_max: int = 60_000 * _MS
    status_ns: int = 100 * _MS  # after which a replica says where it stands; doubled while nothing happens
    status_ns_max: int = 2000 * _MS
    clock_ns_max: int = 2000 * _MS  # that the time of a batch may differ from the clock of a replica
    client_ns: int = 86_400_000 * _MS  # a client that asks for nothing for so long is forgotten
    piece_bytes: int = 256 << 10  # of a state in one message

    def __post_init__(self) -> None:
        if low := [name for name in self.__struct_fields__ if getattr(self, name) < 1]:
            raise UsageError(f"pbft: {low[0]} is below 1")
        if self.interval > INTERVAL_MAX or self.batch_max > BATCH_MAX:
            raise UsageError(f"pbft: interval goes up to {INTERVAL_MAX}, and batch_max up to {BATCH_MAX}")
        if self.size % 3 != 1 or not 4 <= self.size <= SIZE_MAX:
            raise UsageError(f"pbft: {self.size} replicas: use 4, 7, 10 or another 3f + 1, up to {SIZE_MAX}")

    @property
    def faulty(self) -> int:
        """f: how many replicas may lie. Of any f + 1, one is honest."""
        return (self.size - 1) // 3

    @property
    def quorum(self) -> int:
        """2f + 1: any two quorums have an honest replica in common."""
        return 2 * self.faulty + 1

    @property
    def window(self) -> int:
        """How far the log may go on behind the last stable checkpoint."""
        return 2 * self.interval
