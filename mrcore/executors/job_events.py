"""The events of a job, which feed its history, its progress display, its handle and tests.

The driver reports the start and end of a job, and the executor reports everything in between. Events come from several
threads, and are ordered only within each thread.
"""

from __future__ import annotations

import msgspec

from mrcore.base.ids import AttemptId

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.engine.spec import TaskResult
    from mrcore.wire.cluster_fields import Fetches, Spans


class Planned(msgspec.Struct, frozen=True):
    """The job is about to run."""

    input_bytes: int  # total size of the inputs whose size is known
    stages: int  # the expected number of StageBegan events


class StageBegan(msgspec.Struct, frozen=True):
    """The map phase or the reduce phase of a step begins."""

    name: str  # display name, such as ``map``
    step: str  # the step's name; see mrcore.base.ids
    stage: int  # 0 for the map phase, 1 for the reduce phase
    tasks: int
    done: int = 0  # tasks already committed, for example by an earlier run that this one resumes
    operators: str = ""  # such as ``read_csv, filter, group_by``; empty if unknown
    plan_stage: int | None = None  # the stage's number in explain()


class WorkerBegan(msgspec.Struct, frozen=True):
    """A worker process begins to work for the job."""

    worker: str
    pid: int
    host: str = ""  # empty for the driver's host


class WorkerEnded(msgspec.Struct, frozen=True):
    """A worker process no longer works for the job."""

    worker: str
    how: str


class AttemptBegan(msgspec.Struct, frozen=True):
    """A worker begins to run a task."""

    attempt: AttemptId
    worker: str
    speculative: bool = False
    stamp: int = 0  # timestamp from the remote machine, or 0 for a local event


class AttemptEnded(msgspec.Struct, frozen=True):
    """An attempt of a task has ended."""

    attempt: AttemptId
    worker: str
    outcome: str  # committed, failed, lost, cancelled, discarded
    error: str = ""
    numbers: Mapping[str, int] = {}  # statistics of a committed attempt; see numbers_of()
    log: tuple[int, int] | None = None  # the byte range of the worker's log that the attempt printed
    error_type: str = ""  # name of a class in mrcore.errors
    spans: Spans = ()  # the attempt's phases, as timed by the worker
    fetches: Fetches = ()
    pid: int = 0  # the process that ran the attempt, if it is not the worker itself
    stamp: int = 0  # timestamp from the remote machine, or 0 for a local event


def numbers_of(result: TaskResult) -> dict[str, int]:
    """Returns the statistics of a finished task for its ``AttemptEnded`` event."""
    return {
        "bytes_in": result.bytes_in,
        "bytes_out": result.written,
        "records_in": result.records_in,
        "records_out": result.records_out,
        "memory": result.memory,
        "spills": result.spills,
    }


class Consumed(msgspec.Struct, frozen=True):
    """Map tasks have read more input. A negative size retracts the progress of a failed attempt."""

    size: int  # bytes
    is_kept: bool = False  # an earlier run has read them, so they say nothing about the speed of this run


class TasksKept(msgspec.Struct, frozen=True):
    """Finished tasks of an earlier run need not run again. Reported on the thread that runs the job.

    Both the executor and the journal in an object store may report the same tasks.
    """

    step: int  # the step's number
    stage: int  # 0 for the map phase, 1 for the reduce phase
    tasks: int
    has_work_left: bool  # all kept tasks of the step are reported now, and others have yet to run


class Noted(msgspec.Struct, frozen=True):
    """A message from a user function, or a notice about the job.

    ``kind`` is one of:

    - ``log``: a log line.
    - ``status``: what a task is currently doing.
    - ``printed``: output that a task printed on another machine.
    - ``safe``: the condition under which no completed work is lost.
    - ``evicted``: a worker was evicted because its results differ from those of other workers.
    - ``waits``: why the cluster starts no task of the job. An empty text means that tasks start again.
    """

    kind: str
    text: str
    attempt: AttemptId | None = None
    stamp: int = 0  # timestamp from the remote machine, or 0 for a local event


class RecordAtWork(msgspec.Struct, frozen=True):
    """A user function has spent a long time on one record. An empty path means that it has moved on."""

    worker: str
    path: bytes  # with offset, identifies the record; see mrcore.engine.record_page
    offset: int
    seconds: float


class Ended(msgspec.Struct, frozen=True):
    """The job is over; no event follows."""

    outcome: str  # one of mrcore.storage.job_history.history.OUTCOMES
    error: str = ""
    traceback: str = ""  # the traceback of the user function that failed


JobEvent = (
    Planned
    | StageBegan
    | WorkerBegan
    | WorkerEnded
    | AttemptBegan
    | AttemptEnded
    | Consumed
    | TasksKept
    | Noted
    | RecordAtWork
    | Ended
)


class Watcher:
    """Receives an executor's events and may abort the job. This base class ignores all events and never aborts."""

    def say(self, event: JobEvent) -> None:
        """Receives an event. May be called from any thread, and must not block."""

    def check(self) -> None:
        """Raises an exception if the job should stop. Called frequently on the thread that runs the job.

        Raises:
            JobCancelledError, KeyboardInterrupt: the job was cancelled or interrupted.
        """
