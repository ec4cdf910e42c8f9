"""Manages the output files of attempts: renames committed outputs and removes the others."""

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


def _part_list_path(path: bytes) -> bytes:
    """Returns the path of the output that would list a part file; see :mod:`mrcore.storage.outputs.part_list`."""
    return re.sub(rb"(?:\.[0-9]+)?\.part-[0-9]+$", b"", path)


class SharedFolder:
    """An output directory that the coordinator and all workers share.

    Args:
        path: the directory's path.
        disk: the disk budget that the outputs count against, if any.
    """

    def __init__(self, path: bytes, disk: DiskBudget | None) -> None:
        self.path = path
        self._disk = disk
        self._initial_entries: list[bytes] | None = None  # the directory's entries before the first step

    def publish(self, attempt: AttemptId, *, again: bool) -> None:
        """Renames an attempt's output to its final name, which is the name of its task.

        Args:
            again: whether the output may already have been renamed.
        """
        source = self._file(str(attempt))
        if not again or os.path.lexists(source):
            publish(source, self._file(attempt.task_name))

    def discard(self, attempt: AttemptId) -> None:
        """Removes an attempt's output, if it exists."""
        self._release_disk_bytes(remove_output(self._file(str(attempt))))

    def sweep(self, step: str, committed_paths: Collection[bytes]) -> None:
        """Removes the files of a step that a crashed run left behind, except ``committed_paths`` and their parts."""
        if self._initial_entries is None:
            self._initial_entries = os.listdir(self.path)
        prefix = step.encode() + b"."
        step_files = [os.path.join(self.path, entry) for entry in self._initial_entries if entry.startswith(prefix)]
        self.remove(
            path for path in step_files if path not in committed_paths and _part_list_path(path) not in committed_paths
        )

    def remove(self, paths: Iterable[bytes]) -> None:
        """Removes the given files, ignoring missing ones, and returns their bytes to the disk budget."""
        self._release_disk_bytes(remove_files(paths))

    def _file(self, name: str) -> bytes:
        return os.path.join(self.path, name.encode())

    def _release_disk_bytes(self, size: int) -> None:
        if self._disk is not None:
            self._disk.give(size)
