"""Places user functions that observe their whole task: ``map_partitions()``, and the ``map`` of a job class.

Like any operator, such a function is appended to the open stage, unless that stage's tasks would not give it the input
or context that it expects.
"""

from __future__ import annotations

from mrcore.engine.operators.task_state import sees_task
from mrcore.engine.operators.user_functions import MAP_PARTITIONS, PythonFunction
from mrcore.plan import nodes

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
    """Whether a function must run in a new stage that reads the output of ``stage``.

    Args:
        ordered: the order of the function's output affects the result.
    """
    map_operators = [operator for source in stage.sources for operator in source.operators]
    if function.kind == MAP_PARTITIONS:
        if stage.exchange is None:  # map_batches runs as part of the scan, which cannot call other user code
            return any(operator.method == "map_batches" for operator in map_operators)
        # Hash partitions are in order only after a merge by key, and the function's output has no keys.
        return ordered and stage.exchange.partitions is None and stage.exchange.partitioner is None
    # The map() of a stateful class expects the phase "map", its own hooks, and an instance that no other step shares.
    return _is_class_with_state(function) and (
        stage.exchange is not None or any(map(_is_class_with_state, map_operators))
    )


def has_chosen_partitions(node: nodes.Node) -> bool:
    """Whether the elements are in the partitions that ``partition_by()`` or a class has chosen."""
    while isinstance(node, _KEEPS_PARTITIONS):
        node = node.input
    if not isinstance(node, nodes.Group | nodes.Repartition):
        return False
    return node.partitioner is not None or (node.partitions or 0) > 1


def _is_class_with_state(operator: Operator) -> bool:
    """Whether an operator is the map function of a job class that may keep state for the duration of a task."""
    return isinstance(operator, PythonFunction) and operator.kind in ("map_record", "batches") and sees_task(operator)
