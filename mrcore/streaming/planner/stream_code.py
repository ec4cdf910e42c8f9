"""Plans a stream: builds its program and its operators' functions from the plans of its outputs ("ends")."""

from __future__ import annotations

import itertools
from typing import Any, NamedTuple

from msgspec.structs import replace

from mrcore.engine.python.fingerprint import loaded_fingerprint_of
from mrcore.errors import UsageError
from mrcore.formats.discovery.paths import messages_of
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import Csv, JsonLines
from mrcore.plan import nodes
from mrcore.plan.clocks import apply_event_deduplication
from mrcore.plan.nodes import Node, Write, rebuild, walk
from mrcore.plan.properties import can_materialize, columns_of, has_all_columns
from mrcore.plan.rewrite.json_columns import key_json_values
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.streaming.operators.functions import ResultFunctions, SourceFunctions
from mrcore.streaming.planner.graph_builder import GraphBuilder, TableCode, branches_of, with_steps
from mrcore.streaming.planner.operator_names import OperatorNames
from mrcore.streaming.planner.python_aggregates import add_python_aggregate
from mrcore.streaming.planner.python_steps import EXPRESSION_STEPS, native_step, run_of, steps_above
from mrcore.streaming.planner.stream_clock import clock_of
from mrcore.streaming.planner.stream_outputs import (
    check_end,
    common_end,
    element_output_of,
    line_for,
    output_of,
    shared_output,
    sharing_groups,
)
from mrcore.streaming.planner.stream_reading import as_lines, listener_of, reading_of
from mrcore.streaming.program import OF_OBJECTS, TYPED, Input, Output, Program, Sink, functions_name, sink_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.connectors.listen.listener import Listener
    from mrcore.connectors.messages.message_input import MessageInput
    from mrcore.engine.operators.row_spec import Clock
    from mrcore.formats.row_form import Column
    from mrcore.streaming.planner.graph_builder import Flow
    from mrcore.streaming.planner.planned_sources import NumberOf
    from mrcore.streaming.worker.partition_time import StreamClock


class SourceCode(NamedTuple):
    """The details of a source that are not part of the stored program.

    Attributes:
        leaf: the plan node that follows the source's files.
        step, clock: the step that assigns event times, and the workers' settings for it. None if no step needs event
            times.
    """

    leaf: nodes.Table | nodes.Scan
    step: Clock | None
    clock: StreamClock | None

    @property
    def idle_us(self) -> int | None:
        """The time without rows after which a partition becomes idle, or None for never."""
        return None if self.step is None or self.step.idle < 0 else self.step.idle

    @property
    def listener(self) -> Listener | None:
        """The listener that receives the rows, if the source is ``listen()``."""
        return listener_of(self.leaf)

    @property
    def messages(self) -> MessageInput | None:
        """The source and the format, if the rows are messages."""
        message_input: MessageInput | None = messages_of(self.leaf.paths)
        return message_input

    @property
    def follows_files(self) -> bool:
        """Whether the source reads files that other programs write."""
        return self.listener is None and self.messages is None

    @property
    def is_local(self) -> bool:
        """Whether the source can be read only on this machine."""
        return self.messages is None or self.messages.source.is_local


class StreamCode(NamedTuple):
    """A planned stream: its program, and the code and settings that cannot be stored in the program.

    Attributes:
        functions: the Python code of each operator, by operator name.
        sources: the sources, by number.
        tables: the join tables, by number.
        early: the interval in microseconds at which rows are emitted although no window has closed; 0 for never.
        renamed: as in :class:`mrcore.streaming.planner.operator_names.OperatorNames`.
    """

    program: Program
    functions: dict[str, Any]
    sources: dict[int, SourceCode]
    tables: tuple[TableCode, ...]
    early: int
    renamed: dict[str, str]

    @property
    def listener(self) -> Listener | None:
        """The listener of the stream's ``listen()`` source, if it has one."""
        return next(filter(None, [source.listener for source in self.sources.values()]), None)

    @property
    def single_worker_reason(self) -> str:
        """A message that explains why the stream needs a single worker, with the remedy; else empty."""
        if self.listener is not None:
            return "listen() receives in one process: send the lines to several files or to a Kafka topic instead"
        return self.program.single_worker_reason


def is_passing(end: Node) -> bool:
    """Whether an output is stateless, so that its rows are written as they are read. Such outputs are ordered last."""
    stateful = nodes.GroupBy | nodes.Group | nodes.Distinct | nodes.Keyed | nodes.LateForSessions
    return not any(isinstance(node, stateful) and not node.is_bounded for node in walk(end))


def plan_stream(
    ends: Sequence[Node],
    stored: Program | None = None,
    number_of: NumberOf | None = None,
    *,
    is_upgrade: bool = False,
    reads_fields: bool = True,
) -> StreamCode:
    """Lowers the plans of a stream's outputs to a program and its functions.

    Args:
        stored: the program in the stream's state, which the new program stays compatible with if it can.
        number_of: assigns source numbers. By default, sources are numbered in order.
        reads_fields: see :func:`mrcore.streaming.planner.stream_reading.reading_of`.

    Raises:
        UsageError: a step is not supported in streams.
    """
    writes = [check_end(end, needs_rows=False) for end in ends]
    groups = sharing_groups(writes, stored)
    common = [_prepared(common_end(group)) for group in groups]
    has_fixed_types = any(end.format in COLUMNAR for end in common)
    # Pickling a table's nested columns moves the steps after the join into Python, so try without it first. Only
    # building the whole graph shows whether any step needs those columns.
    for pickles_tables in (False, True):
        names = OperatorNames(common, stored)
        builder = GraphBuilder(
            names,
            stored,
            number_of,
            keeps_program=not is_upgrade,
            has_fixed_types=has_fixed_types,
            pickles_tables=pickles_tables,
            reads_fields=reads_fields,
        )
        try:
            for number, (end, group) in enumerate(zip(common, groups, strict=True)):
                inputs, output = _sink_of(builder, end, sink_name(number))
                builder.add(Sink(name=sink_name(number), inputs=inputs, output=shared_output(output, group)))
            operators = builder.operators()
            break
        except UsageError:
            if pickles_tables or not builder.has_nested_tables:
                raise
    every_node = walk(nodes.Ends(tuple(ends)))
    unbounded_nodes = [node for node in every_node if not node.is_bounded]
    user_functions = [
        getattr(node, name, None) for node in unbounded_nodes for name in ("code", "aggregate", "combine", "reduce")
    ]
    digest = (
        loaded_fingerprint_of(tuple([function for function in user_functions if function is not None]))
        if builder.functions
        else ""
    )
    needs_watermark = any(isinstance(node, nodes.Clocked) for node in every_node)
    sources = {}
    for source in builder.sources.sources:
        clocked = source.clocked
        clock = None if clocked is None else clock_of(clocked, needs_watermark=needs_watermark)
        sources[source.number] = SourceCode(source.leaf, None if clocked is None else clocked.step, clock)
    early = min(filter(None, map(_early_of, unbounded_nodes)), default=0)
    program = Program(operators, digest)
    tables = tuple([builder.tables[number] for number in sorted(builder.tables)])
    return StreamCode(program, builder.functions, sources, tables, early, names.renamed)


def _prepared(end: Node) -> Write:
    """Applies the plan rewrites that are safe for streams. Others would move steps on which the state depends."""
    if any(isinstance(node, nodes.Explode) for node in walk(end)):
        from mrcore.plan.lists import read_fields

        end = read_fields(end)
    end = rebuild(
        apply_event_deduplication(end), lambda node: node.input if isinstance(node, nodes.EventTime) else node
    )
    return check_end(state_columns(key_json_values(end)), needs_rows=False)


def _early_of(node: Node) -> int:
    """Returns a node's interval for early results in microseconds, or 0 if it has none."""
    if isinstance(node, nodes.InWindows):
        return node.step.early
    if isinstance(node, nodes.Changes):
        return node.every
    return node.early if isinstance(node, nodes.InSessions) else 0


def _sink_of(builder: GraphBuilder, end: Write, name: str) -> tuple[tuple[Input, ...], Output]:
    """Adds the operators upstream of a sink, and returns the sink's inputs and output format."""
    if (name_and_output := add_python_aggregate(builder, end)) is not None:
        return (Input(name_and_output[0]),), name_and_output[1]
    branches = branches_of(end.input)
    in_python = builder.keeps_program and functions_name(name) in builder.stored
    inputs: list[Input] = []
    output = None
    for branch in branches:
        steps, base = steps_above(branch)
        if not base.inputs and not base.is_bounded and (in_python or _needs_objects(end, steps, base)):
            reading = reading_of(as_lines(replace(end, input=branch)), reads_fields=builder.reads_fields)
            functions = SourceFunctions(reading, types=TYPED if end.format in OF_OBJECTS else ())
            edge = builder.read(branch, reading, None, is_whole=True)
            inputs.append(Input(builder.add_functions(name, edge, functions, None)))
            continue
        for flow in builder.base_flows(base, name):
            if flow.panes is not None and len(branches) > 1:
                raise UsageError(
                    "results that may be updated cannot be part of a union(): write each input of the union to its "
                    "own sink"
                )
            output = output_of(_with_columns(check_end(end), branch, base), flow.panes or ())
            inputs.append(_rows_for_sink(builder, flow, branch, output, name, in_python=in_python))
    return tuple(inputs), output or element_output_of(end)


def _needs_objects(end: Write, steps: list[Node], leaf: Node) -> bool:
    """Whether a source's elements must pass through Python on their way to a sink."""
    if not isinstance(leaf, nodes.Table) or not all(isinstance(step, EXPRESSION_STEPS) for step in steps):
        return True
    if isinstance(leaf.form, Csv):  # the steps may have created lists
        return any(column.type == "json" for column in end.columns) or not all(map(native_step, steps))
    return _has_known_keys(steps[-1] if steps else leaf) and not (
        can_materialize(end.columns) and all(map(native_step, steps))
    )


def _has_known_keys(rows: Node) -> bool:
    """Whether rows have no keys other than their columns. A stream's functions would not receive other keys."""
    leaf = nodes.first_source(rows)
    return has_all_columns(rows) or (
        isinstance(leaf, nodes.Table) and isinstance(leaf.form, JsonLines) and leaf.form.is_closed
    )


def unknown_columns(sampled: Sequence[Column]) -> UsageError:
    """Returns the error for a sink that needs all columns, given those that were inferred."""
    names = ", ".join([repr(column.name) for column in sampled[:20]])
    return UsageError(
        "the stream has columns that are unknown or hold objects: choose columns with select()"
        + (
            f", as in select({names}), or state schema=. Later rows may have keys that were not sampled"
            if names
            else ""
        )
    )


def _with_columns(end: Write, rows: Node, base: Node) -> Write:
    """Returns the write node with its columns filled in, if known. After a join, JSON rows have no other keys."""
    columns = end.columns or columns_of(end.input) or ()
    if any(not column.name for column in columns):
        raise UsageError("the stream has a column without a name: name it, as with rename({'': 'id'}), or drop('')")
    if not base.inputs and not (can_materialize(columns) and _has_known_keys(rows)):
        raise unknown_columns(() if _has_known_keys(rows) else columns)
    is_changed = any(isinstance(step, nodes.Apply) for step in steps_above(rows)[0])
    return end if is_changed else replace(end, columns=columns)


def _rows_for_sink(
    builder: GraphBuilder, flow: Flow, rows: Node, output: Output, name: str, *, in_python: bool
) -> Input:
    """Applies the trailing steps of ``rows`` to a flow, natively if possible, and returns the sink's input."""
    steps, base = steps_above(rows)
    is_grouped = isinstance(base, nodes.GroupBy | nodes.Changes)
    data_columns = [column for column in output.columns if column not in (flow.panes or ())]
    needed_columns = [*data_columns, *(columns_of(base) or ())] if is_grouped else data_columns
    # Lists that come directly from an aggregate are already text.
    has_objects = not can_materialize(needed_columns) and not (is_grouped and not steps)
    in_python |= not data_columns  # the branches of a union have different columns
    if flow.decode is None and not in_python and not has_objects and all(map(native_step, steps)):
        return builder.input_of(with_steps(flow, steps), [column.name for column in output.columns], is_exact=True)
    native_count = 0 if is_grouped or flow.pickled else len(list(itertools.takewhile(native_step, steps)))
    flow = with_steps(flow, steps[:native_count])
    names = [column.name for column in columns_of(steps[native_count - 1] if native_count else base) or ()]
    edge = builder.input_of(flow, flow.names if is_grouped else names, is_exact=True)
    panes = tuple([column.name for column in flow.panes or ()])
    functions = ResultFunctions(run_of(steps[native_count:], flow.decode), line_for(output), panes)
    return Input(builder.add_functions(name, edge, functions, None))
