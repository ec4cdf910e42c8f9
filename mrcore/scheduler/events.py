"""What happens to a scheduler. Names are in the past tense: whoever makes an event has seen it happen.

Where an event names a worker and a generation, the worker spoke under that generation. Only the scheduler compares it
with the worker's last one. Lists come from outside; whoever received them has limited and checked them.
"""

from __future__ import annotations

import enum

import msgspec

from mrcore.base.ids import AttemptId, FailureClass, LossReason
from mrcore.scheduler.records import AttemptCommitted
from mrcore.scheduler.spec import JobOptions, StageSpec


class EndCause(enum.Enum):
    """How the coordinator knows that a worker is gone."""

    PROCESS_ENDED = "process_ended"  # it was our child, or its parent says so
    DISCONNECTED = "disconnected"  # its side closed the connection in order, as the kernel does for a dead process
    BROKEN = "broken"  # its connection broke; it may live on, and come back within its lease
    GOODBYE = "goodbye"  # it said so


class Event(msgspec.Struct, frozen=True, gc=False):
    """Base of all events."""


class JobSubmitted(Event, frozen=True):
    """Somebody wants a job done. If a job of this name has ended, the scheduler only reports its end again.

    If it runs, it takes over the options, and nothing else changes.
    """

    job: str
    stages: tuple[StageSpec, ...]
    options: JobOptions = JobOptions()
    payload: bytes = b""  # the driver's; journaled with the job
    finished: tuple[AttemptCommitted, ...] = ()  # of a new job: what workers did for a coordinator whose log is lost


class JobCancelled(Event, frozen=True):
    """Somebody no longer wants a job."""

    job: str


class WorkerRegistered(Event, frozen=True):
    """A worker wants a lease. If it has had one that still lasts, it says what it runs, and may go on with that."""

    worker: str
    slots: int
    memory_bytes: int
    cpu_milli: int
    host: str = ""
    keeps_outputs: bool = False  # whether its outputs are on a disk of its own
    build: str = ""  # what it runs tasks with; see JobOptions.build
    resumes: int = 0  # the last generation that it held; 0: none
    running: tuple[tuple[AttemptId, int], ...] = ()  # as in a heartbeat; also those whose end it will say again


class HeartbeatReceived(Event, frozen=True):
    """A worker lives. It lists the attempts that it runs, each with the bytes of input that the task has processed.

    Bytes that were only fetched do not count, because an attempt that waits for its last input would look nearly done.
    """

    worker: str
    generation: int
    running: tuple[tuple[AttemptId, int], ...] = ()


class WorkerDrained(Event, frozen=True):
    """A worker, or somebody on its behalf, wants it to get no new attempts."""

    worker: str
    generation: int


class WorkerEnded(Event, frozen=True):
    """A worker is gone."""

    worker: str
    generation: int
    cause: EndCause
    record: bytes = b""  # with PROCESS_ENDED, if known: the record that it was reading
    text: str = ""  # with PROCESS_ENDED: how it ended


class AttemptFinished(Event, frozen=True):
    """An attempt's output is written and synced."""

    worker: str
    generation: int
    attempt: AttemptId
    output_bytes: int = 0
    output_check: int = 0  # XXH3-64 of all its bytes
    counters: dict[str, int] = {}  # of this attempt
    result: bytes = b""  # the engine's own bytes
    output_digest: bytes = b""  # if the job has its results checked: a cryptographic digest of all its bytes


class AttemptFailed(Event, frozen=True):
    """An attempt ended without an output."""

    worker: str
    generation: int
    attempt: AttemptId
    failure: FailureClass
    text: str = ""
    record: bytes = b""  # if a user's function failed on one: its name, the same in each attempt
    is_local_fault: bool = False  # another machine may succeed: see mrcore.scheduler.local_faults


class FetchFailed(Event, frozen=True):
    """An output that should be there cannot be read. The attempt that found out goes on, and waits for a new one."""

    worker: str  # the one that found out; empty: the coordinator did
    generation: int
    output: AttemptId
    reason: LossReason
    is_sure: bool = False  # UNREACHABLE: the coordinator has tried it itself, so nobody reaches the holder


class OutputPublished(Event, frozen=True):
    """A committed output is now in a place that all share, or where whoever submitted the job wants it."""

    attempt: AttemptId


class TimePassed(Event, frozen=True):
    """The driver says this every ``tick_ns``: then leases and pauses end, and the scheduler looks for slow attempts."""
