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
from mrcore.plan.physical.scans import Objects, Shuffled
from mrcore.plan.physical.stages import Source, Stage, StageGraph

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator


class _Shuffle(NamedTuple):
    """How a stage shuffles one of its sources."""

    digest: bytes  # equal for stages that can share the shuffle
    stage: Stage  # the stage that would do it for all of them
    source: int = 0  # the number of the source


def share_shuffles(graph: StageGraph) -> StageGraph:
    """Returns the graph in which stages that shuffle a source alike share one shuffle of it."""
    fused: dict[int, _Shuffle] = {}
    if any(stage.kind.folder == "text" for stage in graph.stages):
        from mrcore.stages.text.shared_counts import count_shuffles

        fused = {index: _Shuffle(digest, stage) for index, digest, stage in count_shuffles(graph)}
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
