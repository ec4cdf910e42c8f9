"""What the policy of fetches remembers of files, holders and connections.

Only :mod:`mrcore.transfer.fetching` and :mod:`mrcore.transfer.fetch_asking` change it.
"""

from __future__ import annotations

import enum
from collections import deque

from mrcore.transfer.fetch_hedges import NEVER

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.transfer.fetch_events import Input


class FileState(enum.Enum):
    """How far a file is."""

    WAITING = "waiting"  # a holder will be asked for it
    ASKED = "asked"  # it is in a request, or the rest of it will be asked for on the same connection
    STORED = "stored"
    LOST = "lost"  # until somebody knows a new place


class File:
    """A file that was wanted.

    Attributes:
        has_begun: whether there is something to be discarded.
        written: bytes that are on the disk, from the first one on.
        asked_to: the end of what was asked for.
        size: as the input or the first answer says.
        holders: names of those that may have it, the best one first.
        holder: the one that will be or was asked for it.
        connection: on which it is asked for.
        damages: how often it was damaged.
    """

    def __init__(self, told: Input) -> None:
        self.state = FileState.WAITING
        self.holder: Holder | None = None
        self.connection: Connection | None = None
        self.take(told)

    def take(self, told: Input) -> None:
        """Begins anew, from what was told last."""
        self.input = told
        self.size = told.size
        self.written = 0
        self.asked_to = 0
        self.damages = 0
        self.has_begun = False
        self.holders = [place.holder for place in told.places]

    def leave_queue(self) -> None:
        """Is no longer among the files that its holder will be asked for."""
        if self.holder is not None:
            self.holder.waiting.pop(self, None)


class Request:
    """A request whose answer is not over.

    Attributes:
        files: those still to come.
        left: how many bytes of files may still come.
        rivals: the connections on which the same is asked for, from the first one on. Requests that compete share this
            list. One is left when an answer has begun.
        since_ns: when the first of these requests was sent; None: behind another one, so its time says nothing.
        has_begun: whether something of the answer has come.
    """

    def __init__(self, files: Iterable[File], bytes_max: int, rivals: list[Connection], since_ns: int | None) -> None:
        self.files = deque(files)
        self.left = bytes_max
        self.rivals = rivals
        self.since_ns = since_ns
        self.has_begun = False

    def leave(self, connection: Connection) -> list[File]:
        """Notes that a connection will not bring the files; returns them if nobody else is asked for them."""
        self.rivals.remove(connection)
        for file in self.files if self.rivals else ():
            file.connection = self.rivals[0]
        return [] if self.rivals else list(self.files)


class Connection:
    """A connection to a holder.

    Attributes:
        rests: files of which a part was asked for here. The rest is asked for here, too, so that bytes come in order.
        begun_ns: when it was dialled.
        deadline_ns: until when something has to happen.
        due_ns: since when the answer is expected that is due.
        late_ns: when another holder is asked for what is expected here.
        is_late: whether what is expected here should have come.
    """

    def __init__(self, number: int, holder: Holder, begun_ns: int, deadline_ns: int) -> None:
        self.number = number
        self.holder = holder
        self.begun_ns = begun_ns
        self.deadline_ns = deadline_ns
        self.due_ns = begun_ns
        self.late_ns = NEVER
        self.is_open = False
        self.is_late = False
        self.requests: deque[Request] = deque()
        self.rests: deque[File] = deque()

    def be_in_time(self) -> None:
        """Expects nothing that could be late."""
        self.late_ns = NEVER
        self.is_late = False

    @property
    def is_idle(self) -> bool:
        """Whether nothing is expected."""
        return self.is_open and not self.requests

    @property
    def is_ready(self) -> bool:
        """Whether the next request may be sent: when the answer of the last one begins, so one waits at most."""
        return self.is_open and (not self.requests or self.requests[-1].has_begun)


class Holder:
    """A worker that holds files.

    Attributes:
        waiting: files that it will be asked for, in this order.
        dials: how often a connection was tried; chooses the address.
        failures: tries that ended with nothing, since something came from it.
        is_given_up: whether they were too many; until new files are expected from it.
        resumes_ns: until then it is neither asked nor dialled.
        since_ns: when its turn began.
        has_given: whether something came from it in this turn.
        busy_since_ns: since when it has said nothing but that it is busy.
        late_elsewhere: connections to others, with requests that this holder could answer.
        late: how many of its last answers were late.
        avoided_ns: until then, others are asked for what they have, too.
        is_narrow: whether it has answered a greeting and given nothing after that. Then large packets may get lost.
    """

    def __init__(self, name: str) -> None:
        self.name = name
        self.addresses: tuple[str, ...] = ()
        self.waiting: dict[File, None] = {}
        self.connections: list[Connection] = []
        self.dials = 0
        self.failures = 0
        self.resumes_ns = 0
        self.since_ns = 0
        self.is_given_up = False
        self.has_given = False
        self.is_narrow = False
        self.busy_since_ns: int | None = None
        self.late_elsewhere: dict[Connection, None] = {}
        self.late = 0
        self.avoided_ns = 0

    @property
    def is_wanted(self) -> bool:
        """Whether there is something to ask for."""
        return bool(self.waiting or self.late_elsewhere)

    @property
    def is_idle(self) -> bool:
        """Whether nothing is expected on any of its connections."""
        return all(connection.is_idle for connection in self.connections)

    def rank(self, now_ns: int) -> tuple[int, int, bool]:
        """Returns what is less for a holder that is asked before others which have the same file."""
        is_late = any(connection.is_late for connection in self.connections)
        is_free = not self.waiting and any(connection.is_open for connection in self.connections)
        return self.failures, is_late + (self.avoided_ns > now_ns), not is_free

    def learn(self, addresses: tuple[str, ...]) -> None:
        """Takes where the holder is. Whoever tells that has heard of it since it was given up."""
        self.addresses = addresses
        if self.is_given_up:
            self.revive(0)

    def revive(self, failures: int) -> None:
        """Is given up no more, and counts as one that has failed so often in a row."""
        self.is_given_up = False
        self.failures = failures
        self.busy_since_ns = None

    def thank(self) -> None:
        """Notes that something has come."""
        self.failures = 0
        self.busy_since_ns = None
        self.has_given = True
