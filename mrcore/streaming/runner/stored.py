"""Read-only access to the state of a stream, whether or not the stream is running."""

from __future__ import annotations

import contextlib
import os
import stat

from mrcore.errors import CorruptionError, OutputExistsError, UsageError, shown
from mrcore.net.unix_socket import SOCKET
from mrcore.storage.epochs.dead_letters import read_refusals, with_refused
from mrcore.storage.epochs.epoch_records import Epoch, Snapshot
from mrcore.storage.filesystem.files import reading
from mrcore.storage.filesystem.ownership import open_own_file
from mrcore.storage.filesystem.removal import list_names
from mrcore.storage.filesystem.small_files import read_own_file
from mrcore.storage.job_history.stream_records import find_record, is_stream_running
from mrcore.storage.journals.disk import LOCK, RealFile
from mrcore.storage.journals.journal_generation import NAME, NEW
from mrcore.storage.journals.journal_replay import Replay
from mrcore.streaming.runner.loop import StreamProgress
from mrcore.streaming.runner.state_folder import StateTakenError, decode_identity, decode_records
from mrcore.streaming.state.table_files import TABLES
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.epochs.epoch_records import PartitionCut, Record

PROGRAM = "program.json"
RUNS = "runs"
_STATE_FILE_NAMES = (PROGRAM, f"{PROGRAM}.new", RUNS, LOCK, NAME, NEW, os.fsdecode(SOCKET))
_TRIES = 3


class StoredStream:
    """The contents of a stream's state directory.

    Args:
        path: the state directory.

    Attributes:
        path: its absolute path, with symlinks resolved.
        identity: the stored description of the stream.
        snapshot: the last checkpoint, or None if there is none yet.
        epochs: the journal's epochs after that checkpoint.

    Raises:
        UsageError: the directory holds no stream state.
        InputError, CorruptionError: the state cannot be read.
    """

    def __init__(self, path: bytes) -> None:
        self.path = os.path.realpath(path)
        program = os.path.join(self.path, PROGRAM.encode())
        if not os.path.lexists(program):
            raise UsageError(f"no stream state found: {shown(path)}: 'mrcore stream list' shows the state directories")
        self.identity = decode_identity(program, read_own_file(program))
        records = decode_records(self.path, self._read_journal(), self.identity.program)
        self.snapshot = records[0] if records and isinstance(records[0], Snapshot) else None
        self.epochs = [record for record in records if isinstance(record, Epoch)]

    def _read_journal(self) -> list[bytes]:
        """Returns the journal's encoded records, the checkpoint first, without locking the journal."""
        path = os.path.join(self.path, NAME.encode())
        for tries_left in reversed(range(_TRIES)):
            with reading(path):
                fd = open_own_file(path)
                try:
                    contents = Replay(RealFile(fd), path)
                    break
                except CorruptionError:  # may be a torn read while the running stream appends
                    if not tries_left or not self.is_running:
                        raise
                finally:
                    os.close(fd)
        return [*([] if contents.snapshot is None else [contents.snapshot]), *contents.records]

    @property
    def runs(self) -> bytes:
        """The directory that holds the state of open windows."""
        return os.path.join(self.path, RUNS.encode())

    @property
    def is_running(self) -> bool:
        """Whether a process runs the stream now."""
        return is_stream_running(self.path)

    @property
    def is_drained(self) -> bool:
        """Whether the stream was drained, which ends it permanently."""
        return bool(self.epochs) and self.epochs[-1].is_last

    @property
    def status(self) -> str:
        """The stream's status; see :attr:`mrcore.storage.job_history.stream_records.StreamRecord.status`."""
        record = find_record(self.path)
        if record is not None:
            return record.status
        if self.is_running:
            return "running"
        return "drained" if self.is_drained else "stopped"

    @property
    def error(self) -> str:
        """The error with which the stream failed; empty if it did not fail or no record exists."""
        record = find_record(self.path)
        return "" if record is None else record.error

    @property
    def progress(self) -> StreamProgress:
        """The stream's progress as of its last epoch."""
        cuts: dict[str, PartitionCut] = {}
        epoch = 0
        watermark = TIME_MIN
        counters = dict[str, int]()
        records: list[Record] = [] if self.snapshot is None else [self.snapshot]
        for record in [*records, *self.epochs]:
            cuts.update({cut.name: cut for cut in record.partitions})
            epoch = record.epoch
            watermark = record.watermark
            counters = dict(record.counters)
        counters = with_refused(counters, read_refusals(self.path).refused)
        return StreamProgress(epoch, watermark, tuple(cuts.values()), counters)

    def sizes(self) -> dict[bytes, int]:
        """Returns the size in bytes of each state file; see :func:`sizes_in`."""
        with reading(self.path):
            return sizes_in(self.path)


def sizes_in(state: bytes) -> dict[bytes, int]:
    """Returns the size in bytes of each state file by relative path, skipping files that vanish meanwhile.

    Raises:
        OSError: the directory cannot be listed.
    """
    paths = os.listdir(state)
    for folder in (RUNS.encode(), TABLES) if TABLES in paths else (RUNS.encode(),):
        paths += [os.path.join(folder, name) for name in os.listdir(os.path.join(state, folder))]
    sizes = {}
    for path in paths:
        with contextlib.suppress(FileNotFoundError):
            status = os.lstat(os.path.join(state, path))
            if stat.S_ISREG(status.st_mode):
                sizes[path] = status.st_size
    return sizes


def check_state_directory(path: bytes) -> None:
    """Checks that a directory, which need not exist, can be used for a stream's state.

    Raises:
        OutputExistsError: another process runs the stream, or the directory contains unrelated files.
    """
    if not os.path.isdir(path):
        return
    if is_stream_running(path):
        raise StateTakenError(f"the stream is already running: {shown(path)}: 'mrcore stream stop' stops it")
    with reading(path):
        names = list_names(os.fsdecode(path))
    if PROGRAM not in names and (others := sorted(set(names) - set(_STATE_FILE_NAMES))):
        example = shown(others[0])
        raise OutputExistsError(f"not a stream state directory: {shown(path)}: it contains {example}: choose a new one")
