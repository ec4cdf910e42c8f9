"""A task: one part of a stage, which needs one committed attempt.

Tasks are not objects, because there may be millions. A task's state is one byte in an array of its stage, and its other
fields are at the same index in parallel arrays (:class:`mrcore.scheduler.stage.Stage`,
:class:`mrcore.scheduler.stage_ledger.StageLedger`).
"""

from __future__ import annotations

from mrcore.base.states import Row, Table

TABLE = Table(
    "task",
    "pending",
    (),
    [
        Row("pending", "started", "running", "it was assigned to a worker"),
        Row("running", "speculated", "running", "a speculative attempt on another worker, because the first is slow"),
        Row("running", "one attempt left", "running", "one of two attempts ended, and the other continues"),
        Row("running", "requeued", "pending", "its last attempt ended for a reason that is not charged to the task"),
        Row("running", "paused", "waiting", "its last attempt failed; it is retried after the back-off"),
        Row("running", "committed", "committed", "an attempt's output is journaled"),
        Row("waiting", "released", "pending", "the back-off has elapsed"),
        Row("committed", "output lost", "pending", "its output is lost and still needed"),
        Row("committed", "output lost unread", "vanished", "its output is lost but no longer needed"),
        Row("vanished", "wanted", "pending", "a task that reads its output has to run again"),
    ],
)
PENDING, RUNNING, WAITING, COMMITTED, VANISHED = map(
    TABLE.state, ("pending", "running", "waiting", "committed", "vanished")
)
STARTED, SPECULATED, LEFT, PUT_BACK, PAUSED, COMMIT, RELEASED, LOST, LOST_UNREAD, WANTED = map(
    TABLE.event,
    (
        "started",
        "speculated",
        "one attempt left",
        "requeued",
        "paused",
        "committed",
        "released",
        "output lost",
        "output lost unread",
        "wanted",
    ),
)
