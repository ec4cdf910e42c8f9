"""Facts that the join rules need: where row order matters, which nodes are shared, and which steps are pure."""

from __future__ import annotations

from collections import Counter

from mrcore.plan import nodes
from mrcore.plan.ordering import nodes_with_hidden_order

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.cardinality import Estimator
    from mrcore.plan.nodes import Node
    from mrcore.plan.rewrite.purity import PurityProver


class JoinContext:
    """The analysis of one plan for the join rules. The estimator and prover may be reused from an earlier plan.

    Attributes:
        nodes: all nodes in topological order, inputs first.
        hidden: the digests of the nodes whose order cannot affect any result.
    """

    def __init__(self, plan: Node, estimator: Estimator, prover: PurityProver) -> None:
        self.nodes = nodes.walk(plan)
        self.hidden = nodes_with_hidden_order(self.nodes)
        self.estimator = estimator
        self._prover = prover
        self._readers = Counter(source.digest for node in self.nodes for source in node.inputs)
        joins = [node for node in self.nodes if isinstance(node, nodes.Join)]
        self._uses = Counter(_unprojected_digest(source) for join in joins for source in join.inputs)
        ordered = [join for join in joins if not join.held and join.digest not in self.hidden]
        self._shuffled_in_order = {_unprojected_digest(source) for join in ordered for source in join.inputs}

    def is_shared(self, node: Node) -> bool:
        """Whether a node has several readers."""
        return self._readers[node.digest] > 1

    def is_joined_twice(self, rows: Node) -> bool:
        """Whether several joins read these rows, ignoring projections."""
        return self._uses[_unprojected_digest(rows)] > 1

    def may_replan_input(self, rows: Node) -> bool:
        """Whether a join input may be given different keys, a different side or a different strategy.

        Joins that shuffle the same rows in the same way share that shuffle. Changing one of them would scan and shuffle
        the rows a second time.
        """
        if isinstance(rows, nodes.Table) and self.is_shared(rows):
            return False
        return not self.is_joined_twice(rows) or _unprojected_digest(rows) not in self._shuffled_in_order

    def is_pure(self, step: Node) -> bool:
        """Whether all expressions of a filter or a projection are pure; see :mod:`mrcore.plan.rewrite.purity`."""
        return all(self._prover.is_pure(expression, step.inputs[0]) for expression in expressions_of(step))


def expressions_of(step: Node) -> list[Expression]:
    """Returns the condition of a filter, or the expressions of a projection."""
    assert isinstance(step, nodes.Where | nodes.Select)
    return [step.condition] if isinstance(step, nodes.Where) else [value for _, value in step.columns]


@nodes.cached_in_nodes(lambda node: node.inputs if isinstance(node, nodes.Select) else ())
def _unprojected_digest(node: Node) -> bytes:
    """Returns the digest of the node below any projections, since column pruning may make two projections equal."""
    return _unprojected_digest(node.input) if isinstance(node, nodes.Select) else node.digest
