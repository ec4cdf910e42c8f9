"""SinkContract passes sound sinks, and catches faulty ones."""

import contextlib
import inspect
import unittest

import pytest
from sqlite_sink import SqliteSink, query

import mrcore as mr


def rows_in(path):
    return [{"id": number, "text": text} for number, text in query(path, "select id, text from rows")]


class TestSqlite(mr.testing.SinkContract):
    many_rows = 100

    @pytest.fixture(params=[{}, {"cursor_kind": "expiring", "part_rows": 30}], ids=["durable", "in parts"])
    def new_sink(self, request, tmp_path):
        return lambda: SqliteSink(tmp_path / "db", **request.param)

    @pytest.fixture
    def read_rows(self, tmp_path):
        return lambda: rows_in(tmp_path / "db")

    def test_an_expiring_cursor_can_be_stored_alone(self, new_sink, read_rows):
        with contextlib.suppress(unittest.SkipTest):
            super().test_an_expiring_cursor_can_be_stored_alone(new_sink, read_rows)


class IgnoresPrevious(SqliteSink):
    def check_previous(self, previous):
        pass


class SharesOneCursor(SqliteSink):
    def open(self, stream_id):
        return super().open("all")


class ForgetsTheChecksum(SqliteSink):
    def set_cursor(self, cursor):
        super().set_cursor(cursor._replace(checksum=""))


class StoresNoCursor(SqliteSink):
    def set_cursor(self, cursor):
        pass


class CommitsRowsFirst(SqliteSink):
    def commit(self, epoch, previous, rows):
        self.check_previous(previous)
        self.add_rows(epoch, rows.dicts())
        self.set_cursor(mr.SinkCursor(epoch, rows.checksum))


class CommitsTheCursorFirst(SqliteSink):
    def commit(self, epoch, previous, rows):
        self.check_previous(previous)
        self.set_cursor(mr.SinkCursor(epoch, rows.checksum))
        self.add_rows(epoch, list(rows.dicts()))


class TurnsEmptyIntoNull(SqliteSink):
    def add_rows(self, epoch, rows):
        super().add_rows(epoch, [row | {"text": row["text"] or None} for row in rows])


class HasItsAddressInItsName(SqliteSink):
    name = property(object.__repr__)


@pytest.mark.parametrize(
    ("faulty", "test"),
    [
        (IgnoresPrevious, "test_a_former_holder_writes_nothing_twice"),
        (SharesOneCursor, "test_each_stream_has_its_own_cursor"),
        (ForgetsTheChecksum, "test_commits_store_rows_and_cursor"),
        (StoresNoCursor, "test_a_stream_writes_each_row_once"),
        (CommitsRowsFirst, "test_rows_and_cursor_agree_after_a_failed_commit"),
        (CommitsTheCursorFirst, "test_rows_and_cursor_agree_after_a_failed_commit"),
        (TurnsEmptyIntoNull, "test_values_stay_as_they_are"),
        (HasItsAddressInItsName, "test_the_name_is_the_same_for_each_sink_object"),
    ],
)
def test_a_fault_is_caught(faulty, test, tmp_path):
    method = getattr(TestSqlite(), test)
    path = tmp_path / "db"
    fixtures = {"new_sink": lambda: faulty(path), "read_rows": lambda: rows_in(path), "tmp_path": tmp_path}
    with pytest.raises((AssertionError, mr.UserCodeError), match=r"^$|AssertionError|assert|has accepted|do not match"):
        method(**{name: fixtures[name] for name in inspect.signature(method).parameters})
