"""Loads the tables of a stream's joins, and reloads those with ``refresh=`` in the background."""

from __future__ import annotations

import contextlib
import math
import os
import time
from typing import NamedTuple

from mrcore.base.notes import note
from mrcore.errors import MrcoreError
from mrcore.net.thread_pool import ThreadPool
from mrcore.storage.filesystem.files import sync_file, writing
from mrcore.storage.filesystem.removal import list_names
from mrcore.streaming.state.table_files import table_path

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from concurrent.futures import Future


class TableSource(NamedTuple):
    """Where the table of a join comes from.

    Attributes:
        write: reads the table, writes its file at a path, and returns the number of its rows.
        refresh_us: the reload interval; 0 means never.
    """

    write: Callable[[bytes], int]
    refresh_us: int


class StreamTables:
    """The lookup tables of a stream's joins, for one run.

    Args:
        folder: the directory of the table files; see :mod:`mrcore.streaming.state.table_files`.
        stored: the table versions in the journal's last record. If empty, the tables are loaded now.

    Attributes:
        versions: the newest version of each table.
    """

    def __init__(self, sources: Sequence[TableSource], folder: bytes, stored: tuple[int, ...]) -> None:
        self._sources = sources
        self._folder = folder
        self._background: ThreadPool | None = None
        self._loading: Future[tuple[int, ...]] | None = None
        self._row_counts: dict[TableSource, int] = {}  # as of each table's last load
        self._last_version = max([0, *stored, *self._versions_on_disk()])
        self.versions = stored or tuple(map(self._load, sources))
        self._due_s = [
            os.stat(table_path(folder, version)).st_mtime + source.refresh_us / 1e6 if source.refresh_us else math.inf
            for source, version in zip(sources, self.versions, strict=False)
        ]

    def _versions_on_disk(self) -> list[int]:
        """Returns the versions of the table files in the directory."""
        names = list_names(self._folder) if os.path.isdir(self._folder) else []
        return [int(stem) for name in names if (stem := name.partition(b".")[0]).isdigit()]

    def _load(self, source: TableSource) -> int:
        """Loads a table into a new file, and returns the file's version."""
        self._last_version += 1
        with writing(self._folder):
            os.makedirs(self._folder, 0o700, exist_ok=True)
        row_count = source.write(table_path(self._folder, self._last_version))
        if not row_count and self._row_counts.get(source) != 0:
            note("the table of a join is empty, so no row has a match: replace its files only with complete ones")
        self._row_counts[source] = row_count
        with writing(self._folder):
            sync_file(self._folder)
        return self._last_version

    def poll_refresh(self) -> bool:
        """Starts to reload the tables that are due. Returns whether :attr:`versions` changed since the last call."""
        if self._loading is None:
            due = [number for number, due_s in enumerate(self._due_s) if due_s <= time.time()]
            if due:
                self._background = self._background or ThreadPool(1, "mrcore-stream-tables")
                self._loading = self._background.submit(self._refresh, due)
            return False
        if not self._loading.done():
            return False
        before = self.versions
        self.versions = self._loading.result()
        self._loading = None
        return self.versions != before

    def _refresh(self, due: Sequence[int]) -> tuple[int, ...]:
        """Reloads the tables at the indexes ``due``, and returns all versions. A failed load keeps the old one."""
        versions = list(self.versions)
        for number in due:
            source = self._sources[number]
            try:
                versions[number] = self._load(source)
            except MrcoreError as error:  # such as a file that is being replaced
                note(f"cannot refresh the table of a join, so the stream keeps its last copy and tries again: {error}")
            self._due_s[number] = time.time() + source.refresh_us / 1e6
        return tuple(versions)

    def sweep(self, settled: tuple[int, ...]) -> None:
        """Removes the table files superseded by a checkpoint's versions (``settled``), which no epoch uses again."""
        newest: float = 0
        if settled:
            newest = max(settled)
        elif not self.versions:  # the program has no tables, so all files are obsolete
            newest = math.inf
        for version in self._versions_on_disk():
            if version < newest and version not in settled:
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(table_path(self._folder, version))

    def close(self) -> None:
        """Waits for any reload in progress."""
        if self._background is not None:
            self._background.shutdown()
