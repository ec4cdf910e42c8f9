#!/usr/bin/env python3
"""Times the row options of ``mrcore convert``, and ``mrcore describe``, beside the dataset API and DuckDB.

Each program is a new process that reads the same generated file and writes CSV, so start-up counts. They run in turns.
The figures are the least wall time and, in parentheses, the least processor time of all processes, in seconds. The
script exits with 1 if the results differ in their numbers of lines, except for a sample by percentage.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

import duckdb

from mrcore.bench.measure import Usage, measure

READERS = {"csv": "read_csv", "jsonl": "read_jsonl", "parquet": "read_parquet"}


class Case(NamedTuple):
    """One query in three languages."""

    words: list[str]
    chain: str
    sql: str


CASES = {
    "where, select": Case(
        ["convert", "--where", "amount > 900", "--select", "id,country"],
        "where(mr.col('amount') > 900).select('id', 'country')", "select id, country from t where amount > 900",
    ),
    "unique, few rows": Case(
        ["convert", "--select", "country,year", "--unique"],
        "select('country', 'year').unique(maintain_order=True)", "select distinct country, year from t",
    ),
    "unique, all rows": Case(["convert", "--unique"], "unique(maintain_order=True)", "select distinct * from t"),
    "sort": Case(
        ["convert", "--sort", "year,amount:desc"], "sort_by('year', 'amount', descending=[False, True])",
        "from t order by year, amount desc",
    ),
    "sample 1000": Case(["convert", "--sample", "1000"], "sample(n=1000)", "from t using sample 1000 rows"),
    "sample 1%": Case(["convert", "--sample", "1%"], "sample(0.01)", "from t using sample 1% (bernoulli)"),
    "describe": Case(["describe"], "describe()", "from (summarize t)"),
}  # fmt: skip


def commands(case: Case, path: Path) -> dict[str, list[str]]:
    """Returns the command of each program. All write to standard output."""
    python = [sys.executable, "-P"]
    chain = f"mr.{READERS[path.suffix[1:]]}({str(path)!r}).{case.chain}.write_csv('/dev/stdout', single=True)"
    sql = "set enable_progress_bar = false; "  # which would be written into the result
    sql += f"create view t as from '{path}'; copy ({case.sql}) to '/dev/stdout' (format csv, use_tmp_file false)"
    return {
        "command": [*python, "-m", "mrcore", *case.words, str(path)],
        "dataset": [*python, "-c", f"import mrcore as mr; {chain}"],
        "DuckDB": [*python, "-c", f"import duckdb; duckdb.sql({sql!r})"],
    }


def run(command: list[str], output: Path) -> tuple[Usage, int]:
    """Returns what a command used, and how many lines it printed."""
    with output.open("wb") as file:
        usage = measure(command, stdout=file)
    if usage.status:
        sys.exit(f"status {usage.status}: {command}")
    with output.open("rb") as file:
        return usage, sum(1 for _ in file)


def main() -> int:
    """Prints a table in Markdown, and returns the exit status."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=4_000_000, help="about 35 bytes each in CSV (default: 4,000,000)")
    parser.add_argument("--format", choices=READERS, default="csv")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--work", type=Path, help="directory for the files (default: a temporary one)")
    arguments = parser.parse_args()
    status = 0
    with tempfile.TemporaryDirectory(dir=arguments.work) as folder:
        path = Path(folder, f"sales.{arguments.format}")
        duckdb.sql(f"""set enable_progress_bar = false; copy (
            select i as id, 'c' || hash(i, 1) % 200 as country, (2000 + hash(i, 2) % 25)::int as year,
                hash(i, 3) % 100000 / 100 as amount, 'note ' || hash(i, 4) % 100000 as note
            from range({arguments.rows}) t(i)
        ) to '{path}'""")
        print(f"{path.stat().st_size:,} bytes\n\n| query | command | dataset | DuckDB |\n|---|---|---|---|")
        for name, case in CASES.items():
            programs = commands(case, path)
            usages: dict[str, list[Usage]] = {program: [] for program in programs}
            lines: dict[str, int] = {}
            for program in [*programs] * arguments.runs:
                usage, lines[program] = run(programs[program], Path(folder, "out.csv"))
                usages[program].append(usage)
            cells = [
                f"{min(run.seconds for run in runs):.2f} ({min(run.cpu_s for run in runs):.2f})"
                for runs in usages.values()
            ]
            differs = lines["command"] != lines["DuckDB"] and not name.endswith("%")
            status |= differs
            print(f"| {name} | {' | '.join(cells)} |{' DIFFERS' * differs}", flush=True)
    return status


if __name__ == "__main__":
    sys.exit(main())
