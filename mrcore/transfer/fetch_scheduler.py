"""Schedules fetch requests over holders and connections. :mod:`mrcore.transfer.fetching` tracks the files.

A *holder* is a worker that has a needed file.

- **Turns.** Up to 16 holders are active at a time, each with up to 2 connections. While other holders wait, a turn ends
  when the holder is idle, and otherwise after 10 s.
- **Requests** name several files (:mod:`mrcore.transfer.fetch_sizes`) and are pipelined: the next is sent when the
  answer to the previous one begins. A large file continues on the same connection, where the holder already has it
  open.
- **Hedges.** If an answer is late, another holder is asked for the same files (:mod:`mrcore.transfer.fetch_hedges`).
  The first answer wins, and the other requests are cancelled by closing their connections. Among the holders of a file,
  the preferred one is not currently late, was not late twice in a row, and is free.
- **Failures** are counted per holder, not per file. A try fails if it does not connect within 2 s, if the connection
  breaks, or after 5 s of silence. Retries use the next address, after 0.2, 0.5 and 1 s. Meanwhile, replicated files are
  requested from other holders. After four consecutive tries without data, the holder is given up. If a holder falls
  silent after its greeting, later connections use small packets, because a tunnel may silently drop large ones (RFC
  2923, section 2.1).

Invariant: each file is in one request at a time, with two exceptions: consecutive requests on one connection for
different byte ranges, and hedged requests until one of them is answered.
"""

from __future__ import annotations

import itertools

from mrcore.transfer.fetch_events import Action, Ask, Close, Connect
from mrcore.transfer.fetch_hedges import AVOID_NS, HEDGES_MAX, Hedges
from mrcore.transfer.fetch_ledger import Connection, File, FileState, Holder, Request
from mrcore.transfer.fetch_sizes import RequestSizes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

HOLDERS_MAX = 16
CONNECTIONS_MAX = 2  # to one holder

CONNECT_NS = 2_000_000_000
SILENCE_NS = 5_000_000_000  # also how long an idle connection is kept for files that are added later
TURN_NS = 10_000_000_000
PAUSES_NS = (200_000_000, 500_000_000, 1_000_000_000)


class FetchScheduler:
    """Decides when to connect to each holder, what to request, and when to hedge or retry. It does no I/O.

    Args:
        sizes: decides how large requests are.
        hedges: decides when an answer is late.
        holders_max: how many holders may be active at a time.
        release: called with a file whose request failed, to assign it to a holder again.

    Attributes:
        holders: the holders by name.
        connections: the connections by number.
        actions: the pending actions, which the caller drains.
        now_ns: the current time, set by the caller.
    """

    def __init__(self, sizes: RequestSizes, hedges: Hedges, holders_max: int, release: Callable[[File], None]) -> None:
        assert 0 < holders_max <= HOLDERS_MAX
        self._sizes = sizes
        self._hedges = hedges
        self._holders_max = holders_max
        self._release = release
        self.holders: dict[str, Holder] = {}
        self.connections: dict[int, Connection] = {}
        self._turns: dict[Holder, None] = {}  # holders that have connections
        self._queue: dict[Holder, None] = {}  # holders waiting for a turn
        self._paused: dict[Holder, None] = {}
        self._dirty: dict[Holder, None] = {}
        self._numbers = itertools.count(1)
        self.actions: list[Action] = []
        self.now_ns = 0

    @property
    def deadline_ns(self) -> int | None:
        """When :meth:`handle_timeouts` must be called next, or None if there is no deadline."""
        times = [min(connection.deadline_ns, connection.late_ns) for connection in self.connections.values()]
        times += [holder.resumes_ns for holder in self._paused]
        times += [holder.since_ns + TURN_NS for holder in self._turns if self._queue]
        return min(times, default=None)

    def mark_dirty(self, holder: Holder) -> None:
        """Marks a holder for re-examination by the next :meth:`schedule`."""
        self._dirty[holder] = None

    def schedule(self) -> None:
        """Emits all requests and connections that are possible now."""
        self._process_dirty()
        self._give_turns()

    # ---- holders and connections -----------------------------------------------------------

    def handle_timeouts(self) -> None:
        """Resumes paused holders, closes timed-out connections, and hedges late ones."""
        for holder in [holder for holder in self._paused if holder.resumes_ns <= self.now_ns]:
            del self._paused[holder]
            self.mark_dirty(holder)
        for connection in [
            candidate for candidate in self.connections.values() if candidate.deadline_ns <= self.now_ns
        ]:
            was_idle = connection.is_idle
            connection.holder.needs_small_packets |= connection.is_open and not was_idle
            self.close(connection)
            if not was_idle:
                self.fail(connection.holder)
        for connection in [candidate for candidate in self.connections.values() if candidate.late_ns <= self.now_ns]:
            self._handle_late(connection)

    def pause(self, holder: Holder, pause_ns: int) -> None:
        """Suspends requests to a holder for ``pause_ns``."""
        holder.resumes_ns = self.now_ns + pause_ns
        self._paused[holder] = None

    def try_again(self, holder: Holder) -> None:
        """Allows one more try, after a pause, for a holder that was given up."""
        holder.revive(len(PAUSES_NS))
        self.pause(holder, PAUSES_NS[-1])

    def fail(self, holder: Holder) -> None:
        """Handles a failed connection to a worker that holds files, and reassigns the files queued for it.

        The worker is paused, or given up after too many failures. The failure is counted only if the worker has no
        other connection.
        """
        holder.dials += 1
        if not holder.connections:
            holder.failures += 1
        if holder.failures > len(PAUSES_NS):
            holder.is_given_up = True
        else:
            self.pause(holder, PAUSES_NS[max(0, holder.failures - 1)])
        for file in list(holder.waiting):
            self._release(file)

    def open(self, connection: Connection) -> None:
        """Records that a connection has completed its greeting and can carry requests."""
        connection.is_open = True
        connection.clear_late()
        self._hedges.note_connection(self.now_ns - connection.begun_ns)
        self.mark_dirty(connection.holder)

    def close(self, connection: Connection) -> None:
        """Closes a connection and reassigns its files."""
        self.actions.append(Close(connection.number))
        self.drop(connection)

    def drop(self, connection: Connection) -> None:
        """Removes a connection and reassigns its files.

        The current file goes last, as it may have caused the failure.
        """
        holder = connection.holder
        del self.connections[connection.number]
        holder.connections.remove(connection)
        if not holder.connections:
            del self._turns[holder]
        self._sizes.give(sum(request.left for request in connection.requests))
        files = [file for request in connection.requests for file in request.leave(connection)]
        files = list(dict.fromkeys([*files, *connection.partial_files]))
        for file in files[1:] + files[:1]:
            self._release(file)

    def _process_dirty(self) -> None:
        """Sends requests to the marked holders that are connected, and queues the others if they have work."""
        dirty = self._dirty
        self._dirty = {}
        for holder in dirty:
            if holder.connections:
                self._fill(holder)
            elif holder.is_wanted:
                self._queue[holder] = None

    def _give_turns(self) -> None:
        """Connects to the waiting file holders in order.

        Only a limited number may be connected at a time. At the limit, another holder is disconnected first, if it is
        idle or its time is up.
        """
        while self._queue:
            holder = next(iter(self._queue))
            is_due = holder.is_wanted and holder not in self._paused  # otherwise it is queued again when needed
            if is_due and len(self._turns) >= self._holders_max and not self._end_turn():
                return
            del self._queue[holder]
            if is_due:
                self._begin_turn(holder)

    def _begin_turn(self, holder: Holder) -> None:
        """Connects to a file holder, and starts its time slice as one of the active holders."""
        self._turns[holder] = None
        holder.since_ns = self.now_ns
        holder.has_sent_data = False
        self._dial(holder)

    def _end_turn(self) -> bool:
        """Disconnects one file holder so that a waiting one can connect. Returns whether it found one.

        It prefers an idle holder, and otherwise takes one that has been connected for ``TURN_NS``.
        """
        idle = [holder for holder in self._turns if holder.is_idle]
        for holder in idle or [holder for holder in self._turns if holder.since_ns + TURN_NS <= self.now_ns]:
            for connection in list(holder.connections):
                self.close(connection)
            if not idle and not holder.has_sent_data:
                self.fail(holder)
            self._process_dirty()
            return True
        return False

    def _dial(self, holder: Holder) -> None:
        """Opens a connection to a holder, unless one is still connecting or the limit is reached."""
        if len(holder.connections) < CONNECTIONS_MAX and all(existing.is_open for existing in holder.connections):
            connection = Connection(next(self._numbers), holder, self.now_ns, self.now_ns + CONNECT_NS)
            connection.late_ns = self._hedges.connection_late_ns(self.now_ns)
            self.connections[connection.number] = connection
            holder.connections.append(connection)
            address = holder.addresses[holder.dials % len(holder.addresses)]
            self.actions.append(Connect(connection.number, address, holder.needs_small_packets))

    # ---- requests --------------------------------------------------------------------------

    def record_activity(self, number: int) -> Connection | None:
        """Extends a connection's silence timeout and returns the connection, or None if it was closed."""
        connection = self.connections.get(number)
        if connection is not None:
            connection.deadline_ns = self.now_ns + SILENCE_NS
        return connection

    def begin_answer(self, connection: Connection) -> None:
        """Records that an answer has begun, and closes the connections of competing hedged requests."""
        request = connection.requests[0]
        request.has_begun = True
        self._hedges.note_answer(request, connection, self.now_ns)
        connection.clear_late()
        for loser in [rival for rival in request.rivals if rival is not connection]:
            self.close(loser)
        self.mark_dirty(connection.holder)

    def end_request(self, connection: Connection) -> None:
        """Completes a connection's oldest request, and returns its unused bytes to the in-flight budget."""
        self._sizes.give(connection.requests.popleft().left)
        connection.clear_late()
        self._arm_hedge_timer(connection)
        self.mark_dirty(connection.holder)

    def _fill(self, holder: Holder) -> None:
        """Sends a request on each ready connection of a holder, and opens another connection if work remains."""
        if holder in self._paused:
            return
        for connection in holder.connections:
            self._hedge(connection)
            if connection.is_ready and (files := self._sizes.choose(connection)):
                for file in files:
                    holder.waiting.pop(file, None)
                    file.state = FileState.ASKED
                self._hedges.note_request()
                self._ask(connection, files, [], None if connection.requests else self.now_ns)
        if holder.is_wanted:
            self._dial(holder)

    def _ask(
        self, connection: Connection, files: Iterable[File], rivals: list[Connection], since_ns: int | None
    ) -> None:
        """Emits a request for ``files``, reserving its in-flight bytes. Hedged requests share the list ``rivals``."""
        request = Request(files, self._sizes.take(), rivals, since_ns)
        rivals.append(connection)
        connection.requests.append(request)
        for file in request.files:
            file.connection = connection
        if len(connection.requests) == 1:
            connection.deadline_ns = self.now_ns + SILENCE_NS
            self._arm_hedge_timer(connection)
        inputs = tuple([file.input for file in request.files])
        self.actions.append(Ask(connection.number, inputs, request.files[0].asked_to, request.left))

    def _arm_hedge_timer(self, connection: Connection) -> None:
        """Sets when the connection's next answer counts as late, so that another worker is asked as well.

        Does nothing unless every file of the request has a replica on another worker.
        """
        request = next(iter(connection.requests), None)
        if request is not None and not request.has_begun and all(len(file.holders) > 1 for file in request.files):
            connection.due_ns = self.now_ns
            connection.late_ns = self._hedges.answer_late_ns(self.now_ns)

    def _handle_late(self, connection: Connection) -> None:
        """Handles a late connection or answer by offering its files to other holders.

        It runs again each time the wait has doubled.
        """
        holder = connection.holder
        connection.late_ns = 2 * self.now_ns - connection.due_ns
        if not connection.is_late:
            connection.is_late = True
            holder.late = holder.late + 1
        if holder.late > 1:
            holder.avoided_ns = self.now_ns + AVOID_NS
        if holder.late > 1 or not connection.is_open:
            for file in [file for file in holder.waiting if len(file.holders) > 1]:
                self._release(file)
        candidates = self._hedge_candidates(connection.requests[0]) if connection.is_open else []
        if candidates:
            best = min(candidates, key=lambda holder: holder.rank(self.now_ns))
            best.late_elsewhere[connection] = None
            self.mark_dirty(best)

    def _hedge(self, connection: Connection) -> None:
        """Uses an idle connection to duplicate a request that is late at another holder, if the budget allows."""
        holder = connection.holder
        while holder.late_elsewhere and connection.is_idle:
            late, _ = holder.late_elsewhere.popitem()
            request = late.requests[0] if late.is_late and late.number in self.connections else None
            if request is None or holder not in self._hedge_candidates(request):
                continue  # already answered, or hedged elsewhere
            if not self._hedges.take():
                return
            self._ask(connection, request.files, request.rivals, request.since_ns)

    def _hedge_candidates(self, request: Request) -> list[Holder]:
        """Returns the available holders that have all files of a request and have not been asked for them yet."""
        if len(request.rivals) > HEDGES_MAX:
            return []
        names = [name for name in request.files[0].holders if all(name in file.holders for file in request.files)]
        already_asked = [rival.holder for rival in request.rivals]
        holders = [self.holders[name] for name in names]
        return [
            holder
            for holder in holders
            if not (holder in already_asked or holder.is_given_up or holder in self._paused)
        ]
