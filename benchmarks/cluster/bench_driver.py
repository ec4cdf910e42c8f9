#!/usr/bin/env python3
"""Measures what a driver spends on very many files, and on jobs of a cluster that is far larger than this machine.

    benchmarks/cluster/bench_driver.py files [--files N]
    benchmarks/cluster/bench_driver.py scale [--terabytes N] [--slots N] [JOB...]

``files`` groups the rows of small local files, with two workers, and counts the processor time of the driver alone.

``scale`` plans a job and submits all of its steps. The input is hard links to one file. A simulated coordinator commits
every task at once, with a result as large as a real one: as many key samples and partition sizes as the spec asks for.
The driver's own code handles these. The run ends when the step that writes the output is submitted. Time and memory
include the simulation's.

Each job runs in a process of its own.
"""

import argparse
import contextlib
import gzip
import json
import os
import random
import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import msgspec

import mrcore as mr

FILE_BYTES = 256 << 20
FORMATS = ("csv", "jsonl", "jsonl.gz", "parquet")
SLOTS_PER_WORKER = 32


# ---- many files


def write_small_files(folder: Path, extension: str, count: int) -> None:
    rows = [{"id": number, "user": f"u{number % 7}", "amount": number * 1.5} for number in range(10)]
    if extension == "parquet":
        mr.from_dicts(rows).write_parquet(folder / "model.parquet")
        content = (folder / "model.parquet").read_bytes()
    elif extension == "csv":
        content = ("id,user,amount\n" + "".join("{id},{user},{amount}\n".format(**row) for row in rows)).encode()
    else:
        content = "".join(json.dumps(row) + "\n" for row in rows).encode()
        content = gzip.compress(content) if extension.endswith(".gz") else content
    (folder / extension).mkdir()
    for number in range(count):
        (folder / extension / f"{number:07}.{extension}").write_bytes(content)


def group_small_files(folder: Path, extension: str, count: int) -> str:
    read = {"csv": mr.read_csv, "parquet": mr.read_parquet}.get(extension, mr.read_jsonl)
    start = time.process_time()
    groups = read(folder / extension).group_by("user").agg(rows=mr.len()).collect(executor=mr.Local(workers=2))
    seconds = time.process_time() - start
    assert sum(group["rows"] for group in groups) == 10 * count
    return f"{1000 * seconds / count:.3f} ms for each file"


# ---- a large cluster


class Submitted(BaseException):
    """The step that writes the output has reached the coordinator."""


class SimulatedLink:
    """Takes the place of a driver's connection to the coordinator.

    Attributes:
        steps: of each step, its number of tasks.
        sent_bytes: of all blobs and submissions.
    """

    def __init__(self, slots: int) -> None:
        self._slots = slots
        self._generator = random.Random(1)
        self.specs = {}  # by the name of the blob that has them
        self.steps = []
        self.is_submitted = False
        self.sent_bytes = 0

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
        from mrcore.distributed.driver.submissions import blobs_of, encode_submission

        specs = self.specs.pop(submission.payload.tasks[0].name, None)
        if specs is not None:
            self.steps.append(len(specs))
            self.sent_bytes += len(encode_submission(submission))
            self.sent_bytes += sum(blob.size for blob in blobs_of(submission.payload))
            self._loop.soon(lambda: self._commit_all(step, submission, specs))

    def _commit_all(self, step, submission, specs) -> None:
        from mrcore.ids import AttemptId
        from mrcore.scheduler.ledger import Ledger, encode_ledger
        from mrcore.scheduler.records import AttemptCommitted, JobAdmitted, encode_record
        from mrcore.wire import driver_messages as wire

        if getattr(specs[0].target, "is_result", False) or getattr(specs[0].target, "is_list", False):
            self.is_submitted = True
            self._owner.stuck(Submitted())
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


def write_large_input(folder: Path, terabytes: float) -> None:
    generator = random.Random(1)
    with (folder / "model.jsonl").open("w") as file:
        while file.tell() < FILE_BYTES:
            rows = [{"id": generator.getrandbits(40), "text": generator.randbytes(40).hex()} for _ in range(10_000)]
            file.writelines(json.dumps(row) + "\n" for row in rows)
    for side in ("left", "right"):
        (folder / side).mkdir()
        for number in range(round(terabytes * 1e12 / FILE_BYTES / 2)):
            os.link(folder / "model.jsonl", folder / side / f"{side}-{number:06}.jsonl")


def sort_lines(folder: Path, output: Path) -> None:
    from mrcore.cli.main import main

    files = [str(path) for path in folder.glob("*/*-??????.jsonl")]
    main(["sort", *files, "-o", f"{output}/", "--executor", "cluster", "--coordinator", "simulated"])


def large_jobs(folder: Path, cluster: mr.Cluster) -> dict:
    left = folder / "left"
    right = folder / "right"
    output = folder / f"output-{os.getpid()}"
    how = {"executor": cluster}
    return {
        "dedup": lambda: mr.read_jsonl([left, right]).dedup().write_like(output, **how),
        "near-dedup": lambda: mr.read_jsonl([left, right]).dedup(near=0.8).write_like(output, **how),
        "join": lambda: mr.read_jsonl(left).join(mr.read_jsonl(right), on="id").write_jsonl(output, **how),
        "sort": lambda: mr.read_jsonl([left, right]).sort_by("id").write_jsonl(output, **how),
        "line-sort": lambda: sort_lines(folder, output),
        "group-by": lambda: mr.read_jsonl([left, right]).group_by("id").agg(n=mr.len()).write_jsonl(output, **how),
    }


def submit_large_job(folder: Path, name: str, slots: int) -> str:
    link = simulate(slots)
    start = time.perf_counter()
    with contextlib.suppress(Submitted):  # the command catches it
        large_jobs(folder, mr.Cluster("simulated"))[name]()
    assert link.is_submitted, "the job has ended without a step that writes"
    seconds = time.perf_counter() - start
    peak_mib = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10
    tasks = ", ".join(f"{count:,}" for count in link.steps)
    return f"{seconds:.1f} s, {peak_mib} MiB, {link.sent_bytes / 1e6:.0f} MB sent; steps of {tasks} tasks"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mode", choices=("files", "scale"))
    parser.add_argument("jobs", nargs="*", metavar="JOB", help="formats or jobs (default: all)")
    parser.add_argument("--files", type=int, default=100_000)
    parser.add_argument("--terabytes", type=float, default=10)
    parser.add_argument("--slots", type=int, default=3200)
    parser.add_argument("--in", dest="folder", type=Path, help=argparse.SUPPRESS)
    arguments = parser.parse_intermixed_args()
    if arguments.folder is not None:
        (name,) = arguments.jobs
        if arguments.mode == "files":
            print(f"{name}: {group_small_files(arguments.folder, name, arguments.files)}")
        else:
            print(f"{name}: {submit_large_job(arguments.folder, name, arguments.slots)}")
        return
    with tempfile.TemporaryDirectory() as tmp:
        folder = Path(tmp)
        names = arguments.jobs or (FORMATS if arguments.mode == "files" else large_jobs(folder, mr.Cluster()))
        if arguments.mode == "scale":
            write_large_input(folder, arguments.terabytes)
        for name in names:
            if arguments.mode == "files":
                write_small_files(folder, name, arguments.files)
                os.sync()
            options = [f"--files={arguments.files}", f"--slots={arguments.slots}", f"--in={folder}"]
            subprocess.run([sys.executable, __file__, arguments.mode, name, *options], check=True)


if __name__ == "__main__":
    main()
