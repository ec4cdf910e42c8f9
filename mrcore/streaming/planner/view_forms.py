"""Decides what a view in a directory stores, and whether its batch part and its live part can be merged.

There are two exact strategies. Counts, and aggregates whose states can be merged in any order, are *added*: the batch
part has the states for the input up to the cut, and the live part has the states for later input. In all other cases,
the stream emits a key's whole value whenever it changes, and the *newest* value wins. That is exact only if both parts
are computed by the same steps, and if an emitted row never changes its key.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from mrcore.engine.column_names import BOUNDS
from mrcore.engine.expr.expressions import Col
from mrcore.engine.python.fingerprint import loaded_fingerprint_of
from mrcore.engine.rows.group_layout import has_series, layout_of
from mrcore.plan.explain import show_chain
from mrcore.plan.nodes import (
    Changes,
    Counting,
    Group,
    GroupBy,
    InSessions,
    InWindows,
    Keyed,
    Node,
    Scan,
    Select,
    Table,
    Write,
    rebuild,
    walk,
)
from mrcore.plan.physical.lower import aggregation_of, job_graph
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.properties import columns_of, is_native
from mrcore.streaming.planner.legacy_expressions import with_legacy_periods
from mrcore.streaming.program import Aggregate, Count
from mrcore.views.form import Form
from mrcore.windowing.times import TIME_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_spec import Grouping
    from mrcore.plan.options import Options
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.streaming.program import Program


class Batch(NamedTuple):
    """The job that computes the batch part of a view.

    Attributes:
        lines: the format of its output files: ``records``, ``csv`` or ``tsv``.
    """

    form: Form
    graph: StageGraph
    lines: str


def key_of(plan: Node) -> tuple[str, ...]:
    """Returns a view's default key columns: the key of the plan's last grouping, without the window end."""
    groups = _groups_of(plan)
    names = (groups.shown or groups.by) if isinstance(groups, GroupBy) else ()
    return tuple([name for name in names if name != BOUNDS[1]])


def has_groups(plan: Node) -> bool:
    """Whether the rows come from groups, even if all rows are one group."""
    return isinstance(_groups_of(plan), GroupBy)


def newest_form(plan: Node, key: tuple[str, ...]) -> Form:
    """Returns the storage format of a view that holds final values, in which the newest value of a key wins."""
    columns = columns_of(plan)
    return (
        Form("pairs")
        if columns is None
        else Form("rows", tuple([(column.name, column.type) for column in columns]), key)
    )


def added_form(program: Program, end: int, key: tuple[str, ...]) -> Form | None:
    """Returns the storage format of the view at output number ``end``, if it can store per-epoch increments.

    Returns None unless the view directly receives counts or aggregate states that can be merged in any order.
    """
    edge = program.sink_of(end).inputs[0]
    operator = program.named[edge.origin]
    readers = [
        other_edge for other in program.operators for other_edge in other.inputs if other_edge.origin == edge.origin
    ]
    if edge.steps or len(readers) > 1:
        return None
    if isinstance(operator, Count):
        return Form("counts", least=operator.least)
    if isinstance(operator, Aggregate) and operator.windows is None and key == operator.by:
        return _form_of_groups(operator.grouping(program.columns_in(operator.inputs[0])))
    return None


def inexact_view_reason(plan: Node, key: tuple[str, ...]) -> str:
    """Returns why a view cannot combine a batch job's results with a stream's newer values, with the remedy.

    The stream's value of a key would override the batch job's. Returns an empty string if that gives exact results.
    """
    groups = _groups_of(plan)
    if key != key_of(plan) or not isinstance(groups, GroupBy | Group):
        return "its key is not the grouping key: write group_by(KEY).agg(...).changes(), and remove key="
    windows = groups.input
    if isinstance(windows, InSessions) and (windows.grace or windows.early):
        return "an updated session may get a new start, which is its key: remove grace= and early="
    if not keeps_open_windows(plan) and BOUNDS[1] not in [column.name for column in columns_of(plan) or ()]:
        return f"its rows do not show whether their windows had closed at the cut: keep the column {BOUNDS[1]}"
    may_change = not isinstance(windows, InSessions | InWindows) or (
        isinstance(windows, InWindows) and bool(windows.step.grace or windows.step.early)
    )
    while plan is not groups:
        if isinstance(plan, Select):
            if any(name in (*key, BOUNDS[1]) and expression != Col(name) for name, expression in plan.columns):
                return "a transformation after agg() changes the key: compute the key before group_by()"
        elif may_change and not isinstance(plan, Changes):
            return "a filter after the aggregation may drop a row that it passed before: filter query results instead"
        plan = plan.inputs[0]
    return ""


def steps_digest(plan: Node) -> str:
    """Returns a digest of a plan's steps that is the same for a stream and its batch equivalent, in any process."""

    def unnamed(node: Node) -> Node:
        if isinstance(node, Scan | Table) and (node.cut or not node.is_bounded):
            return Scan((), node.encoding) if isinstance(node, Scan) else Table((), node.form, ())
        return node

    # Normalize, because an old stream may use the legacy time arithmetic.
    plan = with_legacy_periods(without_changes(plan))
    nodes = walk(plan)
    functions = [getattr(node, name, None) for node in nodes for name in ("code", "aggregate", "combine", "reduce")]
    return loaded_fingerprint_of((show_chain(rebuild(plan, unnamed), is_whole=True), *filter(None, functions)))


def keeps_open_windows(plan: Node) -> bool:
    """Whether the plan's stream emits rows for windows that are still open, or has no windows."""
    groups = _groups_of(plan)
    windows = groups.input if isinstance(groups, GroupBy) else None
    return bool(windows.step.early) if isinstance(windows, InWindows) else not isinstance(windows, InSessions)


def closed_until(plan: Node, watermark: int) -> int:
    """Returns the event time up to which a view takes windows from its batch job.

    ``watermark`` is the stream's watermark at the offsets where the batch job's input ends.
    """
    if keeps_open_windows(plan) or watermark == TIME_MAX:
        return TIME_MAX
    windows = _groups_of(plan).inputs[0]
    return watermark - windows.close_delay if isinstance(windows, InSessions) else watermark


def without_changes(plan: Node) -> Node:
    """Returns the plan without ``changes()``, which has no effect in a batch job."""
    return rebuild(plan, lambda node: node.input if isinstance(node, Changes) else node)


def cuts_of(plan: Node) -> list[bytes]:
    """Returns the distinct encoded cuts (a stream's source offsets) up to which a plan reads files."""
    return list(dict.fromkeys([node.cut for node in walk(plan) if isinstance(node, Scan | Table) and node.cut]))


def added_batch(plan: Node, options: Options, *, natively: bool) -> Batch | None:
    """Returns the job that writes each key's mergeable aggregate state, or None if the plan has no such states.

    Args:
        natively: reject counts that need Python functions, whose keys are not known to be words.
    """
    if isinstance(plan, Group) and isinstance(plan.aggregate, Counting):
        form = Form("counts", least=plan.aggregate.least)
        plan = msgspec.structs.replace(plan, aggregate=Counting())  # a word below the minimum count may reach it later
        graph = job_graph(Write(plan, "tsv"), options)
        if is_native(plan) and not graph.stages[-1].kind.may_run_python:
            return Batch(form, _with_records(graph), "records")
        return None if natively else Batch(form, graph, "tsv")
    columns = columns_of(plan)
    if not isinstance(plan, GroupBy) or columns is None or BOUNDS[0] in plan.by:
        return None
    graph = job_graph(Write(plan, "csv", columns=columns), options)
    aggregation = aggregation_of(graph.stages[-1])
    group_form = (
        None if aggregation is None or aggregation.grouping.by != plan.by else _form_of_groups(aggregation.grouping)
    )
    has_same_columns = group_form is not None and [name for name, _ in group_form.columns] == [
        column.name for column in columns
    ]
    return Batch(group_form, _with_records(graph), "records") if group_form is not None and has_same_columns else None


def newest_batch(plan: Node, key: tuple[str, ...], options: Options) -> Batch:
    """Returns the job that writes the final values of a plan."""
    columns = columns_of(plan)
    end = Write(plan, "tsv") if columns is None else Write(plan, "csv", columns=columns)
    return Batch(newest_form(plan, key), job_graph(end, options), end.format)


def _groups_of(plan: Node) -> Node:
    """Returns the plan's last grouping or keyed node, or its source if it has none."""
    while plan.inputs and not isinstance(plan, GroupBy | Group | Keyed):
        plan = plan.inputs[0]
    return plan


def _form_of_groups(grouping: Grouping) -> Form | None:
    """Returns a view's storage format for a grouping whose states can be merged in any order, or None.

    Medians, distinct counts and lists have no mergeable state. ``first`` and ``last`` have one, but batch jobs and
    streams number the rows of several files differently.
    """
    if has_series(grouping.aggregates) or any(
        aggregate.definition.is_order_sensitive for aggregate in grouping.aggregates
    ):
        return None
    layout = layout_of(grouping)
    return Form(
        "groups",
        tuple([(column.name, column.type) for column in grouping.results]),
        grouping.by,
        states=tuple([(kind, source, limit) for kind, source, _, _, limit in layout.states]),
        results=tuple([(result.kind, result.source, result.nulls, result.more) for result in layout.results]),
    )


def _with_records(graph: StageGraph) -> StageGraph:
    """Returns the job with its last reduce tasks writing merged aggregate states instead of final values."""
    last = msgspec.structs.replace(graph.stages[-1], emit=Lines("records"))
    return msgspec.structs.replace(graph, stages=(*graph.stages[:-1], last))
