#!/usr/bin/env python3
"""Times two builds of mrcore against each other, by the protocol of paired_runs.py: did a change make it slower?

    compare_jobs.py BEFORE AFTER [JOB...] [--corpora DIR] [--work DIR] [--pairs N] [--touch GIB]

BEFORE and AFTER are two ``mrcore`` programs, each installed in an environment of its own. The ratios say how much of
the time before it takes now: above 1 it became faster. A job whose processor time or wall time has a median just below
the bound is timed in ten more pairs, and both medians are printed. The exit status is 1 when one is below the bounds,
or an output is not the same bytes.
"""

import argparse
import os
import statistics
import subprocess
import sys
from pathlib import Path

from xxhash import xxh3_64

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.peers.compare import ROOT, find_corpus
from benchmarks.peers.harness.paired_runs import Laboratory, Pairs, Subject, SubjectError, laboratory
from benchmarks.peers.job_commands import PYTHON_JOBS

HERE = Path(__file__).resolve().parent
CPU_LEAST = 0.98
WALL_LEAST = 0.95
DOUBTFUL_LEAST = 0.95
MORE_PAIRS = 10
TO_PARQUET = HERE.parent / "corpora" / "to_parquet.py"
EMPTY_FILES = 1000

GROUPS = ("aggregate", "--by", "k", "--agg", "count,sum:v,max:n")

JOBS = {  # corpus, arguments before its path
    "zipf": ("zipf-1g", ("wordcount",)),
    "kernel-source": ("linux-1g", ("wordcount",)),
    "distinct": ("distinct-512m", ("wordcount",)),
    "sort": ("lines-1g", ("sort",)),
    "index": ("tree-25k", ("index",)),
    "bigrams": ("zipf-256m", ("ngrams", "-n", "2")),
    "csv-groups": ("rows-20m", GROUPS),
    "jsonl-groups": ("jsonl-20m", GROUPS),
    "parquet-groups": ("rows-20m", GROUPS),
    "python-wordcount": ("zipf-256m", ("run", str(PYTHON_JOBS / "mrcore_wordcount.py"))),
    "python-groupby": ("pairs-282m", ("run", str(PYTHON_JOBS / "mrcore_groupby.py"))),
    "python-index": ("tree-25k", ("run", f"{PYTHON_JOBS / 'mrcore_index.py'}:Lists")),
    "python-mean": ("pairs-282m", ("run", f"{HERE / 'aggregate_jobs.py'}:Mean")),
    "python-sum": ("pairs-282m", ("run", f"{HERE / 'aggregate_jobs.py'}:Sum")),
    "empty-tasks": ("", ("run", str(HERE / "empty_job.py"), "--split", "file")),
}


def main() -> int:
    """Times the jobs that are named, or all."""
    parser = argparse.ArgumentParser(description="Time two builds of mrcore against each other.")
    add = parser.add_argument
    add("before", metavar="BEFORE", help="an mrcore program")
    add("after", metavar="AFTER", help="another one")
    add("jobs", nargs="*", metavar="JOB", help=f"of {', '.join(JOBS)} (all)")
    add("--corpora", type=Path, metavar="DIR", default=ROOT / "corpora", help="made here when missing (%(default)s)")
    add("--work", type=Path, metavar="DIR", help="where outputs and temporary files go (the system's place for them)")
    add("--pairs", type=int, metavar="N", default=5, help="timed pairs a job (%(default)s)")
    add("--touch", type=float, metavar="GIB", default=8, help="memory touched before every run (%(default)s)")
    options = parser.parse_args()
    if unknown := sorted({*options.jobs} - {*JOBS}):
        parser.error(f"no job is called {', '.join(unknown)}")
    failed = False
    print("| job | pairs | before / after, processor time | before / after, wall | before s | after s |", flush=True)
    print("| --- | --- | --- | --- | --- | --- |", flush=True)
    with laboratory(options.work, int(options.touch * 1024), 600) as room:
        for name in options.jobs or JOBS:
            corpus, arguments = JOBS[name]
            source = find_corpus(options.corpora, corpus).path if corpus else empty_files(room.work)
            if name.startswith("parquet"):
                made = subprocess.run([sys.executable, "-P", TO_PARQUET, source], check=True, stdout=subprocess.PIPE)
                source = Path(os.fsdecode(made.stdout.rstrip(b"\n")))
            builds = [subject(program, arguments, source) for program in (options.before, options.after)]
            try:
                failed |= not compare(room, name, builds[0], builds[1], options.pairs)
            except SubjectError as error:
                print(f"\n**{error}**\n", flush=True)
                failed = True
    return int(failed)


def empty_files(work: Path) -> Path:
    """A folder with as many files as there are to be tasks of nothing."""
    folder = work / "empty-files"
    folder.mkdir()
    for number in range(EMPTY_FILES):
        (folder / f"{number:04d}").touch()
    return folder


def subject(program: str, arguments: tuple[str, ...], source: Path) -> Subject:
    """One build at one job."""
    path = os.path.abspath(program)
    return Subject(path, lambda output: [path, *arguments, "-j", "2", "-o", str(output), str(source)], source, digest)


def digest(program: Path, output: Path, source: Path) -> str:  # as a Reader of an answer
    """XXH3-64 of a file, or of the part files in their order."""
    check = xxh3_64()
    for part in sorted(output.glob("part-*")) if output.is_dir() else [output]:
        check.update(part.read_bytes())
    return check.hexdigest()


def compare(room: Laboratory, name: str, before: Subject, after: Subject, count: int) -> bool:
    """Prints a line of the table, and another with more pairs where the first leaves a doubt; whether all is well."""
    pairs = room.pairs(after, before, count)
    cpu, wall = show(name, pairs)
    if DOUBTFUL_LEAST <= cpu < CPU_LEAST or DOUBTFUL_LEAST <= wall < CPU_LEAST:
        cpu, wall = show(name, room.pairs(after, before, MORE_PAIRS))
    if len(pairs.answers()) > 1:
        print(f"\n**{name}: the outputs are not the same bytes**\n", flush=True)
        return False
    return cpu >= CPU_LEAST and wall >= WALL_LEAST


def show(name: str, pairs: Pairs) -> tuple[float, float]:
    """The line; medians of both ratios."""
    cpu = [before.cpu_s / after.cpu_s for after, before in zip(pairs.a, pairs.b, strict=True)]
    ratios = [f"{statistics.median(found):.3f} ({min(found):.2f}-{max(found):.2f})" for found in (cpu, pairs.ratios())]
    seconds = [f"{statistics.median(run.seconds for run in runs):.2f}" for runs in (pairs.b, pairs.a)]
    print(f"| {' | '.join([name, str(len(cpu)), *ratios, *seconds])} |", flush=True)
    return statistics.median(cpu), pairs.ratio()


if __name__ == "__main__":
    sys.exit(main())
