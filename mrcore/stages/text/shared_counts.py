"""Finds the stages that need the same keys of the same text, so that lowering can give them one shuffle.

A stage that writes part files needs hash partitions, as many as the user requested. Other stages accept any existing
partitions. If no stage writes part files, the shuffle uses key ranges if any stage needs its keys sorted.
"""

from __future__ import annotations

from mrcore.plan.digests import digest_of
from mrcore.plan.physical.outputs import Runs
from mrcore.plan.physical.stages import Exchange, Stage
from mrcore.stages.text.plan import Count, Distinct, Index, Size, text_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.plan.physical.stages import StageGraph


def count_shuffles(graph: StageGraph) -> Iterator[tuple[int, bytes, Stage]]:
    """Yields (stage index, shuffle digest, shuffle-only stage) for each text stage that could share its shuffle.

    Stages with equal digests can share one shuffle.
    """
    by_keys: dict[bytes, list[int]] = {}
    for index, stage in enumerate(graph.stages):
        reducer = stage.reducer
        if isinstance(reducer, Count | Index | Size) or (isinstance(reducer, Distinct) and not reducer.approx):
            by_keys.setdefault(digest_of((text_of(stage), isinstance(reducer, Index))), []).append(index)
    for indexes in by_keys.values():
        yield from _shuffles_of_one_text(graph, indexes)


def _shuffles_of_one_text(graph: StageGraph, indexes: Sequence[int]) -> Iterator[tuple[int, bytes, Stage]]:
    """Yields (stage index, shuffle digest, shuffle-only stage) for stages that read the same keys of one text.

    Stages with equal digests can share one shuffle. A stage that needs only the number of keys takes it from the other
    stages. If all stages need only that number, nothing is yielded.
    """
    if all(graph.stages[index].exchange is None for index in indexes):
        return
    part_counts = {index: outputs[0].parts for index in indexes if (outputs := graph.files_of(index))}
    if part_counts:
        default_exchange = Exchange("hash", next(iter(part_counts.values())))
    else:
        needs_order = any(graph.stages[index].exchange == Exchange("range") for index in indexes)
        default_exchange = Exchange("range" if needs_order else "hash")
    is_index = isinstance(graph.stages[indexes[0]].reducer, Index)
    for index in indexes:
        stage = graph.stages[index]
        exchange = Exchange("hash", part_counts[index]) if index in part_counts else default_exchange
        shuffle = Stage(stage.sources, exchange, Index() if is_index else Count(), emit=Runs())
        yield index, digest_of((text_of(stage), is_index, exchange)), shuffle
