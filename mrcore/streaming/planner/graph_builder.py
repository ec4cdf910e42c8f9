"""Makes the operators of a stream out of the nodes of its plan.

Each node has *flows*: the rows of an operator after some native steps, one for each branch of the unions before it. A
stateful operator or a sink ends the flows that it reads, and only then is it known which columns these need.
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
from mrcore.plan.joins import renamed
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
    "the results of changes(), grace= or early= may be updated, so they cannot feed {}: remove that, or write them"
)


class Flow(NamedTuple):
    """Rows on their way to an operator.

    Attributes:
        origin: the name of an operator, or a table whose source is chosen when its columns are known.
        columns: that the origin can give.
        delay: as of :class:`mrcore.streaming.program.Input`.
        clocked: of a table: the step that gives its rows their times.
        panes: the columns that say how a row changes earlier ones; None: none does.
        decode: returns what a row of the origin stands for; None: itself.
        pickled: the columns after the steps that have pickles (:mod:`mrcore.streaming.planner.pickled_columns`).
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
        """Returns the same rows, of which some columns have pickles."""
        return self._replace(pickled=names, decode=functools.partial(unpickled, names)) if names else self

    def then(self, step: RowStep, node: Node | None = None) -> Flow:
        """Returns the rows after a further step, which stands for a node."""
        if isinstance(step, row_spec.Select) and not step.keeps and self.panes:
            step = row_spec.Select((*step.columns, *row_spec.selection_of(self.panes).columns))
        delay = node.delay if isinstance(node, nodes.Delayed) else 0
        return self._replace(steps=(*self.steps, step), delay=self.delay + delay)

    @property
    def names(self) -> list[str]:
        """Of the columns after the steps."""
        return [column.name for column in columns_after(self.columns, self.steps)]


class TableCode(NamedTuple):
    """The table of a join: the plan of its rows, and the microseconds after which they are read again, or 0."""

    rows: Node
    refresh: int


class GraphBuilder:
    """Collects the operators of a stream.

    Args:
        stored: the program with which the stream began. Its choices between Python and native code decide what the
            state is, so they stay.
        keeps_program: that program goes on, so it also needs the functions that a new one could do without.
        has_fixed_types: an end has files whose columns cannot take other types.
        pickles_tables: the nested and wide columns of joined tables become pickles; else no step may need them.
        reads_fields: see :func:`mrcore.streaming.planner.stream_reading.reading_of`.

    Attributes:
        has_nested_tables: whether a joined table has such columns.
        functions: what the operators call, by their names.
        tables: of the joins, by the numbers that their steps have, once :meth:`operators` was called.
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
        self._made: dict[object, list[Flow]] = {}  # the flows of operators, which all their readers share
        self._joins: dict[object, tuple[int, TableCode]] = {}  # the number and the whole table of each
        self._taken: dict[int, dict[str, str]] = {}  # by these numbers: what all readers of a join take of its table
        self._fed: dict[str, dict[str, None]] = {}  # the columns that are read of functions that get a source

    def operators(self) -> tuple[Any, ...]:
        """Returns all operators, once the sinks are added."""
        for name, needed in self._fed.items():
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
        """Adds an operator whose inputs are there, and returns its name."""
        self._operators[operator.name] = operator
        if functions is not None:
            self.functions[operator.name] = functions
        return operator.name

    def add_functions(self, reader: str, given: Input, functions: Any, columns: tuple[Column, ...] | None) -> str:
        """Adds functions whose results go to an operator, and returns their name."""
        names = (functions_name(f"{reader} {count}" if count > 1 else reader) for count in itertools.count(1))
        name = next(name for name in names if name not in self._operators)
        return self.add(Functions(name=name, inputs=(given,), columns=columns), functions)

    def read(self, plan: Node, reading: Reading, clocked: nodes.Clocked | None, *, is_whole: bool = False) -> Input:
        """Returns the input of functions that get what a source reads."""
        leaf = nodes.first_source(plan)
        assert isinstance(leaf, nodes.Table | nodes.Scan)
        rows = reading.source
        name = self.sources.attach(leaf, () if rows is None else rows.columns, clocked, is_whole=is_whole)
        return Input(name, () if rows is None else rows.steps)

    # ---- flows

    def flows(self, node: Node, reader: str, clocked: nodes.Clocked | None = None) -> list[Flow]:
        """Returns the flows of a node with known columns.

        Args:
            reader: the name of the operator that gets them.
            clocked: the step behind the node that gives the rows their times.

        Raises:
            UsageError: streams do not have a step.
        """
        if len(branches := branches_of(node)) > 1:
            return [flow for branch in branches for flow in _final(self.flows(branch, reader, clocked), "union()")]
        steps, base = steps_above(node)
        if not base.inputs and (isinstance(base, nodes.Scan) or not all(map(native_step, steps))):
            fed = last_python_step(node)
            return [with_steps(self._fed_flow(fed, reader, clocked), steps[len(steps_above(fed)[0]) :])]
        return [self._behind(flow, node, reader) for flow in self.base_flows(base, reader, clocked)]

    def _behind(self, flow: Flow, node: Node, reader: str) -> Flow:
        """Returns a flow after the steps that end with a node, of which Python takes those that it must."""
        steps = steps_above(node)[0]
        if flow.pickled:
            return self._behind_pickles(flow, steps, reader) if steps else flow
        in_python = [at for at, step in enumerate(steps) if native_step(step) is None]
        if not in_python and flow.decode is None:
            return with_steps(flow, steps)
        start = 0 if flow.decode is not None else in_python[0]
        stop = in_python[-1] + 1 if in_python else 0
        given = with_steps(_final([flow], "a function before a join")[0], steps[:start])
        columns = _known_columns(steps[stop - 1] if stop else steps_above(node)[1])
        functions = ResultFunctions(run_of(steps[start:stop], flow.decode))
        name = self.add_functions(reader, self.input_of(given, given.names, is_exact=True), functions, columns)
        return with_steps(Flow(name, columns), steps[stop:])

    def _behind_pickles(self, flow: Flow, steps: list[Node], reader: str) -> Flow:
        """Returns a flow with pickles after some steps, all of which Python takes."""
        columns = _known_columns(steps[-1])
        names = tuple([column.name for column in columns if column.type not in PLAIN_TYPES])
        columns = tuple([Column(column.name, "binary") if column.name in names else column for column in columns])
        run = functools.partial(pickled_results, run_of(steps, flow.decode), names)
        delay = sum([step.delay for step in steps if isinstance(step, nodes.Delayed)])
        return self._mapped(flow, run, columns, reader)._replace(delay=delay).with_pickles(names)

    def _without_pickles(self, flow: Flow, rows: Node, names: Collection[str], reader: str) -> Flow:
        """Returns the flow of some rows for a stateful operator that reads some of their columns or fields."""
        if not any(f"{name}.".startswith(f"{pickled}.") for name in names for pickled in flow.pickled):
            return flow
        types = dict.fromkeys(TIMES, "int") | {column.name: column.type for column in fields_of(rows) or ()}
        columns = tuple([Column(name, types[name]) for name in names])
        _check_plain(columns, f"the state of {reader}", (*PLAIN_TYPES, "json"))
        return self._mapped(flow, functools.partial(stored_values, flow.pickled, columns), columns, reader)

    def _mapped(self, flow: Flow, run: Run, columns: tuple[Column, ...], reader: str) -> Flow:
        given = self.input_of(_final([flow], "a function before a join")[0], flow.names, is_exact=True)
        return Flow(self.add_functions(reader, given, ResultFunctions(run), columns), columns)

    def _fed_flow(self, fed: Node, reader: str, clocked: nodes.Clocked | None) -> Flow:
        key = fed.digest, clocked and clocked.digest
        if key not in self._made:
            columns = _known_columns(fed)
            reading = reading_of(fed, reads_fields=self.reads_fields)
            name = self.add_functions(reader, self.read(fed, reading, clocked), SourceFunctions(reading), columns)
            self._fed[name] = {}
            self._made[key] = [Flow(name, columns)]
        return self._made[key][0]

    def base_flows(self, node: Node, reader: str, clocked: nodes.Clocked | None = None) -> list[Flow]:
        """The same as :meth:`flows` for a node that is no step on single elements."""
        if node.is_bounded:
            raise UsageError("union() of a stream with a bounded dataset: read both with follow=True")
        if isinstance(node, nodes.Table):
            return [Flow(node, (*node.columns, *node.inner), clocked=clocked)]
        if isinstance(node, nodes.Clocked | nodes.LateForDays):
            clocked = node if isinstance(node, nodes.Clocked) else None
            return [flow.then(node.step) for flow in self.flows(node.input, reader, clocked)]
        if isinstance(node, nodes.Join):
            return [self._joined(flow, node) for flow in self.flows(node.left, reader, clocked)]
        if node.digest not in self._made:
            self._made[node.digest] = [self._operator_flow(node)]
        return self._made[node.digest]

    def _operator_flow(self, node: Node) -> Flow:
        if isinstance(node, nodes.Keyed):
            return self._keyed(node)
        if isinstance(node, nodes.GroupBy) and is_window(node):
            return self._windows(node)
        if isinstance(node, nodes.Changes) and isinstance(node.input, nodes.GroupBy) and not is_window(node.input):
            return self._changes(node.input, self.names.of(node))
        raise _not_in_streams(node)

    def input_of(self, flow: Flow, wanted: Iterable[str], *, is_exact: bool = False) -> Input:
        """Ends a flow, which then reads and computes only what it must to give some columns.

        Args:
            is_exact: it gives no others, and these in their order.
        """
        names = list(wanted)
        steps = flow.steps
        if is_exact and (steps or names != flow.names or not isinstance(flow.origin, str) or flow.origin in self._fed):
            steps = (*steps, row_spec.Select(tuple([(name, Col(name)) for name in names])))
        steps, needed = prune(with_last_named(flow.columns, steps), names)
        for step in steps:
            if isinstance(step, Lookup):
                self._taken.setdefault(step.side, {}).update(step.taken)
        columns = [column for column in flow.columns if column.name in needed]
        if missing := [name for name in needed if name not in {column.name for column in columns}]:
            raise UsageError(
                f"{missing[0]!r} is inside an object that the stream has made: select it as a column first"
            )
        if not isinstance(flow.origin, str):
            if any(isinstance(step, Lookup | row_spec.Clock) for step in steps):
                _check_plain([one for one in columns if one.type in WIDE_TYPES], "with_time() or join()", ())
            name = self.sources.attach(flow.origin, columns or flow.columns[:1], flow.clocked, is_whole=False)
            return Input(name, steps, flow.delay)
        if flow.origin in self._fed:
            self._fed[flow.origin] |= needed
            functions = self.functions[flow.origin]
            program = functions.reading.program
            program = program._replace(steps=(*program.steps, *(() if functions.encoder else trial_of(steps))))
            self.functions[flow.origin] = functions._replace(reading=functions.reading._replace(program=program))
        return Input(flow.origin, steps, flow.delay)

    # ---- joins

    def _joined(self, flow: Flow, join: nodes.Join) -> Flow:
        """Returns a flow that is joined with a table. Keys of ints that meet floats become floats."""
        assert join.columns is not None
        _check_plain([Column(name, "json") for name in join.left_on if name in flow.pickled], "the key of a join", ())
        keys = [list(join.left_on), list(join.right_on)]
        floats: list[list[tuple[str, Any]]] = [[], []]
        for at in [at for at, is_float in enumerate(join.floats) if is_float]:
            for side, names in enumerate(keys):
                floats[side].append((f"{HIDDEN}key {at}", Call("to_float", (Col(names[at]),))))
                names[at] = floats[side][-1][0]
        table = nodes.Select(join.right, tuple(floats[1]), keeps=True) if floats[1] else join.right
        flow = flow.then(row_spec.Select(tuple(floats[0]), keeps=True)) if floats[0] else flow
        left, right = [[column.name for column in columns] for columns in join.columns]
        taken = () if join.how in ("semi", "anti") else renamed(join, left, right)
        types = {column.name: column.type for column in join.columns[1]}
        nested = {new: old for new, old in taken if types[old] not in PLAIN_TYPES}
        self.has_nested_tables |= bool(nested)
        if nested and self._pickles_tables:
            pickles = {
                f"{HIDDEN}pickled {old}": Call("cells.pickled", (Col(old), Lit("binary"))) for old in nested.values()
            }
            table = nodes.Select(table, tuple(pickles.items()), keeps=True)
            taken = tuple([(new, f"{HIDDEN}pickled {old}" if new in nested else old) for new, old in taken])
            flow = flow.with_pickles((*flow.pickled, *nested))
        # Only in ends that need times, the left side has a clock, and the table has lost its keys without a column.
        rows = join.right
        if isinstance(rows, nodes.InnerSelect) and all(value == Col(name) for name, value in rows.columns):
            rows = rows.input
        key = rows.digest, join.right_on, join.floats, taken, join.refresh
        number, _ = self._joins.setdefault(key, (len(self._joins), TableCode(table, join.refresh)))
        return flow.then(Lookup(number, fields_of(table) or (), tuple(zip(*keys, strict=True)), join.how, taken))

    def _with_tables(self, given: Input) -> Input:
        steps = [self._with_table(step) if isinstance(step, Lookup) else step for step in given.steps]
        return replace(given, steps=tuple(steps))

    def _with_table(self, step: Lookup) -> Lookup:
        """Returns a join whose table has only the columns that are read. All readers share it, and its refreshes."""
        taken = tuple(self._taken[step.side].items())
        names = dict.fromkeys([name for _, name in (*step.on, *taken)])
        columns = tuple([Column(column.name, column.type) for column in step.columns if column.name in names])
        _check_plain(columns, "the key of a join", PLAIN_TYPES)
        whole = dict(self._joins.values())[step.side]
        number = list(self._taken).index(step.side)
        self.tables[number] = whole._replace(rows=nodes.Select(whole.rows, row_spec.selection_of(columns).columns))
        return replace(step, side=number, columns=columns, taken=taken)

    def _keyed(self, node: nodes.Keyed) -> Flow:
        name = self.names.of(node)
        inputs = []
        for branch in node.branches:
            (flow,) = _final(self.flows(branch, name), f"{node.step.method}()")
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
        if has_series(groups.aggregates):
            raise UsageError(
                "changes() behind a join, a union, a window or process() takes only aggregates of a fixed size, such "
                "as count, sum, mean, min, max and last: use window() for the others"
            )
        aggregate = Aggregate(name=name, by=groups.by, aggregates=groups.aggregates, shown=groups.shown)
        return self._aggregated(aggregate, self.flows(groups.input, name), groups)._replace(panes=())

    def _windows(self, groups: nodes.GroupBy) -> Flow:
        name = self.names.of(groups)
        windows = groups.input
        aggregate = Aggregate(name=name, by=groups.by, aggregates=groups.aggregates, shown=groups.shown)
        if isinstance(windows, nodes.InSessions):  # rows are late by the watermark alone: the operator knows the grace
            pieces = Pieces(windows.gap, close_delay=windows.close_delay)
            panes: tuple[Column, ...] = PANES if windows.grace or windows.early else ()
            aggregate = replace(aggregate, windows=pieces, grace=windows.grace, panes=panes)
        else:
            assert isinstance(windows, nodes.InWindows)
            panes = PANES[:1] if windows.step.grace or windows.step.early else ()
            aggregate = replace(aggregate, windows=windows.step, panes=panes)
        between, clocked = steps_above(windows.input)
        is_read = isinstance(clocked, nodes.Clocked) and not steps_above(clocked.input)[1].inputs
        if (
            not isinstance(clocked, nodes.Clocked)
            or not is_read
            or not all(isinstance(one, EXPRESSION_STEPS) for one in between)
        ):
            return self._aggregated(aggregate, self.flows(windows.input, name), groups)
        stored = self.stored.get(self.names.stored_name(name))
        feeder = self.stored.get(stored.inputs[0].origin) if stored is not None else None
        is_encoded = isinstance(feeder, Functions) and IS_KEPT in [column.name for column in feeder.columns or ()]
        was_in_python = stored is not None and not isinstance(stored, Aggregate)
        if is_encoded or was_in_python or not self._has_plain_columns(groups, clocked, between):
            return self._encoded(aggregate, groups, clocked, between, stored)
        if isinstance(feeder, Functions) and (self.keeps_program or aggregate.is_order_sensitive):  # by its numbers
            fed = last_python_step(clocked.input)
            behind = steps_above(clocked.input)[0][len(steps_above(fed)[0]) :]
            flow = with_steps(self._fed_flow(fed, name, clocked), behind).then(clocked.step)
            return self._aggregated(aggregate, [with_steps(flow, between)], groups)
        return self._aggregated(aggregate, self.flows(windows.input, name), groups)

    def _has_plain_columns(self, groups: nodes.GroupBy, clocked: nodes.Clocked, between: list[Node]) -> bool:
        """Whether native code can take the rows of a source from their clock to their groups, by their types."""
        steps, leaf = steps_above(clocked.input)
        used = columns_used(groups.by, groups.aggregates)
        if not all(map(native_step, between)) or any(
            one.type in WIDE_TYPES and one.name in used for one in groups.columns
        ):
            return False
        if isinstance(leaf, nodes.Table) and all(map(native_step, steps)):
            return True
        fed = last_python_step(clocked.input)
        columns = columns_of(fed)
        if columns is None or (not self._has_fixed_types and may_change_types(fed)):
            return False
        flow = with_steps(with_steps(Flow("", columns), steps[len(steps_above(fed)[0]) :]).then(clocked.step), between)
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
        if any(isinstance(step, nodes.Explode) for step in between):
            raise UsageError("explode() behind with_time() needs a native stream: move it before with_time()")
        types = None
        if isinstance(stored, Aggregate) and not stored.is_untyped and self._stored_program is not None:
            types = {column.name: column.type for column in self._stored_program.columns_in(stored.inputs[0])}
            used = columns_used(groups.by[len(BOUNDS) :], groups.aggregates)
            types = types if used.keys() <= types.keys() else None
        rows = EncodedRows(clocked.step, run_of(between) if between else None, groups, types)
        reading = reading_of(clocked.input, reads_fields=self.reads_fields)
        given = self.read(clocked.input, reading, clocked)
        name = self.add_functions(aggregate.name, given, SourceFunctions(reading, rows), rows.columns)
        self._fed[name] = {}
        aggregate = replace(aggregate, by=rows.by, aggregates=rows.aggregates, shown=rows.shown)
        groups = replace(groups, by=rows.by, aggregates=rows.aggregates)
        return self._aggregated(aggregate, [Flow(name, rows.columns, rows.steps)], groups)._replace(decode=rows.decode)

    def _aggregated(self, aggregate: Aggregate, flows: list[Flow], groups: nodes.GroupBy) -> Flow:
        """Adds an aggregate with its inputs."""
        inputs = []
        read = [*columns_used(groups.by, groups.aggregates)]
        if aggregate.windows is not None:
            read = [*dict.fromkeys([*[name for name in read if name not in BOUNDS], *TIMES])]
        flows = [self._without_pickles(flow, groups.input, read, aggregate.name) for flow in flows]
        if len(flows) > 1:
            _check_alike(flows, [name for name in columns_used(groups.by, groups.aggregates) if name not in BOUNDS])
        for flow in _final(flows, "an aggregate"):
            steps, used = with_buckets(flow.columns, flow.steps, groups)
            names = [*used] if aggregate.windows is None else [*[name for name in used if name not in BOUNDS], *TIMES]
            inputs.append(self.input_of(flow._replace(steps=steps), names, is_exact=len(flows) > 1))
            columns = columns_after(flow.columns, steps)
        origins = [given.origin for given in inputs]
        if aggregate.is_order_sensitive and len(set(origins)) < len(origins):
            raise UsageError("first(), last() and collect() of a union of the same files need window(): add it")
        self.add(replace(aggregate, inputs=tuple(inputs)))
        return Flow(
            aggregate.name, (*aggregate.grouping(columns).results, *aggregate.panes), panes=aggregate.panes or None
        )


def branches_of(node: Node) -> list[Node]:
    """Returns a plan for each branch of the unions before the last steps of a node, each with these steps."""
    steps, base = steps_above(node)
    if not isinstance(base, nodes.Union):
        return [node]
    return [one for branch in base.branches for one in branches_of(nodes.on_top_of(branch, steps[::-1]))]


def with_steps(flow: Flow, steps: Sequence[Node]) -> Flow:
    """Returns a flow after some steps that native code takes."""
    for node in steps:
        step = native_step(node)
        assert step is not None
        flow = flow.then(step, node)
    return flow


def _final(flows: list[Flow], reader: str) -> list[Flow]:
    if any(flow.panes is not None for flow in flows):
        raise UsageError(_UPDATING.format(reader))
    return flows


def _check_alike(flows: list[Flow], names: list[str]) -> None:
    schemas = [{column.name: column.type for column in columns_after(flow.columns, flow.steps)} for flow in flows]
    for name in names:
        first, *others = dict.fromkeys([types.get(name, "missing") for types in schemas])
        if others:
            raise UsageError(
                f"column {name!r} is {first} in one stream of the union, and {others[0]} in another: give it one type "
                "with cast(), or fill it with nulls by mr.concat([...], how='diagonal')"
            )


def _known_columns(node: Node) -> tuple[Column, ...]:
    columns = columns_of(node)
    if columns is None:
        raise UsageError(
            "a join or an aggregate needs the types of its rows: declare them behind a function, as in "
            "map(f).named(user=str, amount=int), or pass schema= to process(); and give all streams of a union the "
            "same columns"
        )
    return tuple([Column(column.name, column.type) for column in columns])


def _check_plain(columns: Iterable[Column], reader: str, types: Sequence[str]) -> None:
    for column in columns:
        if column.type not in types:
            problem = f"in a stream, {reader} cannot hold column {column.name!r}, which has nested or wide values"
            raise UsageError(f"{problem}: leave it out with select() or drop(), or cast() it directly after reading")


def _not_in_streams(node: Node) -> UsageError:
    if isinstance(node, nodes.Limit):
        return UsageError("head() and limit() are not available in streams: remove follow=True")
    if isinstance(node, nodes.Changes):
        return UsageError(
            "changes() must directly follow count(), distinct(), reduce_by_key() or agg(): move other transformations "
            "before them, or after it"
        )
    call = show_node(node).partition("(")[0]
    if isinstance(node, nodes.GroupBy | nodes.Group | nodes.Distinct):
        return UsageError(
            f"{call}() without a window(): a stream has no last row, so it never has a final result: add changes() "
            "after count(), distinct(), reduce_by_key() or agg(); or run a batch job, with upto(stream.cut())"
        )
    return UsageError(
        f"{call}() needs all rows, and a stream has no last row, so it never has a final result: run it as a batch job "
        "over the stream's output, or over its input with upto(stream.cut())"
    )
