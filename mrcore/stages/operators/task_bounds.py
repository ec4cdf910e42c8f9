"""Finds the stages whose result can depend on where one task ends and the next begins.

Output must not depend on the number of workers. So the splits of such a stage depend only on its input, and the same
holds for earlier stages whose parts become its splits. Likewise, a stage whose user code can observe its reduce tasks
keeps one task per partition.
"""

from __future__ import annotations

import itertools
import types
from typing import Any

from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.operators.user_functions import MAP_PARTITIONS, MapRowBatches, PythonFunction, side_effects_of
from mrcore.plan.physical.outputs import Lines

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators import Operator
    from mrcore.plan.physical.stages import Stage

_USER_AGGREGATES = "mrcore.engine.aggregates.function_aggregates"  # mrcore's wrappers of user functions
_REPORTS = ("counter", "log", "status")  # attributes of ctx that reveal nothing about the task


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
    return not stage.ordered or emit.text is not None


def sees_task(operator: Operator) -> bool:
    """Returns whether an operator runs user code that can observe which elements share a task."""
    return has_task_state(operator) or may_read_task(operator)


def has_task_state(operator: Operator) -> bool:
    """Returns whether an operator gives user code a batch, a partition, or a ``self`` or ``ctx`` that it uses."""
    if isinstance(operator, GroupPairs):
        has_hooks = bool(operator.setup or operator.teardown)
        return has_hooks or (operator.reduce is not None and not _ignores_task(operator.reduce.value, 4))
    if not isinstance(operator, PythonFunction):
        return isinstance(operator, MapRowBatches)
    if operator.kind in ("batches", MAP_PARTITIONS) or operator.setup or operator.teardown:
        return True  # batches end at split boundaries, and a function may aggregate each batch
    return operator.kind == "map_record" and not _ignores_task(operator.function.value, 3)


def may_read_task(operator: Operator) -> bool:
    """Returns whether an operator's function, or one that it calls, may read ``mr.context().task``."""
    if isinstance(operator, GroupPairs):
        return operator.reduce is not None and side_effects_of(operator.reduce, operator.setup).may_read_task
    return isinstance(operator, PythonFunction) and side_effects_of(operator.function, operator.setup).may_read_task


def _ignores_task(method: Any, argument_count: int) -> bool:
    """Returns whether the bytecode of a ``map`` or ``reduce`` method shows that it cannot observe its task.

    The method must not use ``self``, whose state lasts for one task, and may use ``ctx`` only for counters, logs and
    status.

    Args:
        argument_count: the expected number of parameters, from ``self`` to ``ctx``.
    """
    function = getattr(method, "__func__", None)
    if not isinstance(function, types.FunctionType) or function.__code__.co_argcount != argument_count:
        return False
    import dis

    code = function.__code__
    ctx_name = code.co_varnames[argument_count - 1]
    # Collect every name that the code uses, except for a ctx that is directly followed by a reporting attribute.
    used_names = {*code.co_cellvars, *code.co_freevars, *code.co_names}
    for instruction, next_instruction in itertools.pairwise(dis.get_instructions(code)):
        if "FAST" in instruction.opname:  # since Python 3.13, one instruction may name two variables
            names = instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)
            is_report = next_instruction.opname in ("LOAD_ATTR", "LOAD_METHOD") and next_instruction.argval in _REPORTS
            used_names.update(names[:-1] if is_report and names[-1] == ctx_name else names)
    return used_names.isdisjoint([code.co_varnames[0], ctx_name, "super", "locals", "vars", "eval", "exec"])


def _is_exact(aggregate: Operator | None) -> bool:
    """Returns whether an aggregate is built in, so that its states merge to the same result in any grouping."""
    if not isinstance(aggregate, PythonFunction):
        return aggregate is not None
    module = type(aggregate.function.value).__module__
    return module.startswith("mrcore.") and module != _USER_AGGREGATES
