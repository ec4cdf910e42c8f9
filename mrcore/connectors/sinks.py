"""The public interface of sinks that write to other systems, such as a database or a message broker.

Once an epoch is in a stream's journal, its input is fixed. So exactly-once output needs no two-phase commit: a sink
stores a cursor together with the rows, and the stream reads that cursor after a crash or an outage.
"""

from __future__ import annotations

from typing import Any, Literal, NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.connectors.epoch_rows import EpochRows
    from mrcore.formats.row_form import Column

SinkFormat = Literal["csv", "jsonl", "arrow"]
CursorKind = Literal["durable", "expiring", "none"]


class SinkCursor(NamedTuple):
    """The last epoch (micro-batch) that a :class:`mrcore.StreamSink` has stored.

    Attributes:
        epoch: the number of the epoch, or 0 if none is stored yet.
        checksum: the :attr:`mrcore.EpochRows.checksum` of its rows.
        rows: None if the sink has stored the whole epoch. A sink that commits an epoch in several transactions sets it
            to the number of rows stored so far, counted from the start of the epoch.
    """

    epoch: int
    checksum: str
    rows: int | None = None


def _is_never() -> bool:
    return False


def _check_nothing() -> None:
    pass


class SinkContext(NamedTuple):
    """The information about the stream or job that :meth:`mrcore.StreamSink.setup` receives.

    Attributes:
        columns: the columns of the rows, each with a ``name`` and a ``type``; empty if they are not known.
        is_updating: whether a row may replace earlier rows, as with ``changes()``, ``early=`` and ``grace=``. With
            ``early=`` or ``grace=``, rows have an extra column ``pane``, which is ``early``, ``on_time`` or ``late``.
            Session windows also have ``replaces``, which lists the earlier sessions that the row supersedes.
        is_batch: whether the rows come from a batch job. A batch job opens the sink with a new stream ID, and commits
            its whole result as epoch 1.
        check_held: a function that raises an error if a standby process has taken over the stream. Call it before any
            action that would lock that process out of the destination.
        should_give_up: returns whether the stream or job was asked to stop and will wait no longer. A call that waits
            for an unresponsive server should poll it, and raise :class:`mrcore.Unavailable`.
    """

    columns: tuple[Column, ...] = ()
    is_updating: bool = False
    is_batch: bool = False
    check_held: Callable[[], None] = _check_nothing
    should_give_up: Callable[[], bool] = _is_never


class StreamSink:
    """Base class of sinks that write each row of a stream exactly once to another system.

    A stream delivers its rows in numbered micro-batches, called *epochs*. The sink stores each epoch's rows together
    with a *cursor*, which records that epoch's number. After a restart, the stream reads the cursor, and continues with
    the next epoch.

    The sink stays in the process that runs the stream, and is not pickled. Calls never overlap, but may come from
    different threads.

    With such a sink, epochs (micro-batches) last 250 ms unless you pass ``epoch=``, and the stream syncs its journal to
    disk for each one. While the sink commits an epoch, the stream reads at most one epoch ahead.

    If the connection fails, raise :class:`mrcore.Unavailable`, even if you cannot tell whether the write succeeded. The
    stream calls :meth:`close` and :meth:`open`, with exponential backoff, and resumes from the stored position that
    :meth:`open` returns. Any other error fails the stream, and the next start sends the same batch of rows again.

    The stream refuses to continue if the sink's cursor (its record of the last stored batch) does not match the
    stream's state. A cursor can be too new if the state is an old copy, or older than the last checkpoint if the
    database was restored from a backup. A cursor with a different checksum is refused too.

    Test your sink with :class:`mrcore.testing.SinkContract`.

    Attributes:
        name: identifies the destination in errors and in the state. A stream resumes only with the same name, so leave
            out passwords and settings that may change.
        format: the format in which workers prepare the rows for the sink: ``csv``, ``jsonl`` or ``arrow``.
            :class:`mrcore.EpochRows` can deliver any format, but the one that you choose here needs no conversion.
            ``csv`` is also the fastest for dicts, but cannot distinguish ``"1"`` from ``1`` in a column of type
            ``json``. ``jsonl`` writes NaN as null.
        cursor_kind: how the destination keeps the cursor, its record of the last stored batch.
            - ``durable``: the destination keeps the cursor as long as it keeps the rows.
            - ``expiring``: the destination may drop the cursor, so the stream's state keeps a copy. The sink must
              implement :meth:`store_cursor`.
            - ``none``: no cursor is stored, and :meth:`open` returns None. Delivery is at-least-once, as with
              :class:`mrcore.ForEachEpoch`.
        refresh_seconds: with ``cursor_kind = "expiring"``, how many seconds may pass without a write before the stream
            calls :meth:`store_cursor` to renew the cursor.
        destination_id: :meth:`open` may set it to a string that changes when the destination is deleted and recreated.
            The stream remembers the ID, and refuses to continue if it changes. It is not needed if ``cursor_kind`` is
            ``durable``.
        commit_group: a name for the sink's server or connection. Sinks with different names commit concurrently, in
            different threads. Set it no later than in :meth:`open`. By default, no other sink commits at the same time
            as this one.

    Example:
        This sink stores the rows and its cursor in one SQLite transaction.

        >>> import sqlite3
        >>> class Ledger(mr.StreamSink):
        ...     name = "ledger"
        ...
        ...     def open(self, stream_id):
        ...         self.stream_id = stream_id
        ...         self.database = sqlite3.connect("ledger.db", check_same_thread=False)
        ...         self.database.execute("create table if not exists clicks (ts, user)")
        ...         self.database.execute("create table if not exists cursors (stream primary key, epoch, checksum)")
        ...         return self.cursor()
        ...
        ...     def cursor(self):
        ...         query = "select epoch, checksum from cursors where stream = ?"
        ...         stored = self.database.execute(query, [self.stream_id]).fetchone()
        ...         return stored and mr.SinkCursor(*stored)
        ...
        ...     def commit(self, epoch, previous, rows):
        ...         with self.database:
        ...             self.database.execute("begin immediate")
        ...             stored = self.cursor()
        ...             if (stored.epoch if stored else 0) != previous:
        ...                 raise mr.Unavailable("the cursor has moved")
        ...             self.database.executemany("insert into clicks values (:ts, :user)", rows.dicts())
        ...             cursor = [self.stream_id, epoch, rows.checksum]
        ...             self.database.execute("replace into cursors values (?, ?, ?)", cursor)
        ...
        ...     def close(self):
        ...         self.database.close()
        ...
        >>> mr.read_csv("clicks/", follow=True).submit(Ledger(), state="state/").drain().rows
        5
    """

    name: str = ""
    format: SinkFormat = "csv"
    cursor_kind: CursorKind = "durable"
    refresh_seconds: float = 3600.0
    destination_id: str = ""
    commit_group: str = ""
    ignores_order: bool = False  # (for the engine) no reader can observe the order of the rows, as in a table

    def setup(self, context: SinkContext) -> None:
        """Receives the columns and other context, once per run and before :meth:`open`. By default it does nothing."""

    def open(self, stream_id: str) -> SinkCursor | None:
        """Connects, and returns the stored cursor; None if there is none. It is called before any input is read.

        A commit may still be in flight on an earlier connection. Either make sure that it cannot take effect after this
        call has read the cursor, or have :meth:`commit` check the stored cursor against its ``previous`` argument.

        Args:
            stream_id: the key under which to store the cursor. It differs for each sink of each stream, stays the same
                across restarts, and has at most 40 ASCII letters, digits and hyphens.
        """
        raise NotImplementedError(f"{type(self).__name__} must implement open()")

    def commit(self, epoch: int, previous: int, rows: EpochRows) -> None:
        """Stores the rows and the cursor ``SinkCursor(epoch, rows.checksum)`` in one transaction.

        Args:
            epoch: the number of the epoch (micro-batch). It increases from call to call, with gaps: epochs without rows
                are skipped.
            previous: the epoch number that the stream expects the stored cursor to have, or 0 if it expects no cursor.
                If the destination has a different number, store nothing and raise :class:`mrcore.Unavailable`.
                ``previous`` equals ``epoch`` if part of this epoch is already stored.
            rows: the rows, valid until the call returns. To omit a row, call :meth:`mrcore.EpochRows.refuse` first.
        """
        raise NotImplementedError(f"{type(self).__name__} must implement commit()")

    def store_cursor(self, cursor: SinkCursor) -> None:
        """Stores a cursor without any rows. Implement it if ``cursor_kind`` is ``expiring``.

        It is called when :meth:`open` has found no cursor, as on the first start, and from a background thread whenever
        nothing was stored for ``refresh_seconds``.
        """
        raise NotImplementedError(f"{type(self).__name__} has an expiring cursor, so it must implement store_cursor()")

    def remove_cursor(self) -> None:
        """Removes the cursor of a batch job that has committed its result. By default it does nothing."""

    def close(self) -> None:
        """Disconnects. It is called after every :meth:`open`, even if that failed. By default it does nothing."""

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name}>"


def check_sink(sink: Any) -> None:
    """Checks the attributes of a sink.

    Raises:
        UsageError: an attribute is invalid.
    """
    from mrcore.errors import UsageError

    kind = type(sink).__name__
    if not isinstance(sink.name, str) or not sink.name:
        raise UsageError(f"{kind}.name is {sink.name!r}: set it to a string that identifies the destination")
    if sink.format not in ("csv", "jsonl", "arrow"):
        raise UsageError(f"{kind}.format is {sink.format!r}: use 'csv', 'jsonl' or 'arrow'")
    if sink.cursor_kind not in ("durable", "expiring", "none"):
        raise UsageError(f"{kind}.cursor_kind is {sink.cursor_kind!r}: use 'durable', 'expiring' or 'none'")
    if not isinstance(sink.refresh_seconds, int | float) or not sink.refresh_seconds > 0:
        raise UsageError(f"{kind}.refresh_seconds is {sink.refresh_seconds!r}: use a positive number")
