"""Keeps the outputs of attempts: gives them their final names, or removes them."""

from __future__ import annotations

import os
import re

from mrcore.storage.filesystem.files import publish
from mrcore.storage.filesystem.removal import remove_files
from mrcore.storage.intermediate.work_files import remove_output

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from mrcore.base.ids import AttemptId
    from mrcore.storage.intermediate.budget import DiskBudget


def _list_of(path: bytes) -> bytes:
    """Returns the output that may list a part file, by the part's name; see :mod:`mrcore.storage.outputs.part_list`."""
    return re.sub(rb"(?:\.[0-9]+)?\.part-[0-9]+$", b"", path)


class SharedFolder:
    """A folder that the coordinator and all workers share.

    Args:
        path: the path of the folder.
        disk: the budget that counts the outputs, if there is one.
    """

    def __init__(self, path: bytes, disk: DiskBudget | None) -> None:
        self.path = path
        self._disk = disk
        self._left: list[bytes] | None = None  # what was in the folder before the first step

    def publish(self, attempt: AttemptId, *, again: bool) -> None:
        """Gives an attempt's output its final name, that of its task.

        Args:
            again: the output may have that name already.
        """
        source = self._file(str(attempt))
        if not again or os.path.lexists(source):
            publish(source, self._file(attempt.task_name))

    def discard(self, attempt: AttemptId) -> None:
        """Removes an attempt's output. A missing output is no error."""
        self._give(remove_output(self._file(str(attempt))))

    def sweep(self, step: str, known: Collection[bytes]) -> None:
        """Removes outputs of a step that an earlier run has left and no journal knows, because of a crash."""
        if self._left is None:
            self._left = os.listdir(self.path)
        start = step.encode() + b"."
        found = [os.path.join(self.path, entry) for entry in self._left if entry.startswith(start)]
        self.remove(path for path in found if path not in known and _list_of(path) not in known)

    def remove(self, paths: Iterable[bytes]) -> None:
        """Removes those of the files that exist."""
        self._give(remove_files(paths))

    def _file(self, name: str) -> bytes:
        return os.path.join(self.path, name.encode())

    def _give(self, size: int) -> None:
        if self._disk is not None:
            self._disk.give(size)
