"""Settings of the scheduler. Times are in nanoseconds; the defaults assume a local network."""

from __future__ import annotations

import msgspec

_S = 1_000_000_000


class SchedulerConfig(msgspec.Struct, frozen=True):
    """Settings that are the same for all jobs."""

    lease_ns: int = 10 * _S
    """A worker that is silent for this long is declared lost, with its attempts and the outputs that only it holds."""
    # The interval at which workers send the heartbeats that renew their leases.
    heartbeat_ns: int = 2 * _S
    tick_ns: int = _S // 4
    """The interval between ``TimePassed`` events. Deadlines are handled at most this much late."""
    locality_ns: int = 3 * _S
    """How long a worker must be idle before it takes a task whose input is on another live worker's host."""
    output_reports_max: int = 3
    """The number of failed fetches after which an output on an unreachable worker is declared lost.

    Three times as many are needed if they all come from one reader.
    """
    report_age_ns: int = 60 * _S
    """How long a failed fetch counts toward ``output_reports_max``."""
    failures_to_avoid: int = 3
    """The number of consecutive failures, of at least two tasks, after which a worker is temporarily excluded."""
    avoid_ns: int = 30 * _S
    """The length of a worker's first exclusion. It doubles with each further exclusion, up to 16 times this value."""
    exclude_ns: int = 120 * _S
    """How long a worker with a local fault, such as a lost mount, gets no tasks of the stage that hit the fault."""
    recomputations_max: int = 10
    """A job fails if an output that it still needs is lost more than this many times."""
    speculation_interval_ns: int = _S
    """The interval between checks for slow attempts."""
    speculation_done_min: int = 3
    """The number of a stage's tasks that must have finished before any of its attempts can be considered slow."""
    speculation_done_percent: int = 25
    """The percentage of a stage's tasks that must have finished, in addition to ``speculation_done_min``."""
    speculation_slowness: float = 3.0
    """An attempt is slow once it takes this many times as long as the stage's finished attempts took."""
    speculation_started_ns: int = _S
    """The minimum age at which an attempt can be considered slow."""
    speculation_percent: int = 10
    """The maximum percentage of a job's running attempts that are speculative. One is always allowed."""
