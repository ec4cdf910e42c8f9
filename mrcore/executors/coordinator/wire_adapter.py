"""Translates messages of workers into events for the scheduler, and its actions into messages to workers.

These are pure functions, which :mod:`mrcore.executors.coordinator.coordinator` calls. An event has the generation of
its message; only the scheduler compares generations.

On the wire a record is named by path and offset. In the scheduler it is named by opaque bytes: ``offset:u64 path``,
big-endian, so that each place has one name.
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

_CPU_MILLI = 1000  # for each slot: it counts as one processor


def check_submission(job: str, stages: tuple[StageSpec, ...], options: JobOptions) -> None:
    """Checks a job that a user submits.

    Raises:
        UsageError: the name cannot be part of a file's name, or the stages cannot be run.
    """
    if not is_step_name(job):
        raise UsageError(f"a job named {job!r}: take 1 to {STEP_NAME_MAX} letters, digits, _ and -")
    wrong = check_job(stages, options)
    if wrong is not None:
        raise UsageError(wrong)
    for index, stage in enumerate(stages):
        if sum(stages[read].tasks for read in stage.reads) > fields.INPUTS_TOTAL_MAX:
            raise UsageError(f"tasks of stage {index} read more than {fields.INPUTS_TOTAL_MAX} outputs")


def parse_output_name(name: str) -> AttemptId:
    """Returns the attempt whose output has this file name.

    Raises:
        ProtocolError: no attempt names a file so.
    """
    try:
        return parse_attempt(name)
    except ValueError as error:
        raise ProtocolError(f"{name!r} is not the name of an output") from error


def record_name(position: fields.RecordPosition | None) -> bytes:
    """Returns the name of a record in the scheduler; empty if the record is not known."""
    return b"" if position is None else position.offset.to_bytes(8, "big") + position.path


def record_position(name: bytes) -> fields.RecordPosition:
    """Returns the position of a record on the wire, from its name in the scheduler."""
    return fields.RecordPosition(name[8:], int.from_bytes(name[:8], "big"))


def encode_check(check: int) -> bytes:
    """Returns the 8 bytes of a checksum on the wire."""
    return check.to_bytes(8, "big")


def event_of(message: wire.FromWorker, worker: str) -> events.Event | None:
    """Returns what a worker's message means to the scheduler; None: nothing.

    Args:
        message: what the worker sent.
        worker: the name that its handshake proved.

    Raises:
        ProtocolError: the message has the name of another worker, or of an output that is not its attempt's.
    """
    match message:
        case wire.Register():
            return _registration(message, worker)
        case wire.Heartbeat():
            return events.HeartbeatReceived(worker, message.generation, _progress(message.running))
        case wire.AttemptNoted() | AskPiece() | InputsFound() | PartsHeld() | PartGone():
            return None  # a note is for people, who get it through the coordinator's observer
        case wire.AttemptFinished():
            return _finish(message, worker)
        case wire.AttemptFailed():
            return events.AttemptFailed(
                worker,
                message.generation,
                message.attempt,
                message.failure,
                _text(message),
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
    """Yields the messages that tell a running attempt of inputs."""
    for start in range(0, len(inputs), fields.INPUTS_MAX):
        some = tuple(inputs[start : start + fields.INPUTS_MAX])
        yield wire.AddInputs(attempt, generation, some)


def cancel_message(attempt: AttemptId, generation: int, reason: CancelReason) -> wire.CancelAttempt:
    """Returns the message that tells a worker to stop an attempt and remove its file."""
    return wire.CancelAttempt(attempt, generation, reason)


def _registration(message: wire.Register, worker: str) -> events.WorkerRegistered:
    if message.worker != worker:
        raise ProtocolError(f"worker {worker} registers as {message.worker}")
    keeps = bool(message.addresses)
    cpu_milli = message.slots * _CPU_MILLI
    running = _progress(message.running)
    return events.WorkerRegistered(
        worker,
        message.slots,
        message.memory_bytes,
        cpu_milli,
        message.host,
        keeps,
        message.build,
        message.generation,
        running,
    )


def _progress(running: Sequence[fields.RunningAttempt]) -> tuple[tuple[AttemptId, int], ...]:
    return tuple([(each.attempt, each.progress_bytes) for each in running])


def _finish(message: wire.AttemptFinished, worker: str) -> events.AttemptFinished:
    attempt = message.attempt
    if message.output != str(attempt):
        raise ProtocolError(f"attempt {attempt} says that its output is {message.output}")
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


def _text(message: wire.AttemptFailed) -> str:
    """Returns the text of a failure for people: one line, then the traceback that says most."""
    return "\n".join([part for part in (message.text, message.user_traceback or message.traceback) if part])
