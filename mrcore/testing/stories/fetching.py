"""The way of an output from its holder to a reader: it comes in pieces, each of which takes time.

When no more bytes come, because the holder died, stalled or was cut off, or because its port fails, the reader tries
the other address and goes on at the byte where it was. After a while without any bytes, it reports the output as
unreachable. It goes on trying, and may be told of another place: all attempts of a task write the same bytes. What
happens is counted as ``fetch.KIND``.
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
"""All that is counted: bytes stopped in the middle; they went on; they did so from another address."""

STEP_NS = 150 * _MS
"""The time of one piece."""
_PATIENCE_NS = {"black": 3 * S, "refuse": S}
_RETRY_NS = 1500 * _MS


class Fetch:
    """One output on its way.

    Args:
        outputs: where it is.
        reader: the node that wants it.
        key: of the job that it belongs to.
        file: what the reader was told of it.

    Attributes:
        file: what the reader was told last.
        next_ns: when the next step is due.
    """

    __slots__ = ("_at", "_coverage", "_data", "_from", "_key", "_outputs", "_reader", "_silent_ns", "file", "next_ns")

    def __init__(self, outputs: Outputs, coverage: Coverage, reader: str, key: bytes, file: InputFile) -> None:
        self._outputs = outputs
        self._coverage = coverage
        self._reader = reader
        self._key = key
        self.file = file
        self._data = bytearray()
        self._at = 0
        self.next_ns = 0
        self._silent_ns = 0
        self._from = ""  # the address of the last bytes

    def move(self, file: InputFile) -> None:
        """Goes on from another place."""
        if file.check != self.file.check:
            self._data.clear()
        self.file = file
        self._at = 0
        self.next_ns = 0
        self._silent_ns = 0

    def step(self, now_ns: int) -> bytes | LossReason | None:
        """Takes the next piece. Returns the output when it is whole, or what is wrong with it; None: it goes on."""
        if now_ns < self.next_ns:
            return None
        self.next_ns = now_ns + STEP_NS
        file = self.file
        if not file.addresses:
            found = self._outputs.read_shared(file.name, file.size_bytes + 1)
            self._data[:] = found or b""
            return self._check(now_ns) if found is not None else self._fail(now_ns, LossReason.MISSING)
        address = file.addresses[self._at]
        piece = self._outputs.serve(self._reader, address, self._key, file.name, len(self._data))
        if isinstance(piece, str):
            return self._wait(now_ns, piece)
        if piece is None:
            return self._fail(now_ns, LossReason.MISSING)
        self._note(address)
        self._data += piece
        return None if piece and len(self._data) < file.size_bytes else self._check(now_ns)

    def _note(self, address: str) -> None:
        """Counts how it went on after a break."""
        if self._silent_ns and self._data:
            self._coverage.add("fetch.resumed")
            if address != self._from:
                self._coverage.add("fetch.moved")
        self._from = address
        self._silent_ns = 0

    def _wait(self, now_ns: int, fault: str) -> LossReason | None:
        """Tries the other address next, as long as the patience lasts."""
        if not self._silent_ns:
            self._silent_ns = now_ns
            if self._data:
                self._coverage.add("fetch.broken")
        self._at = (self._at + 1) % len(self.file.addresses)
        self.next_ns = now_ns + S // 2
        return self._fail(now_ns, LossReason.UNREACHABLE) if now_ns - self._silent_ns >= _PATIENCE_NS[fault] else None

    def _check(self, now_ns: int) -> bytes | LossReason:
        data = bytes(self._data)
        file = self.file
        if len(data) == file.size_bytes and encode_check(xxhash.xxh3_64_intdigest(data)) == file.check:
            return data
        self._data.clear()
        return self._fail(now_ns, LossReason.CORRUPT)

    def _fail(self, now_ns: int, reason: LossReason) -> LossReason:
        self.next_ns = now_ns + _RETRY_NS
        return reason
