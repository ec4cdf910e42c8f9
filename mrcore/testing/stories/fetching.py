"""Simulates the transfer of an output from a worker to a reader, in pieces that each take time.

The transfer stops if the worker dies, stalls or is partitioned, or if its port fails. The reader then tries the
worker's other address and resumes at the same offset. After a timeout without any bytes, it reports the output as
unreachable. It keeps trying and may be given a new location, since all attempts of a task write the same bytes. Events
are counted for coverage as ``fetch.KIND``.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import xxhash

from mrcore.base.ids import LossReason
from mrcore.executors.coordinator.wire_adapter import encode_check

if TYPE_CHECKING:
    from mrcore.testing.stories.outputs import Outputs
    from mrcore.testing.world.coverage import Coverage
    from mrcore.wire.cluster_fields import InputFile

S = 1_000_000_000
_MS = 1_000_000

KINDS = ("broken", "resumed", "moved")
"""The coverage counters: a transfer was interrupted, it resumed, and it resumed from another address."""

STEP_NS = 150 * _MS
"""The time that it takes to transfer one piece."""
_UNREACHABLE_AFTER_NS = {"black": 3 * S, "refuse": S}
_RETRY_NS = 1500 * _MS


class Fetch:
    """The transfer of one output to a reader.

    Args:
        outputs: the storage of task outputs.
        reader: the name of the fetching node.
        key: the access key of the output's job.
        file: the output's name, size, checksum and addresses.

    Attributes:
        file: the latest description of the output.
        next_ns: when the next step is due.
    """

    __slots__ = (
        "_address_index",
        "_coverage",
        "_data",
        "_key",
        "_last_address",
        "_outputs",
        "_reader",
        "_stalled_since_ns",
        "file",
        "next_ns",
    )

    def __init__(self, outputs: Outputs, coverage: Coverage, reader: str, key: bytes, file: InputFile) -> None:
        self._outputs = outputs
        self._coverage = coverage
        self._reader = reader
        self._key = key
        self.file = file
        self._data = bytearray()
        self._address_index = 0
        self.next_ns = 0
        self._stalled_since_ns = 0
        self._last_address = ""  # the address that the last bytes came from

    def move(self, file: InputFile) -> None:
        """Continues from a new location, keeping the bytes fetched so far if the checksum is unchanged."""
        if file.check != self.file.check:
            self._data.clear()
        self.file = file
        self._address_index = 0
        self.next_ns = 0
        self._stalled_since_ns = 0

    def step(self, now_ns: int) -> bytes | LossReason | None:
        """Fetches the next piece. Returns the complete output, the reason for a failure, or None if unfinished."""
        if now_ns < self.next_ns:
            return None
        self.next_ns = now_ns + STEP_NS
        file = self.file
        if not file.addresses:
            data = self._outputs.read_shared(file.name, file.size_bytes + 1)
            self._data[:] = data or b""
            return self._check(now_ns) if data is not None else self._fail(now_ns, LossReason.MISSING)
        address = file.addresses[self._address_index]
        piece = self._outputs.serve(self._reader, address, self._key, file.name, len(self._data))
        if isinstance(piece, str):
            return self._try_next_address(now_ns, piece)
        if piece is None:
            return self._fail(now_ns, LossReason.MISSING)
        self._record_progress(address)
        self._data += piece
        return None if piece and len(self._data) < file.size_bytes else self._check(now_ns)

    def _record_progress(self, address: str) -> None:
        """Records that bytes arrived from an address, counting a resumed transfer for coverage."""
        if self._stalled_since_ns and self._data:
            self._coverage.add("fetch.resumed")
            if address != self._last_address:
                self._coverage.add("fetch.moved")
        self._last_address = address
        self._stalled_since_ns = 0

    def _try_next_address(self, now_ns: int, fault: str) -> LossReason | None:
        """Schedules a retry at the next address. Returns UNREACHABLE once the fault's timeout has passed."""
        if not self._stalled_since_ns:
            self._stalled_since_ns = now_ns
            if self._data:
                self._coverage.add("fetch.broken")
        self._address_index = (self._address_index + 1) % len(self.file.addresses)
        self.next_ns = now_ns + S // 2
        return (
            self._fail(now_ns, LossReason.UNREACHABLE)
            if now_ns - self._stalled_since_ns >= _UNREACHABLE_AFTER_NS[fault]
            else None
        )

    def _check(self, now_ns: int) -> bytes | LossReason:
        """Returns the fetched bytes if their size and checksum match; otherwise discards them and returns CORRUPT."""
        data = bytes(self._data)
        file = self.file
        if len(data) == file.size_bytes and encode_check(xxhash.xxh3_64_intdigest(data)) == file.check:
            return data
        self._data.clear()
        return self._fail(now_ns, LossReason.CORRUPT)

    def _fail(self, now_ns: int, reason: LossReason) -> LossReason:
        """Schedules a later retry and returns ``reason``."""
        self.next_ns = now_ns + _RETRY_NS
        return reason
