"""What a task needs at the place where it runs: files that its spec names, and the job's input.

A spec has the same bytes wherever its task runs. On the machine of the job's driver, all that it names is in the job's
folder, and input is where the user says. A worker on another machine has a folder of its own. It looks up here what a
task needs, brings that into its folder (:meth:`mrcore.engine.environment.TaskEnv.file` has the names), and reads
input that it cannot open under its own path from a copy.

Files are of three kinds, which only their names tell apart: outputs of earlier tasks of the job; files that the driver
wrote, such as programs; and files that an earlier job left, which have a path instead of a name.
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
        name: as in the spec.
        partition: the only one of a run file that the task reads; WHOLE: it may read all of the file.
    """

    name: bytes
    partition: int = WHOLE


def needs_of(spec: TaskSpec) -> list[Need]:
    """Returns the files that a spec names, each once. What the step's map tasks write for a reduce task has no name."""
    partitions: dict[bytes, int] = {}
    for files, partition in _file_lists(spec):
        for name in _names_of(files):
            is_same = partitions.get(name, partition) == partition
            partitions[name] = partition if is_same else WHOLE
    return [Need(name, partition) for name, partition in partitions.items()]


def names_in(specs: Iterable[TaskSpec]) -> list[bytes]:
    """Returns the names of the files that any of some specs needs, each once.

    Cost: a list of files that several specs share, as the same object, is read once.
    """
    lists = {id(files): files for spec in specs for files, _ in _file_lists(spec)}
    return list(dict.fromkeys(name for files in lists.values() for name in _names_of(files)))


def _file_lists(spec: TaskSpec) -> Iterator[tuple[FileList, int]]:
    """Yields each list of files in a spec, and the partition that the task reads of them."""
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
    for file in files:
        if isinstance(file, bytes):
            yield file
        elif file.document == NO_DOCUMENT:
            yield file.path
        elif file.left:
            yield file.left


def inputs_of(spec: TaskSpec) -> list[Span]:
    """Returns the spans of the job's input files that a task reads. The sides of joins are never among them."""
    return [span for span in spec.spans if _is_input(span)]


def _is_input(span: Span) -> bool:
    return span.document != NO_DOCUMENT and not span.left and span.messages is None


def with_inputs(spec: TaskSpec, place: Callable[[Span], Span]) -> TaskSpec:
    """Returns a spec whose spans of input are those that ``place`` returns for them: where a machine has the text."""
    return with_spans(spec, lambda span: place(span) if _is_input(span) else span)


def with_spans(spec: TaskSpec, change: Callable[[Span], Span]) -> TaskSpec:
    """Returns a spec with other spans in its source."""
    source = spec.source
    if not isinstance(source, TextSource | RowSource):
        return spec
    return msgspec.structs.replace(spec, source=_placed(source, change))


def with_modules(spec: TaskSpec, place: Callable[[tuple[bytes, ...]], tuple[bytes, ...]]) -> TaskSpec:
    """Returns a spec whose functions import their modules from the places that ``place`` returns for the program's."""
    if spec.code is None or not spec.code.places:
        return spec
    first, *others = spec.operators
    code = msgspec.structs.replace(spec.code, places=place(spec.code.places))
    return msgspec.structs.replace(spec, operators=(msgspec.structs.replace(first, code=code), *others))


def _placed(source: TextSource | RowSource, place: Callable[[Span], Span]) -> TextSource | RowSource:
    spans = tuple(map(place, source.spans))
    if isinstance(source, RowSource):
        return msgspec.structs.replace(source, spans=spans)
    rows = None if source.rows is None else _placed(source.rows, place)
    return msgspec.structs.replace(source, spans=spans, rows=rows)
