"""An attempt is one execution of a task by one worker, under one registration (generation) of that worker.

The output of a finished attempt becomes the task's output only when the scheduler commits it, by recording it in the
journal.

A slow task may get a second, speculative attempt. When one of the two attempts commits, the scheduler stops the other
and ignores its later messages. The stopped attempt keeps its slot on the worker until the worker reports that it has
ended.
"""

from __future__ import annotations

from mrcore.base.ids import AttemptId
from mrcore.base.states import Row, Table

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.base.ids import CancelReason
    from mrcore.scheduler.stage import Stage
    from mrcore.scheduler.worker import Worker

TABLE = Table(
    "attempt",
    "running",
    ("committed", "failed", "lost", "stopped"),
    [
        Row("running", "finished", "committed", "the journal records its output (its result, if tasks are verified)"),
        Row("running", "failed", "failed", "the attempt reported a failure, or its process died"),
        Row("running", "lost", "lost", "its worker exited, lost its lease, or rejoined without the attempt"),
        Row("running", "vanished", "lost", "its worker's heartbeats have not listed it for one lease period"),
        Row("running", "cancelled", "stopping", "another attempt committed, the job ended, or this one is preempted"),
        Row("running", "timed out", "stopping", "it read no input for too long, which counts as a failed attempt"),
        Row("stopping", "finished", "stopped", "it finished before the cancellation arrived; its output is discarded"),
        Row("stopping", "failed", "stopped", "the attempt stopped as requested, or failed by itself"),
        Row("stopping", "lost", "stopped", "its worker exited, lost its lease, or rejoined without the attempt"),
        Row("stopping", "vanished", "stopped", "its worker's heartbeats have stopped listing the attempt"),
    ],
)
RUN, STOPPING = map(TABLE.state, ("running", "stopping"))
FINISHED, FAILED, LOST, VANISHED, CANCELLED, TIMED_OUT = map(
    TABLE.event, ("finished", "failed", "lost", "vanished", "cancelled", "timed out")
)

ATTEMPTS_PER_LIFE = 1000
"""The maximum attempts of a task during one coordinator's lifetime.

The next coordinator numbers its attempts from the next multiple of this value. Attempt numbers are thus unique, even
though the start of an attempt is not journaled.
"""


class Attempt:
    """An attempt that has not ended.

    Attributes:
        id: its job, stage, task and attempt number.
        stage: the stage of its task.
        spec: the stage's specification when the attempt started, which has the resources that it holds.
        worker: the worker that runs it.
        state: RUN or STOPPING.
        started_ns: when it was started.
        listed_ns: when its worker last reported it as running; initially ``started_ns``.
        progress_bytes: the input bytes that it has processed, as reported by its worker.
        progress_ns: when ``progress_bytes`` last increased; initially ``started_ns``.
        is_speculative: whether another attempt of the task was running when it started.
        cursors: for each stage that it reads, how many entries of that stage's output log it has been sent.
        stopped_for: why it was cancelled, or None if it was not.
    """

    __slots__ = (
        "cursors", "id", "is_speculative", "listed_ns", "progress_bytes", "progress_ns", "spec", "stage",
        "started_ns", "state", "stopped_for", "worker",
    )  # fmt: skip

    def __init__(self, name: AttemptId, stage: Stage, worker: Worker, now_ns: int, is_speculative: bool) -> None:
        self.id = name
        self.stage = stage
        self.spec = stage.spec
        self.worker = worker
        self.state = RUN
        self.started_ns = now_ns
        self.listed_ns = now_ns
        self.progress_ns = now_ns
        self.progress_bytes = 0
        self.is_speculative = is_speculative
        self.cursors: list[int] | None = None
        self.stopped_for: CancelReason | None = None
