#!/usr/bin/env python3
"""Times write_postgres(), as a stream and as a batch job, beside a bare COPY and a bare upsert of the same rows.

``copy``: the rows are appended to a table without an index.
``upsert``: they are upserted in random order into a table with a primary key, which has half of their keys already.

The bare program sends its input unparsed, while mrcore also parses and formats it. Processor time includes all
processes of the server, which this starts as the tests do (see tests/stores/install). After each run, the table must
have the same digest. ``paired_runs.py`` has the method. A ratio of 0.9 means nine tenths of the bare program's speed.

Run: benchmarks/streams/postgres.py --rows 3000000 --pairs 5
"""

from __future__ import annotations

import argparse
import dataclasses
import datetime
import os
import random
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from paired_runs import HERE, Program, RunSettings, Timings, Workload, report, run_checked

from mrcore.bench.measure import Usage, interleaved

STARTUP_ROWS = 100
PROGRAMS = ("stream", "batch", "bare")
COLUMNS = "id bigint, ts timestamptz, name text, amount float8"
DIGEST = "select count(*), sum(hashtextextended(target::text, 0)::numeric) from target"


def write_input(folder: Path, row_count: int) -> None:
    """Writes one file with a row for each key, in random order."""
    folder.mkdir()
    chance = random.Random(1)
    start = datetime.datetime(2026, 1, 1)
    with (folder / "rows.csv").open("w") as file:
        file.write("id,ts,name,amount\n")
        for number, key in enumerate(chance.sample(range(row_count), row_count)):
            at = (start + datetime.timedelta(seconds=number // 100)).isoformat()
            file.write(f"{key},{at},user{chance.randrange(1000)},{chance.randrange(100_000) / 100}\n")


def server_seconds(database: Any) -> float:
    """Returns the processor time of the server's first process and of all its children, once no client is left."""
    with database.connect() as connection:
        others = "select count(*) from pg_stat_activity where backend_type = 'client backend'"
        while connection.execute(others).fetchone()[0] > 1:
            time.sleep(0.01)
        time.sleep(0.1)  # until the server has waited for them
        parent = _status(connection.info.backend_pid)[1]
        statuses = [_status(pid) for pid in os.listdir("/proc") if pid.isdigit()]
        own = [_status(parent), *[status for status in statuses if status[1:2] == [parent]]]
        ticks = sum(int(field) for status in own for field in status[11:15])  # with those of children that have ended
    return ticks / os.sysconf("SC_CLK_TCK")


def _status(pid: int | str) -> list[str]:
    """Returns the fields of ``/proc/PID/stat`` behind the name; none if the process has ended."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except (FileNotFoundError, ProcessLookupError):
        return []


def run_once(program: Program, folder: Path, row_count: int, database: Any, settings: RunSettings) -> tuple[Usage, Any]:
    """Returns what a run on a new table takes, and the table's digest."""
    database.run("drop table if exists target")
    database.run(f"create table target ({COLUMNS}) with (autovacuum_enabled = off)")
    if program.case == "upsert":
        database.run(f"insert into target (id) select generate_series(0, {row_count - 1}, 2)")
        database.run("alter table target add primary key (id)")
        database.run("vacuum analyze target")
    database.run("checkpoint")
    before_s = server_seconds(database)
    usage = run_checked(program, Workload(folder, lambda out: None), settings)
    spent_s = server_seconds(database) - before_s
    return dataclasses.replace(usage, cpu_s=usage.cpu_s + spent_s), database.run(DIGEST)[0]


def time_case(case: str, row_count: int, database: Any, settings: RunSettings) -> None:
    """Prints what the programs take."""
    programs = [Program(name, sys.executable, "postgres_writers.py", case, (name,)) for name in PROGRAMS]
    timings = {name: Timings([], []) for name in PROGRAMS}
    for count in (STARTUP_ROWS, row_count):
        digests = {}
        with tempfile.TemporaryDirectory(prefix="input-", dir=settings.scratch) as name:
            write_input(Path(name, "in"), count)
            for program in interleaved(programs, settings.pairs):
                usage, digest = run_once(program, Path(name, "in"), count, database, settings)
                digests[digest] = program.name
                timing = timings[program.name]
                (timing.runs if count == row_count else timing.startups).append(usage)
        if len(digests) > 1 or next(iter(digests))[0] != count:
            raise SystemExit(f"{case}: the tables differ, or do not have {count:,} rows: {digests}")
    for name in ("stream", "batch"):
        report(case, row_count, {name: timings[name], "bare": timings["bare"]})


def main(arguments: list[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cases", nargs="+", choices=("copy", "upsert"), default=("copy", "upsert"))
    parser.add_argument("--rows", type=int, default=3_000_000, help=f"more than {STARTUP_ROWS}")
    parser.add_argument("--pairs", type=int, default=5)
    parser.add_argument("--scratch", type=Path, default=Path(tempfile.gettempdir()))
    options = parser.parse_args(arguments)
    sys.path.append(os.fspath(HERE.parent.parent))
    from tests.stores.postgres_server import postgres

    settings = RunSettings(options.scratch, len(os.sched_getaffinity(0)), options.pairs)
    with postgres() as server:
        database = server.new_database()
        os.environ["BENCHMARK_DSN"] = database.dsn
        for case in options.cases:
            time_case(case, options.rows, database, settings)


if __name__ == "__main__":
    main()
