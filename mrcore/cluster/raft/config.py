"""The settings of a Raft group, which should be equal on all nodes. Times are in nanoseconds."""

from __future__ import annotations

import msgspec

from mrcore.errors import UsageError

_MS = 1_000_000


class RaftConfig(msgspec.Struct, frozen=True):
    """Settings of a group.

    Raises:
        UsageError: the election timeout is shorter than two heartbeats, or a setting is below 1.
    """

    heartbeat_ns: int = 100 * _MS  # the interval between the leader's heartbeats
    election_ns: int = 500 * _MS  # the election timeout, randomized up to twice this value
    batch_bytes: int = 1 << 20  # the maximum entry data per message; a larger entry is sent alone
    batches_max: int = 8  # the maximum number of unacknowledged batches per follower
    chunk_bytes: int = 256 << 10  # the snapshot data per message
    lag_max: int = 1000  # how many entries a learner may lack when it becomes a voter

    def __post_init__(self) -> None:
        if invalid_names := [name for name in self.__struct_fields__ if getattr(self, name) < 1]:
            raise UsageError(f"raft: the setting {invalid_names[0]} must be at least 1")
        if self.election_ns < 2 * self.heartbeat_ns:
            raise UsageError(
                "raft: election_ns must be at least twice heartbeat_ns, or one lost message would depose a leader"
            )
