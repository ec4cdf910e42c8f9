"""Sample steps and their expected results, for :mod:`mrcore.testing.executor_contract`."""

from __future__ import annotations

import contextlib
import itertools
import os
import random
import time
from collections import Counter

from mrcore.engine.operators.user_functions import PythonFunction, UserObject
from mrcore.engine.spec import (
    CountKeys,
    KeyExtraction,
    PartWrite,
    RunOperators,
    RunSource,
    ShuffleWrite,
    Span,
    TaskSpec,
    TextSource,
)
from mrcore.engine.task_plan import TaskPlan, write_plan
from mrcore.executors.base import Merge, Step
from mrcore.executors.job_events import Watcher

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path
    from typing import Any, TypeVar

    from mrcore.executors.base import Executor
    from mrcore.executors.job_events import JobEvent

    E = TypeVar("E", bound=JobEvent)
    MakeExecutor = Callable[[bytes], Executor]

MEMORY = 16 << 20
PARTITIONS = 3
WORDS = KeyExtraction()
OPEN_FILE_POLLS = 10


class EventRecorder(Watcher):
    """A watcher that records all job events."""

    def __init__(self) -> None:
        self.events: list[JobEvent] = []

    def say(self, event: JobEvent) -> None:
        """Records an event."""
        self.events.append(event)

    def of(self, kind: type[E]) -> list[E]:
        """Returns the recorded events of a type, in order."""
        return [event for event in self.events if isinstance(event, kind)]


class Work:
    """A word-count workload: an input text, an output directory, and tasks that process the text.

    Args:
        place: the directory for the workload's files; created if missing.
        text: the path to write the input text to; by default a file in ``place``.
    """

    def __init__(self, place: Path, text: Path | None = None) -> None:
        self.folder = os.fsencode(place / "work")
        self.path = os.fsencode(text or place / "in")
        self._place = os.fsencode(place)
        os.makedirs(self.folder)
        rng = random.Random(5)
        words = [b"%x" % rng.randrange(2000) for _ in range(60_000)]
        self.text = b" ".join(words)
        write(self.path, self.text)

    def files(self) -> list[bytes]:
        """Returns the paths of the files in the output directory."""
        return [os.path.join(self.folder, name) for name in os.listdir(self.folder)]

    def is_quiet(self) -> bool:
        """Returns whether no process on this machine has a file open in the output directory.

        A process that is starting briefly holds all of its parent's files, so this polls several times.
        """
        for _ in range(OPEN_FILE_POLLS):
            if not any(target.startswith(self.folder) for target in _all_open_paths()):
                return True
            time.sleep(0.02)
        return False

    def answer(self) -> list[bytes]:
        """Returns the expected lines of all part files, sorted."""
        return sorted(b"%s\t%d" % pair for pair in Counter(self.text.split()).items())

    def map_specs(self, count: int) -> list[TaskSpec]:
        """Returns ``count`` map tasks, each of which counts the words of one split of the text."""
        size = len(self.text)
        offsets = [size * index // max(1, count) for index in range(count + 1)]
        spans = [Span(self.path, start, stop, size) for start, stop in itertools.pairwise(offsets)]
        return [counting(task, span) for task, span in enumerate(spans)]

    def reduce_specs(self, runs: tuple[bytes, ...] = ()) -> list[TaskSpec]:
        """Returns one reduce task per partition, which sums the counts and writes a part file."""
        source = RunSource(names=runs)
        return [TaskSpec(task, source, (CountKeys(),), PartWrite(), MEMORY, sync=False) for task in range(PARTITIONS)]

    def count_step(self, tasks: int) -> Step:
        """Returns the complete word-count step, with ``tasks`` map tasks."""
        merge = Merge("reduce", PARTITIONS, lambda results: self.reduce_specs())
        return Step("map", self.map_specs(tasks), merge, reads_input=True)

    def endless_spec(self, task: int) -> TaskSpec:
        """Returns a task that blocks forever on a named pipe without a writer."""
        fifo = os.path.join(self._place, b"fifo-%d" % task)
        os.mkfifo(fifo)
        return counting(task, Span(fifo, 0, 0, -1), KeyExtraction("ascii"))

    def python_specs(self, count: int, mapper: Callable[..., Any]) -> list[TaskSpec]:
        """Returns ``count`` tasks, each of which calls ``mapper`` for every line of the text."""
        plan = TaskPlan((PythonFunction("map_record", UserObject(mapper)),))
        code = write_plan(os.path.join(self._place, b"code"), plan)
        size = len(self.text)
        source = TextSource((Span(self.path, 0, size, size),))
        return [TaskSpec(task, source, (RunOperators(code),), PartWrite(), MEMORY, sync=False) for task in range(count)]


def counting(task: int, span: Span, keys: KeyExtraction = WORDS) -> TaskSpec:
    """Returns a map task that counts the words in a span of a file."""
    return TaskSpec(task, TextSource((span,), keys), (CountKeys(),), ShuffleWrite(PARTITIONS), MEMORY, sync=False)


def _all_open_paths() -> Iterator[bytes]:
    """Yields the target of every open file descriptor of every process that may be inspected."""
    for pid in os.listdir(b"/proc"):
        with contextlib.suppress(OSError):
            for fd in os.listdir(b"/proc/%s/fd" % pid):
                with contextlib.suppress(OSError):
                    yield os.readlink(b"/proc/%s/fd/%s" % (pid, fd))


def talkative(record: Any, ctx: Any) -> Iterator[tuple[int, int]]:
    """Logs a message with the task number and emits one pair, as a sample mapper."""
    ctx.log(f"task {ctx.task} was here")
    yield 1, 1


def failing(record: Any, ctx: Any) -> Any:
    """Raises ValueError, as a sample of a failing mapper."""
    raise ValueError("no such luck")


def read(path: bytes) -> bytes:
    """Returns the contents of a file."""
    with open(path, "rb") as file:
        return file.read()


def write(path: bytes, data: bytes) -> None:
    """Writes a file."""
    with open(path, "wb") as file:
        file.write(data)


def lines_of(paths: Sequence[bytes]) -> list[bytes]:
    """Returns the lines of all the files, sorted."""
    return sorted(b"".join(map(read, paths)).splitlines())


@contextlib.contextmanager
def fails(kind: type[BaseException]) -> Iterator[list[BaseException]]:
    """Asserts that the body raises exactly this exception type, and yields a list that receives the exception."""
    raised: list[BaseException] = []
    try:
        yield raised
    except kind as error:
        assert type(error) is kind, f"expected exactly {kind.__name__}, got the subclass instance {error!r}"
        raised.append(error)
    else:
        raise AssertionError(f"no {kind.__name__} was raised")
