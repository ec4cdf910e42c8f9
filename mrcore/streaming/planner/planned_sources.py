"""Decides which operators of a stream share a source.

A source is a set of files with one clock. Operators share it unless they give its rows other times, or read a column
in different ways; then the files are read once for each.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec.structs import replace

from mrcore.engine.spec import RowSource
from mrcore.errors import UsageError
from mrcore.formats.discovery.paths import messages_of
from mrcore.formats.row_form import JsonLines
from mrcore.plan.explain import show_chain
from mrcore.plan.nodes import Apply, Clocked, Scan, Table, walk
from mrcore.streaming.planner.stream_reading import check_source, listener_of, skips_of
from mrcore.streaming.program import Source, source_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.formats.row_form import Column

    NumberOf = Callable[[Sequence[str | bytes], Sequence[int]], int]
    """Returns the number of a source, given its paths and the numbers that other sources have taken."""


class PlannedSource(NamedTuple):
    """A source, with the columns that its readers have asked for so far.

    Attributes:
        clocked: the step that gives its rows their times; None: no reader needs them.
        is_whole: functions write its rows as they are read, so no further column may be added.
    """

    number: int
    leaf: Table | Scan
    columns: dict[str, Column]
    clocked: Clocked | None
    is_whole: bool

    @property
    def operator(self) -> Source:
        """Its operator, which reads the columns in the order that the files have."""
        leaf = self.leaf
        source = Source(name=source_name(self.number), number=self.number, raw=leaf.raw)
        if not isinstance(leaf, Table):
            return source
        order = {column.name: at for at, column in enumerate((*leaf.columns, *leaf.inner))}
        columns = tuple(sorted(self.columns.values(), key=lambda column: order.get(column.name, len(order))))
        return replace(source, rows=RowSource((), leaf.form, columns, certain=True, skips=skips_of(leaf)))


class PlannedSources:
    """The sources of a stream."""

    def __init__(self, number_of: NumberOf | None) -> None:
        self.sources: list[PlannedSource] = []
        self._number_of = number_of

    def attach(self, leaf: Table | Scan, columns: Iterable[Column], clocked: Clocked | None, *, is_whole: bool) -> str:
        """Returns the name of a source that reads some columns of a leaf; see :class:`PlannedSource`.

        Raises:
            UsageError: a stream cannot read that.
        """
        if isinstance(leaf, Table):
            check_source(leaf.form, leaf.columns)
        wanted = {column.name: column for column in columns}
        is_whole = is_whole and isinstance(leaf, Table) and bool(leaf.inner) and listener_of(leaf) is None
        for at, source in enumerate(self.sources):
            are_alike = all(source.columns.get(name, column) == column for name, column in wanted.items())
            if is_whole and isinstance(leaf, Table) and isinstance(leaf.form, JsonLines):
                # A field that only one reader needs would be a further key in the rows of the other.
                are_alike &= all((field.name in wanted) == (field.name in source.columns) for field in leaf.inner)
            has_same_times = clocked is None or source.clocked is None or _times(clocked) == _times(source.clocked)
            if _files(leaf) == _files(source.leaf) and are_alike and has_same_times and is_whole == source.is_whole:
                self.sources[at] = source._replace(columns=source.columns | wanted, clocked=source.clocked or clocked)
                return source_name(source.number)
        if listener_of(leaf) is not None and any(listener_of(source.leaf) for source in self.sources):
            raise UsageError(
                "a stream has one listen(), with one with_time(): let another stream write the rows to files, and "
                "follow those"
            )
        taken = [source.number for source in self.sources]
        number = len(taken) if self._number_of is None else self._number_of(leaf.paths, taken)
        self.sources.append(PlannedSource(number, leaf, wanted, clocked, is_whole))
        return source_name(number)


def _files(leaf: Table | Scan) -> tuple[object, ...]:
    return (
        leaf.paths,
        getattr(leaf.paths, "decoding", ""),
        leaf.form,
        leaf.raw,
        listener_of(leaf),
        messages_of(leaf.paths),
    )


def _times(clocked: Clocked) -> tuple[object, ...]:
    """Returns what decides a watermark. Digests do not, because rewrites for one end may add hidden columns."""
    functions = [node.code for node in walk(clocked) if isinstance(node, Apply)]
    return show_chain(clocked, is_whole=True), clocked.step, functions
