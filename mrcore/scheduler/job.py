"""A job: stages in an order that follows from what they read. A record in the journal ends it for good."""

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
        Row("running", "cancelled", "cancelled", "a user requested it"),
    ],
)
RUNNING = TABLE.state("running")
COMPLETED, DOOMED, CANCEL = map(TABLE.event, ("completed", "doomed", "cancelled"))


class Job:
    """A job that has not ended.

    Attributes:
        ledger: what is durable of it.
        stages: in the order of the specification.
        state: RUNNING until it ends.
        number: jobs are numbered as they come.
        turn: of jobs that hold equally many, the lowest comes first. It grows with each attempt, less if the weight is
            large.
        running: how many attempts hold a slot.
        speculative: how many of these are second ones.
        finals: how many stages that no other stage of the job reads are not complete.
        unpublished: how many outputs of these stages are on disks of workers alone.
        links: how many times its stages read stages of other jobs, or are read by them.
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
        """Whether it has not ended."""
        return self.state == RUNNING
