"""Lists the files that a task needs, and rewrites its spec for the machine that runs it.

A spec has the same bytes wherever its task runs. On the driver's machine, the files that it names are in the job's work
directory, and the input is at the user's paths. A remote worker has its own directory. It uses this module to list a
task's files, and fetches them under the names that :meth:`mrcore.engine.environment.TaskEnv.file` expects. If it cannot
open an input by its original path, it reads a copy.

There are three kinds of files, distinguished only by their names: outputs of the job's earlier tasks; files written by
the driver, such as task plans; and files left by an earlier job, which have a path instead of a bare name.
"""

from __future__ import annotations

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.engine.spec import NO_DOCUMENT, WHOLE, ElementSource, RowSource, RunSource, TextSource

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.engine.spec import Span, TaskSpec

    FileList = tuple[bytes, ...] | tuple[Span, ...]


class Need(NamedTuple):
    """A file that a task reads.

    Attributes:
        name: the file's name in the spec.
        partition: the single partition of a run file that the task reads, or WHOLE if it may read the entire file.
    """

    name: bytes
    partition: int = WHOLE


def needs_of(spec: TaskSpec) -> list[Need]:
    """Returns the distinct files that a spec names. A reduce spec does not name the map outputs of its own step."""
    partitions: dict[bytes, int] = {}
    for files, partition in _file_lists(spec):
        for name in _names_of(files):
            is_same = partitions.get(name, partition) == partition
            partitions[name] = partition if is_same else WHOLE
    return [Need(name, partition) for name, partition in partitions.items()]


def names_in(specs: Iterable[TaskSpec]) -> list[bytes]:
    """Returns the distinct names of all files that the specs need.

    A file list that several specs share as the same object is scanned only once.
    """
    lists = {id(files): files for spec in specs for files, _ in _file_lists(spec)}
    return list(dict.fromkeys(name for files in lists.values() for name in _names_of(files)))


def _file_lists(spec: TaskSpec) -> Iterator[tuple[FileList, int]]:
    """Yields each list of files in a spec, with the partition that the task reads from those files."""
    for operator in spec.operators:
        yield from operator.files_read(spec.task)
    if spec.code is not None:
        yield (spec.code.name,), WHOLE
    source = spec.source
    if isinstance(source, RunSource):
        partition = WHOLE if source.whole else spec.partition
        yield source.names, partition
        yield source.behind, partition
    elif isinstance(source, ElementSource):
        yield from (((segment.name,), segment.partition) for segment in source.segments)
    else:
        yield source.spans, WHOLE
    if isinstance(source, RowSource):
        yield from ((side.spans, WHOLE) for side in source.sides)


def _names_of(files: FileList) -> Iterator[bytes]:
    """Yields the names of the job's own files in a list of names or spans, skipping spans of the user's input."""
    for file in files:
        if isinstance(file, bytes):
            yield file
        elif file.document == NO_DOCUMENT:
            yield file.path
        elif file.left:
            yield file.left


def inputs_of(spec: TaskSpec) -> list[Span]:
    """Returns the spans of the job's input files that a task reads. These never include a join's build side."""
    return [span for span in spec.spans if _is_input(span)]


def _is_input(span: Span) -> bool:
    """Whether a span is in one of the user's input files, rather than an intermediate file or a message source."""
    return span.document != NO_DOCUMENT and not span.left and span.messages is None


def with_inputs(spec: TaskSpec, relocate: Callable[[Span], Span]) -> TaskSpec:
    """Returns the spec with each input span replaced by ``relocate(span)``, its location on a given machine."""
    return with_spans(spec, lambda span: relocate(span) if _is_input(span) else span)


def with_spans(spec: TaskSpec, change: Callable[[Span], Span]) -> TaskSpec:
    """Returns the spec with ``change`` applied to each span of its source."""
    source = spec.source
    if not isinstance(source, TextSource | RowSource):
        return spec
    return msgspec.structs.replace(spec, source=_map_source_spans(source, change))


def with_modules(spec: TaskSpec, relocate: Callable[[tuple[bytes, ...]], tuple[bytes, ...]]) -> TaskSpec:
    """Returns the spec with the import paths of its user functions replaced by ``relocate(paths)``."""
    if spec.code is None or not spec.code.places:
        return spec
    first, *others = spec.operators
    code = msgspec.structs.replace(spec.code, places=relocate(spec.code.places))
    return msgspec.structs.replace(spec, operators=(msgspec.structs.replace(first, code=code), *others))


def _map_source_spans(source: TextSource | RowSource, change: Callable[[Span], Span]) -> TextSource | RowSource:
    """Returns the source with ``change`` applied to its spans, including those of a nested row source."""
    spans = tuple(map(change, source.spans))
    if isinstance(source, RowSource):
        return msgspec.structs.replace(source, spans=spans)
    rows = None if source.rows is None else _map_source_spans(source.rows, change)
    return msgspec.structs.replace(source, spans=spans, rows=rows)
