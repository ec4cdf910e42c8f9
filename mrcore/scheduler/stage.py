"""A stage: the tasks between two shuffles, which read the outputs of the stages before it.

Its tasks are stored as arrays. Their states are here, and their durable state is in :mod:`mrcore.scheduler.ledger`.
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
        Row("closed", "restored", "complete", "a previous coordinator had journaled all of its needed outputs"),
        Row("fetching", "inputs complete", "open", "the last input is committed"),
        Row("fetching", "input lost", "fetching", "another input has to be recomputed"),
        Row("open", "input lost", "fetching", "an input that its tasks may still need has to be recomputed"),
        Row("open", "all committed", "complete", "every task has an output, or its output is no longer needed"),
        Row("fetching", "all committed", "complete", "its tasks had already read the lost inputs"),
        Row("complete", "output lost", "open", "a needed output is lost, and the stage's inputs are available"),
        Row("complete", "output and input lost", "fetching", "the inputs have to be recomputed first"),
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
"""How many durations of a stage are remembered. An attempt is compared with their median."""


class Stage:
    """A stage of a job that has not ended.

    Attributes:
        job, index, spec, ledger: its job, its place there, its specification, and what is durable of it.
        sources, readers: the stages that it reads, and those that read it, also of other jobs.
        is_final: whether no stage of its own job reads it, so that its outputs are the job's.
        gone: the name of a job that it read and that has ended, so that its tasks cannot run again; or empty.
        state: one of the table.
        tasks: state of each task.
        numbers: how many attempts each task has had in this life of the coordinator.
        pending, committed, vanished: how many tasks are in these states.
        running: by task, its attempts that were not told to stop.
        requeued: tasks that are pending again; some entries are stale.
        local: by host, the tasks whose input it has; some entries are stale.
        cursor: tasks before this one have been started, or are in ``requeued``.
        log: committed tasks in the order of their commits; a task whose output was lost comes again.
        opened_ns: when the last of its inputs was committed.
        inputs_sent: length of the sources' logs when attempts were last told of inputs.
        durations: of the attempts that finished last, in ns.
        failed_on: by task, the workers that it should not run on, and until when.
        excluded: by worker with a local fault since its last commit here, until when it gets no tasks of the stage.
        slow_faults: by task, the workers on which it has met such a fault after a long time.
        losses: by task, how its output was lost each time that it had to run again.
        checks: by worker, the pending tasks that wait for it because others have answered them; with an empty name,
            those that nobody may run now.
        starved_ns: when it was first seen to have pending tasks and no room for them; 0: it has room.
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
        self.sources = [job.stages[read] for read in spec.reads]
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
        for task in ledger.answers if self.pending else ():
            if self.tasks[task] == tasks_of.PENDING:
                self.checks.setdefault("", deque()).append(task)
                self.failed_on[task] = {}  # so that nobody takes it for a new one

    @property
    def is_active(self) -> bool:
        """Whether its tasks may be started."""
        return self.state == OPEN or self.state == FETCHING

    @property
    def is_done(self) -> bool:
        """Whether none of its tasks has to run."""
        return self.committed + self.vanished == self.spec.tasks

    def inputs_complete(self) -> bool:
        """Whether everything that it reads is committed."""
        return all(source.committed == source.spec.tasks for source in self.sources)

    def inputs_near(self) -> bool:
        """Whether its tasks, if it has any, may begin to fetch, because enough of what they read is committed."""
        spec = self.spec
        return spec.tasks > 0 and all(
            source.committed * 100 >= spec.fetch_from_percent * source.spec.tasks for source in self.sources
        )

    def is_needed(self) -> bool:
        """Whether somebody still has to read its outputs: a later stage, or whoever submitted the job.

        Final outputs of a job that is held may be there for other jobs only: then these count alone.
        """
        if self.is_final and not self.job.ledger.options.hold:
            return True
        return not self.readers or any(reader.state != COMPLETE for reader in self.readers)

    def task_bytes(self, task: int) -> int:
        """Returns the size of a task's input; 0: not known."""
        sizes = self.spec.task_bytes
        return sizes if isinstance(sizes, int) else sizes[task]
