#!/usr/bin/env python3
"""Times every method of tables and expressions beside Polars, to find those that are far slower. It needs PyArrow too.

A case reads the columns that it names from a Parquet file, and ends with its whole result in memory: ``to_polars()``
for mrcore, ``collect()`` for Polars. An expression is added to its input with ``with_columns``. Each case runs twice:
plain, and with a list of structs carried along. Both engines run in turns in this process, which has started its
workers before, and use all cores. The figures are the least seconds of wall time, and their ratio. The script exits
with 1 if a result differs.

The cases are those of ``table_cases.py``, and the expressions of ``cases_*.py``.
"""

from __future__ import annotations

import argparse
import json
import math
import os
import runpy
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

if "--one-thread" in sys.argv:
    os.environ["POLARS_MAX_THREADS"] = "1"  # which is read on import

import numpy as np
import polars as pl
from polars.testing import assert_frame_equal
from table_cases import CARRIED, CASES, Case, carried_column, columns, expression_case

import mrcore as mr

SEED = 57
SLOW_RATIO = 3
LONG_RUN_S = 2.0  # a case that takes longer is not repeated


class Tables:
    """Gives a case its inputs for one engine.

    Args:
        scan: reads the Parquet file.
        carried: the columns that the first input has besides those that the case names.
    """

    def __init__(self, scan: Callable[[], Any], carried: list[str]) -> None:
        self.scan = scan
        self.carried = carried

    def __call__(self, names: str) -> Any:
        return self.scan().select(*names.split(), *self.carried)

    def other(self, names: str) -> Any:
        return self.scan().select(*names.split())


def case_groups() -> Iterator[tuple[str, Callable[[int, Any], pl.DataFrame], dict[str, Case]]]:
    """Yields the name, the maker of the input and the cases of each group."""
    for group, cases in CASES.items():
        yield group, columns, cases
    for path in sorted(Path(__file__).parent.glob("cases_*.py")):
        definitions = runpy.run_path(str(path))
        cases = {name: expression_case(expression) for name, expression in definitions["CASES"].items()}
        yield path.stem.removeprefix("cases_"), definitions["columns"], cases


def difference(case: Case, ours: pl.DataFrame, theirs: pl.DataFrame) -> str:
    """Returns how two results differ; empty if they agree. Types may differ, since ours are wider."""
    if not case.has_same_values:
        return "" if ours.height == theirs.height else f"{ours.height} rows, not {theirs.height}"
    try:
        ours = ours.cast(dict(theirs.schema))
        if not case.is_ordered:
            keys = [name for name, dtype in theirs.schema.items() if not dtype.is_nested()]
            ours = ours.sort(keys)
            theirs = theirs.sort(keys)
        assert_frame_equal(ours, theirs, rel_tol=1e-9, check_column_order=False)
    except (AssertionError, pl.exceptions.PolarsError) as error:
        return " ".join(str(error).split())[:200]
    return ""


def measure(case: Case, path: Path, carried: list[str], arguments: argparse.Namespace) -> tuple[float, float, str]:
    """Returns the seconds of mrcore and of Polars, and the difference of their results."""
    executor = mr.Inline() if arguments.one_thread else None
    clock = time.process_time if arguments.one_thread else time.perf_counter
    jobs = (
        lambda: case.query(mr, Tables(lambda: mr.read_parquet(path), carried)).to_polars(executor),
        lambda: case.query(pl, Tables(lambda: pl.scan_parquet(path), carried)).lazy().collect(),
    )
    seconds = [math.inf, math.inf]
    results: list[Any] = [None, None]
    for _ in range(arguments.runs):
        for engine, job in enumerate(jobs):
            results[engine] = None
            start = clock()
            try:
                results[engine] = job()
            except mr.MrcoreError as error:
                return math.nan, math.nan, f"{type(error).__name__}: {error}"
            seconds[engine] = min(seconds[engine], clock() - start)
        if max(seconds) > LONG_RUN_S:
            break
    return seconds[0], seconds[1], difference(case, *results)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cases", nargs="*", help="names of cases or of their groups, such as windows; by default all")
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--only", choices=("plain", "nested"), help="leave out the other variant")
    parser.add_argument("--one-thread", action="store_true", help="time the processor, on one thread of this process")
    parser.add_argument("--work", help="the directory for the input")
    parser.add_argument("--json", help="a file for the figures")
    arguments = parser.parse_args()
    known = {name for group, _, cases in case_groups() for name in (group, *cases)}
    if unknown := set(arguments.cases) - known:
        parser.error(f"no such cases: {', '.join(sorted(unknown))}")
    return arguments


def write_input(make_columns: Callable[[int, Any], pl.DataFrame], rows: int, path: Path) -> None:
    rng = np.random.default_rng(SEED)
    make_columns(rows, rng).with_columns(carried_column(rows, rng)).write_parquet(path, compression="uncompressed")


def main() -> int:
    arguments = parse_arguments()
    variants = {"plain": [], "nested": [CARRIED]}
    print(f"{arguments.rows:,} rows, mrcore {mr.__version__}, Polars {pl.__version__}")
    print(f"{'case':32} {'variant':7} {'mrcore':>7} {'Polars':>7} {'ratio':>6}")
    comparisons = []
    differences = []
    with tempfile.TemporaryDirectory(dir=arguments.work) as folder:
        inputs: dict[object, Path] = {}
        for group, make_columns, cases in case_groups():
            for name, case in cases.items():
                if arguments.cases and not {name, group} & set(arguments.cases):
                    continue
                if make_columns not in inputs:
                    inputs[make_columns] = Path(folder, f"{group}.parquet")
                    write_input(make_columns, arguments.rows, inputs[make_columns])
                    measure(case, inputs[make_columns], [], arguments)  # starts workers, and imports
                for variant, carried in variants.items():
                    if arguments.only not in (None, variant) or (carried and not case.carries):
                        continue
                    ours, theirs, differs = measure(case, inputs[make_columns], carried, arguments)
                    differences.append(differs)
                    comparisons.append(
                        {
                            "case": f"{variant}/{group}/{name}",
                            "peer": "Polars",
                            "ours": [{"seconds": ours}],
                            "theirs": [{"seconds": theirs}],
                        }
                    )
                    remark = f" DIFFERS: {differs}" if differs else " slow" if ours > SLOW_RATIO * theirs else ""
                    print(f"{name:32} {variant:7} {ours:7.3f} {theirs:7.3f} {ours / theirs:6.2f}{remark}", flush=True)
    if arguments.json:
        Path(arguments.json).write_text(json.dumps(comparisons))
    return int(any(differences))


if __name__ == "__main__":
    sys.exit(main())
