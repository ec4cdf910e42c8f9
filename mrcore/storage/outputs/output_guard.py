"""Refuses an output or state whose place belongs to a stream, a view, a running job or another submitter.

A folder is recognized by the files that mrcore keeps in it, after links are resolved, so no spelling of a path gets
around this. Writers call :func:`check_output` before they change anything, and :func:`claim_output` as soon as they
have made and locked their place. ``docs/guides/writing.md`` has the rules.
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
from mrcore.storage.outputs.output_owners import Owners, current_submitter, place_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

Kind = Literal["output", "state", "view"]
"""The folder is the output of a stream, the state of a stream, or a view."""

ENTRIES_MAX = 100_000
"""How many names below an output are searched for a running stream, the nearest first."""
_MARKERS: dict[bytes, Kind] = {b"_stream": "output", b"program.json": "state", b"CURRENT": "view"}
_NAMES = {"output": "the output of a {}stream", "state": "the state of a {}stream", "view": "the folder of a {}view"}
_RESERVED = {
    "output": rb"(epoch-[-0-9]+|_(stream|staged|merged|replaced|SUCCESS|CURRENT)(\.new)?)\Z",
    "state": rb"",
    "view": rb"CURRENT|lock\Z|batch-[0-9]|live-[0-9]",
}
_OF_JOB = rb"part-[0-9]|_(work|SUCCESS|identity|manifest\.json)\Z"


def check_output(path: bytes, kind: Kind | None = None, own: Collection[bytes] = ()) -> None:
    """Checks that this process may write a file or folder. Cost: four system calls for each folder above it.

    Args:
        kind: what the caller keeps there; None: the result of a job.
        own: all places of the same stream, which may lie in each other.

    Raises:
        OutputExistsError: the place is somebody else's.
    """
    with writing(path):  # the current folder may be gone
        check_streams(path, kind, own)
    if (who := current_submitter()) is not None:
        Owners().check(os.path.realpath(path), who)


def claim_output(path: bytes) -> None:
    """Records that a place belongs to the submitter for whom this process runs, if there is one.

    Raises:
        OutputExistsError: another submitter was faster.
    """
    if (who := current_submitter()) is not None:
        Owners().claim(os.path.realpath(path), who)


def guard_url(url: bytes, *, claims: bool) -> None:
    """Does what :func:`check_output` does for a place in a store, or with ``claims`` what :func:`claim_output` does."""
    if (who := current_submitter()) is not None:
        owners = Owners()
        place = place_of(url)
        owners.forget_gone(place, who)
        (owners.claim if claims else owners.check)(place, who)


def claim_dataset(name: bytes, *, is_new: bool) -> None:
    """Records the owner of ``cluster:NAME``. ``is_new``: the cluster has said that the name was free."""
    if (who := current_submitter()) is not None:
        Owners().claim(name, who, is_new=is_new)


def check_streams(path: bytes, kind: Kind | None = None, own: Collection[bytes] = ()) -> None:
    """Does what :func:`check_output` does, except for the submitter."""
    real = os.path.realpath(path)
    exempt = [os.path.realpath(one) for one in own]
    if (found := _kind_of(real)) is not None:
        if found == kind:  # an earlier run has made it, and the caller checks that it is its own
            return
        is_running = _is_running(real, found)
        remedy = "" if is_running else ", or remove that folder if it is not needed"
        raise OutputExistsError(f"this is {_name(found, is_running)}: {shown(path)}: choose another location{remedy}")
    folder, name = os.path.split(real)
    while name:
        found = None if folder in exempt else _kind_of(folder)
        if found == "view" and name == b"_building":  # the job that writes the view
            return
        if found is not None and ((is_running := _is_running(folder, found)) or re.match(_RESERVED[found], name)):
            raise _nested(f"inside {_name(found, is_running)}", path, folder)
        if re.match(_OF_JOB, name) and is_job_running(folder):
            raise _nested("inside a folder that another job writes", path, folder)
        folder, name = os.path.split(folder)
    for folder in _marked_below(real):
        if folder not in exempt and (found := _kind_of(folder)) is not None and _is_running(folder, found):
            what = f"{_name(found, True)} is inside: {shown(folder)} is in {shown(path)}"
            raise OutputExistsError(f"{what}: choose a separate location")


def is_job_running(folder: bytes) -> bool:
    """Whether a running job has this folder as its output."""
    return is_file_locked(os.path.join(folder, b"_work", b"lock"))


def job_is_running(path: bytes, output: str, overwrite: str) -> OutputExistsError:
    """Returns the error for a place that a running job writes, given the spelling of two options."""
    remedy = f"wait until it finishes and replace its result with {overwrite}, or choose another location with {output}"
    return OutputExistsError(f"another job is writing there: {shown(path)}: {remedy}")


def _nested(what: str, path: bytes, folder: bytes) -> OutputExistsError:
    return OutputExistsError(f"{what}: {shown(path)} is in {shown(folder)}: choose a location outside it")


def _name(kind: Kind, is_running: bool) -> str:
    return _NAMES[kind].format("running " if is_running else "")


def _kind_of(folder: bytes) -> Kind | None:
    for name, kind in _MARKERS.items():
        with contextlib.suppress(OSError, InputError):
            marker = os.path.join(folder, name)
            if os.lstat(marker).st_uid not in (os.geteuid(), os.stat(folder).st_uid):  # anybody can put one into /tmp
                continue
            if kind == "state" and not os.path.lexists(os.path.join(folder, b"journal.lock")):
                continue
            if kind != "view" or read_beginning(marker, 9) == b'{"check":':
                return kind
    return None


def _is_running(folder: bytes, kind: Kind) -> bool:
    if kind == "output":
        return is_file_locked(os.path.join(folder, b"_stream"))
    if kind == "state":
        return is_file_locked(os.path.join(folder, b"journal.lock"))
    with contextlib.suppress(OSError):
        live = [name for name in os.listdir(folder) if name.startswith(b"live-")]
        return any(is_file_locked(os.path.join(folder, name, b"lock")) for name in live)
    return False


def _marked_below(top: bytes) -> Iterator[bytes]:
    """Yields the folders below one that have a file with the name of a marker."""
    waiting = collections.deque([top])
    left = ENTRIES_MAX
    while waiting:
        with contextlib.suppress(OSError), os.scandir(folder := waiting.popleft()) as entries:
            for entry in entries:
                if (left := left - 1) < 0:
                    return
                if entry.is_dir(follow_symlinks=False):
                    waiting.append(entry.path)
                elif entry.name in _MARKERS:
                    yield folder
