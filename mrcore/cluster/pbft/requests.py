"""A replica's client table: the pending requests, and the last reply to each client."""

from __future__ import annotations

from mrcore.cluster.pbft.messages import Request

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


class Requests:
    """Holds at most one pending request and one reply per client, which bounds the memory that a client uses.

    Args:
        client_ns: how long an idle client is remembered.

    Attributes:
        replies: the number, result and timestamp of each client's last executed request, oldest first. They are part of
            the replicated state.
        waiting: the requests that have not been executed, in arrival order.
    """

    def __init__(self, client_ns: int) -> None:
        self._client_ns = client_ns
        self.replies: dict[str, tuple[int, bytes, int]] = {}
        self.waiting: dict[str, Request] = {}
        self._proposed: dict[str, int] = {}

    def last(self, client: str) -> int:
        """Returns the number of a client's last executed request, or 0 if there is none."""
        return self.replies[client][0] if client in self.replies else 0

    def add(self, request: Request) -> bool:
        """Queues a request unless it is outdated, and returns whether it is now pending."""
        old = self.waiting.get(request.client)
        if request == old:
            return True
        if request.sequence <= max(self.last(request.client), old.sequence if old else 0):
            return False
        self.waiting.pop(request.client, None)  # a new request must not inherit the client's position in the queue
        self.waiting[request.client] = request
        return True

    @property
    def first(self) -> Request | None:
        """The oldest pending request, or None."""
        return next(iter(self.waiting.values()), None)

    def take(self, count: int, size_max: int) -> tuple[Request, ...]:
        """Returns up to ``count`` requests not yet proposed in this view, and marks them as proposed.

        Their data totals at most ``size_max`` bytes, unless a single request is larger.
        """
        unproposed = [
            request for request in self.waiting.values() if self._proposed.get(request.client, 0) < request.sequence
        ][:count]
        size = 0
        stop = 0
        while stop < len(unproposed) and (size := size + len(unproposed[stop].data)) <= size_max:
            stop += 1
        unproposed = unproposed[: max(stop, 1)]
        self._proposed |= {request.client: request.sequence for request in unproposed}
        return tuple(unproposed)

    def begin_view(self) -> None:
        """Marks all pending requests as not yet proposed."""
        self._proposed = {}

    def fresh(self, requests: Iterable[Request]) -> tuple[Request, ...]:
        """Returns the requests that have not been executed, so that a request that was ordered twice runs once."""
        last_in_batch: dict[str, int] = {}
        unexecuted = []
        for request in requests:
            if request.sequence > max(self.last(request.client), last_in_batch.get(request.client, 0)):
                last_in_batch[request.client] = request.sequence
                unexecuted.append(request)
        return tuple(unexecuted)

    def finish(self, requests: Sequence[Request], results: Sequence[bytes], time_ns: int) -> None:
        """Records the results of requests executed at ``time_ns``, and forgets clients that were idle too long."""
        for request, result in zip(requests, results, strict=True):
            self.replies.pop(request.client, None)
            self.replies[request.client] = request.sequence, result, time_ns
        while next(iter(self.replies.values()))[2] < time_ns - self._client_ns:
            del self.replies[next(iter(self.replies))]
        self._drop_executed()

    def restore(self, clients: Iterable[tuple[str, int, bytes, int]]) -> None:
        """Replaces the clients' last replies with those from a checkpoint."""
        self.replies = {name: (sequence, result, time_ns) for name, sequence, result, time_ns in clients}
        self._drop_executed()

    def _drop_executed(self) -> None:
        """Removes the executed requests from the pending queue."""
        served_clients = [name for name, request in self.waiting.items() if request.sequence <= self.last(name)]
        for name in served_clients:
            del self.waiting[name]
