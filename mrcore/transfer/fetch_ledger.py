"""The fetch policy's state of files, requests, connections and holders.

Only :mod:`mrcore.transfer.fetching` and :mod:`mrcore.transfer.fetch_scheduler` change it.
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
    """The state of a file's fetch."""

    WAITING = "waiting"  # a holder will be asked for it
    ASKED = "asked"  # it is in a request, or the rest of it will be asked for on the same connection
    STORED = "stored"
    LOST = "lost"  # until a new location is known


class File:
    """The progress of one requested file.

    Attributes:
        has_begun: whether a partial file exists, which a restart must discard.
        written: the number of bytes written so far.
        asked_to: the end offset of the bytes requested so far.
        size: its size, from the input or the first answer.
        holders: the names of the workers that may have it, in order of preference.
        holder: the holder to which it is assigned.
        connection: the connection on which it is requested.
        damages: how many times it was found corrupt.
    """

    def __init__(self, source: Input) -> None:
        self.state = FileState.WAITING
        self.holder: Holder | None = None
        self.connection: Connection | None = None
        self.reset(source)

    def reset(self, new_input: Input) -> None:
        """Resets the progress, and adopts the latest description of the input."""
        self.input = new_input
        self.size = new_input.size
        self.written = 0
        self.asked_to = 0
        self.damages = 0
        self.has_begun = False
        self.holders = [place.holder for place in new_input.places]

    def leave_queue(self) -> None:
        """Removes the file from its holder's queue."""
        if self.holder is not None:
            self.holder.waiting.pop(self, None)


class Request:
    """A request that is not fully answered.

    Attributes:
        files: the files still to arrive.
        left: how many more bytes the answer may carry.
        rivals: the connections that carry this request and its hedges, the original first. Competing requests share the
            list. Only the winner remains once an answer has begun.
        since_ns: when the original request was sent, or None if it was pipelined, which makes its latency meaningless.
        has_begun: whether the answer has begun.
    """

    def __init__(self, files: Iterable[File], bytes_max: int, rivals: list[Connection], since_ns: int | None) -> None:
        self.files = deque(files)
        self.left = bytes_max
        self.rivals = rivals
        self.since_ns = since_ns
        self.has_begun = False

    def leave(self, connection: Connection) -> list[File]:
        """Removes a connection from those that carry this request or a hedged duplicate of it.

        Returns the files to reassign if no connection is left, and otherwise an empty list.
        """
        self.rivals.remove(connection)
        for file in self.files if self.rivals else ():
            file.connection = self.rivals[0]
        return [] if self.rivals else list(self.files)


class Connection:
    """A connection to a holder.

    Attributes:
        partial_files: partly requested files. Their remainder is requested on this connection, so that bytes arrive in
            order.
        begun_ns: when connecting started.
        deadline_ns: when it times out unless there is activity.
        due_ns: when the wait for the current answer started.
        late_ns: when to hedge the current request.
        is_late: whether the connection or the current answer is overdue.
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
        self.partial_files: deque[File] = deque()

    def clear_late(self) -> None:
        """Cancels the hedge timer and clears ``is_late``."""
        self.late_ns = NEVER
        self.is_late = False

    @property
    def is_idle(self) -> bool:
        """Whether it is open and has no pending request."""
        return self.is_open and not self.requests

    @property
    def is_ready(self) -> bool:
        """Whether another request may be sent. The previous answer must have begun, so at most one request queues."""
        return self.is_open and (not self.requests or self.requests[-1].has_begun)


class Holder:
    """A worker that holds files.

    Attributes:
        waiting: the files to request from it, in order.
        dials: the number of failed tries, which selects the next address.
        failures: consecutive failed tries since it last sent data.
        is_given_up: whether it has failed too often. Reset when it is named as a holder again.
        resumes_ns: the end of its pause, during which it gets no requests or connections.
        since_ns: when its turn began.
        has_sent_data: whether it has sent data in this turn.
        busy_since_ns: since when all its answers have been BUSY.
        late_elsewhere: connections to other holders, with late requests that this holder could hedge.
        late: the number of consecutive late answers.
        avoided_ns: until this time, other holders are preferred for replicated files.
        needs_small_packets: whether it fell silent after a greeting, which suggests that large packets are dropped.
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
        self.has_sent_data = False
        self.needs_small_packets = False
        self.busy_since_ns: int | None = None
        self.late_elsewhere: dict[Connection, None] = {}
        self.late = 0
        self.avoided_ns = 0

    @property
    def is_wanted(self) -> bool:
        """Whether there are files or hedges to request from it."""
        return bool(self.waiting or self.late_elsewhere)

    @property
    def is_idle(self) -> bool:
        """Whether all its connections are idle."""
        return all(connection.is_idle for connection in self.connections)

    def rank(self, now_ns: int) -> tuple[int, int, bool]:
        """Returns the sort key for choosing among a file's holders: fewest failures, then not late, then free."""
        is_late = any(connection.is_late for connection in self.connections)
        is_free = not self.waiting and any(connection.is_open for connection in self.connections)
        return self.failures, is_late + (self.avoided_ns > now_ns), not is_free

    def update_addresses(self, addresses: tuple[str, ...]) -> None:
        """Updates the addresses of this file holder. If it was given up as unreachable, it is tried again."""
        self.addresses = addresses
        if self.is_given_up:
            self.revive(0)

    def revive(self, failures: int) -> None:
        """Makes the holder available again, with the given count of consecutive failures."""
        self.is_given_up = False
        self.failures = failures
        self.busy_since_ns = None

    def record_success(self) -> None:
        """Records that the holder has responded, which resets its failure count."""
        self.failures = 0
        self.busy_since_ns = None
        self.has_sent_data = True
