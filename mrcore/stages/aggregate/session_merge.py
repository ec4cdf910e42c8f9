"""The reduce task that merges partial sessions ("pieces") into sessions, and shuffles these to the next stage.

The merge delivers the partial sessions in key order, but the result must be ordered by session end. So the task sorts
the sessions into run files, as a map task would, and the next stage's reduce tasks merge these files.
"""

from __future__ import annotations

from mrcore.engine.column_names import PIECE_KEY
from mrcore.engine.minimum_memory import SESSION_SHARES
from mrcore.engine.rows.group_layout import layout_of
from mrcore.engine.shuffle.reduce_input import open_merge
from mrcore.engine.spec import FindSessions, GroupRows, NumberOnly, ShuffleWrite, TaskResult
from mrcore.engine.text.combiner import BUFFER_BYTES
from mrcore.errors import BudgetError
from mrcore.kernels.groupby.grouping import States
from mrcore.kernels.shuffle.sort_buffer import SortBuffer, bytes_min
from mrcore.kernels.streaming.sessions import SessionWriter
from mrcore.storage.intermediate.runfile import BLOCK_SIZE, RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec

RECORD_BYTES = 32  # approximate size of a session in the buffer


def run_session_merge(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a reduce task that merges partial sessions into sessions, and writes them as sorted runs.

    See :func:`mrcore.engine.task.run_task`.
    """
    env.drop()
    groups, find_sessions = spec.operators
    assert isinstance(groups, GroupRows) and isinstance(find_sessions, FindSessions)
    # A map task guessed a CSV row boundary wrong, so the map tasks will run again.
    if isinstance(spec.target, NumberOnly):
        return TaskResult(spec.task, env.output, 0, 0, 0, 0, doubt="quotes")
    layout = layout_of(groups.grouping)
    share_bytes = spec.memory // SESSION_SHARES
    states = States(layout.states)
    key_count = len(groups.grouping.by) - len(PIECE_KEY)
    writer = SessionWriter(key_count, states, find_sessions.gap, share_bytes, apart=bool(layout.series))
    with open_merge(spec, env, share_bytes, "states", states) as merging:
        merge = merging.final("records", None)
        sessions = _SortedSessions(spec, env, writer, share_bytes)
        with sessions.run as run:
            try:
                for block in merge:
                    sessions.take(lambda buffer, block=block: writer.read(block, buffer))  # type: ignore[misc]
                    env.progress(0)
                sessions.take(writer.finish)
            except MemoryError as error:
                raise BudgetError(f"{error}: raise --memory, or lower -j") from error
            sessions.write()
    counters = (("rows_late", writer.late),) if writer.late else ()
    return TaskResult(
        spec.task,
        env.output,
        merging.bytes_in,
        run.size,
        merge.records_in,
        run.records,
        run.check,
        spills=sessions.spills,
        passes=merging.passes,
        merged_bytes=merging.merged_bytes,
        memory=merging.memory_peak + writer.memory_bytes + sessions.memory_peak,
        counters=counters,
        samples=run.samples,
    )


class _SortedSessions:
    """A sort buffer for sessions, which is written as sorted runs when it is full."""

    def __init__(self, spec: TaskSpec, env: TaskEnv, writer: SessionWriter, memory: int) -> None:
        target = spec.target
        assert isinstance(target, ShuffleWrite)
        splitters = None if target.splitters is None else list(target.splitters)
        self.run = RunWriter(
            env.output,
            target.partitions,
            kind="states",
            sync=spec.sync,
            disk=env.disk,
            samples=target.samples,
            seed=spec.task,
        )
        self.spills = 0
        self.memory_peak = 0
        self._writer = writer
        self._has_ranges = False
        self._buffer_bytes = min(max(BUFFER_BYTES, bytes_min(target.partitions)), memory)
        self._buffer = SortBuffer(self._buffer_bytes, target.partitions, splitters, kind="values")

    def take(self, add: Callable[[SortBuffer], bool]) -> None:
        """Calls ``add`` to add sessions to the sort buffer, spilling and retrying whenever it returns False."""
        while not add(self._buffer):
            self.spills += 1
            self._buffer.choose_largest()
            self.write()
        if self._writer.sampled and not self._has_ranges:
            # Choose the buffer's key ranges once, from the first sessions. The buffer must be empty for this.
            self.write()
            self._writer.choose_ranges(self._buffer, self._buffer_bytes // RECORD_BYTES)
            self._has_ranges = True

    def write(self) -> None:
        """Writes the buffer as sorted runs, and empties it."""
        buffer = self._buffer
        self.memory_peak = max(self.memory_peak, buffer.memory_bytes)
        while buffer.begin_run():
            for partition in range(buffer.partitions):
                self.run.segment(partition, buffer.blocks(partition, BLOCK_SIZE), lambda: buffer.records)
        buffer.clear()
