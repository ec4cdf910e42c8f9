"""The operators and sinks of a worker, with their checkpoints.

A worker normally has one operator graph. While it replays epochs that were written by more workers, it has one graph
for each key group that it replays (:class:`mrcore.storage.epochs.epoch_records.Layout`), so that it writes the same
files.
"""

from __future__ import annotations

import collections
import functools
import itertools
import os
from typing import Any

from msgspec.structs import replace

from mrcore.storage.intermediate.table_file import map_table
from mrcore.streaming.epochs.events import OperatorCounts
from mrcore.streaming.operators.graph import OperatorGraph
from mrcore.streaming.program import Functions as FunctionsOperator
from mrcore.streaming.state.sorted_runs import start_first_slice
from mrcore.streaming.state.table_files import TABLES_SHARE, table_path, types_of
from mrcore.streaming.worker.moved_keys import move_keys
from mrcore.streaming.worker.sink_writer import SinkWriter, file_name
from mrcore.streaming.worker.staged_states import StagedStates
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from mrcore.storage.epochs.epoch_records import Output, StateRun
    from mrcore.streaming.epochs.events import Close, Restore
    from mrcore.streaming.operators.base import StatefulOperator
    from mrcore.streaming.operators.graph import Functions
    from mrcore.streaming.program import Program
    from mrcore.streaming.worker.worker import Settings


class PartGraphs:
    """The operator graphs of a worker, one per key group, and their sink writers.

    Attributes:
        entries: the entry point for each source's batches; see :class:`mrcore.streaming.operators.graph.OperatorGraph`.
    """

    def __init__(self, program: Program, functions: Functions, settings: Settings) -> None:
        self._program = program
        self._settings = settings
        self._sinks: dict[str, SinkWriter] = {}
        self._added: dict[str, StagedStates] = {}  # writers of per-epoch partial aggregates, by operator name
        self._rowless_operators: list[str] = []  # operators whose sinks need only those aggregates, and no rows
        first_end = 0
        for sink in program.sinks:
            self._sinks[sink.name] = SinkWriter(
                sink.output, first_end, settings.staged, settings.state, settings.ordered_ends
            )
            first_end += len(sink.output.ends)
            if sink.output.added:
                self._added[sink.inputs[0].origin] = StagedStates(program, sink, settings.staged)
            if not sink.output.has_rows:
                self._rowless_operators.append(sink.inputs[0].origin)
        self._memory = settings.memory - (settings.memory // TABLES_SHARE if program.lookups else 0)
        self._build_graph = functools.partial(OperatorGraph, program, functions, self._sinks, folder=settings.state)
        self._is_ordered = True  # whether the closing epoch stages sort keys
        self._use_graphs({settings.number: self._build_graph(self._memory)})
        self._rows_written = dict.fromkeys(self._sinks, 0)

    def _use_graphs(self, graphs: dict[int, OperatorGraph]) -> None:
        self._graphs = graphs
        self._input_graph = graphs[self._settings.number]  # the graph that receives the input
        self.entries = self._input_graph.entries

    @property
    def due(self) -> int:
        """The least watermark at which rows may be emitted; ``TIME_MAX`` if none are pending."""
        for sink in self._sinks.values():
            if sink.holds_rows:
                return TIME_MIN
        return self._input_graph.due

    @property
    def is_full(self) -> bool:
        """Whether an operator would have to spill further rows of this epoch."""
        return any(operator.is_full for operator in self._input_graph.stateful.values())

    def operator(self, name: str) -> StatefulOperator:
        """Returns a stateful operator."""
        return self._input_graph.stateful[name]

    def counters(self) -> dict[str, int]:
        """Returns the counter increments since the last call, such as ``rows_late``."""
        totals: dict[str, int] = {}
        for graph in self._graphs.values():
            for name, count in graph.counters().items():
                totals[name] = totals.get(name, 0) + count
        return totals

    def use_tables(self, versions: Sequence[int]) -> None:
        """Joins later rows with these versions of the tables."""
        tables = [
            map_table(table_path(self._settings.tables, version), *types_of(lookup), self._settings.workers)
            for lookup, version in zip(self._program.lookups, versions, strict=True)
        ]
        for graph in self._graphs.values():
            graph.use_tables(tables)

    def prepare(self, epoch: int) -> None:
        """Opens an epoch's likely output files in advance. Used only if the stream has a single worker."""
        for sink in self._sinks.values():
            sink.prepare(epoch)

    def close(self) -> None:
        """Removes the files opened in advance, and the rows of an unfinished epoch."""
        for sink in self._sinks.values():
            sink.close()

    # ---- the end of an epoch

    def end_reading(self, action: Close) -> list[Output]:
        """Ends an epoch's input, stages the rows that went straight to a sink, and returns their files."""
        self._is_ordered = action.is_ordered
        for graph in self._graphs.values():
            graph.end_reading(action.watermark, dict(action.latest), is_ordered=action.is_ordered)
        outputs = []
        for sink in self._sinks.values():
            if sink.holds_rows:
                outputs += sink.stage_held(action.epoch)
        return outputs

    def close_operator(self, name: str, action: Close) -> list[Sequence[Iterable[Any]]]:
        """Ends the epoch for an operator in each graph, and returns each graph's records that are due for output."""
        return [graph.close(name, action.watermark, is_early=action.is_early) for graph in self._graphs.values()]

    def emit(self, name: str, epoch: int, part: int, closed: Sequence[Sequence[Iterable[Any]]]) -> list[Output]:
        """Turns the due records of key group ``part`` into rows, stages those for sinks, and returns the files."""
        graph = self._graphs.get(part, self._input_graph)
        added = self._added.get(name)
        strands = closed if added is None else [[added.tee(closed[0], file_name(epoch, part))]]
        for sink in self._sinks.values():
            sink.begin_part(epoch, part, stages_keys=self._is_ordered)
        if name in self._rowless_operators:
            collections.deque(strands[0][0], maxlen=0)
        elif graph.stateful[name].keeps_keys or any(closed):
            graph.emit(name, strands, epoch)
        outputs = [output for sink in self._sinks.values() for output in sink.end_part()]
        return outputs if added is None else outputs + added.take_outputs()

    def take_counts(self, rows_read: Mapping[str, int]) -> tuple[OperatorCounts, ...]:
        """Returns each operator's state size and its row counts since the last call, given each source's rows."""
        counts = [OperatorCounts(name, rows, rows, None) for name, rows in rows_read.items()]
        graphs = self._graphs.values()
        for operator in self._program.stateful:
            name = operator.name
            origin = self._program.named[operator.inputs[0].origin]
            source = origin.inputs[0].origin if isinstance(origin, FunctionsOperator) else origin.name
            rows_in = (
                sum([graph.rows_received[name] for graph in graphs])
                if name in self._input_graph.rows_received
                else rows_read[source]
            )
            sizes = [graph.stateful[name].size for graph in graphs]
            size = None if sizes[0] is None else sum([size or 0 for size in sizes])
            counts.append(OperatorCounts(name, rows_in, sum([graph.rows_emitted[name] for graph in graphs]), size))
        for graph in graphs:
            graph.rows_received.update(dict.fromkeys(graph.rows_received, 0))
            graph.rows_emitted.update(dict.fromkeys(graph.rows_emitted, 0))
        for name, sink in self._sinks.items():
            rows = sink.rows - self._rows_written[name]
            self._rows_written[name] = sink.rows
            counts.append(OperatorCounts(name, rows, rows, None))
        return tuple(counts)

    # ---- checkpoints

    def write(self, epoch: int) -> Iterator[StateRun | None]:
        """Starts a checkpoint of all operators. The returned iterator yields their runs, and None between slices.

        See :meth:`mrcore.streaming.operators.base.StatefulOperator.write`.
        """
        written = []
        for part, graph in self._graphs.items():
            for number, (name, state) in enumerate(graph.states.items()):
                runs = start_first_slice(state.write(b"%s.run" % self._stem(epoch, part, number)))
                written.append(_with_operator(runs, name, graph.watermarks.get(name, TIME_MIN)))
        return itertools.chain.from_iterable(written)

    def _stem(self, epoch: int, part: int, number: int) -> bytes:
        """Returns the path, without extension, of the checkpoint file for state ``number`` of a part."""
        return os.path.join(self._settings.state, b"%012d-%d-s%d" % (epoch, part, number))

    def restore(self, action: Restore) -> None:
        """Restores this worker's share of the operator state from a checkpoint."""
        number = self._settings.number
        parts = range(number, action.now.parts, self._settings.workers)
        keeps_keys = any(operator.keeps_keys for operator in self._input_graph.stateful.values())
        key_takers = {name: sink.take_keys for name, sink in self._sinks.items() if sink.is_ordered}
        if keeps_keys and len(parts) > 1:  # the epochs to replay were written by more workers
            self._use_graphs(
                {part: self._build_graph(self._memory // len(parts), key_takers=key_takers) for part in parts}
            )
        elif key_takers and action.now.parts > 1:
            self._use_graphs({number: self._build_graph(self._memory, key_takers=key_takers)})
        for part, graph in self._graphs.items():
            for name in graph.states:
                runs = [run for run in action.runs if run.operator == name]
                for path, run in self._runs_of(action, runs, part, name):
                    if run.segment < 0:
                        from mrcore.streaming.conversion import restore_python_windows

                        restore_python_windows(graph, name, path, run.watermark, takes_rows=not part)
                    elif part and name in graph.stateful and graph.stateful[name].is_in_first_part:
                        graph.stateful[name].restore_types(path)
                    else:
                        graph.restore(name, path, run.segment, run.watermark)
                if name in graph.watermarks and runs:  # even if all these runs went to other workers
                    graph.watermarks[name] = max([run.watermark for run in runs])

    def _runs_of(self, action: Restore, runs: list[StateRun], part: int, name: str) -> Iterable[tuple[bytes, StateRun]]:
        """Returns (path, run) for an operator's runs that key group ``part`` restores, repartitioning if needed."""
        settings = self._settings
        folder = settings.begun or settings.state
        operator = self._input_graph.stateful.get(name)
        if operator is None or operator.is_in_first_part or any(run.segment < 0 for run in runs):
            runs = runs if part == settings.number else []  # every worker needs their row numbers or types
        elif not operator.keeps_keys:
            runs = runs[settings.number :: settings.workers] if part == settings.number else []
        elif action.before == action.now and action.now.parts <= action.now.workers:
            # All workers must take the same branch, because each one's runs may contain keys of the others' parts.
            runs = [run for run in runs if run.worker == settings.number]
        else:
            # Use an epoch that no existing run has in its name.
            epoch = 1 + max([int(run.file.partition("-")[0]) for run in action.runs], default=0)
            stem = self._stem(epoch, part, list(self._input_graph.states).index(name))
            moved = move_keys(runs, folder, stem, part, action.now.parts, operator)
            return ((path, replace(run, segment=0)) for path, run in moved)
        return [(os.path.join(folder, run.file.encode()), run) for run in runs]


def _with_operator(runs: Iterable[StateRun | None], name: str, watermark: int) -> Iterator[StateRun | None]:
    """Tags each run with its operator's name and watermark, passing None through."""
    for run in runs:
        yield None if run is None else replace(run, operator=name, watermark=watermark)
