"""The scheduler's outputs: actions that the caller must carry out, in list order. Their names are imperative.

No action after an ``AppendJournal`` may be carried out until its record is durable. Several records may share one sync,
provided that every action after any of them waits for that sync. An action for a disconnected worker is dropped.
"""

from __future__ import annotations

import msgspec

from mrcore.base.ids import AttemptId, CancelReason
from mrcore.scheduler.records import Record


class InputRange(msgspec.Struct, frozen=True, gc=False):
    """A range of positions in a stage's log of outputs; see :meth:`mrcore.scheduler.scheduler.Scheduler.outputs`."""

    job: str  # the job that wrote the outputs, which need not be the reader's job
    stage: int
    start: int
    stop: int


class Action(msgspec.Struct, frozen=True, gc=False):
    """Base of all actions."""


class AppendJournal(Action, frozen=True):
    """Append this record to the journal, and make it durable before carrying out any later action."""

    record: Record


class GrantLease(Action, frozen=True):
    """Notify a newly registered worker of its lease and its generation."""

    worker: str
    generation: int
    lease_ns: int
    heartbeat_ns: int


class RevokeLease(Action, frozen=True):
    """Notify a worker that the generation under which it sent a message is no longer valid."""

    worker: str
    generation: int


class StartAttempt(Action, frozen=True):
    """Have a worker run a task."""

    worker: str
    generation: int
    attempt: AttemptId
    memory_bytes: int
    is_speculative: bool = False
    inputs: tuple[InputRange, ...] = ()  # the outputs of earlier stages that are available so far
    inputs_total: int = 0  # the number of inputs that there will eventually be
    skip: tuple[bytes, ...] = ()  # records to skip
    is_check: bool = False  # the attempt verifies other workers' results, which must be durable before it starts


class ResumeAttempt(Action, frozen=True):
    """Let a worker that has registered again continue an attempt under its new generation.

    All inputs are sent again, because the worker may have missed some.
    """

    worker: str
    generation: int
    attempt: AttemptId
    inputs: tuple[InputRange, ...] = ()
    inputs_total: int = 0


class AddInputs(Action, frozen=True):
    """Send a running attempt new inputs, or replacements for lost inputs. The latest output of each task wins."""

    worker: str
    generation: int
    attempt: AttemptId
    inputs: tuple[InputRange, ...]


class CancelAttempt(Action, frozen=True):
    """Have a worker stop an attempt and remove its file. It is not an error if the attempt is not running there."""

    worker: str
    generation: int
    attempt: AttemptId
    reason: CancelReason


class PublishOutput(Action, frozen=True):
    """Give an output its final name; only for stages that no other stage of the job reads.

    If a worker holds the output, the job's submitter first fetches it, and then reports
    :class:`mrcore.scheduler.events.OutputPublished`. The action may be repeated after a recovery.
    """

    attempt: AttemptId


class DiscardOutput(Action, frozen=True):
    """Remove an output that will not be used, because its attempt was cancelled or the output was declared lost.

    It is not an error if the output does not exist.
    """

    attempt: AttemptId
    holder: str  # the worker whose disk has the output; empty for the shared disk


class EndJob(Action, frozen=True):
    """Notify the clients that wait for a job that it has ended."""

    job: str
    outcome: str  # a final state of the job's state machine
    error: str = ""
    attempt: AttemptId | None = None  # the attempt whose failure ended the job; None after a recovery


class InterruptJob(Action, frozen=True):
    """Notify a job's waiting clients that it cannot go on now. It is suspended until it is submitted again."""

    job: str
    error: str
    attempt: AttemptId | None  # the last attempt that failed, if that is the cause
