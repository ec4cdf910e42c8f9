"""Brings outputs that other workers hold into a folder, with a thread for each connection.

:mod:`mrcore.transfer.fetching` decides what is asked of whom. This module does it: it dials, asks, writes what comes,
and gives a file its name when it is whole and sound. So a reader of the folder sees sound files only.

All threads share the policy and the list of files under one lock. They hold it for microseconds, and never while they
wait for the network or a disk.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections import deque
from typing import NamedTuple

from mrcore.base.ids import LossReason
from mrcore.errors import AuthenticationError, CorruptionError, InputError, MrcoreError, ProtocolError
from mrcore.transfer.arriving_file import ArrivingFile, Piece
from mrcore.transfer.fetch_asking import HOLDERS_MAX
from mrcore.transfer.fetch_connection import FetchConnection
from mrcore.transfer.fetch_events import (
    Action,
    Ask,
    BytesWritten,
    Close,
    Connect,
    Connected,
    ConnectionBroke,
    Discard,
    Event,
    FileBegan,
    FileRefused,
    FilesRemoved,
    FileStored,
    HolderBusy,
    Input,
    InputsAdded,
    ReportLost,
    StillWanted,
    TimePassed,
)
from mrcore.transfer.fetch_hedges import NEVER, Hedges
from mrcore.transfer.fetch_sizes import IN_FLIGHT_MAX
from mrcore.transfer.fetching import Fetching
from mrcore.transfer.transfer_counts import TransferCounts
from mrcore.wire.fetch_messages import Kind

TYPE_CHECKING = False
if TYPE_CHECKING:
    import ssl
    from collections.abc import Callable, Iterable

    from mrcore.storage.intermediate.budget import DiskBudget
    from mrcore.transfer.fetch_events import InputKey

END_S = 0.08  # in which threads have to end; one that looks up a name may take longer, and does nothing afterwards
_REFUSALS = {Kind.MISSING: LossReason.MISSING, Kind.DAMAGED: LossReason.CORRUPT}


class Fetched(NamedTuple):
    """A file is there, whole and sound."""

    input: Input
    path: bytes
    size: int  # bytes that stay taken from the disk budget; whoever removes the file gives them back
    holder: str = ""  # who has sent its last bytes
    is_hedged: bool = False  # whether two holders were asked for it at a time


class _Link:
    """A connection, and what its thread has to do."""

    def __init__(self, number: int, address: str, connection: FetchConnection, lock: threading.RLock) -> None:
        self.number = number
        self.address = address
        self.connection = connection
        self.asks: deque[Ask] = deque()
        self.is_closed = False
        self.has_news = threading.Condition(lock)


class Fetcher:
    """Fetches the inputs of a task, or the results of a job; a context manager that closes it.

    Args:
        folder: the files come here, slices under the name that :func:`mrcore.engine.environment.slice_name` gives.
            No other fetcher may bring the same file there at the same time.
        job, key: the files are of this job.
        tell: is called for each file that has come or cannot be had, and once with an error of this machine, such as a
            full disk, after which nothing is fetched any more. Several threads may call it at a time. It may call
            :meth:`add`.
        tls: for connections to data ports that use TLS.
        disk: the budget from which the bytes of a file are taken before they are written.
        sync: files have to be on the disk when they are there.
        evict: the job does not read the files again. With ``sync``, large ones then leave the page cache as they reach
            the disk, so the transfer reuses a few pages and displaces nothing.
        shares: how many fetchers may be at work on this machine. They share what one may have in flight, and the number
            of holders that one may ask at a time.
        hedge: ask a second holder of a file when the first one is late.
        proofs: ask for proofs of slices, because workers have agreed on the outputs.
        counts: of the worker, if this is one.

    Attributes:
        hedges: counts requests to second holders.
    """

    def __init__(
        self,
        folder: bytes,
        job: str,
        key: bytes,
        tell: Callable[[Fetched | ReportLost | MrcoreError], None],
        *,
        tls: ssl.SSLContext | None = None,
        disk: DiskBudget | None = None,
        sync: bool = False,
        evict: bool = False,
        shares: int = 1,
        hedge: bool = True,
        proofs: bool = False,
        counts: TransferCounts | None = None,
    ) -> None:
        self._proofs = proofs
        self._counts = counts or TransferCounts()
        self._folder = folder
        self._job = job
        self._key = key
        self._tell = tell
        self._tls = tls
        self._disk = disk
        self._sync = sync
        self._evict = evict
        self.hedges = Hedges(is_on=hedge, counts=counts)
        self._core = Fetching(IN_FLIGHT_MAX // shares, max(1, HOLDERS_MAX // shares), self.hedges)
        self._due_ns = 0  # until when the clock's thread waits
        self._lock = threading.RLock()
        self._has_deadline = threading.Condition(self._lock)
        self._links: dict[int, _Link] = {}
        self._files: dict[InputKey, ArrivingFile] = {}
        self._hedged: dict[InputKey, bool] = {}  # files that were asked for, and whether of two holders at once
        self._fetched: list[Fetched] = []
        self._news: deque[Fetched | ReportLost | MrcoreError] = deque()
        self._spare = 0  # bytes that were taken from the budget, and for no file yet
        self._is_over = False
        self._threads = [threading.Thread(target=self._keep_time, name="fetch-clock", daemon=True)]
        self._threads[0].start()

    def add(self, inputs: Iterable[Input]) -> None:
        """Wants files, or tells new places of files that are wanted already.

        Of several outputs of one task, the last counts.
        """
        self._hear(InputsAdded(tuple(inputs)))

    def insist(self, lost: ReportLost) -> None:
        """Tries again to get a file if it was unreachable, unless another place of it was told since.

        If it still cannot be had, that is reported again.
        """
        if lost.reason is LossReason.UNREACHABLE:
            self._hear(StillWanted(lost.input))

    def forget(self, fetched: Iterable[Fetched]) -> None:
        """Notes that the caller has removed files that had come. It may want them again."""
        gone = {one.path: one.input.key for one in fetched}
        with self._lock:
            self._fetched = [one for one in self._fetched if one.path not in gone]
        self._hear(FilesRemoved(tuple(gone.values())))

    def close(self) -> None:
        """Ends all at once, and removes what is not whole."""
        with self._lock:
            self._stop()
            for file in self._files.values():
                self._forget(file)
            self._files.clear()
            if self._disk is not None:
                self._disk.give(self._spare)
            self._spare = 0
        end = time.monotonic() + END_S
        for thread in self._threads:
            if thread is not threading.current_thread():
                thread.join(max(0, end - time.monotonic()))

    def cancel(self) -> None:
        """Ends all at once, and removes all that was fetched, too."""
        with self._lock:
            self._stop()
            for fetched in self._fetched:
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(fetched.path)
                self._spare += fetched.size
            self._fetched.clear()
        self.close()

    def __enter__(self) -> Fetcher:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def _stop(self) -> None:
        self._is_over = True
        self._news.clear()
        self._has_deadline.notify_all()
        for number in list(self._links):
            self._close_link(number)

    # ---- the policy ------------------------------------------------------------------------

    def _hear(self, event: Event) -> None:
        """Tells the policy of an event, does what it says, and reports what there is to report."""
        self._decide(event)
        self._report()

    def _report(self) -> None:
        while self._news:
            with self._lock:
                news = self._news.popleft() if self._news else None
            if news is not None:
                self._tell(news)

    def _decide(self, event: Event) -> None:
        with self._lock:
            if self._is_over:
                return
            hedges = self.hedges.sent
            for action in self._core.handle(event, time.monotonic_ns()):
                self._do(action, has_hedged=self.hedges.sent > hedges)
            if (self._core.deadline_ns or NEVER) < self._due_ns:
                self._has_deadline.notify()

    def _do(self, action: Action, *, has_hedged: bool) -> None:
        match action:
            case Connect(number, address, in_small_packets):
                connection = FetchConnection(
                    address, self._job, self._key, self._tls, in_small_packets=in_small_packets, proofs=self._proofs
                )
                link = _Link(number, address, connection, self._lock)
                self._links[number] = link
                self._threads = [thread for thread in self._threads if thread.is_alive()]
                self._threads.append(threading.Thread(target=self._run, args=(link,), name="fetch", daemon=True))
                self._threads[-1].start()
            case Ask(number, inputs):
                for key in [one.key for one in inputs]:
                    self._hedged[key] = self._hedged.get(key, False) or (has_hedged and key in self._hedged)
                self._links[number].asks.append(action)
                self._links[number].has_news.notify()
            case Close(number):
                self._close_link(number)
            case Discard(one) if one.key in self._files:
                self._forget(self._files.pop(one.key))
            case ReportLost(one, reason):
                self._counts.add(reason.value)
                self._hedged.pop(one.key, None)
                self._news.append(action)

    def _close_link(self, number: int) -> None:
        link = self._links.pop(number)
        link.is_closed = True
        link.connection.interrupt()
        link.has_news.notify()

    def _forget(self, file: ArrivingFile) -> None:
        file.remove()
        self._spare += file.taken

    def _keep_time(self) -> None:
        while True:
            with self._lock:
                if self._is_over:
                    return
                due_ns = self._core.deadline_ns
                now_ns = time.monotonic_ns()
                if due_ns is None or due_ns > now_ns:
                    self._due_ns = due_ns or NEVER
                    self._has_deadline.wait(None if due_ns is None else (due_ns - now_ns) / 1e9)
                    continue
            self._hear(TimePassed())

    # ---- the thread of a connection --------------------------------------------------------

    def _run(self, link: _Link) -> None:
        try:
            with link.connection:
                link.connection.dial()
                self._hear(Connected(link.number))
                while self._send_asks(link):
                    self._take_answer(link)
        except (OSError, ProtocolError, AuthenticationError):
            pass  # the policy tries again, and reports what cannot be had
        except MrcoreError as error:
            self._fail(error)
        with self._lock:  # the policy must not ask for anything on a connection that has no thread
            self._links.pop(link.number, None)
            self._decide(ConnectionBroke(link.number))
        self._report()

    def _fail(self, error: MrcoreError) -> None:
        with self._lock:
            is_first = not self._is_over
            self._stop()
        if is_first:
            self._tell(error)

    def _send_asks(self, link: _Link) -> bool:
        """Sends what is to be asked, waits for that if no answer is due, and returns whether one is."""
        while True:
            with self._lock:
                while not (link.asks or link.is_closed or link.connection.is_waiting):
                    link.has_news.wait()
                if link.is_closed or not link.asks:
                    return not link.is_closed
                ask = link.asks.popleft()
            link.connection.ask(ask)

    def _take_answer(self, link: _Link) -> None:
        wanted, answer = link.connection.answer()
        if answer.kind is Kind.BUSY:
            self._hear(HolderBusy(link.number, answer.value * 1_000_000))
        elif answer.kind in _REFUSALS:
            self._hear(FileRefused(link.number, _REFUSALS[answer.kind]))
        else:
            file, piece = self._begin(link, wanted, answer.value)
            with piece, piece.receiving(answer.behind):
                self._take_bytes(link, file, piece, answer.behind)
            if file.written == answer.value:
                self._finish(link, wanted, file)

    def _begin(self, link: _Link, wanted: Input, size: int) -> tuple[ArrivingFile, Piece]:
        """Makes room for a file, and opens it."""
        with self._lock:
            self._decide(FileBegan(link.number, size))
            self._check_open(link)
            if wanted.key not in self._files:
                self._files[wanted.key] = ArrivingFile(self._folder, wanted, sync=self._sync, evict=self._evict)
            file = self._files[wanted.key]
            if self._disk is not None and size - file.taken > self._spare:
                self._spare += self._disk.take(size - file.taken - self._spare, file.path)
            self._spare = self._spare - size + file.taken
            file.taken = size
            file.proof = link.connection.proof
            return file, file.open()

    def _check_open(self, link: _Link) -> None:
        """Ends a thread whose connection was closed: what it would do now is no longer expected."""
        if link.is_closed:
            raise ConnectionAbortedError

    def _take_bytes(self, link: _Link, file: ArrivingFile, piece: Piece, left: int) -> None:
        while left:
            count, data = link.connection.move(left, piece, unseen=not file.is_summed)
            with self._lock:
                self._check_open(link)
                file.add(count, data)
                self._decide(BytesWritten(link.number, count))
            self._counts.add("bytes_in", count)
            left -= count
            if link.asks:
                self._send_asks(link)

    def _finish(self, link: _Link, wanted: Input, file: ArrivingFile) -> None:
        try:
            file.verify()
        except (CorruptionError, InputError):
            return self._hear(FileRefused(link.number, LossReason.CORRUPT))
        with self._lock:
            self._check_open(link)
            file.publish()
            del self._files[wanted.key]
            self._counts.add("stored")
            holder = next((place.holder for place in wanted.places if link.address in place.addresses), link.address)
            self._fetched.append(Fetched(wanted, file.path, file.written, holder, self._hedged.pop(wanted.key, False)))
            self._news.append(self._fetched[-1])
        return self._hear(FileStored(link.number))
