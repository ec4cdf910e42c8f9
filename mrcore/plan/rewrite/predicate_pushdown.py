"""Predicate pushdown: moves each filter as close to the scans as the result allows.

The plan is walked from its end to its scans with a list of pending predicates, which are the conjuncts of the filters
that were met. Each operator offers *routes* to its inputs. A predicate takes every route that can express it, and stays
above the operator unless one of them is exact. Where a route can express only some terms of an OR, it takes the weaker
predicate that follows from these. Limits, row numbers, samples, caches, event time and Python functions have no routes.

The rule runs twice, because results show some moves:

1. :func:`push_filters_below_shuffles` makes those. They decide on which rows conversions are counted, and how wide the
   input of a join is, and so whether it is broadcast and in which order part files have its rows. This set of moves is
   part of the compatibility promise, and must not be extended.
2. :func:`push_predicates` runs once the joins are chosen. It moves and passes only pure expressions
   (:mod:`mrcore.plan.rewrite.purity`), so it may do so wherever the rows stay the same.

Each step handles a bounded number of predicates, and substitution makes none of them large, so planning time is linear.
"""

from __future__ import annotations

import functools
import itertools
from collections import Counter, defaultdict

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Call, Col, Lit, columns_in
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
from mrcore.plan.properties import columns_of
from mrcore.plan.rewrite.purity import PurityProver

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node

PENDING_MAX = 32  # predicates that move together; of more, those of the last filters stay behind
SUBSTITUTED_CALLS_MAX = 32  # of a predicate into which computed columns are substituted, which may double it each time
DERIVED_CALLS_MAX = 1024  # of a predicate from which a weaker one is derived
DISJUNCTION_CALLS_MAX = 64  # of all readers' predicates together, which double with each level of shared nodes
INFERENCE_STEPS_MAX = 16  # below a join that are searched for filters on its keys

_Reader = tuple[bytes, int]  # the digest of a node, and the index of one of its inputs

_KEEP_LEFT_ROWS = ("inner", "left", "semi", "anti", "cross")  # joins in which each row has the values of a left row
_KEEP_RIGHT_ROWS = ("inner", "right", "cross")


def push_filters_below_shuffles(plan: Node) -> Node:
    """Returns the plan with filters moved below the sorts, aggregations and joins that they follow directly."""
    return _Pushdown(plan).run() if any(isinstance(node, nodes.Where) for node in nodes.walk(plan)) else plan


def push_predicates(plan: Node) -> Node:
    """Returns a bounded plan with each pure predicate as low as it can be, and with those that follow from them."""
    return _PurePushdown(plan).run()


class _Predicate(NamedTuple):
    """A conjunct on its way down.

    Attributes:
        term: in terms of the columns at its present place.
        origin: the filter that it comes from, if any. Terms of one origin form one filter again.
    """

    term: Expression
    origin: nodes.Where | None = None


class _Route(NamedTuple):
    """A way for predicates on the output of an operator to one of its inputs.

    Attributes:
        input_index: which input.
        source_of: returns an output column as an expression on that input; None if the route cannot express it.
        is_exact: filtering the input gives the same rows as filtering the output. Otherwise it only saves work.
        accepts: tests a predicate after it has been expressed on the input.
    """

    input_index: int
    source_of: Callable[[str], Expression | None]
    is_exact: bool = True
    accepts: Callable[[Expression], bool] = lambda term: True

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
    """The filter of one reader of shared rows, which stays apart from an equal one of another reader.

    As one node they would be a stage of their own, which reads the columns of both and changes the part files.
    """

    reader: _Reader


class _Pushdown:
    """The walk over the plan, with the moves of the first round. In it, no filter overtakes an earlier one."""

    def __init__(self, plan: Node) -> None:
        self._nodes = nodes.walk(plan)
        self._reader_counts = Counter(source for node in self._nodes for source in node.inputs)

    def run(self) -> Node:
        """Returns the new plan."""
        arriving: dict[Node, list[list[_Predicate]]] = defaultdict(list)  # from each reader of a node
        stopped_above: dict[Node, list[_Predicate]] = {}
        pushed_below: dict[Node, list[list[_Predicate]]] = {}  # to each input of a node
        dissolved: set[Node] = set()  # filters whose terms have joined the pending predicates
        for node in reversed(self._nodes):
            is_private = self._reader_counts[node] == 1
            pending = arriving[node][0] if is_private else []
            pending = [*pending, *self._derived_for(node, arriving.pop(node, []))]
            if isinstance(node, nodes.Where) and (own := self._movable_terms(node)) is not None:
                dissolved.add(node)
                room = max(0, PENDING_MAX - len(own))
                pushed_below[node] = [[_Predicate(term, node) for term in own] + pending[:room]]
                stopped = pending[room:]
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
                    inputs[index] = self._filtered(inputs[index], pushed_below[node][index], (node.digest, index))
            rows = inputs[0] if node in dissolved else self._with_inputs(node, inputs)
            rebuilt[node] = self._filtered(rows, stopped_above[node])
        return rebuilt[self._nodes[-1]]

    def _movable_terms(self, where: nodes.Where) -> list[Expression] | None:
        """Returns the conjuncts of a filter; None if it must stay, and so stops all predicates above it."""
        return None if may_fail(where.condition) else conjuncts(where.condition)

    def _derived_for(self, node: Node, from_readers: Sequence[list[_Predicate]]) -> list[_Predicate]:
        """Returns further predicates that the rows of a node must meet to be of use to any reader."""
        return []

    def _distribute(self, node: Node, pending: list[_Predicate]) -> tuple[list[list[_Predicate]], list[_Predicate]]:
        """Returns the predicates for each input of an operator, and those that stay above it."""
        pushed: list[list[_Predicate]] = [[] for _ in node.inputs]
        stopped: list[_Predicate] = []
        routes = self._routes(node) if pending else []
        for predicate in pending:
            is_blocked = bool(stopped) and stopped[0].origin != predicate.origin
            if is_blocked or not _send(predicate, routes, pushed):
                stopped.append(predicate)
        return pushed, stopped

    def _routes(self, node: Node) -> list[_Route]:
        if isinstance(node, nodes.Order):
            return [_Route(0, Col)]
        if isinstance(node, nodes.GroupBy) and _may_filter_below(node):
            return [_Route(0, _columns_among(node.input, node.by, with_floats=False).get)]
        if not isinstance(node, nodes.Join) or None in map(columns_of, node.inputs):
            return []
        routes = []
        if node.how in _KEEP_LEFT_ROWS:
            routes.append(_Route(0, _columns_among(node.left).get))
            routes.append(_Route(1, _partner_keys(node, 0, with_floats=False).get, is_exact=False))
        if node.how in _KEEP_RIGHT_ROWS:
            routes.append(_Route(1, _right_columns(node).get))
        return routes

    def _with_inputs(self, node: Node, inputs: list[Node]) -> Node:
        return node.reading(tuple(inputs))

    def _filtered(self, rows: Node, predicates: list[_Predicate], reader: _Reader | None = None) -> Node:
        """Returns rows behind filters. If the rows are shared, ``reader`` tells whose filters these are."""
        return functools.reduce(nodes.Where, _conditions(predicates), rows)


class _PurePushdown(_Pushdown):
    """The second round, in which the order of predicates is free."""

    def __init__(self, plan: Node) -> None:
        super().__init__(plan)
        self._prover = PurityProver()
        self._on_partitions: dict[bytes, list[_Predicate]] = {}  # by the label of the markers
        # A sample of a union draws from each branch by position, but a sample of a filtered union draws by content.
        self._sampled: set[Node] = set()
        for node in reversed(self._nodes):
            if isinstance(node, nodes.Sample) or (isinstance(node, nodes.Union) and node in self._sampled):
                self._sampled.update(node.inputs)

    def _movable_terms(self, where: nodes.Where) -> list[Expression] | None:
        if where in self._sampled or not self._prover.is_pure(where.condition, where.input):
            return None
        return [factor for term in conjuncts(where.condition) for factor in factored(term)]

    def _derived_for(self, node: Node, from_readers: Sequence[list[_Predicate]]) -> list[_Predicate]:
        if isinstance(node, PartitionsBegin):
            return self._on_partitions.get(node.label, [])
        if len(from_readers) < 2 or not all(from_readers):
            return []
        terms = [[predicate.term for predicate in predicates] for predicates in from_readers]
        if sum(1 + count_calls(term) for term in itertools.chain(*terms)) > DISJUNCTION_CALLS_MAX:
            return []
        either = disjunction(map(conjunction, terms))
        return [_Predicate(factor) for factor in factored(either)]

    def _distribute(self, node: Node, pending: list[_Predicate]) -> tuple[list[list[_Predicate]], list[_Predicate]]:
        pushed: list[list[_Predicate]] = [[] for _ in node.inputs]
        routes = self._routes(node) if pending and self._may_pass(node) else []
        stopped = [predicate for predicate in pending if not _send(predicate, routes, pushed, derives=True)]
        if isinstance(node, PartitionsEnd) and pending and self._has_pure_steps(node):
            on_keys = self._on_partitions.setdefault(node.label, [])
            for predicate in pending:
                _send(predicate, [_key_route(node, node.keys)], [on_keys], derives=True)
        if isinstance(node, nodes.Join):
            for side, term in self._inferred_across(node):
                if len(pushed[side]) < PENDING_MAX and all(term != predicate.term for predicate in pushed[side]):
                    pushed[side].append(_Predicate(term))
        return pushed, stopped

    def _may_pass(self, node: Node) -> bool:
        """Whether nobody can tell if an operator gets fewer rows."""
        if None in map(columns_of, (node, *node.inputs)):
            return False
        if isinstance(node, nodes.Select):
            return all(self._prover.is_pure(value, node.input) for _, value in node.columns)
        if isinstance(node, nodes.Explode):  # it fails on lists of unequal lengths, and on JSON that is no such list
            lists = [column for column in columns_of(node.input) or () if column.name in node.step.names]
            return len(lists) == len(node.step.names) == 1 and bool(lists[0].arrow)
        return True

    def _routes(self, node: Node) -> list[_Route]:
        if isinstance(node, nodes.Select):
            computed = dict(node.columns)
            return [_Route(0, lambda name: computed.get(name) or Col(name))]
        if isinstance(node, nodes.Order | nodes.SortedRows) or _only_drops_other_keys(node):
            return [_Route(0, Col)]
        if isinstance(node, nodes.Union):
            columns = _columns_among(node)
            return [_Route(index, columns.get) for index in range(len(node.branches))]
        if isinstance(node, nodes.Explode):
            unchanged = {name: column for name, column in _columns_among(node).items() if name not in node.step.names}
            return [_Route(0, unchanged.get)]
        if isinstance(node, nodes.Best):
            return [_key_route(node.input, node.by)]
        if isinstance(node, nodes.GroupBy) and _may_filter_below(node):
            # The filter stays, too: an aggregation that a sink reads directly is divided into other part files.
            return [_key_route(node.input, node.by)._replace(is_exact=False)]
        if isinstance(node, nodes.Over):
            return self._window_routes(node)
        return self._join_routes(node) if isinstance(node, nodes.Join) else []

    def _window_routes(self, node: nodes.Over) -> list[_Route]:
        from mrcore.engine.analytic.steps import SingleJoin

        step = node.step
        rows = node.inputs[0]
        on_keys = _key_route(rows, [name for name in step.partition_by if name in step.kept])
        if not isinstance(step, SingleJoin):
            return [on_keys]
        right = node.inputs[1]
        pairs = zip(step.partition_by, step.right_by, strict=True)
        right_keys = {own: Col(other) for own, other in pairs if own in step.kept}
        compares = _key_route(right, step.right_by).accepts
        across = _Route(1, right_keys.get, False, lambda term: compares(term) and self._prover.is_pure(term, right))
        # Groups are made of the same rows, so a filter on the left side alone would only make a copy of these.
        return [on_keys if step.asof is None else _Route(0, _columns_among(rows, step.kept).get), across]

    def _join_routes(self, join: nodes.Join) -> list[_Route]:
        left_columns = _columns_among(join.left)
        right_columns = _right_columns(join)
        right_keys = _partner_keys(join, 0)
        left_keys = {name: Col(name) for name in right_keys}
        # Filtering a side that is padded with nulls turns matches into padded rows. The predicate removes these, too.
        if join.how in _KEEP_LEFT_ROWS:
            routes = [_Route(0, left_columns.get)]
        else:
            left_values = {name: column for name, column in left_columns.items() if name not in join.left_on}
            routes = [_Route(0, left_values.get, False, _rejects_nulls), self._across(join, 0, left_keys)]
        if join.how in _KEEP_RIGHT_ROWS:
            with_keys = self._across(join, 1, right_keys | right_columns)
            return [*routes, with_keys._replace(is_exact=True), _Route(1, right_columns.get)]
        return [*routes, _Route(1, right_columns.get, False, _rejects_nulls), self._across(join, 1, right_keys)]

    def _across(self, join: nodes.Join, side: int, sources: dict[str, Col]) -> _Route:
        """Returns a route to a side whose keys equal those that a predicate tests, but have other bounds and zeros."""
        rows = join.inputs[side]
        on_keys = _key_route(rows, (join.left_on, join.right_on)[side])
        return _Route(side, sources.get, False, lambda term: on_keys.accepts(term) and self._prover.is_pure(term, rows))

    def _inferred_across(self, join: nodes.Join) -> Iterator[tuple[int, Expression]]:
        """Yields the index of a side whose unmatched rows are dropped, and a filter on the other side's keys."""
        from mrcore.plan.joins import SPARED

        for side, role in enumerate(("left", "right")):
            # A filter would keep the joins of a loop from sharing the shuffle of their common input.
            if role not in SPARED[join.how] or self._reader_counts[join.inputs[side]] > 1:
                continue
            rows = join.inputs[1 - side]
            keys = _partner_keys(join, 1 - side)  # by their names in ``rows``
            for _ in range(INFERENCE_STEPS_MAX):
                if isinstance(rows, nodes.Where):
                    terms = map(self._across(join, side, keys).translate, conjuncts(rows.condition))
                    yield from [(side, term) for term in terms if term is not None]
                elif keys and _extends_first_input(rows) and (routes := self._routes(rows)):
                    sources = [(routes[0].source_of(name), key) for name, key in keys.items()]
                    keys = {source.name: key for source, key in sources if isinstance(source, Col)}
                else:
                    break
                rows = rows.inputs[0]

    def _has_pure_steps(self, end: PartitionsEnd) -> bool:
        """Whether the values that are computed between two markers are pure, apart from the results of aggregates."""
        stack: list[Node] = [end]
        seen: set[Node] = set()
        while stack:
            node = stack.pop()
            if node in seen or (isinstance(node, PartitionsBegin) and node.label == end.label):
                continue
            seen.add(node)
            is_on_rows = isinstance(node, nodes.Select) and not isinstance(node.input, nodes.GroupBy)
            if is_on_rows and not self._may_pass(node):
                return False
            stack += node.inputs
        return True

    def _with_inputs(self, node: Node, inputs: list[Node]) -> Node:
        return inputs[0] if isinstance(node, PartitionsBegin | PartitionsEnd) else node.reading(tuple(inputs))

    def _filtered(self, rows: Node, predicates: list[_Predicate], reader: _Reader | None = None) -> Node:
        distinct: dict[str, _Predicate] = {}
        for predicate in predicates:
            if predicate.term != Lit(True):
                distinct.setdefault(repr(predicate.term), predicate)
        predicates = list(distinct.values())
        if any(may_fail(predicate.term) for predicate in predicates):
            # A scan has no proof of purity, and skips row groups only by the comparisons that precede all arithmetic.
            predicates.sort(key=lambda predicate: not only_compares(predicate.term, columns_in(predicate.term)))
        for condition in _conditions(predicates):
            rows = nodes.Where(rows, condition) if reader is None else _PrivateWhere(rows, condition, reader=reader)
        return rows


def _conditions(predicates: list[_Predicate]) -> Iterator[Expression]:
    """Yields the condition of a filter for each run of predicates with one origin."""
    for origin, run in itertools.groupby(predicates, lambda predicate: predicate.origin):
        terms = [predicate.term for predicate in run]
        if origin is not None and terms == conjuncts(origin.condition):
            yield origin.condition  # a whole filter keeps its form, by which a stream knows its program
        else:
            yield conjunction(terms)


def _send(
    predicate: _Predicate, routes: Sequence[_Route], pushed: list[list[_Predicate]], *, derives: bool = False
) -> bool:
    """Adds a predicate to the list of each input that it can reach. Returns whether it is no longer needed above.

    Args:
        derives: where it cannot take a route, a weaker predicate that follows from it may.
    """
    is_replaced = False
    terms: dict[int, Expression] = {}  # at most one for each input, so that predicates do not multiply
    for route in routes:
        if route.input_index not in terms and (term := route.translate(predicate.term)) is not None:
            terms[route.input_index] = term
            is_replaced |= route.is_exact
    if derives and routes and not is_replaced and count_calls(predicate.term) <= DERIVED_CALLS_MAX:
        for route in routes:
            if route.input_index not in terms and (term := implied(predicate.term, route.translate)) is not None:
                terms[route.input_index] = term
    for index, term in terms.items():
        pushed[index].append(_Predicate(term, predicate.origin))
    return is_replaced


def _may_filter_below(groups: nodes.GroupBy) -> bool:
    """A scalar aggregate has its row whatever is filtered out, and no step may part sessions from their groups."""
    return bool(groups.by) and not isinstance(groups.input, nodes.InSessions)


def _key_route(rows: Node, keys: Iterable[str]) -> _Route:
    """Returns the route for predicates that have one value for all rows with equal keys."""
    columns = _columns_among(rows, keys)
    floats = columns.keys() - _columns_among(rows, keys, with_floats=False).keys()
    return _Route(0, columns.get, accepts=lambda term: only_compares(term, floats))


def _columns_among(rows: Node, names: Iterable[str] | None = None, *, with_floats: bool = True) -> dict[str, Col]:
    """Returns the columns of rows by name, or those among some names. Fields inside of objects are none."""
    wanted = None if names is None else set(names)
    return {
        column.name: Col(column.name)
        for column in columns_of(rows) or ()
        if (wanted is None or column.name in wanted) and (with_floats or column.type != "float")
    }


def _right_columns(join: nodes.Join) -> dict[str, Col]:
    """Returns the columns that a join takes from its right side, by their names in its output."""
    from mrcore.plan.joins import renamed

    if join.how in ("semi", "anti"):
        return {}
    return {new: Col(old) for new, old in renamed(join, _columns_among(join.left), _columns_among(join.right))}


def _partner_keys(join: nodes.Join, side: int, *, with_floats: bool = True) -> dict[str, Col]:
    """Returns the key of the other side for each key of one side that has the same type."""
    if join.how not in _KEEP_LEFT_ROWS and len(set(join.left_on)) < len(join.left_on):
        return {}  # an unmatched right row has several values for one key column
    keys = (join.left_on, join.right_on)
    types = [{column.name: column.type for column in columns_of(rows) or ()} for rows in join.inputs]
    unfit = (None,) if with_floats else (None, "float")
    return {
        own: Col(other)
        for own, other in zip(keys[side], keys[1 - side], strict=True)
        if types[side].get(own) == types[1 - side].get(other) not in unfit
    }


def _rejects_nulls(term: Expression) -> bool:
    """Whether a predicate is false or null for a row in which all its columns are null."""
    value = substituted(term, dict.fromkeys(columns_in(term), Lit(None)))
    return isinstance(value, Lit) and not value.value


def _extends_first_input(node: Node) -> bool:
    """Whether each row of an operator stems from a row of its first input."""
    return node.how in _KEEP_LEFT_ROWS if isinstance(node, nodes.Join) else len(node.inputs) == 1


def _only_drops_other_keys(node: Node) -> bool:
    """Whether a node is the step of ``rename()`` and ``drop()`` that leaves out keys of JSON outside the schema."""
    if not isinstance(node, nodes.Apply):
        return False
    from mrcore.engine.functions.known_columns import KnownColumns

    return isinstance(node.code, KnownColumns)
