"""Links subplans that pass *intermediate files* to each other into one graph of stages.

Corpus steps read and write whole files, whose records they keep byte for byte. So a plan with such steps is cut at
them. A subplan that comes before a cut leaves files as its stage's output, and one behind it scans these like input
files, under a path that begins with :data:`mrcore.formats.discovery.paths.INTERMEDIATE`.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.plan.physical.scans import Files
from mrcore.plan.physical.stages import Stage, StageGraph

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.plan.nodes import Node
    from mrcore.plan.physical.stages import Source


class Subplans(NamedTuple):
    """A plan that is cut. Each piece is a logical plan with its root, or a stage that scans only files.

    Attributes:
        last: has the ends of the job.
        writers: the others, by the path of the files that each leaves.
    """

    last: Node | Stage
    writers: dict[bytes, Node | Stage]


def link(subplans: Subplans, lower: Callable[[Node], StageGraph]) -> StageGraph:
    """Returns the stages of the last subplan, behind those whose files it reads, directly or not.

    A writer that nobody reads has no stages. That happens if a cache has what would be made of its files.
    """
    stages: list[Stage] = []
    written_by: dict[bytes, int] = {}
    verify = False

    def add(subplan: Node | Stage) -> tuple[int, list[int]]:
        """Appends the stages of a subplan; returns the number of its first stage, and those of its ends."""
        nonlocal verify
        graph = StageGraph((subplan,), (0,)) if isinstance(subplan, Stage) else lower(subplan)
        verify |= graph.verify
        for stage in graph.stages:
            for path in filter(None, map(path_read, stage.sources)):
                if path not in written_by:
                    _, (written_by[path],) = add(subplans.writers[path])
        numbers = range(len(stages), len(stages) + len(graph.stages))
        for stage in graph.stages:
            sources = [connected(source.renumbered(numbers)) for source in stage.sources]
            stages.append(msgspec.structs.replace(stage, sources=tuple(sources)))
        return numbers[0], [numbers[end] for end in graph.ends]

    def path_read(source: Source) -> bytes | None:
        if not isinstance(source.read, Files) or len(source.read.paths) != 1:
            return None
        path = os.fsencode(source.read.paths[0])
        return path if path in subplans.writers else None

    def connected(source: Source) -> Source:
        path = path_read(source)
        return source if path is None else msgspec.structs.replace(source, files_of=written_by[path])

    first, ends = add(subplans.last)
    return StageGraph(tuple(stages), tuple(ends), verify, writers=first)
