"""Makes the programs that the tasks of a Python stage load: an :class:`mrcore.engine.udf.program.Program` per source.
"""

from __future__ import annotations

from mrcore.engine.udf.program import Program, RowPairing, RowShuffle, Shuffle
from mrcore.plan.functions import is_ours
from mrcore.plan.functions.native_lines import reader_of
from mrcore.plan.nodes import Hooks
from mrcore.plan.physical.stages import LeftRows, Lines, Objects, Output, Rows, Runs, Shuffled, Stored, Text
from mrcore.plan.properties import ROW_FORMATS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.udf.program import Step
    from mrcore.plan.physical.stages import Source, Stage, StageGraph


# For mrcore.kernels.output.Output.
_COLUMNS = {"tsv": 2, "text": 1, **dict.fromkeys((*ROW_FORMATS, "rows"), -1)}

LAYOUTS_MAX = 32  # of each role in a shuffle, as in mrcore.kernels.flat_rows, which the driver does not load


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
    shuffles = _row_shuffles(graph, index)
    for number, source in enumerate(stage.sources):
        rows = merging = None
        calls, around = source.chain.calls, source.chain.hooks
        if isinstance(source.read, Rows | LeftRows | Shuffled) or (calls and calls[0].kind == "batches"):
            from mrcore.plan.physical.native_rows import doing_of, feeding_of, merging_of

            rows, merging = doing_of(stage, source) or feeding_of(source), merging_of(stage)
        if shuffles and shuffles[number].own < 0 and isinstance(rows, RowPairing):
            rows = None
        batches = calls[0].code if calls and calls[0].kind == "batches" else None
        steps = source.chain.steps[batches is not None :]
        found.append(Program(
            _first(graph, source) + steps, batches, shuffles[number] if shuffles else shuffle, after,
            setup=around.setup or hooks.setup, teardown=around.teardown or hooks.teardown,
            encoding=source.read.encoding if isinstance(source.read, Text) else None, verify=graph.verify,
            columns=_COLUMNS[stage.emit.format] if isinstance(stage.emit, Lines) else 2, rows=rows, merging=merging,
        ))  # fmt: skip
    return tuple(found)


def _row_shuffles(graph: StageGraph, index: int) -> list[RowShuffle]:
    """Returns the shuffle of each source if the stage has flat rows, or shares run files with one that has."""
    stage = graph.stages[index]
    shared = next((one.read.stage for one in stage.sources if isinstance(one.read, Shuffled)), index)
    sharing = graph.readers[shared] if isinstance(graph.stages[shared].emit, Runs) else ()
    pairings = _pairings(stage)
    if not any(pairings) and not any(any(_pairings(graph.stages[other])) for other in sharing):
        return []
    from mrcore.engine.row_spec import columns_after

    shapes = [
        (tuple([column.type for column in columns_after(one.columns, one.steps)]), one.use, one.keys) if one else None
        for one in pairings
    ]
    # A source that another stage has shuffled is the first or the last one. It has the number 0 there, and so here.
    numbers: dict[tuple[tuple[str, ...], str, tuple[tuple[int, bool, bool], ...]], int] = {}
    for role in ("right", "left", "sorted", "grouped"):
        found = [shape for shape in shapes if shape and shape[1] == role]
        different = dict.fromkeys(found[::-1] if role == "left" else found)
        numbers |= dict(zip(different, range(LAYOUTS_MAX), strict=False))
    layouts, places = tuple([(*shape, number) for shape, number in numbers.items()]), list(numbers)
    best = max([one.first for one in pairings if one and one.use == "grouped"], default=0)
    return [RowShuffle(layouts, places.index(shape) if shape in places else -1, best) for shape in shapes]


def _pairings(stage: Stage) -> list[RowPairing | None]:
    """Returns for each source how native code makes the rows of a sort, top-N or join; None if it does not."""
    found: list[RowPairing | None] = []
    for source in stage.sources:
        source, doing = (isinstance(source.read, Shuffled) and source.read.source) or source, None
        if stage.exchange is not None and source.chain.key is not None:
            from mrcore.plan.physical.native_rows import doing_of

            doing = doing_of(stage, source)
        found.append(doing if isinstance(doing, RowPairing) else None)
    return found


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
