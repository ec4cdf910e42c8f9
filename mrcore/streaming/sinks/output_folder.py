"""The rows of a stream as files: each epoch that has rows is a folder, which appears whole.

::

    OUT/epoch-000000000012/part-00000.csv
    OUT/_staged/                              epochs that are not published yet; readers leave it out
    OUT/_stream                               whose output it is
    OUT/_SUCCESS                              the stream was drained: nothing will follow
    OUT/_CURRENT, OUT/_merged, OUT/_replaced  see mrcore/streaming/sinks/merged_epochs.py
    STATE/replayed-0                          JSON: by epoch, the files that a replay gave in place of the journal's

A reader therefore sees all rows of an epoch or none, and no file ever changes, whatever process dies. Only a power
failure may take epochs back, or damage them, unless each one is synced before it is shown.
"""

from __future__ import annotations

import collections
import contextlib
import errno
import functools
import os
from typing import NamedTuple

import msgspec

from mrcore.errors import CorruptionError, UsageError, shown
from mrcore.formats.discovery.epoch_folders import epochs_of
from mrcore.formats.discovery.inputs import OUTPUT_MARKER, OUTPUT_STAGED
from mrcore.storage.epochs.epoch_records import Output
from mrcore.storage.epochs.stream_marker import StreamMarker
from mrcore.storage.filesystem.files import sync_file, writing
from mrcore.storage.filesystem.removal import list_names, remove_empty, remove_tree
from mrcore.storage.filesystem.small_files import read_own_file, replace_file
from mrcore.storage.inputs.remote_files import dataset_of
from mrcore.storage.outputs.partfile import file_check, write_back
from mrcore.streaming.sinks.merged_epochs import EpochMerger, check_retract, mend

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.streaming.sinks.epoch_sinks import SinkPlace


class FolderEnd(NamedTuple):
    """An end whose rows become files; see :class:`mrcore.streaming.sinks.epoch_sinks.StreamEnd`.

    Attributes:
        compact: epochs are merged into files of up to so many bytes; 0: they are not.
    """

    path: bytes
    compact: int = 0

    @property
    def name(self) -> str:
        return os.fsdecode(self.path)

    @property
    def paths(self) -> tuple[str, ...]:
        return (self.name,)

    def open(self, place: SinkPlace) -> OutputFolder:
        merger = functools.partial(
            EpochMerger, self.path, place.files, self.compact, place.settled, since=place.columns_since
        )
        return OutputFolder(self.path, place.stream, place.sync, merger if self.compact else None, _Replayed(place))


class _Replayed:
    """Records the files of a replay that differs. The next replay could not tell them from damaged ones otherwise."""

    def __init__(self, place: SinkPlace) -> None:
        self._path = os.path.join(place.state, b"replayed-%d" % place.number)
        self._settled = place.settled
        try:
            self.epochs = msgspec.json.decode(read_own_file(self._path) or b"{}", type=dict[int, tuple[Output, ...]])
        except msgspec.MsgspecError as error:
            remedy = "delete it, which may rewrite the epochs since the last checkpoint"
            raise CorruptionError(f"invalid list of replayed files: {shown(self._path)}: {remedy}") from error

    def add(self, epoch: int, outputs: Sequence[Output]) -> None:
        self.epochs = {number: files for number, files in self.epochs.items() if number > self._settled()}
        self.epochs[epoch] = tuple(outputs)
        replace_file(self._path, msgspec.json.encode(self.epochs))


class OutputFolder:
    """Publishes the rows of epochs; see :class:`mrcore.streaming.sinks.epoch_sinks.EpochSink`.

    Args:
        path: of the folder, which this makes.
        stream: id of the stream, whose folder it must be, unless it is empty.
        sync: ``epoch``: readers see rows when they are durable; ``interval``: :meth:`sync` makes them so.
        merger: returns what merges epochs; None: nobody does.
        replayed: only :meth:`reconcile` needs it.

    Raises:
        OutputExistsError: the folder has other files or another running stream, or cannot be written.
        UsageError: it is a dataset of a cluster.
    """

    def __init__(
        self,
        path: bytes,
        stream: str,
        sync: str,
        merger: Callable[[], EpochMerger] | None = None,
        replayed: _Replayed | None = None,
    ) -> None:
        if dataset_of(path) is not None:
            raise UsageError(f"a stream cannot write to an immutable dataset: {shown(path)}: choose a directory")
        self.path = path
        self.staged = os.path.join(path, OUTPUT_STAGED)
        self._sync = sync
        self._replayed = replayed
        self._marker = StreamMarker(path, stream, sync=sync != "none")
        with contextlib.ExitStack() as undo:
            undo.callback(self._marker.close)
            self.is_finished: bool | None = OUTPUT_MARKER in self._marker.names
            with writing(path):
                if OUTPUT_STAGED in self._marker.names:  # by a run that died; its epochs are made again
                    remove_tree(self.staged)
                os.mkdir(self.staged)
            mend(path)
            self._merger = None if merger is None or self.is_finished else merger()
            undo.pop_all()
        self._unsynced = collections.deque[bytes]()

    def publish(self, epoch: int, outputs: Iterable[Output], watermark: int) -> None:
        """Shows the staged rows of an epoch. If readers see all of them already, nothing changes."""
        for folder in dict.fromkeys(os.path.dirname(one.name.encode()) for one in outputs):
            staged = os.path.join(self.staged, folder)
            shown_as = os.path.join(self.path, folder)
            with writing(shown_as):
                if self._sync == "epoch":
                    _sync_files(staged)
                try:
                    os.rename(staged, shown_as)
                except OSError as error:  # there is one that is not empty
                    if error.errno not in (errno.ENOTEMPTY, errno.EEXIST):
                        raise
                    if self._is_whole(folder, outputs):  # but maybe not durable, if a run has died that showed it
                        remove_tree(staged)
                    else:
                        remove_tree(shown_as)
                        os.rename(staged, shown_as)
                if self._sync == "epoch":
                    sync_file(self.path)
            if self._sync == "interval":
                self._unsynced.append(shown_as)

    def reconcile(self, epoch: int, journalled: Sequence[Output], outputs: Sequence[Output]) -> Sequence[Output] | None:
        """Keeps a folder that is intact. One that is missing or damaged gets the replayed rows."""
        assert self._replayed is not None
        expected = self._replayed.epochs.get(epoch, journalled)
        if outputs == expected:
            return outputs
        if not expected:
            return None
        folder = os.path.dirname(journalled[0].name.encode())
        shown_as = os.path.join(self.path, folder)
        with writing(shown_as):
            if os.path.isdir(shown_as):
                if self._is_whole(folder, expected):
                    if self._sync != "none":  # the run that published it may have died before the sync
                        self._unsynced.append(shown_as)
                    return None
                remove_tree(shown_as)
                sync_file(self.path)
        self._replayed.add(epoch, outputs)
        return outputs

    def sync(self) -> None:
        """Makes durable what was published so far. Any thread may call this."""
        folders = [self._unsynced.popleft() for _ in range(len(self._unsynced))]
        with writing(self.path):
            for wait in (False, True):  # so that the journal of the file system, for which new epochs wait, is quick
                for folder in folders:
                    _write_back(folder, wait=wait)
            for folder in folders:
                _sync_files(folder)
            sync_file(self.path)

    def retract(self, epoch: int) -> None:
        """Removes the epochs behind one."""
        check_retract(self.path, epoch)
        with writing(self.path):
            for name in list_names(self.path):
                if (epochs_of(name) or (0, 0))[1] > epoch:
                    remove_tree(os.path.join(self.path, name))

    def keep(self, epoch: int) -> tuple[str, ...]:
        """Keeps nothing: the folder has it. Now is the time to merge older epochs."""
        if self._merger is not None:
            self._merger.begin()
        return ()

    def finish(self) -> None:
        """Says that nothing will follow."""
        if self._merger is not None:
            self._merger.finish()
        self.sync()
        with writing(self.path):
            remove_empty(self.staged)
        replace_file(os.path.join(self.path, OUTPUT_MARKER), b"")

    def leave(self) -> None:
        """Removes what was not published."""
        with contextlib.closing(self._marker):
            if self._merger is not None:
                self._merger.leave()
            with contextlib.suppress(OSError):
                remove_tree(self.staged)

    def _is_whole(self, folder: bytes, outputs: Iterable[Output]) -> bool:
        """Whether readers see all rows of an epoch. They do not if the power has failed before these were durable."""
        paths = {os.path.join(self.path, one.name.encode()): (one.size, one.check) for one in outputs}
        there = {os.path.join(self.path, folder, name) for name in list_names(os.path.join(self.path, folder))}
        return there == paths.keys() and all(file_check(path) == check for path, check in paths.items())


def _write_back(folder: bytes, *, wait: bool) -> None:
    """Has the system write the bytes of the files in a folder to the disk, or waits until it has done so."""
    for name in list_names(folder):
        write_back(os.path.join(folder, name), wait=wait)


def _sync_files(folder: bytes) -> None:
    for name in list_names(folder):
        sync_file(os.path.join(folder, name))
    sync_file(folder)
