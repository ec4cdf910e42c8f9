"""The encoding and validation of the steps that a driver submits."""

from __future__ import annotations

import msgspec

from mrcore.errors import ProtocolError, UsageError
from mrcore.scheduler.spec import TASKS_MAX, JobOptions, StageSpec
from mrcore.wire.blob_messages import BlobBytes, BlobName

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_OFFSET_BYTES = 8  # the size of each task's entry in the blob's offset table


class TaskBlob(msgspec.Struct, frozen=True, array_like=True):
    """The blob with the tasks of a stage; see :mod:`mrcore.distributed.sent_tasks`."""

    name: BlobName
    size: BlobBytes


class Payload(msgspec.Struct, frozen=True, array_like=True):
    """The blobs of a step, as recorded in the coordinator's journal.

    Attributes:
        tasks: one blob for each stage whose tasks are known.
        files: the other blobs that workers will request.
    """

    tasks: tuple[TaskBlob, ...]
    files: tuple[TaskBlob, ...] = ()


class Submission(msgspec.Struct, frozen=True, array_like=True):
    """A step as a driver submits it: its stages, its scheduler options and its blobs."""

    stages: tuple[StageSpec, ...]
    options: JobOptions
    payload: Payload


_SUBMISSION = msgspec.msgpack.Decoder(Submission)
_PAYLOAD = msgspec.msgpack.Decoder(Payload)


def encode_submission(submission: Submission) -> bytes:
    """Returns the bytes for :class:`mrcore.wire.driver_messages.SubmitStep`."""
    return msgspec.msgpack.encode(submission)


def decode_submission(data: bytes) -> Submission:
    """Decodes a submission. Its stages and options are validated later, by the scheduler.

    Raises:
        ProtocolError: the bytes are not a valid submission.
    """
    try:
        return _SUBMISSION.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise ProtocolError(f"the submitted step does not parse: {error}") from error


def check_tasks(submission: Submission, size_of: Callable[[str], int]) -> None:
    """Checks a new step's task count against its blobs, so that a tiny message cannot exhaust memory.

    Args:
        size_of: returns the actual size of a blob. The size that the driver claims is not trusted.

    Raises:
        UsageError: a stage has no blob of tasks, or one that is too small for them, or there are too many tasks.
    """
    blobs = submission.payload.tasks
    if len(blobs) != len(submission.stages) or any(
        size_of(blob.name) < _OFFSET_BYTES * stage.tasks for blob, stage in zip(blobs, submission.stages, strict=True)
    ):
        raise UsageError("the coordinator has not got the tasks of this step: run the job again")
    if (tasks := sum(stage.tasks for stage in submission.stages)) > TASKS_MAX:  # stages may name the same blob
        raise UsageError(f"a step of {tasks:,} tasks: up to {TASKS_MAX:,} are possible")


def encode_payload(payload: Payload) -> bytes:
    """Encodes a step's payload for the journal."""
    return msgspec.msgpack.encode(payload)


def decode_payload(data: bytes) -> Payload:
    """Decodes a step's payload from the journal."""
    return _PAYLOAD.decode(data)


def names_of(payload: bytes) -> list[str]:
    """Returns the names of all blobs in a step's encoded payload."""
    return [blob.name for blob in blobs_of(decode_payload(payload))]


def blobs_of(payload: Payload) -> Sequence[TaskBlob]:
    """Returns all blobs of a step."""
    return (*payload.tasks, *payload.files)
