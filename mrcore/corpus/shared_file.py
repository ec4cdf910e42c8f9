"""An output file in the work directory that several local tasks fill, each at an offset that is known in advance.

Each task lists its range with a checksum (:mod:`mrcore.storage.outputs.part_list`). A resumed job verifies the ranges
of finished tasks like any other output, so the file is synced only once, when it is complete.
"""

from __future__ import annotations

import itertools
import os

from xxhash import xxh3_64

from mrcore.engine.spec import FileRange
from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.files import closing_fd, sync_file, writing
from mrcore.storage.outputs.part_list import FolderPart
from mrcore.storage.outputs.partfile import add_to_check

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


class SharedFile:
    """The driver's side of such a file. It keeps the content that an earlier run has written.

    Args:
        sizes: the size of each task's range.
        writers: how many tasks can run at once.

    Attributes:
        ranges: the range of each task.
    """

    def __init__(self, path: bytes, sizes: Sequence[int], writers: int) -> None:
        self.path = path
        self._size = sum(sizes)
        with writing(path), closing_fd(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o666)) as fd:
            os.ftruncate(fd, self._size)
            status = os.fstat(fd)
        real_path = os.path.realpath(path)
        self.ranges = [
            FileRange(real_path, path, status.st_dev, status.st_ino, offset, size, True, min(writers, len(sizes)))
            for offset, size in zip(itertools.accumulate(sizes, initial=0), sizes, strict=False)
        ]
        self._check = xxh3_64()
        self._checked_bytes = 0
        self._records = 0

    def take(self, part: FolderPart) -> None:
        """Adds the next range to the file's checksum, which only one process can compute."""
        if part.offset != self._checked_bytes:
            raise self._incomplete()
        self._checked_bytes += add_to_check(self._check, self.path, part.offset, part.size)
        self._records += part.records

    def finish(self) -> FolderPart:
        """Syncs the file, and returns its description."""
        if self._checked_bytes != self._size:
            raise self._incomplete()
        with writing(self.path):
            sync_file(self.path)
        return FolderPart(b"", "", self._records, self._size, self._check.hexdigest())

    def _incomplete(self) -> CorruptionError:
        place = f"{shown(self.path)}, byte {self._checked_bytes}"
        return CorruptionError(f"no task has written a part of the output: {place}: run the job again")
