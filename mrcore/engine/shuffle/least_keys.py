"""A top-k filter: drops the rows that cannot be among the first k in sort order, so that a task sorts fewer."""

from __future__ import annotations

COUNT_MAX = 1 << 16  # the largest supported k; above it, every row passes
BUFFERED_KEYS_MIN = 16  # the minimum number of keys that are buffered before they are sorted
BYTES_MAX = 8 << 20  # the limit on the total size of the buffered keys


class LeastKeys:
    """Filters a sequence of sort keys down to the candidates for the ``count`` smallest.

    It buffers the smallest keys seen so far. When the buffer reaches twice ``count``, it keeps the smaller half, whose
    largest key becomes the threshold for later rows. Of N rows in random order, about ``count * log(N / count)`` pass.

    Args:
        count: the number of rows requested.

    Attributes:
        bound: the threshold, or None if there is none yet. A row with this key or a greater one is dropped, because
            ``count`` earlier rows sort before it.
    """

    def __init__(self, count: int) -> None:
        # Stored fingerprints include the names of these attributes, so they must not change.
        self.count = count
        self.bound: bytes | None = None
        self._keys: list[bytes] = []
        self._size = 0
        self._holds = 0 < count <= COUNT_MAX  # whether keys are buffered at all

    def take(self, key: bytes) -> bool:
        """Records the next row's key, and returns whether the row may be among the first ``count``."""
        if self.bound is not None and key >= self.bound:
            return False
        if self._holds:
            self._keys.append(key)
            self._size += len(key)
            if len(self._keys) >= max(2 * self.count, BUFFERED_KEYS_MIN) or self._size > BYTES_MAX:
                self._tighten_bound()
        return True

    def _tighten_bound(self) -> None:
        """Keeps only the ``count`` smallest buffered keys, and makes the largest of them the threshold."""
        self._keys.sort()
        del self._keys[self.count :]
        if len(self._keys) == self.count:
            self.bound = self._keys[-1]
        self._size = sum(map(len, self._keys))
        if 2 * self._size > BYTES_MAX:  # the keys are too long to keep buffering; the current threshold remains valid
            self._holds = False
            self._keys.clear()
