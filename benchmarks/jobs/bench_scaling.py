#!/usr/bin/env python3
"""Estimates how jobs scale on a machine with few cores, from counts of tasks and from processor time.

    bench_scaling.py [WORKLOAD...] --mib 100,1000 --workers 2,64

Prints a row for each workload, input size and number of workers. The serial share is the processor time of the driver
plus the duration of every phase that has one task, divided by the processor time of all processes. Inputs come from the
generators of the corpora. The exit status is 1 if a job fails or its output depends on the number of workers.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.corpora.documents import write_documents, write_lines
from benchmarks.peers.answer_checks import readers
from benchmarks.peers.compare import default_mrcore
from benchmarks.peers.harness.paired_runs import BENCHMARKS, compile_c
from benchmarks.peers.harness.session import Comparison, print_header, print_row
from benchmarks.peers.job_commands import GROUP, PYTHON_JOBS
from benchmarks.peers.query_suites.comparison import RUN_MRCORE
from benchmarks.peers.startup_and_memory import python_of
from mrcore.base.config import MIB
from mrcore.bench import machine
from mrcore.bench.measure import environment, files_in, measure, prepare

CSV_ROW_BYTES = {"csv": 20.16, "users": 25.16}  # the means of the forms of rows.c


@dataclass(frozen=True, slots=True)
class Workload:
    generator: str  # in benchmarks/corpora
    seed: int  # that of its corpora
    command: Callable[[str, Path, str], list[str | Path]]  # of the program, the input and the number of workers
    output: str = "output"
    document_files: int = 0  # into which the generated text is cut; 0: the job reads the text itself
    is_compressed: bool = False  # whether these files are in gzip
    row_form: str = "csv"  # of rows.c


@dataclass(frozen=True, slots=True)
class Profile:
    """What one run took."""

    seconds: float
    cpu_s: float
    driver_cpu_s: float
    one_task_phases_s: float
    phases: list[tuple[str, int]]  # names, and numbers of tasks
    digest: str

    @property
    def serial_share(self) -> float:
        return (self.driver_cpu_s + self.one_task_phases_s) / self.cpu_s


Profiles = dict[tuple[int, int], Profile]  # by MiB of input and number of workers


def count_words(mrcore: str, source: Path, workers: str) -> list[str | Path]:
    return [mrcore, "wordcount", source, "-j", workers, "-o", "output"]


def count_words_of_documents(mrcore: str, source: Path, workers: str) -> list[str | Path]:
    return [*count_words(mrcore, source, workers), "--field", "text"]


def count_words_in_python(mrcore: str, source: Path, workers: str) -> list[str | Path]:
    return [mrcore, "run", PYTHON_JOBS / "mrcore_wordcount.py", source, "-j", workers, "-o", "output"]


def sort_lines(mrcore: str, source: Path, workers: str) -> list[str | Path]:
    return [mrcore, "sort", source, f"--parallel={workers}", "-o", "output"]


def group_rows(mrcore: str, source: Path, workers: str) -> list[str | Path]:
    return [mrcore, *GROUP, source, "-j", workers, "-o", "output.csv"]


def sort_rows(mrcore: str, source: Path, workers: str) -> list[str | Path]:
    return [python_of(mrcore), RUN_MRCORE, "mixed", "sort", "output.csv", workers, f"rows={source}"]


def sort_to_parquet(mrcore: str, source: Path, workers: str) -> list[str | Path]:
    return [mrcore, "convert", source, "--sort", "text,id", "--single", "-j", workers, "-o", "output.parquet"]


def remove_duplicates(mrcore: str, source: Path, workers: str) -> list[str | Path]:
    return [mrcore, "dedup", source, "-j", workers, "-o", "output/"]


def remove_near_duplicates(mrcore: str, source: Path, workers: str) -> list[str | Path]:
    return [*remove_duplicates(mrcore, source, workers), "--near"]


WORKLOADS = {
    "zipf": Workload("zipf", 1, count_words),
    "gzip": Workload("zipf", 1, count_words_of_documents, document_files=64, is_compressed=True),
    "python": Workload("zipf", 1, count_words_in_python),
    "distinct": Workload("distinct", 3, count_words),
    "sort": Workload("lines", 9, sort_lines),
    "groups": Workload("rows", 6, group_rows, "output.csv", row_form="users"),
    "sort_by": Workload("rows", 6, sort_rows, "output.csv"),
    "dedup": Workload("zipf", 1, remove_duplicates, document_files=64),
    "dedup_file": Workload("zipf", 1, remove_duplicates, document_files=1),
    "dedup_lines": Workload("lines", 9, remove_duplicates, document_files=64),
    "dedup_lines_file": Workload("lines", 9, remove_duplicates, document_files=1),
    "sort_parquet": Workload("zipf", 1, sort_to_parquet, "output.parquet", document_files=64),
    "near": Workload("zipf", 1, remove_near_duplicates, document_files=64),
}


def main() -> int:
    options = parse_options()
    print(f"- machine: {machine.describe()}\n")
    print_header(
        "workload",
        "MiB",
        "workers",
        "tasks by phase",
        "seconds",
        "CPU s",
        "driver, CPU s",
        "phases of one task, s",
        "serial share",
        "CPU / that of the first workers",
        "seconds / those of the first size",
    )
    profiles = {name: play(name, options) for name in options.workloads or WORKLOADS}
    if options.json:
        options.json.write_text(json.dumps([entry for name in profiles for entry in figures_of(name, profiles[name])]))
    differ = [name for name in profiles if depends_on_workers(profiles[name])]
    if differ:
        print(f"bench_scaling.py: the output depends on the number of workers: {', '.join(differ)}", file=sys.stderr)
    return int(bool(differ))


def parse_options() -> argparse.Namespace:
    def numbers(text: str) -> list[int]:
        return [int(word) for word in text.split(",")]

    parser = argparse.ArgumentParser(description="Count tasks and processor time by input size and workers.")
    add = parser.add_argument
    add("workloads", nargs="*", metavar="WORKLOAD", help=f"{', '.join(WORKLOADS)} (all)")
    add("--mib", type=numbers, metavar="LIST", default="1024", help="input sizes (%(default)s)")
    add("--workers", type=numbers, metavar="LIST", default="2,64", help="(%(default)s)")
    add("--runs", type=int, metavar="N", default=3, help="a row shows the run of median time (%(default)s)")
    add("--touch", type=int, metavar="GIB", default=0, help="memory to touch before each run, as in compare.py (0)")
    add("--work", type=Path, metavar="DIR", help="for inputs and outputs (the temporary directory)")
    add("--mrcore", type=os.path.abspath, metavar="PATH", default=default_mrcore(), help="the program (%(default)s)")
    add("--json", type=Path, metavar="FILE", help="also write the figures to this file")
    options = parser.parse_args()
    if unknown := sorted({*options.workloads} - {*WORKLOADS}):
        parser.error(f"no workload is called {', '.join(unknown)}")
    return options


def play(name: str, options: argparse.Namespace) -> Profiles:
    """Prints the rows of a workload, and returns its runs of median time."""
    workload = WORKLOADS[name]
    found = dict[tuple[int, int], Profile]()
    for mib in options.mib:
        with tempfile.TemporaryDirectory(prefix="mrcore-scaling-", dir=options.work) as work:
            source = generate(workload, mib, Path(work).resolve())
            for workers in options.workers:
                runs = [profile(workload, options, source, workers) for _ in range(options.runs)]
                run = sorted(runs, key=lambda run: run.seconds)[len(runs) // 2]
                found[mib, workers] = run
                print_row(
                    name,
                    f"{mib}",
                    f"{workers}",
                    ", ".join(f"{phase} {tasks}" for phase, tasks in run.phases),
                    *(f"{value:.2f}" for value in (run.seconds, run.cpu_s, run.driver_cpu_s, run.one_task_phases_s)),
                    f"{run.serial_share:.1%}",
                    f"{run.cpu_s / found[mib, options.workers[0]].cpu_s:.2f}",
                    f"{run.seconds / found[options.mib[0], workers].seconds:.2f}",
                )
    return found


def depends_on_workers(profiles: Profiles) -> bool:
    """Returns whether an input gave different outputs."""
    return len({(mib, run.digest) for (mib, _), run in profiles.items()}) > len({mib for mib, _ in profiles})


def figures_of(name: str, profiles: Profiles) -> Iterator[Comparison]:
    """Yields each run, with its processor time as a multiple of that with the fewest workers."""
    fewest = min(workers for _, workers in profiles)
    for (mib, workers), run in profiles.items():
        figures = {"seconds": run.seconds, "cpu_s": run.cpu_s, "cpu_factor": run.cpu_s / profiles[mib, fewest].cpu_s}
        figures |= {"driver_percent": 100 * run.driver_cpu_s / run.cpu_s, "serial_percent": 100 * run.serial_share}
        yield {"case": f"{name}/{mib}/{workers}", "peer": None, "ours": [figures], "theirs": []}


def generate(workload: Workload, mib: int, work: Path) -> Path:
    program = work / workload.generator
    is_csv = workload.generator == "rows"
    compile_c(program, BENCHMARKS / "corpora" / f"{workload.generator}.c")
    size = [workload.row_form, f"{mib * MIB / CSV_ROW_BYTES[workload.row_form]:.0f}"] if is_csv else [f"{mib * MIB}"]
    source = work / ("input.csv" if is_csv else "input.txt")
    with source.open("wb") as out:
        subprocess.run([program, *size, str(workload.seed)], stdout=out, check=True)
    if workload.document_files:
        write = write_lines if workload.generator == "lines" else write_documents
        write(source, work / "input", workload.document_files)
        source.unlink()
        if workload.is_compressed:
            subprocess.run(["gzip", "--fast", "--recursive", work / "input"], check=True)
        return work / "input"
    return source


def profile(workload: Workload, options: argparse.Namespace, source: Path, workers: int) -> Profile:
    prepare(files_in(source), options.touch << 30)
    with tempfile.TemporaryDirectory(dir=source.parent) as name:
        folder = Path(name)
        command = workload.command(options.mrcore, source, str(workers))
        # The shares are those of worker processes. Threads would count as part of the driver.
        used = measure(command, cwd=folder, env=environment(folder) | {"XDG_STATE_HOME": name, "MRCORE_THREADS": "0"})
        if used.status:
            raise SystemExit(f"bench_scaling.py: exit status {used.status}: {' '.join(map(str, command))}")
        digest = readers.read_bytes(folder, folder / workload.output, source).hash_sum
        return Profile(used.seconds, used.cpu_s, used.root_cpu_s, *read_phases(folder), digest)


def read_phases(state: Path) -> tuple[float, list[tuple[str, int]]]:
    """From the job history: how long the phases of one task ran, without their syncs, and all phases."""
    files = state.glob("mrcore/jobs/*/events.jsonl")
    events = [json.loads(line) for file in files for line in file.read_text().splitlines()]
    phases = [event for event in events if event["event"] == "phase"]
    serial = tuple(f"{phase['step']}.{phase['stage']}." for phase in phases if phase["tasks"] == 1)
    ends = [event for event in events if event["event"] == "end" and event["attempt"].startswith(serial)]
    serial_ns = sum(end - start for event in ends for name, start, end in event.get("spans", ()) if name == "run")
    return serial_ns / 1e9, [(phase["name"], phase["tasks"]) for phase in phases]


if __name__ == "__main__":
    sys.exit(main())
