"""Orders a replica's writes and messages: a vote is delivered only after it is durable, even to the replica itself.

Otherwise a restarted replica could forget a vote and cast a conflicting one, which would make it a faulty replica.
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
    """Collects a replica's actions, and holds back its votes until all earlier writes are durable.

    Args:
        me: the number of this replica.
        others: the numbers of the other replicas.
        sign: signs bytes with this replica's key.

    Attributes:
        actions: the actions that have not been returned to the caller yet.
    """

    def __init__(self, me: int, others: Sequence[int], sign: Sign) -> None:
        self._me = me
        self._others = others
        self._sign = sign
        self.actions: list[Action] = []
        self._writes = 0
        self._durable = 0
        # Held votes, each with the number of the write that it awaits.
        self._waiting: deque[tuple[int, Message]] = deque()

    def write(self, keep: Mapping[str, bytes], drop: Sequence[str] = ()) -> None:
        """Queues a durable write that stores the values in ``keep`` and deletes the names in ``drop``."""
        self._writes += 1
        self.actions.append(Write(self._writes, tuple(keep.items()), tuple(drop)))

    def written(self, number: int) -> None:
        """Records that all writes up to ``number`` are durable."""
        self._durable = max(self._durable, min(number, self._writes))

    def make(self, kind: Kind, view: int, sequence: int, what: bytes | msgspec.Struct) -> Message:
        """Returns a signed message. ``what`` is either a bare digest, or a struct that becomes the body."""
        body = b"" if isinstance(what, bytes) else encode(what)
        digest = what if isinstance(what, bytes) else digest_of(body)
        return self._signed(kind, view, sequence, digest, body)

    def wrap(self, body: bytes) -> Message:
        """Returns a signed BODY message with the data that another replica requested."""
        return self._signed(Kind.BODY, 0, 0, digest_of(body), body)

    def _signed(self, kind: Kind, view: int, sequence: int, digest: bytes, body: bytes) -> Message:
        signature = self._sign(signed_bytes(kind, view, sequence, digest, self._me))
        return Message(kind, view, sequence, digest, self._me, signature, body)

    def vote(self, message: Message) -> None:
        """Broadcasts a message to all replicas, including this one, once all earlier writes are durable."""
        self._waiting.append((self._writes, message))

    def tell(self, message: Message, to: Sequence[int | str] | None = None) -> None:
        """Sends a message immediately, by default to all other replicas. It must not be a new vote."""
        self.actions += [Send(recipient, message) for recipient in (self._others if to is None else to)]

    def tell_all(self, messages: Sequence[Message], to: Sequence[int | str] | None = None) -> None:
        """Sends several messages immediately, by default to all other replicas."""
        for message in messages:
            self.tell(message, to)

    @property
    def is_ready(self) -> bool:
        """Whether the oldest held vote can be sent, because the writes before it are durable."""
        return bool(self._waiting) and self._waiting[0][0] <= self._durable

    def take_own(self) -> Message | None:
        """Sends the next durable vote and returns it, so that this replica counts it too; None if none is ready."""
        if not self.is_ready:
            return None
        message = self._waiting.popleft()[1]
        self.tell(message)
        return message

    def take_actions(self) -> list[Action]:
        """Returns the queued actions and clears the queue."""
        actions = self.actions
        self.actions = []
        return actions
