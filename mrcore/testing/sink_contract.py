"""Conformance tests that every :class:`mrcore.StreamSink` must pass.

Run them with pytest. For more detailed assertion failures, call
``pytest.register_assert_rewrite("mrcore.testing.sink_contract")``.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import unittest
from typing import Any

from mrcore.connectors.epoch_rows import EpochRows, StagedFile
from mrcore.connectors.sinks import SinkContext, SinkCursor, StreamSink, check_sink
from mrcore.dataflow.readers.sources import read_csv
from mrcore.errors import Unavailable
from mrcore.formats.csv.csv_header import encode_row
from mrcore.formats.row_form import Column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence
    from pathlib import Path

    Row = dict[str, Any]
    NewSink = Callable[[], StreamSink]
    ReadRows = Callable[[], Iterable[Row]]

COLUMNS = (Column("id", "int"), Column("text", "string"))


class SinkContract:
    """A pytest suite for your :class:`mrcore.StreamSink`.

    Subclass it, and define the fixtures ``new_sink`` and ``read_rows``. Both must refer to the same destination, which
    is empty at the start of each test.

    ``new_sink()`` returns a new sink that is not open. ``read_rows()`` returns the committed rows in any order, as
    dicts with the columns ``id`` (int) and ``text`` (string). Tests of the cursor are skipped for a sink without one.

    Attributes:
        odd_texts: unusual values that the sink must store unchanged.
        many_rows: the number of rows in a large test batch. If your sink splits a batch into several transactions,
            choose a number that needs more than two.

    Example:
        ``Ledger`` is your sink, and ``database`` your fixture. pytest runs the inherited tests.

        >>> import pytest
        >>> class TestLedger(mr.testing.SinkContract):
        ...     @pytest.fixture
        ...     def new_sink(self, database):
        ...         return lambda: Ledger(database)
        ...
        ...     @pytest.fixture
        ...     def read_rows(self, database):
        ...         return lambda: [{"id": number, "text": text} for number, text in database.rows()]
        ...
    """

    odd_texts: Sequence[str | None] = (None, "", " ", "a,b", '"', "'); --", "a\nb", "a\r\n", "\\.", "\\N", "é€")
    many_rows: int = 30_000

    def test_the_name_is_the_same_for_each_sink_object(self, new_sink: NewSink) -> None:
        """The sink's name is stable, because a stream resumes only with a sink of the same name."""
        check_sink(new_sink())
        first = new_sink()
        second = new_sink()
        assert first.name == second.name

    def test_a_new_stream_has_no_cursor(self, new_sink: NewSink) -> None:
        """Opening a sink does not store a cursor."""
        stream_id = _new_id()
        assert _cursor_of(new_sink, stream_id) is None
        assert _cursor_of(new_sink, stream_id) is None

    def test_commits_store_rows_and_cursor(self, new_sink: NewSink, read_rows: ReadRows, tmp_path: Path) -> None:
        """Rows and cursor are stored when ``commit()`` returns. Epoch numbers may have gaps and need 64 bits."""
        stream_id = _new_id()
        expected: list[Row] = []
        previous = 0
        for epoch in (2, 3, 10, 1 << 40):
            rows = _rows(len(expected), 3)
            expected += rows
            staged = _staged(tmp_path, rows)
            with _opened(new_sink(), stream_id) as (sink, _):
                sink.commit(epoch, previous, staged)
                assert _by_id(read_rows()) == expected
            if sink.cursor_kind != "none":
                assert _cursor_of(new_sink, stream_id) == SinkCursor(epoch, staged.checksum)
            previous = epoch

    def test_values_stay_as_they_are(self, new_sink: NewSink, read_rows: ReadRows, tmp_path: Path) -> None:
        """Unusual strings are stored unchanged, and null stays distinct from the empty string."""
        rows = [{"id": number, "text": text} for number, text in enumerate(self.odd_texts)]
        with _opened(new_sink(), _new_id()) as (sink, _):
            sink.commit(1, 0, _staged(tmp_path, rows))
        assert _by_id(read_rows()) == rows

    def test_each_stream_has_its_own_cursor(self, new_sink: NewSink, read_rows: ReadRows, tmp_path: Path) -> None:
        """Two streams that write to the same destination keep separate cursors."""
        _skip_without_cursor(new_sink)
        cursors = {}
        for epoch, stream_id in ((5, _new_id()), (3, _new_id())):
            staged = _staged(tmp_path, _rows(epoch, 1))
            with _opened(new_sink(), stream_id) as (sink, cursor):
                assert cursor is None
                sink.commit(epoch, 0, staged)
            cursors[stream_id] = SinkCursor(epoch, staged.checksum)
        assert {stream_id: _cursor_of(new_sink, stream_id) for stream_id in cursors} == cursors
        assert _by_id(read_rows()) == _rows(3, 1) + _rows(5, 1)

    def test_rows_and_cursor_agree_after_a_failed_commit(
        self, new_sink: NewSink, read_rows: ReadRows, tmp_path: Path
    ) -> None:
        """After a commit fails at the end of its rows, the same sink object can reopen and complete the epoch."""
        _skip_without_cursor(new_sink)
        stream_id = _new_id()
        rows = _rows(0, self.many_rows)
        staged = _staged(tmp_path, rows)
        with _opened(new_sink(), stream_id) as (sink, _), contextlib.suppress(_ReadFailure):
            sink.commit(1, 0, _FailingRows(staged))
            raise AssertionError("commit() suppressed an error from reading the rows, or did not read all rows")
        try:
            cursor = sink.open(stream_id) or SinkCursor(0, "", 0)
            is_complete = cursor.epoch > 0 and cursor.rows is None
            start = len(rows) if is_complete else cursor.rows or 0
            assert _by_id(read_rows()) == rows[:start], f"the rows in the sink do not match its cursor {cursor}"
            if not is_complete:
                sink.commit(1, cursor.epoch, EpochRows(staged._files, "csv", COLUMNS, staged.checksum, start))
        finally:
            sink.close()
        assert _by_id(read_rows()) == rows
        assert _cursor_of(new_sink, stream_id) == SinkCursor(1, staged.checksum)

    def test_a_former_holder_writes_nothing_twice(self, new_sink: NewSink, read_rows: ReadRows, tmp_path: Path) -> None:
        """A suspended process cannot commit an epoch that its successor has committed in the meantime."""
        _skip_without_cursor(new_sink)
        stream_id = _new_id()
        for epoch in (1, 2):  # the first cursor is often stored differently from later ones
            staged = _staged(tmp_path, _rows(epoch, 1))
            with _opened(new_sink(), stream_id) as (former, _), _opened(new_sink(), stream_id) as (successor, _):
                successor.commit(epoch, epoch - 1, staged)
                with contextlib.suppress(Unavailable):
                    former.commit(epoch, epoch - 1, staged)
                    raise AssertionError(
                        "commit() has accepted an outdated `previous` epoch, but must raise mr.Unavailable"
                    )
            assert _by_id(read_rows()) == _rows(1, epoch)

    def test_an_expiring_cursor_can_be_stored_alone(self, new_sink: NewSink, read_rows: ReadRows) -> None:
        """``store_cursor()`` stores a cursor without rows, even for a stream that has no epoch yet."""
        if new_sink().cursor_kind != "expiring":
            raise unittest.SkipTest("the cursor does not expire")
        stream_id = _new_id()
        for cursor in (SinkCursor(0, ""), SinkCursor(7, "abc", 100), SinkCursor(7, "abc")):
            with _opened(new_sink(), stream_id) as (sink, _):
                sink.store_cursor(cursor)
            assert _cursor_of(new_sink, stream_id) == cursor
        assert _by_id(read_rows()) == []

    def test_a_stream_writes_each_row_once(self, new_sink: NewSink, read_rows: ReadRows, tmp_path: Path) -> None:
        """Each row is written exactly once, although the stream restarts and every commit response is lost."""
        _skip_without_cursor(new_sink)
        folder = tmp_path / "in"
        folder.mkdir()
        for run in range(2):
            (folder / f"{run}.csv").write_bytes(_csv_of(_rows(10 * run, 10)))
            rows = read_csv(folder, follow=True, schema={"id": "int", "text": "string"})
            stream = rows.submit(_losing_responses(new_sink()), state=tmp_path / "state", epoch="10ms")
            if run:
                stream.drain()
            else:
                try:
                    stream.cut()
                finally:
                    stream.stop()  # raises the sink's own error, if that has ended the stream before the cut
        assert _by_id(read_rows()) == _rows(0, 20)


class _ReadFailure(Exception):
    """The staged rows cannot be read."""


class _FailingRows(EpochRows):
    """Staged rows that raise an error after the last row has been read."""

    def __init__(self, rows: EpochRows) -> None:
        super().__init__(rows._files, "csv", COLUMNS, rows.checksum)

    def _remaining(self) -> Iterator[tuple[StagedFile, int]]:
        yield from super()._remaining()
        raise _ReadFailure

    def column_batches(self) -> Iterator[Any]:
        yield from super().column_batches()
        raise _ReadFailure


def _losing_responses(sink: StreamSink) -> StreamSink:
    """Patches a sink so that each commit succeeds but then raises Unavailable, and returns the sink."""
    commit = sink.commit
    committed: list[int] = []

    def commit_and_fail(epoch: int, previous: int, rows: EpochRows) -> None:
        assert epoch not in committed, (
            "an epoch was committed twice: open() must return the cursor that the last commit() stored"
        )
        commit(epoch, previous, rows)
        committed.append(epoch)
        raise Unavailable("the response was lost")

    sink.commit = commit_and_fail  # type: ignore[method-assign]
    return sink


@contextlib.contextmanager
def _opened(sink: StreamSink, stream_id: str) -> Iterator[tuple[StreamSink, SinkCursor | None]]:
    """Sets up and opens a sink, yields it with its stored cursor, and closes it afterwards."""
    sink.setup(SinkContext(COLUMNS))
    try:
        yield sink, sink.open(stream_id)
    finally:
        sink.close()


def _cursor_of(new_sink: NewSink, stream_id: str) -> SinkCursor | None:
    """Returns the cursor that a newly opened sink reports for a stream."""
    with _opened(new_sink(), stream_id) as (_, cursor):
        return cursor


def _skip_without_cursor(new_sink: NewSink) -> None:
    if new_sink().cursor_kind == "none":
        raise unittest.SkipTest("the sink has no cursor")


def _new_id() -> str:
    return f"{secrets.token_hex(8)}-0"


def _rows(first: int, count: int) -> list[Row]:
    return [{"id": number, "text": f"row {number}"} for number in range(first, first + count)]


def _by_id(rows: Iterable[Row]) -> list[Row]:
    return sorted(rows, key=lambda row: row["id"])


def _csv_of(rows: Sequence[Row]) -> bytes:
    return b"".join([encode_row(["id", "text"]), *[encode_row([row["id"], row["text"]]) for row in rows]])


def _staged(folder: Path, rows: Sequence[Row]) -> EpochRows:
    """Writes rows to a CSV file in ``folder``, and returns them as a staged epoch with a random checksum."""
    checksum = secrets.token_hex(8)
    path = folder / f"{checksum}.csv"
    path.write_bytes(_csv_of(rows))
    return EpochRows([StagedFile(os.fsencode(path), len(rows))], "csv", COLUMNS, checksum)
