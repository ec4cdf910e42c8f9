"""Moves finished files into an output directory in place of earlier ones, and can take that back.

A name may have folders in it, ``country=DE/part-00000.csv``, which are made, and removed when they are empty. If a job
ends in the middle, the next one that resumes it moves such files back to where its tasks left them.
"""

from __future__ import annotations

import contextlib
import json
import os
import stat

from mrcore.formats.discovery.inputs import OUTPUT_IDENTITY, OUTPUT_MANIFEST, OUTPUT_MARKER, OUTPUT_SKIPPED
from mrcore.storage.filesystem.files import publish, sync_directory, writing
from mrcore.storage.inputs.mapped import sample
from mrcore.storage.intermediate.work_files import MOVES, OLD, foreign

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

_NAMED = (OUTPUT_MARKER, OUTPUT_MANIFEST, OUTPUT_IDENTITY, OUTPUT_SKIPPED)  # keep their names when put aside
SYNCS_MAX = 100  # folders that are synced one by one; with more, a sync of all file systems takes less time


class Publication:
    """What was published in a directory and replaced there.

    Args:
        folder: the output directory.
        work: the work directory in it, which keeps the files that are replaced.
        elsewhere: advice for a file that is in the way.
    """

    def __init__(self, folder: bytes, work: bytes, elsewhere: str) -> None:
        self._folder = folder
        self._work = work
        self._elsewhere = elsewhere
        self._published: list[bytes] = []
        self._made: list[bytes] = []  # folders
        self._replaced: list[tuple[bytes, bytes]] = []  # files of an earlier output, and what they are called in `work`

    def put_aside(self, names: Iterable[bytes]) -> None:
        """Moves files of an earlier output into the work directory, and removes folders that are empty then.

        Raises:
            OutputExistsError: a folder on the way to a file is a link.
        """
        with writing(self._folder):
            for name in names:
                aside = OLD + (name if name in _NAMED else b"part-%05d" % len(self._replaced))
                self._check_folders(name)
                os.rename(self._in(name), os.path.join(self._work, aside))
                self._replaced.append((name, aside))
                while name := os.path.dirname(name):
                    with contextlib.suppress(OSError):  # it has other files
                        os.rmdir(self._in(name))

    def publish(self, source: bytes, name: bytes) -> bytes:
        """Gives a finished file its name in the directory; returns its path.

        Raises:
            OutputExistsError: there is a file of that name.
        """
        target = self._in(name)
        if folder := os.path.dirname(name):
            self._make(folder)
        if os.path.lexists(target):
            raise foreign(target, "no mrcore manifest lists it", self._elsewhere)
        self._published.append(target)
        publish(source, target)
        return target

    def sync(self) -> None:
        """Makes the names durable."""
        with writing(self._folder):
            if len(self._made) > SYNCS_MAX:
                os.sync()
            for folder in (*(self._made if len(self._made) <= SYNCS_MAX else ()), self._folder):
                sync_directory(folder)

    def settle(self) -> None:
        """Makes everything final."""
        self._published.clear()
        self._made.clear()
        self._replaced.clear()

    def undo(self) -> None:
        """Removes what was published, and moves the earlier output back."""
        manifest = self._in(OUTPUT_MANIFEST)
        some = [path for path in reversed(self._published) if path != manifest]
        for path in (*some, *(path for path in self._published if path == manifest)):  # last: it lists what is ours
            with contextlib.suppress(OSError):
                os.unlink(path)
        for folder in reversed(self._made):
            with contextlib.suppress(OSError):
                os.rmdir(folder)
        while self._replaced:  # the manifest first
            name, aside = self._replaced.pop()
            with contextlib.suppress(OSError):
                os.makedirs(os.path.dirname(self._in(name)), exist_ok=True)
                os.rename(os.path.join(self._work, aside), self._in(name))
        self._published.clear()

    # ---- folders ------------------------------------------------------------------------------

    @staticmethod
    def moves(files: Iterable[tuple[bytes, bytes]]) -> bytes:
        """Returns the text for the file :data:`MOVES`: what will be published, and under which name."""
        names = [(os.fsdecode(os.path.basename(source)), os.fsdecode(name)) for source, name in files]
        return json.dumps(names).encode()

    def take_back(self) -> None:
        """Moves back what an interrupted job had published in folders, as the file :data:`MOVES` says."""
        moves = os.path.join(self._work, MOVES)
        if not os.path.lexists(moves):
            return
        for source, name in json.loads(sample(moves, 0, os.path.getsize(moves))):
            path = os.path.join(self._work, os.fsencode(source))
            target = os.fsencode(name)
            self._check_folders(target)
            if os.path.lexists(self._in(target)) and not os.path.lexists(path):
                os.rename(self._in(target), path)
            while target := os.path.dirname(target):
                with contextlib.suppress(OSError):
                    os.rmdir(self._in(target))
        os.unlink(moves)

    def _in(self, name: bytes) -> bytes:
        return os.path.join(self._folder, name)

    def _make(self, folder: bytes) -> None:
        if parent := os.path.dirname(folder):
            self._make(parent)
        path = self._in(folder)
        with writing(path):
            try:
                os.mkdir(path)
                self._made.append(path)
            except FileExistsError:
                self._check_folders(os.path.join(folder, b""))

    def _check_folders(self, name: bytes) -> None:
        """Refuses to go through a link, which may lead to files of others."""
        while name := os.path.dirname(name):
            path = self._in(name)
            if os.path.lexists(path) and not stat.S_ISDIR(os.lstat(path).st_mode):
                raise foreign(path, "it is not a directory", self._elsewhere)
