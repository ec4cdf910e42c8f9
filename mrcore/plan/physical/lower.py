"""Lowers a rewritten plan to stages. A stage ends at a shuffle, or at a node with several consumers.

Transformations after an exchange run in the reduce tasks of the same stage. After native code they start a new stage
instead, which reads the native stage's output, so that the longest possible part of a chain stays native.
"""

from __future__ import annotations

from collections import Counter
from typing import Any

import msgspec

from mrcore.engine.expr.expressions import Call as Operation
from mrcore.engine.expr.expressions import Col, Lit
from mrcore.engine.row_spec import Grouping, columns_after, columns_used, prune
from mrcore.errors import UsageError
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import ROW_NUMBER, Column, ColumnFiles
from mrcore.plan import nodes
from mrcore.plan.nodes import Node, walk
from mrcore.plan.physical.grouped_stages import group_where_made
from mrcore.plan.physical.orders import SHUFFLES, below_clocks, in_order, part_orders
from mrcore.plan.physical.session_stages import find_sessions
from mrcore.plan.physical.shared_shuffles import share_shuffles
from mrcore.plan.physical.stages import (
    Call,
    Chain,
    Different,
    Elements,
    Exchange,
    Fold,
    LeftRows,
    Lines,
    Number,
    Objects,
    Output,
    Rows,
    Source,
    Stage,
    StageGraph,
    Text,
    Top,
)
from mrcore.plan.properties import ROW_FORMATS, can_be_left, columns_of, fields_of, is_native
from mrcore.plan.rewrite import prepare
from mrcore.plan.rewrite.caches import choose_cells
from mrcore.plan.rewrite.rules import share
from mrcore.plan.rewrite.tiers import choose_tiers
from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.spec import KeyExtraction
    from mrcore.plan.physical.operators import ShuffleKey
    from mrcore.plan.physical.stages import Emit
    from mrcore.storage.attachments import Attachments


def graph_of(
    plan: Node, name: str = "", memory: int | None = None, attachments: Attachments | None = None
) -> StageGraph:  # fmt: skip
    """Rewrites a plan and returns its stages.

    Args:
        plan: its root is an action or a sink.
        name: the job's display name if it runs UDFs; by default the names of its transformations.
        memory: the user's limit in bytes; None if not given.
        attachments: the job's variables and data files, on which cached elements may depend.
    """
    for node in walk(plan):
        if isinstance(node, nodes.Curate | nodes.CorpusEnd):
            return node.lower(plan, name, memory, attachments)  # type: ignore[no-any-return]
    graph = lower(prepare(choose_cells(plan, attachments), memory))
    if not name and (len(graph.stages) > 1 or not graph.stages[0].is_native):
        from mrcore.plan.explain import show_steps

        name = show_steps(plan.inputs[0] if isinstance(plan, nodes.Ends) else plan)
    return msgspec.structs.replace(graph, name=name)


def lower(plan: Node, *, native: bool = True) -> StageGraph:
    """Returns the stages of a plan whose root is an action or a sink.

    Args:
        plan: as :func:`mrcore.plan.rewrite.rewrite` returns it.
        native: if False, all stages run Python functions, even where native code could do the work.
    """
    lowering = _Lowering(part_orders(share(choose_tiers(plan, native=native))))
    graph = StageGraph(tuple(lowering.stages), tuple(lowering.ends), lowering.verify)
    return group_where_made(share_shuffles(find_sessions(graph)))


FLAT_MAPS_MAX = 5000  # in one chain: each takes some hundred bytes of the stack
HELD_MAX = 32  # broadcast joins in one stage; each also takes a batch of all columns
TOP_ROWS_MAX = 10_000  # that a sort leaves in one column file; more may be divided among part files
NESTED_MAX = 32  # unions with steps between them in one stage, whose size is the square of that
_NOT_CLOSED = (nodes.Scan, nodes.Table, nodes.Items, nodes.Tokens, nodes.Cached, nodes.Limit)
"""Several stages can read these as they are."""


class OpenStage(NamedTuple):
    """A stage under construction, which the next node may extend."""

    sources: tuple[Source, ...]
    exchange: Exchange | None = None
    fold: Fold | None = None
    after: Chain = Chain()
    native: bool = False
    top: int | None = None

    @property
    def grouping(self) -> Grouping | None:
        """The native row aggregation, if any; see :attr:`mrcore.plan.physical.stages.Stage.grouping`."""
        found = self.fold and self.fold.aggregate
        return found if isinstance(found, Grouping) else None

    @property
    def is_materialized(self) -> bool:
        """Whether it only reads the rows that an earlier stage has left."""
        read = self.sources[0].read
        return isinstance(read, LeftRows) and self == OpenStage((Source(read),))

    def add(self, call: Call, hooks: nodes.Hooks) -> OpenStage:
        """Returns the stage with a call appended."""
        return self.with_chains(lambda chain: _with_call(chain, call, hooks))

    def with_chains(self, change: Callable[[Chain], Chain]) -> OpenStage:
        """Returns the stage with its last chains changed: the one after the exchange, or else that of each source."""
        if self.exchange is not None:
            return self._replace(after=change(self.after))
        each = (msgspec.structs.replace(one, chain=change(one.chain)) for one in self.sources)
        return self._replace(sources=tuple(each))


def _with_call(chain: Chain, call: Call, hooks: nodes.Hooks) -> Chain:
    """Returns the chain with a call appended."""
    return Chain((*chain.calls, call), chain.hooks if hooks == nodes.Hooks() else hooks, chain.operator)


class _Lowering:
    """Visits the nodes of a plan in topological order, and collects its stages."""

    def __init__(self, plan: Node) -> None:
        self.stages: list[Stage] = []
        self.ends: list[int] = []
        self.verify = False
        found = walk(plan)
        self._nodes = found
        self._consumers = Counter(one.digest for node in found for one in node.inputs)
        self._ordered = in_order(found)
        self._timed = below_clocks(found)
        self._has_pipe = any(isinstance(node, nodes.Table) and node.size is None for node in found)
        self._found: dict[bytes, OpenStage] = {}
        self._closed: dict[tuple[bytes, bool, int | None], OpenStage] = {}
        for node in found:
            made = self._lower(node, [self._input(one, node) for one in node.inputs])
            # Joins with a common input share its shuffle instead; see share_shuffles().
            stays_open = isinstance(node, _NOT_CLOSED) or (isinstance(node, nodes.KeyRows) and node.key.is_of_join)
            is_shared = self._consumers[node.digest] > 1 and not stays_open and not made.is_materialized
            if is_shared and not made.native and node.digest not in self._timed and not self._is_repeated(node, made):
                made = self._close(made, ordered=node.digest in self._ordered)
            self._found[node.digest] = made

    def _is_repeated(self, node: Node, stage: OpenStage) -> bool:
        """Whether each of several joins of the same inputs reads them itself. Shared groups would be Python objects."""
        keys = [source.chain.key for source in stage.sources]
        if self._has_pipe or not isinstance(node, nodes.Group) or stage.after != Chain():
            return False
        from mrcore.plan.physical.native_rows import is_taken

        return all(key and key.is_of_join and key.columns for key in keys) and all(map(is_taken, stage.sources))

    def _input(self, node: Node, consumer: Node) -> OpenStage:
        """Returns the stage that a node reads.

        A native stage with several consumers stays open, because each native consumer gets its own copy.
        """
        if self._consumers[node.digest] == 1:
            return self._found.pop(node.digest)  # so that a long chain does not retain all of its prefixes
        found = self._found[node.digest]
        if not found.native or is_native(consumer) or _leaves_keys(consumer):
            return found
        parts = consumer.parts if isinstance(consumer, nodes.InParts) else None
        at = node.digest, self._takes_in_order(consumer), parts
        if at not in self._closed:
            self._closed[at] = self._finish(found, ordered=at[1])
        return self._closed[at]

    def _takes_in_order(self, node: Node) -> bool:
        return node.digest in self._ordered and not isinstance(node, SHUFFLES)

    def _close(
        self, stage: OpenStage, emit: Emit | None = None, *, ordered: bool, kept: bool = False, cell: Any = None
    ) -> OpenStage:  # fmt: skip
        """Completes a stage, and returns a new one that reads its output.

        Args:
            ordered: the concatenation of its partitions must be sorted by key.
        """
        emit, exchange = emit or Elements(), stage.exchange
        if stage.top is not None:
            assert isinstance(emit, Elements | Lines)
            emit = Top(stage.top, emit)
        elif ordered and stage.native and exchange is not None:
            exchange = Exchange("range")
        made = Stage(stage.sources, exchange, stage.fold, stage.after, emit, ordered, kept, cell)
        if not stage.native:
            from mrcore.plan.physical.native_rows import why_python

            _check_depth(made)
            made = msgspec.structs.replace(made, why_python=why_python(made))
        self.stages.append(made)
        return OpenStage((Source(Output(len(self.stages) - 1)),))

    def _lower(self, node: Node, inputs: list[OpenStage]) -> OpenStage:
        if isinstance(node, nodes.Scan):
            how: dict[str, Any] = {"encoding": node.encoding, "raw": node.raw, "cut": node.cut}
            text = Text(node.paths, decoded_keys(nodes.LINES, node.paths), form=node.form, column=node.column, **how)
            return OpenStage((Source(text),))
        if isinstance(node, nodes.Table):
            columns = (*node.columns, *node.inner) if node.steps else node.columns
            sample = node.sample if isinstance(node, nodes.SampledTable) else None
            inner = () if node.steps else node.inner
            rows = Rows(node.paths, node.form, columns, node.raw, node.steps, sample, inner, node.cut)
            return OpenStage((Source(rows),))
        if isinstance(node, nodes.Items):
            return OpenStage((Source(Objects(node.items)),))
        if isinstance(node, nodes.Cached):
            stored = OpenStage((Source(node.stored),))
            columns = node.stored.columns
            return self._close_as_rows(stored, columns, ordered=True, kept=True) if columns else stored
        ordered = self._takes_in_order(node)
        if isinstance(node, nodes.Union):
            # A branch that ends in a shuffle becomes a stage of its own; the others become sources of this one.
            is_open = [one.exchange is None and (node.digest in self._timed or not _is_nested(one)) for one in inputs]
            pairs = zip(inputs, is_open, strict=True)
            opened = [one if stays else self._finish(one, ordered=ordered) for one, stays in pairs]
            return OpenStage(tuple(source for one in opened for source in one.sources))
        stage = inputs[0]
        if isinstance(node, nodes.Join):
            return self._broadcast_join(node, *inputs)
        if isinstance(node, nodes.Tokens):
            (source,) = stage.sources
            assert isinstance(source.read, Text)
            keys = decoded_keys(node.keys, source.read.paths)
            return OpenStage((Source(msgspec.structs.replace(source.read, keys=keys)),))
        if isinstance(node, nodes.Verify | nodes.Ends | nodes.InOrder | nodes.InParts):
            self.verify |= isinstance(node, nodes.Verify)
            return stage
        if isinstance(node, nodes.Limit):
            return self._limit(stage, node)
        if isinstance(node, nodes.RowIndex):
            return self._numbered(stage, node)
        if isinstance(node, nodes.Materialized):
            if node.partition_by and stage.exchange is not None:  # only map tasks partition their rows
                stage = self._materialize(stage, node.columns)
            return self._materialize(stage, node.columns, ordered=ordered, partition_by=node.partition_by)
        if isinstance(node, nodes.Checkpoint | nodes.Cache):
            cell, ordered = (node.cell, True) if isinstance(node, nodes.Cache) else (None, ordered)
            if node.columns and can_be_left(node.columns):
                return self._materialize(stage, node.columns, ordered=ordered, kept=True, cell=cell)
            if isinstance(node, nodes.SortedRows):  # only a stage without a shuffle reads elements in their order
                stage = self._close(stage, ordered=True)
            return self._close(stage, ordered=ordered, kept=True, cell=cell)
        if isinstance(node, nodes.End):
            return self._sink(node, stage, ordered=ordered)
        if isinstance(node, nodes.RowBatches):
            return self._batches(node, stage, ordered=ordered)
        if isinstance(node, nodes.KeyRows):
            return self._keyed(node.key, stage)
        if isinstance(node, nodes.MergeRows):
            return stage.with_chains(lambda chain: msgspec.structs.replace(chain, operator=node.operator))
        if isinstance(node, nodes.Apply | nodes.Batches):
            if stage.native and _leaves_keys(node):
                return self._close_as_rows(stage, columns_of(node) or (), ordered=ordered)
            if stage.native and stage.grouping is not None and not can_be_left(stage.grouping.results):
                from mrcore.plan.physical.native_rows import leaves_lists

                if leaves_lists(stage.grouping, self._nodes):
                    stage = self._close_as_rows(stage, stage.grouping.results, ordered=ordered)
            if stage.native:  # it stays native, because the function gets a stage of its own
                stage = self._finish(stage, ordered=ordered)
            kind = node.kind if isinstance(node, nodes.Apply) else "batches"
            return stage.add(Call(kind, node.code), node.hooks)
        return self._shuffle(node, stage)

    def _finish(self, stage: OpenStage, *, ordered: bool, kept: bool = False, cell: Any = None) -> OpenStage:
        """Like :meth:`_close`, but the output of a native aggregation is read as rows."""
        columns = () if stage.grouping is None else stage.grouping.results
        if columns and can_be_left(columns):
            return self._close_as_rows(stage, columns, ordered=ordered, kept=kept, cell=cell)
        return self._close(stage, ordered=ordered, kept=kept, cell=cell)

    def _limit(self, stage: OpenStage, node: nodes.Limit) -> OpenStage:
        """Lowers a limit. Rows of a scan and groups stay rows. So do the first ones of a sort, in one reduce task."""
        limit = node.limit
        if node.columns and (stage.exchange is None or stage.grouping is not None):
            stage = self._finish(stage, ordered=True) if stage.native else stage
            return self._limited(self._written(stage, node.columns, ordered=True), limit)
        if stage.after.operator is not None and limit <= TOP_ROWS_MAX:
            from mrcore.plan.physical.native_rows import merged_columns
            from mrcore.plan.physical.operators import RowSort

            if isinstance(stage.after.operator, RowSort) and stage.after.operator.key.columns:
                columns = merged_columns(Stage(stage.sources, stage.exchange, stage.fold, stage.after))
                if columns and can_be_left(columns):
                    stage = stage._replace(exchange=Exchange(partitions=1))
                    return self._limited(self._materialize(stage, columns, ordered=True), limit)
        return self._close(stage, Elements(limit), ordered=True)

    def _limited(self, reader: OpenStage, limit: int) -> OpenStage:
        """Gives the last stage a limit, and returns its reader."""
        replace, made = msgspec.structs.replace, self.stages[-1]
        self.stages[-1] = replace(made, emit=replace(made.emit, limit=limit))
        return reader

    def _numbered(self, stage: OpenStage, node: nodes.RowIndex) -> OpenStage:
        """Lowers a row index: the rows are left in order, and their reader counts them."""
        from mrcore.plan.functions.row_functions import Computed

        read = self._materialize(stage, node.columns, ordered=True).sources[0].read
        assert isinstance(read, LeftRows)
        index = Operation("add", (Col(ROW_NUMBER.name), Lit(node.offset))) if node.offset else Col(ROW_NUMBER.name)
        made = Computed(((node.name, index), *[(one.name, Col(one.name)) for one in node.columns]), keeps=False)
        counted = Source(msgspec.structs.replace(read, columns=(*read.columns, ROW_NUMBER)))
        return OpenStage((counted,)).add(Call("map", made), nodes.Hooks())

    def _keyed(self, key: ShuffleKey, stage: OpenStage) -> OpenStage:
        """Lowers the map side of an operator. Rows from a shuffle are materialized, so that native code keys them."""
        from mrcore.plan.functions.row_functions import CsvLine

        is_scan = stage.exchange is None and not isinstance(stage.sources[0].read, Output)
        if stage.native:
            stage = self._finish(stage, ordered=False)
        elif not is_scan and key.columns and can_be_left(key.columns):
            stage = self._close_as_rows(stage.add(Call("map", CsvLine(key.names)), nodes.Hooks()), key.columns)
        return stage.with_chains(lambda chain: msgspec.structs.replace(chain, key=key))

    def _broadcast_join(self, node: nodes.Join, stage: OpenStage, side: OpenStage) -> OpenStage:
        """Lowers a broadcast hash join: each process holds the rows of ``side`` in memory."""
        from mrcore.plan.functions.operator_functions import native_only
        from mrcore.plan.physical.native_rows import is_taken
        from mrcore.plan.physical.operators import hash_join_of

        assert node.columns is not None
        side = self._materialize(side, node.columns[1])
        is_full = any(len(source.sides) >= HELD_MAX for source in stage.sources)
        if stage.native or stage.exchange is not None or is_full or not all(map(is_taken, stage.sources)):
            stage = self._materialize(stage, node.columns[0])
        held = side.sources[0].read
        assert isinstance(held, LeftRows)
        made = []
        for source in stage.sources:
            call = Call("flat_map", native_only, hash_join_of(node).broadcast(len(source.sides), node.columns[1]))
            chain = _with_call(source.chain, call, nodes.Hooks())
            made.append(msgspec.structs.replace(source, chain=chain, sides=(*source.sides, held)))
        return stage._replace(sources=tuple(made))

    def _batches(self, node: nodes.RowBatches, stage: OpenStage, *, ordered: bool) -> OpenStage:
        """Lowers a vectorized UDF. It runs where its rows are scanned: from files, or from an earlier stage."""
        given = node.code.given
        are_read = [isinstance(one.read, Rows | LeftRows) and not one.chain.calls for one in stage.sources]
        if stage.exchange is not None or not all(are_read):
            if can_be_left(given):
                stage = self._materialize(stage, given, ordered=ordered)
            else:
                if stage.native:  # it writes lines, which another stage converts to rows
                    stage = self._close(stage, ordered=ordered)
                stage = self._close(stage, ordered=ordered)
        sources = []
        for source in stage.sources:
            read = source.read
            if isinstance(read, Rows) and read.steps:
                steps, needed = prune(read.steps, [column.name for column in given])
                columns = tuple([column for column in read.columns if column.name in needed])
                source = Source(msgspec.structs.replace(read, columns=columns, steps=steps))
            sources.append(source)
        stage = stage._replace(sources=tuple(sources))
        return stage.add(Call("batches", node.code), nodes.Hooks())  # type: ignore[arg-type]

    def _materialize(
        self, stage: OpenStage, columns: tuple[Column, ...], *, ordered: bool = False, kept: bool = False,
        cell: Any = None, partition_by: tuple[str, ...] = (),
    ) -> OpenStage:  # fmt: skip
        """Makes a stage write rows with these columns, and returns a new one that reads them."""
        if stage.native:
            stage = self._finish(stage, ordered=ordered, kept=kept, cell=cell)
            kept = False
        if stage.is_materialized and not kept and not partition_by:
            return OpenStage((Source(msgspec.structs.replace(stage.sources[0].read, columns=columns)),))
        return self._written(stage, columns, ordered=ordered, kept=kept, cell=cell, partition_by=partition_by)

    def _written(self, stage: OpenStage, columns: tuple[Column, ...], **how: Any) -> OpenStage:
        """Like :meth:`_materialize` for a stage that is not native, but always with files of its own."""
        from mrcore.plan.functions.row_functions import Computed, CsvLine

        names = tuple([column.name for column in columns])
        columns_only = Computed(tuple([(name, Col(name)) for name in names]), keeps=False)
        stage = stage.add(Call("map", columns_only), nodes.Hooks())
        stage = stage.add(Call("map", CsvLine(names)), nodes.Hooks())
        return self._close_as_rows(stage, columns, **how)

    def _close_as_rows(
        self, stage: OpenStage, columns: tuple[Column, ...], *, ordered: bool = False, kept: bool = False,
        cell: Any = None, partition_by: tuple[str, ...] = (),
    ) -> OpenStage:  # fmt: skip
        """Completes a stage that leaves rows in column files, and returns a new one that reads them."""
        columns = tuple([Column(column.name, column.type) for column in columns])  # drop file-specific details
        emit = Lines("rows", columns=columns, partition_by=partition_by)
        self._close(stage, emit, ordered=ordered, kept=kept, cell=cell)
        return OpenStage((Source(LeftRows(len(self.stages) - 1, ColumnFiles(), columns)),))

    def _rows_of(self, node: nodes.GroupBy, stage: OpenStage) -> OpenStage:
        """Returns a stage that scans the input of an aggregation, with the steps that can run natively."""
        used = columns_used(node.by, node.aggregates)
        columns = tuple([Column(column.name, column.type) for column in node.columns if column.name in used])
        (source, *others) = stage.sources
        if not stage.native and stage.exchange is None and not others and isinstance(source.read, Rows | LeftRows):
            from mrcore.plan.physical.native_rows import steps_of

            found = steps_of(source) if source.chain.calls else None
            if found is not None:
                read = msgspec.structs.replace(source.read, columns=found[0], steps=found[1])
                return OpenStage((Source(read, sides=source.sides),))
        return self._materialize(stage, columns)

    def _shuffle(self, node: Any, stage: OpenStage) -> OpenStage:
        if isinstance(node, nodes.GroupBy) and not isinstance(node.input, nodes.Table):
            stage = self._rows_of(node, stage)
        if isinstance(node, nodes.Sort):
            assert stage.native
            return stage._replace(top=node.limit)
        if stage.exchange is not None:
            stage = self._close(stage, ordered=False)
        if isinstance(node, nodes.Distinct):
            return stage._replace(exchange=Exchange(), fold=Fold(Different(node.approx), early=True), native=True)
        if isinstance(node, nodes.SortLines):
            return stage._replace(exchange=Exchange("range"), fold=Fold(node.order), native=True)
        if isinstance(node, nodes.GroupBy):
            return _grouped(node, stage)
        exchange = Exchange("hash" if node.partitioner is None else "function", node.partitions, node.partitioner)
        after = Chain(hooks=node.hooks)
        if isinstance(node, nodes.Repartition):
            return stage._replace(exchange=exchange, fold=Fold(each=True), after=after)
        assert isinstance(node, nodes.Group)
        fold = Fold(node.aggregate, node.combine, node.reduce, early=node.early)
        native = isinstance(node.aggregate, nodes.Counting | nodes.Postings)  # else choose_tiers() replaces them
        return stage._replace(exchange=exchange, fold=fold, after=after, native=native)

    def _sink(self, node: nodes.End, stage: OpenStage, *, ordered: bool) -> OpenStage:
        emit: Emit = Number()
        if isinstance(node, nodes.Size | nodes.Total):
            stage = stage._replace(native=isinstance(node, nodes.Size))
        elif isinstance(node, nodes.Collect):
            emit = Elements(node.limit)
            if node.limit is None and not stage.native and node.columns:
                from mrcore.plan.physical.native_rows import leaves_merged

                tried = Stage(stage.sources, stage.exchange, stage.fold, stage.after)
                if leaves_merged(tried, node.columns):  # so that Python only builds the result objects
                    stage = self._materialize(stage, node.columns, ordered=ordered)
        else:
            assert isinstance(node, nodes.Write)
            emit = Lines(node.format, node.partitions, node.columns, node.folders, text=node.text)
            if node.format in ROW_FORMATS and not is_native(node):
                from mrcore.plan.functions.row_functions import line_of

                code = line_of(node.format, node.columns)
                stage = self._finish(stage, ordered=ordered) if stage.native else stage
                is_table = node.single and node.format in COLUMNAR and can_be_left(node.columns)
                if stage.exchange is not None and is_table:  # else the driver would merge lines, and convert them
                    stage = self._materialize(stage, node.columns, ordered=ordered)
                if node.folders:
                    from mrcore.engine.rows.folder_parts import FolderRow

                    in_folders = FolderRow(tuple([column.name for column in node.folders]))
                    stage = stage.add(Call("map", in_folders), nodes.Hooks())
                stage = stage.add(Call("map", code), nodes.Hooks())
            elif stage.native and not is_native(node):  # native code can only write keys with their numbers
                stage = self._finish(stage, ordered=ordered)
        made = self._close(stage, emit, ordered=ordered)
        self.ends.append(len(self.stages) - 1)
        return made


def decoded_keys(keys: KeyExtraction, paths: tuple[str | bytes, ...]) -> KeyExtraction:
    """Returns the keys of a text with the decoding of its paths, if they have one."""
    decoding: str = getattr(paths, "decoding", "")
    return msgspec.structs.replace(keys, decoding=decoding) if decoding else keys


def _leaves_keys(node: Node) -> bool:
    """Whether a node makes rows of counts or an index, which the native stage below it writes itself."""
    if not isinstance(node, nodes.Apply) or not getattr(node.code, "is_implied", False):
        return False
    from mrcore.plan.text_rows import is_left_natively

    return is_left_natively(node)


def _check_depth(stage: Stage) -> None:
    for chain in (stage.after, *[source.chain for source in stage.sources]):
        if sum(call.kind in ("flat_map", "map_record") for call in chain.calls) > FLAT_MAPS_MAX:
            raise UsageError(f"more than {FLAT_MAPS_MAX:,} chained flat_map() calls: call checkpoint() between them")


def _is_nested(stage: OpenStage) -> bool:
    """Whether a stage results from many nested unions. Each of its sources has a copy of all later steps."""
    return len({len(source.chain.calls) for source in stage.sources}) > NESTED_MAX


def _grouped(node: nodes.GroupBy, stage: OpenStage) -> OpenStage:
    """Returns the stage that aggregates rows from files or an earlier stage, with projection pushdown."""
    from mrcore.plan.physical.bucket_steps import with_buckets

    (source,) = stage.sources
    read = source.read
    assert isinstance(read, Rows | LeftRows)
    is_table = isinstance(node.input, nodes.Table) and not read.steps
    known = (fields_of(node.input) or ()) if is_table else read.columns
    steps, needed = prune(*with_buckets(known, read.steps, node))
    columns = tuple([column for column in known if column.name in needed])
    source = msgspec.structs.replace(source, read=msgspec.structs.replace(read, columns=columns, steps=steps))
    # The columns of a group are those of the batches that come out of the steps, in their order.
    fold = Fold(Grouping(columns_after(columns, steps), node.by, node.aggregates, node.shown), early=True)
    exchange = Exchange(is_optional=isinstance(node, nodes.UnorderedGroupBy))
    return stage._replace(sources=(source,), exchange=exchange, fold=fold, native=True)
