"""Join reordering: gives each tree of :mod:`mrcore.plan.rewrite.join_graph` a cheaper order, if there is one.

Attributes that joins equate form an equivalence class, and any two subplans that share a class can be joined; there are
no cross products. A small graph is searched by dynamic programming over its subsets, if the search is cheap compared
with the joins. Otherwise a greedy search joins the two subplans with the smallest result until one is left (Fegaras, "A
New Heuristic for Optimizing Large Queries", DEXA 1998). Estimates are rough, and the program's author may know better,
so the original order is kept unless the cost falls by a quarter.

The strategy of each new join is chosen at run time.

The greedy search is only the fallback, because it joins a small dimension table to the first table that fits, instead
of the table that it filters most. A large graph is searched in pieces, so that planning time stays linear. The cost
model assumes that the smaller side of a join is materialized and built into a hash table, and that the larger side
probes it, as happens at run time.

Joins below a sort are reordered only if it has no ties (:mod:`mrcore.plan.rewrite.sort_ties`).
"""

from __future__ import annotations

import itertools
import math

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col
from mrcore.engine.scan.pruning import renamed
from mrcore.plan import nodes
from mrcore.plan.cardinality import Estimator, distinct_remaining, share_kept
from mrcore.plan.properties import columns_of
from mrcore.plan.rewrite.join_context import JoinContext
from mrcore.plan.rewrite.join_graph import find_join_graphs
from mrcore.plan.rewrite.projection_pushdown import column_names, selected
from mrcore.plan.rewrite.purity import PurityProver
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.plan.rewrite.semi_join_reduction import SHARE_MAX, find_reducible, reduce_aggregations
from mrcore.plan.selectivity import selectivity

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.plan.nodes import Node
    from mrcore.plan.rewrite.join_graph import Attribute, JoinGraph, Predicate

INPUT_BYTES_MIN = 1 << 20  # with less input, no order saves the time that it takes to find it
EXHAUSTIVE_MAX = 9  # the maximum number of relations for the exhaustive search
COST_RATIO_MAX = 0.75  # a new order must cost at most this fraction of the original order

# Costs, in units of one hash table probe.
BUILD_COST = 10  # per value that is written to a column file and then added to a hash table
COMPOSITE_COST = 3  # extra per probe with a multi-column key
OUTPUT_COST = 1  # per value that a join outputs
GROUP_COST = 20  # per aggregated row
SEARCH_COST = 500  # per way to divide the relations into two subplans and a remainder
TEXT_WIDTH = 3  # a string counts as this many values


def optimize_joins(plan: Node) -> Node:
    """Returns a bounded plan with its joins reordered, and with semi joins below the aggregations that they read."""
    if not has_large_input(plan):
        return plan
    estimator = Estimator()
    prover = PurityProver()
    context = JoinContext(plan, estimator, prover)
    reordered = reorder_joins(context)
    if reordered != plan:
        context = JoinContext(reordered, estimator, prover)
    optimized = reduce_aggregations(context)
    return plan if optimized == plan else state_columns(optimized)


def has_large_input(plan: Node) -> bool:
    """Whether the tables of a plan may be large enough for join reordering to pay off."""
    sizes = [node.size for node in nodes.walk(plan) if isinstance(node, nodes.Table)]
    return None in sizes or sum(filter(None, sizes)) >= INPUT_BYTES_MIN


def reorder_joins(context: JoinContext) -> Node:
    """Returns the plan with cheaper join orders. The caller must run ``state_columns()`` on the result."""
    graphs = find_join_graphs(context)
    rebuilt: dict[bytes, Node] = {}
    for node in context.nodes:
        graph = graphs.get(node.digest)
        cheaper = None
        if graph is not None and _may_reorder(graph, context):
            cheaper = _Search(graph, context).cheaper_plan(rebuilt)
        rebuilt[node.digest] = cheaper or node.with_inputs(tuple([rebuilt[source.digest] for source in node.inputs]))
    return rebuilt[context.nodes[-1].digest]


def _may_reorder(graph: JoinGraph, context: JoinContext) -> bool:
    """Whether a graph has at least three relations, all of which may be replanned and have a row estimate."""
    inputs = [relation.rows for relation in graph.relations.values()]
    if len(inputs) < 3 or not all(map(context.may_replan_input, inputs)):
        return False
    return all(context.estimator.rows(rows) is not None for rows in inputs)


class _Subplan(NamedTuple):
    """A candidate plan for joining a subset of the relations, with its estimates.

    Attributes:
        shares: for each key class in the subplan, the fraction of the class's domain that occurs.
        width: the number of non-key values per row.
        cost: the cost of its joins, and of the aggregations that these may reduce.
        group_cost: the part of ``cost`` that is due to aggregations.
        inputs: the left and right subplans; empty for a single relation.
    """

    relations: frozenset[int]
    rows: float
    shares: dict[Attribute, float]
    width: float
    cost: float = 0.0
    group_cost: float = 0.0
    inputs: tuple[_Subplan, ...] = ()

    @property
    def size(self) -> float:
        return self.rows * (1 + self.width)


class _Search:
    """Searches for the best join order of one graph. A class of equal keys is identified by its first member."""

    def __init__(self, graph: JoinGraph, context: JoinContext) -> None:
        estimator = context.estimator
        self._graph = graph
        self._class_of = _key_classes(graph)
        self._keys: dict[int, list[tuple[Attribute, str]]] = {number: [] for number in graph.relations}
        for (number, name), key_class in self._class_of.items():
            self._keys[number].append((key_class, name))
        for number, relation in graph.relations.items():
            self._keys[number] += [(self._class_of[attribute], name) for attribute, name in relation.on]
        self._domains: dict[Attribute, float] = {}
        for number, relation in graph.relations.items():
            for key_class, name in self._keys[number] if relation.how == "inner" else ():
                domain = estimator.values(relation.rows, name).domain
                self._domains[key_class] = min(domain, self._domains.get(key_class, domain))
        self._singles = {number: self._single(number, estimator) for number in graph.relations}
        self._table_rows: dict[int, float] = {}  # the row count of each relation before its filters
        self._grouped_rows: dict[int, float] = {}  # the input rows of each aggregation that a semi join can reduce
        for number, relation in graph.relations.items():
            unfiltered = relation.rows
            while isinstance(unfiltered, nodes.Where | nodes.Select):
                unfiltered = unfiltered.input
            self._table_rows[number] = estimator.known_rows(unfiltered)
            names = [name for _, name in self._keys[number]]
            if reducible := find_reducible(relation.rows, names, context):
                self._grouped_rows[number] = estimator.known_rows(reducible.groups.input)
        self._filters = [(_relations_of(predicate), selectivity(predicate.condition)) for predicate in graph.predicates]

    def _single(self, number: int, estimator: Estimator) -> _Subplan:
        """Returns the subplan that consists of relation ``number`` alone."""
        relation = self._graph.relations[number]
        shares = {}
        for key_class, name in self._keys[number]:
            values = estimator.values(relation.rows, name)
            shares[key_class] = values.distinct / max(values.domain, self._domains[key_class])
        payload_columns = [
            column for column in columns_of(relation.rows) or () if (number, column.name) not in self._class_of
        ]
        width = sum(TEXT_WIDTH if column.type in ("string", "binary") else 1 for column in payload_columns)
        rows = estimator.known_rows(relation.rows)
        return _Subplan(frozenset([number]), rows, shares, width if relation.how == "inner" else 0)

    def cheaper_plan(self, rebuilt: Mapping[bytes, Node]) -> Node | None:
        """Returns the joins in a cheaper order, or None to keep the original order.

        Args:
            rebuilt: the already rewritten node of each relation, by its original digest.
        """
        if any(len(dict(keys)) < len(keys) for keys in self._keys.values()):
            return None  # two columns of one relation must be equal, which no join of subplans would test
        original = self._original_order()
        count = len(self._singles)
        is_affordable = count <= EXHAUSTIVE_MAX and SEARCH_COST * 3**count <= original.cost
        best = self._cheapest() if is_affordable else self._greedy()
        # Subtract the cost that both orders share, which would mask their difference.
        common_cost = max(single.rows for single in self._singles.values()) + min(best.group_cost, original.group_cost)
        if best.cost - common_cost > COST_RATIO_MAX * (original.cost - common_cost):
            return None
        rows, names = self._nodes_of(best, self._unique_names(), rebuilt)
        output = [(name, Col(names[self._class(attribute)])) for name, attribute in self._graph.output.items()]
        return nodes.Select(rows, tuple(output))

    # ---- the search

    def _original_order(self) -> _Subplan:
        """Returns the subplan for the join order that the user wrote."""
        subplans = dict(self._singles)  # keyed by the lowest relation number in each
        for left, right in self._graph.written:
            subplans[min(left, right)] = self._joined(subplans.pop(left), subplans.pop(right))
        return subplans[min(subplans)]

    def _cheapest(self) -> _Subplan:
        """Returns the cheapest order, found by dynamic programming over subsets of relations of increasing size."""
        by_size = [[], list(self._singles.values())]
        for size in range(2, len(self._singles) + 1):
            best: dict[frozenset[int], _Subplan] = {}
            for smaller in range(1, size // 2 + 1):
                pairs: Iterable[tuple[_Subplan, _Subplan]] = itertools.combinations(by_size[smaller], 2)
                if 2 * smaller < size:
                    pairs = itertools.product(by_size[smaller], by_size[size - smaller])
                for first, second in pairs:
                    joined = self._candidate(first, second) if first.relations.isdisjoint(second.relations) else None
                    if joined is not None and joined.cost <= best.get(joined.relations, joined).cost:
                        best[joined.relations] = joined
            by_size.append(list(best.values()))
        return by_size[-1][0]

    def _greedy(self) -> _Subplan:
        """Returns the order found by repeatedly joining the pair of subplans with the smallest result."""

        def rank(candidate: _Subplan) -> tuple[int, float]:
            # Join aggregations last, when the fewest keys remain and a semi join can reduce them most.
            aggregations = sum(self._reducible_rows(side) > 0 for side in candidate.inputs)
            left, right = candidate.inputs
            # Postpone a semi join that drops few rows until the left side is smaller and its keys can filter the right.
            is_weak = self._join_kind(right) != "inner" and 2 * candidate.rows > left.rows
            return aggregations, candidate.rows + (right.rows if is_weak else 0)

        subplans = list(self._singles.values())
        candidates = [joined for pair in itertools.combinations(subplans, 2) if (joined := self._candidate(*pair))]
        while len(subplans) > 1:
            best = min(candidates, key=rank)
            subplans = [subplan for subplan in subplans if not subplan.relations & best.relations]
            candidates = [candidate for candidate in candidates if not candidate.relations & best.relations]
            candidates += [joined for subplan in subplans if (joined := self._candidate(best, subplan))]
            subplans.append(best)
        return subplans[0]

    def _candidate(self, first: _Subplan, second: _Subplan) -> _Subplan | None:
        """Returns the join of two subplans, with the larger one on the left; None if they cannot be joined."""
        right, left = sorted([first, second], key=lambda side: (self._join_kind(side) == "inner", side.size))
        shared = [key_class for key_class in right.shares if key_class in left.shares]
        has_keys = bool(shared) if self._join_kind(right) == "inner" else len(shared) == len(right.shares)
        return self._joined(left, right) if has_keys and self._join_kind(left) == "inner" else None

    def _joined(self, left: _Subplan, right: _Subplan) -> _Subplan:
        """Returns the subplan that joins ``left`` and ``right``, with its estimated size and cost."""
        shared_keys = [key_class for key_class in right.shares if key_class in left.shares]
        how = self._join_kind(right)
        if how == "inner":
            rows = left.rows * right.rows / self._combinations(left, right, shared_keys)
        else:
            rows = left.rows * share_kept(how, min(right.shares[key_class] for key_class in shared_keys))
        for relations, pass_rate in self._filters:
            if _is_new_in(relations, left, right):
                rows *= pass_rate
        rows = max(1.0, rows)
        shares: dict[Attribute, float] = {}
        for side in (left,) if how == "anti" else (left, right):
            for key_class, share in side.shares.items():
                domain = self._domains[key_class]
                remaining_share = distinct_remaining(share * domain, side.rows, rows) / domain
                shares[key_class] = min(remaining_share, shares.get(key_class, 1.0))
        width = left.width + right.width
        build, probe = sorted([left, right], key=lambda side: side.size)
        cost = BUILD_COST * build.size + probe.rows + OUTPUT_COST * rows * (1 + width)
        if len(shared_keys) > 1:  # a scan drops most unmatched rows by testing just one of the key columns
            share = 1.0 if probe.inputs else min(build.shares[key_class] for key_class in shared_keys)
            cost += COMPOSITE_COST * probe.rows * share
        group_cost = 0.0
        for grouped, other in ((left, right), (right, left)):
            share = min(other.shares[key_class] for key_class in shared_keys)
            group_cost += GROUP_COST * self._reducible_rows(grouped) * (share if share <= SHARE_MAX else 1)
        return _Subplan(
            left.relations | right.relations,
            rows,
            shares,
            width,
            left.cost + right.cost + cost + group_cost,
            left.group_cost + right.group_cost + group_cost,
            (left, right),
        )

    def _combinations(self, left: _Subplan, right: _Subplan, shared: Sequence[Attribute]) -> float:
        """Returns the estimated number of distinct combinations of a join's key values."""
        combinations = math.prod(self._domains[key_class] for key_class in shared)
        if len(shared) == 1:
            return combinations
        # If a single relation on each side has all the keys, treat them as a composite key of the smaller relation
        # instead of as independent columns.
        composite = set(shared)
        owners = [
            [self._table_rows[number] for number in side.relations if composite.issubset(self._singles[number].shares)]
            for side in (left, right)
        ]
        return min(combinations, *owners[0], *owners[1]) if all(owners) else combinations

    def _join_kind(self, subplan: _Subplan) -> str:
        """Returns ``semi`` or ``anti`` if the subplan is the right input of such a join, otherwise ``inner``."""
        return "inner" if subplan.inputs else self._graph.relations[min(subplan.relations)].how

    def _reducible_rows(self, subplan: _Subplan) -> float:
        """Returns the input row count of the subplan if it is an aggregation that a semi join can reduce, else 0."""
        return 0.0 if subplan.inputs else self._grouped_rows.get(min(subplan.relations), 0.0)

    # ---- the new nodes

    def _class(self, attribute: Attribute) -> Attribute:
        """Returns the representative of all columns that joins equate with ``attribute``; a non-key returns itself."""
        return self._class_of.get(attribute, attribute)

    def _unique_names(self) -> dict[Attribute, str]:
        """Returns a name for each column of each join input, keeping the original name if possible.

        Two columns get the same name only if the joins make them equal.
        """
        owners: dict[str, Attribute] = {}
        names = {}
        for number, relation in self._graph.relations.items():
            for column in columns_of(relation.rows) or ():
                attribute = number, column.name
                name = column.name
                while owners.setdefault(name, self._class(attribute)) != self._class(attribute):
                    name = f"{name} {len(owners)}"
                names[attribute] = name
        return names

    def _nodes_of(
        self, subplan: _Subplan, unique_names: Mapping[Attribute, str], rebuilt: Mapping[bytes, Node]
    ) -> tuple[Node, dict[Attribute, str]]:
        """Builds the plan nodes of a subplan, and returns them with the column name of each attribute class."""
        if not subplan.inputs:
            (number,) = subplan.relations
            rows = self._graph.relations[number].rows
            if self._join_kind(subplan) != "inner":
                return rebuilt[rows.digest], dict(self._keys[number])
            new_names = {column.name: unique_names[number, column.name] for column in columns_of(rows) or ()}
            rows = rebuilt[rows.digest]
            if any(old != new for old, new in new_names.items()):
                rows = nodes.Select(rows, tuple([(new, Col(old)) for old, new in new_names.items()]))
            return rows, {self._class((number, old)): new for old, new in new_names.items()}
        left, right = subplan.inputs
        left_rows, left_names = self._nodes_of(left, unique_names, rebuilt)
        right_rows, right_names = self._nodes_of(right, unique_names, rebuilt)
        shared = [key_class for key_class in right_names if key_class in left_names]
        left_on, right_on = [tuple([names[key_class] for key_class in shared]) for names in (left_names, right_names)]
        rows = nodes.Join(left_rows, right_rows, left_on, right_on, self._join_kind(right), is_unordered=True)
        names = right_names | left_names
        for predicate in self._graph.predicates:
            # Wait for the predicate's own relations: its purity proof relies on their value ranges, so another member
            # of the key class cannot stand in.
            if _is_new_in(_relations_of(predicate) or frozenset(self._singles), left, right):
                new_names = {old: names[self._class(attribute)] for old, attribute in predicate.attributes.items()}
                rows = nodes.Where(rows, renamed(predicate.condition, new_names))
        used_classes = self._used_outside(subplan)
        kept_names = {key_class: name for key_class, name in names.items() if key_class in used_classes}
        if len(subplan.relations) == len(self._singles) or len(kept_names) == len(names):
            return rows, names
        return selected(rows, [name for name in column_names(rows) if name in kept_names.values()]), kept_names

    def _used_outside(self, subplan: _Subplan) -> set[Attribute]:
        """Returns the columns that the result, or any join or filter after the subplan, still needs.

        Key columns that the joins make equal are returned as one representative.
        """
        attributes = list(self._graph.output.values())
        for number in self._singles.keys() - subplan.relations:
            attributes += [key_class for key_class, _ in self._keys[number]]
        for predicate in self._graph.predicates:
            if not _relations_of(predicate) <= subplan.relations:
                attributes += predicate.attributes.values()
        return set(map(self._class, attributes))


def _key_classes(graph: JoinGraph) -> dict[Attribute, Attribute]:
    """Returns the equivalence class of each join key attribute, represented by the class's smallest member."""
    semi_join_keys = [attribute for relation in graph.relations.values() for attribute, _ in relation.on]
    class_of = {attribute: attribute for attribute in itertools.chain(semi_join_keys, *graph.equalities)}
    for first, second in graph.equalities:
        survivor, absorbed = sorted([class_of[first], class_of[second]])
        class_of = {
            attribute: survivor if key_class == absorbed else key_class for attribute, key_class in class_of.items()
        }
    return class_of


def _relations_of(predicate: Predicate) -> frozenset[int]:
    return frozenset([number for number, _ in predicate.attributes.values()])


def _is_new_in(relations: frozenset[int], left: _Subplan, right: _Subplan) -> bool:
    """Whether joining ``left`` and ``right`` is the first join to include all of ``relations``."""
    is_in_earlier_join = any(side.inputs and relations <= side.relations for side in (left, right))
    return relations <= left.relations | right.relations and not is_in_earlier_join
