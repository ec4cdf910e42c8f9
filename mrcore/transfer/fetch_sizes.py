"""Decides how large requests are: which files each of them names, and how many bytes its answer may have.

- At most 48 MiB are **in flight**: requested but not yet written. Each request may use an eighth of the free budget. So
  requests are large while there are few, and a stalled holder never holds the whole budget (Choudhury and Hahne,
  "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches", 1998).
- A **request** names as many files as are likely to fit, judging by the mean size so far. They all have the same
  holders, so that the request can be hedged as a whole.

:mod:`mrcore.transfer.fetch_scheduler` sends them.
"""

from __future__ import annotations

from mrcore.wire.fetch_messages import NAMES_BYTES_MAX, NAMES_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.transfer.fetch_ledger import Connection, File

IN_FLIGHT_MAX = 48 << 20
SHARE = 8  # a request may use 1/SHARE of the free budget


class RequestSizes:
    """Divides the budget of in-flight bytes among requests, and chooses their files.

    Args:
        in_flight_max: the budget in bytes, at least 1024.
    """

    def __init__(self, in_flight_max: int) -> None:
        assert in_flight_max >= 1024
        self._free = in_flight_max
        # The count and total size of the files whose size is known.
        self._begun = 0
        self._begun_bytes = 0

    def learn(self, size: int) -> None:
        """Adds a file's size to the running mean."""
        self._begun = self._begun + 1
        self._begun_bytes = self._begun_bytes + size

    @property
    def _next_bytes(self) -> int:
        return max(1, self._free // SHARE)

    def take(self) -> int:
        """Reserves and returns the byte limit for the next request."""
        size = self._next_bytes
        self._free -= size
        return size

    def give(self, size: int) -> None:
        """Returns bytes to the budget, because they have arrived or never will."""
        self._free += size

    def choose(self, connection: Connection) -> list[File]:
        """Returns the files for a connection's next request.

        The first is a partly requested file if there is one, otherwise the next file queued for the connection's
        worker. Further queued files with the same holders, partition and key range are added while they are likely to
        fit.
        """
        waiting = connection.holder.waiting
        bytes_max = self._next_bytes
        first = connection.partial_files.popleft() if connection.partial_files else next(iter(waiting), None)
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
