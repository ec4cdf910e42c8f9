"""The steps of datasets that have to do with event time."""

from __future__ import annotations

from typing import Any, TypeVar

import msgspec

from mrcore.dataflow.batch_methods import BatchMethods
from mrcore.engine.row_spec import Clock
from mrcore.errors import UsageError
from mrcore.plan.clocks import clocked
from mrcore.plan.nodes import PLAYED, EventTime, Node, Scan, Table, walk
from mrcore.plan.properties import fields_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.connectors.files.cut import Cut
    from mrcore.dataflow.arguments import Path
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.executors import Executor
    from mrcore.dataflow.view_ends import ViewResult
    from mrcore.dataflow.windowed import Windowed
    from mrcore.windowing.times import Timedelta
    from mrcore.windowing.windows import Sessions, Sliding, Tumbling

T_co = TypeVar("T_co", covariant=True)

UNITS = {"s": (1_000_000, 1), "ms": (1_000, 1), "us": (1, 1), "ns": (1, 1_000)}
"""Microseconds of each unit, as a fraction."""


class TimeMethods(BatchMethods[T_co]):
    """A part of :class:`mrcore.Dataset`."""

    __slots__ = ()

    if TYPE_CHECKING:

        def _of(self, plan: Node) -> Dataset[Any]: ...

    def with_time(
        self, column: str, *, unit: str | None = None, disorder: str | Timedelta | None = "auto",
        future: str | Timedelta | None = "1h", idle: str | Timedelta | None = None,
        format: str | None = None,  # noqa: A002 - the name that Polars and pandas have
        max_ahead: str | Timedelta | None = "15h",
    ) -> Dataset[T_co]:  # fmt: skip
        """Says which column has the time at which each row happened, so that :meth:`window` may follow.

        >>> events = mr.read_csv("events/").with_time("ts", unit="ms")
        >>> events.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count()).collect()

        Windows over finished files count every row, in whatever order. With a ``disorder``, which streams have by
        default, a row that is further behind the greatest time before it in its file is late. Windows that have ended
        by then do not count it.

        Args:
            column: a timestamp, a date, or text such as ``2026-01-31T12:30:00Z``; or a number, with its unit.
            unit: ``s``, ``ms``, ``us`` or ``ns`` since 1970; ``iso`` for text, which may be left out.
            disorder: such as ``"5s"``. None: no row is late. ``"auto"`` is ``"5s"`` for a stream, also behind
                :meth:`upto`, and None for all other input.
            future: a row that is further ahead of all before it in its file moves time only if the next row is not as
                far behind it: one wrong clock would make all others late. It has no effect without a disorder.
            idle: a followed file that does not grow for so long holds the windows of the others up no more. If no file
                grows, time goes on with the clock, so the last windows close. None: windows wait for each file. Results
                then depend on the rows alone.
            format: of the text, as ``strptime`` takes it, such as ``"%d/%m/%Y %H:%M"``; or ``"DMY"`` or ``"MDY"`` for
                the order of day and month. None: the first values of CSV and JSON files show that order.
            max_ahead: in a stream, rows that are dated further ahead of the wall clock move no watermark, however many
                they are. They count in their own windows, and as ``rows_future``. The default lets local times of any
                zone pass as UTC. None: any row may move it. :meth:`upto` repeats what the stream has decided; other
                batch jobs read no clock, so there it has no effect.

        Raises:
            UsageError: there is no such column, it has no time, or an argument is no duration; or the values leave
                the order of day and month open. A job fails if no row of its bounded input has a time.
        """
        from mrcore.dataflow.grouped import check_column
        from mrcore.formats.time_formats import checked_format
        from mrcore.plan.text_times import detected_format
        from mrcore.windowing.times import parse_duration

        types = None if (known := fields_of(self._plan)) is None else {one.name: one.type for one in known}
        check_column(column, types)
        kind = None if types is None else types[column]
        counts, form = kind == "string" and unit in UNITS, ""
        if format is not None:
            form = checked_format(format)
            if unit is not None or kind not in ("string", "int", None):
                raise UsageError(f"format={format!r} of {column!r}, which is {unit or kind}: leave one of them out")
            kind = "string"
        elif kind == "string" and not counts:
            form = detected_format(self._plan, column)
        multiply, divide = _unit_of(column, unit, "int" if counts else kind)
        if disorder == "auto":
            disorder = "5s" if _is_of_stream(self._plan) else None
        most = -1 if disorder is None else parse_duration(disorder, "disorder")
        ahead = -1 if disorder is None or future is None else parse_duration(future, "future")
        rest = -1 if idle is None else parse_duration(idle, "idle", least=1)
        skew = -1 if max_ahead is None else parse_duration(max_ahead, "max_ahead")
        clock = _as_at_cut(Clock(column, multiply, divide, most, ahead, rest, max_ahead=skew), self._plan)
        return self._step(EventTime, clock, unit == "iso" or kind == "string", form, counts)

    def window(
        self, windows: Tumbling | Sliding | Sessions, *, grace: str | Timedelta = "0s",
        early: str | Timedelta | None = None,
    ) -> Windowed:  # fmt: skip
        """Puts rows into windows of event time: :meth:`Windowed.group_by` and :meth:`Windowed.agg` may follow.

        Args:
            windows: :class:`mrcore.Tumbling`, :class:`mrcore.Sliding` or :class:`mrcore.Sessions`.
            grace: for how long behind its end a window still takes late rows. In a stream, each changes the row of its
                window: there is another one with the new values.
            early: how often a window of a stream that has changed gives a row before it ends. Files need none.

        Raises:
            UsageError: the rows have no event time; see :meth:`with_time`. Or lateness cannot be decided, because they
                do not come in the order of files.
        """
        from mrcore.dataflow.windowed import Windowed
        from mrcore.windowing.times import parse_duration
        from mrcore.windowing.windows import Sessions, Sliding, Tumbling

        if not isinstance(windows, Tumbling | Sliding | Sessions):
            raise UsageError(f"window({windows!r}): write mr.Tumbling('10s'), mr.Sliding('60s', every='10s') or so")
        if isinstance(windows, Tumbling) and windows.zone is not None:
            _check_zone(windows.zone)
        often = 0 if early is None else parse_duration(early, "early", least=1)
        return Windowed(clocked(self._plan), windows, (parse_duration(grace, "grace"), often), self._of)


    def _once(self, columns: tuple[str, ...], within: str | Timedelta | None) -> Dataset[T_co]:
        """Leaves out events that come again; see :meth:`mrcore.Dataset.distinct`."""
        from mrcore.dataflow.grouped import check_column
        from mrcore.windowing.times import parse_duration

        plan = self._plan
        if not columns or within is None:
            raise UsageError("distinct('id', within='1h') takes both; group_by('id').agg() has each id once")
        if not isinstance(plan, EventTime) or plan.clock.ids:
            raise UsageError("distinct(within=...) needs the time of each row: write it directly behind with_time()")
        if plan.clock.disorder < 0 and _is_of_stream(plan):
            raise UsageError("distinct(within=...) if rows are never late: write with_time(..., disorder='5s') or so")
        types = None if (known := fields_of(plan)) is None else {one.name: one.type for one in known}
        for column in columns:
            check_column(column, types)
            if types is not None and types[column] == "json":
                raise UsageError(f"distinct({column!r}), which has objects: name a column of plain values")
        horizon = parse_duration(within, "within", least=1)
        clock = msgspec.structs.replace(plan.clock, ids=columns, within=horizon)
        return self._of(EventTime(plan.input, clock, plan.is_text, plan.format, plan.counts))

    def changes(self, *, every: str | Timedelta = "1s") -> Dataset[T_co]:
        """Gives the counts or groups of a stream that have changed, again and again.

        >>> words = mr.read_text("logs/", follow=True).words(lower=True).count()
        >>> words.changes(every="1s").write_tsv("counts/", state="state/")

        Each epoch has the keys to which something has come since the last one, with their new numbers. So the last
        epoch that has a key has its number. It stands directly behind ``count()``, ``reduce_by_key()``, ``distinct()``,
        whose elements come once, or ``agg()`` of rows. Files that are not followed have the last numbers only, so there
        it does nothing.

        Args:
            every: the least time between two epochs with rows.
        """
        from mrcore.plan.nodes import Changes
        from mrcore.windowing.times import parse_duration

        return self._step(Changes, parse_duration(every, "every", least=1))


    def upto(self, cut: Cut) -> Dataset[T_co]:
        """Returns the same program over the rows that a stream had read when an epoch ended.

        >>> cut = stream.cut()
        >>> clicks.upto(cut).write_parquet("history/")

        It is a batch job, whatever the files have got since then. So its rows and those that the stream reads later are
        all rows, each once. Each run finds the files that were renamed by then. Those that were deleted before the cut
        are not in it.

        Args:
            cut: what :meth:`mrcore.streaming.runner.handle.StreamHandle.cut` returned for a stream of the same files.

        Raises:
            UsageError: the dataset does not follow files.
            InputError: only a part of a compressed file or of a table was read.
        """
        from mrcore.streaming.planner.up_to_cut import up_to_cut

        if self._plan.is_bounded:
            raise UsageError("upto() of a dataset that ends: call it on one that was read with follow=True")
        cut.check()
        return self._of(up_to_cut(self._plan, cut))

    def write_view(
        self, path: Path, *, name: str | None = None, key: str | Sequence[str] = (), overwrite: bool = False,
        executor: Executor | None = None,
    ) -> ViewResult:  # fmt: skip
        """Runs the job, and makes its result the new version of a view, which :func:`mrcore.serve` reads.

        >>> mr.read_text("corpus/").words().count().write_view("words/")
        >>> counts.upto(stream.cut()).write_view("views/")

        Behind :meth:`upto`, the version also has all that the :class:`mrcore.View` of the stream gets behind the cut.
        Readers see the old version until one rename gives them the new one, whatever is killed.

        Args:
            path: the folder of the view.
            name: of the view; by default that of the stream's view, of the version before, or of the folder.
            key: the columns that name a row of a view without a stream; by default those of ``group_by``.
            overwrite: replace a version that has another name, or a stream that this one does not have.
            executor: as for :meth:`collect`.

        Raises:
            UsageError: the elements have no keys, or one twice; they cannot be merged exactly with the stream's; or
                the cut is older than that of the current version.
            OutputExistsError: another job writes the view, or it would have to be overwritten.
        """
        from mrcore.dataflow.view_ends import folder_of
        from mrcore.dataflow.view_writing import write_view

        return write_view(self._plan, folder_of(path), name, key, executor, overwrite=overwrite)


def _is_of_stream(plan: Node) -> bool:
    """Whether rows are those of a stream: followed ones, those up to a cut, or those that a test plays."""
    return not plan.is_bounded or any(
        isinstance(node, Table | Scan) and (node.cut or node.paths == (PLAYED,)) for node in walk(plan)
    )


def _as_at_cut(clock: Clock, plan: Node) -> Clock:
    """Returns a clock with the decisions of the stream up to whose cut a plan reads, if it does."""
    data = next((node.cut for node in walk(plan) if isinstance(node, Table | Scan) and node.cut), None)
    if data is None:
        return clock
    from mrcore.connectors.files.cut import Cut
    from mrcore.streaming.planner.up_to_cut import with_horizons

    return with_horizons(clock, Cut.decode(data))


def _check_zone(name: str) -> None:
    import zoneinfo

    try:
        zoneinfo.ZoneInfo(name)
    except (zoneinfo.ZoneInfoNotFoundError, ValueError, OSError, TypeError) as error:
        raise UsageError(f"zone={name!r}: no such time zone here: write one such as 'Europe/Berlin'") from error


def _unit_of(column: str, unit: str | None, kind: str | None) -> tuple[int, int]:
    """Returns how many microseconds the values of a column of this type count, as a fraction."""
    from mrcore.windowing.times import DAY

    if kind in ("int", "float") or (kind is None and unit in UNITS):
        if unit not in UNITS:
            remedy = f"write one of {', '.join(UNITS)}; or for numbers such as 20260131, format='%Y%m%d'"
            raise UsageError(f"with_time({column!r}) of numbers, unit={unit!r}: {remedy}")
        return UNITS[unit]
    if kind not in ("timestamp", "date", "string", None):
        raise UsageError(f"with_time({column!r}), which is {kind}: name a column of times, numbers or text")
    if unit not in ((None, "iso") if kind in ("string", None) else (None,)):
        raise UsageError(f"unit={unit!r} of {column!r}, which is {kind}: leave the unit out")
    return (DAY, 1) if kind == "date" else UNITS["us"]
