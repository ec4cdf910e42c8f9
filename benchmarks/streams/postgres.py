#!/usr/bin/env python3
"""Times ``write_postgres`` in a stream beside a bare COPY and a bare upsert of the same rows.

``copy``: the rows are appended to a table without an index.
``upsert``: they are upserted in random order into a table with a primary key, which has half of their keys already.

The bare program sends its input unparsed, while mrcore also parses and formats it. Processor time includes all
processes of the server, which this starts as the tests do (see tests/stores/install). After each run, the table must
have the same digest. ``paired_runs.py`` has the method.

Run: benchmarks/streams/postgres.py --rows 2000000
"""

from __future__ import annotations

import datetime
import os
import random
import sys
import time
from functools import partial
from pathlib import Path

from paired_runs import Entrant, Program, Workload, run_checked, time_without_startup

from benchmarks.timing import Run, benchmark, option_parser, positive
from tests.stores.postgres_server import Database, postgres

STARTUP_ROWS = 100
PEERS = {"copy": "a bare COPY", "upsert": "a bare upsert"}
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


def server_seconds(database: Database) -> float:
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


class Target:
    """The table for one case and one input. Every run gets a new one, and must leave the same rows in it."""

    def __init__(self, database: Database, case: str, row_count: int, scratch: Path) -> None:
        self._database = database
        self._case = case
        self._row_count = row_count
        self._scratch = scratch
        self._source = scratch / f"{case}-{row_count}"
        self._digests: set[object] = set()
        write_input(self._source, row_count)

    def run(self, writer: str) -> Run:
        """Returns what a writer takes, with the processor time of the server."""
        self._create()
        before_s = server_seconds(self._database)
        program = Program(sys.executable, "postgres_writers.py", self._case, (writer,))
        # The table is checked afterwards, so that the server's time for the digest does not count.
        run = run_checked(program, Workload(self._source, lambda out: None), self._scratch)
        run["cpu_s"] += server_seconds(self._database) - before_s
        [(row_count, digest)] = self._database.run(DIGEST)
        self._digests.add(digest)
        if row_count != self._row_count or len(self._digests) > 1:
            raise SystemExit(f"{self._case}: the {row_count:,} rows of '{writer}' are not the {self._row_count:,} rows")
        return run

    def _create(self) -> None:
        execute = self._database.run
        execute("drop table if exists target")
        execute(f"create table target ({COLUMNS}) with (autovacuum_enabled = off)")
        if self._case == "upsert":
            execute(f"insert into target (id) select generate_series(0, {self._row_count - 1}, 2)")
            execute("alter table target add primary key (id)")
            execute("vacuum analyze target")
        execute("checkpoint")


def main() -> None:
    parser = option_parser(__doc__, PEERS)
    parser.add_argument("--rows", type=positive, default=2_000_000, help="of copy")
    parser.add_argument("--upsert-rows", type=positive, default=500_000)
    options = parser.parse_args()
    if min(options.rows, options.upsert_rows) <= STARTUP_ROWS:
        parser.error(f"start-up is timed on {STARTUP_ROWS} rows: ask for more than that")
    with benchmark(options) as (scratch, report), postgres() as server:
        database = server.new_database()
        os.environ["BENCHMARK_DSN"] = database.dsn
        for case in options.cases:
            full = Target(database, case, options.rows if case == "copy" else options.upsert_rows, scratch)
            almost_empty = Target(database, case, STARTUP_ROWS, scratch)
            entrants = {
                name: Entrant(partial(full.run, writer), partial(almost_empty.run, writer))
                for name, writer in (("mrcore", "stream"), (PEERS[case], "bare"))
            }
            report.add_peers(case, time_without_startup(entrants, options.rounds))


if __name__ == "__main__":
    main()
