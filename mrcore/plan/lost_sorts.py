"""Warns when a step discards the order of a sort on which a later step depends.

Joins, ``unique()`` and ``group_by()`` sort their rows by key. In pandas most of them keep the input order, so a program
that sorts first and later calls ``first()`` or ``head()`` silently gets different rows than its author intended.

The plan is traversed as the program wrote it, from the scans to the sink. Tracking stops at any node that this module
does not recognize, because false warnings would teach users to ignore real ones.

No note is printed if the result is correct anyway, or if the sort served another purpose. Raising an error would break
programs that do want key order. Keeping the left order in every join is not an option either: joins are documented as
sorted by key, and part files would change.
"""

from __future__ import annotations

from mrcore.base.notes import note, rewritten_notes
from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col, columns_in
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.ordering import renamed_key
from mrcore.plan.partition_wise import PartitionsBegin, PartitionsEnd
from mrcore.plan.properties import columns_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from contextlib import AbstractContextManager

    from mrcore.plan.ordering import SortKey

_DISCARDS = "sorts its rows by key, and so discards the order of an earlier sort"
_MAINTAIN = "pass maintain_order={} to it, or sort after it"
_KEEP_ORDER = (nodes.Where, nodes.Explode, nodes.Sample, nodes.Checkpoint, nodes.Cache, nodes.Verify)
# These change columns in unknown ways, but keep the order.
_CHANGE_COLUMNS = (nodes.Apply, nodes.RowBatches, nodes.Batches)


class _Loss(NamedTuple):
    """A step that has discarded the order of a sort.

    Attributes:
        step, remedy: the name of the step and the suggested fix, as printed in the note.
        intact_within: rows with equal values in these columns are still in sort order; None if there are no such
            columns.
        behind: the keys of a later sort. The lost order only affects rows that tie on them.
    """

    step: str
    remedy: str
    intact_within: frozenset[str] | None
    behind: frozenset[str] = frozenset()


class _State(NamedTuple):
    """The state of the most recent sort, as seen in the output of a node.

    Attributes:
        is_sorted: the rows are still in sort order.
        by: the leading sort keys that still exist as columns.
        derived: the columns that are computed from the first sort key, and so may be sorted too.
        is_used: a step has already depended on the order, which may have been the sort's only purpose.
        loss: the step that discarded the order, if any.
        positions: for each temporary row number column, the state that sorting by it restores.
    """

    is_sorted: bool = False
    by: SortKey = ()
    derived: frozenset[str] = frozenset()
    is_used: bool = False
    loss: _Loss | None = None
    positions: tuple[tuple[str, _State], ...] = ()


_UNSORTED = _State()


def note_lost_sorts(plan: Node) -> None:
    """Prints a note for each step that discards a sort on which a later step depends."""
    states: dict[bytes, _State] = {}
    before_markers: dict[bytes, _State] = {}  # the state at each PartitionsBegin, by label
    notes: dict[tuple[str, str], str] = {}
    for node in nodes.walk(plan):
        inputs = [states[source.digest] for source in node.inputs]
        for name, state, within in _dependent_steps(node, inputs):
            loss = state.loss
            if loss is not None and _is_lost_within(loss, within):
                text = f"{loss.step} {_DISCARDS}, on which {name} depends: {loss.remedy}"
                notes.setdefault((loss.step, loss.remedy), text)
        state = _state_after(node, inputs) if inputs else _UNSORTED
        if isinstance(node, PartitionsBegin):
            before_markers[node.label] = state
        elif isinstance(node, PartitionsEnd) and state.loss and not before_markers[node.label].loss:
            # Only unique() expands to steps between markers.
            state = state._replace(loss=state.loss._replace(step="unique()", remedy=_MAINTAIN.format(True)))
        states[node.digest] = state
    for text in notes.values():
        note(text)


def ignoring_lost_sorts() -> AbstractContextManager[None]:
    """Returns a context manager that suppresses the notes about discarded sorts, for jobs that ignore row order."""
    return rewritten_notes(lambda text: "" if _DISCARDS in text else text)


# ---- the steps that depend on an order


def _dependent_steps(node: Node, inputs: list[_State]) -> Iterator[tuple[str, _State, Iterable[str]]]:
    """Yields ``(step name, input state, group keys)`` if the node's result depends on the order of an input."""
    match node:
        case nodes.Limit():
            yield "head() or limit()", inputs[0], ()
        case nodes.Collect() if node.limit is not None:
            yield "take() or show()", inputs[0], ()
        case nodes.Slice():
            yield "reverse()" if node.is_reversed else "slice() or tail()", inputs[0], ()
        case nodes.RowIndex() if not isinstance(node, nodes.RowPosition):
            yield "the position of a row", inputs[0], ()
        case nodes.PositionOrder():
            yield "maintain_order=True or pivot()", dict(inputs[0].positions).get(node.by[0][0], _UNSORTED), ()
        case nodes.Join() if node.maintain_order:
            yield f"maintain_order={node.maintain_order!r}", inputs[node.maintain_order == "right"], ()
        case nodes.GroupBy() if (function := _order_sensitive_function(node)) is not None:
            yield "a list in agg()" if function == "collect" else f"{function}()", inputs[0], node.by
        case nodes.Best() if _takes_rows_by_position(node, inputs[0]):
            yield "the choice of rows for each key", inputs[0], node.by
        case nodes.Over() if _has_window_in_input_order(node):
            yield "a window function without order_by", inputs[0], node.step.partition_by


def _has_window_in_input_order(over: nodes.Over) -> bool:
    """Whether the node has a window function that depends on the input order, having no order of its own."""
    functions = getattr(over.step, "functions", ())  # a join has no functions; its aggregation is a separate node
    orders = [function.order for function in functions if function.function != "len"]
    return any(all(key.column in over.step.partition_by for key in order) for order in orders)


def _order_sensitive_function(groups: nodes.GroupBy) -> str | None:
    """Returns the first aggregate function whose result depends on row order, such as ``first``, or None."""
    sensitive = [aggregate for aggregate in groups.aggregates if aggregate.definition.is_order_sensitive]
    return sensitive[0].function if sensitive else None


def _takes_rows_by_position(best: nodes.Best, state: _State) -> bool:
    """Whether a per-group top-N picks among differing rows by input order, as ``unique()`` and ``head()`` do."""
    ranked_by_input = {*best.by, *dict(state.positions)}
    has_other_columns = any(column.name not in ranked_by_input for column in columns_of(best) or ())
    return has_other_columns and all(name in ranked_by_input for name, _ in best.order)


def _is_lost_within(loss: _Loss, keys: Iterable[str]) -> bool:
    """Whether the sort order has been lost among rows that have equal values of ``keys``."""
    within = frozenset(keys)
    return loss.behind <= within and not (loss.intact_within is not None and loss.intact_within <= within)


# ---- what a step does to an order


def _state_after(node: Node, inputs: list[_State]) -> _State:
    """Returns the sort state of a node's output, given the states of its inputs."""
    state = inputs[0]
    match node:
        case nodes.Order():
            return _after_sort(node, state)
        case nodes.SortLines():
            # A plain ascending sort is not tracked, because distinct() gives the same order.
            return _State(is_sorted=bool(node.order.keys) or node.order.reverse)
        case nodes.SortBy():
            return _State(is_sorted=node.key is not None or node.descending)
        case nodes.Select():
            return _after_projection(node, state)
        case nodes.RowPosition():
            return state._replace(positions=(*state.positions, (node.name, state)))
        case nodes.Limit() | nodes.RowIndex():
            return state._replace(is_used=True)
        case nodes.Over():
            return state._replace(is_used=True) if state.is_sorted and _has_window_in_input_order(node) else state
        case nodes.Slice():
            return state._replace(is_used=True, by=() if node.is_reversed else state.by)
        case nodes.Join():
            return _after_join(node, *inputs)
        case nodes.GroupBy():
            return _after_groups(node, state)
        case nodes.Best() if all(name in (*node.by, *dict(state.positions)) for name, _ in node.order):
            return _sorted_by_key(state, node.by, "group_by().head()", "sort after it")
        case nodes.Distinct() if state.is_sorted and not state.is_used:
            return _State(loss=_Loss("distinct()", "sort after it", None))
        case nodes.Union():
            return next(
                (branch for branch in inputs if branch.loss), _State(all(branch.is_sorted for branch in inputs))
            )
        case _ if isinstance(node, (*_KEEP_ORDER, *_CHANGE_COLUMNS)):
            return state
    return _UNSORTED


def _after_sort(sort: nodes.Order, state: _State) -> _State:
    """Returns the state after a sort. Sorting by a row number column restores the state saved with that column."""
    positions = dict(state.positions)
    if sort.by[0][0] in positions:
        return positions[sort.by[0][0]]
    loss = state.loss and state.loss._replace(behind=frozenset(dict(sort.by)))
    return _State(is_sorted=True, by=sort.by, loss=loss, positions=state.positions)


def _after_projection(select: nodes.Select, state: _State) -> _State:
    """Returns the sort state after a projection, with the tracked columns under their new names."""
    if state == _UNSORTED:
        return state
    expressions = dict(select.columns)
    copies = {value.name: name for name, value in reversed(select.columns) if type(value) is Col}

    def new_name(name: str) -> str | None:
        return name if expressions.get(name, Col(name) if select.keeps else None) == Col(name) else copies.get(name)

    def renamed(names: frozenset[str]) -> frozenset[str]:
        # A dropped column becomes "", which matches no key.
        return frozenset([new_name(name) or "" for name in sorted(names)])

    sources = {*state.derived, *dict(state.by[:1])}
    derived = [name for name, value in select.columns if not sources.isdisjoint(columns_in(value))]
    loss = state.loss
    if loss is not None:
        intact_within = None if loss.intact_within is None else renamed(loss.intact_within)
        loss = loss._replace(intact_within=intact_within, behind=renamed(loss.behind))
    # sample() replaces the row numbers with their hashes; sorting by those restores no order that the user asked for.
    positions = [(name, before if new_name(name) == name else _UNSORTED) for name, before in state.positions]
    return state._replace(
        by=renamed_key(state.by, select),
        derived=renamed(state.derived).union(derived),
        loss=loss,
        positions=tuple([position for position in positions if select.keeps or position[0] in expressions]),
    )


def _after_join(join: nodes.Join, left: _State, right: _State) -> _State:
    """Returns the sort state of a join's output, given the states of its two inputs."""
    if join.maintain_order == "right":
        return _renamed_to_left(join, right)._replace(positions=left.positions)
    if join.keeps_an_order:
        return left
    if left.is_sorted or left.loss or join.how in ("semi", "anti"):
        side = "left"
        state = left
    else:
        side = "right"
        # A lookup table is often sorted only to pick its rows, or to compute a column.
        state = _UNSORTED if right.is_used or right.loss else _renamed_to_left(join, right)
    # Omit the key copies that how="full" adds.
    keys = [name for name in join.left_on if not name.startswith("join key ")]
    step = f"join(on={', '.join(keys)})" if keys else "join()"
    state = _sorted_by_key(state, join.left_on, step, _MAINTAIN.format(repr(side)))
    return state._replace(positions=left.positions)


def _renamed_to_left(join: nodes.Join, right: _State) -> _State:
    """Returns the right input's sort state in terms of the join's output. Only the join keys are tracked."""
    names: Mapping[str, str] = dict(zip(join.right_on, join.left_on, strict=True))
    by = []
    for name, descends in right.by:
        if name not in names:
            break
        by.append((names[name], descends))
    loss = right.loss and right.loss._replace(intact_within=None)
    return _State(right.is_sorted, tuple(by), is_used=right.is_used, loss=loss)


def _after_groups(groups: nodes.GroupBy, state: _State) -> _State:
    """Returns the sort state after an aggregation.

    A sort may serve only to determine aggregate values, as for ``first()``. It is then not reported as discarded,
    unless its first key is a grouping key.
    """
    begins_with_key = bool(state.by) and state.by[0][0] in groups.by
    is_for_values = state.is_used or _order_sensitive_function(groups) is not None
    may_ascend = not begins_with_key and bool(groups.by) and groups.by[0] in state.derived
    if not state.is_sorted or not groups.by or may_ascend or (is_for_values and not begins_with_key):
        return _State(positions=state.positions)
    if groups.aggregates:
        return _sorted_by_key(state, groups.by, "group_by()", _MAINTAIN.format(True))
    remedy = "write unique(maintain_order=True), or sort after it"
    return _sorted_by_key(state, groups.by, "unique() or distinct()", remedy)


def _sorted_by_key(state: _State, keys: tuple[str, ...], step: str, remedy: str) -> _State:
    """Returns the sort state after a step that does a stable ascending sort by ``keys``."""
    if not state.is_sorted:
        if state.loss is None or state.loss.intact_within is None:
            return state
        return state._replace(loss=state.loss._replace(intact_within=state.loss.intact_within.union(keys)))
    prefix_length = 0
    while prefix_length < len(keys) and state.by[prefix_length : prefix_length + 1] == ((keys[prefix_length], False),):
        prefix_length += 1
    if prefix_length == len(keys) or 0 < prefix_length == len(state.by):  # the rows are in the sort's order anyway
        return state
    return _State(loss=_Loss(step, remedy, frozenset(keys[prefix_length:])), positions=state.positions)
