"""A task is one unit of a stage's work. It is done when one attempt to run it has been committed.

A job may have millions of tasks, so the scheduler does not create an object for each. A task's state is one byte in an
array that belongs to its stage. The task's other fields are at the same index in parallel arrays
(:class:`mrcore.scheduler.stage.Stage`, :class:`mrcore.scheduler.stage_ledger.StageLedger`).
"""

from __future__ import annotations

from mrcore.base.states import Row, Table

TABLE = Table(
    "task",
    "pending",
    (),
    [
        Row("pending", "started", "running", "the task was assigned to a worker"),
        Row("running", "speculated", "running", "the first attempt is slow, so a second starts on another worker"),
        Row("running", "one attempt left", "running", "one of two attempts ended, and the other continues"),
        Row("running", "requeued", "pending", "its last attempt ended for a reason that is not the task's fault"),
        Row("running", "paused", "waiting", "its last attempt failed, so the task is retried after a back-off"),
        Row("running", "committed", "committed", "the journal has recorded the output of one attempt"),
        Row("waiting", "released", "pending", "the back-off after a failed attempt has elapsed"),
        Row("committed", "output lost", "pending", "the task's output is lost and is still needed"),
        Row("committed", "output lost unread", "vanished", "the task's output is lost, but nothing needs it"),
        Row("vanished", "wanted", "pending", "another task has to run again, and needs this task's lost output"),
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
