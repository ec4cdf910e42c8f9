"""Lowers a rewritten plan to stages. A stage ends at a shuffle, or at a node with several consumers.

Each node is lowered once, to an operator. Operators after an exchange run in the reduce tasks of the same stage. After
the reducer of a fused stage they start a new stage instead, which reads the output of the fused one.

Lowering is the only code outside :mod:`mrcore.stages` that knows the kinds of stages. It imports a kind's module only
when it creates such a stage, so that a job loads no others.
"""

from __future__ import annotations

import itertools
from collections import Counter
from typing import cast

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.operators import Operator
from mrcore.engine.operators.pairs import GroupPairs, KeyOrder
from mrcore.engine.operators.row_spec import (
    EventTimeStep,
    Grouping,
    Lookup,
    Select,
    Sessions,
    Windows,
    columns_after,
    columns_used,
    is_native_step,
    prune,
    selection_of,
    with_last_named,
)
from mrcore.engine.operators.user_functions import MAP_PARTITIONS, PythonFunction, wrap
from mrcore.errors import UsageError
from mrcore.formats.discovery.paths import Operands, options_of
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import CARRIED_KEYS, ROW_NUMBER, WIDE_TYPES, Column, ColumnFiles, Parquet, logical_column
from mrcore.kernels.values.cell_types import is_cell
from mrcore.plan import nodes
from mrcore.plan.nodes import Node, walk
from mrcore.plan.ordering import SHUFFLES, Required, required_of_inputs, required_orders
from mrcore.plan.physical.operator_choice import operator_for, operator_of
from mrcore.plan.physical.orders import below_clocks, separate_shuffle_consumers
from mrcore.plan.physical.outputs import ElementParts, Elements, Lines, Number, RowSlice, Top
from mrcore.plan.physical.scans import MaterializedRows, Objects, OrderedOutput, Output, Rows, RowsInParts, Text
from mrcore.plan.physical.stages import Exchange, Source, Stage, StageGraph
from mrcore.plan.properties import ROW_FORMATS, can_materialize, columns_of, fields_of, is_native
from mrcore.plan.rewrite import prepare
from mrcore.plan.rewrite.caches import choose_cells
from mrcore.plan.rewrite.rules import share
from mrcore.plan.rewrite.tiers import choose_tiers
from mrcore.stages.kind import StageKind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_shuffles import ShuffleKey
    from mrcore.engine.spec import KeyExtraction
    from mrcore.plan.options import Options
    from mrcore.plan.physical.outputs import Emit
    from mrcore.plan.physical.stages import Cell
    from mrcore.stages.aggregate.plan import HashAggregate
    from mrcore.storage.inputs.attachments import Attachments

Columns = tuple[Column, ...]

FLAT_MAPS_MAX = 5000  # per task; each uses a few hundred bytes of stack
BROADCAST_JOINS_MAX = 32  # per stage; each also needs a batch of all columns
ONE_TASK_ROWS_MAX = 250_000  # up to this limit, few tasks run and stop early; a larger limit becomes a slice
PYTHON_MERGE_ROWS_MAX = 1000  # Python merges this many rows in less time than another stage takes
NESTED_UNIONS_MAX = 32  # per stage, if there are steps between them; the stage's size is quadratic in this
_REREAD = (nodes.Scan, nodes.Table, nodes.Items, nodes.Tokens, nodes.Cached, nodes.Limit, nodes.RowIndex)
"""Nodes that several consumers can each read again, without materializing them first."""
_PLACEHOLDER = Column("row", "int")


def job_graph(plan: Node, options: Options, name: str = "") -> StageGraph:
    """Returns the stages of a plan for a job with these options; see :func:`graph_of`."""
    return graph_of(plan, name, options.memory, options.attachments, skips_bad=bool(options.retries.skip_bad))


def graph_of(
    plan: Node,
    name: str = "",
    memory: int | None = None,
    attachments: Attachments | None = None,
    *,
    skips_bad: bool = False,
) -> StageGraph:
    """Rewrites a plan and returns its stages.

    Args:
        plan: its root is an action or a sink.
        name: the job's display name, unless it is one fused stage; by default the names of its transformations.
        memory: the user's limit in bytes; None if not given.
        attachments: the job's variables and data files, on which cached elements may depend.
        skips_bad: the job skips malformed rows.
    """

    def stages_of(subplan: Node) -> StageGraph:
        return lower(prepare(choose_cells(subplan, attachments), memory, skips_bad=skips_bad))

    corpus_step = next((node for node in walk(plan) if isinstance(node, nodes.Curate | nodes.CorpusEnd)), None)
    if corpus_step is None:
        graph = stages_of(plan)
    else:
        from mrcore.plan.physical.subplans import link

        graph = link(corpus_step.lower(plan), stages_of)
    if not name and (len(graph.stages) > 1 or not _is_fused(graph.stages[0])):
        from mrcore.plan.explain import show_steps

        name = show_steps(plan.inputs[0] if isinstance(plan, nodes.Ends) else plan)
    if graph.calls_user:
        from mrcore.plan.physical.counter_notes import counter_notes

        graph = msgspec.structs.replace(graph, counter_notes=counter_notes(plan, graph))
    return msgspec.structs.replace(graph, name=name)


def lower(plan: Node, *, native: bool = True) -> StageGraph:
    """Returns the stages of a plan whose root is an action or a sink.

    Args:
        plan: as :func:`mrcore.plan.rewrite.rewrite` returns it.
        native: if False, no stage is fused, and no join is a broadcast hash join.
    """
    graph = _Lowering(separate_shuffle_consumers(share(choose_tiers(plan, native=native)))).run()
    has_aggregations = any(map(aggregation_of, graph.stages))
    if has_aggregations:
        from mrcore.stages.aggregate.session_stages import find_sessions

        graph = find_sessions(graph)
    if sum(stage.reducer is not None for stage in graph.stages) > 1:
        from mrcore.plan.physical.shared_shuffles import share_shuffles

        graph = share_shuffles(graph)
    if has_aggregations and len(graph.stages) > 1:
        from mrcore.stages.aggregate.grouped_stages import push_down_aggregations

        graph = push_down_aggregations(graph)
    return graph


def aggregation_of(stage: Stage) -> HashAggregate | None:
    """Returns the reducer of a stage that groups rows natively; None for any other stage."""
    reducer = stage.reducer
    return cast("HashAggregate", reducer) if isinstance(reducer, StageKind) and reducer.folder == "aggregate" else None


def scan_of(node: Node) -> Source | None:
    """Returns the source that reads the files or objects of a node; None if the node has none."""
    if isinstance(node, nodes.Scan):
        keys = decoded_keys(nodes.LINES, node.paths)
        if isinstance(node, nodes.DelimitedScan):
            keys = msgspec.structs.replace(keys, delimiter=node.delimiter, takes_crlf=node.takes_crlf or msgspec.UNSET)
        return Source(Text(node.paths, keys, node.encoding, node.raw, node.form, node.column, node.cut))
    if isinstance(node, nodes.Table):
        sample = node.sample if isinstance(node, nodes.SampledTable) else None
        # Steps that a rewrite has fused into the scan read the fields inside objects as columns.
        columns, inner = ((*node.columns, *node.inner), ()) if node.steps else (node.columns, node.inner)
        return Source(Rows(node.paths, node.form, columns, node.raw, sample, inner, node.cut), node.steps)
    return Source(Objects(node.items)) if isinstance(node, nodes.Items) else None


def decoded_keys(keys: KeyExtraction, paths: tuple[str | bytes, ...]) -> KeyExtraction:
    """Returns the key extraction settings with the text decoding of ``paths`` applied, if they specify one."""
    decoding = options_of(paths).decoding
    if not decoding:
        return keys
    from mrcore.formats.text.encodings import is_read_by_lines

    if isinstance(paths, Operands) or not is_read_by_lines(decoding):  # the native sort cannot decode lines
        return msgspec.structs.replace(keys, recoding=decoding)
    return msgspec.structs.replace(keys, decoding=decoding)


class _Lowering:
    """Visits the nodes of a plan in topological order, and collects its stages.

    Each node maps to an *open* stage, which produces the node's elements and which its consumer may extend with more
    operators. *Closing* a stage adds it to the graph, and opens a new stage that scans its output.
    """

    def __init__(self, plan: Node) -> None:
        self._nodes = walk(plan)
        self._consumers = Counter(below.digest for node in self._nodes for below in node.inputs)
        self._required = required_orders(self._nodes)
        self._timed = below_clocks(self._nodes)
        self._has_pipe = any(isinstance(node, nodes.Table) and node.size is None for node in self._nodes)
        self._has_keyed = any(isinstance(node, nodes.Keyed) for node in self._nodes)
        self._stages: list[Stage] = []
        self._ends: list[int] = []
        self._open: dict[bytes, Stage] = {}  # by node digest
        self._readers: dict[tuple[bytes, bool, int | None], Stage] = {}  # scans of shared fused stages; see _input()

    def run(self) -> StageGraph:
        """Lowers every node and returns the finished graph."""
        for node in self._nodes:
            stage = self._lower(node, [self._input(below, node) for below in node.inputs])
            if self._consumers[node.digest] > 1 and not self._is_computed_again(node, stage):
                ordered = self._required[node.digest] is Required.LOGICAL or self._needs_ordered_input(node)
                stage = self._close(stage, ordered=ordered)
            self._open[node.digest] = stage
        verify = any(isinstance(node, nodes.Verify) for node in self._nodes)
        return StageGraph(tuple(self._stages), tuple(self._ends), verify)

    def _lower(self, node: Node, inputs: list[Stage]) -> Stage:
        """Lowers one node, given the stages of its inputs.

        Returns an open stage, which its consumer may still extend.
        """
        if (source := scan_of(node)) is not None:
            return Stage((source,))
        if isinstance(node, nodes.Cached):
            return self._cached(node)
        ordered = self._needs_ordered_input(node)
        if isinstance(node, nodes.Union):
            return self._union(node, inputs, ordered=ordered)
        if isinstance(node, nodes.Join):
            return self._broadcast_join(node, *inputs)
        if isinstance(node, nodes.Over):
            return self._over(node, inputs)
        if isinstance(node, nodes.Keyed):
            return self._keyed(node, inputs)
        stage = inputs[0]
        match node:
            case nodes.Verify() | nodes.Ends() | nodes.InOrder() | nodes.InParts():
                return stage
            case nodes.Tokens():
                return _tokenized(stage, node.keys)
            case nodes.InLogicalOrder():
                return self._in_logical_order(stage)
            case nodes.EvenParts():
                return self._close(stage, ElementParts(parts=node.parts), ordered=True)
            case nodes.EvenRowParts():
                return self._even_row_parts(node, stage)
            case nodes.Limit():
                return self._limit(node, stage)
            case nodes.Slice():
                return self._slice(node, stage)
            case nodes.RowIndex():
                return self._row_index(node, stage)
            case nodes.Checkpoint() | nodes.Cache():
                return self._checkpoint(node, stage, ordered=ordered)
            case nodes.End():
                return self._end(node, stage, ordered=ordered)
            case nodes.RowBatches():
                stage = self._before_batches(node, stage, ordered=ordered)
            case _ if (key := _shuffle_key_of(node)) is not None:
                stage = self._before_key(key.columns, stage)
            case _ if isinstance(node, SHUFFLES):
                return self._shuffle(node, stage)
            case nodes.Select() if (projected := _with_projection(stage, node)) is not None:
                return projected
            case _ if _is_fused(stage) and _is_written_by_kernel(node):
                return self._close_as_rows(stage, columns_of(node) or (), ordered=ordered)
            case _ if _is_fused(stage):
                stage = self._close_fused(stage, ordered=ordered)
        operator = operator_of(node)
        assert operator is not None, node
        if isinstance(operator, PythonFunction) and operator.kind in (MAP_PARTITIONS, "map_record"):
            return self._task_function(node, operator, stage, ordered=ordered)
        return _append_operators(stage, operator)

    # ---- nodes with several consumers

    def _is_computed_again(self, node: Node, stage: Stage) -> bool:
        """Whether each consumer of a shared node recomputes it, instead of reading one materialized output."""
        if isinstance(node, _REREAD) or _is_fused(stage) or _only_scans_rows(stage) or node.digest in self._timed:
            return True
        if (self._has_keyed or _has_times(stage)) and _timed_scan(stage) is not None:
            return True
        if (key := _shuffle_key_of(node)) is not None:
            return key.is_of_join  # joins with a common input share its shuffle instead; see share_shuffles()
        if not isinstance(node, nodes.Group) or self._has_pipe:
            return False
        # Several joins may have the same inputs. Shared groups would be stored as Python objects, so each join reads
        # the inputs itself.
        keys = [source.key for source in stage.sources]
        are_whole_rows = all(key is not None and key.is_of_join and key.columns for key in keys)
        return are_whole_rows and all(map(_never_falls_back, stage.sources))

    def _input(self, node: Node, consumer: Node) -> Stage:
        """Returns the open (still extensible) stage from which ``consumer`` reads ``node``.

        A fused stage, which runs entirely in native code, may have several consumers. Each consumer that can be fused
        with it gets its own copy. The others share its materialized output.
        """
        if self._consumers[node.digest] == 1:
            return self._open.pop(node.digest)  # so that a long chain does not retain all of its prefixes
        stage = self._open[node.digest]
        if not _is_fused(stage) or is_native(consumer) or _is_written_by_kernel(consumer):
            return stage
        ordered = self._needs_ordered_input(consumer)
        reader_key = node.digest, ordered, consumer.parts if isinstance(consumer, nodes.InParts) else None
        if reader_key not in self._readers:
            self._readers[reader_key] = self._close_fused(stage, ordered=ordered)
        return self._readers[reader_key]

    def _needs_ordered_input(self, node: Node) -> bool:
        """Whether a node needs any of its inputs in logical order."""
        return Required.LOGICAL in required_of_inputs(node, self._required[node.digest])

    # ---- closing stages

    def _close(
        self, stage: Stage, emit: Emit | None = None, *, ordered: bool, kept: bool = False, cell: Cell | None = None
    ) -> Stage:
        """Adds a stage to the graph, and returns a new open stage that scans its output.

        Args:
            ordered, kept, cell: as in :class:`Stage`.
        """
        emit = emit or Elements()
        if not _can_write_groups(stage, emit):
            stage = self._close_fused(stage, ordered=ordered)
        exchange = stage.exchange
        if isinstance(stage.emit, Top):
            assert isinstance(emit, Elements | Lines)
            emit = Top(stage.emit.limit, emit)
        elif ordered and _is_fused(stage) and exchange is not None:
            exchange = Exchange("range")
        stage = msgspec.structs.replace(stage, exchange=exchange, emit=emit, ordered=ordered, kept=kept, cell=cell)
        if not _is_fused(stage):
            if isinstance(emit, Lines) and (emit.format in (*ROW_FORMATS, "rows") or emit.is_of_column):
                stage = _encoded(stage, emit)
            if any(source.sides for source in stage.sources):
                sources = [self._with_native_lookups(stage, source) for source in stage.sources]
                stage = msgspec.structs.replace(stage, sources=tuple(sources))
            _check_depth(stage)
        self._stages.append(stage)
        parser = stage.parser if isinstance(emit, Elements | Top) else None
        return Stage((Source(Output(len(self._stages) - 1), () if parser is None else (parser,)),))

    def _with_native_lookups(self, stage: Stage, source: Source) -> Source:
        """Returns a source whose broadcast joins run natively, since Python cannot run them.

        If a later operator needs Python, the joins move to a stage of their own, which the returned source scans.
        """
        from mrcore.plan.physical.fusion import native_map, native_steps, scanned

        if not source.sides or native_map(stage, source) is not None:
            return source
        columns = scanned(source).columns
        for count in range(len(source.leading_steps), 0, -1):
            if (native := native_steps(source.operators[:count], columns)) is not None:
                break
        assert native is not None and not any(isinstance(step, Lookup) for step in source.operators[count:])
        join_source = Source(source.read, (*source.operators[:count], selection_of(native.columns)), source.sides)
        return self._close_as_rows(Stage((join_source,)), native.columns).sources[0].then(*source.operators[count:])

    def _close_as_rows(
        self,
        stage: Stage,
        columns: Columns,
        *,
        ordered: bool = False,
        kept: bool = False,
        cell: Cell | None = None,
        partition_by: tuple[str, ...] = (),
        limit: int | None = None,
    ) -> Stage:
        """Finishes a stage so that it writes ``columns`` to column files, and returns a new stage that scans them."""
        columns = tuple([Column(column.name, column.type) for column in columns])  # drop details of the input format
        emit = Lines("rows", columns=columns, limit=limit, partition_by=partition_by)
        self._close(stage, emit, ordered=ordered, kept=kept, cell=cell)
        return Stage((Source(MaterializedRows(len(self._stages) - 1, ColumnFiles(), columns)),))

    def _close_fused(self, stage: Stage, *, ordered: bool, kept: bool = False, cell: Cell | None = None) -> Stage:
        """Returns a stage to which operators can be appended: ``stage`` itself, unless it is fused (entirely native).

        A fused stage is added to the graph, and a new stage that scans its output is returned. That output is column
        files if they can hold its groups, and lines otherwise.
        """
        if not _is_fused(stage):
            return stage
        results = _aggregated_columns(stage)
        if results and can_materialize(results):
            return self._close_as_rows(stage, results, ordered=ordered, kept=kept, cell=cell)
        return self._close(stage, ordered=ordered, kept=kept, cell=cell)

    def _materialize(
        self,
        stage: Stage,
        columns: Columns,
        *,
        ordered: bool = False,
        kept: bool = False,
        cell: Cell | None = None,
        partition_by: tuple[str, ...] = (),
    ) -> Stage:
        """Returns a plain scan of ``columns`` from column files, closing ``stage`` to write them if necessary."""
        if _is_fused(stage):
            stage = self._close_fused(stage, ordered=ordered, kept=kept, cell=cell)
            kept = False
        if _only_scans_rows(stage) and not kept and not partition_by:
            return Stage((Source(msgspec.structs.replace(stage.sources[0].read, columns=columns)),))
        if not kept and not partition_by and (fused := _with_native_times(stage, columns)) is not stage:
            return self._close_as_rows(fused, columns)
        stage = _append_operators(stage, selection_of(columns))
        return self._close_as_rows(stage, columns, ordered=ordered, kept=kept, cell=cell, partition_by=partition_by)

    # ---- nodes without a shuffle

    def _cached(self, node: nodes.Cached) -> Stage:
        """Lowers a cached dataset to a scan of its stored files."""
        stored = node.stored
        stage = Stage((Source(stored, () if stored.parser is None else (stored.parser,)),))
        return self._close_as_rows(stage, stored.columns, ordered=True, kept=True) if stored.columns else stage

    def _union(self, node: nodes.Union, branches: list[Stage], *, ordered: bool) -> Stage:
        """Lowers a union to one stage with the sources of all branches.

        Branches that end in a shuffle are closed first.
        """
        sources: list[Source] = []
        for branch in branches:
            # Each source has a copy of all later operators, so nested unions grow with the square of their depth.
            is_nested = len({len(source.operators) for source in branch.sources}) > NESTED_UNIONS_MAX
            if _is_fused(branch):
                branch = self._close_fused(branch, ordered=ordered)
            elif branch.exchange is not None or (is_nested and node.digest not in self._timed):
                branch = self._close(branch, ordered=ordered)
            sources += branch.sources
        return Stage(tuple(sources))

    def _broadcast_join(self, node: nodes.Join, probe: Stage, build: Stage) -> Stage:
        """Lowers a broadcast hash join: materializes ``build``, and adds a lookup to each source of ``probe``.

        Each process holds the build side in memory. Only the kernels can probe it.
        """
        from mrcore.plan.rewrite.row_shuffles import join_operator_of

        assert node.columns is not None
        probe_columns, build_columns = node.columns
        probe_order, build_order = required_of_inputs(node, self._required[node.digest])
        build_scan = self._materialize(build, build_columns, ordered=build_order is Required.LOGICAL).sources[0].read
        assert isinstance(build_scan, MaterializedRows)
        is_full = any(len(source.sides) >= BROADCAST_JOINS_MAX for source in probe.sources)
        if probe.reducer is not None or is_full or not all(map(_never_falls_back, probe.sources)):
            probe = self._materialize(probe, probe_columns, ordered=probe_order is Required.LOGICAL)
        join = join_operator_of(node)
        sources = []
        for source in probe.sources:
            lookup = join.broadcast(len(source.sides), build_columns)
            sources.append(Source(source.read, (*source.operators, lookup), (*source.sides, build_scan)))
        return Stage(tuple(sources))

    def _over(self, node: nodes.Over, inputs: list[Stage]) -> Stage:
        """Lowers window functions, or their join, to an analytic stage.

        Each input must be counted and read twice, so it is scanned from column files or Parquet.
        """
        from mrcore.stages.analytic.plan import Analytic

        input_orders = required_of_inputs(node, self._required[node.digest])
        sources: list[Source] = []
        for rows, columns, required in zip(inputs, node.columns, input_orders, strict=True):
            source = _plain_scan(rows, columns, takes_input=not sources)
            sources.append(source or self._materialize(rows, columns, ordered=required is Required.LOGICAL).sources[0])
        input_columns = {column.name: column for column in node.columns[0]}
        columns = (*[input_columns[name] for name in node.step.kept], *node.step.results(*node.columns))
        return self._close_as_rows(Stage(tuple(sources), reducer=Analytic(node.step)), columns)

    def _keyed(self, node: nodes.Keyed, inputs: list[Stage]) -> Stage:
        """Lowers ``process()`` or a join by time to a keyed stage.

        Where possible, the tasks that scan an input also run its final steps. The node may have extra inputs that
        supply the time of the last event. These are omitted if the tasks assign the event times, and so see that event
        themselves.
        """
        from mrcore.stages.keyed.plan import KeyedByTime, SerialKeyedByTime

        count = len(node.step.input_sides)
        scans = [_timed_scan(rows, columns) for rows, columns in zip(inputs[:count], node.columns, strict=False)]
        has_clocks = all(scan is not None and isinstance(scan.read, Rows) for scan in scans)
        source_count = count if has_clocks else len(inputs)
        sources = [
            scan or self._materialize(rows, columns, ordered=True).sources[0]
            for scan, rows, columns in itertools.islice(
                itertools.zip_longest(scans, inputs, node.columns), source_count
            )
        ]
        kind = SerialKeyedByTime if node.is_serial else KeyedByTime
        reducer = kind(node.step, wrap(node.code), has_clocks and len(inputs) > count)
        return self._close_as_rows(Stage(tuple(sources), reducer=reducer), node.step.results)

    def _limit(self, node: nodes.Limit, stage: Stage) -> Stage:
        """Lowers a limit. Rows are written to column files, unless Python has to merge them after a shuffle."""
        columns = node.columns or _sorted_columns(stage)
        if columns and stage.exchange is not None and aggregation_of(stage) is None:
            columns = columns if _is_reduced_natively(_append_operators(stage, selection_of(columns)), columns) else ()
        if not columns:
            return self._close(stage, Elements(node.limit), ordered=True)
        if node.limit > ONE_TASK_ROWS_MAX:
            return self._slice(nodes.Slice(node.input, 0, min(node.limit, 1 << 62), columns=columns), stage)
        stage = _append_operators(self._close_fused(stage, ordered=True), selection_of(columns))
        return self._close_as_rows(stage, columns, ordered=True, limit=node.limit)

    def _slice(self, node: nodes.Slice, stage: Stage) -> Stage:
        """Lowers a slice: the stage writes its rows in order, and the driver selects the range from the files."""
        columns = tuple([Column(column.name, column.type) for column in node.columns])
        stage = _append_operators(self._close_fused(stage, ordered=True), selection_of(columns))
        limit = node.rows_read
        if stage.exchange is not None and limit is not None:
            limit = limit if limit <= ONE_TASK_ROWS_MAX and _is_reduced_natively(stage, columns) else None
        emit = RowSlice("rows", columns=columns, limit=limit, start=node.start, stop=node.stop)
        self._close(stage, msgspec.structs.replace(emit, is_reversed=node.is_reversed), ordered=True)
        return Stage((Source(MaterializedRows(len(self._stages) - 1, ColumnFiles(), columns)),))

    def _even_row_parts(self, node: nodes.EvenRowParts, stage: Stage) -> Stage:
        """Lowers an even division into part files: rows are materialized in order, and each task scans one range."""
        if not node.columns or not can_materialize(node.columns):
            return self._close(stage, ElementParts(parts=node.parts), ordered=True)
        read = self._materialize(stage, node.columns, ordered=True).sources[0].read
        assert isinstance(read, MaterializedRows)
        return Stage((Source(RowsInParts(read.stage, read.form, read.columns, parts=node.parts)),))

    def _row_index(self, node: nodes.RowIndex, stage: Stage) -> Stage:
        """Lowers a row index: rows are materialized in order, and the scan that follows numbers them."""
        read = self._materialize(stage, node.columns, ordered=True).sources[0].read
        assert isinstance(read, MaterializedRows)
        index = Call("add", (Col(ROW_NUMBER.name), Lit(node.offset))) if node.offset else Col(ROW_NUMBER.name)
        numbered = Select(((node.name, index), *selection_of(node.columns).columns))
        return Stage((Source(msgspec.structs.replace(read, columns=(*read.columns, ROW_NUMBER)), (numbered,)),))

    def _checkpoint(self, node: nodes.Checkpoint | nodes.Cache, stage: Stage, *, ordered: bool) -> Stage:
        """Lowers a checkpoint or cache: materializes the stage, in column files if possible, and returns its scan."""
        if isinstance(node, nodes.Materialized):
            if node.partition_by and stage.exchange is not None:  # only map tasks partition their rows
                stage = self._materialize(stage, node.columns)
            return self._materialize(stage, node.columns, ordered=ordered, partition_by=node.partition_by)
        cell = node.cell if isinstance(node, nodes.Cache) else None
        ordered = ordered or isinstance(node, nodes.Cache)
        if node.columns and can_materialize(node.columns):
            return self._materialize(stage, node.columns, ordered=ordered, kept=True, cell=cell)
        if isinstance(node, nodes.SortedRows) and (packed := _packed_keys(stage)) is not None:
            return _append_operators(
                self._materialize(packed.stage, packed.columns, ordered=ordered, kept=True), packed.restore
            )
        if isinstance(node, nodes.SortedRows):  # only a stage without a shuffle reads elements in their order
            stage = self._close(stage, ordered=True)
        return self._close(stage, ordered=ordered, kept=True, cell=cell)

    def _before_batches(self, node: nodes.RowBatches, stage: Stage, *, ordered: bool) -> Stage:
        """Returns the input of ``map_batches``, which must be a scan of files or of an earlier stage's output."""
        input_columns = node.code.given
        if isinstance(node.input, nodes.Table):
            (source,) = stage.sources
            if not source.operators:
                return stage
            assert isinstance(source.read, Rows)
            steps, needed_names = prune(source.leading_steps, [column.name for column in input_columns])
            columns = tuple([column for column in source.read.columns if column.name in needed_names])
            return Stage((Source(msgspec.structs.replace(source.read, columns=columns), steps),))
        are_plain_scans = [
            isinstance(source.read, Rows | MaterializedRows) and not source.operators for source in stage.sources
        ]
        if stage.exchange is None and all(are_plain_scans):
            return stage
        if can_materialize(input_columns):
            return self._materialize(stage, input_columns, ordered=ordered)
        if _is_fused(stage):  # it writes lines, which another stage converts to rows
            stage = self._close(stage, ordered=ordered)
        return self._close(stage, ordered=ordered)

    def _task_function(self, node: Node, function: PythonFunction, stage: Stage, *, ordered: bool) -> Stage:
        """Appends a user function that may see all elements of its task, as in ``map_partitions``.

        Starts a new stage first if necessary; see :mod:`mrcore.plan.physical.task_functions`.
        """
        from mrcore.plan.physical.task_functions import has_chosen_partitions, needs_own_stage

        if needs_own_stage(function, stage, ordered=ordered):
            stage = self._in_order(stage, _sorted_columns(stage)) if ordered else self._close(stage, ordered=False)
        stage = _append_operators(stage, function)
        if function.kind == MAP_PARTITIONS and ordered and stage.exchange is None and has_chosen_partitions(node):
            return self._close(stage, ordered=False)  # an ordered stage would read the shared partitions merged
        return stage

    def _before_key(self, columns: Columns, stage: Stage) -> Stage:
        """Returns the input stage of a sort or join.

        Rows from an earlier shuffle are first written to column files, so that native code can compute their keys.
        """
        is_scan = stage.exchange is None and not isinstance(stage.sources[0].read, Output)
        if not _is_fused(stage) and not is_scan and columns and can_materialize(columns):
            return self._close_as_rows(stage, columns)
        if (packed := _packed_keys(stage)) is not None:
            return _append_operators(self._close_as_rows(packed.stage, packed.columns), packed.restore)
        return self._close_fused(stage, ordered=False)

    def _end(self, node: nodes.End, stage: Stage, *, ordered: bool) -> Stage:
        """Lowers an action or sink: closes the stage with the matching output and records it as a result."""
        emit: Emit = Number()
        if isinstance(node, nodes.Size) and stage.reducer is None:
            from mrcore.stages.text.plan import Size

            stage = msgspec.structs.replace(stage, reducer=Size())
        elif isinstance(node, nodes.Collect):
            emit = Elements(node.limit)
            is_native_result = _is_reduced_natively(stage, node.columns)  # then Python only builds the objects
            if is_native_result and node.limit is None:
                stage = self._materialize(stage, node.columns, ordered=ordered)
            elif is_native_result and node.limit is not None and node.limit > PYTHON_MERGE_ROWS_MAX:
                stage = self._limit(nodes.Limit(node.input, node.limit, node.columns), stage)
        elif isinstance(node, nodes.Write):
            columns = tuple(map(logical_column, node.columns))
            emit = Lines(node.format, node.partitions, columns, node.folders, text=node.text)
            aggregation = aggregation_of(stage)
            is_scalar_row = aggregation is not None and not aggregation.grouping.by and node.format in ROW_FORMATS
            if not is_native(node) and not is_scalar_row:
                stage = self._close_fused(stage, ordered=ordered)
                is_table = node.single and node.format in COLUMNAR and can_materialize(node.columns)
                if stage.exchange is not None and is_table:  # else the driver would merge lines, and convert them
                    # A projection would drop the extra JSON keys, which the encoder rejects as the writer would.
                    stage = self._close_as_rows(stage, node.columns, ordered=ordered)
                elif stage.exchange is not None and isinstance(node, nodes.Store):  # its parts are only concatenated
                    has_only_columns = all(source.key is not None and source.key.columns for source in stage.sources)
                    stage = self._in_order(stage, node.columns if has_only_columns else ())
        reader = self._close(stage, emit, ordered=ordered)
        self._ends.append(len(self._stages) - 1)
        return reader

    def _in_order(self, stage: Stage, columns: Columns) -> Stage:
        """Closes a stage and returns a stage without a shuffle that scans its elements in order."""
        if _is_reduced_natively(stage, columns):
            return self._materialize(stage, columns, ordered=True)
        if (packed := _packed_keys(stage)) is not None:
            return _append_operators(self._materialize(packed.stage, packed.columns, ordered=True), packed.restore)
        return self._close(stage, ordered=True)

    def _in_logical_order(self, stage: Stage) -> Stage:
        """Returns a stage that reads the elements of ``stage`` in logical order, to feed another shuffle."""
        stage = self._close_fused(stage, ordered=True)
        if stage.exchange is not None:
            stage = self._close(stage, ordered=True)
        sources = [
            msgspec.structs.replace(source, read=OrderedOutput(source.read.stage))
            if isinstance(source.read, Output)
            else source
            for source in stage.sources
        ]
        return msgspec.structs.replace(stage, sources=tuple(sources))

    # ---- shuffles

    def _shuffle(self, node: Node, stage: Stage) -> Stage:
        """Lowers a node that needs a shuffle. A stage has only one, so any earlier shuffle is closed first."""
        if isinstance(node, nodes.GroupBy):
            return _aggregation_stage(node, self._before_aggregation(node, stage))
        if isinstance(node, nodes.Sort):
            assert _is_fused(stage)
            return msgspec.structs.replace(stage, emit=Top(node.limit))
        if stage.exchange is not None:
            stage = self._close(stage, ordered=False)
        if isinstance(node, nodes.Distinct):
            from mrcore.stages.text.plan import Distinct

            return Stage(stage.sources, Exchange(), Distinct(node.approx))
        if isinstance(node, nodes.SortLines):
            from mrcore.stages.text.plan import LineSort

            return Stage(stage.sources, Exchange("range"), LineSort(node.order))
        assert isinstance(node, nodes.Group | nodes.Repartition)
        exchange = Exchange("hash" if node.partitioner is None else "function", node.partitions, wrap(node.partitioner))
        return Stage(stage.sources, exchange, _reducer_of(node))

    def _before_aggregation(self, node: nodes.GroupBy, stage: Stage) -> Source:
        """Returns an aggregation's input as a scan followed only by row steps, materializing it first if necessary."""
        (source, *others) = stage.sources
        if isinstance(node.input, nodes.Table):
            return source
        has_windows = any(isinstance(step, Windows | Sessions) for step in source.operators)
        if has_windows and (timed := _timed_scan(stage)) is not None:
            return timed
        if stage.reducer is None and not others and source.operators:
            from mrcore.plan.physical.fusion import scanned, steps_without_fallback

            if (steps := steps_without_fallback(source)) is not None:
                read = msgspec.structs.replace(source.read, columns=scanned(source).columns)
                return Source(read, steps, source.sides)
        used_names = columns_used(node.by, node.aggregates)
        columns = tuple([Column(column.name, column.type) for column in node.columns if column.name in used_names])
        if not columns:  # the rows are only counted, but a column file needs a column
            stage = _append_operators(self._close_fused(stage, ordered=False), Select(((_PLACEHOLDER.name, Lit(1)),)))
            columns = (_PLACEHOLDER,)
        return self._materialize(stage, columns).sources[0]


def _is_fused(stage: Stage) -> bool:
    """Whether kernels do all the work of a stage, so that no operator can follow its reducer."""
    return isinstance(stage.reducer, StageKind)


def _aggregated_columns(stage: Stage) -> Columns:
    """Returns the output columns of a native aggregation stage, or ``()`` for any other stage."""
    aggregation = aggregation_of(stage)
    return () if aggregation is None else aggregation.results


def _append_operators(stage: Stage, *operators: Operator) -> Stage:
    """Returns the stage with operators appended: after its reducer if it has a shuffle, otherwise to each source."""
    if stage.exchange is not None:
        return msgspec.structs.replace(stage, after=(*stage.after, *operators))
    return msgspec.structs.replace(stage, sources=tuple([source.then(*operators) for source in stage.sources]))


def _tokenized(stage: Stage, keys: KeyExtraction) -> Stage:
    """Returns a text scan stage changed to emit the tokens that ``keys`` describes."""
    (source,) = stage.sources
    assert isinstance(source.read, Text)
    return Stage((Source(msgspec.structs.replace(source.read, keys=decoded_keys(keys, source.read.paths))),))


def _encoded(stage: Stage, lines: Lines) -> Stage:
    """Returns the stage with the operators that encode its rows for the output ``lines``."""
    from mrcore.engine.operators.row_conversions import DivideIntoFolders, EncodeRows

    if lines.folders:
        stage = _append_operators(stage, DivideIntoFolders(tuple([column.name for column in lines.folders])))
    return _append_operators(stage, EncodeRows(lines.format, lines.columns))


def _reducer_of(node: nodes.Group | nodes.Repartition) -> StageKind | GroupPairs:
    """Returns the reducer for a grouping or repartitioning: a native count or index, or else ``GroupPairs``."""
    # choose_tiers() has already replaced the counts and indexes that the kernels cannot compute.
    if isinstance(node, nodes.Group) and isinstance(node.aggregate, nodes.Counting):
        from mrcore.stages.text.plan import Count

        return Count(node.aggregate.least)
    if isinstance(node, nodes.Group) and isinstance(node.aggregate, nodes.Postings):
        from mrcore.stages.text.plan import Index

        return Index(node.aggregate.counts)
    setup = wrap(node.hooks.setup)
    teardown = wrap(node.hooks.teardown)
    order = node.order or KeyOrder()
    if isinstance(node, nodes.Repartition):
        return GroupPairs(setup=setup, teardown=teardown, is_ungrouped=True, order=order)
    aggregate = node.aggregate
    if aggregate is not None and not isinstance(aggregate, Operator):
        aggregate = operator_for("aggregate", aggregate)
    combine = wrap(node.combine)
    return GroupPairs(aggregate, combine, wrap(node.reduce), setup, teardown, combines=node.early, order=order)


def _aggregation_stage(node: nodes.GroupBy, source: Source) -> Stage:
    """Returns the stage that aggregates a source, pruned to the columns and steps that the aggregation needs."""
    from mrcore.plan.physical.bucket_steps import with_buckets
    from mrcore.stages.aggregate.plan import HashAggregate

    read = source.read
    assert isinstance(read, Rows | MaterializedRows)
    is_table = isinstance(node.input, nodes.Table) and not source.operators
    input_columns = (fields_of(node.input) or ()) if is_table else read.columns
    steps, needed_names = prune(*with_buckets(input_columns, source.leading_steps, node))
    columns = tuple([column for column in input_columns if column.name in needed_names])
    # The aggregation's input columns must match the batches that the steps output, in the same order.
    grouping = Grouping(columns_after(columns, steps), node.by, node.aggregates, node.shown)
    source = Source(msgspec.structs.replace(read, columns=columns), steps, source.sides)
    exchange = Exchange(is_optional=isinstance(node, nodes.UnorderedGroupBy))
    return Stage((source,), exchange, HashAggregate(grouping))


def _with_projection(stage: Stage, node: nodes.Select) -> Stage | None:
    """Fuses a projection into a scalar aggregation stage. Returns None if the stage or projection does not qualify."""
    reducer = aggregation_of(stage)
    if reducer is None or reducer.grouping.by:
        return None
    from mrcore.engine.scan.pruning import may_fail
    from mrcore.plan.physical.fusion import native_steps

    if not can_materialize(reducer.grouping.results) or any(may_fail(value) for _, value in node.columns):
        return None
    projections = (*reducer.projections, Select(node.columns, node.keeps))
    if native_steps(projections, reducer.grouping.results) is None:
        return None
    return msgspec.structs.replace(stage, reducer=msgspec.structs.replace(reducer, projections=projections))


def _can_write_groups(stage: Stage, emit: Emit) -> bool:
    """Whether a stage can write its groups directly to ``emit``.

    An aggregation cannot convert cells (encoded nested or wide values) to text, so that needs another stage.
    """
    results = _aggregated_columns(stage)
    cells = {column.name for column in results if is_cell(column.type)}
    if not cells or isinstance(emit, Number):
        return True
    if isinstance(emit, Lines) and emit.table is not None:
        from mrcore.formats.arrow.arrow_types import is_text_in_output

        return not any(is_text_in_output(column) for column in emit.columns if column.name in cells)
    return isinstance(emit, Lines) and emit.format == "rows"


def _shuffle_key_of(node: Node) -> ShuffleKey | None:
    if isinstance(node, nodes.Operate) and node.operator.is_shuffle_key:
        return cast("ShuffleKey", node.operator)
    return None


def _only_scans_rows(stage: Stage) -> bool:
    """Whether an open stage does nothing but read the column files of an earlier one."""
    read = stage.sources[0].read
    return isinstance(read, MaterializedRows) and stage == Stage((Source(read),))


def _plain_scan(stage: Stage, columns: Columns, *, takes_input: bool) -> Source | None:
    """Returns a direct scan of ``columns`` if the stage only selects them from column files, otherwise None.

    Args:
        takes_input: also accept a scan of the user's Parquet files or data frame.
    """
    source = stage.sources[0]
    read = source.read
    if stage != Stage((Source(read, source.operators),)) or not isinstance(read, Rows | MaterializedRows):
        return None
    if isinstance(read, Rows):
        is_countable = isinstance(read.form, Parquet) or options_of(read.paths).is_frame
        if not (takes_input and is_countable and read.sample is None):
            return None
    for step in source.operators:
        if not isinstance(step, Select) or any(value != Col(name) for name, value in step.columns):
            return None
    stored = {(column.name, column.type): column for column in read.columns if column != ROW_NUMBER}
    if not all((column.name, column.type) in stored for column in columns):
        return None
    scanned = tuple([stored[column.name, column.type] for column in columns])
    return Source(msgspec.structs.replace(read, columns=scanned))


def _has_times(stage: Stage) -> bool:
    """Whether any source of the stage has an event-time step."""
    return any(isinstance(step, EventTimeStep) for source in stage.sources for step in source.operators)


def _with_native_times(stage: Stage, columns: Columns) -> Stage:
    """Returns an entirely native equivalent of a stage that scans rows and runs event-time steps on them.

    The new stage outputs ``columns``. Returns ``stage`` itself if it does anything else, or if a step needs Python.
    """
    if stage != Stage(stage.sources) or not _has_times(stage):
        return stage
    from mrcore.stages.keyed.plan import TimedRows

    scans = [_timed_scan(Stage((source.then(selection_of(columns)),)), columns) for source in stage.sources]
    sources = tuple(filter(None, scans))
    return Stage(sources, reducer=TimedRows()) if len(sources) == len(scans) else stage


def _timed_scan(stage: Stage, output_columns: Columns = ()) -> Source | None:
    """Returns the stage's only source if all its steps, including event-time steps, run natively; otherwise None.

    Args:
        output_columns: prune the source to these outputs of its last step; empty: keep all.
    """
    source = stage.sources[0]
    read = source.read
    if (
        stage != Stage((source,))
        or not isinstance(read, Rows | MaterializedRows)
        or len(source.leading_steps) < len(source.operators)
    ):
        return None
    input_columns = (*read.columns, *(read.inner if isinstance(read, Rows) else ()))
    if not all(map(is_native_step, source.leading_steps)) or not can_materialize(output_columns):
        return None
    steps = with_last_named(input_columns, source.leading_steps)
    steps, needed_names = prune(
        steps, [column.name for column in output_columns or columns_after(input_columns, steps)]
    )
    columns = tuple([column for column in input_columns if column.name in needed_names])
    if len(columns) < len(needed_names) or any(column.type in WIDE_TYPES for column in columns):
        return None
    return Source(msgspec.structs.replace(read, columns=columns), steps, source.sides)


def _never_falls_back(source: Source) -> bool:
    """Whether a source's operators, apart from its shuffle key, run natively for every row."""
    from mrcore.plan.physical.fusion import steps_without_fallback

    if source.key is not None:
        source = msgspec.structs.replace(source, operators=source.operators[:-1])
    return steps_without_fallback(source) is not None


def _sorted_columns(stage: Stage) -> Columns:
    """Returns the output columns of a native sort stage if column files can hold them, otherwise ``()``."""
    if stage.merge is None:
        return ()
    from mrcore.engine.operators.row_shuffles import RowSort
    from mrcore.plan.physical.fusion import reduced_columns

    columns = reduced_columns(stage) if isinstance(stage.merge, RowSort) and stage.merge.key.columns else ()
    return columns if can_materialize(columns) else ()


class _PackedKeys(NamedTuple):
    """A stage that outputs ``columns``, the last of which holds extra JSON keys, and the operator that unpacks them."""

    stage: Stage
    columns: Columns
    restore: Operator


def _packed_keys(stage: Stage) -> _PackedKeys | None:
    """Prepares a native sort, top-N or join that passes on extra JSON keys for column files; None for other stages."""
    if stage.merge is None:
        return None
    from mrcore.engine.operators.row_conversions import KEEP_OTHER_KEYS, PackOtherKeys, RestoreOtherKeys
    from mrcore.plan.physical.fusion import reduced_columns

    columns = reduced_columns(stage) if any(isinstance(step, KEEP_OTHER_KEYS) for step in stage.operators) else ()
    if not columns or not can_materialize(columns) or any(column.name == CARRIED_KEYS.name for column in columns):
        return None
    packed = (*columns, CARRIED_KEYS)
    return _PackedKeys(_append_operators(stage, PackOtherKeys(packed, True)), packed, RestoreOtherKeys(columns))


def _is_reduced_natively(stage: Stage, columns: Columns) -> bool:
    """Whether the kernels could write the rows of a sort, top-N or join to column files."""
    if stage.merge is None or not columns or not can_materialize(columns):
        return False
    from mrcore.plan.physical.fusion import native_reduce

    rows = Lines("rows", columns=columns)
    return native_reduce(msgspec.structs.replace(_encoded(stage, rows), emit=rows)) is not None


def _is_written_by_kernel(node: Node) -> bool:
    """Whether a node converts counts or an index to rows that the fused stage below it can write directly."""
    if not isinstance(node, nodes.Apply) or not getattr(node.code, "is_implied", False):
        return False
    from mrcore.plan.text_rows import is_written_by_native_stage

    return is_written_by_native_stage(node)


def _check_depth(stage: Stage) -> None:
    """Raises UsageError if a task would chain so many ``flat_map()`` calls that the stack could overflow."""
    for operators in (stage.after, *[source.operators for source in stage.sources]):
        kinds = [operator.kind for operator in operators if isinstance(operator, PythonFunction)]
        if kinds.count("flat_map") + kinds.count("map_record") > FLAT_MAPS_MAX:
            raise UsageError(f"more than {FLAT_MAPS_MAX:,} chained flat_map() calls: call checkpoint() between them")
