"""Join reordering: gives each tree of :mod:`mrcore.plan.rewrite.join_graph` a cheaper order, if there is one.

Attributes that joins equate form a class, and any two subplans that share a class can be joined; there are no cross
products. A small graph is searched by dynamic programming over its subsets, if that takes little of the time that the
joins will. Otherwise the two subplans with the smallest result are joined until one is left (Fegaras, "A New Heuristic
for Optimizing Large Queries", DEXA 1998). Estimates are rough, and the program's author may know better, so the written
order stays unless the cost falls by a quarter.

The strategy of each new join is chosen at run time.

The greedy search is only the fallback, because it gives a small dimension to the first table that takes it, and not to
the one that it thins most. It works on pieces of a large graph, so that planning stays linear. The cost counts the
smaller side of a join as written and built, and the larger one as probing, because that is what the run will do.

Joins below a sort are reordered only if it has no ties (:mod:`mrcore.plan.rewrite.sort_ties`).
"""

from __future__ import annotations

import itertools
import math

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col
from mrcore.engine.scan.pruning import renamed
from mrcore.plan import nodes
from mrcore.plan.cardinality import Estimator, distinct_left, share_kept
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
EXHAUSTIVE_MAX = 9  # relations whose orders are all searched
COST_RATIO_MAX = 0.75  # of a new order to the written one

# Costs, in units of probing a table with one row.
BUILD_COST = 10  # of a value that is written to a column file and then added to a table
COMPOSITE_COST = 3  # more, for a key of several columns
OUTPUT_COST = 1  # of a value that a join passes on
GROUP_COST = 20  # of a row that is aggregated
SEARCH_COST = 500  # for each way to divide the relations into two subplans and a rest
TEXT_WIDTH = 3  # a text counts as so many values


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
    """Whether the tables of a plan may be so large that another order of joins pays."""
    sizes = [node.size for node in nodes.walk(plan) if isinstance(node, nodes.Table)]
    return None in sizes or sum(filter(None, sizes)) >= INPUT_BYTES_MIN


def reorder_joins(context: JoinContext) -> Node:
    """Returns the plan with the cheaper orders. The new nodes do not state their columns yet."""
    graphs = find_join_graphs(context)
    rebuilt: dict[bytes, Node] = {}
    for node in context.nodes:
        graph = graphs.get(node.digest)
        cheaper = None
        if graph is not None and _may_reorder(graph, context):
            cheaper = _Search(graph, context).cheaper_plan(rebuilt)
        rebuilt[node.digest] = cheaper or node.reading(tuple([rebuilt[source.digest] for source in node.inputs]))
    return rebuilt[context.nodes[-1].digest]


def _may_reorder(graph: JoinGraph, context: JoinContext) -> bool:
    inputs = [relation.rows for relation in graph.relations.values()]
    if len(inputs) < 3 or not all(map(context.may_join_otherwise, inputs)):
        return False
    return all(context.estimator.rows(rows) is not None for rows in inputs)


class _Subplan(NamedTuple):
    """The join of some relations.

    Attributes:
        shares: for each class of keys that it has, the share of its domain that occurs.
        width: its values in a row, besides keys.
        cost: of its joins, and of the aggregations that these may reduce.
        group_cost: the part of the aggregations.
        inputs: the left and the right one; none for a single relation.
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
    """Orders one graph. A class of attributes is known by its first member."""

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
        self._table_rows: dict[int, float] = {}  # of each relation before its filters
        self._grouped_rows: dict[int, float] = {}  # of the aggregations that a semi join can reduce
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
        relation = self._graph.relations[number]
        shares = {}
        for key_class, name in self._keys[number]:
            values = estimator.values(relation.rows, name)
            shares[key_class] = values.distinct / max(values.domain, self._domains[key_class])
        carried = [column for column in columns_of(relation.rows) or () if (number, column.name) not in self._class_of]
        width = sum(TEXT_WIDTH if column.type in ("string", "binary") else 1 for column in carried)
        rows = estimator.known_rows(relation.rows)
        return _Subplan(frozenset([number]), rows, shares, width if relation.how == "inner" else 0)

    def cheaper_plan(self, rebuilt: Mapping[bytes, Node]) -> Node | None:
        """Returns the joins in another order, on the new nodes of the relations; None if the written one stays."""
        if any(len(dict(keys)) < len(keys) for keys in self._keys.values()):
            return None  # two columns of one relation must be equal, which no join of subplans would test
        written = self._written()
        count = len(self._singles)
        is_affordable = count <= EXHAUSTIVE_MAX and SEARCH_COST * 3**count <= written.cost
        best = self._cheapest() if is_affordable else self._greedy()
        # What both orders must do would hide their difference.
        common = max(single.rows for single in self._singles.values()) + min(best.group_cost, written.group_cost)
        if best.cost - common > COST_RATIO_MAX * (written.cost - common):
            return None
        rows, names = self._nodes_of(best, self._unique_names(), rebuilt)
        output = [(name, Col(names[self._class(attribute)])) for name, attribute in self._graph.output.items()]
        return nodes.Select(rows, tuple(output))

    # ---- the search

    def _written(self) -> _Subplan:
        subplans = dict(self._singles)  # by their first relations
        for left, right in self._graph.written:
            subplans[min(left, right)] = self._joined(subplans.pop(left), subplans.pop(right))
        return subplans[min(subplans)]

    def _cheapest(self) -> _Subplan:
        """Returns the best of all orders. It builds on the best subplan of each smaller set of relations."""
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
        def rank(candidate: _Subplan) -> tuple[int, float]:
            # Aggregations that come last are reduced by the fewest keys.
            aggregations = sum(self._grouped(side) > 0 for side in candidate.inputs)
            left, right = candidate.inputs
            # A semi join that drops little waits for a smaller result, whose keys then filter its right input.
            is_weak = self._how(right) != "inner" and 2 * candidate.rows > left.rows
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
        right, left = sorted([first, second], key=lambda side: (self._how(side) == "inner", side.size))
        shared = [key_class for key_class in right.shares if key_class in left.shares]
        has_keys = bool(shared) if self._how(right) == "inner" else len(shared) == len(right.shares)
        return self._joined(left, right) if has_keys and self._how(left) == "inner" else None

    def _joined(self, left: _Subplan, right: _Subplan) -> _Subplan:
        shared = [key_class for key_class in right.shares if key_class in left.shares]
        how = self._how(right)
        if how == "inner":
            rows = left.rows * right.rows / self._combinations(left, right, shared)
        else:
            rows = left.rows * share_kept(how, min(right.shares[key_class] for key_class in shared))
        for relations, kept in self._filters:
            if _is_new_in(relations, left, right):
                rows *= kept
        rows = max(1.0, rows)
        shares: dict[Attribute, float] = {}
        for side in (left,) if how == "anti" else (left, right):
            for key_class, share in side.shares.items():
                domain = self._domains[key_class]
                left_over = distinct_left(share * domain, side.rows, rows) / domain
                shares[key_class] = min(left_over, shares.get(key_class, 1.0))
        width = left.width + right.width
        build, probe = sorted([left, right], key=lambda side: side.size)
        cost = BUILD_COST * build.size + probe.rows + OUTPUT_COST * rows * (1 + width)
        if len(shared) > 1:  # a scan drops most rows without a partner by one of the columns
            share = 1.0 if probe.inputs else min(build.shares[key_class] for key_class in shared)
            cost += COMPOSITE_COST * probe.rows * share
        group_cost = 0.0
        for grouped, other in ((left, right), (right, left)):
            share = min(other.shares[key_class] for key_class in shared)
            group_cost += GROUP_COST * self._grouped(grouped) * (share if share <= SHARE_MAX else 1)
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
        """Returns how many distinct values the keys of a join have together."""
        combinations = math.prod(self._domains[key_class] for key_class in shared)
        if len(shared) == 1:
            return combinations
        # If one relation of each side has all keys, they are a composite key of the smaller, and not independent.
        composite = set(shared)
        owners = [
            [self._table_rows[number] for number in side.relations if composite.issubset(self._singles[number].shares)]
            for side in (left, right)
        ]
        return min(combinations, *owners[0], *owners[1]) if all(owners) else combinations

    def _how(self, subplan: _Subplan) -> str:
        return "inner" if subplan.inputs else self._graph.relations[min(subplan.relations)].how

    def _grouped(self, subplan: _Subplan) -> float:
        return 0.0 if subplan.inputs else self._grouped_rows.get(min(subplan.relations), 0.0)

    # ---- the new nodes

    def _class(self, attribute: Attribute) -> Attribute:
        return self._class_of.get(attribute, attribute)

    def _unique_names(self) -> dict[Attribute, str]:
        """Returns a name for each attribute, which only others of its class may share: its own, if that is free."""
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
        self, subplan: _Subplan, unique: Mapping[Attribute, str], rebuilt: Mapping[bytes, Node]
    ) -> tuple[Node, dict[Attribute, str]]:
        """Returns the rows of a subplan, and the name that each class has in them."""
        if not subplan.inputs:
            (number,) = subplan.relations
            rows = self._graph.relations[number].rows
            if self._how(subplan) != "inner":
                return rebuilt[rows.digest], dict(self._keys[number])
            new_names = {column.name: unique[number, column.name] for column in columns_of(rows) or ()}
            rows = rebuilt[rows.digest]
            if any(old != new for old, new in new_names.items()):
                rows = nodes.Select(rows, tuple([(new, Col(old)) for old, new in new_names.items()]))
            return rows, {self._class((number, old)): new for old, new in new_names.items()}
        left, right = subplan.inputs
        left_rows, left_names = self._nodes_of(left, unique, rebuilt)
        right_rows, right_names = self._nodes_of(right, unique, rebuilt)
        shared = [key_class for key_class in right_names if key_class in left_names]
        left_on, right_on = [tuple([names[key_class] for key_class in shared]) for names in (left_names, right_names)]
        rows = nodes.Join(left_rows, right_rows, left_on, right_on, self._how(right), is_unordered=True)
        names = right_names | left_names
        for predicate in self._graph.predicates:
            # Another member of a class would not do: the proof of purity rests on the range of this one.
            if _is_new_in(_relations_of(predicate) or frozenset(self._singles), left, right):
                new_names = {old: names[self._class(attribute)] for old, attribute in predicate.attributes.items()}
                rows = nodes.Where(rows, renamed(predicate.condition, new_names))
        used = self._used_outside(subplan)
        kept = {key_class: name for key_class, name in names.items() if key_class in used}
        if len(subplan.relations) == len(self._singles) or len(kept) == len(names):
            return rows, names
        return selected(rows, [name for name in column_names(rows) if name in kept.values()]), kept

    def _used_outside(self, subplan: _Subplan) -> set[Attribute]:
        """Returns the classes that the result, or a join or a filter behind a subplan, reads."""
        attributes = list(self._graph.output.values())
        for number in self._singles.keys() - subplan.relations:
            attributes += [key_class for key_class, _ in self._keys[number]]
        for predicate in self._graph.predicates:
            if not _relations_of(predicate) <= subplan.relations:
                attributes += predicate.attributes.values()
        return set(map(self._class, attributes))


def _key_classes(graph: JoinGraph) -> dict[Attribute, Attribute]:
    """Returns the class of each attribute that is a key."""
    tested = [attribute for relation in graph.relations.values() for attribute, _ in relation.on]
    class_of = {attribute: attribute for attribute in itertools.chain(tested, *graph.equalities)}
    for first, second in graph.equalities:
        kept, merged = sorted([class_of[first], class_of[second]])
        class_of = {attribute: kept if known == merged else known for attribute, known in class_of.items()}
    return class_of


def _relations_of(predicate: Predicate) -> frozenset[int]:
    return frozenset([number for number, _ in predicate.attributes.values()])


def _is_new_in(relations: frozenset[int], left: _Subplan, right: _Subplan) -> bool:
    """Whether the join of two subplans is the first that has all of some relations."""
    is_in_earlier_join = any(side.inputs and relations <= side.relations for side in (left, right))
    return relations <= left.relations | right.relations and not is_in_earlier_join
