"""Moves a shuffle that several stages have in common into a stage of its own, whose run files all of them read.

So a text is read once even if one end writes the counts of its words to part files, another one wants them as a list,
and a third one wants the most frequent words. And data that stays the same in every round of a loop is shuffled once.
Otherwise ``links.union(ranks).group_by_key()`` and ``links.join(ranks)`` would shuffle the links in each round.
"""

from __future__ import annotations

from collections import Counter

import msgspec

from mrcore.plan.digests import Identity, digest_of
from mrcore.plan.nodes import Counting, Postings
from mrcore.plan.physical.stages import (
    Exchange,
    Fold,
    Objects,
    Runs,
    Shuffled,
    Source,
    Stage,
    StageGraph,
)
from mrcore.tuples import NamedTuple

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
    native = dict(_of_native(graph))
    found = [
        [native[index]] if index in native else list(_of_python(graph, index)) for index in range(len(graph.stages))
    ]
    many = Counter(shuffle.digest for shuffles in found for shuffle in shuffles)
    chosen = [next((one for one in shuffles if many[one.digest] > 1), None) for shuffles in found]
    uses = Counter(one.digest for one in chosen if one is not None)
    made: dict[bytes, int] = {}  # index of each stage that is added
    moved: list[int] = []  # new index of each stage
    stages: list[Stage] = []
    for stage, shared in zip(graph.stages, chosen, strict=True):
        sources = [source.renumbered(moved) for source in stage.sources]
        if shared is not None and uses[shared.digest] > 1:
            if shared.digest not in made:
                made[shared.digest] = len(stages)
                stages.append(msgspec.structs.replace(shared.stage, sources=(sources[shared.source],)))
            text, source = (stage.text, None) if stage.is_native else (None, sources[shared.source])
            sources[shared.source] = Source(Shuffled(made[shared.digest], text, source))
        moved.append(len(stages))
        stages.append(msgspec.structs.replace(stage, sources=tuple(sources)))
    return msgspec.structs.replace(graph, stages=tuple(stages), ends=tuple(moved[end] for end in graph.ends))


def _of_python(graph: StageGraph, index: int) -> Iterator[_Shuffle]:
    """Yields how a union or join in a Python stage shuffles its first and its last source.

    Each may be the same in every round of a loop, whatever the other sources are. A stage whose partitions become part
    files keeps its own shuffle, because the user may want another number of them.
    """
    stage = graph.stages[index]
    if len(stage.sources) == 1 or stage.exchange is None or stage.exchange.by != "hash" or graph.files_of(index):
        return
    for number in (0, len(stage.sources) - 1):
        source = stage.sources[number]
        if source.chain.key is not None and not source.chain.key.is_of_join:
            continue  # a sort chooses its partitions by the size of its own input
        same = Identity(source.read.items) if isinstance(source.read, Objects) else source.read  # as in a plan's nodes
        yield _shuffle(stage, number, digest_of((same, source.chain, source.sides, stage.exchange, stage.fold)))


def _shuffle(stage: Stage, number: int, digest: bytes) -> _Shuffle:
    made = Stage(stage.sources, stage.exchange, stage.fold, emit=Runs(), why_python=stage.why_python)
    return _Shuffle(digest, made, number)


def _of_native(graph: StageGraph) -> list[tuple[int, _Shuffle]]:
    """Returns how native stages shuffle, each with its index. Those that need the same keys of a text can share.

    Part files need partitions by hash, as many as the user wants. Stages without part files take the partitions that
    there are. If no stage has part files, the partitions are ranges of keys as soon as one stage needs its keys in
    order.
    """
    alike: dict[bytes, list[int]] = {}
    for index, stage in enumerate(graph.stages):
        counts_keys = stage.is_native and stage.grouping is None and stage.line_order is None
        if counts_keys and (stage.exchange is None or not stage.is_sketched):
            is_index = stage.fold is not None and isinstance(stage.fold.aggregate, Postings)
            alike.setdefault(digest_of((stage.text, is_index)), []).append(index)
    return [(index, shuffle) for same in alike.values() for index, shuffle in _parted(graph, same)]


def _parted(graph: StageGraph, alike: Sequence[int]) -> list[tuple[int, _Shuffle]]:
    """Returns the shuffles of stages with the same text.

    A stage that only wants the number of keys gets it from the others.
    """
    folds = [fold for index in alike if (fold := graph.stages[index].fold) is not None]
    if not folds:
        return []
    files = {index: found[0].parts for index in alike if (found := graph.files_of(index))}
    is_range = any(graph.stages[index].exchange == Exchange("range") for index in alike)
    others = Exchange("hash", next(iter(files.values()))) if files else Exchange("range" if is_range else "hash")
    is_index = isinstance(folds[0].aggregate, Postings)
    fold = Fold(Postings() if is_index else Counting(), early=True)
    made = []
    for index in alike:
        stage = graph.stages[index]
        exchange = Exchange("hash", files[index]) if index in files else others
        shuffled = Stage(stage.sources, exchange, fold, emit=Runs())
        made.append((index, _Shuffle(digest_of((stage.text, is_index, exchange)), shuffled)))
    return made
