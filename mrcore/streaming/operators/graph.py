"""Connects the operators of a stream's program in one worker.

Execution is push-based. A batch from a source passes through the stateless operators immediately, until it reaches a
stateful operator or a sink. At the end of an epoch the stateful operators run in order, and their rows are pushed on in
the same way. Each runs in two phases, :meth:`OperatorGraph.close` and :meth:`OperatorGraph.emit`, between which the
workers exchange records.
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
    MappedResults,
    ResultFunctions,
    SourceFunctionLines,
    SourceFunctionRows,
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
    """The Python code of each operator, by operator name: user functions, and fallbacks for native code."""

AGGREGATE_BYTES_MIN = 8 << 20
RESERVED_BYTES = 16 << 20
"""Aggregates get half of a worker's memory. In a budget below 160 MiB, the other half is too little for Python, the
readers and the merges, so they take less: 20 MiB of 64."""

KEYED_RESERVED_BYTES = 32 << 20
"""Keyed operators account for their own merges, so they get three quarters of the memory beyond this reserve."""

EPOCH_ROW_BITS = 30
"""An operator's output rows are numbered by epoch, with this many bits for the row's index within the epoch."""


class Sink(Protocol):
    """Takes the rows of a :class:`mrcore.streaming.program.Sink`."""

    def input(self, number: int, *, is_read: bool) -> Take:
        """Returns the consumer for input ``number``. ``is_read`` means that the rows come straight from a source."""


class State(Protocol):
    """An object with checkpointed state; see :class:`mrcore.streaming.operators.base.StatefulOperator`."""

    def write(self, path: bytes) -> Iterable[StateRun | None]: ...

    def restore(self, path: bytes, segment: int, watermark: int) -> None: ...


class OperatorGraph:
    """The running operators of one worker, or of one of its key groups (parts).

    Args:
        sinks: the sinks, by name.
        memory: the memory budget in bytes.
        folder: the spill directory.
        key_takers: by name of each sink whose parts are merged, a function that receives an input number and sort keys.

    Attributes:
        entries: the entry point of each source, by source number.
        stateful: the stateful operators by name, in the order in which they close.
        states: all checkpointed objects, by their name in checkpoints.
        fed: the function operators that turn a source's elements into rows, by name.
        watermarks: the watermark up to which each stateful operator has closed.
        rows_emitted: the number of rows that each stateful operator has emitted. The worker resets it.
        rows_received: the number of rows that each stateful operator has received. The worker resets it.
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
        self._lines: list[SourceFunctionLines] = []
        self._later_clocks: list[Any] = []  # clocks that assign new event times to operator results
        self._tied_inputs: list[tuple[KeyedRows, int]] = []  # inputs whose rows may tie in time and order
        self._is_ordered = True  # applies to the epoch that is being closed
        self._key_readers: dict[str, list[TakeKeys]] = {}  # by the name of the stateful operator
        self._keys_of_steps: dict[tuple[str, int], PendingKeys] = {}  # by the operator and the number of its input
        self._keys_of_functions: dict[str, PendingKeys] = {}
        for name, take_keys in key_takers.items():
            for number, edge in enumerate(program.named[name].inputs):
                if program.source_of(edge) is None:
                    self._connect_keys(program.named[name], number, functools.partial(take_keys, number))
        self.entries = {source.number: SourceEntry(source, program) for source in program.sources}
        self.stateful: dict[str, StatefulOperator] = {}
        self.states: dict[str, State] = {}
        self.fed: dict[str, SourceFunctionRows] = {}
        self.watermarks = dict.fromkeys([operator.name for operator in program.stateful], TIME_MIN)
        self.rows_emitted = dict.fromkeys(self.watermarks, 0)
        self.rows_received = dict.fromkeys(self.watermarks, 0)
        deduplicated_sources = [
            (source, *edge_and_clock) for source in program.sources if (edge_and_clock := program.clock_of_ids(source))
        ]
        self._ids_memory = memory // 2 // IDS_SHARE if deduplicated_sources else 0
        for operator in program.operators:
            if isinstance(operator, spec.Sink):
                for number, edge in enumerate(operator.inputs):
                    is_read = program.source_of(edge) is not None
                    self._connect(operator, number, sinks[operator.name].input(number, is_read=is_read))
            elif isinstance(operator, spec.Functions):
                self._add_functions(operator)
            elif not isinstance(operator, spec.Source):
                self.stateful[operator.name] = self._add_stateful(operator)
                self.states[operator.name] = self.stateful[operator.name]
        self._sort_keys = {name: self._sort_keys_of(name) for name in self._key_readers}
        for source, _, clock in deduplicated_sources:
            entry = self.entries[source.number]
            self.states[source.ids_name] = entry.keep_ids(
                clock.within, self._ids_memory // len(deduplicated_sources), folder
            )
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
        """The lowest source watermark at which any operator may emit rows, or ``TIME_MAX`` if none are pending."""
        earliest = TIME_MAX
        for operator, delay in self._delays:
            earliest = min(earliest, add(operator.due, delay) if delay else operator.due)
        return earliest

    def use_tables(self, tables: Sequence[LookupTable]) -> None:
        """Joins later rows with these tables."""
        for steps in self._steps:
            steps.use_tables(tables)

    def counters(self) -> dict[str, int]:
        """Returns the counts since the last call, such as ``rows_late``."""
        totals: dict[str, int] = {}
        for counter in self._counters:
            for name, count in counter().items():
                totals[name] = totals.get(name, 0) + count
        return totals

    def end_reading(self, watermark: int, latest: Mapping[int, int], *, is_ordered: bool = True) -> None:
        """Ends an epoch's read phase, given the sources' watermark and the greatest event time of each source.

        Args:
            is_ordered: as in :class:`mrcore.storage.epochs.epoch_records.Epoch`.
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
                operator.last_event = max(
                    [latest.get(source, TIME_MIN) for source in self._program.sources_before(name)]
                )

    def close(self, name: str, watermark: int, *, is_early: bool) -> Sequence[Iterable[Any]]:
        """Closes an operator's windows up to the sources' watermark, and returns the records for :meth:`emit`.

        All upstream operators must have emitted their rows.
        """
        if watermark not in (TIME_MIN, TIME_MAX):
            watermark = add(watermark, -self._program.delays[name])
        self.watermarks[name] = max(self.watermarks[name], watermark)  # an upgrade may have added to its delay
        operator = self._program.named[name]
        if self._is_ordered and isinstance(operator, spec.Aggregate) and not operator.panes:
            # The early firing is for another operator. Epochs of 0.11.0 fired here too, so their replay still does.
            is_early = False
        return self.stateful[name].close(self.watermarks[name], is_early=is_early)

    def emit(self, name: str, closed: Sequence[Sequence[Iterable[Any]]], epoch: int) -> None:
        """Computes an operator's results from the records that the workers closed, and pushes them downstream."""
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
        self.rows_emitted[name] += count

    def restore(self, name: str, path: bytes, segment: int, watermark: int) -> None:
        """Loads one run of a checkpoint, given the watermark of its operator."""
        if name in self.watermarks:
            self.watermarks[name] = max(self.watermarks[name], watermark)
        self.states[name].restore(path, segment, watermark)

    # ---- building

    def _connect(self, operator: spec.OperatorSpec, number: int, take: Take) -> None:
        """Routes the rows of an operator's input ``number`` through that input's steps to ``take``."""
        edge = operator.inputs[number]
        if operator.name in self.rows_received:
            take = functools.partial(_count, self.rows_received, operator.name, take)
        if self._program.adds_rows(operator, edge):
            numbering = RowNumbers(take)
            self.states[f"numbers of {operator.name} {number}"] = numbering
            take = numbering.take
        if edge.steps:
            columns = self._program.columns_of(edge.origin)
            assert columns is not None
            if (keys := self._keys_of_steps.get((operator.name, number))) is None:
                steps = NativeSteps(columns, edge.steps, are_tried=self._is_prechecked(edge))
            else:
                from mrcore.streaming.operators.sort_keys import TracedSteps

                steps = TracedSteps(columns, edge.steps, keys)
            self._steps.append(steps)
            self._note_clock(edge, steps.clock)
            advances_first = isinstance(operator, spec.Aggregate)
            take = functools.partial(_run_steps, steps, take, advances_first)
        self._readers[edge.origin].append(take)

    def _connect_keys(self, operator: spec.OperatorSpec, number: int, take_keys: TakeKeys) -> None:
        """Routes the upstream stateful operator's sort keys along an input, in step with its rows, to ``take_keys``."""
        from mrcore.streaming.operators.sort_keys import PendingKeys, keeps_rows

        edge = operator.inputs[number]
        origin = self._program.named[edge.origin]
        if not all(map(keeps_rows, edge.steps)):
            self._keys_of_steps[operator.name, number] = PendingKeys(take_keys)
            take_keys = self._keys_of_steps[operator.name, number].add
        if isinstance(origin, spec.Functions):
            assert origin.name not in self._keys_of_functions, "expected only one reader of these functions' results"
            self._keys_of_functions[origin.name] = PendingKeys(take_keys)
            self._connect_keys(origin, 0, self._keys_of_functions[origin.name].add)
        # A Python aggregate emits all rows in one part, so needs no keys.
        elif not isinstance(origin, spec.PythonAggregate):
            self._key_readers.setdefault(origin.name, []).append(take_keys)

    def _sort_keys_of(self, name: str) -> SortKeys:
        from mrcore.streaming.operators.sort_keys import aggregate_keys

        operator = self._program.named[name]
        if isinstance(operator, spec.Aggregate):
            return aggregate_keys(operator, self._program.columns_of(name) or ())
        return self.stateful[name].sort_keys()

    def _may_tie(self, edge: spec.Input) -> bool:
        """Whether an input may expand an operator's row into several, or give two of its rows the same time."""
        has_functions = isinstance(self._program.named[edge.origin], spec.Functions)
        has_steps = any(isinstance(step, Explode | Lookup | Clock) for step in edge.steps)
        return self._program.source_of(edge) is None and (has_functions or has_steps)

    def _is_prechecked(self, edge: spec.Input) -> bool:
        """Whether the rows on which an input's first steps would fail are detected before they reach those steps."""
        return isinstance(self._program.named[edge.origin], spec.Source) or edge.origin in self.fed

    def _note_clock(self, edge: spec.Input, clock: Any) -> None:
        """Registers an input's event-time clock: with its source if it reads one, and otherwise only for counters."""
        source = self._program.source_of(edge)
        if clock is not None and source is not None:
            self.entries[source.number].add_clock(clock)
        elif clock is not None:
            self._later_clocks.append(clock)

    def _connect_to_source(self, edge: spec.Input, reader: Any) -> None:
        """Connects a source directly to an operator that runs its input's steps itself."""
        source = self._program.named[edge.origin]
        assert isinstance(source, spec.Source)
        self.entries[source.number].add_named(reader)
        self._readers[edge.origin].append(reader.take)

    def _rows_read(self, edge: spec.Input) -> RowSource | None:
        """Returns an input's row source with its steps, using the stored columns of the stream's first start."""
        source = self._program.named[edge.origin]
        assert isinstance(source, spec.Source)
        return None if source.rows is None else replace(source.rows, steps=edge.steps)

    def _with_rows_read(self, operator: spec.OperatorSpec) -> Any:
        """Returns an operator's functions, bound to the row source of the stored program."""
        functions = self._functions[operator.name]
        return functions._replace(reading=functions.reading._replace(source=self._rows_read(operator.inputs[0])))

    def _add_functions(self, operator: spec.Functions) -> None:
        """Creates and connects an operator that runs Python functions."""
        (edge,) = operator.inputs
        functions = self._functions[operator.name]
        forward = functools.partial(_fan_out, self._readers[operator.name])
        if isinstance(functions, ResultFunctions):
            mapped = MappedResults(functions, self._program.columns_in(edge), operator.columns, forward)
            mapped.keys = self._keys_of_functions.get(operator.name)
            self._connect(operator, 0, mapped.take)
            return
        assert isinstance(functions, SourceFunctions)
        functions = self._with_rows_read(operator)
        if operator.columns is None:
            self._lines.append(SourceFunctionLines(functions, forward, self._memory // 2))
            self._connect_to_source(edge, self._lines[-1])
            return
        readers = [
            other
            for other in self._program.operators
            if any(other_edge.origin == operator.name for other_edge in other.inputs)
        ]
        numbers_rows = any(isinstance(reader, spec.Aggregate) for reader in readers)
        fed = SourceFunctionRows(functions, operator.columns, forward, self._memory // 2, numbers_rows=numbers_rows)
        self.fed[operator.name] = fed
        self.states[operator.name] = fed
        self._connect_to_source(edge, fed)

    def _add_stateful(self, operator: spec.Stateful) -> StatefulOperator:
        """Creates and connects a stateful operator, with its share of the memory budget."""
        stateful_count = len(self._program.stateful)
        half_budget = self._memory // 2 - self._ids_memory
        memory = min(half_budget, max(AGGREGATE_BYTES_MIN, (half_budget - RESERVED_BYTES) * 5 // 4))
        if isinstance(operator, spec.Keyed):
            keyed_count = sum([isinstance(other, spec.Keyed) for other in self._program.stateful])
            stateful_budget = (self._memory - self._ids_memory - KEYED_RESERVED_BYTES) * 3 // 4
            aggregate_budget = memory // stateful_count * (stateful_count - keyed_count)
            keyed_budget = (
                stateful_budget if stateful_budget > 2 * KEYED_RESERVED_BYTES else memory
            ) - aggregate_budget
            return self._add_keyed(operator, keyed_budget // keyed_count)
        if isinstance(operator, spec.Aggregate):
            return self._add_aggregate(operator, memory // stateful_count)
        aggregate = self._python_aggregate(operator, memory // stateful_count)
        self._connect_to_source(operator.inputs[0], aggregate)
        self._note_clock(operator.inputs[0], aggregate.clock)
        return aggregate

    def _add_keyed(self, operator: spec.Keyed, memory: int) -> StatefulOperator:
        from mrcore.streaming.operators.keyed import KeyedRows

        columns = [self._program.columns_in(edge) for edge in operator.inputs]
        keyed = KeyedRows(operator.step, self._functions.get(operator.name), columns, memory, self._folder)
        for number in range(len(operator.inputs)):
            self._connect(operator, number, functools.partial(keyed.take_input, number))
            if self._may_tie(operator.inputs[number]):
                self._tied_inputs.append((keyed, number))
        return keyed

    def _add_aggregate(self, operator: spec.Aggregate, memory: int) -> StatefulOperator:
        """Creates and connects a native aggregate.

        Where possible, the aggregate runs the steps of its single input itself, so that its kernel can be fused with
        the event-time clock.
        """
        from mrcore.streaming.operators.native_sessions import NativeSessions
        from mrcore.streaming.operators.native_windows import NativeWindows
        from mrcore.streaming.operators.running_groups import RunningGroups
        from mrcore.streaming.operators.window_changes import WindowChanges

        operator_class: type[RunningGroups | NativeSessions | NativeWindows | WindowChanges] = RunningGroups
        if isinstance(operator.windows, Pieces):
            operator_class = NativeSessions
        elif operator.windows is not None:
            operator_class = WindowChanges if operator.panes else NativeWindows
        edge = operator.inputs[0]
        has_join = any(isinstance(step, Lookup) for step in edge.steps)
        has_simple_input = len(operator.inputs) == 1 and not self._program.adds_rows(operator, edge)
        if (
            has_simple_input
            and self._is_prechecked(edge)
            and not has_join
            and sum(isinstance(step, Clock) for step in edge.steps) < 2
        ):
            columns = self._program.columns_of(edge.origin)
            assert columns is not None
            fused = operator_class(operator, columns, edge.steps, memory, self._folder)
            self._note_clock(edge, fused.clock)
            self._readers[edge.origin].append(fused.take)
            del self.rows_received[operator.name]  # an extra call to count the input rows would reduce throughput
            return fused
        aggregate = operator_class(operator, self._program.columns_in(edge), (), memory, self._folder)
        for number in range(len(operator.inputs)):
            self._connect(operator, number, aggregate.take)
        return aggregate

    def _python_aggregate(self, operator: spec.Count | spec.PythonAggregate, memory: int) -> StatefulOperator:
        """Creates the operator for a running word count, or for an aggregate that Python functions compute."""
        if isinstance(operator, spec.Count):
            from mrcore.streaming.operators.running_counts import RunningCounts

            del self.rows_received[operator.name]
            return RunningCounts(operator.keys, operator.least, memory, self._folder)
        from mrcore.streaming.operators.late_sessions import LateSessionRows
        from mrcore.streaming.operators.python_groups import PythonGroups
        from mrcore.streaming.operators.running_pairs import RunningPairs

        del self.rows_received[operator.name]
        if operator.kind == "groups":
            rows = self._rows_read(operator.inputs[0])
            assert rows is not None
            return PythonGroups(self._functions[operator.name], rows, memory, self._folder)
        kind = RunningPairs if operator.kind == "pairs" else LateSessionRows
        return kind(self._with_rows_read(operator), memory, self._folder)


class RowNumbers:
    """Gives rows increasing numbers, so that they keep their order when one record expands into several rows."""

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


def _run_steps(steps: NativeSteps, take: Take, advances_first: bool, batch: Any, partition: int, first: int) -> None:
    """Runs native steps on a batch and passes the non-empty results to ``take``.

    With ``advances_first``, the row number passed along advances by the size of each result.
    """
    try:
        for result in steps.run(batch):
            if rows := result.rows:
                take(result, partition, first)
                first += rows if advances_first else 0
    except OverflowError as error:
        raise MrcoreError(str(error)) from error


def _fan_out(readers: list[Take], batch: Any, partition: int, first: int) -> None:
    for take in readers:
        take(batch, partition, first)


def _take_untimed(clock: Any) -> dict[str, int]:
    """Returns and resets a clock's count of the rows that it dropped for lack of an event time."""
    count = clock.left_out
    clock.left_out = 0
    return {"rows_untimed": count} if count else {}


def _count(counts: dict[str, int], name: str, take: Take, batch: Any, partition: int, first: int) -> None:
    counts[name] += batch.rows
    take(batch, partition, first)
