"""Checks and removes what is in a work folder ``OUT/_work``, by the names that jobs give to their files.

Anybody can guess the name of the folder, so somebody else may have made it: a folder with a thesis in it, or a link to
one. Before a job resumes what is there, mrcore checks all of it. It removes only files with names of its own, in the
folder that it has opened, and one level of folders deep. A file with another name stays, and so does the folder. The
working directory of an attempt's programs goes with all that is in it.
"""

from __future__ import annotations

import contextlib
import os
import re
import stat

from mrcore.base.ids import FileKind, kind_of_file, parse_step
from mrcore.base.tuples import NamedTuple
from mrcore.errors import OutputExistsError, reason, shown
from mrcore.storage.filesystem.files import closing_fd
from mrcore.storage.filesystem.ownership import open_own_folder, others_may_write, why_not_own
from mrcore.storage.filesystem.removal import is_leftover, remove_empty, remove_tree

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container

SOCKET = b"socket"
_FILES = (
    rb"(?:lock|disk|identity|socket|documents|items-\d+|program-\d+|best-\d+|merged-\d+|typed-\d+|copy-\d+|result|final|done"
    rb"|result-id|tables|steps-\d+|ranges-\d+|lines-\d+-\d+|data-.+|text-(?:lock|[0-9a-f]{32})(?:\.text|\.asked)?"
    rb"|(?:old-)?(?:_SUCCESS|_manifest\.json|_identity|_skipped\.jsonl)|old-part-\d+|moves"
    rb"|cluster(?:-\d+(?:-m)?)?|sent-[0-9a-f]+|j[0-9a-f]{24}-p\d[0-9a-z.@-]*"  # of jobs on a cluster
    rb"|items|number|top|piece-\d+)(?:\.new|\.merge-\d+)?"  # mrcore 0.2 used the last four
)
DONE = b"done"
"""Exists once every part is in its place. It is removed last, because until then it proves that the job is complete."""
MOVES = b"moves"
"""Says which files were about to be published in folders; see :mod:`mrcore.runtime.sinks.publication`."""
OLD = b"old-"
"""Begins the names of the output that a job replaces: it is here until the new one is in its place."""
PROGRAM_FOLDER = b".cwd"
"""Follows the name of an attempt: the working directory of the programs that it runs."""
ARCHIVES_FOLDER = b"archives" + PROGRAM_FOLDER
"""Has the unpacked archives to which these directories link. It is checked and removed as they are."""
_JOURNAL_FILES = rb"journal(?:\.new|\.lock)?"


class Remedies(NamedTuple):
    """What the user can do, as errors spell it."""

    elsewhere: str  # how to write to another place
    anew: str  # how to begin anew in this one


def check_work(fd: int, path: bytes, remedies: Remedies, *, alone: bool) -> None:
    """Checks everything in an open work folder, before any of it is read or removed.

    Args:
        fd: of the folder.
        path: of the folder, for messages.
        remedies: advice for messages.
        alone: check also that nobody else could have changed anything.

    Raises:
        OutputExistsError: something is there that no job of ours made, or that others may change. The error names it.
    """
    _check_alone(os.fstat(fd), fd, path, remedies, alone=alone)
    for name in _names(fd):
        where = os.path.join(path, name)
        try:
            status = os.stat(name, dir_fd=fd, follow_symlinks=False)
        except FileNotFoundError:
            continue
        if kind_of_file(name) is FileKind.JOURNAL and stat.S_ISDIR(status.st_mode):
            _check_journal(fd, name, where, remedies, alone=alone)
        elif _is_program_folder(name) and stat.S_ISDIR(status.st_mode):
            if why := why_not_own(status, b".", fd):
                raise foreign(where, why, f"move it away, or {remedies.elsewhere}")
        elif not _is_known(name):
            raise foreign(where, "no mrcore job created it", f"move it away, or {remedies.elsewhere}")
        else:
            _check_file(status, fd, where, remedies, alone=alone)


def _check_journal(fd: int, name: bytes, path: bytes, remedies: Remedies, *, alone: bool) -> None:
    try:
        folder = open_own_folder(name, dir_fd=fd)
    except OSError as error:
        raise foreign(path, reason(error), f"move it away, or {remedies.elsewhere}") from error
    with closing_fd(folder):
        _check_alone(os.fstat(folder), folder, path, remedies, alone=alone)
        for each in _names(folder):
            where = os.path.join(path, each)
            if not re.fullmatch(_JOURNAL_FILES, each):
                raise foreign(where, "no mrcore job created it", f"move it away, or {remedies.elsewhere}")
            status = os.stat(each, dir_fd=folder, follow_symlinks=False)
            _check_file(status, folder, where, remedies, alone=alone)


def _check_file(status: os.stat_result, fd: int, path: bytes, remedies: Remedies, *, alone: bool) -> None:
    kinds = (stat.S_IFREG, stat.S_IFSOCK) if os.path.basename(path) == SOCKET else (stat.S_IFREG,)
    why = why_not_own(status, b".", fd)
    if stat.S_IFMT(status.st_mode) not in kinds:
        why = "it is a link" if stat.S_ISLNK(status.st_mode) else "it is not a regular file"
    elif status.st_nlink > 1 and alone:
        why = f"it has {status.st_nlink} hard links"
    if why:
        raise foreign(path, why, f"move it away, or {remedies.elsewhere}")
    if alone and stat.S_ISREG(status.st_mode) and status.st_mode & stat.S_IWOTH:  # the folder's mode stops the group
        raise open_to_others(path, remedies.anew)


def _check_alone(status: os.stat_result, fd: int, path: bytes, remedies: Remedies, *, alone: bool) -> None:
    if alone and others_may_write(status, fd):
        raise open_to_others(path, remedies.anew)


def foreign(path: bytes, why: str, remedy: str) -> OutputExistsError:
    """Returns the error for a file or folder that is not ours."""
    return OutputExistsError(f"not managed by mrcore: {shown(path)}: {why}: {remedy}")


def open_to_others(path: bytes, anew: str) -> OutputExistsError:
    """Returns the error for a file or folder that others could have changed."""
    folder = path[: path.index(b"/_work")] if b"/_work" in path else path
    return OutputExistsError(
        f"writable by other users: {shown(path)}: if you trust its contents, chmod -R go-w {shown(folder)} and retry; "
        f"otherwise {anew}"
    )


def remove_known(fd: int, path: bytes, but: bytes = b"") -> None:
    """Removes all files with names of ours from an open work folder, except ``but``, and the folders of journals.

    Raises:
        OSError: something cannot be removed.
    """
    for name in sorted(_names(fd), key=lambda name: name == DONE):
        if kind_of_file(name) is FileKind.JOURNAL:
            _remove_journal(fd, path, name)
        elif _is_program_folder(name):
            remove_tree(os.path.join(path, name), ignore_errors=True)
        elif _is_known(name) and name != but:
            with contextlib.suppress(FileNotFoundError, IsADirectoryError):
                os.unlink(name, dir_fd=fd)


def remove_steps(fd: int, path: bytes, but: Container[int]) -> None:
    """Removes journals and outputs of a job's steps from an open work folder, except those of the steps in ``but``.

    Raises:
        OSError: something cannot be removed.
    """
    for name in _names(fd):
        if _is_program_folder(name):  # of a killed attempt, whose number a resumed job may use again
            remove_tree(os.path.join(path, name), ignore_errors=True)
        kind = kind_of_file(name)
        step = parse_step(os.fsdecode(name).removeprefix("journal-").partition(".")[0])
        if kind is FileKind.OTHER or step is None or step[0] in but:
            continue
        if kind is FileKind.JOURNAL:
            _remove_journal(fd, path, name)
        else:
            os.unlink(name, dir_fd=fd)


def _remove_journal(fd: int, path: bytes, name: bytes) -> None:
    try:
        folder = open_own_folder(name, dir_fd=fd)
    except OSError:  # a link, or another user's folder: it stays
        return
    with closing_fd(folder):
        for each in _names(folder):
            if re.fullmatch(_JOURNAL_FILES, each):
                os.unlink(each, dir_fd=folder)
    with contextlib.suppress(OSError):  # it holds something else, and stays
        remove_empty(os.path.join(path, name))


def _is_program_folder(name: bytes) -> bool:
    if name == ARCHIVES_FOLDER:
        return True
    return name.endswith(PROGRAM_FOLDER) and kind_of_file(name.removesuffix(PROGRAM_FOLDER)) is FileKind.PASSING


def _is_known(name: bytes) -> bool:
    return re.fullmatch(_FILES, name) is not None or kind_of_file(name) in (FileKind.FINAL, FileKind.PASSING)


def _names(fd: int) -> list[bytes]:
    return sorted(os.fsencode(name) for name in os.listdir(fd) if not is_leftover(name))


def remove_output(path: bytes) -> int:
    """Removes an attempt's file and what else it left beside it; returns the number of bytes that they had."""
    folder, name = os.path.split(path)
    freed = 0
    with contextlib.suppress(FileNotFoundError):
        for entry in os.scandir(folder):
            if entry.name == name or entry.name.startswith((name + b".merge-", name + b".part-")):
                with contextlib.suppress(FileNotFoundError, IsADirectoryError):  # a folder is not ours
                    freed += entry.stat(follow_symlinks=False).st_size
                    os.unlink(entry.path)
            elif entry.name == name + PROGRAM_FOLDER:
                remove_tree(entry.path, ignore_errors=True)
    return freed
