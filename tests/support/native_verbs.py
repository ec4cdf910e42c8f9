"""Native verbs as plans, and what runs them for a sink, for tests of what lies below datasets and the command."""

from __future__ import annotations

from mrcore.engine.spec import KeyExtraction
from mrcore.plan.nodes import Counting, Distinct, Group, Node, Postings, Scan, Size, Sort, Tokens, Write
from mrcore.plan.options import Options
from mrcore.plan.physical.lower import graph_of
from mrcore.runtime.driver import run_graph
from mrcore.runtime.sinks.base import SinkDefaults
from mrcore.storage.intermediate.workdir import WorkDir, temporary

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from mrcore.engine.spec import TaskResult
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.job_control import JobControl
    from mrcore.runtime.results import JobResult
    from mrcore.runtime.sinks.base import FileId, Sink

WORDS = KeyExtraction()
Paths = tuple[str | bytes, ...]


def counts(paths: Paths, keys: KeyExtraction = WORDS, least: int = 1, top: int | None = None) -> Node:
    """How often each key occurs."""
    counted = Group(Tokens(Scan(paths), keys), Counting(least))
    return counted if top is None else Sort(counted, top)


def index(paths: Paths, keys: KeyExtraction = WORDS, *, counts: bool = False) -> Node:
    """Which files each key occurs in."""
    return Group(Tokens(Scan(paths), keys, document=True), Postings(counts))


def distinct(paths: Paths, keys: KeyExtraction = WORDS, *, approx: bool = False) -> Node:
    """How many different keys there are."""
    return Size(Distinct(Tokens(Scan(paths), keys), approx))


def graph_for(elements: Node, *, ordered: bool = False, parts: int | None = None) -> StageGraph:
    """The stages that write some elements; of a number those that find it."""
    return graph_of(elements if isinstance(elements, Size) else Write(elements, single=ordered, partitions=parts))


def run_verb(
    elements: Node, options: Options, sink: Sink, control: JobControl | None = None, *, parts: int | None = None
) -> JobResult:
    """Runs a verb for a sink."""
    return run_graph(graph_for(elements, ordered=sink.ordered, parts=parts), options, sink, control)


class MemorySink(SinkDefaults):
    """Keeps the parts' bytes, one object each, in order."""

    ordered = True
    durable = False
    is_resumable = False
    is_final = False
    resumed = False
    path = None

    def __init__(self) -> None:
        from mrcore.runtime.sinks.spelling import COMMAND

        self.parts: list[bytes] = []
        self.spelling = COMMAND

    def files(self) -> dict[FileId, bytes]:
        return {}

    def find_finished(self) -> None:
        return None

    def adopt(self, task: int) -> None:
        return None

    def settle(self) -> None:
        pass

    def open(self, tmp: bytes) -> WorkDir:
        return temporary(tmp)

    def take(self, part: TaskResult) -> None:
        with open(part.output, "rb") as file:
            self.parts.append(file.read())

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        self.parts.append(b"".join(blocks))
        return len(self.parts[-1])

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: object = None
    ) -> tuple[bytes, ...]:
        return ()

    def undo(self) -> None:
        """Nothing was published."""

    def abandon(self) -> None:
        pass
