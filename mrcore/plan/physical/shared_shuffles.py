"""Moves a shuffle that several stages have in common into a stage of its own, whose run files all of them read.

So a text is read once even if one end writes the counts of its words to part files, another one wants them as a list,
and a third one wants the most frequent words. And data that stays the same in every round of a loop is shuffled once.
Otherwise ``links.union(ranks).group_by_key()`` and ``links.join(ranks)`` would shuffle the links in each round.
"""

from __future__ import annotations

from collections import Counter

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.plan.digests import Identity, digest_of
from mrcore.plan.physical.outputs import Runs
from mrcore.plan.physical.reducers import Count, Distinct, Index, Size
from mrcore.plan.physical.scans import Objects, Shuffled
from mrcore.plan.physical.stages import Exchange, Source, Stage, StageGraph

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence


class _Shuffle(NamedTuple):
    """How a stage shuffles one of its sources."""

    digest: bytes  # equal for stages that can share the shuffle
    stage: Stage  # the stage that would do it for all of them
    source: int = 0  # the number of the source


def share_shuffles(graph: StageGraph) -> StageGraph:
    """Returns the graph in which stages that shuffle a source alike share one shuffle of it."""
    fused = dict(_of_fused(graph))
    candidates = [
        [fused[index]] if index in fused else list(_of_pairs(graph, index)) for index in range(len(graph.stages))
    ]
    many = Counter(shuffle.digest for shuffles in candidates for shuffle in shuffles)
    chosen = [next((shuffle for shuffle in shuffles if many[shuffle.digest] > 1), None) for shuffles in candidates]
    uses = Counter(shuffle.digest for shuffle in chosen if shuffle is not None)
    added: dict[bytes, int] = {}  # index of each stage that is added
    moved: list[int] = []  # new index of each stage
    stages: list[Stage] = []
    for stage, shared in zip(graph.stages, chosen, strict=True):
        sources = [source.renumbered(moved) for source in stage.sources]
        if shared is not None and uses[shared.digest] > 1:
            if shared.digest not in added:
                added[shared.digest] = len(stages)
                stages.append(msgspec.structs.replace(shared.stage, sources=(sources[shared.source],)))
            sources[shared.source] = Source(Shuffled(added[shared.digest], sources[shared.source]))
        moved.append(len(stages))
        stages.append(msgspec.structs.replace(stage, sources=tuple(sources)))
    return msgspec.structs.replace(graph, stages=tuple(stages), ends=tuple(moved[end] for end in graph.ends))


def _of_pairs(graph: StageGraph, index: int) -> Iterator[_Shuffle]:
    """Yields how a union or join shuffles its first and its last source.

    Each may be the same in every round of a loop, whatever the other sources are. A stage whose partitions become part
    files keeps its own shuffle, because the user may want another number of them.
    """
    stage = graph.stages[index]
    if len(stage.sources) == 1 or stage.exchange is None or stage.exchange.by != "hash" or graph.files_of(index):
        return
    for number in (0, len(stage.sources) - 1):
        source = stage.sources[number]
        if source.key is not None and not source.key.is_of_join:
            continue  # a sort chooses its partitions by the size of its own input
        same = Identity(source.read.items) if isinstance(source.read, Objects) else source.read  # as in a plan's nodes
        digest = digest_of((same, source.operators, source.sides, stage.exchange, stage.reducer))
        yield _Shuffle(digest, Stage(stage.sources, stage.exchange, stage.reducer, emit=Runs()), number)


def _of_fused(graph: StageGraph) -> list[tuple[int, _Shuffle]]:
    """Returns how fused stages shuffle, each with its index. Those that need the same keys of a text can share.

    Part files need partitions by hash, as many as the user wants. Stages without part files take the partitions that
    there are. If no stage has part files, the partitions are ranges of keys as soon as one stage needs its keys in
    order.
    """
    alike: dict[bytes, list[int]] = {}
    for index, stage in enumerate(graph.stages):
        counts_keys = isinstance(stage.reducer, Count | Distinct | Index | Size)
        if counts_keys and (stage.exchange is None or not stage.is_sketched):
            alike.setdefault(digest_of((stage.text, isinstance(stage.reducer, Index))), []).append(index)
    return [(index, shuffle) for same in alike.values() for index, shuffle in _parted(graph, same)]


def _parted(graph: StageGraph, alike: Sequence[int]) -> list[tuple[int, _Shuffle]]:
    """Returns the shuffles of stages with the same text.

    A stage that only wants the number of keys gets it from the others.
    """
    if all(graph.stages[index].exchange is None for index in alike):
        return []
    files = {index: outputs[0].parts for index in alike if (outputs := graph.files_of(index))}
    is_range = any(graph.stages[index].exchange == Exchange("range") for index in alike)
    others = Exchange("hash", next(iter(files.values()))) if files else Exchange("range" if is_range else "hash")
    is_index = isinstance(graph.stages[alike[0]].reducer, Index)
    reducer = Index() if is_index else Count()
    shuffles = []
    for index in alike:
        stage = graph.stages[index]
        exchange = Exchange("hash", files[index]) if index in files else others
        shuffled = Stage(stage.sources, exchange, reducer, emit=Runs())
        shuffles.append((index, _Shuffle(digest_of((stage.text, is_index, exchange)), shuffled)))
    return shuffles
