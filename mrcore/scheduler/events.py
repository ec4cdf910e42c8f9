"""The scheduler's inputs: events that the caller has observed. Their names are in the past tense.

If an event has a worker and a generation, the worker sent its message under that generation. Only the scheduler checks
it against the worker's latest generation. Lists in events come from outside the process, and the code that received
them must already have bounded and validated them.
"""

from __future__ import annotations

import enum

import msgspec

from mrcore.base.ids import AttemptId, FailureClass, LossReason
from mrcore.scheduler.records import AttemptCommitted
from mrcore.scheduler.spec import JobOptions, StageSpec


class EndCause(enum.Enum):
    """How the coordinator knows that a worker is gone."""

    PROCESS_ENDED = "process_ended"  # it was the coordinator's child, or its parent reported the exit
    DISCONNECTED = "disconnected"  # it closed the connection cleanly, as the OS does for a dead process
    BROKEN = "broken"  # its connection broke; it may still be alive, and reconnect within its lease
    GOODBYE = "goodbye"  # it announced its shutdown


class Event(msgspec.Struct, frozen=True, gc=False):
    """Base of all events."""


class JobSubmitted(Event, frozen=True):
    """A client has submitted a job.

    If a job of this name has ended, the scheduler only reports its end again. If such a job is running, it adopts the
    new options, and nothing else changes.
    """

    job: str
    stages: tuple[StageSpec, ...]
    options: JobOptions = JobOptions()
    payload: bytes = b""  # the driver's opaque data; journaled with the job
    # For a new job: the attempts that workers completed for a coordinator whose journal was lost.
    finished: tuple[AttemptCommitted, ...] = ()


class JobCancelled(Event, frozen=True):
    """A client has cancelled a job."""

    job: str


class WorkerRegistered(Event, frozen=True):
    """A worker has requested a lease. If its previous lease is still valid, it may resume its running attempts."""

    worker: str
    slots: int
    memory_bytes: int
    cpu_milli: int
    host: str = ""
    keeps_outputs: bool = False  # whether its outputs are on a disk of its own
    build: str = ""  # identifies the software with which it runs tasks; see JobOptions.build
    resumes: int = 0  # the last generation that it held; 0: none
    # As in a heartbeat, plus the ended attempts whose outcome the worker will report again.
    running: tuple[tuple[AttemptId, int], ...] = ()


class HeartbeatReceived(Event, frozen=True):
    """A worker has sent a heartbeat, which lists its running attempts with the input bytes that each has processed.

    Bytes that were only fetched do not count, because an attempt that waits for its last input would look nearly done.
    """

    worker: str
    generation: int
    running: tuple[tuple[AttemptId, int], ...] = ()


class WorkerDrained(Event, frozen=True):
    """A worker has begun to drain, at its own request or on its behalf, and must get no new attempts."""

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
    output_check: int = 0  # XXH3-64 of the whole output
    counters: dict[str, int] = {}  # the counters of this attempt alone
    result: bytes = b""  # the engine's encoded task result, opaque to the scheduler
    output_digest: bytes = b""  # if the job verifies its tasks: a cryptographic digest of the whole output


class AttemptFailed(Event, frozen=True):
    """An attempt ended without an output."""

    worker: str
    generation: int
    attempt: AttemptId
    failure: FailureClass
    text: str = ""
    record: bytes = b""  # identifies the record on which a user function failed, if any; stable across attempts
    is_local_fault: bool = False  # another machine may succeed: see mrcore.scheduler.local_faults


class FetchFailed(Event, frozen=True):
    """A committed output could not be read. The reading attempt keeps running, and waits for a replacement."""

    worker: str  # the worker that tried to read it; empty for the coordinator
    generation: int
    output: AttemptId
    reason: LossReason
    is_sure: bool = False  # with UNREACHABLE: the coordinator could not reach the holder either


class OutputPublished(Event, frozen=True):
    """A committed output has reached shared storage, or the destination that the job's submitter chose."""

    attempt: AttemptId


class TimePassed(Event, frozen=True):
    """A timer tick, sent every ``tick_ns``. It expires leases and backoffs, and triggers checks for slow attempts."""
