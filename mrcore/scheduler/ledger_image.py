"""Rebuilds the ledger by replaying a journal."""

from __future__ import annotations

from mrcore.scheduler.ledger import Ledger, decode_ledger
from mrcore.scheduler.records import decode_record

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable


def read_ledger(snapshot: bytes | None, records: Iterable[bytes]) -> Ledger:
    """Returns the ledger that results from replaying journal records on top of a snapshot.

    Args:
        snapshot: the latest snapshot, or None to start from an empty ledger.
        records: the records written after the snapshot, encoded by :func:`mrcore.scheduler.records.encode_record`.

    Raises:
        msgspec.DecodeError: the snapshot or a record is malformed.
    """
    ledger = decode_ledger(snapshot) if snapshot is not None else Ledger()
    for record in records:
        ledger.apply(decode_record(record))
    return ledger
