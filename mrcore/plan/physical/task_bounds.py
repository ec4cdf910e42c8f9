"""Finds the stages whose result can depend on where one task ends and the next begins.

Output must not depend on the number of workers. Such stages therefore have splits that follow from the input alone,
and the stages whose parts they read one by one must not divide these by the workers either. Likewise, a
stage whose reduce tasks are visible keeps one task for each partition.
"""

from __future__ import annotations

import itertools
import types
from typing import Any

from mrcore.plan.functions import is_ours
from mrcore.plan.nodes import Hooks
from mrcore.plan.physical.stages import Lines

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.stages import Call, Stage, StageGraph

_AGGREGATES = "mrcore.engine.aggregates"
_REPORTS = ("counter", "log", "status")  # attributes of ctx that reveal nothing about the task


def has_visible_splits(graph: StageGraph, index: int) -> bool:
    """Whether a result of the job can depend on how the input of a stage is divided among its map tasks."""
    pending, seen = [index], {index}
    while pending:
        index = pending.pop()
        stage = graph.stages[index]
        if stage.is_native:
            continue
        if functions_see_tasks(stage):
            return True
        if stage.exchange is None:  # each task leaves a part, and each part is the split of a reader
            if stage.cell is not None or stage.limit is not None or (index in graph.ends and _shows_parts(stage)):
                return True
            pending += [reader for reader in graph.readers[index] if reader not in seen]
            seen.update(graph.readers[index])
    return False


def functions_see_tasks(stage: Stage) -> bool:
    """Whether the user's code in the map tasks of a stage can tell which records share a task."""
    chains = [source.chain for source in stage.sources]
    if any(chain.hooks != Hooks() for chain in (*chains, stage.after)):
        return True
    if any(_sees_task(call) for chain in chains for call in chain.calls):
        return True
    fold = stage.fold  # a combiner may be associative only up to rounding, as the addition of floats is
    return fold is not None and fold.early and (fold.combine is not None or not _is_exact(fold.aggregate))


def has_visible_parts(graph: StageGraph, index: int) -> bool:
    """Whether a later stage or job can tell into how many files a stage divides its output."""
    readers = graph.readers[index]
    return graph.stages[index].cell is not None or any(has_visible_splits(graph, reader) for reader in readers)


def reducers_see_tasks(stage: Stage) -> bool:
    """Whether the user's code in the reduce tasks of a stage can tell which keys share a task."""
    if stage.is_native:
        return False
    assert stage.exchange is not None and stage.fold is not None
    calls = stage.after.calls
    if stage.exchange.partitioner is not None or stage.after.hooks != Hooks() or any(map(_sees_task, calls)):
        return True
    if stage.exchange.partitions is not None and not all(is_ours(call.code) for call in calls):
        return True  # the user has chosen which keys a function gets together
    return stage.fold.reduce is not None and not _ignores_task(stage.fold.reduce, 4)


def _shows_parts(stage: Stage) -> bool:
    """Whether the parts of a result are files, or may begin the row groups or compressed blocks of one."""
    emit = stage.emit
    return isinstance(emit, Lines) and (not stage.ordered or emit.table is not None or emit.text is not None)


def _sees_task(call: Call) -> bool:
    if call.kind == "batches":  # batches end with the split, and a function may add up each of them
        return True
    return call.kind == "map_record" and not is_ours(call.code) and not _ignores_task(call.code, 3)


def _ignores_task(method: Any, arguments: int) -> bool:
    """Whether ``map`` or ``reduce`` leaves out ``self``, which lasts for one task, and uses ``ctx`` only to report."""
    function = getattr(method, "__func__", None)
    if not isinstance(function, types.FunctionType) or function.__code__.co_argcount != arguments:
        return False
    import dis

    code = function.__code__
    ctx = code.co_varnames[arguments - 1]
    used = {*code.co_cellvars, *code.co_freevars, *code.co_names}
    for instruction, following in itertools.pairwise(dis.get_instructions(code)):
        if "FAST" in instruction.opname:  # since Python 3.13, one instruction may name two variables
            names = instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)
            is_report = following.opname in ("LOAD_ATTR", "LOAD_METHOD") and following.argval in _REPORTS
            used.update(names[:-1] if is_report and names[-1] == ctx else names)
    return used.isdisjoint([code.co_varnames[0], ctx, "super", "locals", "vars", "eval", "exec"])


def _is_exact(aggregate: object) -> bool:
    """Whether an aggregate is one of mrcore's own, whose states merge to the same result in any grouping."""
    module = type(aggregate).__module__
    return is_ours(aggregate) or (module.startswith(_AGGREGATES) and module != f"{_AGGREGATES}.function_aggregates")
