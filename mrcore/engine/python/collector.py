"""Turns the pairs that user functions yield into sorted runs, within a memory budget.

If the job sums integers, a hash table combines them before they reach the sort buffer, as in
:mod:`mrcore.engine.text.combiner`. A second table does the same for floats, if the budget allows. All other values go
straight into the buffer. A full buffer is written as a sorted run, and the job's aggregate or combiner folds each group
on the way.

User functions can depend on the order of a key's values, which a table loses. Order is irrelevant for two kinds of
values, however: ints that the function only adds, and the constant 1 of ``yield word, 1``, which can be counted and
later repeated for any function. If the sample at the start of a task has only such *leading values*, the following
pairs go into a table. At the first other value, the table is flushed into the buffer, and the task continues without
it.
"""

from __future__ import annotations

import operator
import os
import sys
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.engine.aggregates import folder_of
from mrcore.engine.aggregates.function_aggregates import Aggregate, Reduce
from mrcore.engine.aggregates.list_aggregates import Collect
from mrcore.engine.aggregates.value_aggregates import Quantile
from mrcore.engine.operators.program import Shuffle
from mrcore.engine.python.sum_detection import is_addition, is_group_sum
from mrcore.engine.python.user_code import UserErrors, exit_if_forked, raised_by_us, report_second_loop, shown_value
from mrcore.engine.python.verification import is_verifiable, verify_and_fold
from mrcore.engine.text.combiner import BUFFER_BYTES, BYPASS_RATIO, TABLE_BYTES
from mrcore.engine.value_pickles import dumps, loads
from mrcore.errors import UserCodeError
from mrcore.kernels.python.adder import AccumulatorTable, FloatAdder
from mrcore.kernels.python.chain import YieldError, elements_of_group
from mrcore.kernels.python.codec import TAG_INT, KeyCodec, ValueCodec
from mrcore.kernels.python.fold import Folder, fold_blocks
from mrcore.kernels.python.groups import read_stored
from mrcore.kernels.python.pairs import PREFIX_BYTES, PairWriter
from mrcore.kernels.python.user_folds import BinaryFolder, CombineFolder, StatesFolder
from mrcore.kernels.shuffle.combiner import CountTable
from mrcore.kernels.shuffle.sort_buffer import SortBuffer, bytes_min
from mrcore.storage.intermediate.runfile import BLOCK_SIZE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.engine.context import Context
    from mrcore.engine.operators.program import Program
    from mrcore.engine.text.combiner import Runs

SAMPLE_PAIRS = 20_000  # first pairs of a task, whose keys decide the key ranges of the sort
KEPT_SAMPLE_BYTES = 256 << 10  # limit on a sample that is copied; it fits the spare 1/16 of the smallest budget
TABLE_BYTES_MIN = 2 << 20  # the minimum size of a CountTable
RECORD_BYTES = 24  # approximate size of a pair in the buffer
# the table of floats takes an eighth of the memory, up to 32 MiB
FLOATS_SHARE = 8
FLOATS_BYTES = 32 << 20
FLOATS_MEMORY = 64 << 20  # below this budget there is no float table, because the buffer needs the memory
# Pairs that bypass the table after it combined too few keys. The number doubles each time that this repeats.
BYPASS_PAIRS = 1 << 20
BYPASS_PAIRS_MAX = 1 << 24


class StoreScheme(NamedTuple):
    """The parameters of a :class:`PairStore`."""

    partitions: int
    splitters: tuple[bytes, ...] | None
    memory: int
    table: bool
    floats: bool = False  # whether a table adds up floats


class PairStore:
    """Tables and a sort buffer, whose memory is reused from task to task."""

    def __init__(self, scheme: StoreScheme) -> None:
        self.scheme = scheme
        self.floats_bytes = min(FLOATS_BYTES, scheme.memory // FLOATS_SHARE) if scheme.floats else 0
        self.floats = AccumulatorTable() if scheme.floats else None
        self.table: CountTable | None = None
        self.buffer_bytes = 0
        self.allocate_memory(has_table=scheme.table)

    def allocate_memory(self, *, has_table: bool) -> None:
        """Adds or drops the int table, and resizes the sort buffer to the remaining memory.

        The table must be empty, and so must the buffer if its size changes.
        """
        scheme = self.scheme
        if not has_table:
            self.table = None
        elif self.table is None:
            self.table = CountTable("lines", False, self._table_bytes)
        if self.buffer_bytes != self.buffer_size(has_table=has_table):
            self.buffer_bytes = self.buffer_size(has_table=has_table)
            splitters = None if scheme.splitters is None else list(scheme.splitters)
            self.buffer = SortBuffer(self.buffer_bytes, scheme.partitions, splitters, kind="values", tag=TAG_INT)
            self.has_ranges = False  # whether the buffer's key ranges were chosen

    def buffer_size(self, *, has_table: bool) -> int:
        """Returns the size of the sort buffer in bytes, with or without an int table sharing the budget."""
        available = self.scheme.memory - self.floats_bytes - (self.scheme.memory >> 4)
        if has_table:
            available -= self._table_bytes
        return min(max(BUFFER_BYTES, self._buffer_bytes_min), available)

    @property
    def has_room_for_table(self) -> bool:
        return self._table_bytes >= TABLE_BYTES_MIN and self.buffer_size(has_table=True) >= self._buffer_bytes_min

    @property
    def _table_bytes(self) -> int:
        return min(TABLE_BYTES, self.scheme.memory * 2 // 5)

    @property
    def _buffer_bytes_min(self) -> int:
        return bytes_min(self.scheme.partitions if self.scheme.splitters is None else 1)

    @property
    def memory_bytes(self) -> int:
        """Bytes of memory in use."""
        return self.buffer.memory_bytes + sum(
            table.memory_bytes for table in (self.table, self.floats) if table is not None
        )


def scheme_of(program: Program, partitions: int, memory: int) -> StoreScheme:
    """Returns the parameters of the store that a stage's pairs need."""
    shuffle = program.shuffle
    assert isinstance(shuffle, Shuffle)
    aggregate = shuffle.aggregate
    native = None if aggregate is None else aggregate.native
    floats = native in ("sum", "mean") and memory >= FLOATS_MEMORY and not (aggregate and aggregate.ones)
    splitters = None
    if shuffle.place is not None:
        splitters = tuple(p.to_bytes(PREFIX_BYTES, "big") for p in range(1, partitions))
    return StoreScheme(partitions, splitters, memory, native == "sum", floats)


class Collector:
    """Collects the pairs of one map task; the owner of its :class:`mrcore.kernels.python.pairs.PairWriter`.

    Args:
        run: receives the sorted runs.
        where: returns the task's location, for error messages.
        key_type: the key type for :class:`mrcore.kernels.python.codec.KeyCodec`; if empty, the first key decides.
        keys: a key codec to use instead of creating one from ``key_type``.
        is_sampled: whether to sample the first pairs, which may enable the table for ints or constant 1s. Without a
            combiner, the reader of the runs must then expect repeated 1s to be stored as counts.
    """

    def __init__(
        self,
        store: PairStore,
        program: Program,
        ctx: Context,
        run: Runs,
        where: Callable[[], str],
        key_type: str = "",
        keys: KeyCodec | None = None,
        *,
        is_sampled: bool = True,
    ) -> None:
        assert isinstance(program.shuffle, Shuffle)
        self.store = store
        self.shuffle = program.shuffle
        self.ctx = ctx
        self.run = run
        self._where = where
        self._pid = os.getpid()
        self._prefix_bytes = 0 if self.shuffle.place is None else PREFIX_BYTES
        self.keys = keys or KeyCodec(key_type)
        self.values = ValueCodec(dumps, loads)
        aggregate = self.shuffle.aggregate
        self._verify = program.verify and is_verifiable(self.shuffle)
        self._is_sum = not self._verify and _combiner_only_adds(self.shuffle)
        has_user_aggregate = type(aggregate) in (Aggregate, Reduce)
        has_user_fold = has_user_aggregate or self.shuffle.combine is not None
        self._leading = None
        if is_sampled and (aggregate is None or has_user_aggregate):
            self._leading = "ints" if self._is_sum else "ones"
        # A user function may round, so the pairs that it folds together must not depend on the worker's previous task.
        takes_sample = is_sampled and not store.scheme.table and (has_user_fold or not store.has_ranges)
        uses_table = store.scheme.table or (self._leading is not None and not takes_sample)
        if not uses_table and store.buffer_bytes < store.buffer_size(has_table=False):
            store.allocate_memory(has_table=False)
        self.writer = PairWriter(
            self,
            self.keys,
            self.values,
            store.buffer,
            store.table if uses_table else None,
            ones=aggregate is not None and aggregate.ones,
            place=self._place if self.shuffle.place is not None else None,
            partitions=store.scheme.partitions,
            fold=None if aggregate is None else aggregate.native,
            leading=self._leading,
        )
        self._floats = None if store.floats is None else FloatAdder(self.writer, store.floats, store.floats_bytes)
        self.sink = self._floats or self.writer  # takes the chain's pairs
        # The number of table flushes into the current buffer, and writer.added at the first one; see _is_folded().
        self._passes = 0
        self._added = 0
        self._bypass = BYPASS_PAIRS
        self._sample: CountTable | None = None
        # Key ranges can change only while the buffer is empty. Writing the sample as a separate run would change how a
        # user function rounds, so the sample is re-added instead. Task 0 does write that run, as in all releases.
        self._keeps_sample = has_user_fold and ctx.task > 0
        if takes_sample:
            self._sample = CountTable("lines", small=True)
            store.buffer.choose_ranges(self._sample, 0)
            self.writer.sample(self._sample, SAMPLE_PAIRS, KEPT_SAMPLE_BYTES if self._keeps_sample else sys.maxsize)
        self.spills = 0
        self.memory_peak = 0
        self.records = 0

    def _place(self, key: Any, partitions: int) -> int:
        """Calls the user's partition function, and checks that it returns an int."""
        assert self.shuffle.place is not None
        partition = self.shuffle.place(key, partitions)
        if not hasattr(partition, "__index__"):  # bool and NumPy's ints have it too
            raise TypeError(f"the partition of a key must be an int, got {type(partition).__name__}")
        return operator.index(partition)

    def flush_table(self) -> None:
        """Flushes the full table into the sort buffer, and bypasses it for a while if it combined too few keys."""
        table = self.store.table
        assert table is not None
        if table.distinct > BYPASS_RATIO * table.tokens:
            self.writer.bypass = self._bypass
            self._bypass = min(2 * self._bypass, BYPASS_PAIRS_MAX)
        else:
            self._bypass = BYPASS_PAIRS
        self._empty_table(self.store.buffer_bytes // RECORD_BYTES)

    def _empty_table(self, records: int) -> None:
        """Moves the table's entries into the sort buffer, spilling as needed.

        If the buffer is empty, its key ranges are first chosen from the table, for about ``records`` pairs.
        """
        table = self.store.table
        buffer = self.store.buffer
        if table is None or not table.distinct:
            return
        if buffer.empty:
            self._passes = 0
            self._added = self.writer.added
            buffer.choose_ranges(table, max(table.distinct, records))
            self.store.has_ranges = True
        self._passes += 1
        if self._leading == "ones":
            self.writer.take_ones(table)
        else:
            buffer.take(table)
            while buffer.full:
                self.spill()
                buffer.take(table)
        self.memory_peak = max(self.memory_peak, self.store.memory_bytes)
        table.clear()

    def spill(self) -> None:
        """Writes the full buffer as a run, or only its largest bucket if that takes half of it."""
        self.spills += 1
        self.store.buffer.choose_largest()
        self._write()

    def sampled(self) -> None:
        """Ends sampling: chooses the sort's key ranges, and enables the table if it suits all sampled values."""
        assert self._sample is not None
        store = self.store
        blocks: list[bytes] = []
        if self._keeps_sample:
            while store.buffer.begin_run():
                for partition in range(store.buffer.partitions):
                    blocks += map(bytes, store.buffer.blocks(partition, BLOCK_SIZE))
            store.buffer.clear()
        else:
            self._write()
        if self.writer.is_uniform and store.has_room_for_table:
            store.allocate_memory(has_table=True)
            self.writer.replace(store.table, store.buffer)
        store.buffer.choose_ranges(self._sample, store.buffer_bytes // RECORD_BYTES)
        store.has_ranges = True
        self._sample = None
        for block in blocks:
            for key, values in read_stored([block]):
                self.writer.add_stored(key, values)

    def leave_table(self) -> None:
        """Flushes and drops the table, after a value arrived that it cannot combine."""
        self.writer.finish()
        self._empty_table(self.store.buffer_bytes // RECORD_BYTES)
        self.store.table = None
        self.writer.replace(None, self.store.buffer)

    def enlarge_buffer(self) -> bool:
        """Gives the buffer the memory of a table that was dropped. Returns False if there is none to give."""
        store = self.store
        if store.table is not None or store.buffer_bytes == store.buffer_size(has_table=False):
            return False
        self._write()
        store.allocate_memory(has_table=False)
        self.writer.replace(None, store.buffer)
        return True

    def finish(self) -> None:
        """Flushes the tables and writes the final run."""
        if self._floats is not None:
            self._floats.finish()
        self.writer.finish()
        self._empty_table(0)
        self._write()

    def close(self) -> None:
        """Drops the writer, whose callbacks would keep this object and its store until a garbage collection."""
        del self.writer, self.sink, self._floats

    def _write(self) -> None:
        """Writes the sort buffer as sorted runs, applying the combiner to each group, and clears it."""
        exit_if_forked(self._pid)
        buffer = self.store.buffer
        self.memory_peak = max(self.memory_peak, self.store.memory_bytes)
        folder = None if self._is_folded() else self._folder()
        try:
            while buffer.begin_run():
                for partition in range(buffer.partitions):
                    self._write_segment(partition, folder)
        except BaseException as error:  # the input record is no longer known, so the error names the key
            if folder is None or folder.failed_key is None:
                raise
            key = shown_value(self.keys.key_of(folder.failed_key[self._prefix_bytes :]))
            if isinstance(folder, BinaryFolder | StatesFolder):
                function = "combine()" if self.shuffle.aggregate is None else repr(self.shuffle.aggregate)
                with UserErrors(lambda: f"{function} of key {key}, {self._where()}"):
                    if isinstance(error.__cause__, StopIteration) and raised_by_us(error):
                        raise error.__cause__ from None  # the generator fold_blocks() turned it into a RuntimeError
                    raise
            if isinstance(error, YieldError):
                raise UserCodeError(f"{error}: key {key}, map task {self.ctx.task}") from None
            raise
        buffer.clear()

    def _is_folded(self) -> bool:
        """Whether the buffer holds only a single flush of the table, so that its keys are already unique."""
        return self._passes == 1 and self._added == self.writer.added

    def _write_segment(self, partition: int, folder: Folder | None) -> None:
        """Writes one partition of the sort buffer to the run, combining each group with ``folder`` if given."""
        buffer = self.store.buffer
        blocks = buffer.blocks(partition, BLOCK_SIZE)
        self.records = 0
        if folder is None:
            self.run.segment(partition, blocks, lambda: buffer.records)
        else:
            folded = fold_blocks(blocks, BLOCK_SIZE, folder, self, counted_ones=self._leading == "ones")
            self.run.segment(partition, folded, lambda: self.records)

    def _folder(self) -> Folder | None:
        """Returns the combiner that folds each group before it is written, or None to write groups unchanged."""
        aggregate: Any = self.shuffle.aggregate
        if self._verify:
            return StatesFolder(self._verified, self.values, self.keys, self._prefix_bytes, report_second_loop)
        if self.shuffle.combine is not None:
            return CombineFolder(
                self.shuffle.combine,
                self.values,
                self.keys,
                self._prefix_bytes,
                report_second_loop,
                ctx=self.ctx,
                value_of=value_of,
                is_sum=self._is_sum,
            )
        if aggregate is None or type(aggregate) is Collect or (type(aggregate) is Quantile and not aggregate.approx):
            return None  # their state is the list of values, so there is nothing to fold
        if type(aggregate) is Reduce:
            return BinaryFolder(aggregate.function, self.values, self._is_sum)
        native = folder_of(aggregate, self.values)
        return native or StatesFolder(aggregate.fold, self.values, on_second_loop=report_second_loop)

    def _verified(self, key: Any, values: Iterable[Any]) -> Iterator[Any]:
        """Folds one group while verifying the user's aggregate or combiner on it."""
        aggregate = self.shuffle.aggregate
        if aggregate is not None:
            return verify_and_fold(self.shuffle, key, values, self.ctx, aggregate.fold)
        return verify_and_fold(self.shuffle, key, values, self.ctx, lambda values: self._combined(key, values))

    def _combined(self, key: Any, values: Iterable[Any]) -> Iterator[Any]:
        """Calls the user's ``combine`` on one group, and yields the values of the resulting pairs."""
        assert self.shuffle.combine is not None
        pairs = elements_of_group(self.shuffle.combine(key, values, self.ctx), key, "combine", self.ctx)
        return (value_of(pair, key) for pair in pairs)


def _combiner_only_adds(shuffle: Shuffle) -> bool:
    """Whether map tasks fold values with a user's function that only adds them."""
    aggregate: object = shuffle.aggregate
    return is_addition(aggregate.function) if type(aggregate) is Reduce else is_group_sum(shuffle.combine)


def value_of(pair: Any, key: Any) -> Any:
    """Returns the value of a pair that a combiner yielded.

    Raises:
        TypeError, ValueError: it is not a pair, or its key is not that of the group.
    """
    if type(pair) not in (tuple, list) or len(pair) != 2:
        raise TypeError(f"combine() yielded {type(pair).__name__}: yield (key, value) pairs")
    if pair[0] != key or type(pair[0]) is not type(key):
        raise ValueError(
            f"combine() yielded the key {shown_value(pair[0])} in the group of {shown_value(key)}: a combiner must "
            "keep the key"
        )
    return pair[1]
