"""Brings task outputs into the driver's directory.

Most outputs are fetched from the workers that hold them. A worker that shares a file system with the driver puts its
output in the directory before it reports the task as done. The file then only has to be renamed from the attempt's name
to the task's. For a part that a task uploaded to an object store, only the receipt is transferred.

The driver does sync its own copy of a job's result. It writes the data to disk as it arrives, and keeps only about the
last 16 MiB of each output file in the page cache.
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
from mrcore.storage.outputs.marked_folder import has_output
from mrcore.storage.outputs.part_list import is_output_intact, read_list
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


class OutputListener(Protocol):
    """The callbacks through which the driver's job learns the outcome of each fetch."""

    def arrived(self, output: AttemptId) -> None:
        """Called when an output is in the driver's directory, under its task's name."""
        ...

    def missed(self, output: AttemptId, reason: LossReason) -> bool:
        """Called when an output cannot be fetched now. Returns whether the job still needs it."""
        ...

    def on_fetch_error(self, error: MrcoreError) -> None:
        """Called after a fatal error that prevents this machine from receiving outputs."""
        ...


class _MultipartOutput:
    """A fetched output that is a list of part files, some of which have not arrived yet."""

    def __init__(self, news: Fetched, parts: Iterable[str]) -> None:
        self.list_file = news
        self.missing = set(parts)
        self.fetched = [news]


class ArrivingOutputs:
    """Fetches task outputs into the driver's directory. Used only on the event loop thread.

    Args:
        folder: the destination directory.
        sync: whether outputs must be durable before they count as arrived.
        taker: is notified of arrivals and failures.
        tls: the context for connections to the workers' data ports.
        hedge: whether to send a hedged request to another replica when a fetch is slow.

    Attributes:
        fetched_bytes: the total size of the outputs fetched over the network.
    """

    def __init__(
        self,
        folder: bytes,
        loop: EventLoop,
        taker: OutputListener,
        tls: ssl.SSLContext | None,
        *,
        sync: bool,
        hedge: bool = True,
    ) -> None:
        self._hedge = hedge
        self.fetched_bytes = 0
        self._folder = folder
        self._loop = loop
        self._listener = taker
        self._tls = tls
        self._sync = sync
        self._fetchers: dict[str, Fetcher] = {}  # by step
        self._multipart: dict[AttemptId, _MultipartOutput] = {}

    def find(self, output: AttemptId, size: int) -> bool:
        """Returns whether a worker has put an output in the directory, and if so renames it after its task."""
        name = str(output).encode()
        if not has_output(self._folder, name, size):
            return False
        publish(os.path.join(self._folder, name), self._path(output))
        return True

    def fetch(self, message: OutputAt, *, is_result: bool = False) -> None:
        """Starts fetching an output from its worker. ``is_result`` means that its step writes final part files."""
        file = message.file
        step = message.output.job
        if not file.addresses:  # an earlier run fetched it, and the file has since been deleted
            self._listener.missed(message.output, LossReason.MISSING)
            return
        if step not in self._fetchers:

            def on_event(event: Fetched | ReportLost | MrcoreError) -> None:
                self._loop.soon(lambda: self._handle_fetch_event(event))

            key = b"" if message.key is None else message.key.key
            self._fetchers[step] = Fetcher(
                self._folder, step, key, on_event, tls=self._tls, sync=self._sync, evict=is_result, hedge=self._hedge
            )
        self._fetchers[step].add([input_of(file, WHOLE)])

    def forget(self, step: str) -> None:
        """Cancels all fetches of a step."""
        if (fetcher := self._fetchers.pop(step, None)) is not None:
            fetcher.close()
        self._multipart = {output: multipart for output, multipart in self._multipart.items() if output.job != step}

    def close(self) -> None:
        """Cancels all fetches."""
        for step in list(self._fetchers):
            self.forget(step)

    def _path(self, output: AttemptId) -> bytes:
        return os.path.join(self._folder, output.task_name.encode())

    def _handle_fetch_event(self, event: Fetched | ReportLost | MrcoreError) -> None:
        """Handles the arrival or loss of an output or one of its part files, or a fatal fetch error."""
        if isinstance(event, MrcoreError):
            self._listener.on_fetch_error(event)
            return
        if isinstance(event, Fetched):
            self.fetched_bytes += event.size
        name, part_marker, _ = event.input.name.partition(".part-")
        output = parse_attempt(name)
        if output.job not in self._fetchers:
            return
        if isinstance(event, ReportLost):
            if (multipart := self._multipart.pop(output, None)) is not None:
                self._fetchers[output.job].forget(multipart.fetched)  # a new attempt will write different parts
            if self._listener.missed(output, event.reason) and not part_marker:
                self._fetchers[output.job].retry_unreachable(event)
        elif not part_marker:
            self._on_output_fetched(output, event)
        elif (multipart := self._multipart.get(output)) is None:
            self._fetchers[output.job].forget([event])  # the output has been lost meanwhile
        else:
            multipart.missing.discard(event.input.name)
            multipart.fetched.append(event)
            if not multipart.missing:
                self._finish(output, self._multipart.pop(output).list_file)

    def _on_output_fetched(self, output: AttemptId, fetched: Fetched) -> None:
        """Publishes a fetched output. If it is a list of part files, fetches those first."""
        try:
            parts = read_list(fetched.path)
        except FileNotFoundError:  # see _finish
            parts = []
        if not parts:
            self._finish(output, fetched)
            return
        places = fetched.input.places
        part_inputs = [
            Input(os.fsdecode(part.name), WHOLE, places, part.size, bytes.fromhex(part.check)) for part in parts
        ]
        names = [part.name for part in part_inputs]
        if not all(is_output(name) and name.startswith(f"{output}.part-") for name in names):
            self._fetchers[output.job].forget([fetched])
            self._listener.missed(output, LossReason.CORRUPT)
            return
        self._multipart[output] = _MultipartOutput(fetched, names)
        self._fetchers[output.job].add(part_inputs)

    def _finish(self, output: AttemptId, fetched: Fetched) -> None:
        """Renames a complete output after its task, and reports its arrival."""
        try:
            publish(fetched.path, self._path(output))
        except MrcoreError as error:
            # After a reconnection, find_earlier() runs on another thread, and may already have renamed this output.
            if os.path.lexists(fetched.path) or not os.path.lexists(self._path(output)):
                self._listener.on_fetch_error(error)
                return
        self._fetchers[output.job].forget([fetched])
        self._listener.arrived(output)


def find_earlier(place: JobFiles, output: AttemptId, size: int, check: int) -> bool:
    """Returns whether an earlier run of the job left an intact output, and if so renames it after its task.

    The file may already have that name. It may also still have its attempt's name, if a worker delivered it while the
    driver was gone, or an interrupted commit may have moved it. The whole file is read to verify it.

    Args:
        size, check: the output's size and checksum according to the coordinator.
    """
    path = os.path.join(place.folder, output.task_name.encode())
    if not os.path.lexists(path):
        attempt_path = os.path.join(place.folder, str(output).encode())
        candidate = (
            attempt_path if os.path.lexists(attempt_path) else place.adopt(shown_attempt(output).job, output.task)
        )
        if candidate is not None and is_output_intact(candidate, size, check):
            with contextlib.suppress(MrcoreError):  # a concurrent fetch may have just published it
                publish(candidate, path)
    return os.path.lexists(path) and is_output_intact(path, size, check)
