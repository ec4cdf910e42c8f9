"""Remembers the permissions in an output directory, for the files and subdirectories that replace its content.

A new name gets the permissions of the most private old file or subdirectory, because the same rows may have moved
there: a job can write three parts where its predecessor wrote two.
"""

from __future__ import annotations

import contextlib
import os
import stat

import msgspec

from mrcore.storage.filesystem.files import write_atomically
from mrcore.storage.filesystem.permissions import Permissions, openness, permissions_of, set_permissions
from mrcore.storage.filesystem.small_files import read_own_file
from mrcore.storage.intermediate.work_files import PERMISSIONS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable


class OldPermissions:
    """The permissions of some files in an output directory, and of the subdirectories that hold them.

    They are saved in the work directory, for a run that resumes a commit which had already taken the old files away.
    """

    def __init__(self, folder: bytes, work: bytes, names: Iterable[bytes]) -> None:
        path = os.path.join(work, PERMISSIONS)
        self._by_name: dict[bytes, Permissions] = {}
        with contextlib.suppress(msgspec.DecodeError):  # the file is not synced
            self._by_name = msgspec.msgpack.decode(read_own_file(path) or b"", type=dict[bytes, Permissions])
        current: dict[bytes, Permissions] = {}
        for name in names:
            while name and name not in current and (permissions := permissions_of(os.path.join(folder, name))):
                current[name] = permissions
                name = os.path.dirname(name)
        self._by_name |= current
        if current:
            write_atomically(path, msgspec.msgpack.encode(self._by_name), sync=False)
        by_openness = sorted(self._by_name.values(), key=lambda permissions: openness(permissions.mode))
        self._most_private = {stat.S_IFMT(permissions.mode): permissions for permissions in reversed(by_openness)}

    def give_to(self, path: bytes, name: bytes, file_type: int) -> None:
        """Sets the permissions of the new file or directory ``path``, whose name in the output will be ``name``."""
        permissions = self._by_name.get(name)
        if permissions is None or stat.S_IFMT(permissions.mode) != file_type:
            permissions = self._most_private.get(file_type)
        set_permissions(path, permissions)
