"""Pairs of a stream that has no windows, by Python functions: each epoch gives the keys to which values have come.

The pairs of an epoch are collected and folded as a map task of a batch job does it, and the results are made as by its
reduce tasks. So both are the same, errors included. What aggregates store of the keys is in a
:class:`mrcore.streaming.state.running_values.RunningValues`.

Every worker runs the functions on its partitions and folds their pairs. The first one keeps all keys and makes the
results, because the first values of an epoch decide how all its lines are spelled.
"""

from __future__ import annotations

import itertools
import pickle
from typing import Any, NamedTuple, cast

from mrcore.engine.aggregates import folder_of
from mrcore.engine.aggregates.list_aggregates import Collect
from mrcore.engine.aggregates.value_aggregates import Quantile
from mrcore.engine.context import Context
from mrcore.engine.operators.program import Shuffle
from mrcore.engine.python.collector import Collector, PairStore, scheme_of
from mrcore.engine.python.literals import literal
from mrcore.engine.python.user_code import UserCode, shown_value
from mrcore.engine.value_pickles import dumps, loads
from mrcore.errors import UserCodeError
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.codec import KeyCodec, ValueCodec
from mrcore.kernels.python.groups import read_groups, read_stored
from mrcore.kernels.python.key_types import KeyTypeError, common_kinds, show_kinds
from mrcore.kernels.python.output import Output
from mrcore.kernels.python.reduce import Reducer
from mrcore.kernels.shuffle.merge import encode_bytes_record, put_before
from mrcore.streaming.operators.base import StatefulOperator
from mrcore.streaming.operators.element_input import ElementInput, Reading
from mrcore.streaming.state.changes import Changes
from mrcore.streaming.state.running_values import VALUES, RunningValues, blocks_of, record_of
from mrcore.streaming.state.sorted_runs import runs_in
from mrcore.streaming.state.state_file import read_state, write_state
from mrcore.streaming.worker import bad_rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.streaming.state.running_values import Stored

PLACE_BYTES = 4
"""A key begins with the number of its partition until its values are with those of before. From then on, what an
aggregate has stored of each partition does."""
GROUPS_A_CALL = 1000


class PairFunctions(NamedTuple):
    """What becomes of text or rows.

    Attributes:
        reading: has the functions of the only stage of a batch job that does the same.
        is_once: a key comes out once.
        types: of the columns of the text that comes out, if the first values of an epoch are not to decide.
    """

    reading: Reading
    is_once: bool = False
    types: tuple[str, ...] = ()


class _Summary(bytes):
    """What a worker tells all others at a cut: a pickle of the type of its keys, and of the partitions with pairs."""


class RunningPairs(StatefulOperator):
    """The operator of any such program; see :class:`mrcore.streaming.operators.base.StatefulOperator`.

    Args:
        memory: bytes that it may hold.
        folder: takes what does not fit.
    """

    is_in_first_part = True

    def __init__(self, functions: PairFunctions, memory: int, folder: bytes) -> None:
        self._functions = functions
        self._program = functions.reading.program
        self._memory = memory // 2
        self._changes = Changes(memory // 8, folder, kind="values")
        self._store = PairStore(scheme_of(self._program, 1, self._memory))
        self._values = ValueCodec(dumps, loads)
        self._stored = RunningValues(memory * 3 // 8, folder)
        assert isinstance(self._program.shuffle, Shuffle)
        self._shuffle = self._program.shuffle
        self._aggregate = cast("Any", self._program.shuffle.aggregate)
        self._folder = None if self._aggregate is None else folder_of(self._aggregate, self._values)
        # The order of values means nothing to sums. To others it may, so those of several files stay apart.
        self._has_order = self._aggregate is None or self._aggregate.native not in ("sum", "mean")
        self._place = b""
        self._places: dict[bytes, None] = {}  # of the epoch
        self._begin("")

    def _begin(self, key_type: str) -> None:
        """Makes what collects pairs, whose keys are of this type; empty: the first key decides."""
        ctx = Context(0, "map", lambda kind, text: None)
        # A sample would be outside of the budget.
        self._collector = Collector(
            self._store, self._program, ctx, self, lambda: self._input.where(), key_type, is_sampled=False
        )
        self._input = ElementInput(self._functions.reading, self._collector.sink, self._memory)

    # ---- reading ------------------------------------------------------------------------------------

    def take(self, batch: Any, partition: int, first: int) -> None:
        """See :class:`mrcore.streaming.operators.base.StatefulOperator`, as for the other methods."""
        place = (partition if self._has_order else 0).to_bytes(PLACE_BYTES, "big")
        if place != self._place:
            self._collect()
            self._place = place
        self._input.take(batch, self.source, first)

    def _collect(self) -> None:
        with UserCode(self._input.where, self._memory):
            self._collector.finish()

    def segment(self, partition: int, blocks: Iterable[memoryview | bytes], count: Callable[[], int]) -> None:
        """Takes a sorted run of pairs; see :class:`mrcore.engine.text.combiner.Runs`."""
        self._places[self._place] = None
        self._changes.segment(partition, (put_before(block, self._place) for block in blocks), count)

    def close(self, watermark: int, *, is_early: bool) -> Sequence[Iterable[Buffer]]:
        self._collect()
        summary = _Summary(pickle.dumps((self._collector.keys.type, self._places)))
        self._places = {}
        return self._changes.take(), [summary]

    def divide(self, block: Buffer, parts: int, segment_partition: int | None = None) -> tuple[bytes, list[int]]:
        if isinstance(block, _Summary):
            return block * parts, [len(block)] * parts
        records = bytes(block)
        return records, [len(records)] + [0] * (parts - 1)

    def _widen_keys(self, key_type: str) -> None:
        """Makes the type of the keys include another one. No pairs may be waiting in the collector."""
        own_type = self._collector.keys.type
        try:
            common_type = common_kinds(own_type, key_type)
        except KeyTypeError as remedy:
            raise UserCodeError(
                f"some partitions have keys of type {show_kinds(own_type)}, and others of type {show_kinds(key_type)}: "
                f"{remedy}, or start once with one worker and skip_bad=, so that the first key decides"
            ) from None
        if common_type != own_type:
            self._begin(common_type)

    # ---- results ------------------------------------------------------------------------------------

    def rows(self, closed: Sequence[Sequence[Iterable[Buffer]]]) -> Iterator[tuple[int, Buffer]]:
        changes, summaries = closed
        places: dict[bytes, None] = {}
        for key_type, worker_places in map(pickle.loads, itertools.chain.from_iterable(summaries)):
            self._widen_keys(key_type)
            places |= worker_places
        if not changes:
            return
        program = self._program
        made = list[bytes]()
        output = Output(
            lambda text: made.append(bytes(text)),
            self._values,
            columns=program.columns,
            literal=literal,
            types=self._functions.types,
        )
        reducer = Reducer(
            blocks_of(self._records(self._changes.merged(changes), len(places))),
            KeyCodec(self._collector.keys.type),
            self._values,
            Chain(program.after, output, self._input.ctx),
            output,
            fold=self._folder or (self._aggregate and self._aggregate.result),
            each=self._shuffle.each,
        )
        has_more = True
        told = 0
        while has_more:
            has_more = self._reduce(reducer)
            if not has_more:
                output.finish()
            if made:
                yield output.records - told, b"".join(made)
                told = output.records
                made.clear()

    def _reduce(self, reducer: Reducer) -> bool:
        """Makes the results of some keys, or skips one on which a function fails. Returns whether there are more."""
        bad = bad_rows.current()
        before = reducer.records
        try:
            with UserCode(lambda: f"key {shown_value(reducer.key)}", self._memory):
                has_more = reducer.run(GROUPS_A_CALL)
        except UserCodeError as error:
            reason = bad_rows.reason_of(error, f"key {shown_value(reducer.key)}")
            if reason == str(error):  # stored values could not be merged, which has ended the reducer's input
                raise
            bad.results += reducer.records - before
            bad.skip_result({"key": shown_value(reducer.key)}, error, reason)
            return True
        bad.results += reducer.records - before
        return has_more

    def _by_key(self, changes: Iterable[Buffer], place_count: int) -> Iterator[tuple[bytes, list[bytes]]]:
        """Yields the keys that have got values, in their order, with those of each partition behind its number."""
        placed = ((key[PLACE_BYTES:], [key[:PLACE_BYTES] + values]) for key, values in read_stored(changes))
        if place_count < 2:
            yield from placed
            return
        for _, of_place in itertools.groupby(placed, lambda one: one[1][0][:PLACE_BYTES]):
            for block in blocks_of(record_of(key, parts[0]) for key, parts in of_place):
                self._changes.add(block)
        yield from read_groups(self._changes.take())

    def _with(self, key: bytes, before: Stored | None, new: list[bytes]) -> Stored | None:
        """Returns what is stored of a key that has got values; None: it has no result."""
        if before is None:
            return new[0] if len(new) == 1 else tuple(new)
        if self._functions.is_once:
            return None
        held = {part[:PLACE_BYTES]: part[PLACE_BYTES:] for part in _parts_of(before)}
        for part in new:
            place = part[:PLACE_BYTES]
            values = part[PLACE_BYTES:]
            held[place] = self._merged(key, held[place] + values) if place in held else values
        made = tuple([one + held[one] for one in sorted(held)])
        return made if len(made) > 1 else made[0]

    def _merged(self, key: bytes, values: bytes) -> bytes:
        """Returns what an aggregate stores in the place of several stored values."""
        aggregate = self._aggregate
        if self._folder is not None:
            return self._folder.fold(values)
        if aggregate is None or type(aggregate) in (Collect, Quantile):  # which store all values
            return values
        with UserCode(lambda: f"{aggregate!r} of key {shown_value(key)}", self._memory):
            found: bytes = aggregate.encode(aggregate.decode(values))
        return found

    def _records(self, changes: Iterable[Buffer], place_count: int) -> Iterator[bytes]:
        """Adds new values to those of before. Yields records with all that is stored of the keys that have results."""
        for key, held in self._stored.update(self._by_key(changes, place_count), self._with):
            for part in _parts_of(held):
                yield encode_bytes_record(key, part[PLACE_BYTES:])

    # ---- snapshots ----------------------------------------------------------------------------------

    def write(self, path: bytes) -> Iterator[StateRun | None]:
        write_state(path, pickle.dumps((self._collector.keys.type, {}), pickle.HIGHEST_PROTOCOL))
        yield from runs_in(path, 1)
        yield from self._stored.write(path)

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        if path.endswith(VALUES):
            self._stored.restore(path, segment)
            return
        key_type, stored = pickle.loads(read_state(path))  # the file is ours; up to version 3, it has all keys
        self._stored.migrate(stored, lambda held: held)
        self._widen_keys(key_type)

    def restore_types(self, path: bytes) -> None:
        if not path.endswith(VALUES):
            self._widen_keys(pickle.loads(read_state(path))[0])


def _parts_of(stored: Stored) -> tuple[bytes, ...]:
    return (stored,) if isinstance(stored, bytes) else stored
