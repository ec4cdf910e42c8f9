"""Makes larger files of the epochs of a stream, beside it.

A thread does this after a snapshot. It leaves alone what the stream may have to publish again after a crash. A merge of
some folders has these steps, each of which may be the last one::

    write    OUT/_merged/ gets their rows, and is synced
    show     it becomes OUT/epoch-FIRST-LAST/, which no reader takes yet
    list     OUT/_CURRENT names it: from now on, readers take it in place of the others
    put away the others go to OUT/_replaced/, where jobs find them that have begun before
    remove   ten minutes later

The next start undoes a merge that was not listed, and ends one that was.

Folders of about the same size become one, as often as there are enough of them. So a row is copied a few times, as in
the logarithmic method of Bentley and Saxe ("Decomposable searching problems I", J. Algorithms 1(4), 1980).

``_CURRENT`` lists only merged folders, because listing every epoch would cost a write for each. Folder names alone
would not do, since a half-written folder looks complete. A process in place of the thread would have to end with the
stream, however that ends.

Readers that ignore ``_CURRENT`` can miss or repeat rows during the renames. ``follow=True`` cannot read such output,
because it could not tell which rows of a merged file it has seen.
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
"""Fewer folders are not worth a merge, unless they fill a file."""
KEPT_S = 600
"""For so long, jobs that have begun before a merge find the files that it has replaced."""


def choose(sizes: Sequence[int], limit: int) -> tuple[int, int] | None:
    """Returns which folders are to become one: the index of the first one, and that behind the last one; None: none.

    There are never more than some 32 folders for each doubling of their size up to the limit, and those that are full.

    Args:
        sizes: in bytes, the oldest first.
        limit: for the bytes of the new one.
    """
    stop = len(sizes)
    while stop:
        first = stop - 1
        total = sizes[stop - 1]
        while first and sizes[first - 1] <= min(total, limit - total):
            first -= 1
            total += sizes[first]
        is_full = total <= limit < total + (sizes[first - 1] if first else 0) and 2 * total >= limit
        if stop - first >= FOLDERS_MIN or (is_full and stop - first > 1):
            return first, stop
        stop = first
    return None


def mend(output: bytes) -> None:
    """Ends or undoes a merge at which a process has died, and removes what no job needs any more.

    Args:
        output: the folder, of which no stream runs.
    """
    current = read_current(output)
    if current is None:
        return
    with writing(output):
        remove_tree(os.path.join(output, OUTPUT_MERGED), ignore_errors=True)
        for name in sorted(list_names(output)):
            if not current.counts(name):  # not even if it was not listed yet: somebody may look into it
                put_away(output, name)
    remove_old(output)


def check_retract(output: bytes, epoch: int) -> None:
    """Checks that the epochs behind one can be taken back.

    Raises:
        CorruptionError: they were merged with others, so the state of the stream is an old copy.
    """
    current = read_current(output)
    if current is not None and any(last > epoch for _, last in current.ranges):
        raise CorruptionError(
            f"the output is ahead of the stream's state, which ends with epoch {epoch}: {shown(output)}: start over "
            "with a new state and output"
        )


def put_away(output: bytes, name: bytes) -> None:
    """Moves a folder to where only jobs look for it that have found it before."""
    source = os.path.join(output, name)
    target = os.path.join(output, REPLACED, name)
    os.makedirs(os.path.dirname(target), exist_ok=True)
    if os.path.lexists(target):  # left by a merge that was undone, so no job reads its files
        remove_tree(target)
    os.utime(source)  # from now on, its time counts
    os.rename(source, target)


def remove_old(output: bytes) -> None:
    """Removes the replaced files that no job needs any more."""
    folder = os.path.join(output, REPLACED)
    with writing(folder):
        for name in list_names(folder) if os.path.isdir(folder) else ():
            path = os.path.join(folder, name)
            if time.time() - os.stat(path).st_mtime > KEPT_S:
                remove_tree(path)


class EpochMerger:
    """Merges the epochs of a running stream.

    Args:
        output: the folder, after :func:`mend`.
        files: what the files in it are like.
        limit: for the bytes of a merged file.
        settled: returns the last epoch up to which none is published again.
        since: the epochs up to this one have other columns, and stay as they are.

    Raises:
        OutputExistsError: the folder cannot be written.
    """

    def __init__(self, output: bytes, files: Files, limit: int, settled: Callable[[], int], since: int = 0) -> None:
        self._output = output
        self._files = files
        self._limit = limit
        self._settled = settled
        self._since = since
        self._sizes = dict[bytes, int]()  # of folders that were looked at
        self._beside = ThreadPool(1, "mrcore-stream-merge")
        self._merging: Future[None] | None = None
        self._is_over = threading.Event()
        self._current = read_current(output)
        if self._current is None:  # readers look for it before any folder moves
            self._list(Current())

    def begin(self) -> None:
        """Merges some epochs, unless that still goes on. It does not wait for that.

        Raises:
            MrcoreError: the last merge has failed.
        """
        if self._merging is None or self._merging.done():
            self.finish()
            self._merging = self._beside.submit(self._work)

    def finish(self) -> None:
        """Waits for the merge that goes on, with the errors of :meth:`begin`."""
        if self._merging is not None:
            self._merging.result()

    def leave(self) -> None:
        """Gives up the merge that goes on."""
        self._is_over.set()
        self._beside.shutdown()

    def _work(self) -> None:
        remove_old(self._output)
        while not self._is_over.is_set():
            names = self._names()
            found = choose([self._size_of(name) for name in names], self._limit)
            if found is None:
                return
            self._merge(names[slice(*found)])

    def _names(self) -> list[bytes]:
        """Returns the folders that may be merged, by the numbers of their epochs."""
        assert self._current is not None
        settled = self._settled()
        with writing(self._output):
            names = list_names(self._output)
        found = [(epochs, name) for name in names if (epochs := epochs_of(name)) and epochs[1] <= settled]
        return [name for (first, _), name in sorted(found) if first > self._since and self._current.counts(name)]

    def _size_of(self, name: bytes) -> int:
        if name not in self._sizes:
            with writing(self._output), os.scandir(os.path.join(self._output, name)) as files:
                self._sizes[name] = sum([file.stat().st_size for file in files])
        return self._sizes[name]

    def _merge(self, names: Sequence[bytes]) -> None:
        ranges = [epochs for name in names if (epochs := epochs_of(name))]
        epochs = ranges[0][0], ranges[-1][1]
        if not self._write(names):
            return
        self._show(epochs_name(*epochs))
        assert self._current is not None
        self._list(Current(tuple(sorted([*[one for one in self._current.ranges if one not in ranges], epochs]))))
        for name in names:
            self._put_away(name)
            del self._sizes[name]

    def _write(self, names: Sequence[bytes]) -> bool:
        """Writes the rows of some folders into another one. Returns whether that is wanted any more."""
        made = os.path.join(self._output, OUTPUT_MERGED)
        with writing(made):
            remove_tree(made, ignore_errors=True)
            os.mkdir(made)
            folders = [os.path.join(self._output, name) for name in names]
            parts = [os.path.join(folder, part) for folder in folders for part in sorted(list_names(folder))]
        path = os.path.join(made, b"part-00000." + self._files.ending.encode())
        try:
            self._concatenate(parts, path)
        except _Stopped:  # so the file was removed, and nobody had to wait for a sync
            remove_empty(made)
            return False
        return True

    def _concatenate(self, parts: Sequence[bytes], path: bytes) -> None:
        """Writes one durable file with the rows of some parts. Text is copied as it is, even if it is compressed."""
        head = self._files.head
        table = self._files.table
        text = self._files.text
        if table is not None and table.form not in COLUMNAR:
            head = head_of(table.form, table.columns)
            table = None
        if text is not None:  # the files begin with the escaped names
            head = b"".join(TextEncoder(text).encode([head]))
        with open_part(path, PartWrite(head=head, table=table), sync=True, disk=None) as merged:
            for part in parts:
                if table is not None:
                    merged.append_file(part, self._check_wanted)
                    continue
                for piece in pieces_of_part(part, len(head)):
                    self._check_wanted(len(piece))
                    merged.write(piece)

    def _check_wanted(self, count: int) -> None:
        if self._is_over.is_set():
            raise _Stopped

    def _show(self, name: bytes) -> None:
        made = os.path.join(self._output, OUTPUT_MERGED)
        with writing(made):
            sync_file(made)
            os.rename(made, os.path.join(self._output, name))
            sync_file(self._output)

    def _list(self, current: Current) -> None:
        replace_file(os.path.join(self._output, CURRENT), current.text())
        self._current = current

    def _put_away(self, name: bytes) -> None:
        with writing(self._output):
            put_away(self._output, name)


class _Stopped(Exception):
    """Ends a merge, because the stream is over."""
