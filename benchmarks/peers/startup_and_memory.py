"""Jobs about mrcore alone: its start-up, and its memory under a budget."""

import sys
from pathlib import Path

from benchmarks.peers import job_commands
from benchmarks.peers.harness.paired_runs import Run
from benchmarks.peers.harness.session import Bench, Comparison, Corpus, comparison, print_header, print_row, spread
from mrcore.base.config import MIB
from mrcore.bench.measure import interleaved

STARTUP_RUNS = 20
BUDGETS_MIB = (128, 20)

# What a job under a memory budget may take: a tenth more, and the interpreter and libraries of each process.
BUDGET_SHARE = 1.1
PROCESS_BYTES = 32 * MIB

SMALL_QUERY = """\
import sys, mrcore as mr
mr.read_csv(sys.argv[1]).filter(mr.col("v") > 0).group_by("k").agg(mr.col("v").sum()).collect()
"""


def play_startup(bench: Bench, corpus: Corpus) -> list[Comparison]:
    """Short runs in turns. Nothing is touched before them: their memory is a few megabytes."""
    mrcore = bench.options.mrcore
    python = python_of(mrcore)
    table = bench.laboratory.work / "small.csv"
    table.write_text("k,v\n" + "".join(f"{row % 10},{row}\n" for row in range(1000)))
    programs = {
        "python": [python, "-c", "pass"],
        "help": [mrcore, "--help"],
        "wordcount": [mrcore, "wordcount", str(corpus.path)],
        "query": [python, "-P", "-c", SMALL_QUERY, str(table)],
    }
    runs: dict[str, list[Run]] = {name: [] for name in programs}
    for name in interleaved(list(programs), STARTUP_RUNS):
        runs[name].append(bench.laboratory.time(job_commands.fixed(name, programs[name])))
    print_header("program", f"ms, median of {STARTUP_RUNS} (range)")
    for name in programs:
        print_row(name, spread([run.seconds * 1000 for run in runs[name]]))
    return [comparison(name, runs[name]) for name in programs]


def python_of(mrcore: str) -> str:
    """The interpreter that stands beside the program, or else ours."""
    beside = Path(mrcore).with_name("python")
    return str(beside) if beside.exists() else sys.executable


def play_memory(bench: Bench, corpus: Corpus) -> list[Comparison]:
    """The peak of all processes together, against what the budget allows them. The answers must be equal."""
    print_header("program", "seconds", "peak MiB of all processes", "processes then", "allowed MiB")
    runs = {}
    for budget_mib in BUDGETS_MIB:
        make = job_commands.to_directory(job_commands.WORD_COUNT, 2, "--memory", f"{budget_mib}MiB", is_watched=True)
        subject = make(bench.options.mrcore, corpus.path)
        run = bench.laboratory.run(subject)
        runs[f"{budget_mib}MiB"] = run
        allowed_mib = budget_mib * BUDGET_SHARE + PROCESS_BYTES * run.processes / MIB
        peak_mib = run.memory_bytes / MIB
        print_row(subject.name, f"{run.seconds:.2f}", f"{peak_mib:.0f}", f"{run.processes}", f"{allowed_mib:.0f}")
    bench.failed |= len({run.answer for run in runs.values()}) > 1
    return [comparison(budget, [run]) for budget, run in runs.items()]
