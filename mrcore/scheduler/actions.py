"""What a scheduler wants done. Names are imperative; the actions of a list are carried out in its order.

Nothing behind an ``AppendJournal`` may be done before its record is durable. Several records may share one sync if
everything that follows any of them waits for it. An action for a worker whose connection is gone is dropped.
"""

from __future__ import annotations

import msgspec

from mrcore.base.ids import AttemptId, CancelReason
from mrcore.scheduler.records import Record


class InputRange(msgspec.Struct, frozen=True, gc=False):
    """Outputs of a stage, by their places in its log: :meth:`mrcore.scheduler.scheduler.Scheduler.outputs`."""

    job: str  # that of the reader, or another one
    stage: int
    start: int
    stop: int


class Action(msgspec.Struct, frozen=True, gc=False):
    """Base of all actions."""


class AppendJournal(Action, frozen=True):
    """Make this durable before going on."""

    record: Record


class GrantLease(Action, frozen=True):
    """Tell a worker that registered that it has a lease."""

    worker: str
    generation: int
    lease_ns: int
    heartbeat_ns: int


class RevokeLease(Action, frozen=True):
    """Tell a worker that sent something under this generation that the generation is over."""

    worker: str
    generation: int


class StartAttempt(Action, frozen=True):
    """Have a worker run a task."""

    worker: str
    generation: int
    attempt: AttemptId
    memory_bytes: int
    is_speculative: bool = False
    inputs: tuple[InputRange, ...] = ()  # outputs of earlier stages, as far as they are there
    inputs_total: int = 0  # how many there will be in the end
    skip: tuple[bytes, ...] = ()  # records to skip
    is_check: bool = False  # others have answered the task, and their answers must be durable before it starts


class ResumeAttempt(Action, frozen=True):
    """A worker that registered goes on with an attempt, from now on under this generation.

    Tell it all inputs again, because it may have missed some.
    """

    worker: str
    generation: int
    attempt: AttemptId
    inputs: tuple[InputRange, ...] = ()
    inputs_total: int = 0


class AddInputs(Action, frozen=True):
    """Tell a running attempt of more inputs, or of new ones in place of lost ones: of each task the last one counts."""

    worker: str
    generation: int
    attempt: AttemptId
    inputs: tuple[InputRange, ...]


class CancelAttempt(Action, frozen=True):
    """Have a worker stop an attempt and remove its file. It is no error if the worker does not run it."""

    worker: str
    generation: int
    attempt: AttemptId
    reason: CancelReason


class PublishOutput(Action, frozen=True):
    """Give an output its final name; only for stages that no other stage of the job reads.

    If a worker holds the output, whoever submitted the job fetches it first, and then says so
    (:class:`mrcore.scheduler.events.OutputPublished`). May be repeated after a recovery.
    """

    attempt: AttemptId


class DiscardOutput(Action, frozen=True):
    """Remove an output that does not count: its attempt had been told to stop, or the output counts as lost.

    It is no error if the output is not there.
    """

    attempt: AttemptId
    holder: str  # the worker on whose disk it is; empty: the disk that all share


class EndJob(Action, frozen=True):
    """Tell those who wait for a job that it has ended."""

    job: str
    outcome: str  # a final state of the job's table
    error: str = ""
    attempt: AttemptId | None = None  # the one whose failure ended it; None after a recovery


class InterruptJob(Action, frozen=True):
    """Tell those who wait for a job that no worker can go on with it now. It rests until it is submitted again."""

    job: str
    error: str
    attempt: AttemptId  # the last one that has failed
