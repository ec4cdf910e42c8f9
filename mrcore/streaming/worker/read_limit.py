"""Keeps reads short where Python functions run on the input, and other workers or a sink wait for them.

A cut waits until every worker has finished its read. A usual read has a MiB of rows, which takes a slow function
seconds. The other workers would stand still for that time, and so would a sink that could commit meanwhile. This
decides where epochs end, never their results.
"""

from __future__ import annotations

import time
from typing import Any

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.partitions import PartitionReader

READ_S = 0.05  # a read and its report cost about a millisecond
GROWTH_MAX = 4  # the last rows may have been unusually cheap
EPOCH_READS = 20
EPOCH_MAX_S = 2.0
BATCH_ROWS_MIN = 1000  # a function of batches may take as long for one row as for a full batch


class ReadLimit:
    """The size of a worker's next read of one source.

    Args:
        is_alone: no other worker waits at a cut, so a small input is read at once, and epochs need not be longer.

    Attributes:
        epoch_s: how long an epoch should last while input waits, so that the wait at its cut is a small part of it.
    """

    def __init__(self, *, has_batches: bool, is_alone: bool) -> None:
        self._rows_min = BATCH_ROWS_MIN if has_batches else 1
        self._rows = BATCH_ROWS_MIN if has_batches or is_alone else 16
        self._epoch_reads = 0 if is_alone else EPOCH_READS
        self._row_bytes = 64.0
        self._began_s = 0.0
        self.epoch_s = 0.0

    def begin(self, reader: PartitionReader[Any]) -> None:
        """Limits the read that begins now."""
        reader.rows_max = self._rows
        reader.bytes_max = 1 + int(self._rows * self._row_bytes)
        self._began_s = time.perf_counter()

    def end(self, rows: int, size: int) -> None:
        """Adapts the limit to the time that the read took for so many rows and bytes."""
        if rows:
            elapsed_s = max(1e-6, time.perf_counter() - self._began_s)
            self._rows = max(self._rows_min, min(GROWTH_MAX * self._rows, int(rows * READ_S / elapsed_s)))
            self._row_bytes = size / rows
            self.epoch_s = min(EPOCH_MAX_S, self._epoch_reads * elapsed_s)
