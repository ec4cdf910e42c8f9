"""A folder in which processes on other machines put files, if they see it under the same path.

Two machines may have different folders of one name. So the owner of the folder writes a *mark* into it, a small file
whose content nobody can guess, and tells the others of it. Who finds that file with that content sees the same folder.
"""

from __future__ import annotations

import contextlib
import os
import stat

from mrcore.base.tuples import NamedTuple
from mrcore.errors import MrcoreError
from mrcore.storage.filesystem.files import closing_fd, open_apart, writing
from mrcore.storage.filesystem.ownership import open_own_file
from mrcore.storage.outputs.part_list import beside, read_list
from mrcore.storage.outputs.partfile import copy_part

_MARK_BYTES = 32


class MarkedFolder(NamedTuple):
    """A folder, and how to recognize it.

    Attributes:
        path: of the folder, absolute.
        mark: the name of a file in it.
        content: of that file.
    """

    path: bytes
    mark: bytes
    content: bytes


def mark_folder(path: bytes) -> MarkedFolder:
    """Writes a mark into a folder.

    Raises:
        OutputExistsError: the folder cannot be written.
    """
    folder = MarkedFolder(os.path.abspath(path), b"sent-" + os.urandom(8).hex().encode(), os.urandom(_MARK_BYTES))
    place = os.path.join(folder.path, folder.mark)
    with writing(place), open(place, "xb", opener=open_apart) as file:
        file.write(folder.content)
    return folder


def find_mark(folder: MarkedFolder) -> os.stat_result | None:
    """Returns what the system says of the mark of a folder; None if this machine does not see it."""
    with contextlib.suppress(OSError), closing_fd(open_own_file(os.path.join(folder.path, folder.mark))) as fd:
        if os.read(fd, _MARK_BYTES + 1) == folder.content:
            return os.fstat(fd)
    return None


def move_into(output: bytes, folder: MarkedFolder, mark: os.stat_result) -> bool:
    """Moves a finished output, with all parts that it lists, into a folder; returns False if it has to stay.

    It stays if this user cannot write there. In the folder, its files have the
    names that they had, the owner's group, and the permissions that the owner gives to new files. They are durable if
    the output was. Cost: nothing on one file system, otherwise a copy.
    """
    made: list[bytes] = []
    try:
        files = [*(beside(output, part) for part in read_list(output)), output]
        for path in files:
            made.append(os.path.join(folder.path, os.path.basename(path)))
            _put(path, made[-1], mark)
    except (OSError, MrcoreError):
        _remove(made)
        return False
    except BaseException:  # the attempt is to stop
        _remove(made)
        raise
    _remove(files)
    return True


def is_in(folder: bytes, output: bytes, size: int) -> bool:
    """Whether a folder has an output of this name and size, and all parts that it lists. Reads none of the parts."""
    path = os.path.join(folder, output)
    try:
        return os.path.getsize(path) == size and all(
            os.path.getsize(beside(path, part)) == part.size for part in read_list(path)
        )
    except OSError:
        return False


def _put(path: bytes, target: bytes, mark: os.stat_result) -> None:
    if not _link(path, target, mark):
        copy_part(path, target)
    if os.stat(target).st_mode != mark.st_mode:  # a file system with fixed permissions refuses any chmod
        os.chmod(target, stat.S_IMODE(mark.st_mode))


def _link(path: bytes, target: bytes, mark: os.stat_result) -> bool:
    """Gives a file a second name in the folder, if both are on one file system and the group is the right one."""
    if os.stat(path).st_gid != mark.st_gid:
        return False
    try:
        os.link(path, target)
    except OSError:  # another file system, or one without links
        return False
    return True


def _remove(paths: list[bytes]) -> None:
    for path in paths:
        with contextlib.suppress(OSError):
            os.unlink(path)
