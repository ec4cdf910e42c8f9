"""The event-time sort buffer: a spilling priority queue of events (:mod:`mrcore.kernels.streaming.event_records`).

Events are appended to unsorted buffers. A full buffer is sorted into an in-memory run, and the in-memory runs are
merged into a file when they exceed half of the memory budget. Runs are sorted by time, so a watermark releases a prefix
of each, at no cost for the events that remain.

A checkpoint writes only the events that are still in memory. It references older files unchanged, because a restart
skips the events that the watermark has already released.
"""

from __future__ import annotations

from mrcore.engine.keyed.runs import Run, limit_of, merged, take_before
from mrcore.kernels.streaming.sorted_records import RecordBuffer, cut_blocks
from mrcore.windowing.times import TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.keyed.runs import RunFile, RunFolder
    from mrcore.storage.epochs.epoch_records import StateRun

SORTED_BYTES_MAX = 1 << 20
"""The buffer size at which events are sorted, small enough to stay in the CPU cache."""

# Bounds on the block size of a run, which otherwise scales with the memory budget.
BLOCK_BYTES_MIN = 4 << 10
BLOCK_BYTES_MAX = 64 << 10
RUNS_MAX = 32  # separately for files and for memory; above it, the smaller half of the runs is merged
BLOCKS_PER_RUN = 4  # blocks that a file run may hold in memory during a merge


def time_key(time: int) -> bytes:
    """Returns the 8-byte key prefix of the events with this time."""
    return (time - TIME_MIN).to_bytes(8)


def time_of(key: bytes) -> int:
    """Returns the time of an event, given the key of its record."""
    return int.from_bytes(key[:8]) + TIME_MIN


def key_after_watermark(watermark: int) -> bytes | None:
    """Returns the exclusive upper key bound of the events up to a watermark, or None if there is no bound."""
    return None if watermark == TIME_MAX else time_key(watermark + 1)


class EventQueue:
    """A priority queue of events by time, which spills sorted runs to disk.

    Args:
        store: the number that tags its run files; see :data:`mrcore.engine.keyed.runs.STORES`.
        memory: the memory budget in bytes.
        buffers: the number of input buffers.

    Attributes:
        buffers: accept events in any order; call :meth:`fit` after adding some. Nearly sorted input sorts fastest, so
            each nearly sorted sequence should have its own buffer.
    """

    def __init__(self, store: int, memory: int, folder: RunFolder, buffers: int = 1) -> None:
        self._store = store
        self._folder = folder
        self._block_bytes = min(max(memory // (4 * RUNS_MAX * BLOCKS_PER_RUN), BLOCK_BYTES_MIN), BLOCK_BYTES_MAX)
        self._sorted_bytes = min(memory // (8 * buffers), SORTED_BYTES_MAX)
        self._spill_threshold = memory // 2
        self.buffers = [RecordBuffer() for _ in range(buffers)]
        self._in_memory: list[Run] = []
        self._in_files: list[Run] = []

    @property
    def size(self) -> int:
        """The total size of the queued events in bytes."""
        in_runs = sum([run.size for run in (*self._in_memory, *self._in_files)])
        return in_runs + sum([buffer.size for buffer in self.buffers])

    @property
    def first_time(self) -> int:
        """The time of the earliest event, or ``TIME_MAX`` if the queue is empty."""
        times = [buffer.least_time for buffer in self.buffers if buffer.size]
        if first_keys := [run.first for run in (*self._in_memory, *self._in_files) if run.first is not None]:
            times.append(time_of(min(first_keys)))
        return min(times, default=TIME_MAX)

    def fit(self) -> None:
        """Sorts each full buffer into a run, and spills if the in-memory runs exceed their budget."""
        for buffer in self.buffers:
            if buffer.size >= self._sorted_bytes:
                self._sort(buffer)

    def add_run(self, run: Run) -> None:
        """Adds a sorted run that is not held in memory. If there are too many, merges the smaller half into a file."""
        self._in_files.append(run)
        if len(self._in_files) > RUNS_MAX:
            self._in_files.sort(key=lambda run: -run.size)
            smaller = self._in_files[RUNS_MAX // 2 :]
            del self._in_files[RUNS_MAX // 2 :]
            self._write(smaller)

    def take(self, border: bytes | None, others: Sequence[Run] = ()) -> Iterator[tuple[bytes, bytes | None]]:
        """Removes the events with keys below ``border``, and yields them in order, merged with the runs ``others``.

        Each block is yielded with a limit: all events with smaller keys have been yielded by then. Between blocks, the
        caller may add events at or above that limit to the buffers. A border or limit of None is unbounded.
        """
        while True:
            limit = limit_of((*others, *self._in_files, *self._in_memory), border)
            # Sort a buffer only if it has an event that is due. The new run may lower the limit.
            for buffer in self.buffers:
                if buffer.size and (limit is None or time_key(buffer.least_time) < limit):
                    self._sort(buffer)
            runs = (*others, *self._in_files, *self._in_memory)
            limit = limit_of(runs, limit)
            events = take_before(runs, limit)
            self._drop_empty_runs()
            if events:
                yield events, limit
                self.fit()
            elif limit == border:
                return

    def checkpoint(self) -> list[StateRun]:
        """Spills all in-memory events, and returns the checkpoint entries of all runs."""
        for buffer in self.buffers:
            if buffer.size:
                self._sort(buffer)
        self._spill()
        return [run.file.name() for run in self._in_files if run.file is not None]

    def restore(self, file: RunFile, watermark: int) -> None:
        """Restores a run from a checkpoint, skipping the events up to the watermark."""
        run = Run.in_file(file)
        border = key_after_watermark(watermark)
        while take_before([run], limit_of([run], border)):
            pass
        if run.first is not None:
            self.add_run(run)

    def _sort(self, buffer: RecordBuffer) -> None:
        """Sorts a buffer into an in-memory run. Then spills or merges the runs if they are too large or too many."""
        self._in_memory.append(Run.in_memory(buffer.take_sorted(self._block_bytes)))
        if sum([run.size for run in self._in_memory]) > self._spill_threshold:
            self._spill()
        elif len(self._in_memory) > RUNS_MAX:
            self._in_memory.sort(key=lambda run: -run.size)
            pieces = merged(self._in_memory[RUNS_MAX // 2 :])
            blocks = [block for records in pieces for block in cut_blocks(records, self._block_bytes)[0]]
            self._in_memory[RUNS_MAX // 2 :] = [Run.in_memory(blocks)]

    def _spill(self) -> None:
        runs = self._in_memory
        self._in_memory = []
        if runs:
            self._write(runs)

    def _write(self, runs: list[Run]) -> None:
        """Merges runs into a new file run, and discards their files."""
        file = self._folder.write(self._store, merged(runs), self._block_bytes)
        for run in runs:
            if run.file is not None:
                run.file.discard()
        if file is not None:
            self.add_run(Run.in_file(file))

    def _drop_empty_runs(self) -> None:
        for run in self._in_files:
            if run.first is None and run.file is not None:
                run.file.discard()
        self._in_files = [run for run in self._in_files if run.first is not None]
        self._in_memory = [run for run in self._in_memory if run.first is not None]
