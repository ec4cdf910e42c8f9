"""What a coordinator is told when it starts."""

from __future__ import annotations

from mrcore.scheduler.config import SchedulerConfig

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.wire.stamped_frames import Clock


class Settings:
    """Settings that are fixed while a coordinator lives.

    Args:
        token: the secret that workers share with us (:mod:`mrcore.wire.handshake`); never shown.
        nonce: returns 32 new bytes from the system's source of secrets.
        clock: of this process.
        scheduler: settings of the scheduler.
        identity: the name of this coordinator, which it tells workers.
        compact_bytes: a journal larger than this, and than twice the last snapshot, is compacted.
        unauthenticated_max: most connections at a time whose peers have not yet proved who they are.
        secret: the same for all lives, and never shown: the keys of jobs are made from it. Empty: workers share a disk,
            and need none.
        answers_heartbeats: False if no worker counts its own lease, as none on the driver's machine does.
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
