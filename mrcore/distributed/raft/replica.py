"""The state that a follower builds from committed Raft entries, and starts from if it becomes the leader."""

from __future__ import annotations

import msgspec

from mrcore.cluster.raft.entries import Kind
from mrcore.scheduler.ledger import Ledger, decode_ledger, encode_ledger
from mrcore.scheduler.records import decode_record

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.cluster.raft.entries import Entry
    from mrcore.scheduler.records import Record


class Decided(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The data of an entry: records of the leader's scheduler."""

    time_ns: int  # an upper bound on when the entry was written, in nanoseconds since 1970
    records: tuple[bytes, ...]
    secret: bytes = b""  # the cluster secret; set in the first entry that has records


class Image(msgspec.Struct, frozen=True, array_like=True):
    """The data of a snapshot."""

    time_ns: int
    secret: bytes
    ledger: bytes


encode_decided = msgspec.msgpack.Encoder().encode
_DECIDED = msgspec.msgpack.Decoder(Decided)
_IMAGE = msgspec.msgpack.Decoder(Image)


class Replica:
    """The scheduler's state, as built from a snapshot and the committed entries after it.

    Args:
        data: the snapshot's data, or empty for the initial state.
        heard: called with each record that is applied.

    Attributes:
        ledger: the scheduler's ledger.
        secret: the secret from which job keys are derived, or empty if there is none yet.
        time_ns: an upper bound on when any applied entry was written.
    """

    def __init__(self, data: bytes = b"", heard: Callable[[Record], None] = lambda record: None) -> None:
        self._on_record = heard
        image = _IMAGE.decode(data) if data else None
        self.ledger = Ledger() if image is None else decode_ledger(image.ledger)
        self.secret, self.time_ns = (b"", 0) if image is None else (image.secret, image.time_ns)

    def apply(self, entries: Iterable[Entry]) -> None:
        """Applies committed entries in order."""
        for entry in entries:
            if entry.kind is Kind.DATA:
                batch = _DECIDED.decode(entry.data)
                self.time_ns = max(self.time_ns, batch.time_ns)
                self.secret = self.secret or batch.secret
                for data in batch.records:
                    record = decode_record(data)
                    self.ledger.apply(record)
                    self._on_record(record)

    def encode(self) -> bytes:
        """Returns the data of a snapshot."""
        return encode_image(self.time_ns, self.secret, encode_ledger(self.ledger))


def encode_image(time_ns: int, secret: bytes, ledger: bytes) -> bytes:
    """Returns the data of a snapshot."""
    return msgspec.msgpack.encode(Image(time_ns, secret, ledger))
