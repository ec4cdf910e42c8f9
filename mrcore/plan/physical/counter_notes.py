"""Finds user functions that are not called exactly once per element, which would distort their counters.

Counters reflect the calls that a job actually makes. There are fewer with a limit or a sample, and more where the
planner recomputes elements instead of storing them. The notes are printed only if a function of the job has used a
counter.
"""

from __future__ import annotations

from collections import Counter

from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.operators.user_functions import PythonFunction, UserObject
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.ordering import SHUFFLES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.operators import Operator
    from mrcore.plan.physical.stages import StageGraph

_SAMPLED_BELOW = nodes.Where | nodes.Select | nodes.Order | nodes.Repartition | nodes.Verify | nodes.Union


def counter_notes(plan: Node, graph: StageGraph) -> tuple[str, ...]:
    """Returns a note for each reason why counters may differ from the number of elements.

    Args:
        plan: the logical plan before any rewrite.
        graph: the stages of that plan.
    """
    plan_nodes = nodes.walk(plan)
    reasons = {
        "runs more than once for an element, and every run is counted": _repeated(plan_nodes, graph),
        "gets only the elements of sample(), so the other elements are not counted": _sampled(plan_nodes),
        "stops once limit() or take() has enough elements, so the rest are not counted": _limited(graph),
    }
    return tuple(
        [
            f"counters: {name} {reason}: call cache() after that step to count each element once"
            for reason, names in reasons.items()
            if (name := next(names, ""))
        ]
    )


def _repeated(plan_nodes: Sequence[Node], graph: StageGraph) -> Iterator[str]:
    """Yields the names of user functions that occur more often in the stages than in the logical plan.

    One copy per branch of a union is expected, and does not count as a repeat.
    """
    branch_counts: dict[bytes, int] = {}
    expected_copies: Counter[UserObject] = Counter()
    for node in plan_nodes:
        is_single_branch = not node.inputs or isinstance(node, SHUFFLES)
        branch_counts[node.digest] = (
            1 if is_single_branch else sum(branch_counts[source.digest] for source in node.inputs)
        )
        function = node.reduce if isinstance(node, nodes.Group) else getattr(node, "code", None)
        expected_copies[UserObject(function)] += branch_counts[node.digest]
    actual_copies: Counter[UserObject] = Counter()
    for stage in graph.stages:
        for operator in stage.operators:
            if (function := _function_of(operator)) is not None:
                actual_copies[function] += 1
                if actual_copies[function] > expected_copies[function] > 0:
                    yield operator.describe()


def _function_of(operator: Operator) -> UserObject | None:
    """Returns the user function that an operator calls, or None if it calls none."""
    if isinstance(operator, GroupPairs):
        return operator.reduce
    return getattr(operator, "function", None) if operator.calls_user else None


def _sampled(plan_nodes: Sequence[Node]) -> Iterator[str]:
    """Yields the names of user functions that see only sampled elements, because ``sample()`` is moved before them.

    See :mod:`mrcore.plan.rewrite.samples`.
    """
    for sample in plan_nodes:
        if not isinstance(sample, nodes.Sample):
            continue
        from mrcore.engine.functions.sampled import ByContent
        from mrcore.plan.physical.operator_choice import operator_of
        from mrcore.plan.rewrite.samples import place_samples

        if isinstance(getattr(place_samples(sample), "code", None), ByContent):
            continue
        pending = {sample.input: None}
        while pending:
            node, _ = pending.popitem()
            is_passed = isinstance(node, nodes.Apply) and node.kind in ("map", "filter", "key_by")
            if is_passed and isinstance(operator := operator_of(node), PythonFunction):
                yield operator.describe()
            if is_passed or isinstance(node, _SAMPLED_BELOW):
                pending |= dict.fromkeys(node.inputs)


def _limited(graph: StageGraph) -> Iterator[str]:
    """Yields the names of user functions whose tasks stop early because of a limit."""
    for stage in graph.stages:
        if stage.limit is None:
            continue
        map_operators = [operator for source in stage.sources for operator in source.operators]
        operators = map_operators if stage.reducer is None else [stage.reducer, *stage.after]
        yield from (operator.describe() for operator in operators if _function_of(operator) is not None)
