"""The result of ``window()``: rows in event-time windows, ready to be grouped and aggregated."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.arguments import explains_methods
from mrcore.dataflow.methods.grouped import Grouped
from mrcore.engine.column_names import BOUNDS
from mrcore.engine.operators.row_spec import MonthWindows
from mrcore.engine.operators.row_spec import Windows as WindowsStep
from mrcore.errors import UsageError
from mrcore.plan.nodes import GroupBy, InSessions, InWindows, LateForSessions, Node
from mrcore.windowing.times import MONDAY
from mrcore.windowing.windows import Sessions, Sliding, Tumbling, period_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.dataflow.dataset import Dataset


@explains_methods
class Windowed:
    """A windowed dataset, returned by :meth:`mrcore.Dataset.window`.

    Aggregating it produces one row for each window and key that has rows. The columns are ``window_start`` and
    ``window_end`` (UTC timestamps), the key columns, and the aggregates. Rows are sorted by the window's end, then by
    key.

    Example:
        >>> clicks = mr.read_csv("clicks/").with_time("ts")
        >>> clicks.window(mr.Tumbling("2m")).agg(n=mr.count()).show()
        window_start         window_end           n
        timestamp            timestamp            int
        2026-03-02 10:00:00  2026-03-02 10:02:00  4
        2026-03-02 10:02:00  2026-03-02 10:04:00  1
    """

    __slots__ = ("_lineage", "_make", "_name", "_plan", "_when", "_windows")

    def __init__(
        self,
        plan: Node,
        windows: Tumbling | Sliding | Sessions,
        when: tuple[int, int],
        make: Callable[[Node], Dataset[Any]],
        name: str = "",
    ) -> None:
        self._plan = plan
        self._windows = windows
        # The allowed lateness and the early-firing interval, in microseconds.
        self._when = when
        self._make = make
        self._name = name

    def __repr__(self) -> str:
        from mrcore.plan.explain import show_chain

        calls = f"{show_chain(self._plan)}.window({self._windows!r})"
        return f"<Windowed {calls}: call group_by('user').agg(n=mr.count()), or agg(), to get a dataset>"

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            from mrcore.dataflow.diagnostics.guesses import UnknownNameError

            remedy = "call group_by('user').agg(n=mr.count()), or agg(), to get a dataset"
            error_class = AttributeError if name.startswith("_") else UnknownNameError
            raise error_class(f"a windowed dataset has no {name!r}: {remedy}")

    def group_by(self, *columns: Any, **computed: Any) -> WindowGroups:
        """Groups the rows of each window by key columns. :meth:`Grouped.agg` then returns one row per group.

        Args:
            columns: the keys: names, expressions, or lists of both.
            computed: further keys as expressions, by the names of their new columns. They come after ``columns``.

        Raises:
            UsageError: there is no such column, or one is named twice.

        Example:
            >>> clicks = mr.read_csv("clicks/").with_time("ts")
            >>> clicks.window(mr.Tumbling("2m")).group_by("user").len().show()
            window_start         window_end           user    len
            timestamp            timestamp            string  int
            2026-03-02 10:00:00  2026-03-02 10:02:00  ann     3
            2026-03-02 10:00:00  2026-03-02 10:02:00  bob     1
            2026-03-02 10:02:00  2026-03-02 10:04:00  bob     1
        """
        groups = WindowGroups(self._plan, (), self._make, self._windows, self._when, self._name)._set_keys(
            columns, computed
        )
        if {*groups._by} & {*BOUNDS}:
            raise UsageError(
                f"group_by{groups._by!r}: name each column once, and do not use the names that window() adds: "
                f"{', '.join(BOUNDS)}"
            )
        return groups

    def late(self) -> Dataset[Any]:
        """Returns the rows that arrive after all their windows have ended and the allowed lateness has passed.

        The rows are the unchanged input of :meth:`mrcore.Dataset.window`, whose ``grace`` is the allowed lateness.
        Every row that has a time is therefore either in a window or in this dataset.

        Raises:
            UsageError: the windows are sessions: use :meth:`WindowGroups.late`.

        Example:
            >>> events = mr.from_dict({"second": [10, 70, 50, 200, 20]}).with_time("second", unit="s", disorder="0s")
            >>> events.window(mr.Tumbling("1m"), grace="30s").late().collect()
            [{'second': 20}]
        """
        from mrcore.plan.late_rows import late_rows

        if isinstance(self._windows, Sessions):
            raise UsageError("late() of sessions needs a key: write group_by('user').late()")
        return self._make(late_rows(self._plan, _step_of(self._windows, self._when), repr(self._windows)))

    def agg(self, *aggregates: Any, **results: Any) -> Dataset[dict[str, Any]]:
        """Returns a row for each window: its start, its end, and the aggregates; see :meth:`Grouped.agg`.

        Example:
            >>> clicks = mr.read_csv("clicks/").with_time("ts")
            >>> clicks.window(mr.Tumbling("1m")).agg(n=mr.len(), users=mr.col("user").n_unique()).show()
            window_start         window_end           n    users
            timestamp            timestamp            int  int
            2026-03-02 10:00:00  2026-03-02 10:01:00  3    2
            2026-03-02 10:01:00  2026-03-02 10:02:00  1    1
            2026-03-02 10:02:00  2026-03-02 10:03:00  1    1
        """
        return self.group_by().agg(*aggregates, **results)

    def len(self, name: str = "len") -> Dataset[dict[str, Any]]:
        """Returns the number of rows of each window.

        Example:
            >>> clicks = mr.read_csv("clicks/").with_time("ts")
            >>> clicks.window(mr.Tumbling("1h")).len("clicks").show()
            window_start         window_end           clicks
            timestamp            timestamp            int
            2026-03-02 10:00:00  2026-03-02 11:00:00  5
        """
        return self.group_by().len(name)

    def _restate(self, error: UsageError, call: Any, frame: Any) -> None:
        """Rewrites the message of a type error so that it quotes the expression as the user wrote it."""
        self._make(self._plan)._restate(error, call, frame)


@explains_methods
class WindowGroups(Grouped[Any]):
    """The groups of each window, as :meth:`Windowed.group_by` returns them.

    It has the methods of :class:`Grouped`, such as :meth:`Grouped.agg`, except ``process()`` and ``top()``.

    Example:
        >>> clicks = mr.read_csv("clicks/").with_time("ts")
        >>> clicks.window(mr.Tumbling("1h")).group_by("user").agg(last=mr.col("ts").max()).show()
        window_start         window_end           user    last
        timestamp            timestamp            string  string
        2026-03-02 10:00:00  2026-03-02 11:00:00  ann     2026-03-02T10:01:10
        2026-03-02 10:00:00  2026-03-02 11:00:00  bob     2026-03-02T10:02:30
    """

    __slots__ = ("_name", "_when", "_windows")

    def __init__(
        self,
        plan: Node,
        by: tuple[str, ...],
        make: Callable[[Node], Dataset[Any]],
        windows: Tumbling | Sliding | Sessions,
        when: tuple[int, int],
        name: str = "",
    ) -> None:
        super().__init__(plan, by, make)
        self._windows = windows
        self._when = when
        self._name = name

    def _aggregate_expressions(self, results: dict[str, Any], patterns: list[str]) -> Dataset[dict[str, Any]]:
        """Plans ``agg()`` for general expressions, after checking that no result is named like a window bound."""
        _check_names(results)
        return super()._aggregate_expressions(results, patterns)

    def _group_node(self, plan: Node, results: dict[str, Any]) -> GroupBy:
        """Builds the ``GroupBy`` node that yields a row per window and group; see :class:`Windowed`."""
        windows = self._windows
        _check_names(results)
        groups = super()._group_node(plan, results)
        if conflicting := [aggregate for aggregate in groups.aggregates if {*aggregate.columns} & {*BOUNDS}]:
            raise UsageError(
                f"{conflicting[0]}: window() adds a column of that name: rename the input column first with select()"
            )
        if isinstance(windows, Sessions):  # sessions are sorted by their end, regardless of their start
            rows: Node = InSessions(groups.input, groups.by, windows.gap, *self._when, name=self._name)
            return GroupBy(rows, (*BOUNDS[::-1], *groups.by), groups.aggregates, shown=(*BOUNDS, *groups.by))
        rows = InWindows(groups.input, _step_of(windows, self._when), repr(windows), self._name)
        return GroupBy(rows, (*BOUNDS, *groups.by), groups.aggregates)

    def late(self) -> Dataset[Any]:
        """Returns the rows that arrive too late for the windows of their key; see :meth:`Windowed.late`.

        With session windows, the late rows are found by Python code that holds all of a key's rows in memory.

        Example:
            >>> events = mr.from_dict({"second": [100, 300, 10], "user": ["ann", "ann", "bob"]})
            >>> timed = events.with_time("second", unit="s", disorder="0s")
            >>> timed.window(mr.Sessions("30s")).group_by("user").late().collect()
            [{'second': 10, 'user': 'bob'}]
        """
        if isinstance(self._windows, Sessions):
            return self._make(LateForSessions(self._plan, self._by, self._windows.gap, self._when[0]))
        return Windowed(self._plan, self._windows, self._when, self._make).late()

    def process(self, function: Any, **options: Any) -> Any:
        """Raises an error: ``process()`` is not supported on windows."""
        raise UsageError("process() is not supported on windows: remove window(), or call it on the rows of agg()")

    def top(self, count: int, *columns: str, descending: Any = True) -> Any:
        """Raises an error: ``top()`` is not supported on windows."""
        raise UsageError("top() is not supported on windows: use agg(best=mr.top_k('column', 10))")


def _check_names(results: dict[str, Any]) -> None:
    """Raises ``UsageError`` if an aggregate is named ``window_start`` or ``window_end``."""
    if duplicates := [name for name in BOUNDS if name in results]:
        raise UsageError(f"duplicate column name: {duplicates[0]}: choose another name for the aggregate")


def _step_of(windows: Tumbling | Sliding, grace_and_early: tuple[int, int]) -> WindowsStep:
    """Converts tumbling or sliding windows to the engine's window step, in months or in microseconds."""
    slide, zone = (windows.every, "") if isinstance(windows, Sliding) else (windows.size, windows.zone or "")
    (size, every, offset) = map(period_of, (windows.size, slide, windows.offset))
    (grace, early) = grace_and_early
    if size.months:
        month = offset.months % every.months
        return MonthWindows(size.months, every.months, offset.length, grace, zone or "UTC", early, month)
    start = offset.length + (MONDAY if every.are_weeks else 0)
    start = start % every.length if start < 0 or every.are_weeks else start
    return WindowsStep(size.length, every.length, start, grace, zone, early)
