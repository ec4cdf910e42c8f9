"""Finds the functions of the user's that a plan does not call once for each element, which their counters would show.

Counters count the calls that a job makes. Those are fewer behind a limit or a sample, and more where the planner
computes elements again instead of storing them. The notes are given only if a function of the job has counted.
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
    """Returns a note for each reason why counts may differ from the numbers of elements.

    Args:
        plan: as the user has written it.
        graph: its stages.
    """
    plan_nodes = nodes.walk(plan)
    reasons = {
        "runs more than once for an element, so it counts each time": _repeated(plan_nodes, graph),
        "gets only the elements of sample(), and counts no others": _sampled(plan_nodes),
        "stops once limit() or take() has enough elements, and counts no others": _limited(graph),
    }
    return tuple(
        [
            f"counters: {name} {reason}: call cache() behind it to count each element once"
            for reason, names in reasons.items()
            if (name := next(names, ""))
        ]
    )


def _repeated(plan_nodes: Sequence[Node], graph: StageGraph) -> Iterator[str]:
    """Yields the functions that are in more places than the plan has them. Each branch of a union has a copy."""
    branches: dict[bytes, int] = {}
    planned: Counter[UserObject] = Counter()
    for node in plan_nodes:
        is_one = not node.inputs or isinstance(node, SHUFFLES)
        branches[node.digest] = 1 if is_one else sum(branches[source.digest] for source in node.inputs)
        function = node.reduce if isinstance(node, nodes.Group) else getattr(node, "code", None)
        planned[UserObject(function)] += branches[node.digest]
    placed: Counter[UserObject] = Counter()
    for stage in graph.stages:
        for operator in stage.operators:
            if (function := _function_of(operator)) is not None:
                placed[function] += 1
                if placed[function] > planned[function] > 0:
                    yield operator.describe()


def _function_of(operator: Operator) -> UserObject | None:
    if isinstance(operator, GroupPairs):
        return operator.reduce
    return getattr(operator, "function", None) if operator.calls_user else None


def _sampled(plan_nodes: Sequence[Node]) -> Iterator[str]:
    """Yields the functions below which a sample is moved; see :mod:`mrcore.plan.rewrite.samples`."""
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
    for stage in graph.stages:
        if stage.limit is None:
            continue
        mapped = [operator for source in stage.sources for operator in source.operators]
        operators = mapped if stage.reducer is None else [stage.reducer, *stage.after]
        yield from (operator.describe() for operator in operators if _function_of(operator) is not None)
