"""What the final entries of a group's log have come to: the state with which the next leader begins."""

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

    time_ns: int  # surely no earlier than the time when it was written, in nanoseconds since 1970
    records: tuple[bytes, ...]
    secret: bytes = b""  # of the cluster; it is in the first entry that has records


class Image(msgspec.Struct, frozen=True, array_like=True):
    """The data of a snapshot."""

    time_ns: int
    secret: bytes
    ledger: bytes


encode_decided = msgspec.msgpack.Encoder().encode
_DECIDED = msgspec.msgpack.Decoder(Decided)
_IMAGE = msgspec.msgpack.Decoder(Image)


class Replica:
    """See the module.

    Args:
        data: of a snapshot; empty: nothing has been decided.
        heard: is told of each record that is applied.

    Attributes:
        ledger: of the scheduler.
        secret: from which the keys of jobs are made; empty: there is none yet.
        time_ns: no entry was written later than this.
    """

    def __init__(self, data: bytes = b"", heard: Callable[[Record], None] = lambda record: None) -> None:
        self._heard = heard
        image = _IMAGE.decode(data) if data else None
        self.ledger = Ledger() if image is None else decode_ledger(image.ledger)
        self.secret, self.time_ns = (b"", 0) if image is None else (image.secret, image.time_ns)

    def apply(self, entries: Iterable[Entry]) -> None:
        """Takes final entries, in their order."""
        for entry in entries:
            if entry.kind is Kind.DATA:
                decided = _DECIDED.decode(entry.data)
                self.time_ns = max(self.time_ns, decided.time_ns)
                self.secret = self.secret or decided.secret
                for data in decided.records:
                    record = decode_record(data)
                    self.ledger.apply(record)
                    self._heard(record)

    def encode(self) -> bytes:
        """Returns the data of a snapshot."""
        return encode_image(self.time_ns, self.secret, encode_ledger(self.ledger))


def encode_image(time_ns: int, secret: bytes, ledger: bytes) -> bytes:
    """Returns the data of a snapshot."""
    return msgspec.msgpack.encode(Image(time_ns, secret, ledger))
