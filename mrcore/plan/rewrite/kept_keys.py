"""Passes extra JSON keys through the steps that would drop them, wherever a result can hold them.

Files, collected rows and user functions receive the keys. A writer with fixed columns rejects them, which widens the
job (:mod:`mrcore.plan.widening`). Everywhere else the plan stays as :mod:`mrcore.plan.json_keys` describes it.

Projections, sorts and joins keep the keys in the rows, and fall back to Python for the batches that have any. Window
functions, limits, slices and caches store rows in column files, so there the keys travel as text in a hidden column.
"""

from __future__ import annotations

import enum

from msgspec.structs import replace

from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.functions.other_keys import (
    CarriedKeys,
    KeysAlsoAsText,
    KeysAsText,
    LateFields,
    MatchedKeys,
    RestoredKeys,
)
from mrcore.engine.functions.row_functions import ColumnOf
from mrcore.formats.discovery.paths import options_of
from mrcore.formats.row_form import CARRIED_KEYS, Column, JsonLines
from mrcore.plan import json_keys, nodes
from mrcore.plan.json_keys import is_check, may_have_extra_keys, passes_keys_on, select_with_keys, unchecked
from mrcore.plan.nodes import Node
from mrcore.plan.properties import columns_of, has_all_columns, schema_of
from mrcore.plan.rewrite.projection_pushdown import chooses_columns, column_names, selected
from mrcore.plan.rewrite.samples import nodes_below_samples
from mrcore.plan.schemas import NO_COLUMNS, unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_FILES = nodes.WriteFiles | nodes.Store | nodes.Cache  # a later job may write the rows of a cache
_IN_COLUMN_FILES = nodes.Over | nodes.Slice | nodes.Limit | nodes.Checkpoint | nodes.Cache
_READ_COLUMNS = nodes.GroupBy | nodes.Size | nodes.Keyed


class _Demand(enum.IntEnum):
    """What becomes of a node's extra keys."""

    UNUSED = 0
    NOTED = 1  # they are dropped with a note, as before a data frame
    KEPT = 2


def keep_extra_keys(plan: Node, *, skips_bad: bool) -> Node:
    """Returns a bounded plan that keeps the extra JSON keys where they are wanted, and has no markers.

    Args:
        skips_bad: the job would skip a whole row whose key is rejected, so such a key is dropped with a note instead.
    """
    return _Rewriter(plan, may_reject=not skips_bad).run()


class _Rewriter:
    """Finds the demand for each node's keys, from the sinks down, and then rewrites each node, inputs first."""

    def __init__(self, plan: Node, *, may_reject: bool) -> None:
        self._may_reject = may_reject
        self._nodes = nodes.walk(plan)
        self._below_samples = nodes_below_samples(self._nodes)
        self._demands = dict.fromkeys(self._nodes, _Demand.UNUSED)
        self._written: set[Node] = set()  # the nodes from whose columns a file is computed
        self._written_whole: set[Node] = set()  # those of which any further column would be in that file
        self._stored: set[Node] = set()  # the nodes whose keys are packed for column files
        self._rebuilt: dict[Node, Node] = {}
        self._packed: dict[Node, Node] = {}  # the new nodes, with their extra keys in the column CARRIED_KEYS
        for node in reversed(self._nodes):
            for index, source in enumerate(node.inputs):
                self._note_use(node, index, source)

    def _note_use(self, node: Node, index: int, source: Node) -> None:
        """Records what a node needs of its input ``source``. All readers of the node must have been recorded."""
        demand = self._demand_of(node, index)
        is_opaque = isinstance(node, nodes.Apply) and schema_of(node) is None  # its results may be anything
        if isinstance(node, _FILES) or (node in self._written and not is_opaque):
            self._written.add(source)
            if self._writes_whole(node) and not _only_filters(node, index):
                self._written_whole.add(source)
        if demand is _Demand.KEPT and isinstance(node, _IN_COLUMN_FILES):
            self._stored.add(source)
        if self._skips_check(node):
            source = unchecked(source)
        self._demands[source] = max(self._demands[source], demand)

    def _writes_whole(self, node: Node) -> bool:
        """Whether any further column of a node's input would change the file that is computed from the node."""
        is_packing = isinstance(node, nodes.Apply) and isinstance(node.code, KeysAsText)  # as distinct() does
        if is_packing or isinstance(node, _FILES | json_keys.ComparedKeys):
            return True
        if isinstance(node, json_keys.NeededKeys):
            return self._refuses(node)
        is_chosen = type(node) is nodes.Select and chooses_columns(node) and not passes_keys_on(node)
        return node in self._written_whole and not is_chosen and not isinstance(node, nodes.GroupBy)

    def _skips_check(self, node: Node) -> bool:
        """Whether a step passes on the keys that a check below it would drop. Other readers still get the check."""
        can_pass = isinstance(node, nodes.Order | nodes.Best) or (
            isinstance(node, nodes.Select) and passes_keys_on(node)
        )
        return can_pass and self._demands[node] is _Demand.KEPT

    def _demand_of(self, node: Node, index: int) -> _Demand:
        """Returns the demand of a node for the keys of one of its inputs."""
        demand = self._demands[node]
        match node:
            case json_keys.ComparedKeys() | nodes.Sample() | nodes.Cache():  # their rows must not depend on the sink
                return _Demand.KEPT
            case json_keys.NeededKeys():
                return _Demand.KEPT if self._refuses(node) else min(demand, _Demand.NOTED)
            case _ if is_check(node):
                return min(demand, _Demand.NOTED)
            case nodes.Select() if node.keeps or passes_keys_on(node):
                return demand
            case nodes.Select():  # that of a data frame names all columns
                return _Demand.UNUSED if chooses_columns(node) else min(demand, _Demand.NOTED)
            case nodes.Write():
                is_kept = node.format == "jsonl" or (isinstance(node, _FILES) and self._may_reject)
                return _Demand.KEPT if is_kept else _Demand.NOTED
            case nodes.RowBatches():
                return _Demand.NOTED
            case nodes.Join(how="cross"):
                return min(demand, _Demand.NOTED)
            case nodes.Join() | nodes.Over():
                is_right_of_over = index and isinstance(node, nodes.Over)
                return _Demand.UNUSED if is_right_of_over or _only_filters(node, index) else demand
            case nodes.Apply():
                return _Demand.UNUSED if isinstance(node.code, ColumnOf) else _Demand.KEPT
        if isinstance(node, _READ_COLUMNS):
            return _Demand.UNUSED
        takes_objects = isinstance(node, nodes.End | nodes.SortBy) or schema_of(node) is None
        return _Demand.KEPT if takes_objects else demand

    def _refuses(self, marker: json_keys.NeededKeys) -> bool:
        """Whether a file would lack the keys that the steps after a marker need as columns."""
        return self._may_reject and marker in (self._written_whole if marker.only_whole else self._written)

    def run(self) -> Node:
        """Returns the new plan."""
        for node in self._nodes:
            rows = self._rewritten(node)
            self._rebuilt[node] = rows
            is_packed = node in self._stored and node not in self._packed and self._has_new_keys(node)
            if is_packed and not (schema_of(node) or NO_COLUMNS).inner:  # packing would lose the nested fields
                columns = (*(columns_of(rows) or ()), CARRIED_KEYS)
                packed = nodes.Apply(rows, "map", CarriedKeys(columns))
                self._packed[node] = selected(packed, [column.name for column in columns])
        return self._rebuilt[self._nodes[-1]]

    def _has_new_keys(self, node: Node) -> bool:
        """Whether the rewritten node may have extra keys, which the steps after it were not planned for."""
        return has_all_columns(node) and may_have_extra_keys(self._rebuilt[node])

    def _rewritten(self, node: Node) -> Node:
        """Returns a node on top of its rewritten inputs."""
        if isinstance(node, json_keys.KeyMarker):
            return self._resolved(node, self._rebuilt[node.input])
        inputs = tuple([self._input_of(node, index) for index in range(len(node.inputs))])
        if isinstance(node, nodes.Select) and self._skips_check(node) and may_have_extra_keys(inputs[0]):
            return select_with_keys(inputs[0], node.columns)
        if isinstance(node, _IN_COLUMN_FILES) and self._demand_of(node, 0) is _Demand.KEPT:
            if (packed := self._packed.get(node.inputs[0])) is not None:
                return self._stored_with_keys(node, (packed, *inputs[1:]))
        elif isinstance(node, nodes.GroupBy | nodes.Best) and json_keys.compares_keys(node):
            return _comparing(node, inputs[0])
        return node.with_inputs(inputs)

    def _input_of(self, node: Node, index: int) -> Node:
        """Returns a rewritten input, without extra keys if they were kept only for another reader or a function."""
        source = node.inputs[index]
        if is_check(source) and self._skips_check(node):
            rows = self._rebuilt[unchecked(source)]
            # A sample is drawn by content after a check, and must have the same rows without it.
            is_sampled = source in self._below_samples and isinstance(source, nodes.Apply)
            return _matched(rows, "map_record") if is_sampled else rows
        rows = self._rebuilt[source]
        demand = self._demand_of(node, index)
        is_compared = isinstance(source, json_keys.ComparedKeys)
        if demand is _Demand.KEPT or is_compared or is_check(node) or not self._has_new_keys(source):
            return rows
        if source in self._packed and demand is _Demand.UNUSED:
            return selected(self._packed[source], column_names(source))
        if isinstance(node, nodes.GroupBy | nodes.Size) or (isinstance(node, nodes.Select) and not node.keeps):
            return rows
        has_fields = bool((schema_of(source) or NO_COLUMNS).inner)  # they would be unknown after a check
        return _checked(rows) if demand is _Demand.NOTED and not has_fields else _known_columns(rows)

    def _resolved(self, marker: json_keys.KeyMarker, rows: Node) -> Node:
        """Returns the steps that replace a marker, on top of ``rows``."""
        demand = self._demands[marker]
        if isinstance(marker, json_keys.UnnestedKeys):
            # Python would have to look at every object, so a job that can restart rejects unknown fields instead.
            may_restart = demand and marker in self._written and self._can_restart()
            if may_restart and (checked := _with_known_fields(marker, rows)) is not None:
                return checked
            late_fields = LateFields(columns_of(rows) or (), marker.objects)
            return nodes.Apply(rows, "map", late_fields) if demand else rows
        if not may_have_extra_keys(rows):
            return rows
        match marker:
            case json_keys.NeededKeys() if self._refuses(marker):
                refusal = _matched(rows, "map", refused=marker.patterns)
                return _known_columns(refusal) if marker.patterns == json_keys.ALL_KEYS else refusal
            case json_keys.NeededKeys() if demand is _Demand.KEPT:
                return _checked(rows)
            case json_keys.IgnoredKeys() if demand and marker.patterns:
                return _matched(rows, "map", ignored=marker.patterns)
            case json_keys.KeyCheck() if demand:
                return _checked(rows)
        return rows

    def _can_restart(self) -> bool:
        """Whether the job runs again with the columns of all rows if a step rejects a key."""
        tables = [node for node in self._nodes if isinstance(node, nodes.Table)]
        are_sampled = all(options_of(table.paths).is_sampled for table in tables if isinstance(table.form, JsonLines))
        are_files = all(table.size is not None and not table.cut for table in tables)
        calls_functions = any(
            isinstance(node, nodes.Apply | nodes.RowBatches | nodes.Cache) and not is_check(node)
            for node in self._nodes
        )
        return self._may_reject and are_sampled and are_files and not calls_functions

    def _stored_with_keys(self, node: Node, inputs: tuple[Node, ...]) -> Node:
        """Returns a step that stores rows in column files, given a first input whose extra keys are packed."""
        packed = node.with_inputs(inputs)
        if isinstance(packed, nodes.Over):
            packed = replace(packed, step=replace(packed.step, kept=(*packed.step.kept, CARRIED_KEYS.name)))
        self._packed[node] = packed
        if self._demands[node] is _Demand.UNUSED:
            return selected(packed, column_names(node))
        return nodes.Apply(packed, "map", RestoredKeys(columns_of(node) or ()))


def _with_known_fields(marker: json_keys.UnnestedKeys, rows: Node) -> Node | None:
    """Returns a plan that natively rejects objects with unknown fields, or None if a known name has a NUL."""
    for name, fields in marker.objects:
        if any("\0" in field for field in fields):
            return None
        names = Lit("".join([f"{field}\0" for field in fields]))
        check = Call("list.check_keys", (Col(name), names, Lit("bool")))
        rows = nodes.Where(rows, Call("or", (check, Call("is_null", (check,)))))
    return rows


def _only_filters(node: Node, index: int) -> bool:
    """Whether an input is the right side of a semi or anti join, which outputs none of its values."""
    return isinstance(node, nodes.Join) and index == 1 and node.how in ("semi", "anti")


def _known_columns(rows: Node) -> Node:
    """Returns a projection onto all columns, after which steps run natively and nested fields stay known."""
    projection = selected(rows, column_names(rows))
    return nodes.SelectWithFields(rows, projection.columns) if (schema_of(rows) or NO_COLUMNS).inner else projection


def _checked(rows: Node) -> Node:
    """Returns a plan that drops the extra keys with a note."""
    return selected(json_keys.without_extra_keys(rows, columns_of(rows) or ()), column_names(rows))


def _matched(rows: Node, kind: str, *, ignored: Sequence[str] = (), refused: Sequence[str] = ()) -> Node:
    """Returns a plan that drops and rejects the extra keys that match regular expressions."""
    schema = schema_of(rows) or NO_COLUMNS
    return nodes.Apply(rows, kind, MatchedKeys(schema.columns, schema.inner, tuple(ignored), tuple(refused)))


def _comparing(step: nodes.GroupBy | nodes.Best, rows: Node) -> Node:
    """Returns a step that groups ``rows`` by all columns, changed to compare their extra keys too."""
    if not may_have_extra_keys(rows):
        return step.with_inputs((rows,))
    columns = columns_of(rows) or ()
    if isinstance(step, nodes.GroupBy):
        return json_keys.distinct_rows(rows, columns)
    names = column_names(rows)
    text = Column(unused_name("other keys", names), "string")
    best = replace(step, input=nodes.Apply(rows, "map", KeysAlsoAsText((*columns, text))), by=(*step.by, text.name))
    return select_with_keys(best, tuple([(name, Col(name)) for name in names]))
