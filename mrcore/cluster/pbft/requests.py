"""Who has asked for what: requests that wait, and the last reply to each client."""

from __future__ import annotations

from mrcore.cluster.pbft.messages import Request

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


class Requests:
    """One request of each client waits at most, so a client takes little room.

    Args:
        client_ns: how long a client is remembered that asks for nothing more.

    Attributes:
        replies: number, result and time of the last request of each client that has run, the oldest first; they belong
            to the state.
        waiting: requests that have not run, in the order in which they came.
    """

    def __init__(self, client_ns: int) -> None:
        self._client_ns = client_ns
        self.replies: dict[str, tuple[int, bytes, int]] = {}
        self.waiting: dict[str, Request] = {}
        self._proposed: dict[str, int] = {}

    def last(self, client: str) -> int:
        """Returns the number of the last request of a client that has run."""
        return self.replies[client][0] if client in self.replies else 0

    def add(self, request: Request) -> bool:
        """Lets a request wait; returns whether it does."""
        old = self.waiting.get(request.client)
        if request == old:
            return True
        if request.sequence <= max(self.last(request.client), old.sequence if old else 0):
            return False
        self.waiting.pop(request.client, None)  # a client must not keep its place with ever new requests
        self.waiting[request.client] = request
        return True

    @property
    def first(self) -> Request | None:
        """The one that has waited longest."""
        return next(iter(self.waiting.values()), None)

    def take(self, count: int, size_max: int) -> tuple[Request, ...]:
        """Returns requests that were not proposed in this view, of so many bytes at most; one may be larger."""
        new = [one for one in self.waiting.values() if self._proposed.get(one.client, 0) < one.sequence][:count]
        size = 0
        stop = 0
        while stop < len(new) and (size := size + len(new[stop].data)) <= size_max:
            stop += 1
        new = new[: max(stop, 1)]
        self._proposed |= {one.client: one.sequence for one in new}
        return tuple(new)

    def begin_view(self) -> None:
        """Forgets what was proposed."""
        self._proposed = {}

    def fresh(self, requests: Iterable[Request]) -> tuple[Request, ...]:
        """Returns those of a batch that have not run. A request that was ordered twice runs once."""
        last: dict[str, int] = {}
        found = []
        for one in requests:
            if one.sequence > max(self.last(one.client), last.get(one.client, 0)):
                last[one.client] = one.sequence
                found.append(one)
        return tuple(found)

    def finish(self, requests: Sequence[Request], results: Sequence[bytes], time_ns: int) -> None:
        """Notes what requests have come to at a time."""
        for request, result in zip(requests, results, strict=True):
            self.replies.pop(request.client, None)
            self.replies[request.client] = request.sequence, result, time_ns
        while next(iter(self.replies.values()))[2] < time_ns - self._client_ns:
            del self.replies[next(iter(self.replies))]
        self._forget()

    def restore(self, clients: Iterable[tuple[str, int, bytes, int]]) -> None:
        """Takes the replies of a state."""
        self.replies = {name: (sequence, result, time_ns) for name, sequence, result, time_ns in clients}
        self._forget()

    def _forget(self) -> None:
        done = [name for name, one in self.waiting.items() if one.sequence <= self.last(name)]
        for name in done:
            del self.waiting[name]
