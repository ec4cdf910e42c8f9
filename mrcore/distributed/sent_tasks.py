"""What a driver sends to workers on other machines for the tasks of a step.

Each task has its spec, which is that of a task on the driver's machine. What all tasks of the step share is on a
*context*: which blobs the files of the driver are in, what the input files looked like, and the long values of the
specs. The coordinator passes both on, and looks into neither.

The tasks of a step are in one blob, from which a coordinator reads one after the other::

    tasks := count:u64 offset:u64*(count + 1) task*          little-endian; offsets from the beginning of the blob
    task  := a SentTask in msgpack
"""

from __future__ import annotations

import os
import struct

import msgspec

from mrcore.base.ids import Trace
from mrcore.distributed.sent_modules import SentModule
from mrcore.errors import CorruptionError, InputError, local_fault, reason, shown
from mrcore.storage.inputs.mapped import SAMPLED_BYTES, open_input, prefix_checksum, state_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    import mmap
    from collections.abc import Callable, Sequence

    from mrcore.engine.spec import Span
    from mrcore.storage.inputs.mapped import FileState

_NUMBER = struct.Struct("<Q")
_TWO = struct.Struct("<QQ")


class SentFile(msgspec.Struct, frozen=True, array_like=True):
    """A file that the driver wrote, and that specs name."""

    name: bytes
    blob: str
    size: int


class SentInput(msgspec.Struct, frozen=True, array_like=True):
    """An input file of the job, as the driver has seen it.

    Attributes:
        path: as in spans.
        place: an absolute path, under which workers look for it.
        size, mtime_ns: by which they know that it is the same.
        blob: has the file, if the driver has sent it; else empty.
        remote: under which path a worker can read it from the machine that has it; empty: it is on no worker's disk
            alone (:meth:`mrcore.storage.inputs.remote_files.RemoteFile.reference`).
        checksum: of samples of its bytes, by which workers know it when it has grown; None: it may not grow.
    """

    path: bytes
    place: bytes
    size: int
    mtime_ns: int
    blob: str = ""
    remote: bytes = b""
    checksum: int | None = None


class StepContext(msgspec.Struct, frozen=True):
    """What the tasks of a step share.

    Attributes:
        job: the name of the driver's job, with which the names of all its steps begin.
        host: of the driver.
        folder: of the driver, where workers that see it put the outputs of the tasks; None: outputs stay with them.
        trace: of the job, if it has one.
        attachments: the blob with the job's variables and data files, and its size.
        values: to which the specs refer (:mod:`mrcore.distributed.shared_values`).
        sources: the unwritten blob with the job's sources of messages, and its size.
    """

    job: str
    host: str
    files: tuple[SentFile, ...] = ()
    inputs: tuple[SentInput, ...] = ()
    modules: tuple[SentModule, ...] = ()
    folder: tuple[bytes, bytes, bytes] | None = None
    trace: Trace | None = None
    attachments: tuple[str, int] | None = None
    values: tuple[bytes, ...] = ()
    sources: tuple[str, int] | None = None


class SentTask(msgspec.Struct, frozen=True, array_like=True):
    """A task.

    Attributes:
        context: the blob with the context, and its size.
        spec: see :func:`mrcore.distributed.shared_values.encode_specs`.
        runs: the step, and the stage in it, whose outputs a reduce task merges; None: it merges none without a name.
        run_count: how many these are.
        hedge: whether to ask others for outputs that are late.
    """

    context: tuple[str, int]
    spec: bytes
    runs: tuple[str, int] | None = None
    run_count: int = 0
    hedge: bool = True


class TaskReference(msgspec.Struct, frozen=True, array_like=True):
    """Where a task is, instead of the task: in a blob of its step, with this number."""

    blob: str
    size: int
    number: int


_REFERENCE = b"\xc1task "  # no msgpack begins with this byte
_CONTEXT = msgspec.msgpack.Decoder(StepContext)
_TASK = msgspec.msgpack.Decoder(SentTask)


def encode_context(context: StepContext) -> bytes:
    """Returns the blob with a context."""
    return msgspec.msgpack.encode(context)


def decode_context(data: bytes) -> StepContext:
    """Returns the context in a blob. Raises msgspec.DecodeError if it is none."""
    return _CONTEXT.decode(data)


def decode_task(data: bytes) -> SentTask:
    """Returns the task that :func:`encode_tasks` encoded. Raises msgspec.DecodeError if it is none."""
    return _TASK.decode(data)


def encode_reference(blob: str, size: int, number: int) -> bytes:
    """Returns what stands for a task that its worker finds itself."""
    return _REFERENCE + msgspec.msgpack.encode(TaskReference(blob, size, number))


def decode_reference(spec: bytes) -> TaskReference | None:
    """Returns where a task is; None: these bytes are the task. Raises msgspec.DecodeError if they are neither."""
    if not spec.startswith(_REFERENCE):
        return None
    return msgspec.msgpack.decode(spec[len(_REFERENCE) :], type=TaskReference)


def name_here(sent: SentInput) -> bytes:
    """Returns under which name a job has an input file that has travelled."""
    return b"input-" + sent.blob.encode()


def state_here(sent: SentInput) -> FileState | None:
    """Returns the state that an input file had on this machine at planning; None if it is not here, or another one."""
    try:
        status = os.stat(sent.place)
        is_same = (status.st_size, status.st_mtime_ns) == (sent.size, sent.mtime_ns)
        if not is_same and sent.checksum is not None and status.st_size >= sent.size:
            with open_input(sent.place) as fd:
                is_same = prefix_checksum(fd, sent.size, SAMPLED_BYTES) == sent.checksum
    except (OSError, InputError):
        return None
    return state_of(status)._replace(size=sent.size) if is_same else None


def placed(span: Span, sent: SentInput | None, host: str, folder: bytes, nearer: Callable[[bytes], bytes]) -> Span:
    """Returns a span with the place of its file on this machine.

    Args:
        sent: what the driver has seen of the file; None: it is a pipe that this machine sees.
        host: of the driver.
        folder: has files that the driver has sent.
        nearer: returns a reference to a remote file by which it can be read best from here.

    Raises:
        InputError: the file is not here, or it is not the one that the driver has seen.
    """
    if sent is None:
        return span
    if (state := state_here(sent)) is not None:
        return msgspec.structs.replace(span, copy=sent.place, state=state)
    if sent.remote or sent.blob:
        copy = nearer(sent.remote) if sent.remote else os.path.join(folder, name_here(sent))
        return msgspec.structs.replace(span, copy=copy, state=None)
    raise local_fault(no_such_input(sent, host))


def no_such_input(sent: SentInput, host: str) -> InputError:
    """Returns the error for an input file that is not on this machine, or not as the driver has seen it on ``host``."""
    here = os.uname().nodename
    how = "put it on storage that all machines share"
    try:
        size = os.stat(sent.place).st_size
    except OSError as error:
        return InputError(f"input is not on all machines: {shown(sent.place)}: {reason(error)} on {here}: {how}")
    return InputError(
        f"input differs between machines: {shown(sent.place)}: {size:,} bytes on {here}, and {sent.size:,} on {host}, "
        f"or modified at different times: {how}"
    )


def encode_tasks(tasks: Sequence[SentTask]) -> bytes:
    """Returns the blob with the tasks of a stage."""
    encoded = [msgspec.msgpack.encode(task) for task in tasks]
    at = _NUMBER.size * (len(tasks) + 2)
    offsets = [at]
    for one in encoded:
        at += len(one)
        offsets.append(at)
    return b"".join([_NUMBER.pack(len(tasks)), struct.pack(f"<{len(offsets)}Q", *offsets), *encoded])


def read_task(tasks: bytes | mmap.mmap, number: int) -> bytes:
    """Returns a task from a blob, in msgpack. Cost: that of its own bytes, however many tasks there are.

    Raises:
        CorruptionError: the blob is none of tasks, or has none of this number.
    """
    head = _NUMBER.size
    places = _NUMBER.size * (number + 1)
    count = _NUMBER.unpack_from(tasks)[0] if len(tasks) >= head else 0
    start, stop = _TWO.unpack_from(tasks, places) if 0 <= number < count <= len(tasks) // head - 2 else (0, 0)
    if not 0 < start < stop <= len(tasks):
        raise CorruptionError(f"no task {number} among those of a step: submit the job again")
    return tasks[start:stop]
