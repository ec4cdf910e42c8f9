"""Builds the :class:`TaskPlan` for each source of a non-fused stage."""

from __future__ import annotations

import msgspec

from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.operators.program import RowPairing, RowShuffle, RowWriting
from mrcore.engine.operators.row_spec import columns_after
from mrcore.engine.task_plan import TaskPlan
from mrcore.formats.discovery.paths import options_of
from mrcore.plan.physical import fusion
from mrcore.plan.physical.outputs import Lines, Runs
from mrcore.plan.physical.scans import Shuffled, Text
from mrcore.stages.operators.translated_maps import decide_translation

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.stages import Stage, StageGraph

    Layout = tuple[tuple[str, ...], str, tuple[tuple[int, bool, bool], ...]]
    """The layout of flat rows: the types of the columns, the role of the input, and the key."""

# Maximum layouts per input role in a shuffle. Copied from mrcore.kernels.shuffle.flat_rows, which the driver does not
# import.
LAYOUTS_MAX = 32
_TEXT_COLUMNS = {"tsv": 2, "text": 1}  # columns per output line, as mrcore.kernels.python.output.Output expects


def task_plans(graph: StageGraph, index: int) -> tuple[TaskPlan, ...]:
    """Returns a task plan for each source of a stage. The reduce side is identical in all of them."""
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
            # The row reader runs the steps that precede a batch function.
            operators=source.operators[len(source.leading_steps) :] if source.row_batches else source.operators,
            encoding=source.read.encoding if isinstance(source.read, Text) else None,
            decoding_remedy=options_of(source.read.paths).decoding_remedy if isinstance(source.read, Text) else "",
            writing=native if isinstance(native, RowWriting) else None,
            pairing=native if isinstance(native, RowPairing) and has_layout else None,
            feeding=fusion.feeding(source) if native is None else None,
            row_shuffle=row_shuffle,
            function_sources=decide_translation(stage, source).sources,
        )
        plans.append(plan)
    return tuple(plans)


def _row_shuffles(graph: StageGraph, index: int) -> list[RowShuffle | None]:
    """Returns for each source the layouts of the natively packed rows in the stage's shuffle.

    All entries are None unless the stage shuffles such rows, or shares its run files with a stage that does.
    """
    stage = graph.stages[index]
    shuffle_stage = next((source.read.stage for source in stage.sources if isinstance(source.read, Shuffled)), index)
    sharing_stages = graph.readers[shuffle_stage] if isinstance(graph.stages[shuffle_stage].emit, Runs) else ()
    pairings = _pairings(stage)
    if not any(pairings) and not any(any(_pairings(graph.stages[reader])) for reader in sharing_stages):
        return [None] * len(stage.sources)
    layouts = [None if pairing is None else _layout_of(pairing) for pairing in pairings]
    # Number the distinct layouts of each role. Sources beyond LAYOUTS_MAX get no layout, and fall back to Python.
    numbers: dict[Layout, int] = {}
    for role in ("right", "left", "sorted", "grouped"):
        role_layouts = [layout for layout in layouts if layout is not None and layout[1] == role]
        # A source that another stage has shuffled comes first or last. Its layout has number 0 in that stage, so it
        # must have number 0 here too.
        distinct_layouts = dict.fromkeys(reversed(role_layouts) if role == "left" else role_layouts)
        numbers.update(zip(distinct_layouts, range(LAYOUTS_MAX), strict=False))
    numbered_layouts = tuple([(*layout, number) for layout, number in numbers.items()])
    positions: dict[Layout | None, int] = {layout: position for position, layout in enumerate(numbers)}
    rows_per_group = max([pairing.first for pairing in pairings if pairing and pairing.use == "grouped"], default=0)
    return [RowShuffle(numbered_layouts, positions.get(layout, -1), rows_per_group) for layout in layouts]


def _pairings(stage: Stage) -> list[RowPairing | None]:
    """Returns for each source how native code builds its shuffle records, or None if Python has to."""
    return [fusion.pairing_of(stage, source) for source in stage.sources]


def _layout_of(pairing: RowPairing) -> Layout:
    """Returns the layout of a source's shuffled rows: their column types, their role and their key."""
    types = tuple([column.type for column in columns_after(pairing.columns, pairing.steps)])
    return types, pairing.use, pairing.keys
