"""Copies of other workers' outputs, which this worker gives to others like its own.

The coordinator asks for them. Nobody waits for a copy, so what does not work is left alone: one that cannot be fetched
is not made, and neither is one that would fill the disk. Files come into a folder of their own first, because attempts
may fetch the same file at the same time.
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
"""Copies leave so much free on the disk, or a quarter of a small one. Of the worker's budget, they leave half."""
_SHARES = 8
"""Copies get an eighth of the bytes that one fetcher may have in flight: attempts wait for what they fetch."""


class OutputCopies:
    """See the module. All calls are made on the thread of the loop.

    Args:
        folder: files come here first; what an earlier process has left there is removed.
        place: what all jobs on this machine share.
        folder_of: returns the folder of the job that a step belongs to.
        hold: takes files that are there, under their names.
    """

    def __init__(
        self, folder: bytes, place: Place, folder_of: Callable[[str], bytes], hold: Callable[[HeldFile], None]
    ) -> None:
        self._folder = folder
        self._place = place
        self._folder_of = folder_of
        self._hold = hold
        self._fetchers: dict[str, Fetcher] = {}  # by step
        self._coming: dict[str, set[str]] = {}  # by step, names of files
        self._idle: set[str] = set()  # steps of which nothing was coming at the last look
        remove_tree(folder, ignore_errors=True)
        os.mkdir(folder, 0o700)

    def make(self, message: wire.CopyOutput) -> None:
        """Fetches an output if there is room for it."""
        file = message.file
        step = message.key.job
        places = places_of(file)
        if not places or not self._has_room(file.size_bytes) or os.path.lexists(self._path(step, file.name)):
            return
        if step not in self._fetchers:

            def tell(news: Fetched | ReportLost | MrcoreError) -> None:
                self._place.loop.soon(lambda: self._hear(step, news))

            self._fetchers[step] = Fetcher(
                self._folder,
                step,
                message.key.key,
                tell,
                tls=self._place.tls,
                disk=self._place.disk,
                shares=_SHARES,
                counts=self._place.counts,
            )
        self._coming.setdefault(step, set()).add(file.name)
        self._fetchers[step].add([input_of(file, WHOLE)])

    def rest(self) -> None:
        """Ends the connections for steps of which nothing is coming. It may be called several times a second."""
        idle = {step for step in self._fetchers if not self._coming[step]}
        for step in sorted(idle & self._idle):
            self.forget(step)
        self._idle = idle

    def forget(self, step: str) -> None:
        """Makes no more copies of a step's outputs. Those that are there are in the folder of its job."""
        if (fetcher := self._fetchers.pop(step, None)) is not None:
            del self._coming[step]
            fetcher.cancel()

    def close(self) -> None:
        """Fetches nothing any more. Copies that are there stay."""
        for step in list(self._fetchers):
            self.forget(step)

    def _path(self, step: str, name: str) -> bytes:
        return os.path.join(self._folder_of(step), name.encode() + COPY)

    def _has_room(self, size: int) -> bool:
        disk = self._place.disk
        if disk is not None and disk.limit is not None and 2 * (disk.held + size) > disk.limit:
            return False
        usage = shutil.disk_usage(self._folder)
        return usage.free - size >= min(FREE_BYTES, usage.total // 4)

    def _hear(self, step: str, news: Fetched | ReportLost | MrcoreError) -> None:
        fetcher = self._fetchers.get(step)
        if fetcher is None:
            return  # it was forgotten, and so was the file
        if isinstance(news, Fetched | ReportLost):
            self._coming[step].discard(news.input.name)
        else:  # the disk is full, for example
            self.forget(step)
        if isinstance(news, Fetched):
            path = self._path(step, news.input.name)
            fetcher.forget([news])
            with contextlib.suppress(OSError):  # somebody has removed one of the folders
                os.rename(news.path, path)
                self._hold(HeldFile(news.input.name, news.size, news.input.check))
