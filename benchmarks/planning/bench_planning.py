#!/usr/bin/env python3
"""Times the planning of long chains, large expressions and wide files, and their jobs on two rows.

Each case runs at a size and at a tenth of it, in a process of its own. The figures are seconds of processor time: to
build the dataset and explain its job, and to run the job in that process.
"""

from __future__ import annotations

import argparse
import datetime
import functools
import operator
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import mrcore as mr

a = mr.col("a")


def rows() -> Any:
    return mr.read_csv("rows.csv", types={"d": "date"})


def wide(size: int) -> Any:
    lines = [["a", *[f"c{index}" for index in range(size)]], *[["1"] * (size + 1)] * 2]
    Path("wide.csv").write_text("".join(",".join(line) + "\n" for line in lines))
    return mr.read_csv("wide.csv")


def chain(step: Callable[[Any, int], Any]) -> Callable[[int], Any]:
    return lambda size: functools.reduce(step, range(size), rows())


def joins(size: int) -> Any:
    other = rows()
    return chain(lambda made, _: made.join(other, on="a", how="semi"))(size)


def unions(size: int) -> Any:
    other = rows()
    return chain(lambda made, _: made.union(other))(size)


def when(size: int) -> Any:
    cases = functools.reduce(lambda made, n: made.when(a == n).then(n), range(1, size), mr.when(a == 0).then(0))
    return rows().select(r=cases.otherwise(-1))


def days(size: int) -> list[datetime.date]:
    return [datetime.date.fromordinal(700_000 + n) for n in range(size)]


CASES: dict[str, tuple[int, Callable[[int], Any]]] = {
    "new-columns": (1000, chain(lambda made, n: made.with_columns(**{f"c{n}": a + n}))),
    "dependent-columns": (1000, chain(lambda made, n: made.with_columns(**{f"a{n + 1}": mr.col(f"a{n or ''}") + 1}))),
    "same-column": (1000, chain(lambda made, _: made.with_columns(a=(a + a) // 2))),
    "where": (1000, chain(lambda made, n: made.where(a > -n))),
    "select": (1000, chain(lambda made, _: made.select("s", a=a + 1))),
    "map": (1000, chain(lambda made, _: made.map(dict))),
    "sort": (1000, chain(lambda made, _: made.sort_by("a"))),
    "join": (1000, joins),
    "union": (1000, unions),
    "when": (1000, when),
    "or": (1000, lambda size: rows().where(functools.reduce(operator.or_, [a == n for n in range(size)]))),
    "shared": (1000, lambda size: rows().select(r=functools.reduce(lambda e, _: (e + e) // 2, range(size), a))),
    "is-in-ints": (100_000, lambda size: rows().where(a.is_in(range(size)))),
    "is-in-texts": (100_000, lambda size: rows().where(mr.col("s").is_in([f"w{n}" for n in range(size)]))),
    "is-in-dates": (100_000, lambda size: rows().where(mr.col("d").is_in(days(size)))),
    "columns": (10_000, lambda size: wide(size).with_columns(b=a + 1)),
    "aggregates": (1000, lambda size: wide(size).group_by("a").agg(**{f"s{n}": mr.sum(f"c{n}") for n in range(size)})),
    "keys": (1000, lambda size: wide(size).group_by(*[f"c{n}" for n in range(size)]).agg(n=mr.count())),
}


def measure(name: str, size: int) -> tuple[float, float]:
    """Returns the seconds to plan a case, and to run it."""
    start = time.process_time()
    made = CASES[name][1](size)
    made.collect(run=False).explain()
    planned = time.process_time()
    made.collect(mr.Inline())
    return planned - start, time.process_time() - planned


def in_process(name: str, size: int, limit: int, folder: str) -> list[float] | str:
    """Returns the same from another process, or why there is no figure."""
    command = [sys.executable, "-P", str(Path(__file__).resolve()), name, "--one", str(size), "--limit", str(limit)]
    done = subprocess.run(command, capture_output=True, text=True, check=False, cwd=folder)
    if done.returncode < 0:
        return f"more than {limit} s"
    return done.stderr.splitlines()[-1].partition(":")[0] if done.returncode else list(map(float, done.stdout.split()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", default=list(CASES), help=", ".join(CASES))
    parser.add_argument("--scale", type=float, default=1, help="multiplies all sizes")
    parser.add_argument("--limit", type=int, default=20, help="seconds of processor time for each figure")
    parser.add_argument("--one", type=int, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.one is not None:
        resource.setrlimit(resource.RLIMIT_CPU, (arguments.limit, arguments.limit))
        measure(arguments.cases[0], 3)  # imports what it needs
        print(*measure(arguments.cases[0], arguments.one))
        return
    print(f"{'case':18} {'size':>8} {'plan':>7} {'ratio':>6} {'run':>7} {'ratio':>6}")
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "rows.csv").write_text("a,s,d\n1,w1,2026-01-31\n5000,x,1999-01-01\n")
        for name in arguments.cases:
            size = max(10, int(CASES[name][0] * arguments.scale))
            small = in_process(name, size // 10, arguments.limit, folder)
            large = small if isinstance(small, str) else in_process(name, size, arguments.limit, folder)
            if isinstance(small, str) or isinstance(large, str):
                print(f"{name:18} {size // 10 if isinstance(small, str) else size:8,} {large}", flush=True)
                continue
            figures = [f"{more:7.3f} {more / fewer:6.1f}" for fewer, more in zip(small, large, strict=True)]
            print(f"{name:18} {size:8,}", *figures, flush=True)


if __name__ == "__main__":
    main()
