"""Makes the programs that the tasks of a Python stage load: an :class:`mrcore.engine.udf.program.Program` per source.
"""

from __future__ import annotations

from mrcore.engine.udf.program import Program, Shuffle
from mrcore.plan.functions import is_ours
from mrcore.plan.functions.native_lines import reader_of
from mrcore.plan.nodes import Hooks
from mrcore.plan.physical.stages import LeftRows, Lines, Objects, Output, Rows, Shuffled, Stored, Text
from mrcore.plan.properties import ROW_FORMATS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.udf.program import Step
    from mrcore.plan.physical.stages import Source, Stage, StageGraph


# For mrcore.kernels.output.Output.
_COLUMNS = {"tsv": 2, "text": 1, **dict.fromkeys((*ROW_FORMATS, "rows"), -1)}


def programs_of(graph: StageGraph, index: int) -> tuple[Program, ...]:
    """Returns a program for each source of a stage: the functions of its map tasks, and those of the reduce tasks.

    The functions of the reduce tasks are the same in all programs. A source that is the output of a native stage is
    read as text, and the first step of its program turns the lines into elements.
    """
    stage = graph.stages[index]
    shuffle = None
    if stage.exchange is not None and stage.fold is not None:
        fold = stage.fold
        shuffle = Shuffle(fold.aggregate, fold.combine, fold.reduce, fold.each, stage.exchange.partitioner)
    after, hooks = stage.after.steps, stage.after.hooks
    found = []
    for source in stage.sources:
        rows = merging = None
        calls, around = source.chain.calls, source.chain.hooks
        if isinstance(source.read, Rows | LeftRows | Shuffled) or (calls and calls[0].kind == "batches"):
            from mrcore.plan.physical.native_rows import doing_of, feeding_of, merging_of

            rows, merging = doing_of(stage, source) or feeding_of(source), merging_of(stage)
        batches = calls[0].code if calls and calls[0].kind == "batches" else None
        steps = source.chain.steps[batches is not None :]
        found.append(Program(
            _first(graph, source) + steps, batches, shuffle, after,
            setup=around.setup or hooks.setup, teardown=around.teardown or hooks.teardown,
            encoding=source.read.encoding if isinstance(source.read, Text) else None, verify=graph.verify,
            columns=_COLUMNS[stage.emit.format] if isinstance(stage.emit, Lines) else 2, rows=rows, merging=merging,
        ))  # fmt: skip
    return tuple(found)


def calls_users_code(graph: StageGraph) -> bool:
    """Whether any function, aggregate or item of a Python stage may be a user's."""
    return any(not stage.is_native and not is_ours_alone(stage) for stage in graph.stages)


def is_ours_alone(stage: Stage) -> bool:
    """Whether a Python stage calls no function of the user's."""
    chains = (*[source.chain for source in stage.sources], stage.after)
    codes = [call.code for chain in chains for call in chain.calls]
    if stage.fold is not None:
        codes += [one for one in (stage.fold.aggregate, stage.fold.combine, stage.fold.reduce) if one is not None]
    if any(chain.hooks != Hooks() for chain in chains) or (stage.exchange is not None and stage.exchange.partitioner):
        return False
    return all(map(is_ours, codes)) and not any(isinstance(one.read, Objects | Stored) for one in stage.sources)


def _first(graph: StageGraph, source: Source) -> tuple[Step, ...]:
    """Returns the step that turns what is read into elements, if one is needed."""
    if isinstance(source.read, Stored) and source.read.read is not None:
        return (("map", source.read.read),)
    if isinstance(source.read, Output) and graph.stages[source.read.stage].is_native:
        return (("map", reader_of(graph.stages[source.read.stage])),)
    return ()
