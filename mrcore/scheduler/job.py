"""To the scheduler, a job is a set of stages that are ordered by their data dependencies.

A job runs until it succeeds, fails or is cancelled. The scheduler records the outcome in its journal, so a job that has
ended stays ended after a restart.
"""

from __future__ import annotations

from mrcore.base.states import Row, Table

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.ledger import JobLedger
    from mrcore.scheduler.stage import Stage

TABLE = Table(
    "job",
    "running",
    ("succeeded", "failed", "cancelled"),
    [
        Row("running", "completed", "succeeded", "every final stage is complete, and its outputs are durable"),
        Row("running", "doomed", "failed", "a task used up its attempts, or failed in a way that a retry cannot fix"),
        Row("running", "cancelled", "cancelled", "a user cancelled the job"),
    ],
)
RUNNING = TABLE.state("running")
COMPLETED, DOOMED, CANCEL = map(TABLE.event, ("completed", "doomed", "cancelled"))


class Job:
    """A job that has not ended.

    Attributes:
        ledger: its journaled state.
        stages: its stages, in the order of the specification.
        state: RUNNING until it ends.
        number: its sequence number, in submission order.
        turn: its virtual time for stride scheduling. Among jobs with equal shares of the slots, the lowest goes first.
            Each attempt advances it in inverse proportion to the job's weight.
        running: the number of its attempts that hold a slot.
        speculative: the number of these attempts that are speculative.
        finals: the number of incomplete final stages, which no other stage of the job reads.
        unpublished: the number of final stages' outputs that exist only on workers' disks.
        links: the number of read dependencies between its stages and other jobs' stages, in either direction.
    """

    __slots__ = (
        "finals", "ledger", "links", "number", "running", "speculative", "stages", "state", "turn", "unpublished",
    )  # fmt: skip

    def __init__(self, ledger: JobLedger, number: int) -> None:
        self.ledger = ledger
        self.number = number
        self.stages: list[Stage] = []
        self.state = RUNNING
        self.turn = 0
        self.running = 0
        self.speculative = 0
        self.finals = 0
        self.unpublished = 0
        self.links = 0

    @property
    def is_running(self) -> bool:
        """Whether the job has not yet ended."""
        return self.state == RUNNING
