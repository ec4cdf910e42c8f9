"""Workers that lie, and how a job fares with one of them.

    python -m tests.distributed.liars [TASKS] [PERCENT]

runs a word count of so many map tasks on four workers, one of which leaves something out in so many per cent of its
tasks: once without checks, once with ``--verify-tasks 1``. It prints how many attempts that took, and how many
``docs/operations/result-verification.md`` predicts.
"""

from __future__ import annotations

import contextlib
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

import msgspec

from mrcore.distributed.sent_tasks import decode_task
from mrcore.distributed.worker.worker import Worker
from mrcore.engine.spec import TextSource, decode_spec, encode_spec
from mrcore.executors.job_events import AttemptBegan
from mrcore.testing.executor_work import EventRecorder, Work, lines_of
from tests.distributed.small_cluster import SmallCluster


class LyingWorker(Worker):
    """Does some tasks as if their text ended early, so all that it says of them fits together, and is wrong."""

    percent = 100

    def _start(self, message):
        self.starts = getattr(self, "starts", 0) + 1
        sent = decode_task(message.spec)
        spec = decode_spec(sent.spec)
        every = 100 // self.percent
        if self.starts % every == 3 % every and isinstance(spec.source, TextSource):
            first = spec.source.spans[0]
            short = msgspec.structs.replace(first, stop=(first.start + first.stop) // 2)
            spec = msgspec.structs.replace(spec, source=msgspec.structs.replace(spec.source, spans=(short,)))
            sent = msgspec.structs.replace(sent, spec=encode_spec(spec))
            message = msgspec.structs.replace(message, spec=msgspec.msgpack.encode(sent))
        super()._start(message)


class Fared(NamedTuple):
    """What became of a job: whether its output is right, its attempts, who was evicted, and who is the liar."""

    is_right: bool
    attempts: int
    evicted: list[str]
    liar: str


def fare(folder: Path, tasks: int, percent: int, further: int) -> Fared:
    """Counts words on four workers, of which the first one lies."""
    kind = type("SometimesLyingWorker", (LyingWorker,), {"percent": percent})
    cluster = SmallCluster(folder, workers=4, kinds=[kind])
    with contextlib.closing(cluster):
        work = Work(folder / "job")
        notes = EventRecorder()
        with cluster.executor(work.folder, verify_tasks=further) as executor:
            found = list(executor.run(work.count_step(tasks), notes))
            lines = sorted(lines_of([result.output for half, result in found if half == 1]))
        evicted = list(cluster.server.coordinator.scheduler.ledger.evicted)
        return Fared(lines == work.answer(), len(notes.of(AttemptBegan)), evicted, cluster.workers[0].name)


def predicted(tasks: int, percent: int) -> float:
    """How many attempts ``docs/operations/result-verification.md`` predicts beyond one for each task, with one liar and
    one check.
    """
    return tasks + 1 + 2 * percent / 100 + 1


def main() -> None:
    """Prints the figures."""
    tasks, percent = [int(word) for word in sys.argv[1:]] or (400, 5)
    for further in (0, 1):
        with tempfile.TemporaryDirectory(prefix="mrcore-liars-") as name:
            found = fare(Path(name), tasks, percent, further)
        total = tasks + 3
        print(f"--verify-tasks {further}: right: {found.is_right}; {found.attempts - total} attempts more than {total}")
        print(f"  predicted: {predicted(total, percent) * further:.1f}; evicted: {found.evicted}; liar: {found.liar}")


if __name__ == "__main__":
    main()
