"""Outputs on their way into the driver's folder.

Most are fetched from the workers that hold them. A worker that sees the folder, because both machines have the same
file system, has put its output there before it says that the task is done. Then only the name is left to be changed,
from that of the attempt to that of the task. Of a part that a task has uploaded to a store, only the receipt comes.
"""

from __future__ import annotations

import contextlib
import os
from typing import Protocol

from mrcore.base.ids import AttemptId, LossReason, parse_attempt
from mrcore.distributed.driver.job_runs import shown_attempt
from mrcore.engine.spec import WHOLE
from mrcore.errors import MrcoreError
from mrcore.storage.filesystem.files import publish
from mrcore.storage.outputs.marked_folder import is_in
from mrcore.storage.outputs.part_list import is_as_written, read_list
from mrcore.transfer.fetch_events import Input, ReportLost, input_of
from mrcore.transfer.fetcher import Fetched, Fetcher
from mrcore.transfer.served_file import is_output

TYPE_CHECKING = False
if TYPE_CHECKING:
    import ssl
    from collections.abc import Iterable

    from mrcore.executors.local.executor import JobFiles
    from mrcore.net.event_loop import EventLoop
    from mrcore.wire.driver_messages import OutputAt


class OutputTaker(Protocol):
    """The job of the driver."""

    def arrived(self, output: AttemptId) -> None:
        """An output is in the folder, under the name of its task."""
        ...

    def missed(self, output: AttemptId, reason: LossReason) -> bool:
        """An output cannot be had now. Returns whether somebody still waits for it."""
        ...

    def stuck(self, error: MrcoreError) -> None:
        """This machine cannot take outputs any more."""
        ...


class _Listed:
    """An output that lists parts, some of which have not come."""

    def __init__(self, news: Fetched, parts: Iterable[str]) -> None:
        self.news = news
        self.missing = set(parts)
        self.fetched = [news]


class ArrivingOutputs:
    """See the module. All calls are made on the thread of the loop.

    Args:
        folder: where outputs come.
        sync: whether they have to be durable when they are there.
        taker: hears of them.
        tls: for connections to the workers' data ports.
        hedge: ask others for outputs that are late.

    Attributes:
        fetched_bytes: of all outputs that have come over the network.
    """

    def __init__(
        self,
        folder: bytes,
        loop: EventLoop,
        taker: OutputTaker,
        tls: ssl.SSLContext | None,
        *,
        sync: bool,
        hedge: bool = True,
    ) -> None:
        self._hedge = hedge
        self.fetched_bytes = 0
        self._folder = folder
        self._loop = loop
        self._taker = taker
        self._tls = tls
        self._sync = sync
        self._fetchers: dict[str, Fetcher] = {}  # by step
        self._listed: dict[AttemptId, _Listed] = {}

    def find(self, output: AttemptId, size: int) -> bool:
        """Whether a worker has put an output into the folder. If so, it gets the name of its task."""
        name = str(output).encode()
        if not is_in(self._folder, name, size):
            return False
        publish(os.path.join(self._folder, name), self._path(output))
        return True

    def fetch(self, message: OutputAt, *, is_result: bool = False) -> None:
        """Fetches an output from its holder. ``is_result`` says that its step writes final part files."""
        file = message.file
        step = message.output.job
        if not file.addresses:  # an earlier run has fetched it, and somebody has removed it
            self._taker.missed(message.output, LossReason.MISSING)
            return
        if step not in self._fetchers:

            def tell(news: Fetched | ReportLost | MrcoreError) -> None:
                self._loop.soon(lambda: self._hear(news))

            key = b"" if message.key is None else message.key.key
            self._fetchers[step] = Fetcher(
                self._folder, step, key, tell, tls=self._tls, sync=self._sync, evict=is_result, hedge=self._hedge
            )
        self._fetchers[step].add([input_of(file, WHOLE)])

    def forget(self, step: str) -> None:
        """Fetches nothing of a step any more."""
        if (fetcher := self._fetchers.pop(step, None)) is not None:
            fetcher.close()
        self._listed = {output: one for output, one in self._listed.items() if output.job != step}

    def close(self) -> None:
        """Fetches nothing any more."""
        for step in list(self._fetchers):
            self.forget(step)

    def _path(self, output: AttemptId) -> bytes:
        return os.path.join(self._folder, output.task_name.encode())

    def _hear(self, news: Fetched | ReportLost | MrcoreError) -> None:
        if isinstance(news, MrcoreError):
            self._taker.stuck(news)
            return
        if isinstance(news, Fetched):
            self.fetched_bytes += news.size
        name, mark, _ = news.input.name.partition(".part-")
        output = parse_attempt(name)
        if output.job not in self._fetchers:
            return
        if isinstance(news, ReportLost):
            if (listed := self._listed.pop(output, None)) is not None:
                self._fetchers[output.job].forget(listed.fetched)  # another attempt will have others
            if self._taker.missed(output, news.reason) and not mark:
                self._fetchers[output.job].insist(news)
        elif not mark:
            self._begin(output, news)
        elif (listed := self._listed.get(output)) is None:
            self._fetchers[output.job].forget([news])  # the output has been lost meanwhile
        else:
            listed.missing.discard(news.input.name)
            listed.fetched.append(news)
            if not listed.missing:
                self._finish(output, self._listed.pop(output).news)

    def _begin(self, output: AttemptId, news: Fetched) -> None:
        """Takes an output. If it lists parts, these are fetched first."""
        try:
            parts = read_list(news.path)
        except FileNotFoundError:  # see _finish
            parts = []
        if not parts:
            self._finish(output, news)
            return
        places = news.input.places
        wanted = [Input(os.fsdecode(one.name), WHOLE, places, one.size, bytes.fromhex(one.check)) for one in parts]
        names = [one.name for one in wanted]
        if not all(is_output(name) and name.startswith(f"{output}.part-") for name in names):
            self._fetchers[output.job].forget([news])
            self._taker.missed(output, LossReason.CORRUPT)
            return
        self._listed[output] = _Listed(news, names)
        self._fetchers[output.job].add(wanted)

    def _finish(self, output: AttemptId, news: Fetched) -> None:
        try:
            publish(news.path, self._path(output))
        except MrcoreError as error:
            # After a new connection, find_earlier() looks for outputs on another thread, and may have taken this one.
            if os.path.lexists(news.path) or not os.path.lexists(self._path(output)):
                self._taker.stuck(error)
                return
        self._fetchers[output.job].forget([news])
        self._taker.arrived(output)


def find_earlier(place: JobFiles, output: AttemptId, size: int, check: int) -> bool:
    """Whether an output has come during an earlier run of the job. If so, it gets the name of its task.

    It may have that name already, or still that of its attempt if a worker has put it there when the driver was gone,
    or an interrupted commit has moved it. Reads all of it.

    Args:
        size, check: of the output, as the coordinator knows them.
    """
    path = os.path.join(place.folder, output.task_name.encode())
    if not os.path.lexists(path):
        put = os.path.join(place.folder, str(output).encode())
        found = put if os.path.lexists(put) else place.adopt(shown_attempt(output).job, output.task)
        if found is not None and is_as_written(found, size, check):
            with contextlib.suppress(MrcoreError):  # it may have been fetched just now, and have its name meanwhile
                publish(found, path)
    return os.path.lexists(path) and is_as_written(path, size, check)
