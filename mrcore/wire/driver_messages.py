"""Messages between a driver and a coordinator, after the handshake.

A driver opens its job, submits steps one after the other, and receives their progress: the journal records about its
steps, and the workers' reports on its attempts. So it mirrors the coordinator's state of its steps, and after a
disconnect or a restart it submits the same steps again. It fetches the outputs that it needs from the workers that hold
them.

A driver sends a heartbeat every two seconds, and leaves a coordinator that stays silent.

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
from mrcore.wire.leader_redirect import LedBy
from mrcore.wire.member_views import AskHolders, AskMembers, AskRing, HoldersView, MembersView, RingView
from mrcore.wire.payloads import Codec
from mrcore.wire.view_messages import AskView, View

FROM_DRIVER_BYTES_MAX = 64 << 20
"""The size limit of a driver's message. A step can be large, since it lists the size and hosts of each task."""
TO_DRIVER_BYTES_MAX = 256 << 20
DRIVER_HEARTBEAT_S = 2.0

Opaque = Annotated[bytes, msgspec.Meta(max_length=FROM_DRIVER_BYTES_MAX)]


class _Message(msgspec.Struct, frozen=True, array_like=True):
    """Base class of all messages. Each is sent as an array of its tag and its fields in their order."""


class _OutputMessage(_Message, frozen=True):
    """Base class of a driver's messages about one output."""

    output: AttemptId

    def __post_init__(self) -> None:
        self.output.check()


# Messages of a driver.


class OpenJob(_Message, frozen=True, tag="open_job"):
    """The first message of a connection. A known job is resumed, and its previous connection is closed."""

    job: Name
    build: Build


class SubmitStep(_Message, frozen=True, tag="submit_step"):
    """Submits a step. A known step does not restart, but takes the new options."""

    step: Name
    submission: Opaque


class WantOutput(_OutputMessage, frozen=True, tag="want_output"):
    """Asks where a committed output is."""


class OutputPublished(_OutputMessage, frozen=True, tag="output_published"):
    """Reports that the driver has fetched an output, so the worker that holds it may leave."""


class OutputMissed(_OutputMessage, frozen=True, tag="output_missed"):
    """Reports that the driver cannot fetch an output, or that it arrived corrupt."""

    reason: LossReason


class EndStep(_Message, frozen=True, tag="end_step"):
    """Releases a step: neither its tasks nor its outputs are needed any more."""

    step: Name


class Keeping(enum.Enum):
    """What becomes of a job whose driver leaves it."""

    ENDED = "ended"
    WAITING = "waiting"  # for another driver, as if this one had died
    DETACHED = "detached"  # keeps running, and waits indefinitely for another driver


class LeaveJob(_Message, frozen=True, tag="leave_job"):
    """The driver is about to end the connection."""

    keeping: Keeping


# Messages of a coordinator.


class JobOpened(_Message, frozen=True, tag="job_opened"):
    """Answers OpenJob."""

    steps: tuple[Name, ...]  # steps that an earlier driver submitted and did not end
    complete: tuple[Name, ...]  # the steps among them whose outputs are all available
    slots: int  # the total over all workers that could run the job
    safe: Text = ""  # describes the conditions under which completed work cannot be lost
    workers: int = 0  # how many workers have these slots


class DriverHeard(_Message, frozen=True, tag="driver_heard"):
    """Answers a driver's heartbeat."""


class StepKnown(_Message, frozen=True, tag="step_known"):
    """Answers SubmitStep once the step is durable, with its state according to the journal."""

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
    host: Text = ""  # the worker's host
    stamp: Annotated[int, msgspec.Meta(ge=0)] = 0  # earlier than all of the worker's messages about the attempt


class WorkerSaid(_Message, frozen=True, tag="worker_said"):
    """Forwards a worker's message about one of the driver's attempts, unchanged."""

    worker: Name
    message: Annotated[bytes, msgspec.Meta(max_length=FROM_WORKER_BYTES_MAX)]
    stamp: Annotated[int, msgspec.Meta(ge=0)] = 0  # the worker's timestamp as sent, or 0 if not needed


class OutputAt(_Message, frozen=True, tag="output_at"):
    """Answers WantOutput as soon as the output is available."""

    output: AttemptId
    file: InputFile
    key: JobKey | None


INTERRUPTED = "interrupted"
"""The outcome of a suspended step, which keeps its outputs until its driver resubmits or ends it."""


class StepEnded(_Message, frozen=True, tag="step_ended"):
    """Reports that the scheduler has failed or interrupted a step, or that it was ended on request."""

    step: Name
    outcome: str
    error: str
    attempt: AttemptId | None


class JobLeft(_Message, frozen=True, tag="job_left"):
    """Answers LeaveJob: at once if the job is detached, otherwise when none of its attempts is running."""


class JobWaits(_Message, frozen=True, tag="job_waits"):
    """Reports why a step makes no progress. An empty reason means that it goes on."""

    step: Name
    reason: Text


class Refused(_Message, frozen=True, tag="refused"):
    """Reports that the coordinator has rejected a step."""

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
    | DriverHeard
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
