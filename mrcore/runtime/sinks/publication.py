"""Moves finished files into an output directory, replacing earlier files, with support for rollback.

A name may include subdirectories, as in ``country=DE/part-00000.csv``. They are created as needed and removed when
empty. If a job is interrupted while publishing such files, the resuming run moves them back to the work directory.
"""

from __future__ import annotations

import contextlib
import json
import os
import stat

from mrcore.errors import MrcoreError
from mrcore.formats.discovery.inputs import OUTPUT_IDENTITY, OUTPUT_MANIFEST, OUTPUT_MARKER, OUTPUT_SKIPPED
from mrcore.storage.filesystem.files import publish, sync_directory, writing
from mrcore.storage.inputs.mapped import sample
from mrcore.storage.intermediate.work_files import DONE, MOVES, OLD, PERMISSIONS, unmanaged_path_error

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.runtime.sinks.old_permissions import OldPermissions

# These files keep their names when they are moved aside.
_NAMED = (OUTPUT_MARKER, OUTPUT_MANIFEST, OUTPUT_IDENTITY, OUTPUT_SKIPPED)
SYNCS_MAX = 100  # with more new directories than this, one sync of all file systems is faster than syncing each


class Publication:
    """Publishes files in an output directory, and tracks the changes so that they can be rolled back.

    Args:
        folder: the output directory.
        work: its work directory, which holds the replaced files.
        elsewhere: the remedy that errors suggest for a conflicting file.
    """

    def __init__(self, folder: bytes, work: bytes, elsewhere: str) -> None:
        self._folder = folder
        self._work = work
        self._elsewhere = elsewhere
        self._published: dict[bytes, bytes] = {}  # the path in the work directory, by published path
        self._created_directories: list[bytes] = []
        # (original name, name in the work directory) of each replaced file.
        self._replaced: list[tuple[bytes, bytes]] = []
        self._old_permissions: OldPermissions | None = None

    def put_aside(self, names: Sequence[bytes]) -> None:
        """Moves files of an earlier output into the work directory, and removes subdirectories that become empty.

        What is published afterwards gets their permissions.

        Raises:
            OutputExistsError: a parent directory of a file is a symbolic link.
        """
        with writing(self._folder):
            if names or os.path.lexists(os.path.join(self._work, PERMISSIONS)):
                from mrcore.runtime.sinks.old_permissions import OldPermissions

                self._old_permissions = OldPermissions(self._folder, self._work, names)
            for name in names:
                backup_name = OLD + (name if name in _NAMED else b"part-%05d" % len(self._replaced))
                self._check_folders(name)
                os.rename(self._path_in_output(name), os.path.join(self._work, backup_name))
                self._replaced.append((name, backup_name))
                while name := os.path.dirname(name):
                    with contextlib.suppress(OSError):  # the directory is not empty
                        os.rmdir(self._path_in_output(name))

    def publish(self, source: bytes, name: bytes) -> bytes:
        """Renames the finished file ``source`` to ``name`` in the output directory, and returns its new path.

        Raises:
            OutputExistsError: there is a file of that name.
        """
        target = self._path_in_output(name)
        if subdirectory := os.path.dirname(name):
            self._create_directories(subdirectory)
        if os.path.lexists(target):
            raise unmanaged_path_error(target, "no mrcore manifest lists it", self._elsewhere)
        if self._old_permissions is not None:
            with writing(target):
                self._old_permissions.give_to(source, name, stat.S_IFREG)
        self._published[target] = source
        publish(source, target)
        return target

    def sync(self) -> None:
        """Syncs the directories, so that the renames are durable."""
        with writing(self._folder):
            if len(self._created_directories) > SYNCS_MAX:
                os.sync()
            else:
                for directory in self._created_directories:
                    sync_directory(directory)
            sync_directory(self._folder)

    def settle(self) -> None:
        """Makes the changes final by discarding the rollback information."""
        self._published.clear()
        self._created_directories.clear()
        self._replaced.clear()

    def undo(self) -> None:
        """Moves the published files back into the work directory, and restores the earlier output."""
        manifest = self._path_in_output(OUTPUT_MANIFEST)
        other_files = [path for path in reversed(self._published) if path != manifest]
        # Remove the manifest last, because it proves which files belong to mrcore.
        for path in (*other_files, *(path for path in self._published if path == manifest)):
            try:
                os.rename(path, self._published[path])  # a resumed run needs the parts again
            except OSError:  # on a full disk, a rename can fail where a removal succeeds
                with contextlib.suppress(OSError):
                    os.unlink(path)
        for directory in reversed(self._created_directories):
            with contextlib.suppress(OSError):
                os.rmdir(directory)
        while self._replaced:  # reverse order restores the manifest first
            name, backup_name = self._replaced.pop()
            with contextlib.suppress(OSError, MrcoreError):
                if subdirectory := os.path.dirname(name):
                    self._create_directories(subdirectory)
                os.rename(os.path.join(self._work, backup_name), self._path_in_output(name))
        self._published.clear()
        self._created_directories.clear()
        for name in (DONE, MOVES):  # they would make a later run take the earlier output for this job's
            with contextlib.suppress(OSError):
                os.unlink(os.path.join(self._work, name))

    # ---- subdirectories-----------------------------------------------------------------------

    @staticmethod
    def moves(files: Iterable[tuple[bytes, bytes]]) -> bytes:
        """Returns the content of the :data:`MOVES` file, which lists each staged file with its final name."""
        names = [(os.fsdecode(os.path.basename(source)), os.fsdecode(name)) for source, name in files]
        return json.dumps(names).encode()

    def take_back(self) -> None:
        """Moves the files that an interrupted commit listed in :data:`MOVES` back into the work directory."""
        moves = os.path.join(self._work, MOVES)
        if not os.path.lexists(moves):
            return
        for source, name in json.loads(sample(moves, 0, os.path.getsize(moves))):
            path = os.path.join(self._work, os.fsencode(source))
            target = os.fsencode(name)
            self._check_folders(target)
            if os.path.lexists(self._path_in_output(target)) and not os.path.lexists(path):
                os.rename(self._path_in_output(target), path)
            while target := os.path.dirname(target):
                with contextlib.suppress(OSError):
                    os.rmdir(self._path_in_output(target))
        os.unlink(moves)

    def _path_in_output(self, name: bytes) -> bytes:
        return os.path.join(self._folder, name)

    def _create_directories(self, subdirectory: bytes) -> None:
        """Creates a subdirectory of the output and its missing parents, and records them for :meth:`undo`."""
        if parent := os.path.dirname(subdirectory):
            self._create_directories(parent)
        path = self._path_in_output(subdirectory)
        with writing(path):
            try:
                os.mkdir(path)
                self._created_directories.append(path)
                if self._old_permissions is not None:
                    self._old_permissions.give_to(path, subdirectory, stat.S_IFDIR)
            except FileExistsError:
                self._check_folders(os.path.join(subdirectory, b""))

    def _check_folders(self, name: bytes) -> None:
        """Raises OutputExistsError if a parent of ``name`` is not a real directory: a link could lead elsewhere."""
        while name := os.path.dirname(name):
            path = self._path_in_output(name)
            if os.path.lexists(path) and not stat.S_ISDIR(os.lstat(path).st_mode):
                raise unmanaged_path_error(path, "it is not a directory", self._elsewhere)
