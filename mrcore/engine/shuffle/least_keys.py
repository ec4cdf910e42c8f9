"""Tells which rows of a task may be among the first ones in an order, so that it need not sort the others."""

from __future__ import annotations

COUNT_MAX = 1 << 16  # of rows that are wanted: with more, every row may be among them
LEAST_HELD = 16  # keys that are held before they are looked through
BYTES_MAX = 8 << 20  # of keys that are held


class LeastKeys:
    """Looks at the sort keys of rows, one after the other.

    It holds the least keys that it has seen. When there are twice as many as are wanted, it keeps the better half, and
    later rows must be less than the last of these. So of N rows in random order, about ``count * log(N / count)`` pass.

    Args:
        count: how many rows are wanted.

    Attributes:
        bound: a row whose key is not less than this one is out, because ``count`` rows before it come first; None: no
            such key is known.
    """

    def __init__(self, count: int) -> None:
        self.count = count
        self.bound: bytes | None = None
        self._keys: list[bytes] = []
        self._size = 0
        self._holds = 0 < count <= COUNT_MAX

    def take(self, key: bytes) -> bool:
        """Whether the next row, which has this key, may be among the first ones."""
        if self.bound is not None and key >= self.bound:
            return False
        if self._holds:
            self._keys.append(key)
            self._size += len(key)
            if len(self._keys) >= max(2 * self.count, LEAST_HELD) or self._size > BYTES_MAX:
                self._look_through()
        return True

    def _look_through(self) -> None:
        self._keys.sort()
        del self._keys[self.count :]
        if len(self._keys) == self.count:
            self.bound = self._keys[-1]
        self._size = sum(map(len, self._keys))
        if 2 * self._size > BYTES_MAX:  # the keys are too long to hold so many; what is known of the bound stays true
            self._holds = False
            self._keys.clear()
