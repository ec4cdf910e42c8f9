"""A task that divides elements, in their order, into the partitions of one run file."""

from __future__ import annotations

import itertools

from mrcore.engine.spec import DivideElements, ElementSource, TaskResult
from mrcore.engine.value_pickles import dumps
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.codec import ValueCodec
from mrcore.kernels.python.output import Output, elements_of
from mrcore.storage.intermediate.runfile import RunReader, RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec


class _Pickle:
    """A value that stays pickled, so that the task needs none of the user's modules."""

    def __init__(self, content: bytes) -> None:
        self.content = content


def run_divide(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Copies consecutive elements into the partitions of a run file, with the given count for each partition."""
    assert isinstance(spec.operator, DivideElements) and isinstance(spec.source, ElementSource)
    env.drop()
    counts = spec.operator.counts
    elements = _elements(spec.source, env)
    with RunWriter(env.output, len(counts), kind="values", sync=spec.sync, disk=env.disk) as file:
        for partition, count in enumerate(counts):
            file.begin()
            output = Output(file.block, ValueCodec(_dumps, _Pickle), columns=0, keyed=True)
            Chain((), output).push_all(itertools.islice(elements, count), "flat_map")
            output.finish()
            file.end(partition, output.blocks)
        assert not list(elements)
    return TaskResult(spec.task, env.output, 0, file.size, sum(counts), sum(counts), file.check)


def _dumps(value: object) -> bytes:
    return value.content if isinstance(value, _Pickle) else dumps(value)


def _elements(source: ElementSource, env: TaskEnv) -> Iterator[object]:
    """Yields the elements of the source's run files, without unpickling any."""
    for file in source.segments:
        with RunReader(env.run_file(file.name, file.partition)) as reader:
            for segment in reader.segments(file.partition):
                for block in reader.blocks(segment):
                    yield from elements_of(block, _Pickle)
                    env.progress(0)
