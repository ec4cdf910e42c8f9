"""Rejects an output or state location that belongs to a stream, a view, a running job or another submitter.

A directory is recognized by the marker files that mrcore keeps in it, after resolving symlinks, so no spelling of a
path bypasses the check. Writers call :func:`check_output` before they change anything, and :func:`claim_output` as soon
as they have created and locked their location. ``docs/guides/writing.md`` has the rules.
"""

from __future__ import annotations

import collections
import contextlib
import os
import re
from typing import Literal

from mrcore.errors import InputError, OutputExistsError, shown
from mrcore.storage.filesystem.files import is_file_locked, writing
from mrcore.storage.filesystem.small_files import read_beginning
from mrcore.storage.outputs.output_owners import Owners, canonical_location, current_submitter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

Kind = Literal["output", "state", "view"]
"""The role of a directory: the output of a stream, the state of a stream, or a view."""

ENTRIES_MAX = 100_000
"""The maximum number of entries below an output that are searched, breadth-first, for a running stream."""
_MARKERS: dict[bytes, Kind] = {b"_stream": "output", b"program.json": "state", b"CURRENT": "view"}
_NAMES = {"output": "the output of a {}stream", "state": "the state of a {}stream", "view": "the folder of a {}view"}
_RESERVED = {
    "output": rb"(epoch-[-0-9]+|_(stream|staged|merged|replaced|SUCCESS|CURRENT)(\.new)?)\Z",
    "state": rb"",
    "view": rb"CURRENT|lock\Z|batch-[0-9]|live-[0-9]",
}
_JOB_FILE_PATTERN = rb"part-[0-9]|_(work|SUCCESS|identity|manifest\.json)\Z"


def check_output(path: bytes, kind: Kind | None = None, own: Collection[bytes] = ()) -> None:
    """Checks that this process may write a file or directory. Costs four system calls per ancestor directory.

    Args:
        kind: the role that the caller gives the location, or None for the result of a job.
        own: all locations of the same stream, which may be nested in each other.

    Raises:
        OutputExistsError: the location belongs to another stream, view, job or submitter.
    """
    with writing(path):  # the current directory may have been deleted
        check_streams(path, kind, own)
    if (submitter := current_submitter()) is not None:
        Owners().check(os.path.realpath(path), submitter)


def claim_output(path: bytes) -> None:
    """Records the submitter of this job as the owner of a location, if the job runs in the service.

    Raises:
        OutputExistsError: another submitter claimed the location first.
    """
    if (submitter := current_submitter()) is not None:
        Owners().claim(os.path.realpath(path), submitter)


def guard_url(url: bytes, *, claims: bool) -> None:
    """Checks that no other submitter owns a URL. With ``claims``, also records this job's submitter as its owner."""
    if (submitter := current_submitter()) is not None:
        owners = Owners()
        location = canonical_location(url)
        owners.forget_gone(location, submitter)
        (owners.claim if claims else owners.check)(location, submitter)


def claim_dataset(name: bytes, *, is_new: bool) -> None:
    """Records the owner of ``cluster:NAME``. ``is_new`` means that the cluster reported the name as unused."""
    if (submitter := current_submitter()) is not None:
        Owners().claim(name, submitter, is_new=is_new)


def check_streams(path: bytes, kind: Kind | None = None, own: Collection[bytes] = ()) -> None:
    """Raises OutputExistsError if a path conflicts with a stream, a view or a running job.

    It checks the path itself, its ancestors and its subdirectories. The arguments are as for :func:`check_output`.
    """
    real_path = os.path.realpath(path)
    exempt = [os.path.realpath(own_path) for own_path in own]
    if (existing_kind := _kind_of(real_path)) is not None:
        if existing_kind == kind:  # created by an earlier run; the caller checks that it is the same stream or view
            return
        is_running = _is_running(real_path, existing_kind)
        remedy = "" if is_running else ", or remove that folder if it is not needed"
        raise OutputExistsError(
            f"the path is {_describe_kind(existing_kind, is_running)}: {shown(path)}: choose another location{remedy}"
        )
    folder, name = os.path.split(real_path)
    while name:
        existing_kind = None if folder in exempt else _kind_of(folder)
        if existing_kind == "view" and name == b"_building":  # the job that writes the view
            return
        if existing_kind is not None and (
            (is_running := _is_running(folder, existing_kind)) or re.match(_RESERVED[existing_kind], name)
        ):
            raise _nested_output_error(f"the path is inside {_describe_kind(existing_kind, is_running)}", path, folder)
        if re.match(_JOB_FILE_PATTERN, name) and is_job_running(folder):
            raise _nested_output_error("the path is inside a directory that another job writes", path, folder)
        folder, name = os.path.split(folder)
    for folder in _marked_below(real_path):
        if (
            folder not in exempt
            and (existing_kind := _kind_of(folder)) is not None
            and _is_running(folder, existing_kind)
        ):
            problem = f"{_describe_kind(existing_kind, True)} is inside the path: {shown(folder)} is in {shown(path)}"
            raise OutputExistsError(f"{problem}: choose a separate location")


def is_job_running(folder: bytes) -> bool:
    """Returns whether a running job has this directory as its output."""
    return is_file_locked(os.path.join(folder, b"_work", b"lock"))


def running_job_error(path: bytes, output: str, overwrite: str) -> OutputExistsError:
    """Returns the error for a path that a running job is writing. ``output`` and ``overwrite`` are option names."""
    remedy = f"wait until it finishes and replace its result with {overwrite}, or choose another location with {output}"
    return OutputExistsError(f"another job is writing there: {shown(path)}: {remedy}")


def _nested_output_error(problem: str, path: bytes, folder: bytes) -> OutputExistsError:
    return OutputExistsError(f"{problem}: {shown(path)} is in {shown(folder)}: choose a location outside it")


def _describe_kind(kind: Kind, is_running: bool) -> str:
    return _NAMES[kind].format("running " if is_running else "")


def _kind_of(folder: bytes) -> Kind | None:
    """Returns whether a directory is a stream's ``output``, its ``state`` or a ``view``, or None for any other.

    The marker files in the directory decide.
    """
    for name, kind in _MARKERS.items():
        with contextlib.suppress(OSError, InputError):
            marker = os.path.join(folder, name)
            # Ignore markers of unrelated users, because any user can put one into /tmp.
            if os.lstat(marker).st_uid not in (os.geteuid(), os.stat(folder).st_uid):
                continue
            if kind == "state" and not os.path.lexists(os.path.join(folder, b"journal.lock")):
                continue
            if kind != "view" or read_beginning(marker, 9) == b'{"check":':
                return kind
    return None


def _is_running(folder: bytes, kind: Kind) -> bool:
    """Returns whether a running stream holds the lock of this output, state or view directory."""
    if kind == "output":
        return is_file_locked(os.path.join(folder, b"_stream"))
    if kind == "state":
        return is_file_locked(os.path.join(folder, b"journal.lock"))
    with contextlib.suppress(OSError):
        live = [name for name in os.listdir(folder) if name.startswith(b"live-")]
        return any(is_file_locked(os.path.join(folder, name, b"lock")) for name in live)
    return False


def _marked_below(top: bytes) -> Iterator[bytes]:
    """Yields the directories under ``top`` that have a stream's or view's marker file, such as ``_stream``.

    The search is breadth-first, and stops after ``ENTRIES_MAX`` entries.
    """
    queue = collections.deque([top])
    entries_left = ENTRIES_MAX
    while queue:
        with contextlib.suppress(OSError), os.scandir(folder := queue.popleft()) as entries:
            for entry in entries:
                if (entries_left := entries_left - 1) < 0:
                    return
                if entry.is_dir(follow_symlinks=False):
                    queue.append(entry.path)
                elif entry.name in _MARKERS:
                    yield folder
