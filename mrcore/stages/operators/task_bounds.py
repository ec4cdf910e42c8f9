"""Finds the stages whose result can depend on where one task ends and the next begins.

Output must not depend on the number of workers. Such stages therefore have splits that follow from the input alone,
and the stages whose parts they read one by one must not divide these by the workers either. Likewise, a
stage whose reduce tasks are visible keeps one task for each partition.
"""

from __future__ import annotations

import contextlib
import itertools
import sys
import types
from typing import Any

from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.operators.user_functions import MAP_PARTITIONS, MapRowBatches, PythonFunction
from mrcore.plan.physical.outputs import Lines

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators import Operator
    from mrcore.plan.physical.stages import Stage

_USER_AGGREGATES = "mrcore.engine.aggregates.function_aggregates"  # mrcore's wrappers of user functions
_REPORTS = ("counter", "log", "status")  # attributes of ctx that reveal nothing about the task


def functions_see_tasks(stage: Stage) -> bool:
    """Whether the user's code in the map tasks of a stage can tell which records share a task."""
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
    """Whether the user's code in the reduce tasks of a stage can tell which keys share a task."""
    reducer = stage.reducer
    if not isinstance(reducer, GroupPairs):
        return False
    assert stage.exchange is not None
    if stage.exchange.partitioner or reducer.setup or reducer.teardown or any(map(sees_task, stage.after)):
        return True
    is_sort = bool(stage.after) and stage.after[0].method == "sort"  # whose one partition is the planner's choice
    if stage.exchange.partitions is not None and not is_sort and any(operator.calls_user for operator in stage.after):
        return True  # the user has chosen which keys a function gets together
    return reducer.reduce is not None and not _ignores_task(reducer.reduce.value, 4)


def shows_parts(stage: Stage) -> bool:
    """Whether the parts of a result are files, or may begin the compressed blocks of one."""
    emit = stage.emit
    if not isinstance(emit, Lines) or emit.format == "rows":
        return False
    return not stage.ordered or emit.text is not None


def sees_task(operator: Operator) -> bool:
    """Whether an operator runs user code that can tell which elements share a task."""
    if not isinstance(operator, PythonFunction):
        return isinstance(operator, MapRowBatches)
    if operator.kind in ("batches", MAP_PARTITIONS) or operator.setup or operator.teardown:
        return True  # batches end with the split, and a function may add up each of them
    if operator.kind == "map_record":
        return not _ignores_task(operator.function.value, 3)
    return _asks_for_task(operator.function.value)


def _asks_for_task(function: Any) -> bool:
    """Whether a function's own code may read ``mr.context().task``."""
    function = getattr(function, "__func__", function)
    if not isinstance(function, types.FunctionType) or "task" not in function.__code__.co_names:
        return False
    from mrcore.engine.context import context

    names = function.__code__.co_names
    values = [function.__globals__.get(name) for name in names]
    for cell in function.__closure__ or ():
        with contextlib.suppress(ValueError):  # it is empty
            values.append(cell.cell_contents)
    has_package = "mrcore" in names or any(value is sys.modules["mrcore"] for value in values)
    return any(value is context for value in values) or (has_package and "context" in names)


def _ignores_task(method: Any, argument_count: int) -> bool:
    """Whether ``map`` or ``reduce`` leaves out ``self``, which lasts for one task, and uses ``ctx`` only to report."""
    function = getattr(method, "__func__", None)
    if not isinstance(function, types.FunctionType) or function.__code__.co_argcount != argument_count:
        return False
    if _asks_for_task(function):
        return False
    import dis

    code = function.__code__
    ctx = code.co_varnames[argument_count - 1]
    used = {*code.co_cellvars, *code.co_freevars, *code.co_names}
    for instruction, following in itertools.pairwise(dis.get_instructions(code)):
        if "FAST" in instruction.opname:  # since Python 3.13, one instruction may name two variables
            names = instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)
            is_report = following.opname in ("LOAD_ATTR", "LOAD_METHOD") and following.argval in _REPORTS
            used.update(names[:-1] if is_report and names[-1] == ctx else names)
    return used.isdisjoint([code.co_varnames[0], ctx, "super", "locals", "vars", "eval", "exec"])


def _is_exact(aggregate: Operator | None) -> bool:
    """Whether an aggregate is one of mrcore's own, whose states merge to the same result in any grouping."""
    if not isinstance(aggregate, PythonFunction):
        return aggregate is not None
    module = type(aggregate.function.value).__module__
    return module.startswith("mrcore.") and module != _USER_AGGREGATES
