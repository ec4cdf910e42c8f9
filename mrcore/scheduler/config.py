"""Settings of the scheduler. Times are in nanoseconds; the defaults are for machines in one room."""

from __future__ import annotations

import msgspec

_S = 1_000_000_000


class SchedulerConfig(msgspec.Struct, frozen=True):
    """Settings that are the same for all jobs."""

    lease_ns: int = 10 * _S
    """A worker that is silent for so long is lost, and so are its attempts and the outputs that only it holds."""
    heartbeat_ns: int = 2 * _S
    tick_ns: int = _S // 4
    """How often the driver says that time has passed. Whatever is due is done at most this much later."""
    locality_ns: int = 3 * _S
    """A worker that has nothing else to do takes tasks whose input is on a live worker's host after this time."""
    output_reports_max: int = 3
    """An output whose holder does not answer counts as lost after so many failed fetches; after three times as many if
    all of them are one reader's."""
    report_age_ns: int = 60 * _S
    """Such a failed fetch is forgotten after this time."""
    failures_to_avoid: int = 3
    """A worker gets no work for a time after so many failures in a row, if they are of two or more tasks."""
    avoid_ns: int = 30 * _S
    """How long such a worker gets no work the first time; doubled each time it happens again, up to 16 times this."""
    exclude_ns: int = 120 * _S
    """How long a worker with a local fault, such as a lost mount, gets no tasks of the stage that has met it."""
    recomputations_max: int = 10
    """A job fails if one output is lost more often while it is needed."""
    speculation_interval_ns: int = _S
    """Time between two looks for slow attempts."""
    speculation_done_min: int = 3
    """So many tasks of a stage must have finished before others are compared with them."""
    speculation_done_percent: int = 25
    """So large a share of them must have finished, too."""
    speculation_slowness: float = 3.0
    """An attempt is slow once it takes so many times as long as its peers took."""
    speculation_started_ns: int = _S
    """An attempt that is younger than this is not slow."""
    speculation_percent: int = 10
    """Second attempts are at most this share of a job's running attempts, but one is always allowed."""
