"""Links subplans that pass *intermediate files* to each other into one graph of stages.

Corpus steps read and write whole files and preserve their records byte for byte, so a plan is split at each such step.
The subplan before a split writes files as its stage's output. The subplan after it scans them like input files, under a
path that begins with :data:`mrcore.formats.discovery.paths.INTERMEDIATE`.

When several tasks write pieces of one intermediate file, the pieces are joined before the next stage reads them. This
costs a copy, but the number of pieces depends on the number of workers. If later stages read the pieces directly, their
output files and random samples would depend on it too.

If a word count or a sort of lines follows the corpus steps, the driver chooses key ranges for it by sampling the files
that the corpus steps wrote. On a cluster, the driver must therefore fetch those files from the workers.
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
    """A plan split at its corpus steps. Each piece is a complete logical plan, or a stage that scans only files.

    Attributes:
        last: the piece that has the job's actions and sinks.
        writers: the other pieces, keyed by the path of the files that each writes.
    """

    last: Node | Stage
    writers: dict[bytes, Node | Stage]


def link(subplans: Subplans, lower: Callable[[Node], StageGraph]) -> StageGraph:
    """Returns one graph with the stages of the last subplan, preceded by those of the subplans that it depends on.

    A subplan whose files are never read gets no stages. That happens when a cache already holds the downstream result.
    """
    stages: list[Stage] = []
    written_by: dict[bytes, int] = {}
    verify = False

    def add(subplan: Node | Stage) -> tuple[int, list[int]]:
        """Appends a subplan after its dependencies, and returns the indexes of its first stage and result stages."""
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
        """Returns the intermediate path that a source scans, or None if it scans anything else."""
        if not isinstance(source.read, Files) or len(source.read.paths) != 1:
            return None
        path = os.fsencode(source.read.paths[0])
        return path if path in subplans.writers else None

    def connected(source: Source) -> Source:
        """Returns the source linked to the stage that writes its intermediate files, if any."""
        path = path_read(source)
        return source if path is None else msgspec.structs.replace(source, files_of=written_by[path])

    first, ends = add(subplans.last)
    return StageGraph(tuple(stages), tuple(ends), verify, writers=first)
