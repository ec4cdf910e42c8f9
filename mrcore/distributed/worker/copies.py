"""Replicas of other workers' outputs, which this worker serves like its own.

The coordinator requests them. Nothing waits for a replica, so replication is best effort: an output is skipped if it
cannot be fetched or would fill the disk. Files are downloaded into a separate directory first, because an attempt may
be fetching the same file at the same time.
"""

from __future__ import annotations

import contextlib
import os
import shutil

from mrcore.storage.filesystem.removal import remove_tree
from mrcore.transfer.fetch_events import ReportLost, input_of, places_of
from mrcore.transfer.fetcher import Fetched, Fetcher
from mrcore.transfer.served_file import COPY
from mrcore.wire.cluster_fields import HeldFile
from mrcore.wire.fetch_messages import WHOLE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.distributed.worker.place import Place
    from mrcore.errors import MrcoreError
    from mrcore.wire import cluster_messages as wire

FREE_BYTES = 1 << 30
"""The disk space that replicas leave free, or a quarter of a small disk. They also leave half of the disk budget."""
_SHARES = 8
"""Replication gets an eighth of a fetcher's in-flight bytes, to give priority to the fetches of attempts."""


class OutputCopies:
    """Fetches and stores replicas of task outputs. Used only on the event loop thread.

    Args:
        folder: the download directory. Any files left there by an earlier process are deleted.
        place: the resources that all jobs on this worker share.
        folder_of: returns the directory of a step's job.
        hold: called with each replica once it is in place.
    """

    def __init__(
        self, folder: bytes, place: Place, folder_of: Callable[[str], bytes], hold: Callable[[HeldFile], None]
    ) -> None:
        self._folder = folder
        self._place = place
        self._folder_of = folder_of
        self._hold = hold
        self._fetchers: dict[str, Fetcher] = {}  # by step
        self._in_flight: dict[str, set[str]] = {}  # the names of the files being fetched, by step
        self._idle: set[str] = set()  # steps that had no fetches at the last check
        remove_tree(folder, ignore_errors=True)
        os.mkdir(folder, 0o700)

    def replicate_output(self, message: wire.CopyOutput) -> None:
        """Starts fetching a replica of an output, unless it is already here or there is too little free space."""
        file = message.file
        step = message.key.job
        sources = places_of(file)
        if not sources or not self._has_free_space(file.size_bytes) or os.path.lexists(self._path(step, file.name)):
            return
        if step not in self._fetchers:

            def on_event(event: Fetched | ReportLost | MrcoreError) -> None:
                self._place.loop.soon(lambda: self._handle_fetch_event(step, event))

            self._fetchers[step] = Fetcher(
                self._folder,
                step,
                message.key.key,
                on_event,
                tls=self._place.tls,
                disk=self._place.disk,
                shares=_SHARES,
                counts=self._place.counts,
            )
        self._in_flight.setdefault(step, set()).add(file.name)
        self._fetchers[step].add([input_of(file, WHOLE)])

    def close_idle_fetchers(self) -> None:
        """Closes the fetchers that were idle in two consecutive calls. It may be called several times a second."""
        idle = {step for step in self._fetchers if not self._in_flight[step]}
        for step in sorted(idle & self._idle):
            self.forget(step)
        self._idle = idle

    def forget(self, step: str) -> None:
        """Stops replicating a step's outputs. Finished replicas remain in the job's directory."""
        if (fetcher := self._fetchers.pop(step, None)) is not None:
            del self._in_flight[step]
            fetcher.cancel()

    def close(self) -> None:
        """Cancels all fetches. Finished replicas are kept."""
        for step in list(self._fetchers):
            self.forget(step)

    def _path(self, step: str, name: str) -> bytes:
        return os.path.join(self._folder_of(step), name.encode() + COPY)

    def _has_free_space(self, size: int) -> bool:
        """Returns whether a replica of ``size`` bytes leaves half of the disk budget and enough of the disk free."""
        disk = self._place.disk
        if disk is not None and disk.limit is not None and 2 * (disk.held + size) > disk.limit:
            return False
        usage = shutil.disk_usage(self._folder)
        return usage.free - size >= min(FREE_BYTES, usage.total // 4)

    def _handle_fetch_event(self, step: str, event: Fetched | ReportLost | MrcoreError) -> None:
        """Moves a fetched replica into its job's directory, or stops replicating the step after a local error."""
        fetcher = self._fetchers.get(step)
        if fetcher is None:
            return  # the step was dropped, together with the file
        if isinstance(event, Fetched | ReportLost):
            self._in_flight[step].discard(event.input.name)
        else:  # the disk is full, for example
            self.forget(step)
        if isinstance(event, Fetched):
            path = self._path(step, event.input.name)
            fetcher.forget([event])
            with contextlib.suppress(OSError):  # one of the directories was deleted
                os.rename(event.path, path)
                self._hold(HeldFile(event.input.name, event.size, event.input.check))
