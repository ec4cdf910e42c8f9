"""What the API gives about the tasks of one job; see :mod:`mrcore.service.messages`.

Times are seconds since the job began. Each answer says with ``read`` how much of the job's events it knows, from 0 to
1: the first look at a job of a million tasks takes some seconds, and nobody has to wait for that.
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
        why_slow: what makes it slower than most of its stage; empty: it is not.
        operators: those of its stage.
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
        outcomes: how many attempts have each.
        median_s: of committed attempts; of a sample, if there are more than 65,536.
        partitions: the bytes that each task read; with more than 256 tasks, the maximum of each of 256 buckets.
        skew: the most bytes that a task read, as a multiple of the median; 0: that is not known.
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
    """The stages that have begun, in this order: the last 200 of ``total``."""

    stages: list[Stage]
    total: int
    read: float


class Worker(Struct):
    """A worker of a job. ``ended`` says how its last process has ended."""

    name: str
    pid: int = 0
    attempts: int = 0
    failed: int = 0
    running: int = 0
    busy_s: float = 0.0
    ended: str | None = None
    log_bytes: int = 0


class Workers(Struct):
    """The workers of a job, and the bytes of the log of its driver."""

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
    """The time from ``from_s`` to ``to_s``: how many cores were busy on average, and the peak of the memory."""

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
        memory_limit: the job's budget for its tasks; 0: not known.
    """

    samples: list[Sample]
    cpu_s: float
    memory_peak: int
    memory_limit: int
    read: float


class Window(Struct, frozen=True, forbid_unknown_fields=True):
    """A part of the time line; by default, all of it. ``columns`` is how finely a crowded one is counted."""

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
        end_s: of the job, or now.
        lanes: the workers; of more than 64, several share a lane.
        total: attempts in the window.
        bars: all of them, if there are at most 2,000; else the first 500 that failed or were lost.
        cells: only in that case: for each lane and column, how many attempts touch it.
        phases: with these, for each column, the phase of the last attempt that began until its end.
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
