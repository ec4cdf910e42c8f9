"""Compacts the epoch directories of a stream's output into larger files, in the background.

A thread does this after each checkpoint. It skips epochs that the stream may have to publish again after a crash. A
merge has these steps, and the process may die after any of them::

    write    the rows are written to OUT/_merged/ and synced
    rename   it becomes OUT/epoch-FIRST-LAST/, which readers still ignore
    list     OUT/_CURRENT lists it: from now on, readers use it instead of the originals
    retire   the originals move to OUT/_replaced/, where jobs that started earlier still find them
    remove   the originals are deleted ten minutes later

The next start rolls back a merge that was not listed, and completes one that was.

Directories of about the same size are merged whenever there are enough of them. A row is therefore copied only a few
times, as in the logarithmic method of Bentley and Saxe ("Decomposable searching problems I", J. Algorithms 1(4), 1980).

``_CURRENT`` lists only merged directories, because listing every epoch would cost a write for each. Directory names
alone would not suffice, since a half-written directory looks complete. A thread is used because a separate process
would have to exit with the stream, however the stream ends.

Readers that ignore ``_CURRENT`` can miss or repeat rows during the renames. ``follow=True`` cannot read such output,
because it could not determine which rows of a merged file it has already read.
"""

from __future__ import annotations

import os
import threading
import time

from mrcore.engine.parts import open_part
from mrcore.engine.spec import PartWrite
from mrcore.errors import CorruptionError, shown
from mrcore.formats.csv.csv_header import head_of
from mrcore.formats.discovery.epoch_folders import Current, epochs_name, epochs_of, read_current
from mrcore.formats.discovery.inputs import OUTPUT_MERGED
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.text.text_encoder import TextEncoder
from mrcore.net.thread_pool import ThreadPool
from mrcore.storage.epochs.replaced import CURRENT, REPLACED
from mrcore.storage.filesystem.files import sync_file, writing
from mrcore.storage.filesystem.removal import list_names, remove_empty, remove_tree
from mrcore.storage.filesystem.small_files import replace_file
from mrcore.storage.outputs.partfile import pieces_of_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from concurrent.futures import Future

    from mrcore.streaming.program import Output as Files

FOLDERS_MIN = 32
"""The minimum number of directories worth merging, unless fewer already fill a file."""
KEPT_S = 600
"""How long replaced files remain available to jobs that started before the merge."""


def choose_merge_range(sizes: Sequence[int], limit: int) -> tuple[int, int] | None:
    """Returns the index range ``(first, stop)`` of the epoch directories to merge next, or None.

    Apart from full ones, at most about 32 directories remain for each doubling of size up to the limit.

    Args:
        sizes: the size of each directory in bytes, the oldest first.
        limit: the maximum size of the merged directory in bytes.
    """
    stop = len(sizes)
    while stop:
        first = stop - 1
        total = sizes[stop - 1]
        # Extend the range backwards while the next older directory fits and is no larger than the range.
        while first and sizes[first - 1] <= min(total, limit - total):
            first -= 1
            total += sizes[first]
        is_full = total <= limit < total + (sizes[first - 1] if first else 0) and 2 * total >= limit
        if stop - first >= FOLDERS_MIN or (is_full and stop - first > 1):
            return first, stop
        stop = first
    return None


def recover_merge(output: bytes) -> None:
    """Completes or rolls back a merge interrupted by a crash, and removes expired replaced files.

    Args:
        output: the output directory. No stream may be writing to it.
    """
    current = read_current(output)
    if current is None:
        return
    with writing(output):
        remove_tree(os.path.join(output, OUTPUT_MERGED), ignore_errors=True)
        for name in sorted(list_names(output)):
            # Move even an unlisted merge instead of deleting it: a reader may be scanning it.
            if not current.is_live(name):
                retire_directory(output, name)
    remove_old(output)


def check_retract(output: bytes, epoch: int) -> None:
    """Checks that the epochs after ``epoch`` can be retracted.

    Raises:
        CorruptionError: some were already merged, which means that the stream's state is an old copy.
    """
    current = read_current(output)
    if current is not None and any(last > epoch for _, last in current.ranges):
        raise CorruptionError(
            f"the output is ahead of the stream's state, which ends with epoch {epoch}: {shown(output)}: start over "
            "with a new state and output"
        )


def retire_directory(output: bytes, name: bytes) -> None:
    """Moves an epoch directory to ``_replaced/``, where only jobs that have already listed it will find it."""
    source = os.path.join(output, name)
    target = os.path.join(output, REPLACED, name)
    os.makedirs(os.path.dirname(target), exist_ok=True)
    if os.path.lexists(target):  # left by a merge that was undone, so no job reads its files
        remove_tree(target)
    os.utime(source)  # its retention period starts now
    os.rename(source, target)


def remove_old(output: bytes) -> None:
    """Removes the directories that were replaced more than ``KEPT_S`` seconds ago."""
    folder = os.path.join(output, REPLACED)
    with writing(folder):
        for name in list_names(folder) if os.path.isdir(folder) else ():
            path = os.path.join(folder, name)
            if time.time() - os.stat(path).st_mtime > KEPT_S:
                remove_tree(path)


class EpochMerger:
    """Merges the epoch directories of a running stream on a background thread.

    Args:
        output: the output directory, on which :func:`recover_merge` has been called.
        files: the format of its files.
        limit: the maximum size of a merged file in bytes.
        settled: returns the epoch up to which nothing is published again.
        since: epochs up to this one have different columns, and are not merged.

    Raises:
        OutputExistsError: the directory cannot be written.
    """

    def __init__(self, output: bytes, files: Files, limit: int, settled: Callable[[], int], since: int = 0) -> None:
        self._output = output
        self._files = files
        self._limit = limit
        self._settled = settled
        self._since = since
        self._sizes = dict[bytes, int]()  # cached directory sizes
        self._background = ThreadPool(1, "mrcore-stream-merge")
        self._merging: Future[None] | None = None
        self._is_over = threading.Event()
        self._current = read_current(output)
        if self._current is None:  # readers must see _CURRENT before any directory moves
            self._write_current(Current())

    def begin(self) -> None:
        """Starts merging in the background, unless a merge is still running.

        Raises:
            MrcoreError: the last merge has failed.
        """
        if self._merging is None or self._merging.done():
            self.finish()
            self._merging = self._background.submit(self._work)

    def finish(self) -> None:
        """Waits for the running merge, and raises its error if it failed."""
        if self._merging is not None:
            self._merging.result()

    def close(self) -> None:
        """Cancels the running merge, and stops the thread."""
        self._is_over.set()
        self._background.shutdown()

    def _work(self) -> None:
        """Removes expired files, then merges directories until none qualify or the merger is closed."""
        remove_old(self._output)
        while not self._is_over.is_set():
            names = self._names()
            merge_range = choose_merge_range([self._size_of(name) for name in names], self._limit)
            if merge_range is None:
                return
            self._merge(names[slice(*merge_range)])

    def _names(self) -> list[bytes]:
        """Returns the names of the directories that may be merged, in epoch order."""
        assert self._current is not None
        settled = self._settled()
        with writing(self._output):
            names = list_names(self._output)
        candidates = [(epochs, name) for name in names if (epochs := epochs_of(name)) and epochs[1] <= settled]
        return [name for (first, _), name in sorted(candidates) if first > self._since and self._current.is_live(name)]

    def _size_of(self, name: bytes) -> int:
        if name not in self._sizes:
            with writing(self._output), os.scandir(os.path.join(self._output, name)) as files:
                self._sizes[name] = sum([file.stat().st_size for file in files])
        return self._sizes[name]

    def _merge(self, names: Sequence[bytes]) -> None:
        """Merges consecutive epoch directories into one, and retires the originals."""
        ranges = [epochs for name in names if (epochs := epochs_of(name))]
        epochs = ranges[0][0], ranges[-1][1]
        if not self._write(names):
            return
        self._rename_merged(epochs_name(*epochs))
        assert self._current is not None
        self._write_current(
            Current(
                tuple(
                    sorted(
                        [*[listed_range for listed_range in self._current.ranges if listed_range not in ranges], epochs]
                    )
                )
            )
        )
        for name in names:
            self._retire(name)
            del self._sizes[name]

    def _write(self, names: Sequence[bytes]) -> bool:
        """Writes the rows of the named directories to ``_merged/``. Returns False if the merge was cancelled."""
        merged_dir = os.path.join(self._output, OUTPUT_MERGED)
        with writing(merged_dir):
            remove_tree(merged_dir, ignore_errors=True)
            os.mkdir(merged_dir)
            folders = [os.path.join(self._output, name) for name in names]
            parts = [os.path.join(folder, part) for folder in folders for part in sorted(list_names(folder))]
        path = os.path.join(merged_dir, b"part-00000." + self._files.ending.encode())
        try:
            self._concatenate(parts, path)
        except _Stopped:  # the partial file was removed without waiting for a sync
            remove_empty(merged_dir)
            return False
        return True

    def _concatenate(self, parts: Sequence[bytes], path: bytes) -> None:
        """Concatenates part files into one synced file. Text is copied verbatim, even if it is compressed."""
        head = self._files.head
        table = self._files.table
        text = self._files.text
        if table is not None and table.form not in COLUMNAR:
            head = head_of(table.form, table.columns)
            table = None
        if text is not None:  # the files begin with the escaped column names
            head = b"".join(TextEncoder(text).encode([head]))
        with open_part(path, PartWrite(head=head, table=table), sync=True, disk=None) as merged:
            for part in parts:
                if table is not None:
                    merged.append_file(part, self._raise_if_cancelled)
                    continue
                for piece in pieces_of_part(part, len(head)):
                    self._raise_if_cancelled(len(piece))
                    merged.write(piece)

    def _raise_if_cancelled(self, count: int) -> None:
        if self._is_over.is_set():
            raise _Stopped

    def _rename_merged(self, name: bytes) -> None:
        """Renames ``_merged/`` to its final name, durably."""
        merged_dir = os.path.join(self._output, OUTPUT_MERGED)
        with writing(merged_dir):
            sync_file(merged_dir)
            os.rename(merged_dir, os.path.join(self._output, name))
            sync_file(self._output)

    def _write_current(self, current: Current) -> None:
        """Replaces ``_CURRENT``, which switches readers to the merged directories that it lists."""
        replace_file(os.path.join(self._output, CURRENT), current.text())
        self._current = current

    def _retire(self, name: bytes) -> None:
        with writing(self._output):
            retire_directory(self._output, name)


class _Stopped(Exception):
    """Cancels a merge because the stream has ended."""
