"""What a replica says and keeps: nothing that binds it goes out before it is durable, not even to itself.

A replica that restarts and has forgotten a vote could vote again, for something else. Then it is one of those that lie.
"""

from __future__ import annotations

from collections import deque

from mrcore.cluster.pbft.actions import Action, Send, Write
from mrcore.cluster.pbft.messages import Kind, Message, digest_of, encode, signed_bytes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    import msgspec

    from mrcore.cluster.pbft.messages import Sign


class Outbox:
    """See the module.

    Args:
        me: the number of this replica.
        others: those of the others.
        sign: signs for this replica.

    Attributes:
        actions: what is to be done.
    """

    def __init__(self, me: int, others: Sequence[int], sign: Sign) -> None:
        self._me = me
        self._others = others
        self._sign = sign
        self.actions: list[Action] = []
        self._writes = 0
        self._durable = 0
        self._waiting: deque[tuple[int, Message]] = deque()  # messages, and the writes that they wait for

    def write(self, keep: Mapping[str, bytes], drop: Sequence[str] = ()) -> None:
        """Wants something to be durable."""
        self._writes += 1
        self.actions.append(Write(self._writes, tuple(keep.items()), tuple(drop)))

    def written(self, number: int) -> None:
        """Hears that all writes up to this one are durable."""
        self._durable = max(self._durable, min(number, self._writes))

    def make(self, kind: Kind, view: int, sequence: int, what: bytes | msgspec.Struct) -> Message:
        """Returns a signed message with a digest, or with a body."""
        body = b"" if isinstance(what, bytes) else encode(what)
        digest = what if isinstance(what, bytes) else digest_of(body)
        return self._signed(kind, view, sequence, digest, body)

    def wrap(self, body: bytes) -> Message:
        """Returns a message with a body that somebody wants to have."""
        return self._signed(Kind.BODY, 0, 0, digest_of(body), body)

    def _signed(self, kind: Kind, view: int, sequence: int, digest: bytes, body: bytes) -> Message:
        signature = self._sign(signed_bytes(kind, view, sequence, digest, self._me))
        return Message(kind, view, sequence, digest, self._me, signature, body)

    def vote(self, message: Message) -> None:
        """Tells all replicas, this one too, when all is durable that was wanted before."""
        self._waiting.append((self._writes, message))

    def tell(self, message: Message, to: Sequence[int | str] | None = None) -> None:
        """Tells somebody, or all others, at once: what binds nobody, or was said before."""
        self.actions += [Send(one, message) for one in (self._others if to is None else to)]

    def tell_all(self, messages: Sequence[Message], to: Sequence[int | str] | None = None) -> None:
        """The same for several messages."""
        for message in messages:
            self.tell(message, to)

    @property
    def is_ready(self) -> bool:
        """Whether a message has waited long enough."""
        return bool(self._waiting) and self._waiting[0][0] <= self._durable

    def take_own(self) -> Message | None:
        """Sends the next message that has waited long enough, and returns it, for it counts here, too."""
        if not self.is_ready:
            return None
        message = self._waiting.popleft()[1]
        self.tell(message)
        return message

    def take_actions(self) -> list[Action]:
        """Returns what is to be done, and forgets it."""
        actions = self.actions
        self.actions = []
        return actions
