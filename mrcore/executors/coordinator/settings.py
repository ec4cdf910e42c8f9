"""The start-up settings of a coordinator."""

from __future__ import annotations

from mrcore.scheduler.config import SchedulerConfig

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.wire.stamped_frames import Clock


class Settings:
    """Settings that are fixed for the lifetime of a coordinator.

    Args:
        token: the secret shared with workers (:mod:`mrcore.wire.handshake`). It is never displayed.
        nonce: returns 32 cryptographically random bytes.
        clock: this process's clock, for message timestamps.
        scheduler: the scheduler's settings.
        identity: the name that the coordinator presents to workers.
        compact_bytes: the journal is compacted when it exceeds both this size and twice the size of the last snapshot.
        unauthenticated_max: the maximum number of concurrent connections that are not authenticated yet.
        secret: the secret from which job access keys are derived. It stays the same across restarts and is never
            displayed. Empty if workers share a disk and need no keys.
        answers_heartbeats: whether to acknowledge heartbeats. Local workers do not time their own leases, so they need
            no acknowledgements.
    """

    __slots__ = (
        "answers_heartbeats", "clock", "compact_bytes", "identity", "nonce", "scheduler", "secret", "token",
        "unauthenticated_max",
    )  # fmt: skip

    def __init__(
        self,
        token: bytes,
        nonce: Callable[[], bytes],
        clock: Clock,
        scheduler: SchedulerConfig | None = None,
        *,
        identity: str = "coordinator",
        compact_bytes: int = 16 << 20,
        unauthenticated_max: int = 256,
        secret: bytes = b"",
        answers_heartbeats: bool = True,
    ) -> None:
        self.token = token
        self.nonce = nonce
        self.clock = clock
        self.scheduler = scheduler or SchedulerConfig()
        self.identity = identity
        self.compact_bytes = compact_bytes
        self.unauthenticated_max = unauthenticated_max
        self.secret = secret
        self.answers_heartbeats = answers_heartbeats
