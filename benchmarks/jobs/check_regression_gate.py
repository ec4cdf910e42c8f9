#!/usr/bin/env python3
"""Counts the false alarms of ``mrcore bench --baseline``, and the planted regressions that it catches.

    benchmarks/jobs/check_regression_gate.py TEXT [--comparisons 20] [--side-by-side]

One baseline is measured for a word count in Python. It is then compared with the same code, and with three changed
versions, in turns. With --side-by-side, each comparison runs the unchanged job again instead. TEXT should take that job
about two seconds. The exit status is 1 if more than one comparison in twenty is a false alarm, or if a regression is
missed.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path
from typing import Any

JOB = """\
import mrcore as mr

ballast = b"x" * {ballast_bytes}


class Count(mr.MapReduce):
    encoding = "utf-8"

    def map(self, line, ctx):
        for _ in range(int({passes} + len(line) % 10 / 10)):  # on average, a fraction of a pass counts too
            words = [word.casefold().strip(".,") for word in line.split()]
        for word in words:
            yield word, 1

    def reduce(self, word, counts, ctx):
        if word != {lost_word!r}:
            yield word, sum(counts)
"""
UNCHANGED = {"ballast_bytes": 0, "passes": 1, "lost_word": None}
TRIAL_PASSES = 5


def bench(folder: Path, changes: dict[str, Any], *arguments: str | Path) -> dict[str, Any]:
    """Writes a version of the job to ``job.py``, runs a benchmark, and returns its last result."""
    (folder / "job.py").write_text(JOB.format(**UNCHANGED | changes))
    command = [sys.executable, "-P", "-m", "mrcore", "bench", "-q", "-o", "now", "--overwrite", *arguments]
    finished = subprocess.run(command, cwd=folder, capture_output=True, text=True)
    report = json.loads((folder / "now/bench.json").read_text()) if finished.returncode in (0, 1) else {}
    if not report or any("failure" in result for result in report["results"]):
        sys.exit(finished.stderr)
    (folder / "now/bench.json").rename(folder / "last.json")
    return report["results"][-1]


def passes_that_double(folder: Path, text: Path) -> float:
    """Returns how many passes over each line double the job's time, from runs in turns with the unchanged job."""
    (folder / "slower.py").write_text(JOB.format(**UNCHANGED | {"passes": TRIAL_PASSES}))
    jobs = ["--job", "unchanged=run job.py", "--job", "slower=run slower.py", "--repeat", "9", text]
    ratio = bench(folder, {}, *jobs)["summary"]["ratio"]["median"]
    return 1 + (TRIAL_PASSES - 1) / (ratio - 1)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("text", type=Path, help="UTF-8 text that has the word 'the'")
    parser.add_argument("--comparisons", type=int, default=20)
    parser.add_argument("--tolerance", default="40%,memory=20%")
    parser.add_argument(
        "--side-by-side", action="store_true", help="take turns with the unchanged job, as in the guide"
    )
    options = parser.parse_args()
    text = options.text.resolve()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        passes = passes_that_double(folder, text)
        job = ["--", "run", "job.py", str(text)]
        baseline = bench(folder, {}, *job)
        (folder / "last.json").rename(folder / "baseline.json")
        processes = baseline["setting"]["workers"] + 1  # each has its own ballast
        versions = {
            "identical code": ({}, None),
            "doubled time": ({"passes": passes}, "wall"),
            "doubled memory": (
                {"ballast_bytes": int(baseline["summary"]["memory_bytes"]["median"] / processes)},
                "memory",
            ),
            "one lost record": ({"lost_word": "the"}, "output"),
        }
        checks = ["--tolerance", options.tolerance, "--require-same-output"]
        if options.side_by_side:
            (folder / "unchanged.py").write_text(JOB.format(**UNCHANGED))
            checks += ["--job", "unchanged=run unchanged.py", "--job", "new=run job.py", str(text)]
        else:
            checks += ["--baseline", "baseline.json", *job]
        alarms = Counter[str]()
        for _ in range(options.comparisons):
            for title, (changes, expected) in versions.items():
                result = bench(folder, changes, *checks)
                regressions = result["baseline"]["regressions"]
                alarms[title] += bool(regressions) if expected is None else expected in regressions
                summary = result["summary"]
                time_ratio = 1 / summary["baseline_ratio"]["median"]
                memory_ratio = summary["memory_bytes"]["median"] / summary["baseline_memory_bytes"]["median"]
                print(f"{title}: {time_ratio:.2f} times the time, {memory_ratio:.2f} times the memory", *regressions)
    for title in versions:
        print(f"{title}: {alarms[title]} alarms in {options.comparisons} comparisons")
    false_alarms = alarms.pop("identical code")
    return int(20 * false_alarms > options.comparisons or min(alarms.values()) < options.comparisons)


if __name__ == "__main__":
    sys.exit(main())
