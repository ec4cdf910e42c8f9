#!/usr/bin/env python3
"""Counts the false alarms of ``mrcore bench --baseline``, and the planted regressions that it catches.

    benchmarks/jobs/check_regression_gate.py TEXT [--comparisons 20]

One baseline is measured for a word count in Python. It is then compared with the same code, and with three changed
versions, in turns. TEXT should take that job about two seconds. The exit status is 1 if more than one comparison in
twenty is a false alarm, or if a regression is missed.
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
        for _ in range({passes}):
            words = [word.casefold().strip(".,") for word in line.split()]
        for word in words:
            yield word, 1

    def reduce(self, word, counts, ctx):
        if word != {lost_word!r}:
            yield word, sum(counts)
"""
UNCHANGED = {"ballast_bytes": 0, "passes": 1, "lost_word": None}
TRIAL_PASSES = 9


def bench(folder: Path, text: Path, changes: dict[str, Any], *options: str) -> dict[str, Any]:
    """Benchmarks a version of the job, and returns its result."""
    (folder / "job.py").write_text(JOB.format(**UNCHANGED | changes))
    command = [sys.executable, "-P", "-m", "mrcore", "bench", "-q", "-o", "now", "--overwrite", *options]
    finished = subprocess.run([*command, "--", "run", "job.py", text], cwd=folder, capture_output=True, text=True)
    report = json.loads((folder / "now/bench.json").read_text()) if finished.returncode in (0, 1) else {}
    if report.get("version") != 1:
        sys.exit(finished.stderr)
    (folder / "now/bench.json").rename(folder / "last.json")
    return report["results"][0]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("text", type=Path, help="UTF-8 text that has the word 'the'")
    parser.add_argument("--comparisons", type=int, default=20)
    parser.add_argument("--tolerance", default="50%,memory=20%")
    options = parser.parse_args()
    text = options.text.resolve()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        slower = bench(folder, text, {"passes": TRIAL_PASSES})["summary"]
        baseline = bench(folder, text, {})
        (folder / "last.json").rename(folder / "baseline.json")
        seconds = baseline["summary"]["seconds"]["median"]
        pass_s = (slower["seconds"]["median"] - seconds) / (TRIAL_PASSES - 1)
        processes = baseline["setting"]["workers"] + 1  # each has its own ballast
        versions = {
            "identical code": ({}, None),
            "doubled time": ({"passes": 1 + round(seconds / pass_s)}, "wall"),
            "doubled memory": (
                {"ballast_bytes": int(baseline["summary"]["memory_bytes"]["median"] / processes)},
                "memory",
            ),
            "one lost record": ({"lost_word": "the"}, "output"),
        }
        checks = ["--baseline", "baseline.json", "--tolerance", options.tolerance, "--require-same-output"]
        alarms = Counter[str]()
        for _ in range(options.comparisons):
            for title, (changes, expected) in versions.items():
                result = bench(folder, text, changes, *checks)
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
