"""Gives the sorts of a job files in the place of pipes; see :mod:`mrcore.formats.spool`."""

from __future__ import annotations

import contextlib
import os

from msgspec.structs import replace

from mrcore.config import MIB
from mrcore.formats.inputs import Input, find_inputs
from mrcore.formats.spool import Spool, name_of
from mrcore.plan.physical.scans import Files
from mrcore.plan.physical.stages import Source
from mrcore.runtime.sinks.spelling import PYTHON
from mrcore.storage.mapped import STDIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.plan.options import Options
    from mrcore.plan.physical.stages import StageGraph


@contextlib.contextmanager
def spooled(graph: StageGraph, options: Options) -> Iterator[tuple[StageGraph, Options]]:
    """Yields the graph that reads copies of its sorts' pipes, and the options with the disk budget that is left.

    A pipe is left alone, so that the job is refused, if another stage reads it too or the workers are on a cluster.
    """
    sorted_names, other_names = set[bytes](), set[bytes]()
    for stage in graph.stages:
        for source in stage.sources:
            if isinstance(source.read, Files):
                (other_names if stage.line_order is None else sorted_names).update(map(name_of, source.read.paths))
    candidates = [name for name in sorted_names - other_names if name == STDIN or _is_file_or_pipe(name)]
    found = find_inputs(sorted(candidates), raw=True) if options.cluster is None else []
    pipes = [source.path for source in found if source.is_stream]
    with Spool(options.tmp, PYTHON.tmp, MIB, options.tmp_limit) as spool:
        stages = [
            stage if stage.line_order is None
            else replace(stage, sources=(Source(replace(stage.text, paths=spool.replace(stage.text.paths, pipes))),))
            for stage in graph.stages
        ]  # fmt: skip
        limit = None if options.tmp_limit is None else options.tmp_limit - spool.disk_bytes
        yield replace(graph, stages=tuple(stages)), options._replace(tmp_limit=limit)


def as_pipes(inputs: Sequence[Input]) -> tuple[Input, ...]:
    """Returns the inputs with each copy as a stream again, so that a cache does not take its removal for a change."""
    copies = b"/proc/%d/fd/" % os.getpid()
    return tuple([Input(source.path, None) if source.path.startswith(copies) else source for source in inputs])


def _is_file_or_pipe(path: bytes) -> bool:
    return os.path.exists(path) and not os.path.isdir(path)
