"""A stage is the set of tasks between two shuffles. Its inputs are the task outputs of the stages before it.

A stage is *closed* while its tasks cannot start. It is *fetching* when they may start to fetch their inputs although
some are still missing, and *open* when all inputs are available. A *complete* stage runs again if an output that is
still needed is lost.

The state of a stage's tasks is stored in arrays. :mod:`mrcore.scheduler.stage` holds the state that exists only in
memory, and :mod:`mrcore.scheduler.ledger` holds the state that survives a crash.
"""

from __future__ import annotations

from array import array
from collections import deque

from mrcore.base.states import Row, Table
from mrcore.scheduler import task as tasks_of
from mrcore.scheduler.stage_ledger import NO_ATTEMPT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.attempt import Attempt
    from mrcore.scheduler.job import Job
    from mrcore.scheduler.losses import Loss
    from mrcore.scheduler.spec import StageSpec
    from mrcore.scheduler.stage_ledger import StageLedger

TABLE = Table(
    "stage",
    "closed",
    (),
    [
        Row("closed", "inputs near", "fetching", "enough inputs are committed for its tasks to start fetching"),
        Row("closed", "inputs complete", "open", "all its inputs are committed, or it reads the job's input"),
        Row("closed", "restored", "complete", "after a restart, the journal already has all its needed outputs"),
        Row("fetching", "inputs complete", "open", "the stage's last missing input is committed"),
        Row("fetching", "input lost", "fetching", "one more of the stage's inputs is lost and has to be recomputed"),
        Row("open", "input lost", "fetching", "an input that its tasks may still need has to be recomputed"),
        Row("open", "all committed", "complete", "every task has an output, or its output is no longer needed"),
        Row("fetching", "all committed", "complete", "all tasks finished, having read the inputs before the loss"),
        Row("complete", "output lost", "open", "a needed output is lost, and the stage's inputs are available"),
        Row("complete", "output and input lost", "fetching", "a needed output is lost, and so is one of its inputs"),
    ],
)
CLOSED, FETCHING, OPEN, COMPLETE = map(TABLE.state, ("closed", "fetching", "open", "complete"))
INPUTS_NEAR, INPUTS_COMPLETE, RESTORED, INPUT_LOST, ALL_COMMITTED, OUTPUT_LOST, BOTH_LOST = map(
    TABLE.event,
    (
        "inputs near",
        "inputs complete",
        "restored",
        "input lost",
        "all committed",
        "output lost",
        "output and input lost",
    ),
)

DURATIONS_MAX = 255
"""How many recent attempt durations a stage keeps. Speculation compares running attempts with their median."""


class Stage:
    """A stage of a job that has not ended.

    Attributes:
        job, index, spec, ledger: the stage's job, its index in the job, its specification and its durable state.
        sources, readers: the stages that it reads and the stages that read it, including stages of other jobs.
        is_final: whether no stage of the same job reads it, which makes its outputs the job's outputs.
        gone: the name of a source job that has ended, or empty. If set, the stage's tasks cannot run again.
        state: the current state in ``TABLE``.
        tasks: the state of each task.
        numbers: how many attempts of each task have started since the coordinator started.
        pending, committed, vanished: the number of tasks in each of these states.
        running: the running attempts of each task, excluding cancelled ones.
        requeued: tasks that have become pending again. May contain stale entries.
        local: for each host, the tasks whose input it stores. May contain stale entries.
        cursor: the index at which the search for a new task resumes. Earlier tasks have started or are in a queue.
        log: committed tasks in commit order. A recomputed task appears again.
        opened_ns: when the last input was committed.
        inputs_sent: the total length of the sources' logs when attempts were last notified of inputs.
        durations: the durations of the most recently finished attempts, in nanoseconds.
        failed_on: for each task, the workers to avoid and until when.
        excluded: for each worker with a local fault since its last commit in this stage, when its exclusion ends.
        slow_faults: for each task, the workers on which it hit a local fault after running for over a lease period.
        losses: for each task, the output losses that made it run again.
        checks: for each worker, the pending tasks that it was chosen to verify. Tasks with no eligible worker are under
            the empty name.
        starved_ns: when the stage was first seen to have pending tasks and no slot for them; 0 if it is not starved.
    """

    __slots__ = (
        "checks",
        "committed",
        "cursor",
        "durations",
        "excluded",
        "failed_on",
        "gone",
        "index",
        "inputs_sent",
        "is_final",
        "job",
        "ledger",
        "local",
        "log",
        "losses",
        "numbers",
        "opened_ns",
        "pending",
        "readers",
        "requeued",
        "running",
        "slow_faults",
        "sources",
        "spec",
        "starved_ns",
        "state",
        "tasks",
        "vanished",
    )  # fmt: skip

    def __init__(self, job: Job, index: int, spec: StageSpec, ledger: StageLedger) -> None:
        self.job = job
        self.index = index
        self.spec = spec
        self.ledger = ledger
        self.sources = [job.stages[source_index] for source_index in spec.reads]
        self.readers: list[Stage] = []
        self.is_final = True
        self.gone = ""
        for source in self.sources:
            source.readers.append(self)
            source.is_final = False
        self.state = CLOSED
        self.tasks = bytearray(spec.tasks)
        self.numbers = array("H", [0]) * spec.tasks
        self.log = array("i")
        for task, attempt in enumerate(ledger.attempts):  # committed under an earlier coordinator
            if attempt != NO_ATTEMPT:
                self.tasks[task] = tasks_of.COMMITTED
                self.log.append(task)
        self.committed = len(self.log)
        self.pending = spec.tasks - self.committed
        self.running: dict[int, list[Attempt]] = {}
        self.requeued: deque[int] = deque()
        self.local: dict[str, deque[int]] = {}
        for task, hosts in enumerate(spec.hosts):
            for host in hosts:
                self.local.setdefault(host, deque()).append(task)
        self.cursor = 0
        self.opened_ns = 0
        self.inputs_sent = 0
        self.starved_ns = 0
        self.vanished = 0
        self.durations: deque[int] = deque(maxlen=DURATIONS_MAX)
        self.failed_on: dict[int, dict[str, int]] = {}
        self.excluded: dict[str, int] = {}
        self.slow_faults: dict[int, set[str]] = {}
        self.losses: dict[int, list[Loss]] = {}
        self.checks: dict[str, deque[int]] = {}
        if self.pending:
            # Requeue the verifications that an earlier coordinator left unfinished.
            for task in ledger.answers:
                if self.tasks[task] == tasks_of.PENDING:
                    self.checks.setdefault("", deque()).append(task)
                    self.failed_on[task] = {}  # keeps placement from treating it as a new task

    @property
    def is_active(self) -> bool:
        """Whether the stage's tasks may be started."""
        return self.state == OPEN or self.state == FETCHING

    @property
    def is_done(self) -> bool:
        """Whether every task is committed, or has lost an output that is no longer needed."""
        return self.committed + self.vanished == self.spec.tasks

    def inputs_complete(self) -> bool:
        """Whether all tasks of all source stages are committed."""
        return all(source.committed == source.spec.tasks for source in self.sources)

    def inputs_near(self) -> bool:
        """Whether the stage has tasks, and enough of every source is committed for them to start fetching."""
        spec = self.spec
        return spec.tasks > 0 and all(
            source.committed * 100 >= spec.fetch_from_percent * source.spec.tasks for source in self.sources
        )

    def is_needed(self) -> bool:
        """Whether a later stage or the driver still has to read this stage's outputs.

        If a job has the hold option and other jobs read its final stage, only those readers are considered.
        """
        if self.is_final and not self.job.ledger.options.hold:
            return True
        return not self.readers or any(reader.state != COMPLETE for reader in self.readers)

    def task_bytes(self, task: int) -> int:
        """Returns the size of a task's input in bytes, or 0 if it is unknown."""
        sizes = self.spec.task_bytes
        return sizes if isinstance(sizes, int) else sizes[task]
