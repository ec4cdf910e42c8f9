"""Turns the pairs that users' functions yield into sorted runs within a budget.

If the job adds up integers, a table adds them before they reach the sort buffer, as in
:mod:`mrcore.engine.text.combiner`. Another table does the same for floats, if the budget has room for it. All other
values go straight into the buffer. When the buffer is full, it is written as a sorted run, and the job's aggregate or
combiner folds each group on the way.

Users' own functions depend on the order of a key's values, which a table loses. But there are two kinds of values among
which order means nothing: ints that the function only adds, and the ones of ``yield word, 1``, which are counted and
later repeated for any function. If the sample at the start of a task has only such *leading values*, a table takes the
following pairs. At the first other value, the table is emptied into the buffer, and the task goes on without it.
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
from mrcore.engine.python.spelled_sums import is_addition, is_group_sum
from mrcore.engine.python.user_code import UserErrors, leave_if_forked, raised_by_us, report_second_loop, shown_value
from mrcore.engine.python.verification import is_tried, tried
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
KEPT_SAMPLE_BYTES = 256 << 10  # of a sample that is copied; it fits the free sixteenth of the least memory
TABLE_BYTES_MIN = 2 << 20  # what a CountTable needs
RECORD_BYTES = 24  # approximate size of a pair in the buffer
# the table of floats takes an eighth of the memory, up to 32 MiB
FLOATS_SHARE = 8
FLOATS_BYTES = 32 << 20
FLOATS_MEMORY = 64 << 20  # with less memory there is no table of floats, because the buffer needs the room
# pairs that bypass the table; doubled if the next is no better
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
        self.divide(has_table=scheme.table)

    def divide(self, *, has_table: bool) -> None:
        """Adds or drops the table of ints, which must be empty. So must the buffer, if its size changes with that."""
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
        """Returns the bytes of the buffer, with or without a table of ints next to it."""
        left = self.scheme.memory - self.floats_bytes - (self.scheme.memory >> 4)
        if has_table:
            left -= self._table_bytes
        return min(max(BUFFER_BYTES, self._buffer_bytes_min), left)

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
        run: takes sorted runs.
        key_type: of the keys, as :class:`mrcore.kernels.python.codec.KeyCodec` has it; empty: the first key decides.
        keys: the codec, in place of one that is made of ``key_type``.
        is_sampled: whether it may sample its first pairs, and so find leading values. Without a combiner, the reader
            of the runs must then expect counted ones.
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
        self._verify = program.verify and is_tried(self.shuffle)
        self._is_sum = not self._verify and _is_spelled_sum(self.shuffle)
        has_user_aggregate = type(aggregate) in (Aggregate, Reduce)
        has_user_fold = has_user_aggregate or self.shuffle.combine is not None
        self._leading = None
        if is_sampled and (aggregate is None or has_user_aggregate):
            self._leading = "ints" if self._is_sum else "ones"
        # A user's function may round, so the pairs that it folds together must not depend on the worker's last task.
        takes_sample = is_sampled and not store.scheme.table and (has_user_fold or not store.has_ranges)
        uses_table = store.scheme.table or (self._leading is not None and not takes_sample)
        if not uses_table and store.buffer_bytes < store.buffer_size(has_table=False):
            store.divide(has_table=False)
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
        # see _is_folded()
        self._passes = 0
        self._added = 0
        self._bypass = BYPASS_PAIRS
        self._sample: CountTable | None = None
        # Key ranges can change only in an empty buffer. To write the sample as a run of its own changes how a user's
        # function rounds, so it is added again instead. Task 0 has that extra run, as in all releases.
        self._keeps_sample = has_user_fold and ctx.task > 0
        if takes_sample:
            self._sample = CountTable("lines", small=True)
            store.buffer.choose_ranges(self._sample, 0)
            self.writer.sample(self._sample, SAMPLE_PAIRS, KEPT_SAMPLE_BYTES if self._keeps_sample else sys.maxsize)
        self.spills = 0
        self.memory_peak = 0
        self.records = 0

    def _place(self, key: Any, partitions: int) -> int:
        assert self.shuffle.place is not None
        place = self.shuffle.place(key, partitions)
        if not hasattr(place, "__index__"):  # bool and NumPy's ints have it too
            raise TypeError(f"the partition of a key must be an int, got {type(place).__name__}")
        return operator.index(place)

    def flush_table(self) -> None:
        """Moves the keys of the full table to the buffer."""
        table = self.store.table
        assert table is not None
        if table.distinct > BYPASS_RATIO * table.tokens:
            self.writer.bypass = self._bypass
            self._bypass = min(2 * self._bypass, BYPASS_PAIRS_MAX)
        else:
            self._bypass = BYPASS_PAIRS
        self._empty_table(self.store.buffer_bytes // RECORD_BYTES)

    def _empty_table(self, records: int) -> None:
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
        """Chooses the key ranges of the sort from the first pairs, and turns to the table if it could take them all."""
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
            store.divide(has_table=True)
            self.writer.replace(store.table, store.buffer)
        store.buffer.choose_ranges(self._sample, store.buffer_bytes // RECORD_BYTES)
        store.has_ranges = True
        self._sample = None
        for block in blocks:
            for key, values in read_stored([block]):
                self.writer.add_stored(key, values)

    def leave_table(self) -> None:
        """Goes on without the table of leading values."""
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
        store.divide(has_table=False)
        self.writer.replace(None, store.buffer)
        return True

    def finish(self) -> None:
        """Writes what is left."""
        if self._floats is not None:
            self._floats.finish()
        self.writer.finish()
        self._empty_table(0)
        self._write()

    def close(self) -> None:
        """Drops the writer, whose callbacks would keep this object and its store until a garbage collection."""
        del self.writer, self.sink, self._floats

    def _write(self) -> None:
        leave_if_forked(self._pid)
        buffer = self.store.buffer
        self.memory_peak = max(self.memory_peak, self.store.memory_bytes)
        folder = None if self._is_folded() else self._folder()
        try:
            while buffer.begin_run():
                for partition in range(buffer.partitions):
                    self._write_segment(partition, folder)
        except BaseException as error:  # its record was read long ago, so the error names the key
            if folder is None or folder.failed_key is None:
                raise
            key = shown_value(self.keys.key_of(folder.failed_key[self._prefix_bytes :]))
            if isinstance(folder, BinaryFolder | StatesFolder):
                function = "combine()" if self.shuffle.aggregate is None else repr(self.shuffle.aggregate)
                with UserErrors(lambda: f"{function} of key {key}, {self._where()}"):
                    if isinstance(error.__cause__, StopIteration) and raised_by_us(error):
                        raise error.__cause__ from None  # fold_blocks(), a generator, has made it a RuntimeError
                    raise
            if isinstance(error, YieldError):
                raise UserCodeError(f"{error}: key {key}, map task {self.ctx.task}") from None
            raise
        buffer.clear()

    def _is_folded(self) -> bool:
        """Whether all that the buffer holds came from the table at once, so that no key is in it twice."""
        return self._passes == 1 and self._added == self.writer.added

    def _write_segment(self, partition: int, folder: Folder | None) -> None:
        buffer = self.store.buffer
        blocks = buffer.blocks(partition, BLOCK_SIZE)
        self.records = 0
        if folder is None:
            self.run.segment(partition, blocks, lambda: buffer.records)
        else:
            folded = fold_blocks(blocks, BLOCK_SIZE, folder, self, counted_ones=self._leading == "ones")
            self.run.segment(partition, folded, lambda: self.records)

    def _folder(self) -> Folder | None:
        """Returns what folds a group before it is written; None: groups are written as they are."""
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
            return None  # states are values
        if type(aggregate) is Reduce:
            return BinaryFolder(aggregate.function, self.values, self._is_sum)
        native = folder_of(aggregate, self.values)
        return native or StatesFolder(aggregate.fold, self.values, on_second_loop=report_second_loop)

    def _verified(self, key: Any, values: Iterable[Any]) -> Iterator[Any]:
        aggregate = self.shuffle.aggregate
        if aggregate is not None:
            return tried(self.shuffle, key, values, self.ctx, aggregate.fold)
        return tried(self.shuffle, key, values, self.ctx, lambda values: self._combined(key, values))

    def _combined(self, key: Any, values: Iterable[Any]) -> Iterator[Any]:
        assert self.shuffle.combine is not None
        pairs = elements_of_group(self.shuffle.combine(key, values, self.ctx), key, "combine", self.ctx)
        return (value_of(pair, key) for pair in pairs)


def _is_spelled_sum(shuffle: Shuffle) -> bool:
    """Whether map tasks fold values with a user's function that only adds them."""
    aggregate: object = shuffle.aggregate
    return is_addition(aggregate.function) if type(aggregate) is Reduce else is_group_sum(shuffle.combine)


def value_of(pair: Any, key: Any) -> Any:
    """Returns the value of a pair that a combiner yielded.

    Raises:
        TypeError, ValueError: it is not a pair, or its key is not that of the group.
    """
    if type(pair) is not tuple or len(pair) != 2:
        raise TypeError(f"combine() yielded {type(pair).__name__}: yield (key, value) pairs")
    if pair[0] != key or type(pair[0]) is not type(key):
        raise ValueError(
            f"combine() yielded the key {shown_value(pair[0])} in the group of {shown_value(key)}: a combiner must "
            "keep the key"
        )
    return pair[1]
