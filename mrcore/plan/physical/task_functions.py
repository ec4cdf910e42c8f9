"""Decides where a function runs that sees its whole task: that of ``map_partitions()``, or the ``map`` of a class.

Like any operator it joins the open stage, unless the tasks of that stage would show it something else than it expects.
"""

from __future__ import annotations

from mrcore.engine.operators.user_functions import MAP_PARTITIONS, PythonFunction
from mrcore.plan import nodes
from mrcore.stages.operators.task_bounds import sees_task

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators import Operator
    from mrcore.plan.physical.stages import Stage

_KEEPS_PARTITIONS = (
    nodes.Apply
    | nodes.Operate
    | nodes.Where
    | nodes.Select
    | nodes.Explode
    | nodes.Checkpoint
    | nodes.InOrder
    | nodes.Verify
)


def needs_own_stage(function: PythonFunction, stage: Stage, *, ordered: bool) -> bool:
    """Whether a function has to read what the open stage leaves.

    Args:
        ordered: the order of its results shows.
    """
    mapped = [operator for source in stage.sources for operator in source.operators]
    if function.kind == MAP_PARTITIONS:
        if stage.exchange is None:  # a function of batches is part of the scan, which cannot call code of the user's
            return any(operator.method == "map_batches" for operator in mapped)
        # Partitions by hash are in order only once they are merged by key, and its results have no keys.
        return ordered and stage.exchange.partitions is None and stage.exchange.partitioner is None
    # Such a map() expects the phase "map", its own hooks, and an object that no other step shares.
    return _is_class_with_state(function) and (stage.exchange is not None or any(map(_is_class_with_state, mapped)))


def has_chosen_partitions(node: nodes.Node) -> bool:
    """Whether the elements are in the partitions that ``partition_by()`` or a class has chosen."""
    while isinstance(node, _KEEPS_PARTITIONS):
        node = node.input
    if not isinstance(node, nodes.Group | nodes.Repartition):
        return False
    return node.partitioner is not None or (node.partitions or 0) > 1


def _is_class_with_state(operator: Operator) -> bool:
    return isinstance(operator, PythonFunction) and operator.kind in ("map_record", "batches") and sees_task(operator)
