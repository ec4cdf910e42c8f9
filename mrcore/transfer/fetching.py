"""The fetch policy: a state machine, without I/O or clocks, that decides which files to request from which worker.

:class:`mrcore.transfer.fetcher.Fetcher` or a simulator feeds it events and executes its actions; both are defined in
:mod:`mrcore.transfer.fetch_events`. :mod:`mrcore.transfer.fetch_scheduler` manages holders and connections, and this
module the files.

After a broken connection, a file resumes at its first missing byte. A corrupt file is fetched once more, from another
holder if there is one. An unavailable file is reported, and is retried when the caller provides a location or asks for
a retry.
"""

from __future__ import annotations

from mrcore.base.ids import LossReason
from mrcore.transfer.fetch_events import (
    Action,
    BytesWritten,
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
from mrcore.transfer.fetch_hedges import Hedges
from mrcore.transfer.fetch_ledger import Connection, File, FileState, Holder, Request
from mrcore.transfer.fetch_scheduler import HOLDERS_MAX, FetchScheduler
from mrcore.transfer.fetch_sizes import IN_FLIGHT_MAX, RequestSizes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.transfer.fetch_events import InputKey

BUSY_PAUSES_NS = (100_000_000, 2_000_000_000)  # bounds for the pause that a busy holder requests
BUSY_NS = 60_000_000_000  # a holder that is busy for longer is treated as unresponsive
DAMAGES_MAX = 2


class FetchPolicy:
    """The state of all fetches of one task, or of one driver.

    Args:
        in_flight_max: the limit on bytes requested but not yet written, at least 1024.
        holders_max: how many holders may be active at a time.
        hedges: decides when to send hedged requests.
    """

    def __init__(
        self, in_flight_max: int = IN_FLIGHT_MAX, holders_max: int = HOLDERS_MAX, hedges: Hedges | None = None
    ) -> None:
        self._sizes = RequestSizes(in_flight_max)
        self._scheduler = FetchScheduler(self._sizes, hedges or Hedges(), holders_max, self._assign_holder)
        self._files: dict[InputKey, File] = {}

    @property
    def deadline_ns(self) -> int | None:
        """When :class:`TimePassed` must be sent next, or None if there is no deadline."""
        return self._scheduler.deadline_ns

    def handle(self, event: Event, now_ns: int) -> list[Action]:
        """Processes an event, and returns the actions to execute in order."""
        self._scheduler.now_ns = now_ns
        if isinstance(event, InputsAdded):
            for source in event.inputs:
                self._add(source)
        elif isinstance(event, FilesRemoved):
            for key in event.keys:
                self._files.pop(key, None)
        elif isinstance(event, StillWanted):
            file = self._files.get(event.input.key)
            if file is not None and file.state is FileState.LOST and file.input == event.input:
                self._retry_lost(file)
        elif isinstance(event, TimePassed):
            self._scheduler.handle_timeouts()
        elif (connection := self._scheduler.record_activity(event.connection)) is not None:
            self._handle_connection_event(connection, event)
        self._scheduler.schedule()
        actions = self._scheduler.actions
        self._scheduler.actions = []
        return actions

    def _handle_connection_event(self, connection: Connection, event: Event) -> None:
        # The first answer wins a hedged request, but a refusal does not: another worker may still have the file.
        if isinstance(event, FileBegan | FileRefused) and not connection.requests[0].has_begun:
            if isinstance(event, FileRefused) and len(connection.requests[0].rivals) > 1:
                return self._withdraw_from_hedge(connection)
            self._scheduler.begin_answer(connection)
        match event:
            case Connected():
                self._scheduler.open(connection)
            case ConnectionBroke():
                self._scheduler.drop(connection)
                self._scheduler.fail(connection.holder)
            case FileBegan(size=size):
                self._begin(connection, size)
            case BytesWritten(size=size):
                self._count(connection, size)
            case FileStored():
                connection.holder.record_success()
                self._pop_current_file(connection).state = FileState.STORED
            case FileRefused(reason=reason):
                connection.holder.record_success()
                self._handle_bad_copy(self._pop_current_file(connection), connection.holder, reason)
            case HolderBusy(after_ns=after_ns):
                self._handle_busy(connection, after_ns)
        return None

    # ---- files -----------------------------------------------------------------------------

    def _add(self, source: Input) -> None:
        """Adds a requested file, or updates the list of workers that hold it.

        The fetch starts over if the file was reported as lost, or if ``source`` comes from another attempt of the task.
        """
        assert source.places and all(place.addresses for place in source.places), source
        for place in source.places:
            self._scheduler.holders.setdefault(place.holder, Holder(place.holder)).update_addresses(place.addresses)
        file = self._files.get(source.key)
        if file is None:
            file = File(source)
            self._files[source.key] = file
        elif file.state is FileState.STORED:
            return  # all attempts of a task write the same bytes
        elif file.state is FileState.LOST or source.name != file.input.name:
            self._begin_again(file, source)
        else:
            file.input = source
            file.holders = [place.holder for place in source.places]
        if file.state is not FileState.ASKED:
            self._assign_holder(file)

    def _retry_lost(self, file: File) -> None:
        """Retries a lost file, giving each holder that was given up one more try after a pause."""
        for holder in [candidate for name in file.holders if (candidate := self._scheduler.holders[name]).is_given_up]:
            self._scheduler.try_again(holder)
        self._begin_again(file, file.input)
        self._assign_holder(file)

    def _begin_again(self, file: File, source: Input) -> None:
        """Cancels a file's requests, discards its partial data, and resets it to ``source``."""
        while file.connection is not None:
            self._scheduler.close(file.connection)  # its other files are requested again
        self._discard(file)
        file.reset(source)

    def _assign_holder(self, file: File) -> None:
        """Queues a file at its best holder: fewest failures, then not slow. Reports it as lost if none is left."""
        file.leave_queue()
        alive = [holder for name in file.holders if not (holder := self._scheduler.holders[name]).is_given_up]
        if not alive:
            assert file.holder is not None
            return self._lose(file, LossReason.UNREACHABLE, file.holder)
        now_ns = self._scheduler.now_ns
        if file.damages:  # keep the list order, in which the holder of the corrupt copy is last
            file.holder = min(alive, key=lambda holder: holder.failures)
        else:
            file.holder = min(alive, key=lambda holder: holder.rank(now_ns))
        file.state = FileState.WAITING
        file.connection = None
        file.asked_to = file.written
        file.holder.waiting[file] = None
        self._scheduler.mark_dirty(file.holder)
        return None

    def _handle_bad_copy(self, file: File, holder: Holder, reason: LossReason) -> None:
        """Handles a missing or corrupt copy: retries the file if possible, and otherwise reports it as lost."""
        file.holders = [name for name in file.holders if name != holder.name]
        self._discard(file)
        if reason is LossReason.CORRUPT:
            file.damages += 1
            file.holders.append(holder.name)  # it may have been corrupted in transit
        if file.damages < DAMAGES_MAX and file.holders:
            self._assign_holder(file)
        else:
            self._lose(file, reason, holder)

    def _lose(self, file: File, reason: LossReason, holder: Holder) -> None:
        """Gives up fetching a file: discards its partial data, and reports it as lost."""
        file.leave_queue()
        self._discard(file)
        file.state = FileState.LOST
        file.connection = None
        self._scheduler.actions.append(ReportLost(file.input, reason, holder.name))

    def _discard(self, file: File) -> None:
        if file.has_begun:
            self._scheduler.actions.append(Discard(file.input))
        file.has_begun = False
        file.written = 0
        file.size = file.input.size

    # ---- answers ---------------------------------------------------------------------------

    def _withdraw_from_hedge(self, connection: Connection) -> None:
        """Closes a connection whose worker cannot serve the first file of a hedged request.

        The request continues on the connections to the other workers that were asked.
        """
        file = connection.requests[0].files[0]
        file.holders = [name for name in file.holders if name != connection.holder.name]
        self._scheduler.close(connection)

    def _begin(self, connection: Connection, size: int) -> None:
        """Handles the start of a file's data. A size that differs from the expected one counts as corruption."""
        request = connection.requests[0]
        file = request.files[0]
        if file.size not in (None, size):
            self._scheduler.close(connection)  # its bytes would be of no use
            return self._handle_bad_copy(file, connection.holder, LossReason.CORRUPT)
        if not file.written:
            self._sizes.learn(size)
        file.has_begun = True
        file.size = size
        if size - file.written >= request.left:
            self._trim_request(connection, request, file)
        return None

    def _trim_request(self, connection: Connection, request: Request, file: File) -> None:
        """Handles an answer whose byte limit is used up by this file.

        The request's later files are reassigned, and any remainder of this file is queued on the same connection.
        """
        later_files = list(request.files)[1:]
        request.files = type(request.files)([file])
        for later_file in later_files:
            self._assign_holder(later_file)
        file.asked_to = file.written + request.left
        if file.asked_to != file.size:
            connection.partial_files.append(file)
        self._scheduler.mark_dirty(connection.holder)

    def _count(self, connection: Connection, size: int) -> None:
        """Accounts for ``size`` written bytes, and completes the request if it reaches its limit mid-file."""
        request = connection.requests[0]
        file = request.files[0]
        file.written = file.written + size
        request.left = request.left - size
        self._sizes.give(size)
        connection.holder.record_success()
        if not request.left and file.written != file.size:
            self._scheduler.end_request(connection)

    def _pop_current_file(self, connection: Connection) -> File:
        """Removes and returns the connection's current file, and completes the request if it was the last."""
        request = connection.requests[0]
        file = request.files.popleft()
        file.connection = None
        if not request.files:
            self._scheduler.end_request(connection)
        return file

    def _handle_busy(self, connection: Connection, after_ns: int) -> None:
        """Reassigns a declined request's files and pauses the holder, or fails it if it has been busy too long."""
        holder = connection.holder
        for file in connection.requests[0].leave(connection):
            self._assign_holder(file)
        self._scheduler.end_request(connection)
        if holder.busy_since_ns is None:
            holder.busy_since_ns = self._scheduler.now_ns
        if self._scheduler.now_ns - holder.busy_since_ns < BUSY_NS:
            pause_min_ns, pause_max_ns = BUSY_PAUSES_NS
            return self._scheduler.pause(holder, min(max(pause_min_ns, after_ns), pause_max_ns))
        self._scheduler.close(connection)
        return self._scheduler.fail(holder)
