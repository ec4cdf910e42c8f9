"""Messages between a driver and a coordinator, after the handshake.

A driver opens its job, submits one step after the other, and hears what becomes of them: the records of the journal
that are about its steps, and what workers say of its attempts. So it knows of its steps what the coordinator knows, and
after a break or a restart it asks for the same steps again. It fetches the outputs that it wants from the workers that
hold them.

Records, stages and options are opaque here; :mod:`mrcore.distributed.driver.submissions` encodes and checks them.
"""

from __future__ import annotations

import enum
from typing import Annotated

import msgspec

from mrcore.base.ids import AttemptId, LossReason
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.cluster_fields import InputFile, JobKey, Name, Text
from mrcore.wire.cluster_messages import FROM_WORKER_BYTES_MAX, Build
from mrcore.wire.dataset_messages import DatasetAnswer, DatasetQuestion
from mrcore.wire.input_messages import FindInputs, InputsFound
from mrcore.wire.led_by import LedBy
from mrcore.wire.member_views import AskHolders, AskMembers, AskRing, HoldersView, MembersView, RingView
from mrcore.wire.payloads import Codec
from mrcore.wire.view_messages import AskView, View

FROM_DRIVER_BYTES_MAX = 64 << 20
"""The limit for the bytes of a driver's message: the stages of a step name the size of each task, and its hosts."""
TO_DRIVER_BYTES_MAX = 256 << 20

Opaque = Annotated[bytes, msgspec.Meta(max_length=FROM_DRIVER_BYTES_MAX)]


class _Message(msgspec.Struct, frozen=True, array_like=True):
    """Base class of all messages. Each is sent as an array of its tag and its fields in their order."""


class _OutputMessage(_Message, frozen=True):
    """Base class of what a driver says of one output."""

    output: AttemptId

    def __post_init__(self) -> None:
        self.output.check()


# Messages of a driver.


class OpenJob(_Message, frozen=True, tag="open_job"):
    """The first message of a connection. A job that is known goes on, and an earlier connection for it ends."""

    job: Name
    build: Build


class SubmitStep(_Message, frozen=True, tag="submit_step"):
    """Wants a step done. One that is known does not begin again, but takes the new options."""

    step: Name
    submission: Opaque


class WantOutput(_OutputMessage, frozen=True, tag="want_output"):
    """Asks where a committed output is."""


class OutputPublished(_OutputMessage, frozen=True, tag="output_published"):
    """The driver has an output, so its holder may go away."""


class OutputMissed(_OutputMessage, frozen=True, tag="output_missed"):
    """The driver cannot fetch an output, or what it got was damaged."""

    reason: LossReason


class EndStep(_Message, frozen=True, tag="end_step"):
    """Nobody needs anything of a step any more."""

    step: Name


class Keeping(enum.Enum):
    """What becomes of a job whose driver leaves it."""

    ENDED = "ended"
    WAITING = "waiting"  # for another driver, as if this one had died
    DETACHED = "detached"  # it goes on, and waits for another driver however long that takes


class LeaveJob(_Message, frozen=True, tag="leave_job"):
    """The driver is about to end the connection."""

    keeping: Keeping


# Messages of a coordinator.


class JobOpened(_Message, frozen=True, tag="job_opened"):
    """Answers OpenJob."""

    steps: tuple[Name, ...]  # those that an earlier driver has submitted, and not ended
    complete: tuple[Name, ...]  # of these, those whose outputs are all there
    slots: int  # of all workers that could run the job
    safe: Text = ""  # what must hold so that nothing is lost that is done
    workers: int = 0  # how many workers have these slots


class StepKnown(_Message, frozen=True, tag="step_known"):
    """Answers SubmitStep when the step is durable: what the journal knows of it."""

    step: Name
    image: bytes


class RecordWritten(_Message, frozen=True, tag="record_written"):
    """A record about one of the driver's steps is durable."""

    record: bytes


class AttemptStarted(_Message, frozen=True, tag="attempt_started"):
    """A worker was told to run an attempt."""

    attempt: AttemptId
    worker: Name
    is_speculative: bool
    host: Text = ""  # of the worker
    stamp: Annotated[int, msgspec.Meta(ge=0)] = 0  # smaller than those of all that the worker says of the attempt


class WorkerSaid(_Message, frozen=True, tag="worker_said"):
    """What a worker has said of one of the driver's attempts, as it stands in its own message."""

    worker: Name
    message: Annotated[bytes, msgspec.Meta(max_length=FROM_WORKER_BYTES_MAX)]
    stamp: Annotated[int, msgspec.Meta(ge=0)] = 0  # of its message, whatever it is; 0: nobody needs it


class OutputAt(_Message, frozen=True, tag="output_at"):
    """Answers WantOutput, as soon as the output can be had."""

    output: AttemptId
    file: InputFile
    key: JobKey | None


INTERRUPTED = "interrupted"
"""The outcome of a step that rests with its outputs, until its driver submits it again or ends it."""


class StepEnded(_Message, frozen=True, tag="step_ended"):
    """The scheduler has given a step up or interrupted it, or it was ended."""

    step: Name
    outcome: str
    error: str
    attempt: AttemptId | None


class JobLeft(_Message, frozen=True, tag="job_left"):
    """Answers LeaveJob: at once if the job is detached, else when no worker runs anything of it any more."""


class JobWaits(_Message, frozen=True, tag="job_waits"):
    """Why no worker can run a step; empty: one can."""

    step: Name
    reason: Text


class Refused(_Message, frozen=True, tag="refused"):
    """The coordinator cannot do a step."""

    step: Name
    error: str  # name of a class in mrcore.errors
    text: Text


FromDriver = (
    OpenJob
    | SubmitStep
    | WantOutput
    | OutputPublished
    | OutputMissed
    | EndStep
    | LeaveJob
    | BlobPiece
    | FindInputs
    | AskView
    | AskHolders
    | AskMembers
    | AskRing
    | DatasetQuestion
)
ToDriver = (
    JobOpened
    | StepKnown
    | RecordWritten
    | AttemptStarted
    | WorkerSaid
    | OutputAt
    | StepEnded
    | JobLeft
    | JobWaits
    | Refused
    | LedBy
    | AskPiece
    | InputsFound
    | View
    | HoldersView
    | MembersView
    | RingView
    | DatasetAnswer
)

FROM_DRIVER: Codec[FromDriver] = Codec(FromDriver, FROM_DRIVER_BYTES_MAX)
TO_DRIVER: Codec[ToDriver] = Codec(ToDriver, TO_DRIVER_BYTES_MAX)
