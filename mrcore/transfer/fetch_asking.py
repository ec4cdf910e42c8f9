"""Decides which holders are asked, on which connections, and for what; :mod:`mrcore.transfer.fetching` has the files.

- **Turns.** Up to 16 holders are asked at a time, each on up to 2 connections. While others wait, a turn ends when the
  holder has nothing to give, and otherwise after 10 s.
- **Requests** name several files (:mod:`mrcore.transfer.fetch_sizes`). The next one is sent when the answer of the
  last one begins. It goes on with the same file if that is large, so the holder has it open already.
- **Hedges.** If an answer is late, another holder is asked for the same files (:mod:`mrcore.transfer.fetch_hedges`).
  The first answer counts. Then the connections are closed on which the others were asked, which ends their requests.
  Of several holders that have a file, one is asked that is not late now, was not late twice in a row, and is free.
- **Failures** are those of a holder, not of a file. A try fails when there is no connection within 2 s, when it breaks,
  or when nothing comes for 5 s. The next one takes the next address, after 0.2, 0.5 and 1 s. Meanwhile, files that
  another worker has, too, are asked for there. When four tries in a row gave nothing, the holder is given up. One that
  falls silent behind its greeting is asked for small packets from then on, because a tunnel may swallow large ones
  without a word (RFC 2923, section 2.1).

Each file is in one request at a time, but for two cases: two requests that follow each other on one connection and are
for different bytes, and requests that compete until one of them is answered.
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
SILENCE_NS = 5_000_000_000  # also how long a connection is kept for files that are told later
TURN_NS = 10_000_000_000
PAUSES_NS = (200_000_000, 500_000_000, 1_000_000_000)


class Asking:
    """See the module.

    Args:
        sizes: decides how large requests are.
        hedges: decides when an answer is late.
        holders_max: how many holders have a turn at a time.
        release: takes files that were asked for in vain, and gives each of them to a holder.

    Attributes:
        holders: by name.
        connections: by number.
        actions: what is to be done.
        now_ns: the time.
    """

    def __init__(self, sizes: RequestSizes, hedges: Hedges, holders_max: int, release: Callable[[File], None]) -> None:
        assert 0 < holders_max <= HOLDERS_MAX
        self._sizes = sizes
        self._hedges = hedges
        self._holders_max = holders_max
        self._release = release
        self.holders: dict[str, Holder] = {}
        self.connections: dict[int, Connection] = {}
        self._turns: dict[Holder, None] = {}  # those that have connections
        self._queue: dict[Holder, None] = {}  # those that wait for a turn
        self._paused: dict[Holder, None] = {}
        self._stirred: dict[Holder, None] = {}
        self._numbers = itertools.count(1)
        self.actions: list[Action] = []
        self.now_ns = 0

    @property
    def deadline_ns(self) -> int | None:
        """When :meth:`end_waits` is due, if nothing else happens; None: never."""
        times = [min(connection.deadline_ns, connection.late_ns) for connection in self.connections.values()]
        times += [holder.resumes_ns for holder in self._paused]
        times += [holder.since_ns + TURN_NS for holder in self._turns if self._queue]
        return min(times, default=None)

    def stir(self, holder: Holder) -> None:
        """Notes that there may be something to do for a holder."""
        self._stirred[holder] = None

    def go_on(self) -> None:
        """Asks for all that may be asked for now."""
        self._look_after_stirred()
        self._give_turns()

    # ---- holders and connections -----------------------------------------------------------

    def end_waits(self) -> None:
        """Does what is due at this time."""
        for holder in [holder for holder in self._paused if holder.resumes_ns <= self.now_ns]:
            del self._paused[holder]
            self.stir(holder)
        for connection in [one for one in self.connections.values() if one.deadline_ns <= self.now_ns]:
            was_idle = connection.is_idle
            connection.holder.is_narrow |= connection.is_open and not was_idle
            self.close(connection)
            if not was_idle:
                self.fail(connection.holder)
        for connection in [one for one in self.connections.values() if one.late_ns <= self.now_ns]:
            self._look_elsewhere(connection)

    def pause(self, holder: Holder, pause_ns: int) -> None:
        """Asks a holder for nothing for some time."""
        holder.resumes_ns = self.now_ns + pause_ns
        self._paused[holder] = None

    def try_again(self, holder: Holder) -> None:
        """Tries a holder once more, after a pause, that was given up."""
        holder.revive(len(PAUSES_NS))
        self.pause(holder, PAUSES_NS[-1])

    def fail(self, holder: Holder) -> None:
        """Takes note that a try has failed. If the holder has another connection, that one tells more."""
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
        """Notes that a holder has answered a greeting, and can be asked."""
        connection.is_open = True
        connection.be_in_time()
        self._hedges.note_connection(self.now_ns - connection.begun_ns)
        self.stir(connection.holder)

    def close(self, connection: Connection) -> None:
        """Ends a connection."""
        self.actions.append(Close(connection.number))
        self.drop(connection)

    def drop(self, connection: Connection) -> None:
        """Forgets a connection. The file that was due goes behind the others: it may be why the connection broke."""
        holder = connection.holder
        del self.connections[connection.number]
        holder.connections.remove(connection)
        if not holder.connections:
            del self._turns[holder]
        self._sizes.give(sum(request.left for request in connection.requests))
        files = [file for request in connection.requests for file in request.leave(connection)]
        files = list(dict.fromkeys([*files, *connection.rests]))
        for file in files[1:] + files[:1]:
            self._release(file)

    def _look_after_stirred(self) -> None:
        stirred = self._stirred
        self._stirred = {}
        for holder in stirred:
            if holder.connections:
                self._fill(holder)
            elif holder.is_wanted:
                self._queue[holder] = None

    def _give_turns(self) -> None:
        while self._queue:
            holder = next(iter(self._queue))
            is_due = holder.is_wanted and holder not in self._paused  # otherwise it is stirred again
            if is_due and len(self._turns) >= self._holders_max and not self._end_turn():
                return
            del self._queue[holder]
            if is_due:
                self._begin_turn(holder)

    def _begin_turn(self, holder: Holder) -> None:
        self._turns[holder] = None
        holder.since_ns = self.now_ns
        holder.has_given = False
        self._dial(holder)

    def _end_turn(self) -> bool:
        """Ends the turn of a holder that is idle, or else of one that has had enough time; whether there was one."""
        idle = [holder for holder in self._turns if holder.is_idle]
        for holder in idle or [holder for holder in self._turns if holder.since_ns + TURN_NS <= self.now_ns]:
            for connection in list(holder.connections):
                self.close(connection)
            if not idle and not holder.has_given:
                self.fail(holder)
            self._look_after_stirred()
            return True
        return False

    def _dial(self, holder: Holder) -> None:
        """Makes a connection to a holder, unless one is on its way or there are enough."""
        if len(holder.connections) < CONNECTIONS_MAX and all(one.is_open for one in holder.connections):
            connection = Connection(next(self._numbers), holder, self.now_ns, self.now_ns + CONNECT_NS)
            connection.late_ns = self._hedges.connection_late_ns(self.now_ns)
            self.connections[connection.number] = connection
            holder.connections.append(connection)
            address = holder.addresses[holder.dials % len(holder.addresses)]
            self.actions.append(Connect(connection.number, address, holder.is_narrow))

    # ---- requests --------------------------------------------------------------------------

    def hear(self, number: int) -> Connection | None:
        """Returns the connection of which something was told, unless it is over."""
        connection = self.connections.get(number)
        if connection is not None:
            connection.deadline_ns = self.now_ns + SILENCE_NS
        return connection

    def begin_answer(self, connection: Connection) -> None:
        """Listens to the first answer, and no longer to others who were asked for the same."""
        request = connection.requests[0]
        request.has_begun = True
        self._hedges.note_answer(request, connection, self.now_ns)
        connection.be_in_time()
        for other in [one for one in request.rivals if one is not connection]:
            self.close(other)
        self.stir(connection.holder)

    def end_request(self, connection: Connection) -> None:
        """Notes that an answer is over."""
        self._sizes.give(connection.requests.popleft().left)
        connection.be_in_time()
        self._expect(connection)
        self.stir(connection.holder)

    def _fill(self, holder: Holder) -> None:
        """Asks a holder for all that it may be asked for now."""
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
        request = Request(files, self._sizes.take(), rivals, since_ns)
        rivals.append(connection)
        connection.requests.append(request)
        for file in request.files:
            file.connection = connection
        if len(connection.requests) == 1:
            connection.deadline_ns = self.now_ns + SILENCE_NS
            self._expect(connection)
        inputs = tuple([file.input for file in request.files])
        self.actions.append(Ask(connection.number, inputs, request.files[0].asked_to, request.left))

    def _expect(self, connection: Connection) -> None:
        """Notes until when an answer has to begin that is due from now on, if others could give it."""
        request = next(iter(connection.requests), None)
        if request is not None and not request.has_begun and all(len(file.holders) > 1 for file in request.files):
            connection.due_ns = self.now_ns
            connection.late_ns = self._hedges.answer_late_ns(self.now_ns)

    def _look_elsewhere(self, connection: Connection) -> None:
        """Looks for others that have what is late. It does so again each time that the wait has doubled."""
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
        others = self._others(connection.requests[0]) if connection.is_open else []
        if others:
            other = min(others, key=lambda holder: holder.rank(self.now_ns))
            other.late_elsewhere[connection] = None
            self.stir(other)

    def _hedge(self, connection: Connection) -> None:
        """Asks a holder that has nothing else to do for what is late at another one."""
        holder = connection.holder
        while holder.late_elsewhere and connection.is_idle:
            late, _ = holder.late_elsewhere.popitem()
            request = late.requests[0] if late.is_late and late.number in self.connections else None
            if request is None or holder not in self._others(request):
                continue  # it has been answered, or others were asked
            if not self._hedges.take():
                return
            self._ask(connection, request.files, request.rivals, request.since_ns)

    def _others(self, request: Request) -> list[Holder]:
        """Returns holders that could be asked for all files of a request, too."""
        if len(request.rivals) > HEDGES_MAX:
            return []
        names = [name for name in request.files[0].holders if all(name in file.holders for file in request.files)]
        asked = [one.holder for one in request.rivals]
        others = [self.holders[name] for name in names]
        return [one for one in others if not (one in asked or one.is_given_up or one in self._paused)]
