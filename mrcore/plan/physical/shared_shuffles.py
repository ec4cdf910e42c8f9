"""Moves a shuffle that several stages have in common into a stage of its own, whose run files all of them read.

A text is thus read once even if one sink writes its word counts to part files, a second collects them as a list, and a
third takes the most frequent words. Data that is the same in every iteration of a loop is also shuffled once. Otherwise
``links.union(ranks).group_by_key()`` and ``links.join(ranks)`` would shuffle the links in each iteration.

A user function after a shared shuffle may process the data more than once, because each sink must write the same bytes
as if it had run alone. For example, the function runs twice if one sink writes 4 part files and another writes 8. Sinks
with the same number of part files share one run, and so do all sinks that need an ordered result.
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
    stage: Stage  # the new stage that would perform the shared shuffle
    source: int = 0  # the index of the source within its stage


def share_shuffles(graph: StageGraph) -> StageGraph:
    """Returns a graph in which stages that shuffle the same source in the same way share one shuffle."""
    fused: dict[int, _Shuffle] = {}
    if any(stage.kind.folder == "text" for stage in graph.stages):
        from mrcore.stages.text.shared_counts import count_shuffles

        fused = {index: _Shuffle(digest, stage) for index, digest, stage in count_shuffles(graph)}
    candidates = [
        [fused[index]] if index in fused else list(_sharing_candidates(graph, index))
        for index in range(len(graph.stages))
    ]
    candidate_counts = Counter(shuffle.digest for shuffles in candidates for shuffle in shuffles)
    choices = [
        next((shuffle for shuffle in shuffles if candidate_counts[shuffle.digest] > 1), None) for shuffles in candidates
    ]
    use_counts = Counter(shuffle.digest for shuffle in choices if shuffle is not None)
    shared_indexes: dict[bytes, int] = {}  # the index of each added stage, by shuffle digest
    new_indexes: list[int] = []  # the new index of each original stage
    stages: list[Stage] = []
    for stage, shared in zip(graph.stages, choices, strict=True):
        sources = [source.renumbered(new_indexes) for source in stage.sources]
        if shared is not None and use_counts[shared.digest] > 1:
            if shared.digest not in shared_indexes:
                shared_indexes[shared.digest] = len(stages)
                stages.append(msgspec.structs.replace(shared.stage, sources=(sources[shared.source],)))
            sources[shared.source] = Source(Shuffled(shared_indexes[shared.digest], sources[shared.source]))
        new_indexes.append(len(stages))
        stages.append(msgspec.structs.replace(stage, sources=tuple(sources)))
    return msgspec.structs.replace(graph, stages=tuple(stages), ends=tuple(new_indexes[end] for end in graph.ends))


def _sharing_candidates(graph: StageGraph, index: int) -> Iterator[_Shuffle]:
    """Yields the shuffles of the first and last source of a union or join, as candidates for sharing.

    Either may be the same in every iteration of a loop, whatever the other sources are. A stage whose partitions become
    part files keeps its own shuffle, because the user may want a different number of them.
    """
    stage = graph.stages[index]
    if len(stage.sources) == 1 or stage.exchange is None or stage.exchange.by != "hash" or graph.files_of(index):
        return
    for number in (0, len(stage.sources) - 1):
        source = stage.sources[number]
        if source.key is not None and not source.key.is_of_join:
            continue  # a sort chooses its partitions by the size of its own input
        # Objects are compared by identity, as in plan nodes.
        scan_identity = Identity(source.read.items) if isinstance(source.read, Objects) else source.read
        digest = digest_of((scan_identity, source.operators, source.sides, stage.exchange, stage.reducer))
        yield _Shuffle(digest, Stage(stage.sources, stage.exchange, stage.reducer, emit=Runs()), number)
