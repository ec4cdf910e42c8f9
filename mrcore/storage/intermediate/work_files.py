"""Validates and removes the content of a work directory ``OUT/_work``, based on the file names that jobs use.

The directory's name is predictable, so it may not come from mrcore: it could hold a user's documents, or be a symlink
to them. mrcore therefore checks every entry before a job resumes from it. It removes only files with known names,
through the directory's open descriptor, and at most one subdirectory deep. A file with any other name is kept, and so
is the directory. The working directory of an attempt's programs is removed with all its content.
"""

from __future__ import annotations

import contextlib
import os
import re
import stat

from mrcore.base.ids import FileKind, kind_of_file, parse_step
from mrcore.base.shell import quote_path
from mrcore.base.tuples import NamedTuple
from mrcore.errors import OutputExistsError, reason, shown
from mrcore.storage.filesystem.files import closing_fd
from mrcore.storage.filesystem.ownership import open_own_folder, others_may_write, why_not_own
from mrcore.storage.filesystem.removal import is_leftover, remove_empty, remove_files, remove_tree

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container

SOCKET = b"socket"
_FILES = (
    rb"(?:lock|disk|identity|socket|documents|items-\d+|program-\d+|best-\d+|merged-\d+|typed-\d+|copy-\d+|result|final|done"
    rb"|failed|result-id|tables|steps-\d+|ranges-\d+|lines-\d+-\d+|data-.+|text-(?:lock|[0-9a-f]{32})(?:\.text|\.asked)?"
    rb"|kept-\d+-\d+|output-\d+-(?:\d+|removed)"
    rb"|(?:old-)?(?:_SUCCESS|_manifest\.json|_identity|_skipped\.jsonl)|old-part-\d+|moves|permissions"
    rb"|cluster(?:-\d+(?:-m)?)?|sent-[0-9a-f]+|j[0-9a-f]{24}-p\d[0-9a-z.@-]*"  # files of cluster jobs
    rb"|items|number|top|piece-\d+)(?:\.new|\.merge-\d+)?"  # mrcore 0.2 used the last four
)
DONE = b"done"
"""Exists once every part file is published. It is removed last, because it proves that the job is complete."""
FAILED = b"failed"
"""Exists while the work is that of a failed run. It is removed last too, because it lets any run remove the rest."""
MOVES = b"moves"
"""Lists the files that were about to be published in directories; see :mod:`mrcore.runtime.sinks.publication`."""
PERMISSIONS = b"permissions"
"""Holds the permissions of the output being replaced; see :mod:`mrcore.runtime.sinks.old_permissions`."""
KEPT_TEXT = b"kept-"
"""The prefix for cached text of compressed input. It has no checksum, so it is never used by a later run."""
SHARED = "output-"
"""The prefix for output files that several tasks fill."""
OLD = b"old-"
"""The prefix for files of the output being replaced, which are kept here until the new output is published."""
PROGRAM_FOLDER = b".cwd"
"""The suffix that turns an attempt's name into the name of the working directory of its programs."""
ARCHIVES_FOLDER = b"archives" + PROGRAM_FOLDER
"""Holds the extracted archives that those working directories link to. It is checked and removed like them."""
_JOURNAL_FILES = rb"journal(?:\.new|\.lock)?"


class Remedies(NamedTuple):
    """The advice to include in errors about an unusable output directory."""

    elsewhere: str  # how to write to another location
    anew: str  # how to start over in this location


def check_work(fd: int, path: bytes, remedies: Remedies, *, alone: bool) -> None:
    """Checks every entry of an open work directory, before any of them is read or removed.

    Args:
        fd: the descriptor of the directory.
        path: the path of the directory, for messages.
        remedies: advice for messages.
        alone: whether to also check that no other user could have changed anything.

    Raises:
        OutputExistsError: an entry was not created by a job of this user, or other users can change it. The message
            names the entry.
    """
    _check_not_shared(os.fstat(fd), fd, path, remedies, alone=alone)
    for name in _names(fd):
        entry_path = os.path.join(path, name)
        try:
            status = os.stat(name, dir_fd=fd, follow_symlinks=False)
        except FileNotFoundError:
            continue
        if kind_of_file(name) is FileKind.JOURNAL and stat.S_ISDIR(status.st_mode):
            _check_journal(fd, name, entry_path, remedies, alone=alone)
        elif _is_program_folder(name) and stat.S_ISDIR(status.st_mode):
            if problem := why_not_own(status, b".", fd):
                raise unmanaged_path_error(entry_path, problem, f"move it away, or {remedies.elsewhere}")
        elif not _is_job_file_name(name):
            raise unmanaged_path_error(entry_path, "no mrcore job created it", f"move it away, or {remedies.elsewhere}")
        else:
            _check_file(status, fd, entry_path, remedies, alone=alone)


def _check_journal(fd: int, name: bytes, path: bytes, remedies: Remedies, *, alone: bool) -> None:
    """Raises OutputExistsError unless a journal directory holds only journal files of the current user."""
    try:
        journal_fd = open_own_folder(name, dir_fd=fd)
    except OSError as error:
        raise unmanaged_path_error(path, reason(error), f"move it away, or {remedies.elsewhere}") from error
    with closing_fd(journal_fd):
        _check_not_shared(os.fstat(journal_fd), journal_fd, path, remedies, alone=alone)
        for entry_name in _names(journal_fd):
            entry_path = os.path.join(path, entry_name)
            if not re.fullmatch(_JOURNAL_FILES, entry_name):
                raise unmanaged_path_error(
                    entry_path, "no mrcore job created it", f"move it away, or {remedies.elsewhere}"
                )
            status = os.stat(entry_name, dir_fd=journal_fd, follow_symlinks=False)
            _check_file(status, journal_fd, entry_path, remedies, alone=alone)


def _check_file(status: os.stat_result, fd: int, path: bytes, remedies: Remedies, *, alone: bool) -> None:
    """Raises OutputExistsError unless a work file has the expected type and belongs to the current user.

    With ``alone``, the file must also have no other hard links and must not be world-writable.
    """
    allowed_types = (stat.S_IFREG, stat.S_IFSOCK) if os.path.basename(path) == SOCKET else (stat.S_IFREG,)
    problem = why_not_own(status, b".", fd)
    if stat.S_IFMT(status.st_mode) not in allowed_types:
        problem = "it is a link" if stat.S_ISLNK(status.st_mode) else "it is not a regular file"
    elif status.st_nlink > 1 and alone:
        problem = f"it has {status.st_nlink} hard links"
    if problem:
        raise unmanaged_path_error(path, problem, f"move it away, or {remedies.elsewhere}")
    # Group write permission is harmless, because the directory's mode keeps the group out.
    if alone and stat.S_ISREG(status.st_mode) and status.st_mode & stat.S_IWOTH:
        raise writable_by_others_error(path, remedies.anew)


def _check_not_shared(status: os.stat_result, fd: int, path: bytes, remedies: Remedies, *, alone: bool) -> None:
    """Raises OutputExistsError if ``alone`` is set and other users can write to the directory."""
    if alone and others_may_write(status, fd):
        raise writable_by_others_error(path, remedies.anew)


def unmanaged_path_error(path: bytes, problem: str, remedy: str) -> OutputExistsError:
    """Returns the error for a file or directory that was not created by a job of this user."""
    return OutputExistsError(f"not managed by mrcore: {shown(path)}: {problem}: {remedy}")


def writable_by_others_error(path: bytes, restart_remedy: str) -> OutputExistsError:
    """Returns the error for a file or directory that other users could have changed."""
    folder = path[: path.index(b"/_work")] if b"/_work" in path else path
    return OutputExistsError(
        f"writable by other users: {shown(path)}: if you trust its contents, chmod -R go-w {quote_path(folder)} and "
        f"retry; otherwise {restart_remedy}"
    )


def remove_known(fd: int, path: bytes, but: bytes = b"") -> None:
    """Removes the files and subdirectories that jobs create from an open work directory, except the file ``but``.

    Raises:
        OSError: something cannot be removed.
    """
    with contextlib.suppress(OSError):  # the loop below removes the rest, and reports any error
        remove_files([name for name in _names(fd) if kind_of_file(name) is FileKind.FINAL], fd)
    for name in sorted(_names(fd), key=lambda name: name in (DONE, FAILED)):
        if kind_of_file(name) is FileKind.JOURNAL:
            _remove_journal(fd, path, name)
        elif _is_program_folder(name):
            remove_tree(os.path.join(path, name), ignore_errors=True)
        elif _is_job_file_name(name) and name != but:
            with contextlib.suppress(FileNotFoundError, IsADirectoryError):
                os.unlink(name, dir_fd=fd)


def remove_steps(fd: int, path: bytes, but: Container[int]) -> None:
    """Removes the journals, results and outputs of all steps not in ``but`` from an open work directory.

    Raises:
        OSError: something cannot be removed.
    """
    for name in _names(fd):
        if _is_program_folder(name):  # left by a killed attempt, whose number a resumed job may reuse
            remove_tree(os.path.join(path, name), ignore_errors=True)
        if name.startswith(KEPT_TEXT):
            os.unlink(name, dir_fd=fd)
        if (results := re.fullmatch(rb"cluster-(\d+)(?:-m)?", name)) and int(results[1]) not in but:
            os.unlink(name, dir_fd=fd)
        kind = kind_of_file(name)
        step = parse_step(os.fsdecode(name).removeprefix("journal-").partition(".")[0])
        if kind is FileKind.OTHER or step is None or step[0] in but:
            continue
        if kind is FileKind.JOURNAL:
            _remove_journal(fd, path, name)
        else:
            os.unlink(name, dir_fd=fd)


def _remove_journal(fd: int, path: bytes, name: bytes) -> None:
    """Removes the journal files in a subdirectory, and then the subdirectory if it is empty."""
    try:
        journal_fd = open_own_folder(name, dir_fd=fd)
    except OSError:  # keep a symlink or another user's directory
        return
    with closing_fd(journal_fd):
        for entry_name in _names(journal_fd):
            if re.fullmatch(_JOURNAL_FILES, entry_name):
                os.unlink(entry_name, dir_fd=journal_fd)
    with contextlib.suppress(OSError):  # keep the directory if it has other files
        remove_empty(os.path.join(path, name))


def _is_program_folder(name: bytes) -> bool:
    """Returns whether a name is the working directory of an attempt's programs, or the directory of archives."""
    if name == ARCHIVES_FOLDER:
        return True
    return name.endswith(PROGRAM_FOLDER) and kind_of_file(name.removesuffix(PROGRAM_FOLDER)) is FileKind.PASSING


def _is_job_file_name(name: bytes) -> bool:
    return re.fullmatch(_FILES, name) is not None or kind_of_file(name) in (FileKind.FINAL, FileKind.PASSING)


def _names(fd: int) -> list[bytes]:
    """Returns the sorted names in an open directory, except placeholders for deleted files, such as ``.nfsXXXX``."""
    return sorted(os.fsencode(name) for name in os.listdir(fd) if not is_leftover(name))


def remove_output(path: bytes) -> int:
    """Removes an attempt's output, auxiliary files and working directory. Returns the size of the removed files."""
    folder, name = os.path.split(path)
    freed = 0
    with contextlib.suppress(FileNotFoundError):
        for entry in os.scandir(folder):
            if entry.name == name or entry.name.startswith((name + b".merge-", name + b".part-")):
                with contextlib.suppress(FileNotFoundError, IsADirectoryError):  # jobs create no such directory
                    freed += entry.stat(follow_symlinks=False).st_size
                    os.unlink(entry.path)
            elif entry.name == name + PROGRAM_FOLDER:
                remove_tree(entry.path, ignore_errors=True)
    return freed
