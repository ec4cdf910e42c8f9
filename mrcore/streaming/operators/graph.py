"""Connects the operators of a stream's program in one worker.

Rows are pushed. A batch that a source reads goes through the stateless operators at once, up to the stateful ones and
the sinks. At the end of an epoch the stateful operators close one after the other, and their rows go on in the same
way. Between the two halves of each, :meth:`OperatorGraph.close` and :meth:`OperatorGraph.emit`, workers exchange
records.
"""

from __future__ import annotations

import functools
from typing import Any, Protocol

from msgspec.structs import replace

from mrcore.engine.operators.row_spec import Clock, Explode, Lookup, Pieces
from mrcore.engine.rows.row_pipeline import IDS_SHARE
from mrcore.errors import MrcoreError
from mrcore.streaming import program as spec
from mrcore.streaming.operators.base import ROW_BITS
from mrcore.streaming.operators.functions import (
    FedRows,
    MappedResults,
    PassedLines,
    ResultFunctions,
    SourceFunctions,
    write_count,
)
from mrcore.streaming.operators.native_steps import NativeSteps
from mrcore.streaming.operators.source_entry import SourceEntry
from mrcore.streaming.state.state_file import read_state
from mrcore.windowing.times import TIME_MAX, TIME_MIN, add

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from mrcore.engine.spec import RowSource
    from mrcore.kernels.join.lookup import LookupTable
    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.streaming.operators.base import SortKeys, StatefulOperator, Take, TakeKeys
    from mrcore.streaming.operators.keyed import KeyedRows
    from mrcore.streaming.operators.sort_keys import PendingKeys

    Functions = Mapping[str, Any]
    """What operators call, by their names: functions of the user, and those that do what native code cannot."""

LEAST_BYTES = 8 << 20
RESERVED_BYTES = 16 << 20
"""Aggregates get half of a worker's memory. In a budget below 160 MiB, the other half is too little for Python, the
readers and the merges, so they take less: 20 MiB of 64."""

KEYED_RESERVED_BYTES = 32 << 20
"""Keyed operators count their merges themselves. So they get three quarters of what this leaves."""

EPOCH_ROW_BITS = 30
"""The rows that an operator makes are numbered by their epoch and their place in it."""


class Sink(Protocol):
    """Takes the rows of a :class:`mrcore.streaming.program.Sink`."""

    def input(self, number: int, *, is_read: bool) -> Take:
        """Returns what takes the batches or lines of an input, which may be rows as they are read."""


class State(Protocol):
    """Has a part of a checkpoint; see :class:`mrcore.streaming.operators.base.StatefulOperator`."""

    def write(self, path: bytes) -> Iterable[StateRun | None]: ...

    def restore(self, path: bytes, segment: int, watermark: int) -> None: ...


class OperatorGraph:
    """The operators of one worker, or of one of its parts.

    Args:
        sinks: by their names.
        memory: bytes of the worker, or of that part.
        folder: takes what does not fit.
        key_takers: for each sink whose parts are merged, by its name: takes the number of an input and sort keys.

    Attributes:
        entries: take what is read, by the numbers of the sources.
        stateful: by their names, in the order in which they close.
        states: all that has a part of a checkpoint, by the name that its runs have there.
        fed: the functions that make rows of what a source reads, by their names.
        watermarks: up to which each stateful operator has closed.
        made: how many rows each operator has given to the steps behind it; the worker resets it.
        taken: how many each stateful one has got, likewise.
    """

    def __init__(
        self,
        program: spec.Program,
        functions: Functions,
        sinks: Mapping[str, Sink],
        memory: int,
        folder: bytes,
        key_takers: Mapping[str, Callable[[int, list[bytes]], None]] = {},
    ) -> None:
        self._program = program
        self._functions = functions
        self._folder = folder
        self._memory = memory
        self._readers: dict[str, list[Take]] = {operator.name: [] for operator in program.operators}
        self._steps: list[NativeSteps] = []
        self._lines: list[PassedLines] = []
        self._later_clocks: list[Any] = []  # that give the rows of operators new times
        self._tied_inputs: list[tuple[KeyedRows, int]] = []  # whose rows may be equal in time and order
        self._is_ordered = True  # of the epoch at its end
        self._key_readers: dict[str, list[TakeKeys]] = {}  # by the name of the stateful operator
        self._keys_of_steps: dict[tuple[str, int], PendingKeys] = {}  # by the operator and the number of its input
        self._keys_of_functions: dict[str, PendingKeys] = {}
        for name, take_keys in key_takers.items():
            for number, given in enumerate(program.named[name].inputs):
                if program.source_of(given) is None:
                    self._connect_keys(program.named[name], number, functools.partial(take_keys, number))
        self.entries = {source.number: SourceEntry(source, program) for source in program.sources}
        self.stateful: dict[str, StatefulOperator] = {}
        self.states: dict[str, State] = {}
        self.fed: dict[str, FedRows] = {}
        self.watermarks = dict.fromkeys([operator.name for operator in program.stateful], TIME_MIN)
        self.made = dict.fromkeys(self.watermarks, 0)
        self.taken = dict.fromkeys(self.watermarks, 0)
        with_ids = [(source, *timed) for source in program.sources if (timed := program.clock_of_ids(source))]
        self._ids_memory = memory // 2 // IDS_SHARE if with_ids else 0
        for operator in program.operators:
            if isinstance(operator, spec.Sink):
                for number, given in enumerate(operator.inputs):
                    is_read = program.source_of(given) is not None
                    self._connect(operator, number, sinks[operator.name].input(number, is_read=is_read))
            elif isinstance(operator, spec.Functions):
                self._add_functions(operator)
            elif not isinstance(operator, spec.Source):
                self.stateful[operator.name] = self._add_stateful(operator)
                self.states[operator.name] = self.stateful[operator.name]
        self._sort_keys = {name: self._sort_keys_of(name) for name in self._key_readers}
        for source, _, clock in with_ids:
            entry = self.entries[source.number]
            self.states[source.ids_name] = entry.keep_ids(clock.within, self._ids_memory // len(with_ids), folder)
        for source in program.sources:
            self.entries[source.number].connect(self._readers[source.name])
        # The entries come first, because they take the counts of the clocks that operators run.
        self._counters: list[Callable[[], Mapping[str, int]]] = [
            *[entry.counters for entry in self.entries.values()],
            *[functools.partial(_take_untimed, clock) for clock in self._later_clocks],
            *[operator.counters for operator in self.stateful.values()],
        ]
        self._delays = [(operator, program.delays[name]) for name, operator in self.stateful.items()]

    # ---- running

    @property
    def due(self) -> int:
        """The least watermark of the sources at which rows may come out; ``TIME_MAX``: none will."""
        least = TIME_MAX
        for operator, delay in self._delays:
            least = min(least, add(operator.due, delay) if delay else operator.due)
        return least

    def use_tables(self, tables: Sequence[LookupTable]) -> None:
        """Joins later rows with these tables."""
        for steps in self._steps:
            steps.use_tables(tables)

    def counters(self) -> dict[str, int]:
        """Returns what was counted since the last call, such as ``rows_late``."""
        totals: dict[str, int] = {}
        for counter in self._counters:
            for name, count in counter().items():
                totals[name] = totals.get(name, 0) + count
        return totals

    def end_reading(self, watermark: int, latest: Mapping[int, int], *, is_ordered: bool = True) -> None:
        """Notes that the rows of an epoch were read, with the sources' watermark and their greatest event times.

        Args:
            is_ordered: as of :class:`mrcore.storage.epochs.epoch_records.Epoch`.
        """
        self._is_ordered = is_ordered
        for keyed, number in self._tied_inputs if is_ordered else ():
            keyed.break_ties(number)
        for entry in self.entries.values():
            entry.forget(watermark)
        for lines in self._lines:
            lines.end_epoch()
        for name, operator in self.stateful.items() if latest else ():
            if hasattr(operator, "last_event"):
                operator.last_event = max([latest.get(one, TIME_MIN) for one in self._program.sources_before(name)])

    def close(self, name: str, watermark: int, *, is_early: bool) -> Sequence[Iterable[Any]]:
        """Closes an operator, given the watermark of the sources. Those before it must have emitted their rows."""
        if watermark not in (TIME_MIN, TIME_MAX):
            watermark = add(watermark, -self._program.delays[name])
        self.watermarks[name] = max(self.watermarks[name], watermark)  # an upgrade may have added to its delay
        operator = self._program.named[name]
        if self._is_ordered and isinstance(operator, spec.Aggregate) and not operator.panes:
            # Another operator wants the early rows. Epochs of 0.11.0 had them here too, so their replay must.
            is_early = False
        return self.stateful[name].close(self.watermarks[name], is_early=is_early)

    def emit(self, name: str, closed: Sequence[Sequence[Iterable[Any]]], epoch: int) -> None:
        """Has an operator make the rows of what the workers have closed, and hands them on."""
        readers = self._readers[name]
        sort_keys = self._sort_keys.get(name)
        count = 0
        for batch in self.stateful[name].rows(closed):
            partition, first = divmod((epoch << EPOCH_ROW_BITS) + count, 1 << ROW_BITS)
            count += batch[0] if isinstance(batch, tuple) else batch.rows
            if sort_keys is not None and (keys := sort_keys(batch)):
                for take_keys in self._key_readers[name]:
                    take_keys(keys)
            for take in readers:
                take(batch, partition, first)
        self.made[name] += count

    def restore(self, name: str, path: bytes, segment: int, watermark: int) -> None:
        """Takes back a run of a checkpoint, given the watermark of its operator."""
        if name in self.watermarks:
            self.watermarks[name] = max(self.watermarks[name], watermark)
        self.states[name].restore(path, segment, watermark)

    # ---- building

    def _connect(self, operator: spec.OperatorSpec, number: int, take: Take) -> None:
        """Has the rows of an input go through its steps to a function."""
        given = operator.inputs[number]
        if operator.name in self.taken:
            take = functools.partial(_count, self.taken, operator.name, take)
        if self._program.adds_rows(operator, given):
            numbering = RowNumbers(take)
            self.states[f"numbers of {operator.name} {number}"] = numbering
            take = numbering.take
        if given.steps:
            columns = self._program.columns_of(given.origin)
            assert columns is not None
            if (keys := self._keys_of_steps.get((operator.name, number))) is None:
                steps = NativeSteps(columns, given.steps, are_tried=self._is_tried(given))
            else:
                from mrcore.streaming.operators.sort_keys import TracedSteps

                steps = TracedSteps(columns, given.steps, keys)
            self._steps.append(steps)
            self._note_clock(given, steps.clock)
            moves_first = isinstance(operator, spec.Aggregate)
            take = functools.partial(_run_steps, steps, take, moves_first)
        self._readers[given.origin].append(take)

    def _connect_keys(self, operator: spec.OperatorSpec, number: int, take_keys: TakeKeys) -> None:
        """Has the sort keys of the stateful operator before an input follow its rows to a function."""
        from mrcore.streaming.operators.sort_keys import PendingKeys, keeps_rows

        given = operator.inputs[number]
        origin = self._program.named[given.origin]
        if not all(map(keeps_rows, given.steps)):
            self._keys_of_steps[operator.name, number] = PendingKeys(take_keys)
            take_keys = self._keys_of_steps[operator.name, number].add
        if isinstance(origin, spec.Functions):
            assert origin.name not in self._keys_of_functions, "functions behind an operator have one reader"
            self._keys_of_functions[origin.name] = PendingKeys(take_keys)
            self._connect_keys(origin, 0, self._keys_of_functions[origin.name].add)
        elif not isinstance(origin, spec.PythonAggregate):  # all of whose rows are in one part
            self._key_readers.setdefault(origin.name, []).append(take_keys)

    def _sort_keys_of(self, name: str) -> SortKeys:
        from mrcore.streaming.operators.sort_keys import aggregate_keys

        operator = self._program.named[name]
        if isinstance(operator, spec.Aggregate):
            return aggregate_keys(operator, self._program.columns_of(name) or ())
        return self.stateful[name].sort_keys()

    def _may_tie(self, given: spec.Input) -> bool:
        """Whether an input may make several rows of one row of an operator, or give two of them one time."""
        has_functions = isinstance(self._program.named[given.origin], spec.Functions)
        has_steps = any(isinstance(step, Explode | Lookup | Clock) for step in given.steps)
        return self._program.source_of(given) is None and (has_functions or has_steps)

    def _is_tried(self, given: spec.Input) -> bool:
        """Whether the rows on which an input's first steps fail are found before these get them."""
        return isinstance(self._program.named[given.origin], spec.Source) or given.origin in self.fed

    def _note_clock(self, given: spec.Input, clock: Any) -> None:
        """Has a source turn a clock to its partitions, unless the rows have their times from another operator."""
        source = self._program.source_of(given)
        if clock is not None and source is not None:
            self.entries[source.number].add_clock(clock)
        elif clock is not None:
            self._later_clocks.append(clock)

    def _read_by(self, given: spec.Input, reader: Any) -> None:
        """Gives a source's batches to an operator that runs the steps of its input itself."""
        source = self._program.named[given.origin]
        assert isinstance(source, spec.Source)
        self.entries[source.number].add_named(reader)
        self._readers[given.origin].append(reader.take)

    def _rows_read(self, given: spec.Input) -> RowSource | None:
        """Returns the rows of a source with an input's steps. They have the columns with which the stream began."""
        source = self._program.named[given.origin]
        assert isinstance(source, spec.Source)
        return None if source.rows is None else replace(source.rows, steps=given.steps)

    def _with_rows_read(self, operator: spec.OperatorSpec) -> Any:
        functions = self._functions[operator.name]
        return functions._replace(reading=functions.reading._replace(source=self._rows_read(operator.inputs[0])))

    def _add_functions(self, operator: spec.Functions) -> None:
        (given,) = operator.inputs
        functions = self._functions[operator.name]
        forward = functools.partial(_give, self._readers[operator.name])
        if isinstance(functions, ResultFunctions):
            mapped = MappedResults(functions, self._program.columns_in(given), operator.columns, forward)
            mapped.keys = self._keys_of_functions.get(operator.name)
            self._connect(operator, 0, mapped.take)
            return
        assert isinstance(functions, SourceFunctions)
        functions = self._with_rows_read(operator)
        if operator.columns is None:
            self._lines.append(PassedLines(functions, forward, self._memory // 2))
            self._read_by(given, self._lines[-1])
            return
        readers = [one for one in self._program.operators if any(its.origin == operator.name for its in one.inputs)]
        numbers_rows = any(isinstance(reader, spec.Aggregate) for reader in readers)
        fed = FedRows(functions, operator.columns, forward, self._memory // 2, numbers_rows=numbers_rows)
        self.fed[operator.name] = fed
        self.states[operator.name] = fed
        self._read_by(given, fed)

    def _add_stateful(self, operator: spec.Stateful) -> StatefulOperator:
        share = len(self._program.stateful)
        whole = self._memory // 2 - self._ids_memory
        memory = min(whole, max(LEAST_BYTES, (whole - RESERVED_BYTES) * 5 // 4))
        if isinstance(operator, spec.Keyed):
            keyed_count = sum([isinstance(one, spec.Keyed) for one in self._program.stateful])
            of_all = (self._memory - self._ids_memory - KEYED_RESERVED_BYTES) * 3 // 4
            of_others = memory // share * (share - keyed_count)
            of_keyed = (of_all if of_all > 2 * KEYED_RESERVED_BYTES else memory) - of_others
            return self._add_keyed(operator, of_keyed // keyed_count)
        if isinstance(operator, spec.Aggregate):
            return self._add_aggregate(operator, memory // share)
        made = self._python_aggregate(operator, memory // share)
        self._read_by(operator.inputs[0], made)
        self._note_clock(operator.inputs[0], made.clock)
        return made

    def _add_keyed(self, operator: spec.Keyed, memory: int) -> StatefulOperator:
        from mrcore.streaming.operators.keyed import KeyedRows

        columns = [self._program.columns_in(given) for given in operator.inputs]
        keyed = KeyedRows(operator.step, self._functions.get(operator.name), columns, memory, self._folder)
        for number in range(len(operator.inputs)):
            self._connect(operator, number, functools.partial(keyed.take_input, number))
            if self._may_tie(operator.inputs[number]):
                self._tied_inputs.append((keyed, number))
        return keyed

    def _add_aggregate(self, operator: spec.Aggregate, memory: int) -> StatefulOperator:
        """An aggregate runs the steps of a single input itself, because its kernel can then be fused with the clock."""
        from mrcore.streaming.operators.native_sessions import NativeSessions
        from mrcore.streaming.operators.native_windows import NativeWindows
        from mrcore.streaming.operators.running_groups import RunningGroups
        from mrcore.streaming.operators.window_changes import WindowChanges

        kind: type[RunningGroups | NativeSessions | NativeWindows | WindowChanges] = RunningGroups
        if isinstance(operator.windows, Pieces):
            kind = NativeSessions
        elif operator.windows is not None:
            kind = WindowChanges if operator.panes else NativeWindows
        given = operator.inputs[0]
        has_join = any(isinstance(step, Lookup) for step in given.steps)
        is_alone = len(operator.inputs) == 1 and not self._program.adds_rows(operator, given)
        if (
            is_alone
            and self._is_tried(given)
            and not has_join
            and sum(isinstance(one, Clock) for one in given.steps) < 2
        ):
            columns = self._program.columns_of(given.origin)
            assert columns is not None
            fused = kind(operator, columns, given.steps, memory, self._folder)
            self._note_clock(given, fused.clock)
            self._readers[given.origin].append(fused.take)
            del self.taken[operator.name]  # a call to count them would show in its throughput
            return fused
        made = kind(operator, self._program.columns_in(given), (), memory, self._folder)
        for number in range(len(operator.inputs)):
            self._connect(operator, number, made.take)
        return made

    def _python_aggregate(self, operator: spec.Count | spec.PythonAggregate, memory: int) -> StatefulOperator:
        if isinstance(operator, spec.Count):
            from mrcore.streaming.operators.running_counts import RunningCounts

            del self.taken[operator.name]
            return RunningCounts(operator.keys, operator.least, memory, self._folder)
        from mrcore.streaming.operators.late_sessions import LateSessionRows
        from mrcore.streaming.operators.python_groups import PythonGroups
        from mrcore.streaming.operators.running_pairs import RunningPairs

        del self.taken[operator.name]
        if operator.kind == "groups":
            rows = self._rows_read(operator.inputs[0])
            assert rows is not None
            return PythonGroups(self._functions[operator.name], rows, memory, self._folder)
        kind = RunningPairs if operator.kind == "pairs" else LateSessionRows
        return kind(self._with_rows_read(operator), memory, self._folder)


class RowNumbers:
    """Numbers rows of which several may come of one record, so that they keep their order in each partition."""

    def __init__(self, take: Take) -> None:
        self._take = take
        self._next = 0

    def take(self, batch: Any, partition: int, first: int) -> None:
        first = max(first, self._next)
        self._next = first + batch.rows
        self._take(batch, partition, first)

    def write(self, path: bytes) -> list[StateRun]:
        return write_count(path, self._next)

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        self._next = max(self._next, int(read_state(path)))


def _run_steps(steps: NativeSteps, take: Take, moves_first: bool, batch: Any, partition: int, first: int) -> None:
    try:
        for made in steps.run(batch):
            if rows := made.rows:
                take(made, partition, first)
                first += rows if moves_first else 0
    except OverflowError as error:
        raise MrcoreError(str(error)) from error


def _give(readers: list[Take], batch: Any, partition: int, first: int) -> None:
    for take in readers:
        take(batch, partition, first)


def _take_untimed(clock: Any) -> dict[str, int]:
    count = clock.left_out
    clock.left_out = 0
    return {"rows_untimed": count} if count else {}


def _count(counts: dict[str, int], name: str, take: Take, batch: Any, partition: int, first: int) -> None:
    counts[name] += batch.rows
    take(batch, partition, first)
