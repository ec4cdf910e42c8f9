"""The events of a job, as one stream: for its history, its progress, its handle, and tests.

The driver of a job reports how the job begins and ends, and its executor everything in between. Events come from
several threads; those of one thread come in order.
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

    input_bytes: int  # of the inputs whose size is known
    stages: int  # how many will begin, as far as the driver knows


class StageBegan(msgspec.Struct, frozen=True):
    """Tasks of one kind begin: the map or the reduce tasks of a step."""

    name: str  # shown to people, such as ``map``
    step: str  # its name, as mrcore.base.ids spells it
    stage: int  # number of this half in the step
    tasks: int
    done: int = 0  # how many of them were committed before, as by a run that this one resumes
    operators: str = ""  # what they do, such as ``read_csv, filter, group_by``; empty: not known
    plan_stage: int | None = None  # the number that explain() gives their stage


class WorkerBegan(msgspec.Struct, frozen=True):
    """A worker process begins to work for the job."""

    worker: str
    pid: int
    host: str = ""  # empty: that of the driver


class WorkerEnded(msgspec.Struct, frozen=True):
    """A worker process no longer works for the job."""

    worker: str
    how: str


class AttemptBegan(msgspec.Struct, frozen=True):
    """A worker begins to run a task."""

    attempt: AttemptId
    worker: str
    speculative: bool = False
    stamp: int = 0  # as of a note


class AttemptEnded(msgspec.Struct, frozen=True):
    """A worker no longer runs a task."""

    attempt: AttemptId
    worker: str
    outcome: str  # committed, failed, lost, cancelled, discarded
    error: str = ""
    numbers: Mapping[str, int] = {}  # of a committed attempt: see numbers_of()
    log: tuple[int, int] | None = None  # which bytes of its worker's log it printed, from and to
    error_type: str = ""  # name of a class in mrcore.errors
    spans: Spans = ()  # its parts, as its worker has timed them
    fetches: Fetches = ()
    pid: int = 0  # of its process, if that is not the worker
    stamp: int = 0  # as of a note


def numbers_of(result: TaskResult) -> dict[str, int]:
    """Returns the numbers of a finished task that its event reports."""
    return {
        "bytes_in": result.bytes_in,
        "bytes_out": result.written,
        "records_in": result.records_in,
        "records_out": result.records_out,
        "memory": result.memory,
        "spills": result.spills,
    }


class Consumed(msgspec.Struct, frozen=True):
    """Map tasks have read input since the last such event; the size is negative where an attempt failed."""

    size: int  # bytes


class Noted(msgspec.Struct, frozen=True):
    """A user's function wrote a line to the log, or said what it is doing; or there is something to say of the job."""

    kind: str  # ``log``: a line for people; ``status``: what the task is doing; ``printed``: what it printed elsewhere;
    # ``safe``: what must hold so that nothing is lost that is done; ``evicted``: whose results differ;
    # ``waits``: why a cluster starts no task of the job; empty: it does again
    text: str
    attempt: AttemptId | None = None
    stamp: int = 0  # of when another machine wrote it; 0: it is of this one


class RecordAtWork(msgspec.Struct, frozen=True):
    """A user's function has been working on one record for long; with an empty path, it has gone on to another one."""

    worker: str
    path: bytes  # as mrcore.engine.record_page names the record
    offset: int
    seconds: float


class Ended(msgspec.Struct, frozen=True):
    """The job is over; no event follows."""

    outcome: str  # one of mrcore.storage.job_history.history.OUTCOMES
    error: str = ""
    traceback: str = ""  # of the user's function that failed


JobEvent = (
    Planned
    | StageBegan
    | WorkerBegan
    | WorkerEnded
    | AttemptBegan
    | AttemptEnded
    | Consumed
    | Noted
    | RecordAtWork
    | Ended
)


class Watcher:
    """Receives the events of an executor, and may end the job. This one ignores all events and lets the job run."""

    def say(self, event: JobEvent) -> None:
        """Takes an event. Any thread may call this, so it must not block."""

    def check(self) -> None:
        """Ends the job by raising an error; called often, in the thread that runs the job.

        Raises:
            JobCancelledError, KeyboardInterrupt: the job is to end.
        """
