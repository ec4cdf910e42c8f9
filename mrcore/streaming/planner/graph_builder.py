"""Lowers the plan nodes of a stream to its graph of operators.

Each node is lowered to *flows*, one per branch of the unions upstream of it. A flow is an unfinished edge: the rows of
an operator after some native steps. A stateful operator or a sink completes the flows that it reads, and only then is
it known which columns they need.
"""

from __future__ import annotations

import functools
import itertools
from typing import Any, NamedTuple

from msgspec.structs import replace

from mrcore.engine.column_names import BOUNDS, HIDDEN, TIMES
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.operators import row_spec
from mrcore.engine.operators.row_spec import (
    Lookup,
    Pieces,
    RowStep,
    columns_after,
    columns_used,
    prune,
    with_last_named,
)
from mrcore.engine.rows.group_layout import has_series
from mrcore.errors import UsageError
from mrcore.formats.row_form import PLAIN_TYPES, WIDE_TYPES, Column, Columnar
from mrcore.plan import nodes
from mrcore.plan.clocks import is_window
from mrcore.plan.explain import show_node
from mrcore.plan.joins import right_output_names
from mrcore.plan.physical.bucket_steps import with_buckets
from mrcore.plan.properties import columns_of, fields_of
from mrcore.streaming.operators.functions import ResultFunctions, SourceFunctions
from mrcore.streaming.planner.encoded_rows import IS_KEPT, EncodedRows
from mrcore.streaming.planner.pickled_columns import pickled_results, stored_values, unpickled
from mrcore.streaming.planner.planned_sources import PlannedSources
from mrcore.streaming.planner.python_steps import (
    EXPRESSION_STEPS,
    last_python_step,
    may_change_types,
    native_step,
    run_of,
    steps_above,
    trial_of,
)
from mrcore.streaming.planner.stream_reading import reading_of
from mrcore.streaming.program import PANES, Aggregate, Functions, Input, Keyed, OperatorSpec, Program, functions_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Sequence

    from mrcore.plan.nodes import Node
    from mrcore.streaming.operators.element_input import Reading
    from mrcore.streaming.planner.operator_names import OperatorNames
    from mrcore.streaming.planner.planned_sources import NumberOf
    from mrcore.streaming.planner.python_steps import Run

_UPDATING = (
    "the results of changes(), grace= or early= may be updated, so they cannot feed {}: remove changes(), grace= or "
    "early=, or write the results to a sink"
)


class Flow(NamedTuple):
    """An edge of the operator graph under construction: an origin, and the native steps collected so far.

    Attributes:
        origin: the name of an operator, or a table whose source is chosen once the required columns are known.
        columns: the columns that the origin can provide.
        delay: as in :class:`mrcore.streaming.program.Input`.
        clocked: if the origin is a table, the node that assigns event times to its rows.
        panes: the columns that describe how a row updates earlier rows, or None if all rows are final.
        decode: converts an encoded row to the user's row, or None if rows are not encoded.
        pickled: the columns that hold pickles after the steps (:mod:`mrcore.streaming.planner.pickled_columns`).
    """

    origin: str | nodes.Table
    columns: tuple[Column, ...]
    steps: tuple[RowStep, ...] = ()
    delay: int = 0
    clocked: nodes.Clocked | None = None
    panes: tuple[Column, ...] | None = None
    decode: Callable[[Any], Any] | None = None
    pickled: tuple[str, ...] = ()

    def with_pickles(self, names: tuple[str, ...]) -> Flow:
        """Returns the flow with the columns ``names`` marked as pickled."""
        return self._replace(pickled=names, decode=functools.partial(unpickled, names)) if names else self

    def then(self, step: RowStep, node: Node | None = None) -> Flow:
        """Returns the flow with one more step. ``node`` is the plan node that the step implements."""
        if isinstance(step, row_spec.Select) and not step.keeps and self.panes:
            step = row_spec.Select((*step.columns, *row_spec.selection_of(self.panes).columns))
        delay = node.delay if isinstance(node, nodes.Delayed) else 0
        return self._replace(steps=(*self.steps, step), delay=self.delay + delay)

    @property
    def names(self) -> list[str]:
        """The names of the columns after the steps."""
        return [column.name for column in columns_after(self.columns, self.steps)]


class TableCode(NamedTuple):
    """The table side of a join: the plan of its rows, and its refresh interval in microseconds (0 for never)."""

    rows: Node
    refresh: int


class GraphBuilder:
    """Builds the operators of a stream from its plan nodes.

    Args:
        stored: the program in the stream's state, if any. Its choices between Python and native code determine the
            state's format, so they are kept.
        keeps_program: the stored program will keep running, so it also needs the functions that a new program could
            omit.
        has_fixed_types: some output has a file format whose column types cannot vary.
        pickles_tables: pickle the nested and wide columns of joined tables. If False, no step may use those columns.
        reads_fields: see :func:`mrcore.streaming.planner.stream_reading.reading_of`.

    Attributes:
        has_nested_tables: whether a joined table has nested or wide columns.
        functions: the Python code of each operator, by operator name.
        tables: the join tables by the number that their steps use. Filled by :meth:`operators`.
    """

    def __init__(
        self,
        names: OperatorNames,
        stored: Program | None,
        number_of: NumberOf | None,
        *,
        keeps_program: bool,
        has_fixed_types: bool,
        pickles_tables: bool,
        reads_fields: bool,
    ) -> None:
        self.reads_fields = reads_fields
        self.has_nested_tables = False
        self._pickles_tables = pickles_tables
        self.names = names
        self.stored = {} if stored is None else stored.named
        self.keeps_program = keeps_program
        self.sources = PlannedSources(number_of)
        self.functions: dict[str, Any] = {}
        self.tables: dict[int, TableCode] = {}
        self._stored_program = stored
        self._has_fixed_types = has_fixed_types
        self._operators: dict[str, OperatorSpec] = {}
        self._shared_flows: dict[object, list[Flow]] = {}  # the output flows of operators, shared by all their readers
        self._joins: dict[object, tuple[int, TableCode]] = {}  # each join's number and unpruned table
        # By join number: the table columns that any reader uses.
        self._used_table_columns: dict[int, dict[str, str]] = {}
        # By name of a source's function operator: the output columns in use.
        self._used_function_columns: dict[str, dict[str, None]] = {}

    def operators(self) -> tuple[Any, ...]:
        """Returns all operators, with unused columns pruned. Call this after adding the sinks."""
        for name, needed in self._used_function_columns.items():
            operator = self._operators[name]
            assert isinstance(operator, Functions) and operator.columns is not None
            columns = tuple([column for column in operator.columns if column.name in needed])
            self._operators[name] = replace(operator, columns=columns or operator.columns[:1])
        operators = [
            replace(operator, inputs=tuple(map(self._with_tables, operator.inputs)))
            for operator in self._operators.values()
        ]
        return (*[source.operator for source in self.sources.sources], *operators)

    def add(self, operator: OperatorSpec, functions: Any = None) -> str:
        """Adds an operator whose upstream operators already exist, and returns its name."""
        self._operators[operator.name] = operator
        if functions is not None:
            self.functions[operator.name] = functions
        return operator.name

    def add_functions(self, reader: str, edge: Input, functions: Any, columns: tuple[Column, ...] | None) -> str:
        """Adds a function operator that feeds the operator ``reader``, and returns its unique name."""
        names = (functions_name(f"{reader} {count}" if count > 1 else reader) for count in itertools.count(1))
        name = next(name for name in names if name not in self._operators)
        return self.add(Functions(name=name, inputs=(edge,), columns=columns), functions)

    def read(self, plan: Node, reading: Reading, clocked: nodes.Clocked | None, *, is_whole: bool = False) -> Input:
        """Registers the source of a plan, and returns the input through which Python functions read it."""
        leaf = nodes.first_source(plan)
        assert isinstance(leaf, nodes.Table | nodes.Scan)
        rows = reading.source
        name = self.sources.attach(leaf, () if rows is None else rows.columns, clocked, is_whole=is_whole)
        return Input(name, () if rows is None else rows.steps)

    # ---- flows

    def flows(self, node: Node, reader: str, clocked: nodes.Clocked | None = None) -> list[Flow]:
        """Lowers a node with known columns, and returns one flow (an unfinished graph edge) per union branch.

        Args:
            reader: the name of the operator that reads the flows.
            clocked: the downstream node that assigns event times to the rows.

        Raises:
            UsageError: a step is not supported in streams.
        """
        if len(branches := branches_of(node)) > 1:
            return [
                flow
                for branch in branches
                for flow in _require_final_rows(self.flows(branch, reader, clocked), "union()")
            ]
        steps, base = steps_above(node)
        if not base.inputs and (isinstance(base, nodes.Scan) or not all(map(native_step, steps))):
            last_python = last_python_step(node)
            return [
                with_steps(
                    self._source_function_flow(last_python, reader, clocked), steps[len(steps_above(last_python)[0]) :]
                )
            ]
        return [self._append_steps(flow, node, reader) for flow in self.base_flows(base, reader, clocked)]

    def _append_steps(self, flow: Flow, node: Node, reader: str) -> Flow:
        """Extends a graph edge with the per-row steps up to ``node``, adding an operator if any needs Python."""
        steps = steps_above(node)[0]
        if flow.pickled:
            return self._append_steps_on_pickles(flow, steps, reader) if steps else flow
        python_indexes = [index for index, step in enumerate(steps) if native_step(step) is None]
        if not python_indexes and flow.decode is None:
            return with_steps(flow, steps)
        start = 0 if flow.decode is not None else python_indexes[0]
        stop = python_indexes[-1] + 1 if python_indexes else 0
        upstream = with_steps(_require_final_rows([flow], "a function before a join")[0], steps[:start])
        columns = _known_columns(steps[stop - 1] if stop else steps_above(node)[1])
        functions = ResultFunctions(run_of(steps[start:stop], flow.decode))
        name = self.add_functions(reader, self.input_of(upstream, upstream.names, is_exact=True), functions, columns)
        return with_steps(Flow(name, columns), steps[stop:])

    def _append_steps_on_pickles(self, flow: Flow, steps: list[Node], reader: str) -> Flow:
        """Extends a flow that has pickled columns with some steps, all of which run in Python."""
        columns = _known_columns(steps[-1])
        names = tuple([column.name for column in columns if column.type not in PLAIN_TYPES])
        columns = tuple([Column(column.name, "binary") if column.name in names else column for column in columns])
        run = functools.partial(pickled_results, run_of(steps, flow.decode), names)
        delay = sum([step.delay for step in steps if isinstance(step, nodes.Delayed)])
        return self._mapped(flow, run, columns, reader)._replace(delay=delay).with_pickles(names)

    def _without_pickles(self, flow: Flow, rows: Node, names: Collection[str], reader: str) -> Flow:
        """Returns a flow in which the columns or fields ``names`` are unpickled, for a stateful operator."""
        if not any(f"{name}.".startswith(f"{pickled}.") for name in names for pickled in flow.pickled):
            return flow
        types = dict.fromkeys(TIMES, "int") | {column.name: column.type for column in fields_of(rows) or ()}
        columns = tuple([Column(name, types[name]) for name in names])
        _check_plain(columns, f"the state of {reader}", (*PLAIN_TYPES, "json"))
        return self._mapped(flow, functools.partial(stored_values, flow.pickled, columns), columns, reader)

    def _mapped(self, flow: Flow, run: Run, columns: tuple[Column, ...], reader: str) -> Flow:
        """Adds a function operator that applies ``run`` to a flow, and returns its output flow."""
        edge = self.input_of(_require_final_rows([flow], "a function before a join")[0], flow.names, is_exact=True)
        return Flow(self.add_functions(reader, edge, ResultFunctions(run), columns), columns)

    def _source_function_flow(self, last_python: Node, reader: str, clocked: nodes.Clocked | None) -> Flow:
        """Returns the flow of the operator that runs a source's steps up to ``last_python``, creating it once."""
        key = last_python.digest, clocked and clocked.digest
        if key not in self._shared_flows:
            columns = _known_columns(last_python)
            reading = reading_of(last_python, reads_fields=self.reads_fields)
            name = self.add_functions(
                reader, self.read(last_python, reading, clocked), SourceFunctions(reading), columns
            )
            self._used_function_columns[name] = {}
            self._shared_flows[key] = [Flow(name, columns)]
        return self._shared_flows[key][0]

    def base_flows(self, node: Node, reader: str, clocked: nodes.Clocked | None = None) -> list[Flow]:
        """Returns the output edges of a source, an event-time step, a join or a stateful operator.

        :meth:`flows` handles the per-row steps that follow such a node.
        """
        if node.is_bounded:
            raise UsageError("union() cannot combine a stream with a bounded dataset: read both with follow=True")
        if isinstance(node, nodes.Table):
            return [Flow(node, (*node.columns, *node.inner), clocked=clocked)]
        if isinstance(node, nodes.Clocked | nodes.LateForDays):
            clocked = node if isinstance(node, nodes.Clocked) else None
            return [flow.then(node.step) for flow in self.flows(node.input, reader, clocked)]
        if isinstance(node, nodes.Join):
            return [self._joined(flow, node) for flow in self.flows(node.left, reader, clocked)]
        if node.digest not in self._shared_flows:
            self._shared_flows[node.digest] = [self._operator_flow(node)]
        return self._shared_flows[node.digest]

    def _operator_flow(self, node: Node) -> Flow:
        """Adds the stateful operator for a node, and returns its output flow."""
        if isinstance(node, nodes.Keyed):
            return self._keyed(node)
        if isinstance(node, nodes.GroupBy) and is_window(node):
            return self._windows(node)
        if isinstance(node, nodes.Changes) and isinstance(node.input, nodes.GroupBy) and not is_window(node.input):
            return self._changes(node.input, self.names.of(node))
        raise _not_in_streams(node)

    def input_of(self, flow: Flow, required: Iterable[str], *, is_exact: bool = False) -> Input:
        """Turns an unfinished graph edge into an operator input that reads and computes only the ``required`` columns.

        Args:
            is_exact: the input delivers exactly these columns, in this order.
        """
        names = list(required)
        steps = flow.steps
        if is_exact and (
            steps
            or names != flow.names
            or not isinstance(flow.origin, str)
            or flow.origin in self._used_function_columns
        ):
            steps = (*steps, row_spec.Select(tuple([(name, Col(name)) for name in names])))
        steps, needed = prune(with_last_named(flow.columns, steps), names)
        for step in steps:
            if isinstance(step, Lookup):
                self._used_table_columns.setdefault(step.side, {}).update(step.taken)
        columns = [column for column in flow.columns if column.name in needed]
        if missing := [name for name in needed if name not in {column.name for column in columns}]:
            raise UsageError(
                f"cannot read the field {missing[0]!r} of an object that an earlier step of the stream computed: "
                "select it as a column first"
            )
        if not isinstance(flow.origin, str):
            if any(isinstance(step, Lookup | row_spec.Clock) for step in steps):
                _check_plain([column for column in columns if column.type in WIDE_TYPES], "with_time() or join()", ())
            name = self.sources.attach(flow.origin, columns or flow.columns[:1], flow.clocked, is_whole=False)
            return Input(name, steps, flow.delay)
        if flow.origin in self._used_function_columns:
            self._used_function_columns[flow.origin] |= needed
            functions = self.functions[flow.origin]
            program = functions.reading.program
            program = program._replace(steps=(*program.steps, *(() if functions.encoder else trial_of(steps))))
            self.functions[flow.origin] = functions._replace(reading=functions.reading._replace(program=program))
        return Input(flow.origin, steps, flow.delay)

    # ---- joins

    def _joined(self, flow: Flow, join: nodes.Join) -> Flow:
        """Extends a flow with a join against a table. Int keys that are compared with floats are cast to float."""
        assert join.columns is not None
        _check_plain([Column(name, "json") for name in join.left_on if name in flow.pickled], "the key of a join", ())
        keys = [list(join.left_on), list(join.right_on)]
        float_casts: list[list[tuple[str, Any]]] = [[], []]
        for index in [index for index, is_float in enumerate(join.floats) if is_float]:
            for side, names in enumerate(keys):
                float_casts[side].append((f"{HIDDEN}key {index}", Call("to_float", (Col(names[index]),))))
                names[index] = float_casts[side][-1][0]
        table = nodes.Select(join.right, tuple(float_casts[1]), keeps=True) if float_casts[1] else join.right
        flow = flow.then(row_spec.Select(tuple(float_casts[0]), keeps=True)) if float_casts[0] else flow
        left, right = [[column.name for column in columns] for columns in join.columns]
        table_columns = () if join.how in ("semi", "anti") else right_output_names(join, left, right)
        types = {column.name: column.type for column in join.columns[1]}
        nested = {new: old for new, old in table_columns if types[old] not in PLAIN_TYPES}
        self.has_nested_tables |= bool(nested)
        if nested and self._pickles_tables:
            pickles = {
                f"{HIDDEN}pickled {old}": Call("cells.pickled", (Col(old), Lit("binary"))) for old in nested.values()
            }
            table = nodes.Select(table, tuple(pickles.items()), keeps=True)
            table_columns = tuple(
                [(new, f"{HIDDEN}pickled {old}" if new in nested else old) for new, old in table_columns]
            )
            flow = flow.with_pickles((*flow.pickled, *nested))
        # Share one table among all outputs, although their plans may differ. An output that needs event times has a
        # clock on the left side, and a projection on the table that drops the keys without a column. So ignore both
        # when identifying the table.
        rows = join.right
        if isinstance(rows, nodes.InnerSelect) and all(value == Col(name) for name, value in rows.columns):
            rows = rows.input
        key = rows.digest, join.right_on, join.floats, table_columns, join.refresh
        number, _ = self._joins.setdefault(key, (len(self._joins), TableCode(table, join.refresh)))
        return flow.then(
            Lookup(number, fields_of(table) or (), tuple(zip(*keys, strict=True)), join.how, table_columns)
        )

    def _with_tables(self, edge: Input) -> Input:
        steps = [self._with_table(step) if isinstance(step, Lookup) else step for step in edge.steps]
        return replace(edge, steps=tuple(steps))

    def _with_table(self, step: Lookup) -> Lookup:
        """Returns a join step whose table is pruned to the columns in use. All readers share the table's refreshes."""
        used_columns = tuple(self._used_table_columns[step.side].items())
        names = dict.fromkeys([name for _, name in (*step.on, *used_columns)])
        columns = tuple([Column(column.name, column.type) for column in step.columns if column.name in names])
        _check_plain(columns, "the key of a join", PLAIN_TYPES)
        full_table = dict(self._joins.values())[step.side]
        number = list(self._used_table_columns).index(step.side)
        self.tables[number] = full_table._replace(
            rows=nodes.Select(full_table.rows, row_spec.selection_of(columns).columns)
        )
        return replace(step, side=number, columns=columns, taken=used_columns)

    def _keyed(self, node: nodes.Keyed) -> Flow:
        """Adds a keyed operator, such as ``process()`` or a join of two streams, and returns its output flow."""
        name = self.names.of(node)
        inputs = []
        for branch in node.branches:
            (flow,) = _require_final_rows(self.flows(branch, name), f"{node.step.method}()")
            has_text = isinstance(flow.origin, nodes.Table) and isinstance(flow.origin.form, Columnar)
            columns = _known_columns(branch)
            unpickled_columns = [column for column in columns if column.name not in flow.pickled]
            _check_plain(
                unpickled_columns, f"{node.step.method}()", PLAIN_TYPES if has_text else (*PLAIN_TYPES, "json")
            )
            flow = self._without_pickles(flow, branch, [column.name for column in columns], name)
            inputs.append(self.input_of(flow, [column.name for column in columns], is_exact=True))
        return Flow(self.add(Keyed(name=name, inputs=tuple(inputs), step=node.step), node.code), node.step.results)

    # ---- aggregates

    def _changes(self, groups: nodes.GroupBy, name: str) -> Flow:
        """Adds the running aggregate for ``changes()``, and returns its output flow."""
        if has_series(groups.aggregates):
            raise UsageError(
                "changes() after a join, a union, a window or process() takes only aggregates of a fixed size, such "
                "as count, sum, mean, min, max and last: use window() for the others"
            )
        aggregate = Aggregate(name=name, by=groups.by, aggregates=groups.aggregates, shown=groups.shown)
        return self._aggregated(aggregate, self.flows(groups.input, name), groups)._replace(panes=())

    def _windows(self, groups: nodes.GroupBy) -> Flow:
        """Adds a windowed aggregate, and returns its output flow.

        If the rows come straight from a source, their types and the stored program determine whether Python encodes
        them first.
        """
        name = self.names.of(groups)
        windows = groups.input
        aggregate = Aggregate(name=name, by=groups.by, aggregates=groups.aggregates, shown=groups.shown)
        # The step marks rows late by the watermark alone; the operator applies the grace.
        if isinstance(windows, nodes.InSessions):
            pieces = Pieces(windows.gap, close_delay=windows.close_delay)
            panes: tuple[Column, ...] = PANES if windows.grace or windows.early else ()
            aggregate = replace(aggregate, windows=pieces, grace=windows.grace, panes=panes)
        else:
            assert isinstance(windows, nodes.InWindows)
            panes = PANES[:1] if windows.step.grace or windows.step.early else ()
            aggregate = replace(aggregate, windows=windows.step, panes=panes)
        between, clocked = steps_above(windows.input)
        reads_source = isinstance(clocked, nodes.Clocked) and not steps_above(clocked.input)[1].inputs
        if (
            not isinstance(clocked, nodes.Clocked)
            or not reads_source
            or not all(isinstance(step, EXPRESSION_STEPS) for step in between)
        ):
            return self._aggregated(aggregate, self.flows(windows.input, name), groups)
        stored = self.stored.get(self.names.stored_name(name))
        feeder = self.stored.get(stored.inputs[0].origin) if stored is not None else None
        is_encoded = isinstance(feeder, Functions) and IS_KEPT in [column.name for column in feeder.columns or ()]
        was_in_python = stored is not None and not isinstance(stored, Aggregate)
        if is_encoded or was_in_python or not self._has_plain_columns(groups, clocked, between):
            return self._encoded(aggregate, groups, clocked, between, stored)
        # An order-sensitive state depends on the function operator's row numbers.
        if isinstance(feeder, Functions) and (self.keeps_program or aggregate.is_order_sensitive):
            last_python = last_python_step(clocked.input)
            native_steps = steps_above(clocked.input)[0][len(steps_above(last_python)[0]) :]
            flow = with_steps(self._source_function_flow(last_python, name, clocked), native_steps).then(clocked.step)
            return self._aggregated(aggregate, [with_steps(flow, between)], groups)
        return self._aggregated(aggregate, self.flows(windows.input, name), groups)

    def _has_plain_columns(self, groups: nodes.GroupBy, clocked: nodes.Clocked, between: list[Node]) -> bool:
        """Whether the column types allow native code to process a source's rows from event time to grouping."""
        steps, leaf = steps_above(clocked.input)
        used = columns_used(groups.by, groups.aggregates)
        if not all(map(native_step, between)) or any(
            column.type in WIDE_TYPES and column.name in used for column in groups.columns
        ):
            return False
        if isinstance(leaf, nodes.Table) and all(map(native_step, steps)):
            return True
        last_python = last_python_step(clocked.input)
        columns = columns_of(last_python)
        if columns is None or (not self._has_fixed_types and may_change_types(last_python)):
            return False
        flow = with_steps(
            with_steps(Flow("", columns), steps[len(steps_above(last_python)[0]) :]).then(clocked.step), between
        )
        plain = {column.name for column in columns if column.type in PLAIN_TYPES}
        return plain.issuperset(prune((*flow.steps, row_spec.Windows(1, 1)), used)[1])

    def _encoded(
        self,
        aggregate: Aggregate,
        groups: nodes.GroupBy,
        clocked: nodes.Clocked,
        between: list[Node],
        stored: OperatorSpec | None,
    ) -> Flow:
        """Adds a windowed aggregate whose input Python encodes as hidden columns, and returns its output flow."""
        if any(isinstance(step, nodes.Explode) for step in between):
            raise UsageError(
                "explode() after with_time() is not supported when Python code computes the input of the windows: "
                "move it before with_time()"
            )
        types = None
        if isinstance(stored, Aggregate) and not stored.is_untyped and self._stored_program is not None:
            types = {column.name: column.type for column in self._stored_program.columns_in(stored.inputs[0])}
            used = columns_used(groups.by[len(BOUNDS) :], groups.aggregates)
            types = types if used.keys() <= types.keys() else None
        encoder = EncodedRows(clocked.step, run_of(between) if between else None, groups, types)
        reading = reading_of(clocked.input, reads_fields=self.reads_fields)
        edge = self.read(clocked.input, reading, clocked)
        name = self.add_functions(aggregate.name, edge, SourceFunctions(reading, encoder), encoder.columns)
        self._used_function_columns[name] = {}
        aggregate = replace(aggregate, by=encoder.by, aggregates=encoder.aggregates, shown=encoder.shown)
        groups = replace(groups, by=encoder.by, aggregates=encoder.aggregates)
        return self._aggregated(aggregate, [Flow(name, encoder.columns, encoder.steps)], groups)._replace(
            decode=encoder.decode
        )

    def _aggregated(self, aggregate: Aggregate, flows: list[Flow], groups: nodes.GroupBy) -> Flow:
        """Adds an aggregate that reads ``flows``, and returns its output flow."""
        inputs = []
        input_names = [*columns_used(groups.by, groups.aggregates)]
        if aggregate.windows is not None:
            input_names = [*dict.fromkeys([*[name for name in input_names if name not in BOUNDS], *TIMES])]
        flows = [self._without_pickles(flow, groups.input, input_names, aggregate.name) for flow in flows]
        if len(flows) > 1:
            _check_alike(flows, [name for name in columns_used(groups.by, groups.aggregates) if name not in BOUNDS])
        for flow in _require_final_rows(flows, "an aggregate"):
            steps, used = with_buckets(flow.columns, flow.steps, groups)
            names = [*used] if aggregate.windows is None else [*[name for name in used if name not in BOUNDS], *TIMES]
            inputs.append(self.input_of(flow._replace(steps=steps), names, is_exact=len(flows) > 1))
            columns = columns_after(flow.columns, steps)
        origins = [edge.origin for edge in inputs]
        if aggregate.is_order_sensitive and len(set(origins)) < len(origins):
            raise UsageError(
                "first(), last() and collect() need a window when a union reads the same files more than once: add "
                "window()"
            )
        self.add(replace(aggregate, inputs=tuple(inputs)))
        return Flow(
            aggregate.name, (*aggregate.grouping(columns).results, *aggregate.panes), panes=aggregate.panes or None
        )


def branches_of(node: Node) -> list[Node]:
    """Splits a plan at its last unions, and returns each branch with the following per-row steps applied."""
    steps, base = steps_above(node)
    if not isinstance(base, nodes.Union):
        return [node]
    return [plan for branch in base.branches for plan in branches_of(nodes.on_top_of(branch, steps[::-1]))]


def with_steps(flow: Flow, steps: Sequence[Node]) -> Flow:
    """Returns the flow extended with steps, all of which must be native."""
    for node in steps:
        step = native_step(node)
        assert step is not None
        flow = flow.then(step, node)
    return flow


def _require_final_rows(flows: list[Flow], reader: str) -> list[Flow]:
    """Returns the flows, or raises ``UsageError`` if their rows may be updated later."""
    if any(flow.panes is not None for flow in flows):
        raise UsageError(_UPDATING.format(reader))
    return flows


def _check_alike(flows: list[Flow], names: list[str]) -> None:
    """Raises ``UsageError`` unless each named column has the same type in all branches of a union."""
    schemas = [{column.name: column.type for column in columns_after(flow.columns, flow.steps)} for flow in flows]
    for name in names:
        first, *others = dict.fromkeys([types.get(name, "missing") for types in schemas])
        if others:
            raise UsageError(
                f"column {name!r} is {first} in one stream of the union, and {others[0]} in another: give it one type "
                "with cast(), or fill it with nulls using mr.concat([...], how='diagonal')"
            )


def _known_columns(node: Node) -> tuple[Column, ...]:
    """Returns the names and types of a node's columns, or raises ``UsageError`` if they are unknown."""
    columns = columns_of(node)
    if columns is None:
        raise UsageError(
            "a join or an aggregate needs the types of its rows: declare them after a function, as in "
            "map(f).named(user=str, amount=int), or pass schema= to process(); and give all streams of a union the "
            "same columns"
        )
    return tuple([Column(column.name, column.type) for column in columns])


def _check_plain(columns: Iterable[Column], reader: str, types: Sequence[str]) -> None:
    """Raises ``UsageError`` if any column's type is not among the ``types`` that ``reader`` supports."""
    for column in columns:
        if column.type not in types:
            problem = (
                f"in a stream, {reader} cannot hold column {column.name!r}, which has nested values, or a type such "
                "as uint64, uuid or a large decimal"
            )
            raise UsageError(f"{problem}: leave it out with select() or drop(), or cast() it directly after reading")


def _not_in_streams(node: Node) -> UsageError:
    """Returns the error that explains why a plan node cannot run in a stream."""
    if isinstance(node, nodes.Limit):
        return UsageError("head() and limit() are not available in streams: remove follow=True")
    if isinstance(node, nodes.Changes):
        return UsageError(
            "changes() must directly follow count(), distinct(), reduce_by_key() or agg(): move other "
            "transformations before the aggregation, or after changes()"
        )
    call = show_node(node).partition("(")[0]
    if isinstance(node, nodes.GroupBy | nodes.Group | nodes.Distinct):
        return UsageError(
            f"{call}() without a window() never has a final result, because a stream has no last row: add changes() "
            "after count(), distinct(), reduce_by_key() or agg(); or run a batch job, with upto(stream.cut())"
        )
    return UsageError(
        f"{call}() needs all rows, and a stream has no last row, so it never has a final result: run it as a batch job "
        "over the stream's output, or over its input with upto(stream.cut())"
    )
