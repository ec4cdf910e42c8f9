#!/usr/bin/env python3
"""Times ``mrcore streaming`` beside a shell pipeline and Hadoop's local mode.

    tests/stages/hadoop/install DIR
    benchmarks/jobs/bench_streaming.py --hadoop DIR/hadoop-streaming [JOB ...]

wordcount  two Python scripts, against `mapper | mrcore sort -s -t TAB -k1,1 | reducer` and Hadoop
cat        cat as mapper and reducer, against the same

The input is Zipf text. Each program is a new process, so start-up counts, and they run in turns. A ratio is the median
over the rounds of the peer's time divided by mrcore's: above 1, mrcore is faster. Processor time is that of all
processes. The script exits with 1 if a program fails or the outputs differ. A missed bound is no failure.
"""

from __future__ import annotations

import argparse
import json
import shlex
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any, NamedTuple

import xxhash

from mrcore.base.config import MIB
from mrcore.bench.measure import Usage, environment, interleaved, measure, prepare, tail_of

HERE = Path(__file__).resolve().parent
MRCORE = [sys.executable, "-P", "-m", "mrcore"]


class Job(NamedTuple):
    """Two programs, and the peers that run them."""

    mapper: str
    reducer: str
    peers: tuple[str, ...]


def script(name: str) -> str:
    return shlex.join([sys.executable, str(HERE / name)])


JOBS = {
    "wordcount": Job(script("streaming_mapper.py"), script("streaming_reducer.py"), ("pipeline", "Hadoop")),
    "cat": Job("cat", "cat", ("pipeline", "Hadoop")),
}


def command_of(side: str, job: Job, arguments: argparse.Namespace) -> list[str]:
    """Returns a command that reads the file ``in``, and writes ``out/part-00000``."""
    workers = ["-j", str(arguments.workers)] if arguments.workers else []
    options = ["-input", "in", "-output", "out", "-mapper", job.mapper, "-reducer", job.reducer]
    if side == "mrcore":
        return [*MRCORE, "streaming", *options, *workers]
    if side == "Hadoop":
        java = ["java", "-XX:-UsePerfData", "--class-path", f"{arguments.hadoop.resolve()}/*"]
        folders = [
            "-D",
            "hadoop.tmp.dir=${user.dir}/tmp",
            "-D",
            "mapreduce.jobtracker.staging.root.dir=${user.dir}/tmp",
        ]
        return [*java, "org.apache.hadoop.streaming.HadoopStreaming", *folders, *options]
    sort = shlex.join([*MRCORE, "sort", "-s", "-t", "\t", "-k1,1", *workers])
    return ["bash", "-o", "pipefail", "-c", f"mkdir out; {job.mapper} <in | {sort} | {job.reducer} >out/part-00000"]


def run(side: str, command: list[str], work: Path, touch_mib: int) -> tuple[Usage, str]:
    """Returns what a command used, and the digest of its output."""
    (work / "tmp").mkdir()
    variables = environment(work / "tmp")
    variables.pop("PYTHONUNBUFFERED", None)  # with it, each print is a system call
    prepare([work / "in"], touch_mib * MIB)
    with (work / "errors").open("wb") as errors:
        usage = measure(command, cwd=work, env=variables, stdout=subprocess.DEVNULL, stderr=errors)
    if usage.status:
        sys.exit(f"{side} ended with status {usage.status}: {tail_of(work / 'errors')}")
    digest = xxhash.xxh3_64()
    with (work / "out" / "part-00000").open("rb") as part:
        for line in part:
            # Only a pipeline leaves a key without a value as it is.
            digest.update(line[:-1] + b"\t\n" if side == "pipeline" and b"\t" not in line else line)
    for name in "out", "tmp":
        shutil.rmtree(work / name)
    return usage, digest.hexdigest()


def compare(name: str, arguments: argparse.Namespace, work: Path) -> list[dict[str, Any]]:
    """Prints the times of a job. Returns the runs as ``--json`` has them; none if the outputs differ."""
    job = JOBS[name]
    sides = ["mrcore", *(peer for peer in job.peers if peer != "Hadoop" or arguments.hadoop)]
    usages: dict[str, list[Usage]] = {side: [] for side in sides}
    digests = set()
    for side in interleaved(sides, arguments.pairs):
        usage, digest = run(side, command_of(side, job, arguments), work, arguments.touch_mib)
        usages[side].append(usage)
        digests.add(digest)
    for side, runs in usages.items():
        cpu_s = statistics.median(usage.cpu_s for usage in runs)
        wall_s = statistics.median(usage.seconds for usage in runs)
        line = f"{name:10} {side:9} processor {cpu_s:6.2f} s   wall {wall_s:6.2f} s"
        if side != "mrcore":
            pairs = list(zip(runs, usages["mrcore"], strict=True))
            cpu_ratio = statistics.median(theirs.cpu_s / ours.cpu_s for theirs, ours in pairs)
            wall_ratio = statistics.median(theirs.seconds / ours.seconds for theirs, ours in pairs)
            line += f"   ratios: processor {cpu_ratio:.2f}, wall {wall_ratio:.2f}"
        print(line, flush=True)
    print(f"{name:10} outputs {'are equal' if len(digests) == 1 else 'DIFFER'}: {', '.join(sorted(digests))}")
    if len(digests) > 1:
        return []
    runs = {side: [asdict(usage) for usage in usages[side]] for side in sides}
    return [{"case": name, "peer": peer, "ours": runs["mrcore"], "theirs": runs[peer]} for peer in sides[1:]]


def write_text(path: Path, size_bytes: int) -> None:
    generator = path.with_name("zipf")
    subprocess.run(["cc", "-std=c23", "-O2", "-o", generator, HERE.parent / "corpora" / "zipf.c"], check=True)
    with path.open("wb") as file:
        subprocess.run([generator, str(size_bytes), "1"], stdout=file, check=True)


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("jobs", nargs="*", metavar="JOB", help="default: all")
    parser.add_argument("--mib", type=float, default=64, help="size of the input (default: 64)")
    parser.add_argument("--pairs", type=int, default=3, help="rounds (default: 3)")
    parser.add_argument("--workers", type=int, help="of mrcore streaming and mrcore sort (default: cores)")
    parser.add_argument("--hadoop", type=Path, metavar="DIR", help="its jars; without them, Hadoop is left out")
    parser.add_argument("--touch-mib", type=int, default=1024, help="memory to touch before a run (default: 1024)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the paired runs to this file")
    arguments = parser.parse_args(words)
    if unknown := [name for name in arguments.jobs if name not in JOBS]:
        parser.error(f"no job is called {', '.join(unknown)}: choose among {', '.join(JOBS)}")
    with tempfile.TemporaryDirectory() as folder:
        write_text(Path(folder, "in"), int(arguments.mib * MIB))
        by_job = [compare(name, arguments, Path(folder)) for name in arguments.jobs or JOBS]
    if arguments.json:
        arguments.json.write_text(json.dumps([comparison for of_job in by_job for comparison in of_job]))
    return 0 if all(by_job) else 1


if __name__ == "__main__":
    sys.exit(main())
