"""Writes a stream's rows as files: each non-empty epoch is a directory that appears atomically.

::

    OUT/epoch-000000000012/part-00000.csv
    OUT/_staged/                              epochs that are not published yet; readers ignore it
    OUT/_stream                               identifies the stream that owns the output
    OUT/_SUCCESS                              the stream was drained: no more epochs will follow
    OUT/_CURRENT, OUT/_merged, OUT/_replaced  see mrcore/streaming/sinks/merged_epochs.py
    STATE/replayed-0                          JSON: by epoch, the files that a replay produced instead of the journal's

A reader therefore sees all rows of an epoch or none, and no file ever changes, even if a process crashes. Only a power
failure can lose or corrupt epochs, unless each is synced before it is published.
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
from mrcore.streaming.sinks.end_traits import EndTraits
from mrcore.streaming.sinks.merged_epochs import EpochMerger, check_retract, recover_merge

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.streaming.sinks.epoch_sinks import EpochSinkContext


class FolderEnd(NamedTuple):
    """Describes an output directory as a :class:`mrcore.streaming.sinks.epoch_sinks.StreamEnd`.

    Attributes:
        compact: the maximum size in bytes of the files into which epochs are merged; 0 disables merging.
    """

    path: bytes
    compact: int = 0

    @property
    def name(self) -> str:
        return os.fsdecode(self.path)

    @property
    def paths(self) -> tuple[str, ...]:
        return (self.name,)

    @property
    def traits(self) -> EndTraits:
        return EndTraits()

    def open(self, place: EpochSinkContext) -> OutputFolder:
        merger = functools.partial(
            EpochMerger, self.path, place.files, self.compact, place.settled, since=place.columns_since
        )
        return OutputFolder(self.path, place.stream, place.sync, merger if self.compact else None, _Replayed(place))


class _Replayed:
    """Records the files of replayed epochs that differ, so that the next replay does not treat them as corrupt."""

    def __init__(self, place: EpochSinkContext) -> None:
        self._path = os.path.join(place.state, b"replayed-%d" % place.number)
        self._settled = place.settled
        try:
            self.epochs = msgspec.json.decode(read_own_file(self._path) or b"{}", type=dict[int, tuple[Output, ...]])
        except msgspec.MsgspecError as error:
            remedy = "delete it, which may rewrite the epochs since the last checkpoint"
            raise CorruptionError(f"invalid list of replayed files: {shown(self._path)}: {remedy}") from error

    def add(self, epoch: int, outputs: Sequence[Output]) -> None:
        """Stores the file list of a replayed epoch, and drops the lists of epochs that cannot be replayed again."""
        self.epochs = {number: files for number, files in self.epochs.items() if number > self._settled()}
        self.epochs[epoch] = tuple(outputs)
        replace_file(self._path, msgspec.json.encode(self.epochs))


class OutputFolder:
    """An :class:`mrcore.streaming.sinks.epoch_sinks.EpochSink` that publishes each epoch as a directory.

    Args:
        path: the output directory, which is created if necessary.
        stream: the stream's ID. The directory must be empty or belong to this stream.
        sync: with ``epoch``, rows are synced before they are published; with ``interval``, by :meth:`sync`.
        merger: creates the epoch merger; None disables merging.
        replayed: needed only by :meth:`reconcile`.

    Raises:
        OutputExistsError: the directory has unrelated files or another running stream, or cannot be written.
        UsageError: the path is a cluster dataset.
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
                if OUTPUT_STAGED in self._marker.names:  # left by a crashed run; its epochs are recomputed
                    remove_tree(self.staged)
                os.mkdir(self.staged)
            recover_merge(path)
            self._merger = None if merger is None or self.is_finished else merger()
            undo.pop_all()
        self._unsynced = collections.deque[bytes]()

    def prepare(self, outputs: Sequence[Output]) -> None:
        """Does nothing, because no work can be done ahead."""

    def publish(self, epoch: int, outputs: Iterable[Output], watermark: int) -> None:
        """Renames an epoch's staged directory into the output, unless an intact copy is already there."""
        for folder in dict.fromkeys(os.path.dirname(output.name.encode()) for output in outputs):
            staged = os.path.join(self.staged, folder)
            target = os.path.join(self.path, folder)
            with writing(target):
                if self._sync == "epoch":
                    _sync_files(staged)
                try:
                    os.rename(staged, target)
                except OSError as error:  # a non-empty target may exist
                    if error.errno not in (errno.ENOTEMPTY, errno.EEXIST):
                        raise
                    # It may still be unsynced, if the run that published it crashed.
                    if self._is_intact(folder, outputs):
                        remove_tree(staged)
                    else:
                        remove_tree(target)
                        os.rename(staged, target)
                if self._sync == "epoch":
                    sync_file(self.path)
            if self._sync == "interval":
                self._unsynced.append(target)

    def reconcile(self, epoch: int, journalled: Sequence[Output], outputs: Sequence[Output]) -> Sequence[Output] | None:
        """Returns the files to publish for a replayed epoch, or None to keep the published version.

        An intact epoch directory is kept. A missing or corrupt one is replaced with the replayed rows.
        """
        assert self._replayed is not None
        expected = self._replayed.epochs.get(epoch, journalled)
        if outputs == expected:
            return outputs
        if not expected:
            return None
        folder = os.path.dirname(journalled[0].name.encode())
        target = os.path.join(self.path, folder)
        with writing(target):
            if os.path.isdir(target):
                if self._is_intact(folder, expected):
                    if self._sync != "none":  # the run that published it may have died before the sync
                        self._unsynced.append(target)
                    return None
                remove_tree(target)
                sync_file(self.path)
        self._replayed.add(epoch, outputs)
        return outputs

    def sync(self) -> None:
        """Syncs all published rows to disk. Any thread may call this."""
        folders = [self._unsynced.popleft() for _ in range(len(self._unsynced))]
        with writing(self.path):
            # Write the data back first, to shorten the file system's journal commit, which blocks new epochs.
            for wait in (False, True):
                for folder in folders:
                    _write_back(folder, wait=wait)
            for folder in folders:
                _sync_files(folder)
            sync_file(self.path)

    def retract(self, epoch: int) -> None:
        """Removes the published epochs after ``epoch``."""
        check_retract(self.path, epoch)
        with writing(self.path):
            for name in list_names(self.path):
                if (epochs_of(name) or (0, 0))[1] > epoch:
                    remove_tree(os.path.join(self.path, name))

    def save_checkpoint(self, epoch: int) -> tuple[str, ...]:
        """Starts to merge older epochs. Returns no checkpoint files, because the output directory has all rows."""
        if self._merger is not None:
            self._merger.begin()
        return ()

    def finish(self) -> None:
        """Waits for any merge, syncs the output, and writes ``_SUCCESS``."""
        if self._merger is not None:
            self._merger.finish()
        self.sync()
        with writing(self.path):
            remove_empty(self.staged)
        replace_file(os.path.join(self.path, OUTPUT_MARKER), b"")

    def close(self) -> None:
        """Cancels any merge, removes unpublished files, and unlocks the output."""
        with contextlib.closing(self._marker):
            if self._merger is not None:
                self._merger.close()
            with contextlib.suppress(OSError):
                remove_tree(self.staged)

    def _is_intact(self, folder: bytes, outputs: Iterable[Output]) -> bool:
        """Returns whether a published epoch has exactly the expected files and checksums.

        It may not after a power failure before the sync.
        """
        paths = {os.path.join(self.path, output.name.encode()): (output.size, output.check) for output in outputs}
        existing_paths = {os.path.join(self.path, folder, name) for name in list_names(os.path.join(self.path, folder))}
        return existing_paths == paths.keys() and all(file_check(path) == check for path, check in paths.items())


def _write_back(folder: bytes, *, wait: bool) -> None:
    """Starts the write-back of a directory's files to disk, or with ``wait`` waits for it to finish."""
    for name in list_names(folder):
        write_back(os.path.join(folder, name), wait=wait)


def _sync_files(folder: bytes) -> None:
    for name in list_names(folder):
        sync_file(os.path.join(folder, name))
    sync_file(folder)
