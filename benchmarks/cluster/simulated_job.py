"""Submits all steps of a job to a simulated coordinator: simulated_job.py JOB INPUT SLOTS

The coordinator commits every task at once, with a result as large as a real one: as many key samples and partition
sizes as the spec asks for. The driver's own code handles these. The run ends when the step that writes the output is
submitted, and prints the number of tasks.
"""

import contextlib
import random
import sys
from pathlib import Path

import msgspec

import mrcore as mr

FILE_BYTES = 256 << 20
SLOTS_PER_WORKER = 32


class Submitted(BaseException):
    """The step that writes the output has reached the coordinator."""


class SimulatedLink:
    """Takes the place of a driver's connection to the coordinator.

    Attributes:
        steps: of each step, its number of tasks.
    """

    def __init__(self, slots: int) -> None:
        self._slots = slots
        self._generator = random.Random(1)
        self.specs = {}  # by the name of the blob that has them
        self.steps = []
        self.is_submitted = False

    def open(self, loop, opening, owner):
        from mrcore.wire.driver_messages import JobOpened

        self._loop = loop
        self._owner = owner
        loop.soon(lambda: owner.take(JobOpened((), (), self._slots, workers=self._slots // SLOTS_PER_WORKER)))
        return self

    def say(self, message) -> bool:
        return False

    def close(self) -> None:
        pass

    def submit(self, step, submission) -> None:
        from mrcore.distributed.driver.submissions import encode_submission

        specs = self.specs.pop(submission.payload.tasks[0].name, None)
        if specs is not None:
            self.steps.append(len(specs))
            encode_submission(submission)  # as a real link does
            self._loop.soon(lambda: self._commit_all(step, submission, specs))

    def _commit_all(self, step, submission, specs) -> None:
        from mrcore.base.ids import AttemptId
        from mrcore.scheduler.ledger import Ledger, encode_ledger
        from mrcore.scheduler.records import AttemptCommitted, JobAdmitted, encode_record
        from mrcore.wire import driver_messages as wire

        if getattr(specs[0].target, "is_result", False) or getattr(specs[0].target, "is_list", False):
            self.is_submitted = True
            self._owner.on_fetch_error(Submitted())
            return
        ledger = Ledger()
        ledger.apply(JobAdmitted(step, submission.stages, submission.options, b""))
        self._owner.take(wire.StepKnown(step, encode_ledger(ledger, step)))
        for task, spec in enumerate(specs):
            worker = f"worker-{task % (self._slots // SLOTS_PER_WORKER)}"
            result = self._result_of(spec)
            encoded = msgspec.msgpack.encode(result)
            record = AttemptCommitted(step, 0, task, 1, worker, result.bytes_out, 1, {}, encoded)
            self._owner.take(wire.AttemptStarted(AttemptId(step, 0, task, 1), worker, False, worker))
            self._owner.take(wire.RecordWritten(encode_record(record)))

    def _result_of(self, spec):
        from mrcore.engine.spec import RunSource, ShuffleWrite, TaskResult

        size = sum(span.stop - span.start for span in spec.spans) or FILE_BYTES
        rows = size // 100
        result = TaskResult(spec.task, b"", size, size, rows, rows, "0" * 16, payload=size, raw_bytes=size)
        fields = {"keys": spec.source.keys if isinstance(spec.source, RunSource) else None, "types": ("text",)}
        fields["sizes"] = tuple([(span.stop - span.start) // 100 for span in spec.spans]) or (rows, 0)
        if isinstance(spec.target, ShuffleWrite):
            partitions = spec.target.partitions
            if count := spec.target.samples * 3 // 2:  # a task keeps between once and twice the number
                keys = self._generator.randbytes(16 * count)
                fields["samples"] = tuple(
                    [(at * partitions // count, keys[16 * at : 16 * at + 16], size // count) for at in range(count)]
                )
            if spec.target.buckets is not None and spec.target.reports_sizes:
                fields["sizes"] = (size // partitions,) * partitions
        return msgspec.structs.replace(result, **fields)


def simulate(slots: int) -> SimulatedLink:
    """Leads all jobs of this process to a simulated coordinator."""
    from mrcore.distributed.driver import cluster_place
    from mrcore.distributed.driver.driver_job import Cluster
    from mrcore.distributed.driver.task_packer import TaskPacker

    link = SimulatedLink(slots)
    pack = TaskPacker.pack

    def pack_and_keep(packer, specs, *arguments, **options):
        stage, payload, paths = pack(packer, specs, *arguments, **options)
        link.specs[payload.tasks[0].name] = specs
        return stage, payload, paths

    TaskPacker.pack = pack_and_keep
    cluster_place.cluster_at = lambda place: Cluster(link.open, None)
    return link


def main(job: str, source: str, slots: str) -> None:
    link = simulate(int(slots))
    left = Path(source, "left")
    right = Path(source, "right")
    cluster = mr.Cluster("simulated")
    with contextlib.suppress(Submitted):
        if job == "join":
            mr.read_jsonl(left).join(mr.read_jsonl(right), on="id").write_jsonl("out", executor=cluster)
        else:
            mr.read_jsonl([left, right]).dedup(near=0.8).write_like("out", executor=cluster)
    if not link.is_submitted:
        raise SystemExit("the job has ended without a step that writes")
    print(sum(link.steps))


if __name__ == "__main__":
    main(*sys.argv[1:])
