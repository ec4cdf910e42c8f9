"""Reads the parts on a worker's disk in the background, so that damage is found while another replica is still sound.

The coordinator hears of a damaged part as it does when a job reads one, and has it repaired. The time of a part's last
check is the modification time of its checksums, so a restart neither repeats nor postpones a check.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time

from mrcore.errors import CorruptionError, InputError, MrcoreError
from mrcore.storage.outputs.checked_parts import SUMS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.datasets.part_store import PartStore
    from mrcore.wire.dataset_messages import HeldPart

INTERVAL_S_MIN = 30.0
INTERVAL_S_MAX = 7 * 86_400.0
MEAN_BYTES_PER_S = 256 << 10  # which gives the interval between these limits
PEAK_BYTES_PER_S = 32 << 20
_PART_BYTES_MIN = 256 << 10  # that a part counts for: each costs a seek
_PIECE_BYTES = 4 << 20
_PAUSE_S_MAX = 60.0


class PartScrubber:
    """See the module. It has a thread from :meth:`start` on.

    Args:
        interval_s: between two checks of a part; None: it follows from the bytes that the store has.
    """

    def __init__(self, store: PartStore, interval_s: float | None) -> None:
        self._store = store
        self._interval_s = interval_s
        self._is_over = threading.Event()
        self._thread: threading.Thread | None = None

    def start(self) -> None:
        """Begins to check, unless it has begun or the interval is 0."""
        if self._thread is None and self._interval_s != 0:
            thread = threading.Thread(target=self._run, name="mrcore-scrubber", daemon=True)
            with contextlib.suppress(RuntimeError):  # no room for a thread now; the caller comes again
                thread.start()
                self._thread = thread

    def close(self) -> None:
        """Ends the thread."""
        self._is_over.set()
        if self._thread is not None:
            self._thread.join()

    def _run(self) -> None:
        pause_s = 0.0
        while not self._is_over.wait(pause_s):
            parts: list[HeldPart] = []
            self._store.tell(parts.extend)
            interval_s = self._interval_s or default_interval_s(sum(map(_cost, parts)))
            for part in parts:
                if not part.is_damaged and not self._is_over.is_set() and self._is_due(part, interval_s):
                    self._check(part)
            pause_s = min(interval_s / 4, _PAUSE_S_MAX)

    def _is_due(self, part: HeldPart, interval_s: float) -> bool:
        try:
            age_s = time.time() - os.stat(self._store.path(part.dataset, part.part) + SUMS).st_mtime
        except OSError:
            return True
        return abs(age_s) >= interval_s  # the clock may have been set back

    def _check(self, part: HeldPart) -> None:
        self._is_over.wait(_PART_BYTES_MIN / PEAK_BYTES_PER_S)
        try:
            with contextlib.closing(self._store.open(part.dataset, part.part)) as file:
                file.drop_cache()
                piece = memoryview(bytearray(min(_PIECE_BYTES, file.size)))
                for offset in range(0, file.size, _PIECE_BYTES):
                    if self._is_over.wait(file.read_into(piece, offset) / PEAK_BYTES_PER_S):
                        return
        except (CorruptionError, InputError) as error:
            self._store.doubt(part.dataset, part.part, error)
        except (MrcoreError, MemoryError):  # such as too many open files, which says nothing of the part
            return
        else:
            with contextlib.suppress(OSError):
                os.utime(self._store.path(part.dataset, part.part) + SUMS)


def default_interval_s(held_bytes: int) -> float:
    """Returns how often a worker checks each part: a little data often, and any amount once a week."""
    return min(INTERVAL_S_MAX, max(INTERVAL_S_MIN, held_bytes / MEAN_BYTES_PER_S))


def _cost(part: HeldPart) -> int:
    return max(_PART_BYTES_MIN, part.size_bytes)
