"""Nodes of plans for event time: when rows happened, and the windows that they are in."""

from __future__ import annotations

from mrcore.connectors.listen.listener import Listener
from mrcore.engine import row_spec
from mrcore.plan.nodes import Scan, Step, Table

PLAYED = "the rows of a test, which only a mrcore.testing.StreamDriver plays"
"""The path of the table that stands for such rows."""


class FollowedTable(Table, frozen=True, eq=False):
    """The rows of files that grow, and of new files.

    Attributes:
        listener: the files are those of a spool; None: somebody else writes them.
        given: names and types of the columns that are not guessed.
        arguments: see :class:`mrcore.streaming.planner.kept_schema.KeptSchema`.
    """

    listener: Listener | None = None
    given: tuple[tuple[str, str], ...] = ()
    arguments: str = ""

    @property
    def is_bounded(self) -> bool:
        """They never end."""
        return False


class FollowedScan(Scan, frozen=True, eq=False):
    """The lines of text files that grow, and of new files; ``listener`` as of :class:`FollowedTable`."""

    listener: Listener | None = None

    @property
    def is_bounded(self) -> bool:
        """They never end."""
        return False


class Changes(Step, frozen=True, eq=False):
    """Pairs of a key and its number, each time the number has changed.

    Attributes:
        every: microseconds between two looks.
    """

    every: int


class EventTime(Step, frozen=True, eq=False):
    """The same rows, of which a column says when they happened. Only windows behind it need that.

    Attributes:
        is_text: the column has text, such as ``2026-01-31T12:30:00Z``.
        format: of that text, as of :mod:`mrcore.formats.time_formats`.
        counts: the text is a number of the clock's units.
    """

    clock: row_spec.Clock
    is_text: bool = False
    format: str = ""
    counts: bool = False


class Clocked(Step, frozen=True, eq=False):
    """Rows with two more columns, :data:`mrcore.engine.row_spec.TIMES`; see :class:`mrcore.engine.row_spec.Clock`."""

    step: row_spec.Clock


class InWindows(Step, frozen=True, eq=False):
    """A row for each window that a row is in; see :class:`mrcore.engine.row_spec.Windows`.

    Attributes:
        shown: the windows as the user wrote them.
    """

    step: row_spec.Windows
    shown: str = ""


class LateForDays(Step, frozen=True, eq=False):
    """The rows that come too late for their windows of calendar days; see :class:`mrcore.engine.row_spec.TooLate`.

    Attributes:
        shown: as of :class:`InWindows`.
    """

    step: row_spec.TooLate
    shown: str = ""


class InSessions(Step, frozen=True, eq=False):
    """The rows with event times, session by session, with the start and the end of theirs.

    Attributes:
        by: the columns of a key, of which each has sessions of its own.
        gap, grace: microseconds; see :mod:`mrcore.windowing.sessions`.
        early: as of :class:`mrcore.engine.row_spec.Windows`.
    """

    by: tuple[str, ...]
    gap: int
    grace: int
    early: int = 0


class LateForSessions(Step, frozen=True, eq=False):
    """The rows that come too late for the sessions of their key. Its fields are those of :class:`InSessions`."""

    by: tuple[str, ...]
    gap: int
    grace: int
