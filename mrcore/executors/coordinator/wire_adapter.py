"""Translates worker messages into scheduler events, and scheduler actions into messages to workers.

These are pure functions, called by :mod:`mrcore.executors.coordinator.coordinator`. An event carries the generation of
its message unchecked, since only the scheduler compares generations.

On the wire, an input record is identified by its path and offset. The scheduler uses opaque bytes instead: ``offset:u64
path``, big-endian, so that each position has exactly one encoding.
"""

from __future__ import annotations

from mrcore.base.ids import STEP_NAME_MAX, AttemptId, CancelReason, is_step_name, parse_attempt
from mrcore.errors import ProtocolError, UsageError
from mrcore.scheduler import actions, events
from mrcore.scheduler.spec import check_job
from mrcore.wire import cluster_fields as fields
from mrcore.wire import cluster_messages as wire
from mrcore.wire.blob_messages import AskPiece
from mrcore.wire.dataset_messages import PartGone, PartsHeld
from mrcore.wire.input_messages import InputsFound

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.scheduler.spec import JobOptions, StageSpec

_CPU_MILLI = 1000  # each slot counts as one processor


def check_submission(job: str, stages: tuple[StageSpec, ...], options: JobOptions) -> None:
    """Checks a job that a user submits.

    Raises:
        UsageError: the name cannot be part of a file's name, or the stages cannot be run.
    """
    if not is_step_name(job):
        raise UsageError(f"a job named {job!r}: take 1 to {STEP_NAME_MAX} letters, digits, _ and -")
    error = check_job(stages, options)
    if error is not None:
        raise UsageError(error)
    for index, stage in enumerate(stages):
        if sum(stages[source_index].tasks for source_index in stage.reads) > fields.INPUTS_TOTAL_MAX:
            raise UsageError(f"tasks of stage {index} read more than {fields.INPUTS_TOTAL_MAX} outputs")


def parse_output_name(name: str) -> AttemptId:
    """Returns the attempt whose output has this file name.

    Raises:
        ProtocolError: the name is not that of an attempt's output.
    """
    try:
        return parse_attempt(name)
    except ValueError as error:
        raise ProtocolError(f"{name!r} is not the name of an output") from error


def record_name(position: fields.RecordPosition | None) -> bytes:
    """Encodes an input record's position as the scheduler's opaque id. Returns empty bytes for None."""
    return b"" if position is None else position.offset.to_bytes(8, "big") + position.path


def record_position(name: bytes) -> fields.RecordPosition:
    """Decodes the scheduler's opaque record id into a path and an offset."""
    return fields.RecordPosition(name[8:], int.from_bytes(name[:8], "big"))


def encode_check(check: int) -> bytes:
    """Encodes a checksum as 8 big-endian bytes."""
    return check.to_bytes(8, "big")


def event_of(message: wire.FromWorker, worker: str) -> events.Event | None:
    """Converts a worker's message into a scheduler event. Returns None if it does not concern the scheduler.

    Args:
        message: the received message.
        worker: the sender's authenticated name.

    Raises:
        ProtocolError: the message names a different worker, or an output that does not belong to its attempt.
    """
    match message:
        case wire.Register():
            return _registration(message, worker)
        case wire.Heartbeat():
            return events.HeartbeatReceived(worker, message.generation, _progress(message.running))
        case wire.AttemptNoted() | AskPiece() | InputsFound() | PartsHeld() | PartGone():
            return None  # the coordinator's observer handles these
        case wire.AttemptFinished():
            return _finished_event(message, worker)
        case wire.AttemptFailed():
            return events.AttemptFailed(
                worker,
                message.generation,
                message.attempt,
                message.failure,
                _failure_text(message),
                record_name(message.record),
                message.is_local_fault,
            )
        case wire.OutputLost():
            return events.FetchFailed(worker, message.generation, parse_output_name(message.name), message.reason)
        case wire.Drain():
            return events.WorkerDrained(worker, message.generation)
        case wire.Goodbye():
            return events.WorkerEnded(worker, message.generation, events.EndCause.GOODBYE)


def start_messages(
    action: actions.StartAttempt,
    spec: bytes,
    inputs: Sequence[fields.InputFile],
    keys: tuple[fields.JobKey, ...] = (),
    *,
    is_checked: bool = False,
    has_digests: bool = False,
) -> Iterator[wire.FromCoordinator]:
    """Yields the messages that start an attempt. Inputs that do not fit into the first message follow in others."""
    yield wire.StartAttempt(
        action.attempt,
        action.generation,
        spec,
        action.memory_bytes,
        tuple(inputs[: fields.INPUTS_MAX]),
        action.inputs_total,
        action.is_speculative,
        tuple([record_position(name) for name in action.skip[: fields.SKIPS_MAX]]),
        keys,
        is_checked,
        has_digests,
    )
    yield from input_messages(action.attempt, action.generation, inputs[fields.INPUTS_MAX :])


def input_messages(
    attempt: AttemptId, generation: int, inputs: Sequence[fields.InputFile]
) -> Iterator[wire.FromCoordinator]:
    """Yields the messages that send ``inputs`` to a running attempt, at most ``INPUTS_MAX`` per message."""
    for start in range(0, len(inputs), fields.INPUTS_MAX):
        chunk = tuple(inputs[start : start + fields.INPUTS_MAX])
        yield wire.AddInputs(attempt, generation, chunk)


def cancel_message(attempt: AttemptId, generation: int, reason: CancelReason) -> wire.CancelAttempt:
    """Returns the message that tells a worker to stop an attempt and remove its file."""
    return wire.CancelAttempt(attempt, generation, reason)


def _registration(message: wire.Register, worker: str) -> events.WorkerRegistered:
    """Converts a ``Register`` message into an event, checking that it names the authenticated ``worker``."""
    if message.worker != worker:
        raise ProtocolError(f"worker {worker} tried to register under a different name, {message.worker}")
    keeps_outputs = bool(message.addresses)
    cpu_milli = message.slots * _CPU_MILLI
    running = _progress(message.running)
    return events.WorkerRegistered(
        worker,
        message.slots,
        message.memory_bytes,
        cpu_milli,
        message.host,
        keeps_outputs,
        message.build,
        message.generation,
        running,
    )


def _progress(running: Sequence[fields.RunningAttempt]) -> tuple[tuple[AttemptId, int], ...]:
    """Returns (attempt id, bytes processed) for each running attempt."""
    return tuple([(entry.attempt, entry.progress_bytes) for entry in running])


def _finished_event(message: wire.AttemptFinished, worker: str) -> events.AttemptFinished:
    """Converts an ``AttemptFinished`` message into an event, checking that the output is named after the attempt."""
    attempt = message.attempt
    if message.output != str(attempt):
        raise ProtocolError(
            f"attempt {attempt} reported the output {message.output}: an output must be named after its attempt"
        )
    return events.AttemptFinished(
        worker,
        message.generation,
        attempt,
        message.output_bytes,
        int.from_bytes(message.output_check, "big"),
        message.counters,
        message.result,
        message.output_digest,
    )


def _failure_text(message: wire.AttemptFailed) -> str:
    """Returns a failure's message followed by the user function's traceback, or else the full traceback."""
    return "\n".join([part for part in (message.text, message.user_traceback or message.traceback) if part])
