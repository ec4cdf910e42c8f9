"""The reducers of fused stages. Each stands for a kernel that does the map side, the shuffle and the reduce side.

The reducer of all other shuffles is :class:`mrcore.engine.operators.pairs.GroupPairs`.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.operators import Operator
from mrcore.engine.operators.text import ParseLines
from mrcore.engine.row_spec import PIECE_KEY, Grouping
from mrcore.formats.line_order import LineOrder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.stages import Stage


class FusedReducer(Operator, msgspec.Struct, frozen=True):
    """The base class.

    Attributes:
        combines: map tasks aggregate their own keys, too.
        line_content: what a line of its output holds, for :class:`ParseLines`.
    """

    combines = True
    line_content = "count"

    def parser(self, stage: Stage) -> ParseLines:
        """Returns the operator that makes elements of the lines that its stage writes."""
        return ParseLines(self.line_content, encoding=stage.text.encoding)


class Size(FusedReducer, frozen=True):
    """Counts all keys of a text. Map tasks do that alone, so its stage has no exchange."""

    combines = False


class Count(FusedReducer, frozen=True):
    """Counts each key of a text, and leaves out those that occur fewer than ``least`` times."""

    least: int = 1

    @property
    def method(self) -> str:
        return "count"

    def describe(self) -> str:
        return f"count >= {self.least}" if self.least > 1 else "count"


class Distinct(FusedReducer, frozen=True):
    """Keeps each key of a text once; with ``approx``, only estimates how many there are."""

    approx: bool = False
    line_content = "key"

    @property
    def method(self) -> str:
        return "distinct"

    def describe(self) -> str:
        return "approximate distinct" if self.approx else "distinct"


class Index(FusedReducer, frozen=True):
    """Lists the files of each key; with ``counts``, also how often it occurs in each."""

    counts: bool = False

    @property
    def method(self) -> str:
        return "index"

    def describe(self) -> str:
        return "files with counts" if self.counts else "files"

    def parser(self, stage: Stage) -> ParseLines:
        return ParseLines("counted files" if self.counts else "files", encoding=stage.text.encoding)


class LineSort(FusedReducer, frozen=True):
    """Sorts the lines of a text."""

    order: LineOrder
    combines = False
    line_content = "line"

    @property
    def method(self) -> str:
        return "sort"

    def describe(self) -> str:
        order = self.order
        arguments = [repr(str(key)) for key in order.keys]
        if order.separator is not None:
            arguments.append(f"separator={chr(order.separator)!r}")
        arguments += [f"{flag}=True" for flag in ("reverse", "stable", "unique") if getattr(order, flag)]
        return f"sort({', '.join(arguments)})"


class HashAggregate(FusedReducer, frozen=True):
    """Groups rows, and gives a row of the key and the aggregates of each group, sorted by key."""

    grouping: Grouping

    @property
    def method(self) -> str:
        return "group_by"

    def describe(self) -> str:
        by = self.grouping.by
        if self.grouping.is_of_pieces:
            by = by[: -len(PIECE_KEY)]
            text = f"session fragments by {', '.join(by)}" if by else "session fragments"
        else:
            text = f"group by {', '.join(by)}"
        aggregates = ", ".join(map(str, self.grouping.aggregates))
        return f"{text}: {aggregates}" if aggregates else text

    def parser(self, stage: Stage) -> ParseLines:
        grouping = self.grouping
        types = {column.name: column.type for column in grouping.results}
        for aggregate in grouping.aggregates:
            if types[aggregate.name] == "json":
                types[aggregate.name] = f"list of {grouping.type_of(aggregate.column)}"
        return ParseLines("row", tuple(types.items()))
