"""One client of a group: it believes what f + 1 replicas say in the same bytes, for one of them is honest."""

from __future__ import annotations

from mrcore.cluster.pbft.messages import Kind, Message, Reply, Request, is_sound, make_request, read_body

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.cluster.pbft.config import PbftConfig
    from mrcore.cluster.pbft.messages import Sign, Verify


class PbftClient:
    """See the module. It has one request at a time.

    Args:
        name: of the client; the replicas know its key.
        config: settings of the group.
        sign: signs bytes for this client.
        verify: says whether a replica has signed bytes.
        sequence: the number of its last request. After a restart, a clock that never goes back will do.

    Attributes:
        request: the one that has no answer yet; None: there is none. Send it to one replica, and after a while to all.
        view: the last one that f + 1 replicas have answered from; replica ``view % config.size`` leads it.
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
        """Begins a request; returns it. Call it when the one before has its answer."""
        assert self.request is None, "one request at a time"
        self._sequence += 1
        self._replies = {}
        self.request = make_request(self.name, self._sequence, data, self._sign)
        return self.request

    def receive(self, message: Message) -> bytes | None:
        """Takes the message of a replica; returns the result if it is certain now."""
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
