"""Predicate pushdown: moves each filter as close to the scans as the result allows.

The plan is traversed from the sink to the scans with a list of pending predicates: the conjuncts of the filters passed
so far. Each operator offers *routes* to its inputs. A predicate takes every route that can express it, and also stays
above the operator unless one of those routes is exact. If a route can express only some terms of an OR, the weaker
predicate implied by those terms is pushed instead. Limits, row numbers, caches, event time and Python functions have no
routes.

When a filter moves below a step, that step gets fewer rows and no longer fails on the removed ones. The reverse must
not happen: a predicate must never fail on a row that a join or an earlier filter would have removed first. Only a pure
predicate (:mod:`mrcore.plan.rewrite.purity`) therefore moves freely; see :class:`_Effect` for the others.

Each step handles a bounded number of predicates, and substitution never makes one large, so planning time is linear.

A filter on a float grouping key moves below the grouping only if it is a plain comparison, such as ``key > 1.5``.
``0.0`` and ``-0.0`` fall into the same group, so a filter that can tell them apart might remove only part of that
group.
"""

from __future__ import annotations

import enum
import itertools
from collections import Counter, defaultdict

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Call, Col, Lit, columns_in, is_native
from mrcore.engine.expr.predicates import (
    conjunction,
    conjuncts,
    count_calls,
    disjunction,
    factored,
    implied,
    only_compares,
)
from mrcore.engine.scan.pruning import may_fail, substituted
from mrcore.plan import nodes
from mrcore.plan.partition_wise import PartitionsBegin, PartitionsEnd
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.rewrite.purity import PurityProver
from mrcore.plan.rewrite.row_columns import only_drops_other_keys
from mrcore.plan.rewrite.samples import nodes_below_samples

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node

PENDING_MAX = 32  # predicates that move together; beyond this, those from the latest filters stop
SUBSTITUTED_CALLS_MAX = 32  # calls in a predicate after inlining computed columns, which may double it each time
DERIVED_CALLS_MAX = 1024  # no weaker predicate is derived from a predicate with more calls
DISJUNCTION_CALLS_MAX = 64  # calls in all consumers' predicates together, which double with each level of shared nodes
INFERENCE_STEPS_MAX = 16  # steps below a join that are searched for filters on its keys

_Reader = tuple[bytes, int]  # the digest of a node, and the index of one of its inputs

_KEEP_LEFT_ROWS = ("inner", "left", "semi", "anti", "cross")  # joins in which each row has the values of a left row
_KEEP_RIGHT_ROWS = ("inner", "right", "cross")


def push_predicates(plan: Node, *, skips_bad: bool = False) -> Node:
    """Returns a bounded plan with each predicate pushed as far down as possible, and implied predicates added.

    Args:
        skips_bad: the job skips the rows on which a step fails.
    """
    return _Pushdown(plan, skips_bad=skips_bad).run()


class _Effect(enum.Enum):
    """The side effect of a predicate. One with an effect takes only exact routes and never overtakes a filter."""

    NONE = enum.auto()
    COUNTS = enum.auto()  # it counts the values that it cannot convert
    FAILS = enum.auto()  # it may raise, so it takes only routes on which it sees the same values as before


class _Predicate(NamedTuple):
    """A conjunct that is being pushed down.

    Attributes:
        term: the condition, expressed in the columns at its current position.
        origin: the filter that it came from, if any. Terms with the same origin are recombined into one filter.
    """

    term: Expression
    origin: nodes.Where | None = None
    effect: _Effect = _Effect.NONE


class _Route(NamedTuple):
    """A way to push predicates from the output of an operator to one of its inputs.

    Attributes:
        input_index: the index of that input.
        source_of: returns an output column as an expression on that input; None if the route cannot express it.
        is_exact: filtering the input gives the same rows as filtering the output. Otherwise it only saves work.
        accepts: tests a predicate after it has been expressed on the input.
        drops_values: the input may have values that the output lacks.
    """

    input_index: int
    source_of: Callable[[str], Expression | None]
    is_exact: bool = True
    accepts: Callable[[Expression], bool] = lambda term: True
    drops_values: bool = False

    def admits(self, effect: _Effect) -> bool:
        """Whether a predicate with this side effect may be pushed to the input along this route."""
        return effect is _Effect.NONE or (self.is_exact and not (effect is _Effect.FAILS and self.drops_values))

    def translate(self, term: Expression) -> Expression | None:
        """Returns a predicate in terms of the input; None if it cannot take this route."""
        sources: dict[str, Expression] = {}
        for name in columns_in(term):
            if (source := self.source_of(name)) is None:
                return None
            sources[name] = source
        if any(source != Col(name) for name, source in sources.items()):
            term = substituted(term, sources)
            if Call in map(type, sources.values()) and count_calls(term) > SUBSTITUTED_CALLS_MAX:
                return None
        return term if self.accepts(term) else None


class _PrivateWhere(nodes.Where, frozen=True, eq=False, kw_only=True):
    """A filter for one consumer of a shared node, which is not merged with an equal filter of another consumer.

    A merged filter would become a stage of its own, which reads the columns of both consumers and stores its rows.
    """

    reader: _Reader


class _Pushdown:
    """Pushes down the predicates of one plan."""

    def __init__(self, plan: Node, *, skips_bad: bool) -> None:
        self._nodes = nodes.walk(plan)
        self._reader_counts = Counter(source for node in self._nodes for source in node.inputs)
        self._prover = PurityProver()
        self._skips_bad = skips_bad
        self._on_partitions: dict[bytes, list[_Predicate]] = {}  # predicates on partition keys, by marker label
        self._below_samples = nodes_below_samples(self._nodes)
        # Predicates that may fail must not move in two cases. A limit may end the job before the filter reaches a bad
        # row. And below an aggregation, skip_bad would count every row of a bad group.
        self._moves_failing = not skips_bad and not any(map(_may_stop_early, self._nodes))

    def run(self) -> Node:
        """Returns the rewritten plan.

        The first pass, from the sink down, decides where each predicate stops. The second pass rebuilds the plan with
        filters at those positions.
        """
        arriving: dict[Node, list[list[_Predicate]]] = defaultdict(list)  # from each reader of a node
        stopped_above: dict[Node, list[_Predicate]] = {}
        pushed_below: dict[Node, list[list[_Predicate]]] = {}  # to each input of a node
        removed_filters: set[Node] = set()  # filters whose terms have joined the pending predicates
        for node in reversed(self._nodes):
            is_private = self._reader_counts[node] == 1
            pending = arriving[node][0] if is_private else []
            pending = [*pending, *self._derived_for(node, arriving.pop(node, []))]
            if isinstance(node, nodes.Where) and (conjunct_list := self._predicates_of(node)) is not None:
                removed_filters.add(node)
                capacity = max(0, PENDING_MAX - len(conjunct_list))
                pushed_below[node] = [conjunct_list + pending[:capacity]]
                stopped = pending[capacity:]
            else:
                pushed_below[node], stopped = self._distribute(node, pending)
            stopped_above[node] = stopped if is_private else []  # each reader of a shared node has its own filter
            for source, predicates in zip(node.inputs, pushed_below[node], strict=True):
                arriving[source].append(predicates)

        rebuilt: dict[Node, Node] = {}
        for node in self._nodes:
            inputs = [rebuilt[source] for source in node.inputs]
            for index, source in enumerate(node.inputs):
                if self._reader_counts[source] > 1:
                    # A join stores its input anyway, so it may as well share an equal filter.
                    reader = None if isinstance(node, nodes.Join) else (node.digest, index)
                    inputs[index] = _filtered(inputs[index], pushed_below[node][index], reader)
            is_removed = node in removed_filters or isinstance(node, PartitionsBegin | PartitionsEnd)
            rebuilt[node] = _filtered(inputs[0] if is_removed else node.with_inputs(tuple(inputs)), stopped_above[node])
        return rebuilt[self._nodes[-1]]

    def _predicates_of(self, where: nodes.Where) -> list[_Predicate] | None:
        """Returns the conjuncts of a filter, or None if it cannot move and so blocks all predicates above it."""
        # A sample of a union draws from each branch by position, but a sample of a filtered union draws by content.
        if schema_of(where) is None or (where in self._below_samples and isinstance(where.input, nodes.Union)):
            return None
        predicates = []
        for term in conjuncts(where.condition):
            effect = self._effect_of(term, where.input)
            factors = factored(term) if effect is _Effect.NONE else [term]
            predicates += [_Predicate(factor, where, effect) for factor in factors]
        return predicates

    def _effect_of(self, term: Expression, rows: Node) -> _Effect:
        """Returns a condition's side effect on these rows: none, counting failed conversions, or possibly raising."""
        if self._prover.is_pure(term, rows):
            return _Effect.NONE
        return _Effect.FAILS if may_fail(term) or not is_native(term) else _Effect.COUNTS

    def _derived_for(self, node: Node, from_readers: Sequence[list[_Predicate]]) -> list[_Predicate]:
        """Returns extra predicates that every row needed by any consumer of the node satisfies.

        For a shared node, this is the OR of its consumers' pure predicates.
        """
        if isinstance(node, PartitionsBegin):
            return self._on_partitions.get(node.label, [])
        # With skip_bad, a shared filter would become one scan for all consumers, which would skip rows that are bad in
        # any consumer's columns.
        if len(from_readers) < 2 or self._skips_bad:
            return []
        terms = [
            [predicate.term for predicate in predicates if predicate.effect is _Effect.NONE]
            for predicates in from_readers
        ]
        if not all(terms) or sum(1 + count_calls(term) for term in itertools.chain(*terms)) > DISJUNCTION_CALLS_MAX:
            return []
        either = disjunction(map(conjunction, terms))
        return [_Predicate(factor) for factor in factored(either)]

    def _distribute(self, node: Node, pending: list[_Predicate]) -> tuple[list[list[_Predicate]], list[_Predicate]]:
        """Returns the predicates for each input of an operator, and those that stay above it."""
        pushed: list[list[_Predicate]] = [[] for _ in node.inputs]
        stopped: list[_Predicate] = []
        routes = self._routes(node) if pending and None not in map(schema_of, (node, *node.inputs)) else []
        for predicate in pending:
            if not (self._may_move(predicate, stopped) and _push_along_routes(predicate, routes, pushed)):
                stopped.append(predicate)
        if isinstance(node, PartitionsEnd) and pending:
            on_keys = self._on_partitions.setdefault(node.label, [])
            copy_route = _key_route(node, node.keys)._replace(is_exact=False)
            for predicate in pending:
                _push_along_routes(predicate, [copy_route], [on_keys])
        if isinstance(node, nodes.Join):
            for side, term in self._inferred_across(node):
                if len(pushed[side]) < PENDING_MAX and all(term != predicate.term for predicate in pushed[side]):
                    pushed[side].append(_Predicate(term))
        return pushed, stopped

    def _may_move(self, predicate: _Predicate, stopped: Sequence[_Predicate]) -> bool:
        """Whether a predicate may be pushed down while the earlier predicates in ``stopped`` stay where they are.

        One of those may remove the rows on which this predicate would fail.
        """
        if predicate.effect is _Effect.NONE:
            return True
        if predicate.effect is _Effect.FAILS and not self._moves_failing:
            return False
        return all(earlier.origin == predicate.origin for earlier in stopped)

    def _routes(self, node: Node) -> list[_Route]:
        """Returns the ways (routes) in which predicates can be pushed to a node's inputs. An empty list blocks them."""
        match node:
            case nodes.Select():
                return [self._projection_route(node)]
            case nodes.Order() | nodes.SortedRows() | nodes.Slice(start=0, stop=None):
                return [_Route(0, Col)]
            case nodes.Apply() if only_drops_other_keys(node):
                return [_Route(0, Col)]
            case nodes.Sample() if not isinstance(node.input, nodes.Union):
                return [_Route(0, Col, drops_values=True)]
            case nodes.Union():
                columns = _columns_among(node)
                return [_Route(index, columns.get) for index in range(len(node.branches))]
            case nodes.Explode() if node not in self._below_samples:  # a sample numbers the rows of each record
                others = {name: column for name, column in _columns_among(node).items() if name not in node.step.names}
                return [_Route(0, others.get, drops_values=True)]
            case nodes.Best():
                return [_key_route(node.input, node.by)._replace(drops_values=not node.limit)]
            case nodes.GroupBy() if _may_filter_below(node):
                return [_key_route(node.input, node.by)]
            case nodes.Over():
                return self._window_routes(node)
            case nodes.Join():
                return self._join_routes(node)
        return []

    def _projection_route(self, select: nodes.Select) -> _Route:
        """Returns how predicates are pushed below a projection.

        Computed columns are inlined into the predicate, which is allowed only if they have no side effects.
        """
        expressions = dict(select.columns)

        def source_of(name: str) -> Expression | None:
            value = expressions.get(name, Col(name))
            return value if name not in expressions or self._prover.is_pure(value, select.input) else None

        return _Route(0, source_of)

    def _window_routes(self, node: nodes.Over) -> list[_Route]:
        """Returns the ways (routes) in which predicates can be pushed to the inputs of a window step or its join."""
        from mrcore.engine.analytic.steps import SingleJoin

        step = node.step
        rows = node.inputs[0]
        key_route = _key_route(rows, [name for name in step.partition_by if name in step.kept])
        if not isinstance(step, SingleJoin):
            return [key_route]
        right = node.inputs[1]
        pairs = zip(step.partition_by, step.right_by, strict=True)
        right_keys = {left_key: Col(right_key) for left_key, right_key in pairs if left_key in step.kept}
        accepts_on_keys = _key_route(right, step.right_by).accepts
        right_route = _Route(
            1, right_keys.get, False, lambda term: accepts_on_keys(term) and self._prover.is_pure(term, right)
        )
        # The right side aggregates the same rows, so filtering only the left side would just create a copy of them.
        return [key_route if step.asof is None else _Route(0, _columns_among(rows, step.kept).get), right_route]

    def _join_routes(self, join: nodes.Join) -> list[_Route]:
        """Returns the ways (routes) in which predicates can be pushed to the two inputs of a join.

        A predicate that is pushed to a side that the join pads with nulls must also stay above the join.
        """
        left_columns = _columns_among(join.left)
        right_columns = _right_columns(join)
        right_keys = _partner_keys(join, 0)
        left_keys = {name: Col(name) for name in right_keys}
        # Filtering a side that is padded with nulls turns matches into padded rows. The predicate removes these, too.
        if join.how in _KEEP_LEFT_ROWS:
            routes = [_Route(0, left_columns.get, drops_values=join.how != "left")]
        else:
            left_values = {name: column for name, column in left_columns.items() if name not in join.left_on}
            routes = [_Route(0, left_values.get, False, _rejects_nulls), self._equal_key_route(join, 0, left_keys)]
        if join.how in _KEEP_RIGHT_ROWS:
            with_keys = self._equal_key_route(join, 1, right_keys | right_columns)
            exact = [with_keys._replace(is_exact=True), _Route(1, right_columns.get)]
            return [*routes, *[route._replace(drops_values=join.how != "right") for route in exact]]
        return [
            *routes,
            _Route(1, right_columns.get, False, _rejects_nulls),
            self._equal_key_route(join, 1, right_keys),
        ]

    def _equal_key_route(self, join: nodes.Join, side: int, sources: dict[str, Col]) -> _Route:
        """Returns a route that copies a predicate on join keys to the matching keys of input ``side``.

        The predicate also stays above the join. That input may have a different value range, or zeros of a different
        sign, so the route accepts only predicates that are safe there too.
        """
        rows = join.inputs[side]
        key_route = _key_route(rows, (join.left_on, join.right_on)[side])

        def accepts(term: Expression) -> bool:
            return key_route.accepts(term) and self._effect_of(term, rows) is not _Effect.FAILS

        return _Route(side, sources.get, False, accepts)

    def _inferred_across(self, join: nodes.Join) -> Iterator[tuple[int, Expression]]:
        """Yields ``(side, predicate)`` for each filter on one input's join keys that also applies to input ``side``.

        Only sides whose unmatched rows are dropped qualify.
        """
        from mrcore.plan.joins import FILTERABLE_SIDES

        for side, role in enumerate(("left", "right")):
            # A filter would keep the joins of a loop from sharing the shuffle of their common input.
            if role not in FILTERABLE_SIDES[join.how] or self._reader_counts[join.inputs[side]] > 1:
                continue
            rows = join.inputs[1 - side]
            keys = _partner_keys(join, 1 - side)  # by their names in ``rows``
            for _ in range(INFERENCE_STEPS_MAX):
                if isinstance(rows, nodes.Where):
                    terms = map(self._equal_key_route(join, side, keys).translate, conjuncts(rows.condition))
                    other = join.inputs[side]
                    yield from [
                        (side, term) for term in terms if term is not None and self._prover.is_pure(term, other)
                    ]
                elif keys and _extends_first_input(rows) and (routes := self._routes(rows)):
                    sources = [(routes[0].source_of(name), key) for name, key in keys.items()]
                    keys = {source.name: key for source, key in sources if isinstance(source, Col)}
                else:
                    break
                rows = rows.inputs[0]


def _filtered(rows: Node, predicates: list[_Predicate], reader: _Reader | None = None) -> Node:
    """Returns ``rows`` with one filter for each run of predicates that have the same origin.

    Args:
        reader: the consumer that owns these filters, if ``rows`` is shared.
    """
    distinct: dict[str, _Predicate] = {}
    for predicate in predicates:
        if predicate.term != Lit(True):
            distinct.setdefault(repr(predicate.term), predicate)
    predicates = list(distinct.values())
    if any(may_fail(predicate.term) for predicate in predicates):
        # Put pure comparisons first: a scan has no purity proof, and skips row groups only by the comparisons that
        # precede all arithmetic.
        predicates.sort(key=lambda predicate: not _is_pure_comparison(predicate))
    for origin, run in itertools.groupby(predicates, lambda predicate: predicate.origin):
        terms = [predicate.term for predicate in run]
        condition = conjunction(terms)
        if origin is not None and terms == conjuncts(origin.condition):
            condition = origin.condition  # so that explain() shows a whole filter as it was written
        rows = nodes.Where(rows, condition) if reader is None else _PrivateWhere(rows, condition, reader=reader)
    return rows


def _is_pure_comparison(predicate: _Predicate) -> bool:
    return predicate.effect is _Effect.NONE and only_compares(predicate.term, columns_in(predicate.term))


def _push_along_routes(predicate: _Predicate, routes: Sequence[_Route], pushed: list[list[_Predicate]]) -> bool:
    """Adds a predicate to the list of each input that it can reach. Returns whether it is no longer needed above."""
    routes = [route for route in routes if route.admits(predicate.effect)]
    is_replaced = False
    terms: dict[int, Expression] = {}  # at most one for each input, so that predicates do not multiply
    for route in routes:
        if route.input_index not in terms and (term := route.translate(predicate.term)) is not None:
            terms[route.input_index] = term
            is_replaced |= route.is_exact
    may_derive = bool(routes) and not is_replaced and predicate.effect is _Effect.NONE
    if may_derive and count_calls(predicate.term) <= DERIVED_CALLS_MAX:
        for route in routes:
            if route.input_index not in terms and (term := implied(predicate.term, route.translate)) is not None:
                terms[route.input_index] = term
    for index, term in terms.items():
        pushed[index].append(predicate._replace(term=term))
    return is_replaced


def _may_stop_early(node: Node) -> bool:
    return isinstance(node, nodes.Limit | nodes.Slice) or (isinstance(node, nodes.Collect) and node.limit is not None)


def _may_filter_below(groups: nodes.GroupBy) -> bool:
    """Whether filters may move below an aggregation.

    A scalar aggregate outputs its row whatever is filtered out, and session assignment must stay directly below its
    aggregation.
    """
    return bool(groups.by) and not isinstance(groups.input, nodes.InSessions)


def _key_route(rows: Node, keys: Iterable[str]) -> _Route:
    """Returns a route (a way to push predicates to the first input) for predicates on the columns ``keys``.

    It accepts only predicates that give the same result for all rows with equal keys.
    """
    columns = _columns_among(rows, keys)
    floats = columns.keys() - _columns_among(rows, keys, with_floats=False).keys()
    return _Route(0, columns.get, accepts=lambda term: only_compares(term, floats))


def _columns_among(rows: Node, names: Iterable[str] | None = None, *, with_floats: bool = True) -> dict[str, Col]:
    """Returns references to the top-level columns of ``rows`` by name, optionally restricted to ``names``."""
    wanted_names = None if names is None else set(names)
    return {
        column.name: Col(column.name)
        for column in columns_of(rows) or ()
        if (wanted_names is None or column.name in wanted_names) and (with_floats or column.type != "float")
    }


def _right_columns(join: nodes.Join) -> dict[str, Col]:
    """Returns the columns that a join takes from its right side, by their names in its output."""
    from mrcore.plan.joins import right_output_names

    if join.how in ("semi", "anti"):
        return {}
    return {
        new: Col(old) for new, old in right_output_names(join, _columns_among(join.left), _columns_among(join.right))
    }


def _partner_keys(join: nodes.Join, side: int) -> dict[str, Col]:
    """Returns, for each join key of input ``side``, the other input's matching key if it has the same type."""
    if join.how not in _KEEP_LEFT_ROWS and len(set(join.left_on)) < len(join.left_on):
        return {}  # an unmatched right row has several values for one key column
    keys = (join.left_on, join.right_on)
    types = [{column.name: column.type for column in columns_of(rows) or ()} for rows in join.inputs]
    return {
        key: Col(other_key)
        for key, other_key in zip(keys[side], keys[1 - side], strict=True)
        if key in types[side] and types[side][key] == types[1 - side].get(other_key)
    }


def _rejects_nulls(term: Expression) -> bool:
    """Whether a predicate is false or null for a row in which all its columns are null."""
    value = substituted(term, dict.fromkeys(columns_in(term), Lit(None)))
    return isinstance(value, Lit) and not value.value


def _extends_first_input(node: Node) -> bool:
    """Whether each row of an operator stems from a row of its first input."""
    return node.how in _KEEP_LEFT_ROWS if isinstance(node, nodes.Join) else len(node.inputs) == 1
