"""Keeps reads short when Python functions run on the input while other workers or a sink are waiting.

An epoch can end only when every worker has finished its read. A normal read is one MiB of rows, which takes a slow
function seconds. The other workers would be idle for that time, as would a sink that could be committing. The limit
affects where epochs end, never their results.
"""

from __future__ import annotations

import time
from typing import Any

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.partitions import PartitionReader

READ_S = 0.05  # the target duration of a read; a read and its report have about 1 ms of overhead
GROWTH_MAX = 4  # limits growth per read, because the last rows may have been unusually cheap
# With a backlog, an epoch lasts this many reads, but at most EPOCH_MAX_S.
EPOCH_READS = 20
EPOCH_MAX_S = 2.0
BATCH_ROWS_MIN = 1000  # a function of batches may take as long for one row as for a full batch


class ReadLimit:
    """Adapts the size of a worker's reads from one source to the speed of the user functions.

    Args:
        is_alone: whether this is the only worker. A small input is then read at once, and epochs are not extended.

    Attributes:
        epoch_s: how long an epoch should last under a backlog, so that the wait at its end is a small fraction of it.
    """

    def __init__(self, *, has_batches: bool, is_alone: bool) -> None:
        self._rows_min = BATCH_ROWS_MIN if has_batches else 1
        self._rows = BATCH_ROWS_MIN if has_batches or is_alone else 16
        self._epoch_reads = 0 if is_alone else EPOCH_READS
        self._row_bytes = 64.0
        self._began_s = 0.0
        self.epoch_s = 0.0

    def begin(self, reader: PartitionReader[Any]) -> None:
        """Applies the limit to a reader, and starts timing the read."""
        reader.rows_max = self._rows
        reader.bytes_max = 1 + int(self._rows * self._row_bytes)
        self._began_s = time.perf_counter()

    def end(self, rows: int, size: int) -> None:
        """Adapts the limit to the time that it took to read ``rows`` rows of ``size`` bytes in total."""
        if rows:
            elapsed_s = max(1e-6, time.perf_counter() - self._began_s)
            self._rows = max(self._rows_min, min(GROWTH_MAX * self._rows, int(rows * READ_S / elapsed_s)))
            self._row_bytes = size / rows
            self.epoch_s = min(EPOCH_MAX_S, self._epoch_reads * elapsed_s)
