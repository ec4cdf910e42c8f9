"""An attempt: one execution of a task by one worker, under one generation of that worker.

A finished attempt's output counts only once the journal records the commit. If the task has a speculative attempt,
the scheduler stops whichever did not commit. Its later messages are ignored, but it holds its slot until its
worker reports that it has ended.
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
        Row("running", "finished", "committed", "its output is journaled, or its result if tasks are verified"),
        Row("running", "failed", "failed", "it reported a failure, or its process died"),
        Row("running", "lost", "lost", "its worker's lease or process ended, or the worker rejoined without it"),
        Row("running", "vanished", "lost", "its worker's heartbeats have not listed it for one lease period"),
        Row("running", "cancelled", "stopping", "another attempt committed, its job ended, or it is preempted"),
        Row("running", "timed out", "stopping", "it has read no input for too long: counts against the limit"),
        Row("stopping", "finished", "stopped", "it finished before the cancellation arrived; its output is discarded"),
        Row("stopping", "failed", "stopped", "on request, or by itself"),
        Row("stopping", "lost", "stopped", "its worker's lease or process ended, or the worker rejoined without it"),
        Row("stopping", "vanished", "stopped", "its worker no longer lists it"),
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
        "cursors", "id", "is_speculative", "listed_ns", "progress_bytes", "progress_ns", "stage", "started_ns",
        "state", "stopped_for", "worker",
    )  # fmt: skip

    def __init__(self, name: AttemptId, stage: Stage, worker: Worker, now_ns: int, is_speculative: bool) -> None:
        self.id = name
        self.stage = stage
        self.worker = worker
        self.state = RUN
        self.started_ns = now_ns
        self.listed_ns = now_ns
        self.progress_ns = now_ns
        self.progress_bytes = 0
        self.is_speculative = is_speculative
        self.cursors: list[int] | None = None
        self.stopped_for: CancelReason | None = None
