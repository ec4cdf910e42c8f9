#!/usr/bin/env python3
"""Times queries whose rows are the result: joins, computed columns and nested columns, from Parquet to a Polars frame.

Each engine has a process of its own, which answers a query twice before the timing begins. The engines then take
turns. Processor time includes the workers. The script exits with 1 if an answer differs from that of Polars.
"""

import argparse
import contextlib
import json
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

import numpy as np
import polars as pl
from frame_queries import QUERIES

HERE = Path(__file__).resolve().parent
SEED = 82
VOCABULARY = 20_000
LIST_LENGTH_MAX = 8

Runs = list[dict[str, float]]


def write_inputs(folder: Path, rows: int) -> None:
    """Writes db-benchmark's join tables for twice as many rows, and a table with flat and nested columns."""
    generator = folder / "db_benchmark"
    subprocess.run(["cc", "-O2", HERE.parent / "corpora" / "db_benchmark.c", "-o", generator, "-lm"], check=True)
    for name in ("x", "small", "medium"):
        text = subprocess.run([generator, name, str(2 * rows), str(SEED)], check=True, stdout=subprocess.PIPE).stdout
        pl.read_csv(text).write_parquet(folder / f"{name}.parquet")
    rng = np.random.default_rng(SEED)
    table = pl.DataFrame({name: rng.integers(1000, size=rows) for name in "xyz"})
    words = [
        pl.format("word{}", pl.lit(pl.Series(rng.integers(VOCABULARY, size=rows)))) for _ in range(LIST_LENGTH_MAX)
    ]
    table.with_columns(
        numbers=pl.concat_list("x", "y", "z"),
        record=pl.struct("y", name=words[0]),
        words=pl.concat_list(words).list.head(1 + pl.col("z") % LIST_LENGTH_MAX),
    ).write_parquet(folder / "rows.parquet")


def time_in_turns(commands: dict[str, list[str]], rounds: int) -> dict[str, Runs]:
    """Returns the timed answers of each engine."""

    def ask(process: subprocess.Popen[bytes]) -> dict[str, float]:
        assert process.stdin is not None and process.stdout is not None
        process.stdin.write(b"\n")
        return json.loads(process.stdout.readline())

    with contextlib.ExitStack() as cleanup:
        processes = {}
        for engine, command in commands.items():
            process = subprocess.Popen(command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            processes[engine] = cleanup.enter_context(process)
            ask(process)
            ask(process)
        turns = [{engine: ask(process) for engine, process in processes.items()} for _ in range(rounds)]
    return {engine: [turn[engine] for turn in turns] for engine in commands}


def show(query: str, peer: str, ours: Runs, theirs: Runs) -> None:
    cells = []
    for quantity in ("seconds", "cpu_s"):
        own, other = [statistics.median(run[quantity] for run in runs) for runs in (ours, theirs)]
        cells.append(f"{quantity} {own:.3f} / {other:.3f} = {own / other:.2f}")
    print(f"{query:12} over {peer:8} {'   '.join(cells)}", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("queries", nargs="*", help=f"of {', '.join(QUERIES)}; by default all")
    parser.add_argument("--rows", type=int, default=1_000_000, help="the joins get twice as many")
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--baseline", metavar="PYTHON", help="has another version of mrcore, and Polars")
    parser.add_argument("--json", help="a file for the figures")
    options = parser.parse_args()
    engines = {"mrcore": (sys.executable, "mrcore"), "Polars": (sys.executable, "polars")}
    if options.baseline:
        engines["baseline"] = (options.baseline, "mrcore")
    comparisons = []
    with tempfile.TemporaryDirectory() as folder:
        write_inputs(Path(folder), options.rows)
        for query in options.queries or QUERIES:
            commands = {
                engine: [python, str(HERE / "frame_queries.py"), library, query, folder]
                for engine, (python, library) in engines.items()
            }
            runs = time_in_turns(commands, options.rounds)
            if len({run.pop("checksum") for of_engine in runs.values() for run in of_engine}) > 1:
                print(f"{query}: the answers differ", file=sys.stderr)
                return 1
            ours = runs.pop("mrcore")
            for peer, theirs in runs.items():
                show(query, peer, ours, theirs)
                comparisons.append({"case": query, "peer": peer, "ours": ours, "theirs": theirs})
    if options.json:
        Path(options.json).write_text(json.dumps(comparisons))
    return 0


if __name__ == "__main__":
    sys.exit(main())
