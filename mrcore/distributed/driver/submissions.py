"""What a driver submits of a step: its stages, options and tasks."""

from __future__ import annotations

import msgspec

from mrcore.errors import ProtocolError, UsageError
from mrcore.scheduler.spec import TASKS_MAX, JobOptions, StageSpec
from mrcore.wire.blob_messages import BlobBytes, BlobName

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_OFFSET_BYTES = 8  # for each task, at the beginning of the blob


class TaskBlob(msgspec.Struct, frozen=True, array_like=True):
    """The blob with the tasks of a stage; see :mod:`mrcore.distributed.sent_tasks`."""

    name: BlobName
    size: BlobBytes


class Payload(msgspec.Struct, frozen=True, array_like=True):
    """What the journal keeps of a step for its coordinator.

    Attributes:
        tasks: a blob for each stage whose tasks are known.
        files: further blobs that workers will ask for.
    """

    tasks: tuple[TaskBlob, ...]
    files: tuple[TaskBlob, ...] = ()


class Submission(msgspec.Struct, frozen=True, array_like=True):
    """See the module."""

    stages: tuple[StageSpec, ...]
    options: JobOptions
    payload: Payload


_SUBMISSION = msgspec.msgpack.Decoder(Submission)
_PAYLOAD = msgspec.msgpack.Decoder(Payload)


def encode_submission(submission: Submission) -> bytes:
    """Returns the bytes for :class:`mrcore.wire.driver_messages.SubmitStep`."""
    return msgspec.msgpack.encode(submission)


def decode_submission(data: bytes) -> Submission:
    """Returns what :func:`encode_submission` encoded. The scheduler checks its stages and options.

    Raises:
        ProtocolError: the bytes are something else.
    """
    try:
        return _SUBMISSION.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise ProtocolError(f"a step that does not parse: {error}") from error


def check_tasks(submission: Submission, size_of: Callable[[str], int]) -> None:
    """Checks that a new step has its tasks, so that a few bytes of a driver do not make a coordinator fill its memory.

    Args:
        size_of: returns the bytes that a blob has. What the driver says of them does not count.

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
    """Returns what the journal keeps."""
    return msgspec.msgpack.encode(payload)


def decode_payload(data: bytes) -> Payload:
    """Returns what :func:`encode_payload` encoded."""
    return _PAYLOAD.decode(data)


def names_of(payload: bytes) -> list[str]:
    """Returns the names of the blobs of a step, by what the journal keeps of it."""
    return [blob.name for blob in blobs_of(decode_payload(payload))]


def blobs_of(payload: Payload) -> Sequence[TaskBlob]:
    """Returns all blobs of a step."""
    return (*payload.tasks, *payload.files)
