"""Remembers which streams were started here, for ``mrcore stream list``.

``docs/reference/formats/history.md`` says what the files hold. Each state of a stream has one, beside the records of
jobs, which the next start with this state replaces. Whether a stream runs, only the lock of its state says, so a killed
stream needs no care. As for jobs, no stream depends on its record: what cannot be written is left out, and what cannot
be read counts as missing.

Beside its record, a running stream writes its status about once a second.
"""

from __future__ import annotations

import contextlib
import json
import os
import time
from typing import TypeVar

import msgspec
from xxhash import xxh3_64_hexdigest

from mrcore.storage.filesystem.files import PRIVATE, is_file_locked, write_atomically
from mrcore.storage.filesystem.ownership import open_own_file
from mrcore.storage.job_history.history_files import jobs_folder, make_folders
from mrcore.storage.journals.disk import LOCK

RUNNING = "running"
CRASHED = "crashed"
STREAMS_MAX = 200
_BYTES_MAX = 1 << 20
_END = ".json"
_STATUS = b".status"
T = TypeVar("T")


class StreamRecord(msgspec.Struct, frozen=True):
    """What is known of a stream.

    Attributes:
        state: path of its folder, as :func:`os.fsdecode` gives it.
        output: the same of its output, or what else its ends are.
        pid: the process in which it was started last.
        started: when that was, as in ISO 8601.
        outcome: how it ended: ``stopped``, ``drained``, ``interrupted`` or ``failed``; empty: it did not say.
        error: why it failed.
    """

    state: str
    output: str
    pid: int
    started: str
    outcome: str = ""
    error: str = ""

    @property
    def status(self) -> str:
        """``running``, ``crashed``, or the outcome, as of now."""
        return RUNNING if is_stream_running(os.fsencode(self.state)) else self.outcome or CRASHED


def is_stream_running(state: bytes) -> bool:
    """Whether a process has the state of a stream open."""
    return is_file_locked(os.path.join(state, LOCK.encode()))


def begin_record(state: bytes, output: str) -> StreamRecord:
    """Notes that this process starts a stream, and returns the record for :func:`end_record`.

    To be called, as that one, while the process has the state open.
    """
    started = time.strftime("%Y-%m-%dT%H:%M:%S%z")
    record = StreamRecord(os.fsdecode(state), output, os.getpid(), started)
    with contextlib.suppress(OSError):
        make_folders(_folder())
        _write(record)
        _prune()
    return record


def end_record(record: StreamRecord, outcome: str, error: str = "") -> None:
    """Notes how a stream has ended."""
    with contextlib.suppress(OSError):
        _write(msgspec.structs.replace(record, outcome=outcome, error=error))


def find_record(state: bytes) -> StreamRecord | None:
    """Returns the record of a state, whose path is absolute; None if there is none."""
    try:
        return _read(_path_of(state))
    except OSError:
        return None


def stream_id(state: bytes) -> str:
    """Returns the 16 hexadecimal digits by which the files of a state are named."""
    return xxh3_64_hexdigest(state)


def record_by_id(identity: str) -> StreamRecord | None:
    """Returns the record with such a name; None if there is none, or its state is gone."""
    record = _read(os.path.join(_folder(), (identity + _END).encode()))
    return record if record is not None and os.path.isdir(record.state) else None


def write_status(state: bytes, status: bytes) -> None:
    """Replaces the status of a stream, which is JSON.

    Raises:
        OSError: it cannot be written.
    """
    # The last status of a run comes when the state is free, and the next run may have begun.
    write_atomically(_status_beside(_path_of(state)), status, sync=False, mode=PRIVATE, concurrent=True)


def read_status(state: bytes, kind: type[T]) -> T | None:
    """Returns the last status that a stream has written, as a struct; None if there is none."""
    try:
        return msgspec.json.decode(_content(_status_beside(_path_of(state))), type=kind)
    except (OSError, ValueError, RecursionError, msgspec.MsgspecError):
        return None


def forget_record(state: bytes) -> None:
    """Removes the record and the status of a stream.

    Raises:
        OSError: they cannot be removed.
    """
    _remove(_path_of(state))


def list_records() -> list[StreamRecord]:
    """Returns the records of all streams whose state is still there. The last one is that which began or ended last.

    Raises:
        OSError: their folder cannot be listed.
    """
    found = [record for path in _paths() if (record := _read(path)) is not None]
    return [record for record in found if os.path.isdir(record.state)]


def _folder() -> bytes:
    return os.path.join(os.path.dirname(jobs_folder()), b"streams")


def _path_of(state: bytes) -> bytes:
    return os.path.join(_folder(), (stream_id(state) + _END).encode())


def _status_beside(path: bytes) -> bytes:
    return path.removesuffix(_END.encode()) + _STATUS


def _paths() -> list[bytes]:
    """Returns the paths of all records; that which was written last is the last."""
    folder = _folder()
    times = {}
    if os.path.isdir(folder):
        for name in os.listdir(folder):
            path = os.path.join(folder, name)
            with contextlib.suppress(FileNotFoundError):
                times[path] = os.lstat(path).st_mtime_ns
    return sorted([path for path in times if path.endswith(_END.encode())], key=times.__getitem__)


def _content(path: bytes) -> bytes:
    with open(open_own_file(path), "rb") as file:
        return file.read(_BYTES_MAX)


def _read(path: bytes) -> StreamRecord | None:
    try:
        record = msgspec.convert(json.loads(_content(path)), StreamRecord)
        try:
            os.fsencode(record.state)
        except UnicodeEncodeError:  # it was written in a locale that has UTF-8
            return msgspec.structs.replace(record, state=os.fsdecode(record.state.encode(errors="surrogateescape")))
        return record
    except (OSError, ValueError, RecursionError, msgspec.MsgspecError):  # it is damaged, or not ours
        return None


def _write(record: StreamRecord) -> None:
    text = json.dumps(msgspec.to_builtins(record))  # paths may be no UTF-8, which msgspec refuses
    # One stream has this state at a time, so nobody else writes its record.
    write_atomically(_path_of(os.fsencode(record.state)), text.encode(), sync=False, mode=PRIVATE)


def _remove(path: bytes) -> None:
    """Removes a record, and all files beside it that belong to it."""
    folder, name = os.path.split(path.removesuffix(_END.encode()))
    with contextlib.suppress(FileNotFoundError):
        for one in os.listdir(folder):
            if one.startswith(name + b"."):
                os.unlink(os.path.join(folder, one))


def _prune() -> None:
    """Removes the oldest records if there are too many, but none whose stream runs."""
    for path in _paths()[:-STREAMS_MAX]:
        record = _read(path)
        if record is None or record.status != RUNNING:
            _remove(path)
