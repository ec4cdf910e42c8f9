"""The programs that postgres.py times. Each writes the rows of a folder of CSV files to the table ``target``.

Run: postgres_writers.py copy|upsert FOLDER SCRATCH bare|stream; the database is in ``BENCHMARK_DSN``.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

SCHEMA = {"id": "int", "ts": "timestamp", "name": "string", "amount": "float"}
UPSERT = """insert into target select * from staged
on conflict (id) do update set ts = excluded.ts, name = excluded.name, amount = excluded.amount"""


def write_bare(case: str, folder: Path, dsn: str) -> None:
    """Passes the files to COPY unparsed, in one transaction each. Unlike a sink, it relies on distinct keys in each."""
    import psycopg

    with psycopg.connect(dsn, autocommit=True, options="-c timezone=UTC") as connection:
        connection.execute("create temporary table staged (like target) on commit delete rows")
        statement = f"copy {'target' if case == 'copy' else 'staged'} from stdin (format csv, header)"
        for path in sorted(folder.iterdir()):
            with connection.transaction(), connection.cursor() as cursor, path.open("rb") as file:
                with cursor.copy(statement) as copy:
                    while piece := file.read(1 << 17):
                        copy.write(piece)
                if case == "upsert":
                    cursor.execute(UPSERT)


def write_with_mrcore(case: str, folder: Path, dsn: str, state: Path) -> None:
    """Runs a stream until it is drained."""
    import mrcore as mr

    rows = mr.read_csv(folder, schema=SCHEMA, follow=True)
    sink = rows.write_postgres(dsn, "target", key="id" if case == "upsert" else (), run=False)
    mr.submit([sink], state=state).drain()


def main(case: str, folder: str, scratch: str, program: str) -> None:
    dsn = os.environ["BENCHMARK_DSN"]
    if program == "bare":
        write_bare(case, Path(folder), dsn)
    else:
        write_with_mrcore(case, Path(folder), dsn, Path(scratch, "state"))


if __name__ == "__main__":
    main(*sys.argv[1:])
