"""Decides which operators of a stream share a source.

A source is a set of files with one definition of event time. Operators share it unless they assign different event
times or read a column differently, in which case each reads the files separately.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec.structs import replace

from mrcore.engine.spec import RowSource
from mrcore.errors import UsageError
from mrcore.formats.discovery.paths import messages_of, options_of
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
        clocked: the node that assigns event times to the rows, or None if no reader needs them.
        is_whole: functions receive and write whole rows, so no further column may be added.
    """

    number: int
    leaf: Table | Scan
    columns: dict[str, Column]
    clocked: Clocked | None
    is_whole: bool

    @property
    def operator(self) -> Source:
        """The source's operator, which reads the columns in file order."""
        leaf = self.leaf
        source = Source(name=source_name(self.number), number=self.number, raw=leaf.raw)
        if not isinstance(leaf, Table):
            return source
        order = {column.name: index for index, column in enumerate((*leaf.columns, *leaf.inner))}
        columns = tuple(sorted(self.columns.values(), key=lambda column: order.get(column.name, len(order))))
        return replace(source, rows=RowSource((), leaf.form, columns, certain=True, skips=skips_of(leaf)))


class PlannedSources:
    """The sources of a stream."""

    def __init__(self, number_of: NumberOf | None) -> None:
        self.sources: list[PlannedSource] = []
        self._number_of = number_of

    def attach(self, leaf: Table | Scan, columns: Iterable[Column], clocked: Clocked | None, *, is_whole: bool) -> str:
        """Finds or creates a source that reads ``columns`` of a scan, and returns its name.

        ``clocked`` and ``is_whole`` are as in :class:`PlannedSource`.

        Raises:
            UsageError: a stream cannot read this input.
        """
        if isinstance(leaf, Table):
            check_source(leaf.form, leaf.columns)
        required = {column.name: column for column in columns}
        is_whole = is_whole and isinstance(leaf, Table) and bool(leaf.inner) and listener_of(leaf) is None
        for index, source in enumerate(self.sources):
            are_alike = all(source.columns.get(name, column) == column for name, column in required.items())
            if is_whole and isinstance(leaf, Table) and isinstance(leaf.form, JsonLines):
                # A field that only one reader needs would appear as an extra key in the other's rows.
                are_alike &= all((field.name in required) == (field.name in source.columns) for field in leaf.inner)
            has_same_times = clocked is None or source.clocked is None or _times(clocked) == _times(source.clocked)
            if _files(leaf) == _files(source.leaf) and are_alike and has_same_times and is_whole == source.is_whole:
                self.sources[index] = source._replace(
                    columns=source.columns | required, clocked=source.clocked or clocked
                )
                return source_name(source.number)
        if listener_of(leaf) is not None and any(listener_of(source.leaf) for source in self.sources):
            raise UsageError(
                "a stream can have only one listen(), with only one with_time(): let another stream write the rows "
                "to files, and follow those files"
            )
        used_numbers = [source.number for source in self.sources]
        number = len(used_numbers) if self._number_of is None else self._number_of(leaf.paths, used_numbers)
        self.sources.append(PlannedSource(number, leaf, required, clocked, is_whole))
        return source_name(number)


def _files(leaf: Table | Scan) -> tuple[object, ...]:
    """Returns a key that is equal for scans that read the same input in the same way."""
    return (
        leaf.paths,
        options_of(leaf.paths).decoding,
        leaf.form,
        leaf.raw,
        listener_of(leaf),
        messages_of(leaf.paths),
    )


def _times(clocked: Clocked) -> tuple[object, ...]:
    """Returns a key that is equal for nodes that produce the same watermark.

    Digests would not work, because the rewrites for one output may add hidden columns.
    """
    functions = [node.code for node in walk(clocked) if isinstance(node, Apply)]
    return show_chain(clocked, is_whole=True), clocked.step, functions
