"""Decides how large requests are: which files each of them names, and how many bytes its answer may have.

- **In flight** are at most 48 MiB: bytes that were asked for and are not written yet. Each request may have an eighth
  of what is free. So requests are large while there are few, and a holder that stalls never has all (Choudhury and
  Hahne, "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches", 1998).
- **Requests** name as many files as probably fit, by the mean size so far. All of them are at the same holders, so that
  another one can be asked for the same.

:mod:`mrcore.transfer.fetch_asking` sends them.
"""

from __future__ import annotations

from mrcore.wire.fetch_messages import NAMES_BYTES_MAX, NAMES_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.transfer.fetch_ledger import Connection, File

IN_FLIGHT_MAX = 48 << 20
SHARE = 8  # a request may have this part of the bytes that are free


class RequestSizes:
    """See the module.

    Args:
        in_flight_max: bytes, 1024 or more.
    """

    def __init__(self, in_flight_max: int) -> None:
        assert in_flight_max >= 1024
        self._free = in_flight_max
        # files whose size was told, and these sizes
        self._begun = 0
        self._begun_bytes = 0

    def learn(self, size: int) -> None:
        """Takes note of the size of a file."""
        self._begun = self._begun + 1
        self._begun_bytes = self._begun_bytes + size

    @property
    def _next_bytes(self) -> int:
        return max(1, self._free // SHARE)

    def take(self) -> int:
        """Returns how many bytes of files the answer to a request may have that is sent now."""
        size = self._next_bytes
        self._free -= size
        return size

    def give(self, size: int) -> None:
        """Takes back bytes that have come, or will not come any more."""
        self._free += size

    def choose(self, connection: Connection) -> list[File]:
        """Returns the files for a request: a rest or whatever waits, and files behind it that may fit, too."""
        waiting = connection.holder.waiting
        bytes_max = self._next_bytes
        first = connection.rests.popleft() if connection.rests else next(iter(waiting), None)
        if first is None or (first.size is not None and first.size - first.asked_to >= bytes_max):
            return [first] if first else []
        count = 1 + bytes_max * self._begun // max(1, self._begun_bytes) if self._begun else NAMES_MAX
        files = [first]
        name_bytes = len(first.input.name) + 3
        waiting.pop(first, None)
        for file in waiting:
            if file.holders != first.holders:
                continue
            name_bytes += len(file.input.name) + 3
            fits = len(files) < min(count, NAMES_MAX) and name_bytes <= NAMES_BYTES_MAX
            if not fits or file.written or file.input.portion != first.input.portion:
                break
            files.append(file)
        return files
