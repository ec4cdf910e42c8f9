"""What Python functions keep of each key of a stream: in a dict as far as it fits, and in sorted runs.

Spills, snapshots and the merging of runs are those of :mod:`mrcore.streaming.state.running_totals`. A record has a key
and one value, which replaces those in older runs.
"""

from __future__ import annotations

import itertools
import os
import pickle
from typing import Any, TypeVar

from mrcore.kernels.python.codec import encode_values
from mrcore.kernels.python.groups import read_groups
from mrcore.kernels.shuffle.merge import Merge, encode_bytes_record
from mrcore.storage.intermediate.runfile import BLOCK_SIZE
from mrcore.streaming.state.running_totals import TableAndRuns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from typing_extensions import Buffer

    from mrcore.storage.epochs.epoch_records import StateRun

Stored = bytes | tuple[bytes, ...]
"""The value of a key. Most keys have bytes alone, which Python's garbage collector need not look at."""
New = TypeVar("New")

VALUES = b"-values.run"
"""Ends the names of the runs in a snapshot."""
ENTRY_BYTES = 200  # two objects, and their entries in two dicts that may just have grown
# that are looked up at a time
LOOKUP_KEYS = 4096
LOOKUP_BYTES = 256 << 10


def record_of(key: bytes, value: Stored) -> bytes:
    """Returns a record that :func:`mrcore.kernels.python.groups.read_groups` reads."""
    return encode_bytes_record(key, encode_values((value,), pickle.dumps))


def blocks_of(records: Iterable[bytes]) -> Iterator[bytes]:
    """Yields records in blocks of about the size that run files have."""
    block = bytearray()
    for record in records:
        block += record
        if len(block) >= BLOCK_SIZE:
            yield bytes(block)
            block.clear()
    if block:
        yield bytes(block)


class _Table:
    """See :class:`mrcore.streaming.state.running_totals.Table`. Bytes count twice, because a snapshot copies them."""

    def __init__(self, memory: int) -> None:
        self._memory = memory
        self.room = memory
        self.values: dict[bytes, Stored] = {}
        self._changed: dict[bytes, None] = {}

    @property
    def changed(self) -> int:
        return len(self._changed)

    def set(self, key: bytes, value: Stored, *, is_change: bool = True) -> None:
        before = self.values.get(key)
        self.room -= 2 * _size(value) + (ENTRY_BYTES + 2 * len(key) if before is None else -2 * _size(before))
        self.values[key] = value
        if is_change:
            self._changed[key] = None

    def put(self, block: Buffer) -> bool:
        for key, values in read_groups([block], pickle.loads):
            if key not in self.values:
                self.set(key, values[0], is_change=False)
        return self.room >= 0

    def write(self, block_size: int, most: int) -> Iterator[list[bytes]]:
        keys = list(self._changed)
        self._changed = {}
        for at in range(0, len(keys), most):
            yield list(blocks_of(record_of(key, self.values[key]) for key in sorted(keys[at : at + most])))

    def clear(self) -> None:
        self.room = self._memory
        self.values = {}
        self._changed = {}


def _size(value: Stored) -> int:
    return len(value) if isinstance(value, bytes) else sum([len(part) + ENTRY_BYTES // 8 for part in value])


class RunningValues(TableAndRuns[_Table]):
    """The values of all keys. That of the key at work is in memory, however large it is.

    Args:
        memory: bytes that they may take.
        folder: takes what does not fit.
        is_expired: whether a value, and any that its key had before, means the same as none. Merges drop these.
    """

    def __init__(self, memory: int, folder: bytes, is_expired: Callable[[Stored], bool] | None = None) -> None:
        super().__init__(_Table(memory), "values", folder)
        self._is_expired = is_expired

    def update(
        self, changes: Iterable[tuple[bytes, New]], combine: Callable[[bytes, Stored | None, New], Stored | None]
    ) -> Iterator[tuple[bytes, Stored]]:
        """Changes the values of keys. Yields each key that has changed, with its new value.

        Args:
            changes: pairs of a key and what is new of it, sorted by key. Each key comes once.
            combine: gets a key, its value or None, and what is new. It returns the new value; None: it stays.
        """
        self._go_on(until_copied=True)
        table = self._table
        left = iter(changes)
        while some := self._next_of(left):
            while some:
                found = self._look_up([key for key, _ in some if key not in table.values])
                while some and table.room >= 0:
                    key, new = some.pop()
                    before = table.values.get(key)
                    value = combine(key, next(found) if before is None else before, new)
                    if value is not None:
                        table.set(key, value)
                        yield key, value
                if table.room < 0:
                    self._spill()

    def migrate(self, old: dict[bytes, Any], convert: Callable[[Any], Stored]) -> None:
        """Takes all keys out of the dict that a snapshot of an earlier version has."""
        moved = ((key, convert(old.pop(key))) for key in sorted(old))
        for _ in self.update(moved, lambda key, before, new: new):
            pass

    def write(self, path: bytes) -> Iterator[StateRun | None]:
        """Writes a snapshot as the base class does, into a file whose name ends with :data:`VALUES` instead."""
        return super().write(os.path.splitext(path)[0] + VALUES)

    @staticmethod
    def _next_of(changes: Iterator[tuple[bytes, Any]]) -> list[tuple[bytes, Any]]:
        """Returns the next changes, the last one first. What is new of a key is bytes, or a sequence of them."""
        some = []
        size = 0
        for key, new in itertools.islice(changes, LOOKUP_KEYS):
            some.append((key, new))
            size += len(key) + (len(new) if isinstance(new, bytes) else sum(map(len, new)))
            if size >= LOOKUP_BYTES:
                break
        return some[::-1]

    def _look_up(self, keys: list[bytes]) -> Iterator[Stored | None]:
        """Yields the value that the runs have of each key, or None. The keys descend, and their values ascend."""
        if self._is_whole or not keys:
            yield from itertools.repeat(None, len(keys))
            return
        wanted = b"".join([encode_bytes_record(key, b"") for key in reversed(keys)])
        groups = self._groups_of([filter(None, run.find(wanted)) for run in self._runs])
        group = next(groups, None)
        for key in reversed(keys):
            if group is not None and group[0] == key:
                yield group[1][0]
                group = next(groups, None)
            else:
                yield None

    def _groups_of(self, runs: list[Iterable[Buffer]]) -> Iterator[tuple[bytes, list[Stored]]]:
        """Yields each key with its values, in the order of the runs."""
        return read_groups(Merge(runs, "records", room=BLOCK_SIZE, kind="values"), pickle.loads)  # the files are ours

    def _newest(self, runs: list[Iterable[Buffer]]) -> tuple[Iterable[bytes], Callable[[], int]]:
        count = itertools.count()
        is_expired = self._is_expired
        groups = enumerate(self._groups_of(runs))  # the first one stays, because a run is never empty
        kept = (one for at, one in groups if is_expired is None or not at or not is_expired(one[1][0]))
        numbered = zip(kept, count, strict=False)
        return blocks_of(record_of(key, values[0]) for (key, values), _ in numbered), count.__next__
