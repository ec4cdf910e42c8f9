"""Lowers a rewritten plan to stages. A stage ends at a shuffle, or at a node with several consumers.

Each node is lowered once, to an operator. Operators after an exchange run in the reduce tasks of the same stage. After
the reducer of a fused stage they start a new stage instead, which reads the output of the fused one.

Lowering is the only code outside :mod:`mrcore.stages` that knows the kinds of stages. It imports the module of a kind
where it makes a stage of it, so that a job loads no others.
"""

from __future__ import annotations

import itertools
from collections import Counter
from typing import cast

import msgspec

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
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import ROW_NUMBER, WIDE_TYPES, Column, ColumnFiles, Parquet, logical_column
from mrcore.kernels.values.cell_types import is_cell
from mrcore.plan import nodes
from mrcore.plan.nodes import Node, walk
from mrcore.plan.ordering import SHUFFLES, Required, required_of_inputs, required_orders
from mrcore.plan.physical.operator_choice import operator_for, operator_of
from mrcore.plan.physical.orders import below_clocks, part_orders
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

FLAT_MAPS_MAX = 5000  # in one task: each takes some hundred bytes of the stack
BROADCAST_JOINS_MAX = 32  # in one stage; each also takes a batch of all columns
ONE_TASK_ROWS_MAX = 250_000  # of a limit for which few tasks run and stop early; a larger one is a slice
PYTHON_MERGE_ROWS_MAX = 1000  # Python merges this many rows in less time than another stage takes
NESTED_UNIONS_MAX = 32  # with steps between them in one stage, whose size is the square of that
_REREAD = (nodes.Scan, nodes.Table, nodes.Items, nodes.Tokens, nodes.Cached, nodes.Limit, nodes.RowIndex)
"""Several stages can read these as they are."""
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
        skips_bad: the job leaves out bad rows.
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
    graph = _Lowering(part_orders(share(choose_tiers(plan, native=native)))).run()
    has_aggregations = any(map(aggregation_of, graph.stages))
    if has_aggregations:
        from mrcore.stages.aggregate.session_stages import find_sessions

        graph = find_sessions(graph)
    if sum(stage.reducer is not None for stage in graph.stages) > 1:
        from mrcore.plan.physical.shared_shuffles import share_shuffles

        graph = share_shuffles(graph)
    if has_aggregations and len(graph.stages) > 1:
        from mrcore.stages.aggregate.grouped_stages import group_where_made

        graph = group_where_made(graph)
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
    """Returns the keys of a text with the decoding of its paths, if they have one."""
    decoding: str = getattr(paths, "decoding", "")
    if not decoding:
        return keys
    from mrcore.formats.discovery.paths import Operands
    from mrcore.formats.text.encodings import is_read_by_lines

    if isinstance(paths, Operands) or not is_read_by_lines(decoding):  # the native sort cannot decode lines
        return msgspec.structs.replace(keys, recoding=decoding)
    return msgspec.structs.replace(keys, decoding=decoding)


class _Lowering:
    """Visits the nodes of a plan in topological order, and collects its stages.

    Each node has an *open* stage, which gives its elements and which its consumer may extend. Closing a stage adds it
    to the graph, and opens one that scans its output.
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
        self._open: dict[bytes, Stage] = {}  # by the digests of nodes
        self._readers: dict[tuple[bytes, bool, int | None], Stage] = {}  # of shared fused stages; see _input()

    def run(self) -> StageGraph:
        for node in self._nodes:
            stage = self._lower(node, [self._input(below, node) for below in node.inputs])
            if self._consumers[node.digest] > 1 and not self._is_computed_again(node, stage):
                ordered = self._required[node.digest] is Required.LOGICAL or self._takes_in_order(node)
                stage = self._close(stage, ordered=ordered)
            self._open[node.digest] = stage
        verify = any(isinstance(node, nodes.Verify) for node in self._nodes)
        return StageGraph(tuple(self._stages), tuple(self._ends), verify)

    def _lower(self, node: Node, inputs: list[Stage]) -> Stage:
        """Returns the open stage of a node, given those of its inputs."""
        if (source := scan_of(node)) is not None:
            return Stage((source,))
        if isinstance(node, nodes.Cached):
            return self._cached(node)
        ordered = self._takes_in_order(node)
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
        return _then(stage, operator)

    # ---- nodes with several consumers

    def _is_computed_again(self, node: Node, stage: Stage) -> bool:
        """Whether each consumer of a node gets its open stage, instead of reading one output."""
        if isinstance(node, _REREAD) or _is_fused(stage) or _only_scans_rows(stage) or node.digest in self._timed:
            return True
        if (self._has_keyed or _has_times(stage)) and _timed_scan(stage) is not None:
            return True
        if (key := _shuffle_key_of(node)) is not None:
            return key.is_of_join  # joins with a common input share its shuffle instead; see share_shuffles()
        if not isinstance(node, nodes.Group) or self._has_pipe:
            return False
        # Several joins may have the same inputs. Shared groups would be Python objects, so each reads them itself.
        keys = [source.key for source in stage.sources]
        are_whole_rows = all(key is not None and key.is_of_join and key.columns for key in keys)
        return are_whole_rows and all(map(_never_falls_back, stage.sources))

    def _input(self, node: Node, consumer: Node) -> Stage:
        """Returns the open stage that a node reads. Each consumer that is fused with it gets a copy of a fused one."""
        if self._consumers[node.digest] == 1:
            return self._open.pop(node.digest)  # so that a long chain does not retain all of its prefixes
        stage = self._open[node.digest]
        if not _is_fused(stage) or is_native(consumer) or _is_written_by_kernel(consumer):
            return stage
        ordered = self._takes_in_order(consumer)
        use = node.digest, ordered, consumer.parts if isinstance(consumer, nodes.InParts) else None
        if use not in self._readers:
            self._readers[use] = self._close_fused(stage, ordered=ordered)
        return self._readers[use]

    def _takes_in_order(self, node: Node) -> bool:
        return Required.LOGICAL in required_of_inputs(node, self._required[node.digest])

    # ---- closing stages

    def _close(
        self, stage: Stage, emit: Emit | None = None, *, ordered: bool, kept: bool = False, cell: Cell | None = None
    ) -> Stage:
        """Adds a stage to the graph, and returns an open one that reads its elements.

        Args:
            ordered, kept, cell: as of :class:`Stage`.
        """
        emit = emit or Elements()
        if not _takes_cells_of_groups(stage, emit):
            stage = self._close_fused(stage, ordered=ordered)
        exchange = stage.exchange
        if isinstance(stage.emit, Top):
            assert isinstance(emit, Elements | Lines)
            emit = Top(stage.emit.limit, emit)
        elif ordered and _is_fused(stage) and exchange is not None:
            exchange = Exchange("range")
        stage = msgspec.structs.replace(stage, exchange=exchange, emit=emit, ordered=ordered, kept=kept, cell=cell)
        if not _is_fused(stage):
            if isinstance(emit, Lines) and emit.format in (*ROW_FORMATS, "rows"):
                stage = _encoded(stage, emit)
            if any(source.sides for source in stage.sources):
                sources = [self._with_native_lookups(stage, source) for source in stage.sources]
                stage = msgspec.structs.replace(stage, sources=tuple(sources))
            _check_depth(stage)
        self._stages.append(stage)
        parser = stage.parser if isinstance(emit, Elements | Top) else None
        return Stage((Source(Output(len(self._stages) - 1), () if parser is None else (parser,)),))

    def _with_native_lookups(self, stage: Stage, source: Source) -> Source:
        """Only the kernels run broadcast joins. If a later operator needs Python, they get a stage before it."""
        from mrcore.plan.physical.fusion import native_map, native_steps, scanned

        if not source.sides or native_map(stage, source) is not None:
            return source
        columns = scanned(source).columns
        for count in range(len(source.leading_steps), 0, -1):
            if (native := native_steps(source.operators[:count], columns)) is not None:
                break
        assert native is not None and not any(isinstance(step, Lookup) for step in source.operators[count:])
        joined = Source(source.read, (*source.operators[:count], selection_of(native.columns)), source.sides)
        return self._close_as_rows(Stage((joined,)), native.columns).sources[0].then(*source.operators[count:])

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
        """Like :meth:`_close` for a stage that has rows of these columns, and leaves them in column files."""
        columns = tuple([Column(column.name, column.type) for column in columns])  # without how a file has them
        emit = Lines("rows", columns=columns, limit=limit, partition_by=partition_by)
        self._close(stage, emit, ordered=ordered, kept=kept, cell=cell)
        return Stage((Source(MaterializedRows(len(self._stages) - 1, ColumnFiles(), columns)),))

    def _close_fused(self, stage: Stage, *, ordered: bool, kept: bool = False, cell: Cell | None = None) -> Stage:
        """Closes a stage if it is fused: as rows if column files can hold its groups, else as lines."""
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
        """Returns a stage that only scans some columns of another one's rows, which may be in column files already."""
        if _is_fused(stage):
            stage = self._close_fused(stage, ordered=ordered, kept=kept, cell=cell)
            kept = False
        if _only_scans_rows(stage) and not kept and not partition_by:
            return Stage((Source(msgspec.structs.replace(stage.sources[0].read, columns=columns)),))
        if not kept and not partition_by and (fused := _with_native_times(stage, columns)) is not stage:
            return self._close_as_rows(fused, columns)
        stage = _then(stage, selection_of(columns))
        return self._close_as_rows(stage, columns, ordered=ordered, kept=kept, cell=cell, partition_by=partition_by)

    # ---- nodes without a shuffle

    def _cached(self, node: nodes.Cached) -> Stage:
        stored = node.stored
        stage = Stage((Source(stored, () if stored.parser is None else (stored.parser,)),))
        return self._close_as_rows(stage, stored.columns, ordered=True, kept=True) if stored.columns else stage

    def _union(self, node: nodes.Union, branches: list[Stage], *, ordered: bool) -> Stage:
        """A branch that ends in a shuffle becomes a stage of its own. The others become the sources of one stage."""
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
        """Each process holds the rows of ``build`` in memory. Only the kernels can look rows up in them."""
        from mrcore.plan.rewrite.row_shuffles import join_operator_of

        assert node.columns is not None
        probe_columns, build_columns = node.columns
        of_probe, of_build = required_of_inputs(node, self._required[node.digest])
        side = self._materialize(build, build_columns, ordered=of_build is Required.LOGICAL).sources[0].read
        assert isinstance(side, MaterializedRows)
        is_full = any(len(source.sides) >= BROADCAST_JOINS_MAX for source in probe.sources)
        if probe.reducer is not None or is_full or not all(map(_never_falls_back, probe.sources)):
            probe = self._materialize(probe, probe_columns, ordered=of_probe is Required.LOGICAL)
        join = join_operator_of(node)
        sources = []
        for source in probe.sources:
            lookup = join.broadcast(len(source.sides), build_columns)
            sources.append(Source(source.read, (*source.operators, lookup), (*source.sides, side)))
        return Stage(tuple(sources))

    def _over(self, node: nodes.Over, inputs: list[Stage]) -> Stage:
        """The rows of each input must be counted and read twice, so they are in column files, or in Parquet."""
        from mrcore.stages.analytic.plan import Analytic

        of_inputs = required_of_inputs(node, self._required[node.digest])
        sources: list[Source] = []
        for rows, columns, required in zip(inputs, node.columns, of_inputs, strict=True):
            source = _plain_scan(rows, columns, takes_input=not sources)
            sources.append(source or self._materialize(rows, columns, ordered=required is Required.LOGICAL).sources[0])
        given = {column.name: column for column in node.columns[0]}
        columns = (*[given[name] for name in node.step.kept], *node.step.results(*node.columns))
        return self._close_as_rows(Stage(tuple(sources), reducer=Analytic(node.step)), columns)

    def _keyed(self, node: nodes.Keyed, inputs: list[Stage]) -> Stage:
        """The tasks that read an input take its last steps. They know the last event if these begin with its clock."""
        from mrcore.stages.keyed.plan import KeyedByTime, SerialKeyedByTime

        count = len(node.step.input_sides)
        scans = [_timed_scan(rows, columns) for rows, columns in zip(inputs[:count], node.columns, strict=False)]
        has_clocks = all(scan is not None and isinstance(scan.read, Rows) for scan in scans)
        taken = count if has_clocks else len(inputs)
        sources = [
            scan or self._materialize(rows, columns, ordered=True).sources[0]
            for scan, rows, columns in itertools.islice(itertools.zip_longest(scans, inputs, node.columns), taken)
        ]
        kind = SerialKeyedByTime if node.is_serial else KeyedByTime
        reducer = kind(node.step, wrap(node.code), has_clocks and len(inputs) > count)
        return self._close_as_rows(Stage(tuple(sources), reducer=reducer), node.step.results)

    def _limit(self, node: nodes.Limit, stage: Stage) -> Stage:
        """Rows stay rows, unless Python merges them behind a shuffle."""
        columns = node.columns or _sorted_columns(stage)
        if columns and stage.exchange is not None and aggregation_of(stage) is None:
            columns = columns if _is_reduced_natively(_then(stage, selection_of(columns)), columns) else ()
        if not columns:
            return self._close(stage, Elements(node.limit), ordered=True)
        if node.limit > ONE_TASK_ROWS_MAX:
            return self._slice(nodes.Slice(node.input, 0, min(node.limit, 1 << 62), columns=columns), stage)
        stage = _then(self._close_fused(stage, ordered=True), selection_of(columns))
        return self._close_as_rows(stage, columns, ordered=True, limit=node.limit)

    def _slice(self, node: nodes.Slice, stage: Stage) -> Stage:
        """The rows are left in order, and the driver cuts their files."""
        columns = tuple([Column(column.name, column.type) for column in node.columns])
        stage = _then(self._close_fused(stage, ordered=True), selection_of(columns))
        limit = node.rows_read
        if stage.exchange is not None and limit is not None:
            limit = limit if limit <= ONE_TASK_ROWS_MAX and _is_reduced_natively(stage, columns) else None
        emit = RowSlice("rows", columns=columns, limit=limit, start=node.start, stop=node.stop)
        self._close(stage, msgspec.structs.replace(emit, is_reversed=node.is_reversed), ordered=True)
        return Stage((Source(MaterializedRows(len(self._stages) - 1, ColumnFiles(), columns)),))

    def _even_row_parts(self, node: nodes.EvenRowParts, stage: Stage) -> Stage:
        """The rows are left in order, and each task of their scan takes a range of them."""
        if not node.columns or not can_materialize(node.columns):
            return self._close(stage, ElementParts(parts=node.parts), ordered=True)
        read = self._materialize(stage, node.columns, ordered=True).sources[0].read
        assert isinstance(read, MaterializedRows)
        return Stage((Source(RowsInParts(read.stage, read.form, read.columns, parts=node.parts)),))

    def _row_index(self, node: nodes.RowIndex, stage: Stage) -> Stage:
        """The rows are left in order, and their scan counts them."""
        read = self._materialize(stage, node.columns, ordered=True).sources[0].read
        assert isinstance(read, MaterializedRows)
        index = Call("add", (Col(ROW_NUMBER.name), Lit(node.offset))) if node.offset else Col(ROW_NUMBER.name)
        numbered = Select(((node.name, index), *selection_of(node.columns).columns))
        return Stage((Source(msgspec.structs.replace(read, columns=(*read.columns, ROW_NUMBER)), (numbered,)),))

    def _checkpoint(self, node: nodes.Checkpoint | nodes.Cache, stage: Stage, *, ordered: bool) -> Stage:
        if isinstance(node, nodes.Materialized):
            if node.partition_by and stage.exchange is not None:  # only map tasks partition their rows
                stage = self._materialize(stage, node.columns)
            return self._materialize(stage, node.columns, ordered=ordered, partition_by=node.partition_by)
        cell = node.cell if isinstance(node, nodes.Cache) else None
        ordered = ordered or isinstance(node, nodes.Cache)
        if node.columns and can_materialize(node.columns):
            return self._materialize(stage, node.columns, ordered=ordered, kept=True, cell=cell)
        if isinstance(node, nodes.SortedRows):  # only a stage without a shuffle reads elements in their order
            stage = self._close(stage, ordered=True)
        return self._close(stage, ordered=ordered, kept=True, cell=cell)

    def _before_batches(self, node: nodes.RowBatches, stage: Stage, *, ordered: bool) -> Stage:
        """Returns a stage that scans the rows for a function of record batches: in files, or of an earlier stage."""
        given = node.code.given
        if isinstance(node.input, nodes.Table):
            (source,) = stage.sources
            if not source.operators:
                return stage
            assert isinstance(source.read, Rows)
            steps, needed = prune(source.leading_steps, [column.name for column in given])
            columns = tuple([column for column in source.read.columns if column.name in needed])
            return Stage((Source(msgspec.structs.replace(source.read, columns=columns), steps),))
        are_scanned = [
            isinstance(source.read, Rows | MaterializedRows) and not source.operators for source in stage.sources
        ]
        if stage.exchange is None and all(are_scanned):
            return stage
        if can_materialize(given):
            return self._materialize(stage, given, ordered=ordered)
        if _is_fused(stage):  # it writes lines, which another stage converts to rows
            stage = self._close(stage, ordered=ordered)
        return self._close(stage, ordered=ordered)

    def _task_function(self, node: Node, function: PythonFunction, stage: Stage, *, ordered: bool) -> Stage:
        """Adds a function that may see its whole task; see :mod:`mrcore.plan.physical.task_functions`."""
        from mrcore.plan.physical.task_functions import has_chosen_partitions, needs_own_stage

        if needs_own_stage(function, stage, ordered=ordered):
            stage = self._in_order(stage, _sorted_columns(stage)) if ordered else self._close(stage, ordered=False)
        stage = _then(stage, function)
        if function.kind == MAP_PARTITIONS and ordered and stage.exchange is None and has_chosen_partitions(node):
            return self._close(stage, ordered=False)  # an ordered stage would read the shared partitions merged
        return stage

    def _before_key(self, columns: Columns, stage: Stage) -> Stage:
        """Returns the input of a sort or join. Rows from a shuffle are materialized, so that the kernels key them."""
        is_scan = stage.exchange is None and not isinstance(stage.sources[0].read, Output)
        if not _is_fused(stage) and not is_scan and columns and can_materialize(columns):
            return self._close_as_rows(stage, columns)
        return self._close_fused(stage, ordered=False)

    def _end(self, node: nodes.End, stage: Stage, *, ordered: bool) -> Stage:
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
                    stage = self._materialize(stage, node.columns, ordered=ordered)
                elif stage.exchange is not None and isinstance(node, nodes.Store):  # its parts are only concatenated
                    stage = self._in_order(stage, node.columns)
        reader = self._close(stage, emit, ordered=ordered)
        self._ends.append(len(self._stages) - 1)
        return reader

    def _in_order(self, stage: Stage, columns: Columns) -> Stage:
        """Returns a stage without a shuffle that scans the elements of another one, in their order."""
        if _is_reduced_natively(stage, columns):
            return self._materialize(stage, columns, ordered=True)
        return self._close(stage, ordered=True)

    def _in_logical_order(self, stage: Stage) -> Stage:
        """Like :meth:`_in_order`, for a stage that will end in a shuffle."""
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
        if isinstance(node, nodes.GroupBy):
            return _aggregated(node, self._before_aggregation(node, stage))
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
        """Returns the scan of an aggregation's input, with row steps alone behind it."""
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
        used = columns_used(node.by, node.aggregates)
        columns = tuple([Column(column.name, column.type) for column in node.columns if column.name in used])
        if not columns:  # the rows are only counted, but a column file needs a column
            stage = _then(self._close_fused(stage, ordered=False), Select(((_PLACEHOLDER.name, Lit(1)),)))
            columns = (_PLACEHOLDER,)
        return self._materialize(stage, columns).sources[0]


def _is_fused(stage: Stage) -> bool:
    """Whether kernels do all the work of a stage, so that no operator can follow its reducer."""
    return isinstance(stage.reducer, StageKind)


def _aggregated_columns(stage: Stage) -> Columns:
    """Returns the columns of the groups that a stage makes natively; none for any other stage."""
    aggregation = aggregation_of(stage)
    return () if aggregation is None else aggregation.results


def _then(stage: Stage, *operators: Operator) -> Stage:
    """Returns an open stage with further operators: behind its reducer, or else in each of its sources."""
    if stage.exchange is not None:
        return msgspec.structs.replace(stage, after=(*stage.after, *operators))
    return msgspec.structs.replace(stage, sources=tuple([source.then(*operators) for source in stage.sources]))


def _tokenized(stage: Stage, keys: KeyExtraction) -> Stage:
    (source,) = stage.sources
    assert isinstance(source.read, Text)
    return Stage((Source(msgspec.structs.replace(source.read, keys=decoded_keys(keys, source.read.paths))),))


def _encoded(stage: Stage, lines: Lines) -> Stage:
    """Returns a stage with the operators that prepare its rows for their files."""
    from mrcore.engine.operators.row_conversions import DivideIntoFolders, EncodeRows

    if lines.folders:
        stage = _then(stage, DivideIntoFolders(tuple([column.name for column in lines.folders])))
    return _then(stage, EncodeRows(lines.format, lines.columns))


def _reducer_of(node: nodes.Group | nodes.Repartition) -> StageKind | GroupPairs:
    # choose_tiers() has replaced counts and indexes that the kernels cannot make.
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


def _aggregated(node: nodes.GroupBy, source: Source) -> Stage:
    """Returns the stage that aggregates the rows of a source, which reads and computes only what the groups need."""
    from mrcore.plan.physical.bucket_steps import with_buckets
    from mrcore.stages.aggregate.plan import HashAggregate

    read = source.read
    assert isinstance(read, Rows | MaterializedRows)
    is_table = isinstance(node.input, nodes.Table) and not source.operators
    known = (fields_of(node.input) or ()) if is_table else read.columns
    steps, needed = prune(*with_buckets(known, source.leading_steps, node))
    columns = tuple([column for column in known if column.name in needed])
    # The columns of a group are those of the batches that come out of the steps, in their order.
    grouping = Grouping(columns_after(columns, steps), node.by, node.aggregates, node.shown)
    source = Source(msgspec.structs.replace(read, columns=columns), steps, source.sides)
    exchange = Exchange(is_optional=isinstance(node, nodes.UnorderedGroupBy))
    return Stage((source,), exchange, HashAggregate(grouping))


def _with_projection(stage: Stage, node: nodes.Select) -> Stage | None:
    """Returns a scalar aggregate that also projects its row; None if the stage is none, or cannot take this step."""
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


def _takes_cells_of_groups(stage: Stage, emit: Emit) -> bool:
    """Whether a stage can write its groups itself. An aggregation makes no text of cells, so another stage must."""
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
    """Returns the scan of some columns, if an open stage only selects these of column files, Parquet or a frame."""
    source = stage.sources[0]
    read = source.read
    if stage != Stage((Source(read, source.operators),)) or not isinstance(read, Rows | MaterializedRows):
        return None
    if isinstance(read, Rows):
        is_countable = isinstance(read.form, Parquet) or getattr(read.paths, "is_frame", False)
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
    return any(isinstance(step, EventTimeStep) for source in stage.sources for step in source.operators)


def _with_native_times(stage: Stage, columns: Columns) -> Stage:
    """Returns an open stage that gives some columns as a fused one, if its scans have steps on event time."""
    if stage != Stage(stage.sources) or not _has_times(stage):
        return stage
    from mrcore.stages.keyed.plan import TimedRows

    scans = [_timed_scan(Stage((source.then(selection_of(columns)),)), columns) for source in stage.sources]
    sources = tuple(filter(None, scans))
    return Stage(sources, reducer=TimedRows()) if len(sources) == len(scans) else stage


def _timed_scan(stage: Stage, wanted: Columns = ()) -> Source | None:
    """Returns the source of an open stage if native code can take all its steps, also those on event time.

    Args:
        wanted: the only columns that it has to give, as the last step names them; empty: all.
    """
    source = stage.sources[0]
    read = source.read
    if (
        stage != Stage((source,))
        or not isinstance(read, Rows | MaterializedRows)
        or len(source.leading_steps) < len(source.operators)
    ):
        return None
    known = (*read.columns, *(read.inner if isinstance(read, Rows) else ()))
    if not all(map(is_native_step, source.leading_steps)) or not can_materialize(wanted):
        return None
    steps = with_last_named(known, source.leading_steps)
    steps, needed = prune(steps, [column.name for column in wanted or columns_after(known, steps)])
    columns = tuple([column for column in known if column.name in needed])
    if len(columns) < len(needed) or any(column.type in WIDE_TYPES for column in columns):
        return None
    return Source(msgspec.structs.replace(read, columns=columns), steps, source.sides)


def _never_falls_back(source: Source) -> bool:
    from mrcore.plan.physical.fusion import steps_without_fallback

    if source.key is not None:
        source = msgspec.structs.replace(source, operators=source.operators[:-1])
    return steps_without_fallback(source) is not None


def _sorted_columns(stage: Stage) -> Columns:
    """Returns the columns of a stage that sorts rows natively, if column files can hold them; else none."""
    if stage.merge is None:
        return ()
    from mrcore.engine.operators.row_shuffles import RowSort
    from mrcore.plan.physical.fusion import reduced_columns

    columns = reduced_columns(stage) if isinstance(stage.merge, RowSort) and stage.merge.key.columns else ()
    return columns if can_materialize(columns) else ()


def _is_reduced_natively(stage: Stage, columns: Columns) -> bool:
    """Whether the kernels could write the rows of a sort, top-N or join to column files."""
    if stage.merge is None or not columns or not can_materialize(columns):
        return False
    from mrcore.plan.physical.fusion import native_reduce

    rows = Lines("rows", columns=columns)
    return native_reduce(msgspec.structs.replace(_encoded(stage, rows), emit=rows)) is not None


def _is_written_by_kernel(node: Node) -> bool:
    """Whether a node makes rows of counts or of an index, which the fused stage below it can write itself."""
    if not isinstance(node, nodes.Apply) or not getattr(node.code, "is_implied", False):
        return False
    from mrcore.plan.text_rows import is_left_natively

    return is_left_natively(node)


def _check_depth(stage: Stage) -> None:
    for operators in (stage.after, *[source.operators for source in stage.sources]):
        kinds = [operator.kind for operator in operators if isinstance(operator, PythonFunction)]
        if kinds.count("flat_map") + kinds.count("map_record") > FLAT_MAPS_MAX:
            raise UsageError(f"more than {FLAT_MAPS_MAX:,} chained flat_map() calls: call checkpoint() between them")
