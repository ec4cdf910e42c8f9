"""Turns the pairs that users' functions yield into sorted runs within a budget.

If the job adds up integers, a table adds them before they reach the sort buffer, as in
:mod:`mrcore.engine.text.combiner`. Another table does the same for floats, if the budget has room for it. All other
values go straight into the buffer. When the buffer is full, it is written as a sorted run, and the job's aggregate or
combiner folds each group on the way.
"""

from __future__ import annotations

import operator
import os
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.engine.aggregates import folder_of
from mrcore.engine.aggregates.list_aggregates import Collect
from mrcore.engine.aggregates.value_aggregates import Quantile
from mrcore.engine.operators.program import Shuffle
from mrcore.engine.python.user_code import UserErrors, leave_if_forked, report_second_loop, shown_value
from mrcore.engine.python.verification import is_tried, tried
from mrcore.engine.text.combiner import BUFFER_BYTES, BYPASS_RATIO, TABLE_BYTES
from mrcore.engine.value_pickles import dumps, loads
from mrcore.errors import UserCodeError
from mrcore.kernels.python.adder import AccumulatorTable, FloatAdder
from mrcore.kernels.python.chain import YieldError, elements_of_group
from mrcore.kernels.python.codec import TAG_INT, KeyCodec, ValueCodec
from mrcore.kernels.python.fold import Folder, fold_blocks
from mrcore.kernels.python.pairs import PREFIX_BYTES, PairWriter
from mrcore.kernels.shuffle.combiner import CountTable
from mrcore.kernels.shuffle.sort_buffer import SortBuffer, bytes_min
from mrcore.storage.intermediate.runfile import BLOCK_SIZE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from typing import TypeAlias

    from mrcore.engine.context import Context
    from mrcore.engine.operators.program import Program
    from mrcore.engine.text.combiner import Runs

    Fold: TypeAlias = Folder | Callable[[bytes, Iterable[Any]], Iterable[Any]]

SAMPLE_PAIRS = 20_000  # pairs of a process's first task, whose keys decide the key ranges of the sort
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
        table_bytes = min(TABLE_BYTES, scheme.memory * 2 // 5) if scheme.table else 0
        least = bytes_min(scheme.partitions if scheme.splitters is None else 1)
        self.floats_bytes = min(FLOATS_BYTES, scheme.memory // FLOATS_SHARE) if scheme.floats else 0
        left = scheme.memory - table_bytes - self.floats_bytes - (scheme.memory >> 4)
        self.buffer_bytes = min(max(BUFFER_BYTES, least), left)
        self.table = CountTable("lines", False, table_bytes) if scheme.table else None
        self.floats = AccumulatorTable() if scheme.floats else None
        splitters = None if scheme.splitters is None else list(scheme.splitters)
        self.buffer = SortBuffer(self.buffer_bytes, scheme.partitions, splitters, kind="values", tag=TAG_INT)
        self.has_ranges = False  # whether the buffer's key ranges were chosen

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
    ) -> None:
        assert isinstance(program.shuffle, Shuffle)
        self.store = store
        self.shuffle = program.shuffle
        self.ctx = ctx
        self.run = run
        self._where = where
        self._pid = os.getpid()
        self.keys = keys or KeyCodec(key_type)
        self.values = ValueCodec(dumps, loads)
        aggregate = self.shuffle.aggregate
        self.writer = PairWriter(
            self,
            self.keys,
            self.values,
            store.buffer,
            store.table,
            ones=aggregate is not None and aggregate.ones,
            place=self._place if self.shuffle.place is not None else None,
            partitions=store.scheme.partitions,
            fold=None if aggregate is None else aggregate.native,
        )
        self._floats = None if store.floats is None else FloatAdder(self.writer, store.floats, store.floats_bytes)
        self.sink = self._floats or self.writer  # takes the chain's pairs
        self._verify = program.verify and is_tried(self.shuffle)
        # see _is_folded()
        self._passes = 0
        self._added = 0
        self._bypass = BYPASS_PAIRS
        self._sample: CountTable | None = None
        if not store.has_ranges and store.table is None:
            self._sample = CountTable("lines", small=True)
            self.writer.sample(self._sample, SAMPLE_PAIRS)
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
        """Chooses the key ranges of the sort from the keys of the first pairs, once the buffer has been written."""
        assert self._sample is not None
        self._write()
        self.store.buffer.choose_ranges(self._sample, self.store.buffer_bytes // RECORD_BYTES)
        self.store.has_ranges = True
        self._sample = None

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
        fold = None if self._is_folded() else self._fold()
        try:
            while buffer.begin_run():
                for p in range(buffer.partitions):
                    self._write_segment(p, fold)
        except YieldError as error:  # its record was read long ago, so the error names the key
            if error.key is None:
                raise
            raise UserCodeError(f"{error}: key {shown_value(self._key(error.key))}, map task {self.ctx.task}") from None
        buffer.clear()

    def _is_folded(self) -> bool:
        """Whether all that the buffer holds came from the table at once, so that no key is in it twice."""
        return self._passes == 1 and self._added == self.writer.added

    def _write_segment(self, partition: int, fold: Fold | None) -> None:
        buffer = self.store.buffer
        self.records = 0
        if fold is None:
            self.run.segment(partition, buffer.blocks(partition, BLOCK_SIZE), lambda: buffer.records)
        else:
            blocks = fold_blocks(
                buffer.blocks(partition, BLOCK_SIZE), BLOCK_SIZE, fold, self.values, self, report_second_loop
            )
            self.run.segment(partition, blocks, lambda: self.records)

    def _fold(self) -> Fold | None:
        """Returns what folds a group before it is written; None: groups are written as they are."""
        aggregate: Any = self.shuffle.aggregate
        if aggregate is None:
            return None if self.shuffle.combine is None else self._combine
        if type(aggregate) is Collect or (type(aggregate) is Quantile and not aggregate.approx):  # states are values
            return None
        return folder_of(aggregate, self.values) or self._aggregate

    def _key(self, data: bytes) -> Any:
        return self.keys.key_of(data[PREFIX_BYTES:] if self.shuffle.place is not None else data)

    def _aggregate(self, data: bytes, values: Iterable[Any]) -> Iterator[Any]:
        aggregate = self.shuffle.aggregate
        assert aggregate is not None
        try:
            states = (
                aggregate.fold(values)
                if not self._verify
                else tried(self.shuffle, self._key(data), values, self.ctx, aggregate.fold)
            )
            for state in states:
                try:
                    yield state
                except GeneratorExit:  # the state could not be written, which is no error of the function's
                    return
        except BaseException:  # entering a context for each group would take longer than most folds
            with UserErrors(lambda: f"{aggregate!r} of key {shown_value(self._key(data))}, {self._where()}"):
                raise

    def _combine(self, data: bytes, values: Iterable[Any]) -> Iterator[Any]:
        key = self._key(data)
        try:
            made = (
                self._combined(key, values)
                if not self._verify
                else tried(self.shuffle, key, values, self.ctx, lambda values: self._combined(key, values))
            )
            for value in made:
                try:
                    yield value
                except GeneratorExit:  # as above
                    return
        except BaseException:
            with UserErrors(lambda: f"combine() of key {shown_value(key)}, {self._where()}"):
                raise

    def _combined(self, key: Any, values: Iterable[Any]) -> Iterator[Any]:
        assert self.shuffle.combine is not None
        pairs = elements_of_group(self.shuffle.combine(key, values, self.ctx), key, "combine", self.ctx)
        return (value_of(pair, key) for pair in pairs)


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
