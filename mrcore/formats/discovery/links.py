"""Orders the directories of a listing so that symlinks are followed, and each directory is visited once.

A directory with several paths is visited under the one with the fewest links, and among those under the first that
the sorted links lead to. So ``year=2026/`` keeps its name beside a link ``latest``, and no name depends on the order in
which the file system lists entries. A listing without links to directories costs no extra system call.
"""

from __future__ import annotations

import os

from mrcore.storage.epochs.replaced import with_replaced_fallback
from mrcore.storage.filesystem.files import reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator


class FolderQueue:
    """The directories that remain to be visited. The caller adds subdirectories while it iterates.

    There is no recursion, because paths can be 2,000 directories deep.
    """

    def __init__(self, folders: Iterable[bytes] = ()) -> None:
        self._folders = list(folders)
        self._links: list[bytes] = []

    def add(self, folder: bytes, *, is_link: bool) -> None:
        """Adds a directory, or a symlink to one."""
        (self._links if is_link else self._folders).append(folder)

    def __iter__(self) -> Iterator[bytes]:
        """Yields the directories.

        Raises:
            InputError: a link leads outside the directories that the service allows.
        """
        visited = []
        while self._folders:
            visited.append(self._folders.pop())
            yield visited[-1]
        if not self._links:
            return
        from mrcore.storage.inputs.confinement import check_target

        seen = set(map(_identity_of, visited))
        while self._links:
            links = sorted(self._links)
            self._links = []
            for link in links:
                check_target(link)
                self._folders.append(link)
                while self._folders:
                    folder = self._folders.pop()
                    if (identity := _identity_of(folder)) not in seen:
                        seen.add(identity)
                        yield folder


def _identity_of(folder: bytes) -> tuple[int, int]:
    with reading(folder or b"."):
        status = with_replaced_fallback(folder or b".", os.stat)
    return status.st_dev, status.st_ino
