"""Runs one attempt, and describes how it ended in values that a coordinator understands."""

from __future__ import annotations

import os
import sys
import time
from types import MappingProxyType

import msgspec

from mrcore.base.ids import FailureClass, LossReason, parse_attempt
from mrcore.base.tuples import NamedTuple
from mrcore.engine.environment import TaskEnv, traceparent_of
from mrcore.engine.interruption import INTERRUPT, uninterrupted
from mrcore.engine.spec import OTHER_VERSION, decode_spec
from mrcore.engine.task import run_task
from mrcore.errors import (
    BadRecordError,
    BudgetError,
    CorruptionError,
    DiskFullError,
    InputError,
    MrcoreError,
    OutputExistsError,
    SerializationError,
    UsageError,
    UserCodeError,
    class_name,
    plain_text,
)
from mrcore.storage.filesystem.files import open_standard, skip_syncs_for, take_sync_times
from mrcore.storage.inputs.remote_files import set_reader
from mrcore.storage.intermediate.budget import DiskBudget
from mrcore.storage.intermediate.runfile import RunReader
from mrcore.storage.intermediate.work_files import remove_output
from mrcore.storage.outputs.partfile import file_check
from mrcore.wire.cluster_fields import PATH_BYTES_MAX, TEXT_MAX, TRACEBACK_MAX, InputFile, RecordPosition, clipped

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from mrcore.base.ids import Trace
    from mrcore.engine.record_page import RecordPage
    from mrcore.engine.spec import Library
    from mrcore.executors.containment import Container
    from mrcore.executors.user_modules import UserModules
    from mrcore.storage.intermediate.budget import DiskQuota
    from mrcore.wire.cluster_messages import StartAttempt

_FINAL = (InputError, BudgetError, SerializationError, UsageError)
"""Errors that any other attempt would meet, too."""


class Outcome(NamedTuple):
    """How an attempt ended: with an output, or with a failure."""

    output: str = ""
    output_bytes: int = 0
    output_check: bytes = bytes(8)
    counters: Mapping[str, int] = MappingProxyType({})
    result: bytes = b""
    failure: FailureClass | None = None
    error: str = ""  # name of a class in mrcore.errors; empty: a defect
    text: str = ""
    user_traceback: str = ""
    traceback: str = ""
    record: RecordPosition | None = None
    lost_inputs: tuple[tuple[str, LossReason], ...] = ()
    output_digest: bytes = b""
    is_local_fault: bool = False


class Runner:
    """Runs attempts in this process, one at a time.

    Args:
        page: names the record at work, so that the parent can read it there if this process dies.
        folder: of the job's files.
        quota, slot: the job's budget of intermediate files, if it has one, and this process's slot in it.
        modules: is told when users' functions have run.
        is_apart: whether the folder is this machine's own, with slices of run files.
        trace: of the job, for attempts that are not told their spans.

    Attributes:
        has_user_code: whether users' functions have run.
    """

    def __init__(
        self,
        page: RecordPage | None,
        folder: bytes,
        quota: DiskQuota | None = None,
        slot: int = 0,
        modules: UserModules | None = None,
        *,
        is_apart: bool = False,
        trace: Trace | None = None,
    ) -> None:
        self._env = TaskEnv(page=page)
        self._env.folder = folder
        self._env.is_apart = is_apart
        if is_apart:
            from mrcore.transfer.part_reader import open_reader  # for workers of clusters alone

            set_reader(open_reader)
        self._quota = quota
        self._slot = slot
        self._modules = modules
        self.has_user_code = False
        self._container: Container | None = None
        self._trace = trace
        self._compared: set[Library] = set()
        self._moved: tuple[int, int] | None = None  # when the output was moved to the driver's folder

    def run(self, start: StartAttempt, progress: Callable[[int], None], note: Callable[[str, str], None]) -> Outcome:
        """Runs an attempt to its end. It raises only exceptions that are meant to stop the attempt."""
        env = self._env
        env.progress = progress
        env.note = note
        env.skip = tuple([(position.path, position.offset) for position in start.skip])
        paths: dict[str, bytes] = {}  # of the inputs
        try:
            spec = decode_spec(start.spec)
            if spec.folder is not None and _find_mark(spec.folder) is None:
                # The driver will fetch the output, compare its checksum, and sync its own copy.
                spec = msgspec.structs.replace(spec, folder=None, sync=False)
            skip_syncs_for(spec.sync_after_s)
            if self._quota is not None:
                path, limit, remedy, is_machines = self._quota
                env.disk = DiskBudget(path, limit, self._slot, remedy, is_machines=is_machines)
            paths = {one.name: env.run_file(one.name.encode(), spec.partition, spec.keys) for one in start.inputs}
            if lost := _missing(paths, start.inputs):
                text = f"{len(lost)} outputs of earlier tasks are lost, including {lost[0][0]}"
                return Outcome(failure=FailureClass.CORRUPT_INPUT, error="CorruptionError", text=text, lost_inputs=lost)
            if spec.code is not None:
                env.traceparent = start.traceparent or traceparent_of(self._trace, start.attempt)
                if spec.code.places:
                    self._prepare_functions()
            name = str(start.attempt)
            env.output = env.file(name.encode())
            env.runs = tuple([paths[one.name] for one in sorted(start.inputs, key=_place)])
            if start.is_checked:  # workers must agree on the bytes, which buffers of earlier tasks would change
                env.free_kept()
            try:
                result = run_task(spec, env)
            finally:  # another version may be why it has failed
                self._compare_libraries(() if spec.code is None else spec.code.libraries, note)
            digest = b""
            if start.is_checked:
                from mrcore.executors.checked_answers import answer_of  # for workers of clusters alone

                result = answer_of(result, env.folder)
            if start.has_digests and result.check:
                from mrcore.storage.outputs.output_digests import output_digest  # the same

                digest = output_digest(env.output)
            if spec.folder is not None and result.check:
                self._moved = _move(env.output, spec.folder)
            if env.disk is not None and self._quota is not None:
                env.disk.close()  # on NFS, the open file would keep the job's folder from being removed
        except MrcoreError as error:
            return self._failed(start, error, paths)
        except Exception as error:  # a defect of mrcore: reported, not hidden
            text = clipped(plain_text(f"{type(error).__name__}: {error}"), TEXT_MAX)
            return Outcome(failure=FailureClass.DEFECT, text=text, traceback=_traceback())
        finally:
            env.skip = ()
            if self._quota is not None:
                env.disk = None  # after a failure, writers that are not finalized yet may still give bytes back
            if self._modules is not None and self.has_user_code:
                self._modules.note()
        counters = dict(result.counters)
        told = msgspec.msgpack.encode(msgspec.structs.replace(result, counters=(), output=b""))
        check = bytes.fromhex(result.check or "0" * 16)
        return Outcome(name, result.bytes_out, check, counters, told, output_digest=digest)

    def stopped(self, start: StartAttempt) -> Outcome:
        """Removes the files of an attempt that was interrupted, and returns its outcome."""
        remove_output(self._env.file(str(start.attempt).encode()))
        return Outcome(failure=FailureClass.CANCELLED, text="it was told to stop")

    def take_spans(self, told_ns: int, began_ns: int) -> tuple[tuple[str, int, int], ...]:
        """Returns the parts of the attempt that has just ended; see :data:`mrcore.wire.cluster_fields.Spans`.

        Args:
            told_ns, began_ns: when this process was told to start it, and when it began to run it.
        """
        synced = take_sync_times()
        moved = self._moved
        self._moved = None
        if synced and synced[0] < began_ns:  # this thread did that before the attempt
            synced = None
        if synced and moved and synced[1] > moved[0]:  # a copy to another disk has syncs of its own
            synced = (synced[0], moved[0]) if synced[0] < moved[0] else None
        after = synced or moved
        spans = [("run", began_ns - told_ns, (after[0] if after else time.monotonic_ns()) - told_ns)]
        if synced:
            spans.append(("sync", synced[0] - told_ns, synced[1] - told_ns))
        if moved:
            spans.append(("publish", moved[0] - told_ns, moved[1] - told_ns))
        return tuple(spans)

    def _prepare_functions(self) -> None:
        self.has_user_code = True
        if self._modules is not None:
            self._modules.prepare()
        if self._container is None:
            from mrcore.engine.udf.loaded_definitions import LoadedDefinitions  # native jobs need neither
            from mrcore.executors.containment import Container

            self._container = Container()
            self._env.contain = self._container.contain
            self._env.definitions = LoadedDefinitions()
        open_standard()  # a function that ran before may have closed them

    def _compare_libraries(self, libraries: tuple[Library, ...], note: Callable[[str, str], None]) -> None:
        """Tells the driver of libraries that were loaded here since the last attempt, and have another version."""
        if new := [one for one in libraries if one[0] in sys.modules and one not in self._compared]:
            from mrcore.engine.python.libraries import differences

            self._compared.update(new)
            for difference in differences(new):
                note("log", OTHER_VERSION + "\0".join(difference))

    def forget(self) -> None:
        """Frees the memory that was kept for the next attempt, and undoes what loading the job's functions has done."""
        self._env.drop()
        if self._env.definitions is not None:
            self._env.definitions.forget()
        if self._modules is not None:
            self._modules.end_job()

    def _failed(self, start: StartAttempt, error: MrcoreError, paths: Mapping[str, bytes]) -> Outcome:
        lost: tuple[tuple[str, LossReason], ...] = ()
        inputs = start.inputs if paths else ()  # it may have failed before it knew their paths
        if isinstance(error, CorruptionError):
            lost = _missing(paths, inputs) or _damaged(paths, inputs)
        elif isinstance(error, InputError):  # an output that was given up when the task had begun is no bad input
            lost = _missing(paths, inputs)
        record = getattr(error, "record", None)
        return Outcome(
            failure=FailureClass.CORRUPT_INPUT if lost else class_of(error),
            error=class_name(error),
            text=clipped(plain_text(str(error)), TEXT_MAX),
            user_traceback=clipped(plain_text(getattr(error, "user_traceback", "")), TRACEBACK_MAX),
            traceback=_traceback(),
            record=None if record is None else RecordPosition(record[0][:PATH_BYTES_MAX], record[1]),
            lost_inputs=lost,
            is_local_fault=not lost and is_local_fault(error),
        )


def class_of(error: MrcoreError) -> FailureClass:
    """Returns the class of an error, from which the scheduler sees whether another attempt may succeed."""
    if isinstance(error, UserCodeError) or (isinstance(error, BadRecordError) and error.record is not None):
        return FailureClass.USER_CODE
    if isinstance(error, DiskFullError):
        return FailureClass.DISK_FULL
    if isinstance(error, BudgetError) and isinstance(error.__cause__, MemoryError):
        return FailureClass.OUT_OF_MEMORY
    if isinstance(error, _FINAL) or (isinstance(error, OutputExistsError) and error.is_final):
        return FailureClass.BAD_INPUT
    return FailureClass.DEFECT


def is_local_fault(error: MrcoreError) -> bool:
    """Whether an error that would end the job may be that of this machine alone: of a disk, a library or a store."""
    if isinstance(error, DiskFullError):
        return True
    return class_of(error) is FailureClass.BAD_INPUT and (error._is_local or isinstance(error.__cause__, ImportError))


def _find_mark(place: tuple[bytes, bytes, bytes]) -> os.stat_result | None:
    """Returns the status of the mark in the driver's folder, or None if this machine does not see that folder."""
    from mrcore.storage.outputs.marked_folder import MarkedFolder, find_mark  # for workers of clusters alone

    with uninterrupted((INTERRUPT,)):  # otherwise the mark might stay open
        return find_mark(MarkedFolder(*place))


def _move(output: bytes, place: tuple[bytes, bytes, bytes]) -> tuple[int, int] | None:
    """Moves a finished output into the driver's folder if this machine sees that; returns from when to when."""
    from mrcore.storage.outputs.marked_folder import MarkedFolder, move_into  # for workers of clusters alone

    began_ns = time.monotonic_ns()
    mark = _find_mark(place)
    if mark is None:
        return None
    move_into(output, MarkedFolder(*place), mark)
    return began_ns, time.monotonic_ns()


def _place(one: InputFile) -> tuple[int, int]:
    _, stage, task, _ = parse_attempt(one.name)
    return stage, task


def _missing(paths: Mapping[str, bytes], inputs: tuple[InputFile, ...]) -> tuple[tuple[str, LossReason], ...]:
    """Returns the inputs that are not there, or do not have the size that they had."""
    found = []
    for one in inputs:
        try:
            size = os.stat(paths[one.name]).st_size
        except OSError:
            found.append((one.name, LossReason.MISSING))
        else:
            if size != one.size_bytes:
                found.append((one.name, LossReason.CORRUPT))
    return tuple(found)


def _damaged(paths: Mapping[str, bytes], inputs: tuple[InputFile, ...]) -> tuple[tuple[str, LossReason], ...]:
    """Returns the inputs whose content is not what was written. Cost: it reads all of them."""
    found = []
    for one in inputs:
        if any(one.check):
            try:
                _, check = file_check(paths[one.name])
            except InputError:
                check = ""
            is_sound = check == one.check.hex()
        else:  # a slice has checksums of its own alone
            is_sound = _is_sound(paths[one.name])
        if not is_sound:
            found.append((one.name, LossReason.CORRUPT))
    return tuple(found)


def _is_sound(path: bytes) -> bool:
    """Whether all blocks of a run file are as they were written."""
    try:
        with RunReader(path) as reader:
            for segment in reader.check_footer():
                for _ in reader.blocks(segment):
                    pass
    except (CorruptionError, InputError):
        return False
    return True


def _traceback() -> str:
    import traceback  # imported here: seldom needed, and a tenth of a worker's start

    try:
        text = traceback.format_exc()
    except BaseException:  # the cause may be a user's exception, whose methods may raise anything, even SystemExit
        text = "".join(traceback.format_tb(sys.exc_info()[2]))
    return clipped(plain_text(text), TRACEBACK_MAX)
