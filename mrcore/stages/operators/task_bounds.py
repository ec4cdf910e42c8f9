"""Finds the stages whose result can depend on where one task ends and the next begins.

Output must not depend on the number of workers. So the splits of such a stage depend only on its input, and the same
holds for earlier stages whose parts become its splits. Likewise, a stage whose user code can observe its reduce tasks
keeps one task per partition.
"""

from __future__ import annotations

from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.operators.task_state import sees_task
from mrcore.engine.operators.user_functions import PythonFunction
from mrcore.plan.physical.outputs import Lines

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators import Operator
    from mrcore.plan.physical.stages import Stage

_USER_AGGREGATES = "mrcore.engine.aggregates.function_aggregates"  # mrcore's wrappers of user functions


def functions_see_tasks(stage: Stage) -> bool:
    """Returns whether user code in the stage's map tasks can observe which records share a task."""
    if any(sees_task(operator) for source in stage.sources for operator in source.operators):
        return True
    reducer = stage.reducer
    if not isinstance(reducer, GroupPairs):
        return False
    if reducer.setup or reducer.teardown:
        return True
    # A combiner may be associative only up to rounding, as the addition of floats is.
    return reducer.combines and (reducer.combine is not None or not _is_exact(reducer.aggregate))


def reducers_see_tasks(stage: Stage) -> bool:
    """Returns whether user code in the stage's reduce tasks can observe which keys share a task."""
    reducer = stage.reducer
    if not isinstance(reducer, GroupPairs):
        return False
    assert stage.exchange is not None
    if stage.exchange.partitioner or any(map(sees_task, (reducer, *stage.after))):
        return True
    # A sort's single partition is chosen by the planner, not the user.
    is_sort = bool(stage.after) and stage.after[0].method == "sort"
    # The user's partition count determines which keys a function receives together.
    has_chosen_count = stage.exchange.partitions is not None and not is_sort
    return has_chosen_count and any(operator.calls_user for operator in stage.after)


def shows_parts(stage: Stage) -> bool:
    """Returns whether the stage's part boundaries are visible in a result, as files or as compressed blocks."""
    emit = stage.emit
    if not isinstance(emit, Lines) or emit.format == "rows":
        return False
    return not stage.ordered or emit.is_compressed


def _is_exact(aggregate: Operator | None) -> bool:
    """Returns whether an aggregate is built in, so that its states merge to the same result in any grouping."""
    if not isinstance(aggregate, PythonFunction):
        return aggregate is not None
    module = type(aggregate.function.value).__module__
    return module.startswith("mrcore.") and module != _USER_AGGREGATES
