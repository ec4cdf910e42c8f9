"""Builds the plans that the tasks of a chain of operators read: a :class:`TaskPlan` for each source."""

from __future__ import annotations

import msgspec

from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.operators.program import RowPairing, RowShuffle, RowWriting
from mrcore.engine.operators.row_spec import columns_after
from mrcore.engine.task_plan import TaskPlan
from mrcore.plan.physical import fusion
from mrcore.plan.physical.outputs import Lines, Runs
from mrcore.plan.physical.scans import Shuffled, Text
from mrcore.stages.operators.translated_maps import decide_translation

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.stages import Stage, StageGraph

    Layout = tuple[tuple[str, ...], str, tuple[tuple[int, bool, bool], ...]]
    """The layout of flat rows: the types of the columns, the role of the input, and the key."""

LAYOUTS_MAX = 32  # for each role in a shuffle, as in mrcore.kernels.shuffle.flat_rows, which the driver does not load
_TEXT_COLUMNS = {"tsv": 2, "text": 1}  # as mrcore.kernels.python.output.Output takes them


def task_plans(graph: StageGraph, index: int) -> tuple[TaskPlan, ...]:
    """Returns a plan for each source of a stage. What reduce tasks do is the same in all of them."""
    stage = graph.stages[index]
    assert stage.reducer is None or isinstance(stage.reducer, GroupPairs)
    common = TaskPlan(
        reducer=stage.reducer,
        partitioner=None if stage.exchange is None else stage.exchange.partitioner,
        after=stage.after,
        verify=graph.verify,
        columns=_TEXT_COLUMNS.get(stage.emit.format, -1) if isinstance(stage.emit, Lines) else 2,
        merging=fusion.native_reduce(stage),
    )
    plans = []
    for source, row_shuffle in zip(stage.sources, _row_shuffles(graph, index), strict=True):
        native = fusion.native_map(stage, source)
        has_layout = row_shuffle is not None and row_shuffle.own >= 0
        plan = msgspec.structs.replace(
            common,
            # The reader of the rows runs the steps before a function of batches.
            operators=source.operators[len(source.leading_steps) :] if source.row_batches else source.operators,
            encoding=source.read.encoding if isinstance(source.read, Text) else None,
            writing=native if isinstance(native, RowWriting) else None,
            pairing=native if isinstance(native, RowPairing) and has_layout else None,
            feeding=fusion.feeding(source) if native is None else None,
            row_shuffle=row_shuffle,
            sources=decide_translation(stage, source).sources,
        )
        plans.append(plan)
    return tuple(plans)


def _row_shuffles(graph: StageGraph, index: int) -> list[RowShuffle | None]:
    """Returns the shuffle of each source if the stage has flat rows, or shares run files with one that has."""
    stage = graph.stages[index]
    shared = next((source.read.stage for source in stage.sources if isinstance(source.read, Shuffled)), index)
    sharing = graph.readers[shared] if isinstance(graph.stages[shared].emit, Runs) else ()
    pairings = _pairings(stage)
    if not any(pairings) and not any(any(_pairings(graph.stages[other])) for other in sharing):
        return [None] * len(stage.sources)
    layouts = [None if pairing is None else _layout_of(pairing) for pairing in pairings]
    numbers: dict[Layout, int] = {}
    for role in ("right", "left", "sorted", "grouped"):
        of_role = [layout for layout in layouts if layout is not None and layout[1] == role]
        # A source that another stage has shuffled is the first or the last one. It has the number 0 there, and so here.
        distinct = dict.fromkeys(reversed(of_role) if role == "left" else of_role)
        numbers.update(zip(distinct, range(LAYOUTS_MAX), strict=False))
    numbered = tuple([(*layout, number) for layout, number in numbers.items()])
    positions: dict[Layout | None, int] = {layout: position for position, layout in enumerate(numbers)}
    top = max([pairing.first for pairing in pairings if pairing and pairing.use == "grouped"], default=0)
    return [RowShuffle(numbered, positions.get(layout, -1), top) for layout in layouts]


def _pairings(stage: Stage) -> list[RowPairing | None]:
    return [fusion.pairing_of(stage, source) for source in stage.sources]


def _layout_of(pairing: RowPairing) -> Layout:
    types = tuple([column.type for column in columns_after(pairing.columns, pairing.steps)])
    return types, pairing.use, pairing.keys
