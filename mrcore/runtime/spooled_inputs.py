"""Copies pipes to temporary files for the stages that read their input twice: line sorts and corpus steps."""

from __future__ import annotations

import contextlib
import os

from msgspec.structs import replace

from mrcore.base.config import MIB
from mrcore.errors import MrcoreError, UsageError, shown
from mrcore.formats.discovery.inputs import Input, find_inputs
from mrcore.formats.discovery.paths import HELD, PIPE_COPY, with_options_of
from mrcore.formats.discovery.spool import Spool, name_of
from mrcore.plan.physical.scans import Documents, Files, Text
from mrcore.plan.physical.stages import Source
from mrcore.runtime.sinks.spelling import PYTHON
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs import streams
from mrcore.storage.inputs.mapped import STDIN
from mrcore.storage.intermediate.workdir import choose_tmp, temporary
from mrcore.storage.outputs.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.plan.options import Options
    from mrcore.plan.physical.stages import Stage, StageGraph
    from mrcore.runtime.job_control import JobControl
    from mrcore.runtime.sinks.base import Sink


@contextlib.contextmanager
def without_pipes(
    graph: StageGraph, options: Options, control: JobControl, sinks: Sequence[Sink | None]
) -> Iterator[tuple[StageGraph, Options]]:
    """Replaces the pipes that a job would read twice with temporary copies.

    Yields:
        The graph that reads the copies, and the options with the remaining disk budget.

    Raises:
        UsageError: corpus steps read a pipe in a job that is to be resumed.
    """
    with contextlib.ExitStack() as copies:
        scans = [source.read for stage in graph.stages for source in stage.sources if source.files_of is None]
        if any(_is_pipe(path) for read in scans if isinstance(read, Documents) for path in read.paths):
            if any(sink is not None and sink.may_resume for sink in sinks):
                raise UsageError("corpus steps on a pipe cannot be resumed: save it as a file, or run without resuming")
            graph = copies.enter_context(_with_corpus_copies(graph, options, control))
        if any(map(_samples_text, graph.stages)):
            graph, options = copies.enter_context(_with_sort_copies(graph, options))
        yield graph, options


@contextlib.contextmanager
def _with_corpus_copies(graph: StageGraph, options: Options, control: JobControl) -> Iterator[StageGraph]:
    """Copies the pipes that corpus steps read to temporary files, and yields a graph that reads the copies.

    The copies are named files, so that cluster workers can fetch them like any other input. In error messages, their
    paths are replaced with the names of the pipes.
    """
    display_names: dict[bytes, str] = {}  # path of a copy -> its name in error messages

    def copy_pipe(pipe: str | bytes) -> bytes:
        name = name_of(pipe)
        os.mkdir(parent := b"%b%b%d/" % (temp_dir.path, HELD, len(display_names)))
        path = parent + PIPE_COPY
        display_names[path] = "standard input" if name == STDIN else shown(name)
        block = memoryview(bytearray(MIB))
        with contextlib.closing(streams.take(name)) as stream, PartWriter(path, sync=False) as file, reading(name):
            while count := stream.readinto(block):
                file.write(block[:count])
                control.check()
        return path

    def with_copies(source: Source) -> Source:
        if not isinstance(source.read, Documents) or source.files_of is not None:
            return source
        paths = [copy_pipe(path) if _is_pipe(path) else path for path in source.read.paths]
        return replace(source, read=replace(source.read, paths=with_options_of(source.read.paths, paths)))

    with temporary(os.path.abspath(choose_tmp(options.tmp, small=False, option="--tmp (tmp=)")[0])) as temp_dir:
        try:
            stages = [replace(stage, sources=tuple(map(with_copies, stage.sources))) for stage in graph.stages]
            yield replace(graph, stages=tuple(stages))
        except MrcoreError as error:
            if len(error.args) == 1:
                for path, name in display_names.items():
                    error.args = (error._problem().replace(shown(path), name),)
            raise


def _samples_text(stage: Stage) -> bool:
    """Whether a stage reads plain text twice, as a sort of lines does."""
    return stage.kind.reads_input_twice and isinstance(stage.sources[0].read, Text)


def _is_pipe(path: str | bytes) -> bool:
    return path in ("-", b"-") or (os.path.exists(path) and not os.path.isfile(path) and not os.path.isdir(path))


@contextlib.contextmanager
def _with_sort_copies(graph: StageGraph, options: Options) -> Iterator[tuple[StageGraph, Options]]:
    """Copies the pipes that line sorts read; yields the new graph, and the options with the remaining disk budget.

    The copies may stay in memory; see :mod:`mrcore.formats.discovery.spool`. A pipe is not copied if another stage also
    reads it or the job runs on a cluster. Such a job is rejected later.
    """
    sorted_names = set[bytes]()
    other_names = set[bytes]()
    for stage in graph.stages:
        for source in stage.sources:
            if isinstance(source.read, Files) and source.files_of is None:
                (sorted_names if _samples_text(stage) else other_names).update(map(name_of, source.read.paths))
    candidates = [name for name in sorted_names - other_names if name == STDIN or _is_file_or_pipe(name)]
    inputs = find_inputs(sorted(candidates), raw=True) if options.cluster is None else []
    pipes = [source.path for source in inputs if source.is_stream]
    with Spool(options.tmp, PYTHON.tmp, MIB, options.tmp_limit) as spool:
        stages = list(graph.stages)
        for index, stage in enumerate(stages):
            scan = stage.sources[0].read
            if _samples_text(stage) and isinstance(scan, Text) and stage.sources[0].reads_input:
                spooled_scan = replace(scan, paths=spool.replace(scan.paths, pipes))
                stages[index] = replace(stage, sources=(Source(spooled_scan),))
        limit = None if options.tmp_limit is None else options.tmp_limit - spool.disk_bytes
        yield replace(graph, stages=tuple(stages)), options._replace(tmp_limit=limit)


def as_pipes(inputs: Sequence[Input]) -> tuple[Input, ...]:
    """Returns the inputs with each temporary copy of a pipe marked as a stream again.

    Otherwise a cache would treat the removal of the copy as a change of its input.
    """
    descriptor_prefix = b"/proc/%d/fd/" % os.getpid()
    return tuple(
        [
            Input(source.path, None)
            if source.path.startswith(descriptor_prefix) or source.path.endswith(PIPE_COPY)
            else source
            for source in inputs
        ]
    )


def _is_file_or_pipe(path: bytes) -> bool:
    return os.path.exists(path) and not os.path.isdir(path)
