"""The settings of a PBFT group, which must be equal on all replicas. Times are in nanoseconds."""

from __future__ import annotations

import msgspec

from mrcore.errors import UsageError

_MS = 1_000_000
SIZE_MAX = 64
INTERVAL_MAX = 2048  # keeps a VIEW_CHANGE message within the decoder's limits
BATCH_MAX = 4096


class PbftConfig(msgspec.Struct, frozen=True):
    """Settings of a group.

    Raises:
        UsageError: the size is not 3f + 1, or another number is too low or too high.
    """

    size: int = 4  # the number of replicas: 4 tolerate 1 faulty replica, 7 tolerate 2
    interval: int = 128  # sequence numbers between checkpoints; the log window spans two intervals
    batch_max: int = 64  # the maximum number of requests in a batch
    batch_bytes: int = 1 << 20  # the maximum request data in a batch; a larger request gets its own batch
    batches_max: int = 8  # the maximum number of batches in flight
    timeout_ns: int = 1000 * _MS  # how long the oldest request may wait before a view change, which doubles this
    timeout_ns_max: int = 60_000 * _MS  # the limit up to which failed view changes double that timeout
    status_ns: int = 100 * _MS  # the interval between STATUS messages; it doubles while there is no progress
    status_ns_max: int = 2000 * _MS  # the limit up to which that interval doubles
    clock_ns_max: int = 2000 * _MS  # the maximum difference between a batch's timestamp and a replica's clock
    client_ns: int = 86_400_000 * _MS  # how long an idle client is remembered
    piece_bytes: int = 256 << 10  # the size of the pieces in which a state is transferred

    def __post_init__(self) -> None:
        if invalid_names := [name for name in self.__struct_fields__ if getattr(self, name) < 1]:
            raise UsageError(f"pbft: the setting {invalid_names[0]} must be at least 1")
        if self.interval > INTERVAL_MAX or self.batch_max > BATCH_MAX:
            raise UsageError(f"pbft: interval must be at most {INTERVAL_MAX}, and batch_max at most {BATCH_MAX}")
        if self.size % 3 != 1 or not 4 <= self.size <= SIZE_MAX:
            raise UsageError(
                f"pbft: a group cannot have {self.size} replicas: use 4, 7, 10 or another 3f + 1, up to {SIZE_MAX}"
            )

    @property
    def faulty(self) -> int:
        """The number f of faulty replicas that are tolerated. Any f + 1 replicas include an honest one."""
        return (self.size - 1) // 3

    @property
    def quorum(self) -> int:
        """2f + 1: any two quorums have an honest replica in common."""
        return 2 * self.faulty + 1

    @property
    def window(self) -> int:
        """The number of sequence numbers that the log may extend past the last stable checkpoint."""
        return 2 * self.interval
