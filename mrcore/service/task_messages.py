"""API response types for the tasks of a job; see :mod:`mrcore.service.messages`.

Times are seconds since the job began. The ``read`` field of each response is the fraction of the job's events loaded so
far. Loading a million tasks takes some seconds, so early responses are partial instead of slow.
"""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta, Struct

from mrcore.service.messages import Limit

Outcome = Literal["running", "committed", "failed", "lost", "cancelled", "discarded", "unknown"]
Seconds = Annotated[float, Meta(ge=0, le=1e9)]
_Short = Annotated[str, Meta(max_length=200)]


class AttemptFilter(Struct, frozen=True, forbid_unknown_fields=True):
    """Which attempts to list.

    Attributes:
        phase: such as ``map``.
        task: such as ``p0.0.17``: step, stage and number.
        sort: by default, in start order.
        cursor: ``next`` of the previous page.
    """

    phase: _Short | None = None
    state: Outcome | None = None
    worker: _Short | None = None
    task: _Short | None = None
    sort: Literal["start", "-start", "-seconds", "-bytes_in"] = "start"
    limit: Limit = 100
    cursor: Annotated[str, Meta(pattern="^[0-9a-f]{1,16}$")] | None = None


class Attempt(Struct):
    """One run of one task.

    Attributes:
        memory: its peak memory in bytes.
        why_slow: why it is slower than most attempts of its stage, or empty if it is not.
        operators: the operators of its stage.
    """

    attempt: str
    task: str
    phase: str
    worker: str
    state: Outcome
    start_s: float
    seconds: float
    speculative: bool
    error: str | None
    bytes_in: int
    bytes_out: int
    records_in: int
    records_out: int
    memory: int
    spills: int
    why_slow: list[str]
    operators: str


class AttemptPage(Struct):
    """A page of the ``total`` matching attempts."""

    attempts: list[Attempt]
    next: str | None
    total: int
    read: float


class TaskPage(Struct):
    """A page of the ``total`` matching tasks that have started, each as its committed attempt, or else its last one."""

    tasks: list[Attempt]
    next: str | None
    total: int
    read: float


class Stage(Struct):
    """The tasks of one kind in one step.

    Attributes:
        id: the prefix of its task IDs.
        outcomes: the number of attempts with each outcome.
        median_s: the median duration of committed attempts, sampled if there are more than 65,536.
        partitions: the bytes that each task read; with more than 256 tasks, the maximum of each of 256 buckets.
        skew: the most bytes that a task read, as a multiple of the median, or 0 if unknown.
        operators: what its tasks do, such as ``read_csv, filter, group_by``; empty for a job of mrcore 0.9.0.
        plan_stage: its index in the job's ``plan``.
    """

    id: str
    phase: str
    tasks: int
    done: int
    outcomes: dict[str, int]
    start_s: float
    end_s: float
    median_s: float
    median_bytes: int
    partitions: list[int]
    skew: float
    operators: str
    plan_stage: int | None


class Stages(Struct):
    """The last 200 of the ``total`` stages that have started, in start order."""

    stages: list[Stage]
    total: int
    read: float


class Worker(Struct):
    """A worker of a job. ``ended`` describes how its last process ended."""

    name: str
    pid: int = 0
    attempts: int = 0
    failed: int = 0
    running: int = 0
    busy_s: float = 0.0
    ended: str | None = None
    log_bytes: int = 0


class Workers(Struct):
    """The workers of a job, and the size of its driver's log."""

    workers: list[Worker]
    driver_log_bytes: int
    read: float


class AttemptError(Struct):
    """An error, how many attempts had it, and the first of them."""

    error: str
    count: int
    attempt: str


class Errors(Struct):
    """The error that failed the job, and up to 100 different errors of its attempts, the most frequent first."""

    error: str | None
    traceback: str
    attempts: list[AttemptError]
    read: float


class Sample(Struct):
    """The average number of busy cores, and the peak memory, from ``from_s`` to ``to_s``."""

    from_s: float
    to_s: float
    cores: float
    memory: int


class Usage(Struct):
    """The processor time and the memory of a job's driver and workers. A job on a cluster has no samples.

    Attributes:
        samples: at most 500, without gaps.
        cpu_s: user and system time.
        memory_peak: resident bytes, without mapped files.
        memory_limit: the job's memory budget for its tasks, or 0 if unknown.
    """

    samples: list[Sample]
    cpu_s: float
    memory_peak: int
    memory_limit: int
    read: float


class Window(Struct, frozen=True, forbid_unknown_fields=True):
    """A time range of the timeline; by default, all of it. ``columns`` is the resolution of a crowded range."""

    from_s: Seconds = 0.0
    to_s: Seconds | None = None
    columns: Annotated[int, Meta(ge=1, le=1000)] = 300


class Bar(Struct):
    """An attempt in a timeline. ``lane`` is an index of ``lanes``."""

    task: str
    phase: str
    lane: int
    start_s: float
    seconds: float
    state: Outcome
    speculative: bool
    operators: str


class Timeline(Struct):
    """The attempts in a window of time. The response size is bounded.

    Attributes:
        end_s: the end of the job, or the current time.
        lanes: the workers. With more than 64, several share a lane.
        total: the number of attempts in the window.
        bars: all attempts if there are at most 2,000, otherwise the first 500 that failed or were lost.
        cells: the number of attempts that overlap each lane and column. Empty unless there are more than 2,000.
        phases: for each column of ``cells``, the phase of the last attempt that started by the column's end.
    """

    from_s: float
    to_s: float
    end_s: float
    lanes: list[str]
    total: int
    bars: list[Bar]
    cells: list[list[int]]
    phases: list[str]
    read: float
