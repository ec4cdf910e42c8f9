"""A PBFT client, which accepts a result once f + 1 replicas return the same bytes, since one of them is honest."""

from __future__ import annotations

from mrcore.cluster.pbft.messages import Kind, Message, Reply, Request, is_sound, make_request, read_body

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.cluster.pbft.config import PbftConfig
    from mrcore.cluster.pbft.messages import Sign, Verify


class PbftClient:
    """Signs one request at a time, and accepts its result once f + 1 replicas agree on it.

    Args:
        name: the client's name, by which the replicas know its key.
        config: the settings of the group.
        sign: signs bytes with this client's key.
        verify: checks a replica's signature.
        sequence: the number of the client's last request. After a restart, a time that never decreases will do.

    Attributes:
        request: the pending request, or None. Send it to one replica, and after a timeout to all replicas.
        view: the last view from which f + 1 replicas replied. Its primary is replica ``view % config.size``.
    """

    def __init__(self, name: str, config: PbftConfig, sign: Sign, verify: Verify, sequence: int = 0) -> None:
        self.name = name
        self._config = config
        self._sign = sign
        self._verify = verify
        self._sequence = sequence
        self.request: Request | None = None
        self.view = 0
        self._replies: dict[int, tuple[bytes, int]] = {}  # by replica: result and view

    def ask(self, data: bytes) -> Request:
        """Creates and returns the next signed request. The previous request must have its result."""
        assert self.request is None, "the previous request is still pending: a client sends one request at a time"
        self._sequence += 1
        self._replies = {}
        self.request = make_request(self.name, self._sequence, data, self._sign)
        return self.request

    def receive(self, message: Message) -> bytes | None:
        """Handles a replica's message. Returns the result once f + 1 replicas agree on it, and otherwise None."""
        if self.request is None or message.kind is not Kind.REPLY or message.sequence != self.request.sequence:
            return None
        reply = read_body(message.body, Reply) if is_sound(message, self._config.size, self._verify) else None
        if reply is None or reply.client != self.name:
            return None
        self._replies[message.sender] = reply.result, message.view
        views = [view for result, view in self._replies.values() if result == reply.result]
        if len(views) <= self._config.faulty:
            return None
        self.request = None
        self.view = min(views)
        return reply.result
