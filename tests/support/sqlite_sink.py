"""A sound mr.StreamSink on SQLite, with hooks for faults, and a stream that feeds it."""

import contextlib
import itertools
import sqlite3
import time

import mrcore as mr

SCHEMA = {"id": "int", "text": "string"}


class SqliteSink(mr.StreamSink):
    """Commits ``part_rows`` at a time. ``hook(event)`` is called before and after whatever it does."""

    name = "sqlite"

    def __init__(self, path, hook=lambda event: None, *, part_rows=None, **attributes):
        self.path = path
        self.hook = hook
        self.part_rows = part_rows
        self.database = None
        vars(self).update(attributes)

    def open(self, stream_id):
        self.hook("open")
        self.stream_id = stream_id
        self.database = connect(self.path)
        found = self.database.execute("select epoch, checksum, rows from cursors where stream = ?", [stream_id])
        found = found.fetchone()
        return None if found is None or self.cursor_kind == "none" else mr.SinkCursor(*found)

    def commit(self, epoch, previous, rows):
        remaining = rows.dicts()
        done = rows.start
        total = rows.start + len(rows)
        while True:
            self.hook("begin")
            with self.database:
                self.database.execute("begin immediate")
                self.check_previous(previous)
                part = list(itertools.islice(remaining, self.part_rows))
                done += len(part)
                self.add_rows(epoch, part + (list(remaining) if done == total else []))
                self.hook("rows")
                self.set_cursor(mr.SinkCursor(epoch, rows.checksum, None if done == total else done))
            self.hook("committed")
            if done == total:
                return
            previous = epoch

    def check_previous(self, previous):
        found = self.database.execute("select epoch from cursors where stream = ?", [self.stream_id]).fetchone()
        if self.cursor_kind != "none" and (found or [0])[0] != previous:
            raise mr.Unavailable("the cursor has moved")

    def add_rows(self, epoch, rows):
        self.database.executemany(f"insert into rows values (:id, :text, {epoch})", rows)

    def set_cursor(self, cursor):
        self.database.execute("replace into cursors values (?, ?, ?, ?)", [self.stream_id, *cursor])

    def store_cursor(self, cursor):
        self.set_cursor(cursor)
        self.hook("stored")

    def remove_cursor(self):
        self.database.execute("delete from cursors where stream = ?", [self.stream_id])

    def close(self):
        if self.database is not None:
            self.database.close()
            self.database = None
        self.hook("close")


def connect(path):
    database = sqlite3.connect(path, isolation_level=None, check_same_thread=False, timeout=60)
    database.execute("pragma synchronous = off")
    database.execute("create table if not exists rows (id, text, epoch)")
    database.execute("create table if not exists cursors (stream primary key, epoch, checksum, rows)")
    return database


def query(path, statement):
    with contextlib.closing(connect(path)) as database:
        return database.execute(statement).fetchall()


def stored_ids(path):
    return [number for (number,) in query(path, "select id from rows order by id")]


def add_input(folder, numbers):
    """Adds a file with a row for each number, atomically."""
    (folder / "in").mkdir(exist_ok=True)
    (folder / "next").write_text("id,text\n" + "".join(f"{number},row {number}\n" for number in numbers))
    (folder / "next").rename(folder / "in" / f"{numbers[0]:08}.csv")


def followed(folder):
    return mr.read_csv(folder / "in", follow=True, schema=SCHEMA)


def wait_for(condition, stream=None):
    deadline = time.monotonic() + 60
    while not condition():
        if stream is not None:
            with contextlib.suppress(TimeoutError):
                stream.wait(0)  # raises its error
        assert time.monotonic() < deadline
        time.sleep(0.01)
