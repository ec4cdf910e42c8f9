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

from mrcore.engine.spec import (
    NO_DOCUMENT,
    CallFunctions,
    CorpusTask,
    ElementSource,
    IndexKeys,
    RowSource,
    RunSource,
    TextSource,
)
from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.spec import Span, TaskSpec

WHOLE = -1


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
    return list(dict.fromkeys(_needs(spec)))


def _needs(spec: TaskSpec) -> Iterator[Need]:
    for operator in spec.operators:
        if isinstance(operator, CallFunctions):
            yield Need(operator.code.name)
        elif isinstance(operator, IndexKeys) and operator.documents:
            yield Need(operator.documents)
        elif isinstance(operator, CorpusTask):
            found: dict[bytes, int] = {}
            for _, names, partition in operator.reads:
                found |= {name: WHOLE if name in found else partition for name in names}
            yield from (Need(*one) for one in found.items())
    source = spec.source
    if isinstance(source, RunSource):
        partition = WHOLE if source.whole else spec.partition
        yield from (Need(name, partition) for name in (*source.names, *source.behind))
    elif isinstance(source, ElementSource):
        yield from (Need(one.name, one.partition) for one in source.segments)
    else:
        yield from (Need(span.path) for span in _spans(source) if span.document == NO_DOCUMENT)


def _spans(source: TextSource | RowSource) -> Iterator[Span]:
    yield from source.spans
    if isinstance(source, RowSource):
        for side in source.sides:
            yield from _spans(side)


def inputs_of(spec: TaskSpec) -> list[Span]:
    """Returns the spans of the job's input that a task reads."""
    source = spec.source
    if not isinstance(source, TextSource | RowSource):
        return []
    return [span for span in _spans(source) if span.document != NO_DOCUMENT]


def with_inputs(spec: TaskSpec, place: Callable[[Span], Span]) -> TaskSpec:
    """Returns a spec whose spans of input are those that ``place`` returns for them: where a machine has the text."""
    source = spec.source
    if not isinstance(source, TextSource | RowSource):
        return spec
    return msgspec.structs.replace(spec, source=_placed(source, place))


def with_modules(spec: TaskSpec, place: Callable[[tuple[bytes, ...]], tuple[bytes, ...]]) -> TaskSpec:
    """Returns a spec whose functions import their modules from the places that ``place`` returns for the program's."""
    first, *others = spec.operators
    if not isinstance(first, CallFunctions) or not first.code.places:
        return spec
    code = msgspec.structs.replace(first.code, places=place(first.code.places))
    return msgspec.structs.replace(spec, operators=(msgspec.structs.replace(first, code=code), *others))


def _placed(source: TextSource | RowSource, place: Callable[[Span], Span]) -> TextSource | RowSource:
    spans = tuple([span if span.document == NO_DOCUMENT else place(span) for span in source.spans])
    if isinstance(source, RowSource):
        sides = tuple([_placed(side, place) for side in source.sides])
        return msgspec.structs.replace(source, spans=spans, sides=sides)
    rows = None if source.rows is None else _placed(source.rows, place)
    return msgspec.structs.replace(source, spans=spans, rows=rows)
