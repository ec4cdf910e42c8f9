"""The events of these benchmarks (``events.c``): as a file, or as columns that a stream takes without reading text."""

from __future__ import annotations

import ctypes
import functools
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import mrcore.streaming.inputs.files
from mrcore.engine.spec import RowSource
from mrcore.kernels.values.columns import Columns

SOURCE = Path(__file__).with_name("events.c")
NAMES = ("ts", "key", "value")
BATCHES = 64
"""How many come in a read: about as many as a stream reads of a file."""
ROW_GROUP = 1 << 20


@functools.cache
def load() -> ctypes.CDLL:
    """Returns the compiled library."""
    with tempfile.TemporaryDirectory() as folder:
        library = Path(folder, "events.so")
        command = [os.environ.get("CC", "cc"), "-std=gnu11", "-O3", "-shared", "-fPIC", "-o", library, SOURCE]
        subprocess.run(command, check=True)
        loaded = ctypes.CDLL(str(library))
    number, address = ctypes.c_uint64, ctypes.c_void_p
    loaded.events_draw.argtypes = [number, ctypes.c_uint32, address, address, address]
    loaded.events_read.argtypes = [address]
    text = ctypes.c_char_p
    loaded.events_write.argtypes = [text, number, ctypes.c_uint32, text, text]
    loaded.events_sum.argtypes = [ctypes.c_char_p, address, address]
    return loaded


def write_events(path: Path, events: int, keys: int, *, has_head: bool = True) -> None:
    """Writes the events as CSV, JSON lines or Parquet, as the name says. Only CSV can have a head."""
    if path.suffix == ".parquet":
        _write_parquet(path, Events(events, keys))
        return
    head, line = ",".join(NAMES) + "\n" if has_head else "", "%u,%u,%u\n"
    if path.suffix == ".jsonl":
        head, line = "", "{" + ",".join(f'"{name}":%u' for name in NAMES) + "}\n"
    if not load().events_write(os.fsencode(path), events, keys, head.encode(), line.encode()):
        raise SystemExit(f"{path} cannot be written")


def _write_parquet(path: Path, events: Events) -> None:
    import pyarrow as pa  # only this format needs it
    import pyarrow.parquet

    types = dict(zip(NAMES, (pa.uint32(), pa.uint32(), pa.uint16()), strict=True))
    columns = {
        name: pa.Array.from_buffers(types[name], events.count, [None, pa.py_buffer(drawn)]).cast(pa.int64())
        for name, drawn in zip(NAMES, events.drawn, strict=True)
    }
    pyarrow.parquet.write_table(pa.table(columns), path, row_group_size=ROW_GROUP)


def sum_of(paths: Iterable[Path]) -> tuple[int, int]:
    """Returns how many rows some files of CSV have, and the sum of their last column."""
    rows, total = ctypes.c_uint64(), ctypes.c_uint64()
    for path in paths:
        if not load().events_sum(os.fsencode(path), ctypes.byref(rows), ctypes.byref(total)):
            raise SystemExit(f"{path} cannot be read")
    return rows.value, total.value


class Events:
    """Events in memory, which a stream reads in the place of its file.

    They are drawn before, because that takes longer than all else. A read widens them into the columns that the reader
    of a file would fill.
    """

    def __init__(self, count: int, keys: int) -> None:
        self.count, self._library = count, load()
        self.drawn = [(kind * count)() for kind in (ctypes.c_uint32, ctypes.c_uint32, ctypes.c_uint16)]
        self._library.events_draw(count, keys, *self.drawn)

    def reader(self, addresses: list[int]) -> Callable[[], int]:
        """Returns what copies the next events into columns, and returns how many."""
        reader = (ctypes.c_uint64 * (2 * len(NAMES) + 1))(*map(ctypes.addressof, self.drawn), *addresses, self.count)
        return functools.partial(self._library.events_read, reader)

    def replace_files(self) -> Callable[[], None]:
        """Has streams that begin from now on read these events. Returns what takes that back."""
        module: Any = mrcore.streaming.inputs.files
        before, module.reading_of = module.reading_of, lambda rows, memory: Generated(self, rows).open

        def take_back() -> None:
            module.reading_of = before

        return take_back


class Generated:
    """Reads events; see :func:`mrcore.streaming.worker.reading.reading_of`."""

    def __init__(self, events: Events, rows: RowSource) -> None:
        self._events, self._names = events, [column.name for column in rows.columns]

    def open(self, *_: object) -> GeneratedFile:
        """Returns the only partition."""
        return GeneratedFile(self._events, self._names)


class GeneratedFile:
    """The only partition; see :class:`mrcore.connectors.partitions.PartitionReader`.

    Args:
        names: of the columns that the program needs. The others are made, too, but nobody looks at them.
    """

    lines = None
    unreadable = 0
    has_moved = is_costly_to_leave = is_pending = needs_cut = has_own_clock = takes_turns = False
    is_at_end = False  # as far as the stream knows, there is always more

    def __init__(self, events: Events, names: list[str]) -> None:
        self._events, self.records, self.is_finished = events, 0, False
        self._columns, self._others = Columns(("int",) * len(names)), Columns(("int",) * len(NAMES))
        addresses = [
            self._columns.address(names.index(name)) if name in names else self._others.address(index)
            for index, name in enumerate(NAMES)
        ]
        self._read = events.reader(addresses)

    @property
    def rows(self) -> int:
        """How many events were read."""
        return self.records

    def cut(self, *, is_first: bool) -> bytes:
        """Returns no position: there is no file."""
        return b""

    def clock_s(self) -> float:
        """Returns the time."""
        return time.monotonic()

    def take_size(self) -> int:
        """Returns 0: no bytes are read."""
        return 0

    def read(self, now_s: float) -> Iterator[Columns]:
        """Yields the next events in batches."""
        self.is_finished = self.records == self._events.count
        for _ in range(BATCHES):
            self._columns.rows = rows = self._read()
            if not rows:
                return
            self.records += rows
            yield self._columns
