"""A PostgreSQL server on loopback. Its helpers use psycopg, and nothing of mrcore."""

from __future__ import annotations

import contextlib
import glob
import os
import shutil
import signal
import tempfile
import uuid
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

from tests.stores.launcher import Launcher, installed

USER = "tester"
PASSWORD = "a-made-up-database-password"


def postgres_program(name: str) -> str:
    """Returns a program of Debian's newest PostgreSQL, or else of the installed one."""
    found = sorted(glob.glob("/usr/lib/postgresql/*/bin/postgres"), key=lambda path: float(Path(path).parts[4]))
    return os.path.join(os.path.dirname(found[-1] if found else installed("conda/bin/postgres")), name)


class Database:
    """A database. Its ``dsn`` has the password."""

    def __init__(self, port: int, name: str) -> None:
        self.port = port
        self.name = name
        self.dsn = self.dsn_at(port)

    def dsn_at(self, port: int) -> str:
        """Returns the address of the database behind a proxy."""
        return f"postgresql://{USER}:{PASSWORD}@127.0.0.1:{port}/{self.name}"

    def connect(self):
        import psycopg

        return psycopg.connect(self.dsn, autocommit=True, connect_timeout=30)

    def run(self, statement: str, parameters=None) -> list[tuple]:
        """Runs a statement, and returns its rows."""
        with self.connect() as connection:
            cursor = connection.execute(statement, parameters)
            return cursor.fetchall() if cursor.description else []


class Postgres:
    """A running server."""

    def __init__(self, launcher: Launcher) -> None:
        self._launcher = launcher
        self._first = Database(launcher.port, "postgres")
        self.port = launcher.port
        self.url = f"postgresql://{USER}@{launcher.address}/postgres"
        self.env = {"PGPASSWORD": PASSWORD}

    def prepare(self) -> None:
        """Makes its files."""
        password_file = self._launcher.home / "password"
        password_file.write_text(PASSWORD)
        self._launcher.run(
            [
                postgres_program("initdb"),
                "--no-sync",
                "--auth=scram-sha-256",
                f"--username={USER}",
                f"--pwfile={password_file}",
                "--encoding=UTF8",
                self._launcher.data,
            ]
        )

    def start(self) -> None:
        """Starts the server, unless it runs, and waits until it answers."""
        if self._launcher.is_running:
            return
        address = ["-h", "127.0.0.1", "-p", str(self.port), "-k", ""]
        self._launcher.start([postgres_program("postgres"), "-D", self._launcher.data, *address])
        self._launcher.wait_until(lambda: self._first.run("select 1"))

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        """Ends the server without a checkpoint, and starts it again behind the block."""
        self._launcher.stop()
        try:
            yield
        finally:
            self.start()

    def new_database(self) -> Database:
        name = f"db_{uuid.uuid4().hex[:12]}"
        self._first.run(f"create database {name}")
        return Database(self.port, name)


@contextlib.contextmanager
def postgres() -> Iterator[Postgres]:
    """PostgreSQL, which asks for a password."""
    with contextlib.ExitStack() as stack:
        # After SIGKILL, its children and its shared memory would stay.
        # Root runs it as another user, who cannot enter the private temporary folder of the test run.
        with mock.patch.object(tempfile, "tempdir", tempfile.tempdir if os.getuid() else "/tmp"):
            server = Postgres(Launcher(stack, user="nobody", last_signal=signal.SIGQUIT))
        server.prepare()
        server.start()
        yield server


@contextlib.contextmanager
def pgbouncer(server: Postgres) -> Iterator[int]:
    """PgBouncer in transaction mode, which uses its connections to a database in turn. Yields its port."""
    program = shutil.which("pgbouncer", path=os.pathsep.join([*os.get_exec_path(), "/usr/sbin"]))
    if program is None:
        raise RuntimeError("pgbouncer is missing: install your system's package")
    with contextlib.ExitStack() as stack:
        launcher = Launcher(stack, user="nobody")
        (launcher.home / "users").write_text(f'"{USER}" "{PASSWORD}"\n')
        (launcher.home / "pgbouncer.ini").write_text(
            f"[databases]\n* = host=127.0.0.1 port={server.port}\n"
            f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {launcher.port}\nunix_socket_dir =\n"
            "auth_type = md5\nauth_file = users\npool_mode = transaction\nserver_round_robin = 1\n"
        )
        launcher.start([program, "pgbouncer.ini"])
        launcher.wait_until(lambda: Database(launcher.port, "postgres").run("select 1"))
        yield launcher.port
